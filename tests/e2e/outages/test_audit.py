"""The audit where it affects a whole stack: `--resync` reaches every order with a finding, and lists are cut."""

import asyncio
import json
import re
import shlex
from copy import deepcopy

import pytest
import pytest_asyncio

from activities.keystone.lookups import findings
from deploy.local import kube
from deploy.local.parts import mariadb
from deploy.local.parts.operator import SYSTEM
from tests import ROOT
from tests.support.stack.admins import for_keystone
from tests.support.stack.services import catalog
from tests.support.stack.shell import Shell, for_openbao
from tests.support.stack.stage import condition, unique, until

pytestmark = pytest.mark.timeout(900)

AUDIT = "c5c3-orders audit --plane openstack/cp -o json"


@pytest.fixture
def shell(real_stack, tmp_path):
    return Shell(real_stack, tmp_path, OS_CLOUD="admin", **for_openbao(real_stack))


async def as_the_charts_job(shell, folder):
    """A prefix for commands, which then have the rights of the audit's ServiceAccount."""
    await shell.run(f"kubectl apply -f {ROOT}/deploy/rbac/audit.yaml")
    config = json.loads(await shell.run("kubectl config view --raw --flatten -o json"))
    config["users"][0]["user"] = {
        "token": (await shell.run(f"kubectl -n {SYSTEM} create token c5c3-orders-audit")).strip()
    }
    (folder / "audit.kubeconfig").write_text(json.dumps(config))
    return f"KUBECONFIG={folder / 'audit.kubeconfig'}"


async def rows_about(keystone, word):
    """Everything in Keystone that belongs to the resources with this word in their names."""
    named = [row for rows in (keystone.projects, keystone.users, keystone.services) for row in await rows()]
    rows = [row for row in named if word in row["name"]]
    ids = {row["id"] for row in rows}
    rows += [row for row in await keystone.endpoints() if row["service_id"] in ids]
    for user in (row for row in await keystone.users() if row["id"] in ids):
        rows += await keystone.assignments(user=user["id"])
        rows += (await keystone.request("GET", f"/users/{user['id']}/application_credentials"))[
            "application_credentials"
        ]
    return sorted(json.dumps(row, sort_keys=True) for row in rows)


async def reported(order):
    """Waits for the order's finding, and returns its condition."""
    status = await until(order.status, findings.reports_finding)
    return next(each for each in status["conditions"] if each["reason"] in findings.REASONS)


@pytest.mark.parametrize("until_ready", [False, pytest.param(True, marks=pytest.mark.prove)])
async def test_audit_resync_makes_exactly_the_drifted_orders_not_ready(
    real_stack, tenants, register, shell, tmp_path, until_ready
):
    """An order asks Keystone at most once a minute, so only the long variant waits until all are Ready again."""
    keystone = real_stack.keystone
    alone, on_target, whole = tenants("drifted"), tenants("drifted", cluster="target"), tenants("drifted")
    service = register("drifted", catalog=catalog("public", type_=unique("drifted")))
    with_endpoint = register("drifted", catalog=catalog("public", type_=unique("drifted")))
    await asyncio.gather(service.place(), with_endpoint.place())
    placed = (alone.ready(alone.user, alone.project), on_target.ready(*on_target.orders[:3]), whole.ready())
    await asyncio.gather(*placed, service.is_ready(), with_endpoint.is_ready())
    job = await as_the_charts_job(shell, tmp_path)

    await keystone.request("PATCH", f"/users/{(await alone.user.status())['userID']}", {"user": {"enabled": False}})
    await keystone.delete("projects", (await alone.project.status())["projectID"])
    grant = await on_target.role.status()
    await keystone.request("DELETE", "/projects/{projectID}/users/{userID}/roles/{roleID}".format(**grant))
    user = (await whole.user.status())["userID"]
    await keystone.delete(f"users/{user}/application_credentials", (await whole.credentials())[0]["id"])
    await keystone.request(
        "PATCH", f"/services/{(await service.service_rows())[0]['id']}", {"service": {"enabled": False}}
    )
    (endpoint,) = await keystone.endpoints((await with_endpoint.service_rows())[0]["id"])
    await keystone.delete("endpoints", endpoint["id"])
    before = await rows_about(keystone, "drifted")

    changed = (alone.user, alone.project, on_target.role, whole.credential, service, with_endpoint)
    found = json.loads(await shell.run(f"{job} {AUDIT} --resync || true"))
    assert found["errors"] == []
    assert {each for each in found["resynced"] if "drifted" in each} == {each.workflow_id for each in changed}
    conditions = [await reported(order) for order in changed]
    for order in (on_target.user, on_target.project, whole.user, whole.project, whole.role):
        assert condition(await order.live(), "Ready")["status"] == "True"
    assert await rows_about(keystone, "drifted") == before

    for order, each in zip(changed, conditions, strict=True):
        if order is alone.project:
            await order.delete()
            await order.gone()
            await order.place()
        else:
            await shell.run(re.findall("`([^`]+)`", each["message"])[0])
    await alone.project.is_ready()
    await until(lambda: keystone.endpoints(endpoint["service_id"]), bool)
    assert await alone.user.logs_in()
    assert await on_target.roles() == {"member"}
    assert await whole.credential.logs_in()
    assert (await service.service_rows())[0]["enabled"]

    if until_ready:
        await shell.run(f"{job} {AUDIT} --resync || true")
        for order in changed:
            await order.is_ready(120)


@pytest.mark.prove
async def test_audit_reads_truncated_keystone_lists_completely_or_reports_them(real_stack, shell):
    keystone = real_stack.keystone
    services = [await keystone.create("services", name=unique("cut"), type=unique("cut")) for _ in range(7)]
    lost = [
        await keystone.create("projects", name=unique("cut"), domain_id="default", tags=["c5c3-order-1"])
        for _ in range(7)
    ]
    for options, complete in (
        ({"list_limit": 2}, True),
        ({"max_db_limit": 2}, True),
        ({"list_limit": 5, "max_db_limit": 5}, False),
    ):
        async with real_stack.keystone_rules(DEFAULT=options):
            found = json.loads(await shell.run(f"{AUDIT} || true"))
        assert all(row["id"] in str(found["notes"]) for row in lost), options
        assert (found["complete"], "truncated /services" in str(found["errors"])) == (complete, not complete)
    for collection, rows in (("services", services), ("projects", lost)):
        for row in rows:
            await keystone.delete(collection, row["id"])


@pytest.mark.prove
async def test_credentials_with_a_deleted_role_hide_no_other_team_and_their_remedies_work(
    real_stack, tenants, tmp_path
):
    keystone = real_stack.keystone
    shell = Shell(real_stack, tmp_path, OS_CLOUD="admin", **for_keystone(real_stack))
    team, other = tenants("retired"), tenants("retired")
    await asyncio.gather(team.ready(team.user, team.project, team.role), other.ready())
    user, project = (await team.user.status())["userID"], (await team.project.status())["projectID"]
    password = (await team.user.delivered())["password"]
    working = await keystone.application_credential(user, password, project, name="working")
    role = await keystone.create("roles", name=unique("retired"))
    await keystone.assign(user, project, role["id"])
    await team.ready(team.credential)
    unrecorded = await keystone.application_credential(user, password, project, name="unrecorded")
    await keystone.request("DELETE", f"/projects/{project}/users/{user}/roles/{role['id']}")
    await keystone.delete("roles", role["id"])
    (lost,) = await other.credentials()
    await keystone.delete(f"users/{lost['user_id']}/application_credentials", lost["id"])
    async with real_stack.without("keystone"):
        pass  # empties its cache

    async def audit(options=""):
        report = json.loads(await shell.run(f"{AUDIT} {options} || true"))
        return report, {(each["problem"], each["order"]): each for each in report["findings"] if "retired" in str(each)}

    unlisted = ("not checked", team.user.workflow_id)
    unusable = ("unusable", team.credential.workflow_id)
    missing = ("missing", other.credential.workflow_id)
    report, found = await audit("--resync")
    assert found.keys() == {unlisted, unusable, missing}, report
    assert (report["complete"], team.name in found[unlisted]["text"]) == (False, True)
    for order in (team.credential, other.credential):
        await reported(order)

    await shell.run(found[unusable]["remedy"].partition(": ")[2])
    assert await team.credential.logs_in()
    _, found = await audit()
    assert found.keys() == {unlisted, missing}

    query = re.findall("`([^`]+)`", found[unlisted]["remedy"])[0]
    rows = await asyncio.to_thread(mariadb.execute, real_stack.stack, ("USE keystone", ()), (query, ()))
    assert [row[0] for row in rows] == [unrecorded["id"]]
    await shell.run(f"id={unrecorded['id']}; {found[unlisted]['remedy'].rpartition('): ')[2]}")
    report, found = await audit()
    assert (report["complete"], found.keys()) == (True, {("granted without an order", team.user.workflow_id), missing})
    assert await keystone.token(working["id"], working["secret"])
    assert await team.credential.logs_in()


@pytest_asyncio.fixture
async def earlier_crd(real_stack):
    """A CRD without a schema for `secretStoreRef`. Only a value from before its schema makes a ControlPlane invalid."""
    crd = (real_stack.stack, "management", "customresourcedefinitions", None, "controlplanes.c5c3.io")
    versions = (await kube.get(*crd))["spec"]["versions"]
    earlier = deepcopy(versions)
    del earlier[0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["secretStoreRef"]
    await kube.patch(*crd, {"spec": {"versions": earlier}})
    yield
    await kube.patch(*crd, {"spec": {"versions": versions}})


@pytest.mark.prove
@pytest.mark.usefixtures("earlier_crd")
async def test_invalid_control_plane_and_empty_secret_store_hide_nothing_from_audit_or_doctor(real_stack, shell):
    valid = await kube.get(real_stack.stack, "management", "controlplanes.c5c3.io", "openstack", "cp")
    spec = {**valid["spec"], "secretStoreRef": "openbao"}
    meta = {"namespace": "team-a", "name": "invalid"}
    plane = {"apiVersion": valid["apiVersion"], "kind": "ControlPlane", "metadata": meta, "spec": spec}
    store = {"apiVersion": "external-secrets.io/v1", "kind": "SecretStore", "metadata": meta}
    # The API server needs a moment to use the changed CRD.
    create = f"echo {shlex.quote(json.dumps(plane))} | kubectl create -f - || true"
    await until(lambda: shell.run(create), lambda output: "invalid created" in output)
    await kube.apply(real_stack.stack, "management", [store])
    try:
        selected = json.loads(await shell.run(f"{AUDIT} || true"))
        everything = json.loads(await shell.run("c5c3-orders audit -o json || true"))
        checks = json.loads(await shell.run("c5c3-orders doctor -o json || true"))["checks"]
    finally:
        await shell.run("kubectl -n team-a delete controlplane/invalid secretstore/invalid")
    assert selected["errors"] == []
    unchecked = [each["order"] for each in everything["findings"] if each["problem"] == "not checked"]
    assert unchecked == ["ControlPlane:team-a/invalid"]
    texts = [check["text"] for check in checks]
    assert any(text.startswith("ControlPlane team-a/invalid is invalid: spec.secretStoreRef") for text in texts)
    assert any(text.startswith("openstack/cp: the admin credential is ready") for text in texts)
    assert not any("unexpected data" in text for text in texts)
