"""The plane `cp-ext`, made as a platform team makes one: by `plane init`, from a clouds.yaml.

Its login is the one that docs/how-to/planes.md recommends: an unrestricted application credential of a dedicated user.
It becomes Ready once worker and watcher run. They also serve the namespace `my-cloud`, for docs/tutorials/platform.md.
"""

import asyncio
import os
import secrets
import sys
from pathlib import Path

import yaml

from deploy.local import kube
from deploy.local.files import write_secret
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Part, PartError, Stack
from deploy.local.parts import keystone, planes
from deploy.local.provide import venvs

NAME, NAMESPACE = "cp-ext", "openstack-ext"
SERVED = (NAMESPACE, "my-cloud", "dbs")
ADMIN = "orders-admin"
CREDENTIAL = "c5c3-orders"
REGISTRATIONS = ("team-ext", "team-b")

_REPOSITORY = Path(__file__).parents[3]


def admin_file(stack: Stack) -> Path:
    """The clouds.yaml of Keystone's administrator, with the cloud `admin`."""
    return stack.folder / "keystone" / "clouds.yaml"


def login_file(stack: Stack) -> Path:
    """The clouds.yaml with the plane's application credential, as the cloud `admin`."""
    return stack.folder / "keystone" / "plane-clouds.yaml"


async def provide_login(stack: Stack) -> None:
    """Makes the plane's user and its credential, unless the saved credential still works."""
    file = login_file(stack)
    saved = file.read_text() if file.exists() else ""
    async with KeystoneAPI(stack) as api:
        if keystone.auth_url(stack) in saved and await api.login_with(saved):
            return

        for former in await api.users(ADMIN, "default"):
            await api.delete("users", former["id"])
        password = secrets.token_urlsafe(24)
        options = {"ignore_lockout_failure_attempts": True, "ignore_user_inactivity": True}
        user = await api.create("users", name=ADMIN, domain_id="default", password=password, options=options)
        (project,) = await api.projects("admin", "default")
        (role,) = await api.roles("admin")
        await api.assign(user["id"], project["id"], role["id"])
        made = await api.application_credential(user["id"], password, project["id"], name=CREDENTIAL, unrestricted=True)

    auth = {
        "auth_url": keystone.auth_url(stack),
        "application_credential_id": made["id"],
        "application_credential_secret": made["secret"],
    }
    cloud = {
        "auth": auth,
        "auth_type": "v3applicationcredential",
        "region_name": keystone.REGION,
        "cacert": str(keystone.authority_pair(stack).certificate),
    }
    write_secret(file, yaml.safe_dump({"clouds": {"admin": cloud}}).encode())


async def provide_client(stack: Stack) -> None:
    """Puts `openstack` where `python -m deploy.local env` adds it to the PATH."""
    link = stack.folder / "bin" / "openstack"
    link.parent.mkdir(exist_ok=True)
    link.unlink(missing_ok=True)
    link.symlink_to(await venvs.provide(stack.home, "openstack") / "bin" / "openstack")


async def allow_people(stack: Stack, *, is_allowed: bool = True) -> None:
    """Sets whether orders in team-ext may grant roles to the accounts of Keystone's default domain."""
    plane = await kube.get(stack, "management", "controlplanes.c5c3.io", NAMESPACE, NAME) or {}
    entries = plane["spec"]["namespaceAssignments"]
    for entry in (entry for entry in entries if entry["namespace"] == "team-ext"):
        entry.pop("allowedUserDomains", None)
        if is_allowed:
            entry["allowedUserDomains"] = ["Default"]
    change = {"spec": {"namespaceAssignments": entries}}
    await kube.patch(stack, "management", "controlplanes.c5c3.io", NAMESPACE, NAME, change)


class ExternalPlane(Part):
    name = "external-plane"
    needs = ("planes",)
    later = True

    async def configure(self, stack: Stack) -> None:
        await provide_client(stack)

    async def bootstrap(self, stack: Stack) -> None:
        clouds = yaml.safe_load(planes.clouds_yaml(stack))
        clouds["clouds"]["admin"]["cacert"] = str(keystone.authority_pair(stack).certificate)
        write_secret(admin_file(stack), yaml.safe_dump(clouds).encode())
        await provide_login(stack)
        inherited = {key: value for key, value in os.environ.items() if not key.startswith("OS_")}
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "worker.cli", "plane", "init", NAME, "-n", NAMESPACE, "--os-cloud", "admin"),
            *("--assign", "team-ext=member,reader", "--group", planes.GROUP),
            *(f"--allow-services={each}" for each in REGISTRATIONS),
            f"--kubeconfig={kube.kubeconfig(stack, 'management')}",  # or it would read the developer's own cluster
            env={**inherited, "OS_CLIENT_CONFIG_FILE": str(login_file(stack))},
            cwd=_REPOSITORY,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        manifests, error = await process.communicate()
        if process.returncode:
            raise PartError(f"`c5c3-orders plane init` failed: {error.decode(errors='replace').strip()}")
        await kube.apply(stack, "management", list(yaml.safe_load_all(manifests)))

    def exports(self, stack: Stack) -> dict[str, str]:
        """With OS_CACERT, a delivered clouds.yaml works too."""
        authority = str(keystone.authority_pair(stack).certificate)
        return {"OS_CLIENT_CONFIG_FILE": str(admin_file(stack)), "OS_CLOUD": "admin", "OS_CACERT": authority}


PARTS = (ExternalPlane(),)
