"""Groups and people of a real LDAP domain: Debian's slapd behind the stack's Keystone."""

import asyncio
import secrets
import socket
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest

from deploy.local import environment, kube
from deploy.local.parts import keystone, mariadb
from deploy.local.provide import debian
from tests import ROOT
from tests.support.stack import apt
from tests.support.stack.stage import CP, PLANES, Stage, unique, until
from tests.support.stack.tenants import Ordered, Tenant, Tenants

pytestmark = pytest.mark.timeout(900)

GROUP = "Équipe des livres (Paris)"
PASSWORD = secrets.token_hex(8)
_BUILD_FILES = {
    "gcc": "/usr/bin/gcc",
    "libldap-dev": "/usr/include/ldap.h",
    "libsasl2-dev": "/usr/include/sasl/sasl.h",
}
_SLAPD = """include {root}/etc/ldap/schema/core.schema
modulepath {root}/usr/lib/ldap
moduleload back_mdb
database mdb
suffix dc=corp
directory {folder}
"""
_ENTRIES = f"""dn: dc=corp
objectClass: dcObject
objectClass: organization
o: corp

dn: cn=zoe,dc=corp
objectClass: person
sn: zoe
userPassword: {PASSWORD}

dn: cn={GROUP},dc=corp
objectClass: groupOfNames
member: cn=zoe,dc=corp
"""
_DOMAIN = """[identity]
driver = ldap
[ldap]
url = ldap://127.0.0.1:{port}
use_pool = false
use_auth_pool = false
user_tree_dn = dc=corp
user_objectclass = person
group_tree_dn = dc=corp
group_name_attribute = cn
"""


class Directory:
    """A slapd with one person, who is in one group."""

    def __init__(self, root: Path, folder: Path) -> None:
        self._file = folder / "slapd.conf"
        self._env = debian.variables(root)
        self._slapd = root / "usr/sbin/slapd"
        self._file.write_text(_SLAPD.format(root=root, folder=folder))
        subprocess.run([self._slapd, "-Tadd", "-f", self._file], input=_ENTRIES.encode(), env=self._env, check=True)
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]

    async def _listens(self) -> bool:
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", self.port)) == 0

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        url = f"ldap://127.0.0.1:{self.port}"
        server = await asyncio.create_subprocess_exec(self._slapd, "-d0", "-f", self._file, "-h", url, env=self._env)
        try:
            await until(self._listens, bool)
            yield
        finally:
            server.terminate()
            await server.wait()


def missing_build_packages() -> list[str]:
    return [package for package, file in _BUILD_FILES.items() if not Path(file).exists()]


async def build_driver(folder: Path) -> list[Path]:
    """Returns the packages of Keystone's LDAP driver. Debian's build of them suits only Debian's Python."""
    if missing := missing_build_packages():
        await apt.install_if_root(*missing)
    assert not missing_build_packages(), "install these Debian packages"
    await asyncio.to_thread(environment.install, ROOT / "deploy/local/ldap.lock", target=folder)
    return [package for package in folder.iterdir() if package.name != "bin"]


@asynccontextmanager
async def ldap_domain(stage: Stage, folder: Path) -> AsyncIterator[tuple[str, Directory]]:
    """Keystone imports from its working directory, so the driver's packages are linked there."""
    root = await debian.unpack(stage.stack.home, "slapd", ("slapd",), ("usr/sbin/slapd",), "this proof needs Debian")
    directory = Directory(root, folder)
    domain = await stage.keystone.create("domains", name=unique("corp"))
    (folder / f"keystone.{domain['name']}.conf").write_text(_DOMAIN.format(port=directory.port))
    for package in await build_driver(folder / "driver"):
        link = keystone.rules_file(stage.stack).with_name(package.name)
        link.unlink(missing_ok=True)
        link.symlink_to(package)
    try:
        identity = {"domain_specific_drivers_enabled": True, "domain_config_dir": folder}
        async with stage.keystone_rules(identity=identity):
            yield domain["name"], directory
    finally:
        await stage.keystone.delete("domains", domain["id"])


@asynccontextmanager
async def allowing(stage: Stage, **fields: object) -> AsyncIterator[None]:
    where = (stage.stack, "management", PLANES, CP.namespace, CP.name)
    before = (await kube.get(*where))["spec"]["namespaceAssignments"]
    await kube.patch(*where, {"spec": {"namespaceAssignments": [{**each, **fields} for each in before]}})
    try:
        yield
    finally:
        await kube.patch(*where, {"spec": {"namespaceAssignments": before}})


def order(tenant: Tenant, suffix: str, group: dict[str, str]) -> Ordered:
    spec = {"group": group, "projectRef": {"name": tenant.name}, "role": "member"}
    return tenant.order("KeystoneRoleAssignment", f"{tenant.name}-{suffix}", **spec)


@pytest.mark.row("R27", "R28")
async def test_ldap_user_has_the_role_ordered_for_its_group_until_the_order_is_deleted(
    real_stack: Stage, tenants: Tenants, tmp_path: Path
) -> None:
    tenant = tenants()
    async with ldap_domain(real_stack, tmp_path) as (domain, directory):

        async def token() -> object:
            return await real_stack.keystone.login("zoe", PASSWORD, domain, tenant.name, project_domain="Default")

        names = (GROUP, GROUP.upper(), GROUP.replace(" ", "  "), GROUP.replace("É", "E"), "*")
        groups = [{"name": name, "domainName": domain} for name in names]
        exact, capitals, blanks, plain, star = (order(tenant, str(n), group) for n, group in enumerate(groups))
        async with allowing(real_stack, allowedGroups=groups):
            await tenant.ready(tenant.project)
            await exact.place()
            await exact.reads("AssignmentReady", "WaitingForGroup")
            async with directory.running():
                status = await exact.ready_with()
                assert (len(status["groupID"]), bool(await token())) == (64, True)

                await asyncio.gather(*(each.place() for each in (capitals, blanks, plain, star)))
                await capitals.reads("AssignmentReady", "DuplicateRoleAssignment")
                await blanks.reads("AssignmentReady", "GroupNameMismatch")
                for each in (plain, star):
                    await each.wait_for_message("AssignmentReady", "Keystone has no group")
                for each in (capitals, blanks, plain, star):
                    await each.delete()
                    await each.gone()
                assert await token()

            await exact.delete()
            await until(exact.live, lambda live: live is None or "but got" in str(live["status"]))
            async with directory.running():
                await exact.gone(180)
                assert await real_stack.keystone.login("zoe", PASSWORD, domain)
                assert await token() is None


async def test_ldap_person_has_the_ordered_role_until_the_order_is_deleted(real_stack, tenants, tmp_path):
    tenant = tenants()
    async with ldap_domain(real_stack, tmp_path) as (domain, directory), directory.running():
        spec = {"user": {"name": "ZOE", "domainName": domain}, "projectRef": {"name": tenant.name}, "role": "member"}
        role = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-zoe", **spec)
        login = partial(real_stack.keystone.login, "zoe", PASSWORD, domain)
        async with allowing(real_stack, allowedUserDomains=[domain]):
            await tenant.ready(tenant.project, role)
            assert await login(tenant.name, project_domain="Default")
            assert (await role.resync())["ready"]
            await role.delete()
            await role.gone()
        assert (bool(await login()), await login(tenant.name, project_domain="Default")) == (True, None)


async def test_resync_finds_a_group_whose_id_is_its_name(real_stack: Stage, tenants: Tenants) -> None:
    """LDAP gives such ids as Keystone's default driver. The stack's admin needs SQL there, so a row stands in."""
    tenant, name = tenants(), unique("developers")
    insert = "INSERT INTO keystone.`group` (id, name, domain_id, extra) VALUES (%s, %s, 'default', '{}')"
    await asyncio.to_thread(mariadb.execute, real_stack.stack, (insert, (name, name)))
    role = order(tenant, "people", {"name": name})
    try:
        async with allowing(real_stack, allowedGroups=[{"name": name}]):
            await tenant.ready(tenant.project, role)
            assert (await role.status())["groupID"] == name
            answer = await role.resync()
            assert answer["ready"], answer
            await role.delete()
            await role.gone()
            assert await real_stack.keystone.assignments(project=(await tenant.project.status())["projectID"]) == []
    finally:
        await real_stack.keystone.delete("groups", name)
