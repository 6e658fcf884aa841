"""`c5c3-orders audit` after changes by hand in the real Keystone and OpenBao."""

import asyncio
import json
import re

import pytest

from deploy.local.parts import openbao
from deploy.local.parts.keystone import REGION, auth_url
from tests.support.stack.admins import for_keystone
from tests.support.stack.services import full_service
from tests.support.stack.shell import Shell, for_openbao
from tests.support.stack.stage import unique, until

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]


@pytest.fixture
def shell(real_stack, tmp_path):
    return Shell(real_stack, tmp_path, **for_openbao(real_stack), **for_keystone(real_stack))


async def findings(shell, *about):
    """The findings and notes that name one of these words. Other tests may have left resources on purpose."""
    said = await shell.run("c5c3-orders audit --plane openstack/cp --os-cloud admin -o json && echo 0 || echo $?")
    document, _, code = said.rstrip().rpartition("\n")
    found = json.loads(document)
    assert (found["errors"], int(code)) == ([], 0 if found["clean"] else 1)
    assert found["clean"] == (not found["findings"])
    return [each for each in (*found["findings"], *found["notes"]) if any(word in str(each) for word in about)]


async def test_audit_finds_each_manual_change_and_its_remedy_works(real_stack, tenants, register, shell):
    keystone, tenant, service = real_stack.keystone, tenants("audited"), full_service(register, "audited")
    await asyncio.gather(tenant.ready(), service.place())
    await service.is_ready()
    (user,), (project,) = await keystone.users(name=tenant.name), await keystone.projects(name=tenant.name)
    (row,), (account,) = await service.service_rows(), await service.user_rows()
    (own_project,) = await service.project_rows()
    role = {each["name"]: each["id"] for each in await keystone.roles()}
    urls = {each["interface"]: each["id"] for each in await keystone.endpoints(row["id"])}
    group = await keystone.create("groups", name=unique("theirs"), domain_id="default")
    foreign = await keystone.create("projects", name=unique("audited-foreign"), domain_id="default", enabled=False)
    for endpoint in urls.values():  # K-ORC 2.6 cannot set it
        await keystone.request("PATCH", f"/endpoints/{endpoint}", {"endpoint": {"region_id": REGION}})
    assert await findings(shell, "audited") == []

    trust = {"trustor_user_id": user["id"], "trustee_user_id": account["id"], "impersonation": True}
    login = {"id": user["id"], "password": (await tenant.user.delivered())["password"]}
    token, _ = await keystone._authenticate(login, {"id": project["id"]}, auth_url(real_stack.stack))
    await keystone._send("POST", auth_url(real_stack.stack), "/OS-TRUST/trusts", {"trust": trust}, None, token)
    ec2 = json.dumps({"access": unique("access"), "secret": "unused"})
    await keystone.create("credentials", type="ec2", user_id=user["id"], project_id=project["id"], blob=ec2)
    await keystone.create("credentials", type="totp", user_id=user["id"], blob="GEZDGNBVGY3TQOJQGEZDGNBVGY")
    account_login = (await service.credentials())["password"]
    await keystone.application_credential(account["id"], account_login, own_project["id"], name="stolen")
    for path, body in (
        (f"/users/{account['id']}", {"user": {"enabled": False}}),
        (f"/projects/{project['id']}", {"project": {"name": unique("it's $(renamed)")}}),
        (f"/services/{row['id']}", {"service": {"type": "other"}}),
        (f"/endpoints/{urls['public']}", {"endpoint": {"url": "https://elsewhere.example.org", "region_id": None}}),
    ):
        await keystone.request("PATCH", path, body)
    await keystone.create("endpoints", service_id=row["id"], interface="admin", url="https://added.example.org")
    await keystone.request("DELETE", f"/projects/{project['id']}/users/{user['id']}/roles/{role['member']}")
    await keystone.delete(f"users/{user['id']}/application_credentials", (await tenant.credentials())[0]["id"])
    await keystone.assign(user["id"], foreign["id"], role["admin"])
    await keystone.request("PUT", f"/system/users/{user['id']}/roles/{role['reader']}")
    await keystone.request("PUT", f"/projects/{project['id']}/groups/{group['id']}/roles/{role['reader']}")
    await keystone.request("PUT", f"/groups/{group['id']}/users/{user['id']}")
    lost = await keystone.create("projects", name=unique("audited-left"), domain_id="default", tags=["c5c3-order-1"])
    await keystone.create("users", name=unique("c5c3-new-audited"), domain_id="default")
    bao = openbao.connection(real_stack.stack).client()
    left = f"openstack/keystone/openstack/{unique('audited')}/service-accounts/credentials"
    await asyncio.to_thread(bao.write_data, f"kv-v2/data/{left}", data={"data": {"a": "b"}})
    await asyncio.to_thread(bao.delete, f"kv-v2/metadata/{service.remote_key}")

    found = await findings(shell, "audited")
    assert sorted((each["problem"], each["order"].partition(":")[0]) for each in found) == [
        *[("changed", "KeystoneService")] * 2,
        ("disabled", "KeystoneService"),
        ("granted without an order", "KeystoneProject"),
        *[("granted without an order", "KeystoneService")] * 2,
        *[("granted without an order", "KeystoneUser")] * 6,
        *[("left over", "")] * 2,
        ("missing", "KeystoneApplicationCredential"),
        ("missing", "KeystoneRoleAssignment"),
        ("missing", "KeystoneService"),
        ("no order", ""),
        ("not in the region", "KeystoneService"),
        ("renamed", "KeystoneProject"),
    ]
    (stolen,) = [each for each in found if "'stolen'" in each["text"]]
    found.remove(stolen)
    for each in (stolen, *reversed(found)):  # the first remedy runs while its user is still disabled
        command = re.sub(r"^[A-Z].*?: ", "", each["remedy"])
        await shell.run(f"export OS_CLOUD=admin; {command}")
    await until(lambda: findings(shell, "audited"), lambda left: not left)
    await keystone.delete("groups", group["id"])
    await keystone.delete("projects", foreign["id"])
    await keystone.delete("projects", lost["id"])

    said = await shell.run("c5c3-orders audit --os-cloud admin || echo $?; c5c3-orders audit --plane none || echo $?")
    assert re.search(r"add --plane with one of .*\n2\n.*there is no ControlPlane none.*\n1\n", said, re.DOTALL)
