"""`plane init` with the real Keystone: admin files as people have them give a plane, or a sentence with the cause."""

import shlex
from base64 import b64decode
from pathlib import Path

import pytest
import requests.certs
import yaml

from deploy.local import kube
from deploy.local.parts import keystone
from tests import ROOT
from tests.support.command_line import closed_port, run
from tests.support.pages import blocks
from tests.support.stack.admins import administrator, for_keystone, saved
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique

pytestmark = pytest.mark.timeout(900)
WORDS = ("plane", "init", "mine", "-n", "my-cloud", "--assign", "books=member,reader")


@pytest.fixture(scope="module")
async def admin(real_stack):
    async with administrator(real_stack) as made:
        yield made


async def init(admin, folder, *options, **clouds):
    variables = {"HOME": str(folder), "OS_CLIENT_CONFIG_FILE": str(folder / "clouds.yaml")}
    variables["OS_CLIENT_SECURE_FILE"] = str(folder / "secure.yaml")
    if clouds:
        saved(folder, **clouds)
    files = set(folder.rglob("*"))
    printed = await run(admin.stage.stack, *WORDS, *options, **variables)
    assert set(folder.rglob("*")) == files
    assert not [secret for secret in admin.stage.secrets if secret in printed.err]
    return printed


@pytest.fixture(scope="module")
async def clean(admin, tmp_path_factory):
    return (await init(admin, tmp_path_factory.mktemp("clean"), mine=admin.cloud())).out


def with_auth(admin, without=(), **auth):
    kept = {key: value for key, value in admin.cloud()["auth"].items() if key not in without}
    return admin.cloud(auth={**kept, **auth})


async def test_names_region_and_ca_are_taken_from_clouds_yaml(admin, clean, tmp_path):
    secret, plane = yaml.safe_load_all(clean)
    values = {key: b64decode(value).decode() for key, value in secret["data"].items()}
    assert values == {"password": admin.password, "cacert": Path(admin.cloud()["cacert"]).read_text()}
    credential = plane["spec"]["korc"]["adminCredential"]
    names = (admin.user["name"], admin.project["name"], "Default")
    assert (credential["userName"], credential["projectName"], credential["domainName"]) == names
    assert plane["spec"]["namespaceAssignments"] == [{"namespace": "books", "allowedRoles": ["member", "reader"]}]
    assert list(yaml.safe_load_all((await init(admin, tmp_path, "--without-secret", mine=admin.cloud())).out)) == [
        plane
    ]


async def test_common_variants_of_clouds_yaml_give_the_same_plane(admin, clean, tmp_path):
    names = ("username", "project_name", "user_domain_name", "project_domain_name")
    trust_store = tmp_path / "ca-certificates.crt"
    trust_store.write_text(Path(requests.certs.where()).read_text() + Path(admin.cloud()["cacert"]).read_text())
    variants = {
        "no-version": with_auth(admin, auth_url=admin.cloud()["auth"]["auth_url"].removesuffix("v3")),
        "ids": with_auth(admin, names, user_id=admin.user["id"], project_id=admin.project["id"]),
        "no-domains": with_auth(admin, names[2:]),
        "no-region": {key: value for key, value in admin.cloud().items() if key != "region_name"},
        "trust-store": admin.cloud(cacert=None, verify=str(trust_store)),
        "secure": with_auth(admin, ["password"]),
    }
    file = Path(saved(tmp_path, **variants))
    file.write_bytes(b"\xef\xbb\xbf" + file.read_bytes().replace(b"\n", b"\r\n"))
    saved(tmp_path, "secure.yaml", secure={"auth": {"password": admin.password}})
    for name in variants:
        printed = await init(admin, tmp_path, "--os-cloud", name)
        # The catalog has no Nova, Cinder and Neutron, so each gets a warning.
        counts = (printed.err.count("\n"), printed.err.count("warning: projects are deleted without asking"))
        assert (printed.out, counts) == (clean, (4, 3)), name
        assert ("domain 'Default' (assumed)" in printed.err) == (name == "no-domains")
        assert (f"region '{keystone.REGION}' (assumed" in printed.err) == (name == "no-region")


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
async def test_a_sourced_openrc_gives_the_same_plane(admin, clean, tmp_path, line_end):
    cloud = admin.cloud(identity_api_version="3", interface="public")
    variables = {**cloud.pop("auth"), **cloud}
    lines = [f"export OS_{key.upper()}={shlex.quote(value)}{line_end}" for key, value in variables.items()]
    (tmp_path / "openrc").write_bytes("".join(lines).encode())
    shell = Shell(admin.stage, tmp_path, OS_CLIENT_CONFIG_FILE="")
    assert await shell.run(f". ~/openrc; c5c3-orders {' '.join(WORDS)} 2>/dev/null") == clean


async def test_login_that_the_spec_cannot_express_is_printed_as_a_whole_clouds_yaml(real_stack, admin, tmp_path):
    domain = await real_stack.keystone.create("domains", name=unique("staff"))
    try:
        async with administrator(real_stack, domain=domain["id"]) as outsider:
            clouds = [await admin.cloud_with_credential(), with_auth(outsider, user_domain_name=domain["name"])]
            for cloud, owner in zip(clouds, (admin, outsider), strict=True):
                printed = await init(admin, tmp_path, mine=cloud)
                assert ("is restricted" in printed.err) == (owner is admin)
                assert ("ignore_user_inactivity" in printed.err) == (owner is admin)
                secret, plane = yaml.safe_load_all(printed.out)
                source = {"name": secret["metadata"]["name"], "key": "clouds.yaml"}
                assert plane["spec"]["korc"]["adminCredential"]["passwordSecretRef"] == source
                assert plane["spec"]["korc"]["adminCredential"]["userName"] == owner.user["name"]
                (tmp_path / "printed.yaml").write_bytes(b64decode(secret["data"]["clouds.yaml"]))
                shell = Shell(
                    real_stack,
                    tmp_path,
                    OS_CLIENT_CONFIG_FILE=str(tmp_path / "printed.yaml"),
                    OS_CACERT=cloud["cacert"],
                )
                assert owner.user["id"] in await shell.run("openstack --os-cloud admin token issue -c user_id")
    finally:
        await real_stack.keystone.delete("domains", domain["id"])


async def test_unusable_admin_login_is_refused_in_one_line_with_the_cause(real_stack, admin, tmp_path):
    async with administrator(real_stack, "member") as member:
        with closed_port() as address:
            causes = {
                "rejected the credential": with_auth(admin, password="not the password"),
                "lacks the role admin": member.cloud(),
                f"the region 'West' has no public identity endpoint: set region_name or OS_REGION_NAME to one of {keystone.REGION}": admin.cloud(region_name="West"),  # noqa: E501
                "is not trusted": admin.cloud(cacert=None, verify=False),
                "is not scoped to a project": with_auth(admin, ["project_name", "project_domain_name"]),
                "is unreachable": with_auth(admin, auth_url=f"https://{address}"),
            }  # fmt: skip
            for cause, cloud in causes.items():
                printed = await init(admin, tmp_path, mine=cloud)
                assert (printed.code, printed.out, printed.err.count("\n")) == (1, "", 1), printed
                assert cause in printed.err


async def test_init_warns_of_an_unknown_role_and_an_internal_interface_and_assign_refuses_the_role(admin, tmp_path):
    printed = await init(admin, tmp_path, "--assign", "maps=Member", mine=admin.cloud())
    assert (printed.code, "- Member" in printed.out) == (0, True)
    assert "warning: Keystone has no role 'Member'. Did you mean 'member'?" in printed.err
    printed = await init(admin, tmp_path, mine=admin.cloud(identity_interface="internal"))
    assert "endpointType: internal" in printed.out
    assert "warning: tenants receive the internal interface" in printed.err

    printed = await run(admin.stage.stack, "plane", "assign", "openstack-ext/cp-ext", "maps=membr", "--dry-run")
    assert (printed.code, "Did you mean 'member'?" in printed.err) == (1, True), printed


async def test_plane_init_keeps_the_live_planes_namespaces_on_request_and_otherwise_warns(admin, tmp_path):
    here = admin.stage.stack
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": unique("kept")}}
    place = ("-n", namespace["metadata"]["name"], "--without-secret")

    async def printed_plane(*options):
        return yaml.safe_load((await init(admin, tmp_path, *place, *options, mine=admin.cloud())).out)

    first = await printed_plane()
    await kube.apply(here, "management", [namespace, first])
    try:
        await run(here, "plane", "assign", "mine", *place[:2], "maps=reader", "--allow-services", "maps")
        spec = (await printed_plane("--keep-assigned"))["spec"]
        assert [entry["namespace"] for entry in spec["namespaceAssignments"]] == ["books", "maps"]
        assert spec["korc"]["serviceRegistrations"] == {"allowedNamespaces": ["maps"]}
        printed = await init(admin, tmp_path, *place, mine=admin.cloud())
        assert yaml.safe_load(printed.out) == first
        assert "can freeze the orders of maps, maps (services)" in " ".join(printed.err.split())
    finally:
        await Shell(admin.stage, tmp_path).run(f"kubectl -n {place[1]} delete controlplane mine")


async def test_documented_commands_create_an_unrestricted_credential_of_a_user_that_stays_active(real_stack, tmp_path):
    (commands,) = [block for block in blocks(ROOT / "docs/how-to/planes.md", "sh") if "password=" in block.text]
    api = real_stack.keystone
    try:
        await Shell(real_stack, tmp_path, OS_CLOUD="admin", **for_keystone(real_stack)).follow([commands])
        (user,) = await api.users("c5c3-admin", "default")
        assert user["options"]["ignore_user_inactivity"]
        listed = await api.request("GET", f"/users/{user['id']}/application_credentials")
        assert [credential["unrestricted"] for credential in listed["application_credentials"]] == [True]
    finally:
        for user in await api.users("c5c3-admin", "default"):
            await api.delete("users", user["id"])


async def test_region_that_differs_from_the_identity_region_causes_a_warning(admin, clean, tmp_path):
    printed = await init(admin, tmp_path, mine=admin.cloud(region_name="West", identity_region_name=keystone.REGION))
    assert printed.out == clean
    assert f"warning: tenants receive region '{keystone.REGION}' instead of 'West'" in printed.err
