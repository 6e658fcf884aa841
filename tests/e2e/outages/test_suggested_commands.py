"""Runs the suggested commands that delete or overwrite something, as the product prints them.

After each test, the credentials of team-b must still work on both ControlPlanes.
"""

import asyncio
import json
import re
import shlex
from types import SimpleNamespace

import pytest
from temporalio.common import SearchAttributePair, TypedSearchAttributes

from activities.api.planes import probed_login
from activities.api.temporal import search
from activities.keystone.lookups import findings
from deploy.local import kube
from tests.support.fakes.external_secrets import STORE_FINALIZER
from tests.support.pasting import HOSTILE_NAMES, pasted_arguments
from tests.support.stack.admins import administrator, saved
from tests.support.stack.broken_installation import a_kind_unserved, a_right_revoked
from tests.support.stack.korc_version import assignment_controller
from tests.support.stack.people import editor
from tests.support.stack.services import account, catalog
from tests.support.stack.shell import Shell, for_openbao
from tests.support.stack.stage import CP, LEASES, PLANES, Plane, condition, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import needs_broker
from worker.runtime import failing_runs

pytestmark = pytest.mark.timeout(900)
OWN = Plane("advised", "my-cloud")
ROLE, GROUP = unique("advised-role"), unique("advised-group")


@pytest.fixture(scope="module")
async def cloud(real_stack, tmp_path_factory):
    """A second ControlPlane, which the operator manages, and a tenant of team-b on each ControlPlane."""
    home = tmp_path_factory.mktemp("advised")
    shell = Shell(real_stack, home, OS_CLOUD="admin")
    others = [Tenant(real_stack, unique("other"), namespace="team-b", plane=plane) for plane in (CP, OWN)]
    async with administrator(real_stack) as admin, real_stack.served_namespace(OWN):
        try:
            await shell.run(
                f"OS_CLIENT_CONFIG_FILE={saved(home, admin=admin.cloud())} c5c3-orders plane init {OWN.name}"
                f" -n {OWN.namespace} --assign team-a=member,{ROLE} --assign team-b=member --group {GROUP}"
                " --keep-assigned | kubectl apply -f -"
            )
            await asyncio.gather(*(other.ready() for other in others))
            delivered = [await order.delivered() for other in others for order in (other.user, other.credential)]
            yield SimpleNamespace(shell=shell, others=others, delivered=delivered)
        finally:
            await asyncio.gather(*(other.remove() for other in others))


@pytest.fixture
async def shell(real_stack, cloud):
    yield cloud.shell
    for values in cloud.delivered:
        assert await real_stack.keystone.login_with(values["clouds.yaml"])
    for other in cloud.others:
        assert await other.roles() == {"member"}
        await other.credential.is_ready()


def command_in(text, program):
    """The one command of this program in a message. It ends with its backtick, its sentence or the text."""
    (command,) = re.findall(rf"(?:^|`|: )({program} .*?)(?:`|\. |$)", text)
    return command


async def printed_json(shell, command):
    return json.loads(await shell.run(f"{command} -o json 2>/dev/null || true"))


async def doctor(shell, options="", **variables):
    """The remedies by the text of their check."""
    prefix = " ".join(f"{name}={value}" for name, value in variables.items())
    checks = (await printed_json(shell, f"{prefix} c5c3-orders doctor {options}"))["checks"]
    return {check["text"]: check["remedy"] for check in checks if check["state"] != "ok"}


def remedy_for(remedies, *words):
    (remedy,) = [remedy for text, remedy in remedies.items() if all(word in text for word in words)]
    return remedy


async def audit(shell, plane, *orders):
    """The findings about these orders."""
    found = await printed_json(shell, f"c5c3-orders audit --plane {plane.namespace}/{plane.name} --os-cloud admin")
    return [each for each in found["findings"] if each["order"] in {order.workflow_id for order in orders}]


async def message_after_resync(order):
    await order.handle.signal("resync")
    status = await until(order.status, findings.reports_finding)
    return next(each["message"] for each in status["conditions"] if each["reason"] in findings.REASONS)


async def test_recreating_one_block_of_a_service_keeps_the_other(real_stack, register, shell):
    keystone = real_stack.keystone
    without_user, without_service = services = [
        register("advised", catalog=catalog(type_=unique("type")), account=lambda name: account(name, "member"))
        for _ in range(2)
    ]
    for service in services:
        await service.place()
    await without_user.edit(secret={"formats": ["Env"]})
    before = [(await service.is_ready())["status"] for service in services]
    await keystone.delete("users", before[0]["account"]["userID"])
    await keystone.delete("services", before[1]["catalog"]["serviceID"])
    foreign = await keystone.create("services", name=unique("foreign"), type=without_user.catalog["serviceType"])
    credentials = await without_service.credentials()
    audited = {(each["order"], each["problem"]): each["remedy"] for each in await audit(shell, CP, *services)}

    await shell.run(command_in(audited[without_user.workflow_id, "same type"], "openstack"))
    assert [row["enabled"] for row in await keystone.services(name=foreign["name"])] == [False]
    await keystone.delete("services", foreign["id"])

    async def follow(service):
        message = await message_after_resync(service)
        assert audited[service.workflow_id, "missing"] in message
        fields, reason = re.search(r"Remove (.*) from the order, wait until it reports (\w+)", message).groups()
        spec = (await service.live())["spec"]
        removed = {field: spec[field] for field in re.findall(r"spec\.(\w+)", fields)}
        await service.edit(**dict.fromkeys(removed))
        await service.reads(reason.removesuffix("NotDeclared"), reason)
        await service.edit(**removed)
        return (await service.is_ready())["status"]

    after = await asyncio.gather(*map(follow, services))
    assert f"also deletes project {without_user.project!r}" in audited[without_user.workflow_id, "missing"]
    assert after[0]["account"]["projectID"] != before[0]["account"]["projectID"]
    assert after[0]["catalog"]["serviceID"] == before[0]["catalog"]["serviceID"]
    assert (after[1]["account"], await without_service.credentials()) == (before[1]["account"], credentials)
    for service in services:
        assert await service.logs_in()
        assert [row["enabled"] for row in await service.service_rows()] == [True]


async def test_revoke_and_undo_act_only_on_the_control_plane_that_reports_them(real_stack, tenants, shell):
    revoked, spared = tenants("revoked", plane=OWN), tenants("spared")
    await asyncio.gather(*(each.ready(each.user, each.project, each.role) for each in (revoked, spared)))
    grant = await revoked.role.status()
    try:
        async with real_stack.without(assignment_controller()):
            await shell.run(f"! c5c3-orders revoke team-a --plane {OWN.name} --yes --timeout 5s")
            repeat = remedy_for(await doctor(shell), "revoke team-a", "is not complete")
        await shell.run(f"{command_in(repeat, 'c5c3-orders')} --yes")
        assert (bool(await revoked.user.logs_in()), bool(await spared.user.logs_in())) == (False, True)

        await real_stack.keystone.request("PATCH", f"/users/{grant['userID']}", {"user": {"enabled": True}})
        await real_stack.keystone.assign(grant["userID"], grant["projectID"], grant["roleID"])
        found = await audit(shell, OWN, *revoked.orders)
        assert [each["problem"] for each in found] == ["not revoked", "granted without an order"]
        await asyncio.gather(*(shell.run(command_in(each["remedy"], "openstack")) for each in found))
        assert (await revoked.user.logs_in(), await revoked.roles()) == (None, set())

        await shell.run("c5c3-orders revoke team-a --plane openstack/cp --yes")
        doctors_undo = remedy_for(await doctor(shell), "revoke team-a", f"ControlPlanes in {CP.namespace}")
        gate = await revoked.user.reads("UserReady", "AccessRevoked")
        await shell.run(f"{command_in(gate['message'], 'c5c3-orders')} --yes")
        assert (bool(await revoked.user.logs_in()), bool(await spared.user.logs_in())) == (True, False)
        await shell.run(f"{command_in(doctors_undo, 'c5c3-orders')} --yes")
        assert await spared.user.logs_in()
    finally:
        for lease in await kube.items(real_stack.stack, "management", LEASES, selector="c5c3.io/lockout"):
            await real_stack.delete("management", LEASES, lease["metadata"]["namespace"], lease["metadata"]["name"])


async def test_doctors_install_command_restores_a_rule_and_a_crd_on_the_checked_cluster(real_stack, shell):
    """The shell's own kubeconfig is that of the target cluster, which must not get the operator's roles."""
    management, target = (kube.kubeconfig(real_stack.stack, cluster) for cluster in ("management", "target"))
    options = f"--kubeconfig {management}"
    async with a_right_revoked(real_stack), a_kind_unserved(real_stack, "credentialrotations.c5c3.io"):
        remedies, elsewhere = await asyncio.gather(
            doctor(shell, options, KUBECONFIG=target), doctor(shell, "--operator-namespace default")
        )
        command = command_in(remedy_for(remedies, "not allowed to list certificates"), "c5c3-orders")
        assert command == command_in(
            remedy_for(remedies, "CredentialRotation", "is missing or does not serve"), "c5c3-orders"
        )
        assert "--operator-namespace default" not in remedy_for(
            elsewhere, "CredentialRotation", "is missing or does not serve"
        )
        assert "kubectl" not in remedy_for(elsewhere, "not allowed to", "certificates")

        await shell.run(f"export KUBECONFIG={target}; {command}; ! kubectl get clusterrole c5c3-orders")
        assert [text for text in await doctor(shell) if "not allowed to" in text or "CredentialRotation" in text] == []


async def test_advice_that_a_target_clusters_tenant_passes_on_is_for_its_own_namespace(real_stack, tenants, tmp_path):
    """The management cluster has an assigned namespace of the same name."""
    tenant = tenants("remote", cluster="target")
    for_group = {"group": {"name": GROUP}, "projectRef": {"name": tenant.name}, "role": "member"}
    refused = {
        "RoleNotAllowed": tenant.order("KeystoneRoleAssignment", unique("role"), **tenant.pair, role=ROLE),
        "GroupNotAllowed": tenant.order("KeystoneRoleAssignment", unique("group"), **for_group),
    }
    async with editor(real_stack, tenant.namespace, cluster="target") as login:
        for reason, order in refused.items():
            await (await order.place()).reads("AssignmentReady", reason)
            explain = f"c5c3-orders explain ksrole/{order.name} -n {tenant.namespace}"
            conditions = (await printed_json(Shell(real_stack, tmp_path, **login), explain))["conditions"]
            (advice,) = (each["help"] for each in conditions if each["reason"] == reason)
            command = command_in(advice, "c5c3-orders").replace("ROLE,...", ROLE).replace("NAME@DOMAIN", GROUP)
            assert "team-a@edge-1: now has" in await Shell(real_stack, tmp_path).run(f"{command} --dry-run")


@pytest.mark.parametrize("name", HOSTILE_NAMES)
async def test_project_name_is_one_argument_in_explain_and_list(real_stack, tenants, shell, name):
    order = tenants().order("KeystoneProject", unique("named"), projectName=name, existing=True)
    await (await order.place()).reads("ProjectReady", "ProjectNotAllowed")
    options = f"-n {order.namespace} --kubeconfig {kube.kubeconfig(real_stack.stack, 'management')}"
    for command in (f"explain ksproj/{order.name}", "list ksproj"):
        printed = await shell.run(f"c5c3-orders {command} {options} || true")
        line = next(line for line in printed.splitlines() if "ProjectNotAllowed" in line and "plane assign" in line)
        assert pasted_arguments(line)[-2:] == ["--project", name]


async def own_plane_reports(stage, reason, text=""):
    """Requests a reconciliation, and returns the message once it has this reason and text."""

    async def reported():
        return condition(
            await kube.get(stage.stack, "management", PLANES, OWN.namespace, OWN.name), "AdminCredentialReady"
        )

    await stage.temporal.get_workflow_handle(f"ControlPlane:{OWN.namespace}/{OWN.name}").signal("resync")
    return (await until(reported, lambda found: found["reason"] == reason and text in found["message"]))["message"]


async def test_commands_in_a_control_planes_status_make_it_ready_again(real_stack, tenants, shell):
    async def follow(reason, text):
        await shell.run(command_in(await own_plane_reports(real_stack, reason, text), "kubectl"))
        await own_plane_reports(real_stack, "AdminCredentialReady")

    secret = ("management", "secrets", OWN.namespace, f"{OWN.name}-admin-password-cloud")
    await real_stack.delete(*secret)
    await follow("CloudsYamlError", "is being deleted")

    secret = ("management", "secrets", OWN.namespace, "k-orc-clouds-yaml")
    before = await kube.get(real_stack.stack, *secret)
    labels = dict.fromkeys(before["metadata"]["labels"])
    await kube.patch(real_stack.stack, *secret, {"metadata": {"labels": labels}, "stringData": {"clouds.yaml": "{}"}})
    await follow("CloudsYamlError", "lacks the ControlPlane's labels")
    assert (await kube.get(real_stack.stack, *secret))["data"] == before["data"]

    # The stack has only one Keystone, so the record is changed to name another.
    lease = ("management", LEASES, OWN.namespace, f"{OWN.name}-{probed_login.SUFFIX}")
    record = probed_login.record_from_lease(await kube.get(real_stack.stack, *lease)).model_copy(
        update={"keystone_id": "0" * 32}
    )
    annotations = {probed_login.RECORD: record.model_dump_json(by_alias=True)}
    await kube.patch(real_stack.stack, *lease, {"metadata": {"annotations": annotations}})
    await follow("KeystoneMismatch", "accept-keystone")

    tenant = tenants(plane=OWN)
    await tenant.ready(tenant.project)


async def test_secret_store_that_a_paused_order_blocks_is_released_and_backups_stay(real_stack, cloud, tenants, shell):
    paused, other = tenants("paused", plane=OWN), cloud.others[1]
    store = ("management", "secretstores.external-secrets.io", OWN.namespace, "openbao-tenant-store")
    await paused.ready(paused.user)
    backups = [(await tenant.user.stored())["data"] for tenant in (paused, other)]
    await shell.run(f"c5c3-orders pause {paused.user.workflow_id}")
    try:
        # Unlike version 2.9, the stack's External Secrets sets no finalizer on a store.
        await kube.patch(real_stack.stack, *store, {"metadata": {"finalizers": [STORE_FINALIZER]}})
        await real_stack.delete(*store)
        blocked = await other.user.wait_for_message("UserReady", "is being deleted")
        await shell.run(command_in(blocked["message"], "kubectl"))
        await other.user.is_ready()
    finally:
        await shell.run(f"c5c3-orders unpause {paused.user.workflow_id}")
    await paused.user.is_ready()
    assert [(await tenant.user.stored())["data"] for tenant in (paused, other)] == backups


async def test_renamed_role_and_group_are_renamed_back_and_recreated_ones_are_imported(real_stack, tenants, shell):
    keystone, tenant = real_stack.keystone, tenants(plane=OWN)
    fields = {"roles": {"name": ROLE}, "groups": {"name": GROUP, "domain_id": "default"}}
    rows = {collection: await keystone.create(collection, **values) for collection, values in fields.items()}
    for_role = tenant.order("KeystoneRoleAssignment", unique("role"), **tenant.pair, role=ROLE)
    to_group = {"group": {"name": GROUP}, "projectRef": {"name": tenant.name}, "role": "member"}
    for_group = tenant.order("KeystoneRoleAssignment", unique("group"), **to_group)
    try:
        await tenant.ready(tenant.user, tenant.project, for_role, for_group)
        for collection, row in rows.items():
            await keystone.request("PATCH", f"/{collection}/{row['id']}", {collection[:-1]: {"name": unique("new")}})
        found = await audit(shell, OWN, for_role, for_group)
        await asyncio.gather(*(shell.run(command_in(each["remedy"], "openstack")) for each in found))
        for collection, row in rows.items():
            assert (await keystone.request("GET", f"/{collection}/{row['id']}"))[collection[:-1]]["name"] == row["name"]

        for collection, values in fields.items():
            await keystone.delete(collection, rows[collection]["id"])
            rows[collection] = await keystone.create(collection, **values)
        for message in await asyncio.gather(*map(message_after_resync, (for_role, for_group))):
            await shell.run(command_in(message, "kubectl"))
        await for_role.ready_with(roleID=rows["roles"]["id"])
        await for_group.ready_with(groupID=rows["groups"]["id"])
        assert len(await keystone.assignments(project=(await tenant.project.status())["projectID"])) == 2
    finally:
        await tenant.remove()
        for collection, row in rows.items():
            await keystone.delete(collection, row["id"])


@needs_broker
async def test_rabbitmqctl_hands_over_one_foreign_vhost_and_deletes_another(real_stack, bus, shell):
    other, wanted, unwanted = await bus.ready(), bus.order(), bus.order()
    await other.send("kept")
    for order in (wanted, unwanted):
        await bus.api("PUT", f"/vhosts/{order.vhost}", {"description": "theirs", "tags": "one,two"})
        await order.place()

    collision = await wanted.wait_for_message("VhostReady", "rabbitmqctl")
    await bus.control(*shlex.split(command_in(collision["message"], "rabbitmqctl"))[1:])
    row = await wanted.row()
    assert (row["description"], {"one", "two"} < set(row["tags"])) == ("theirs", True)
    await wanted.resync()
    await wanted.is_ready()

    await unwanted.wait_for_message("VhostReady", "rabbitmqctl")
    await unwanted.remove()
    command = re.search(rf"rabbitmqctl (delete_vhost {unwanted.vhost})\b", real_stack.log("worker"))[1]
    await bus.control(*command.split())
    assert (await unwanted.row(), await other.receive()) == (None, "kept")


async def test_terminating_a_stuck_run_loses_nothing(real_stack, tenants, shell):
    tenant = tenants()
    await tenant.ready(tenant.project)
    order, rows = tenant.project, await real_stack.keystone.projects(name=tenant.name)
    async with real_stack.without("watcher"):
        await order.handle.terminate("a test")
        attributes = TypedSearchAttributes([SearchAttributePair(search.KIND, order.kind)])
        await real_stack.temporal.start_workflow(
            "OfALaterRelease", id=order.workflow_id, task_queue="c5c3-orders", search_attributes=attributes
        )
        await until(order.handle.describe, failing_runs.reported_problem)
        remedies = await until(lambda: doctor(shell), lambda found: "stuck workflows (" in str(found))
        await shell.run(f"unset TEMPORAL_ADDRESS; {command_in(remedy_for(remedies, 'stuck workflows ('), 'temporal')}")
        assert (await order.handle.describe()).close_time
    await until(order.handle.describe, lambda run: run.workflow_type == order.kind)
    await order.resync()
    await order.is_ready()
    assert await real_stack.keystone.projects(name=tenant.name) == rows


async def test_selftests_cleanup_deletes_only_its_own_orders_on_the_tested_cluster(real_stack, shell):
    management, target = (kube.kubeconfig(real_stack.stack, cluster) for cluster in ("management", "target"))
    users = ("management", "keystoneusers.c5c3.io", "team-b")
    selftest = f"c5c3-orders selftest -n team-b --plane openstack/cp --kubeconfig {management} --timeout 8s"
    async with real_stack.without("worker"):
        running = asyncio.create_task(shell.run(f"! {selftest}"))
        (user,) = await until(lambda: kube.items(real_stack.stack, *users, "c5c3.io/selftest"), bool)
        name = user["metadata"]["name"]
        await kube.patch(real_stack.stack, *users, name, {"metadata": {"finalizers": ["example.com/hold"]}})
        command = command_in((await running).splitlines()[-1], "kubectl")
        # kubectl prints the order's name, and then waits for the finalizer.
        release = (
            f"""kubectl -n team-b patch keystoneuser {name} --type merge -p '{{"metadata":{{"finalizers":[]}}}}'"""
        )
        printed = await shell.run(f"KUBECONFIG={target} {command} | {{ head -n 1; {release} >/dev/null; cat; }}")
    assert re.findall('"(.*)" deleted', printed) == [name]
    assert await kube.get(real_stack.stack, *users, name) is None


async def test_removing_a_leftover_openbao_role_drops_only_its_users(real_stack, ground, tmp_path):
    shell = Shell(real_stack, tmp_path, **for_openbao(real_stack))
    left, other = ground.database(unique("left"), policy="Delete"), ground.database(unique("other"), namespace="team-b")
    for order in (left, other):
        await (await order.place()).is_ready()
    credential = await left.delivered()
    await left.annotate(**{"c5c3.io/paused": "true"})
    await left.delete()
    await kube.patch(
        real_stack.stack, "management", left.resource, left.namespace, left.name, {"metadata": {"finalizers": None}}
    )
    found = await printed_json(shell, f"c5c3-orders audit --plane {ground.namespace}/{ground.name}")
    remedies = {each["text"]: each["remedy"] for each in found["findings"]}
    assert await left.logs_in(credential)

    await shell.run(command_in(remedy_for(remedies, f"role {left.role} in OpenBao"), "bao"))
    assert (await left.logs_in(credential), await ground.role(left.role)) == (False, None)
    assert await other.logs_in(await other.delivered())
    await (await left.place()).is_ready(120)
