"""What the three kinds have in common: gates, takeover, ownership, metrics, holds and teardown."""

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE, EVENT, KEYSTONE_USER, SECRET
from activities.api.steps.payloads import FINISHED
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import REGISTRATION_LABEL
from deploy.local import kube
from tests.support import reference_orders as given
from tests.support.metrics import DURATION, ERRORS, Change
from tests.support.no_admission_rules import without_rules
from tests.support.telemetry import Told
from tests.support.tenants import CREDENTIAL, READY, ROLE, USER, Order, Tenant, ago, encoded, labels
from tests.support.waiting import next_second
from tests.support.world import TARGET

every_kind = pytest.mark.parametrize("kind", [USER, ROLE, CREDENTIAL])
CONDITIONS = {
    USER: ("UserReady", "DeliveryReady"),
    ROLE: ("AssignmentReady",),
    CREDENTIAL: ("CredentialReady", "DeliveryReady"),
}


async def gated(order: Order, reason: str, requeue: float | None, *words: str) -> list[str]:
    """Checks a gate's refusal. Returns the order's finalizers."""
    with order.tenant.untouched():
        await order.reads(reason, requeue, *words)
    live = await order.world.live(order.ref)
    found = {each["type"]: (each["status"], each["reason"]) for each in live["status"]["conditions"]}
    assert found.pop("Ready")[0] == "False"
    assert found == dict.fromkeys(CONDITIONS[order.ref.kind], ("False", reason))
    return list(live["metadata"].get("finalizers", []))


@pytest.mark.row("U03", "R20", "AC27")
@every_kind
async def test_missing_plane_consent_or_admin_credential_is_reported_on_every_condition(
    tenant: Tenant, kind: str
) -> None:
    await tenant.world.assign(TARGET)  # the namespace may still register services
    await tenant.world.credential(False)
    order = await tenant.order(kind)
    assert await gated(await tenant.order(kind, "lost", plane="none"), "ControlPlaneNotFound", 10) == []
    assert await gated(order, "NamespaceNotAssigned", 60, "the management cluster") == []
    assert {call.plural for call in tenant.operator.calls} == {order.kind.resource.plural, "controlplanes"}
    far = await tenant.order(kind, cluster=TARGET, plane="none")
    assert await gated(far, "NamespaceNotAssigned", 60, 'target cluster "edge-1"') == []
    await tenant.allow("member")
    assert await gated(order, "WaitingForAdminCredential", 10) == [f"c5c3.io/{kind.lower()}-teardown"]


@pytest.mark.row("U08")
@pytest.mark.real_server
async def test_overlong_order_or_cluster_name_is_reported_and_does_not_block_deletion(tenant: Tenant) -> None:
    world, long = tenant.world, "x" * 64
    async with without_rules(world, KEYSTONE_USER):
        order = await tenant.order(USER, long, cluster=TARGET)
        with tenant.untouched():
            await order.reads("ServiceAccountError", None, "metadata.name", "63")
            assert "finalizers" not in (await world.live(order.ref))["metadata"]
            await order.patch({"metadata": {"finalizers": [order.kind.finalizer]}})
            await order.remove()
    world.clusters._namespace = world.order_ns  # so that the cluster has no older name
    data = encoded({"kubeconfig": kube.kubeconfig(world.stack, "target", "operator").read_text()})
    meta = {"name": long, "namespace": world.order_ns, "labels": REGISTRATION_LABEL}
    await world.admin.create(SECRET, {"metadata": meta, "data": data})
    assert await gated(await tenant.order(USER, cluster=long), "ClusterNameTooLong", None, long) == []


@pytest.mark.row("U27", "U28", "R15", "R20", "R24", "AC22", "AC27", "AC29")
@every_kind
@pytest.mark.real_server
async def test_order_from_cobaltcore_is_taken_over_and_can_be_torn_down_while_frozen(tenant: Tenant, kind: str) -> None:
    world, order = tenant.world, await given.order_of(tenant, kind)
    before = await order.status()
    if kind == CREDENTIAL:  # its login gets the ids, and its credential a note of the roles
        specs = (await order["credential-v2"].get())["spec"], await order.delivered.get()
        assert await order.reconcile() == READY[kind]
        assert ((await order["credential-v2"].get())["spec"], await order.delivered.get()) == specs
    if kind == USER:  # its password stays, and gets the order's uid. A Lease records its namespace
        password, start = await order["password-v2"].values(), len(tenant.operator.calls)
        with tenant.untouched("secrets", "users", "leases"):
            assert await order.reconcile() == READY[kind]
        user = (await order["user"].get())["metadata"]
        assert (user["generation"], user["annotations"]["c5c3.io/keystone-id"]) == (1, before["userID"])
        written = [call.name for call in tenant.operator.calls[start:] if call.writes and call.plural == "secrets"]
        assert (written, await order["password-v2"].values()) == ([order["password-v2"].name], password)
        uid = (await world.live(order.ref))["metadata"]["uid"]
        assert (await order["password-v2"].get())["metadata"]["annotations"] == {"c5c3.io/order-uid": uid}
    if kind == ROLE:  # it claims its grant
        with tenant.untouched("leases"):
            assert await order.reconcile() == READY[kind]
    with tenant.untouched():
        assert await order.reconcile() == READY[kind]
        await given.report(order, "Outdated")  # so that the steps run with their write guard
        assert await order.reconcile() == READY[kind]
    assert before.items() <= (await order.status()).items()
    tenant.operator.calls.clear()
    await order.reconcile()
    assert not any(call.writes for call in tenant.operator.calls)

    await world.assign()
    await order.remove()
    assert (await order.children(), await order.delivered.get(), tenant.eso.bao) == (set(), {}, {})
    assert tenant.keystone.names(kind.removeprefix("Keystone")) == []
    assert (await world.admin.list(EVENT, world.order_ns))["items"] == []


@pytest.mark.row("R15", "AC22")
@every_kind
async def test_without_the_plane_one_reconciliation_deletes_everything(tenant: Tenant, kind: str) -> None:
    order = await given.order_of(tenant, kind)
    await tenant.world.delete_plane()
    await order.delete()
    assert await order.tear_down() == FINISHED
    assert (await tenant.world.find(order.ref), await order.children(), await order.delivered.get()) == (
        None,
        set(),
        {},
    )


@pytest.mark.row("U22", "U30", "AC24")
@pytest.mark.parametrize("kind", [USER, CREDENTIAL])
async def test_frozen_or_paused_order_writes_nothing_and_rotates_once_resumed(tenant: Tenant, kind: str) -> None:
    world, order = tenant.world, await given.order_of(tenant, kind)
    stem, field, infix = (
        ("password", "passwordGeneration", "Password") if kind == USER else ("secret", "credentialGeneration", "")
    )
    await order.edit(**{field: 3})
    await order.converge()
    times = {f"last{infix}Rotation": "2020-01-01T00:00:00Z", f"next{infix}Rotation": "2020-01-31T00:00:00Z"}
    await order.set_status(**times, **({} if kind == USER else {"previousCredentialDeleteAt": ago(hours=1)}))
    await order[f"{stem}-v1"].create({})
    await order.delivered.delete()
    before = await order.status()

    async def stands_still() -> None:
        with tenant.untouched():
            await order.reconcile()
        assert await order.status() == before

    await world.assign()
    await stands_still()
    await tenant.allow("member")
    for where in ((order.kind.resource, world.order_ns, order.ref.name), (CONTROL_PLANE, world.plane_ns, "cp")):
        await world.admin.patch(*where, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
        await stands_still()
        await world.admin.patch(*where, {"metadata": {"annotations": None}})
    assert (await order.converge())[field] == 4
    assert await order.children(stem) == ({"password-v4"} if kind == USER else {"secret-v3", "secret-v4"})


def foreign(order: Order) -> list[tuple[str, Object, str]]:
    """Objects with the names of the order's children, in the order in which it needs them, each with its reason."""
    delivery = [("source", {}, "DeliveryError"), ("backup", given.backup(order.ref, "other"), "DeliveryError")]
    bodies: dict[str, tuple[str, Object]] = {
        USER: (
            "ServiceAccountError",
            {
                "user": given.imported(name="x", domainRef="x"),
                "user-probe": given.imported(name="x", domainRef="x"),
                "password-v1": {},
            },
        ),
        ROLE: (
            "RoleAssignmentError",
            {
                "role": given.imported(name="admin"),
                "assignment": given.managed(roleRef="x", userRef="x", projectRef="x"),
            },
        ),
        CREDENTIAL: (
            "CredentialError",
            {"mint-cloud": {}, "secret-v1": {}, "credential-v1": given.managed(userRef="x", secretRef="x")},
        ),
    }
    reason, first = bodies[order.ref.kind]
    return [(suffix, body, reason) for suffix, body in first.items()] + (delivery if order.kind.delivers_secret else [])


@pytest.mark.row("U27", "R22", "AC15")
@every_kind
async def test_foreign_objects_are_neither_written_nor_deleted(tenant: Tenant, kind: str) -> None:
    if kind != USER:
        await (given.pair(tenant) if kind == ROLE else given.member(tenant))
    order, tenant.pushes = await tenant.order(kind), False
    namesake = labels(order.ref.model_copy(update={"cluster": TARGET}))
    for suffix, body, _ in foreign(order):
        await order[suffix].create(body, labels=namesake)
    theirs = await order.delivered.create({"data": encoded({"password": "theirs"})}, labels={})
    await order.reconcile()
    with tenant.untouched("leases"):
        await order.remove()

    order = await tenant.order(kind)
    for suffix, _, reason in foreign(order):
        child = order[suffix]
        await order.settle()
        words = ("refusing to adopt pre-existing", f"/{child.name}: it was not created by this order")
        await order.reads(reason, 10, *words, on=reason == "DeliveryError")
        assert not [
            call for call in tenant.operator.calls if call.name == child.name and call.method not in ("GET", "POST")
        ]
        await child.patch({"metadata": {"finalizers": None}})
        await child.delete()
    tenant.pushes = True
    assert (await order.settle())[0] == READY[kind][0]
    if kind != ROLE:
        await order.reads("DeliveryRefused", 600, on=1)
    assert await order.delivered.get() == theirs


@pytest.mark.row("U07", "U30", "R10", "R23", "AC29")
@pytest.mark.parametrize(
    ("kind", "request_", "reason"),
    [
        (USER, "GET secretstores", "ServiceAccountError"),
        (ROLE, "GET roles", "RoleAssignmentError"),
        (CREDENTIAL, "GET applicationcredentials", "CredentialError"),
    ],
)
async def test_api_errors_of_a_step_are_reported_in_its_condition_and_counted_in_the_metrics(
    tenant: Tenant, told: Told, kind: str, request_: str, reason: str
) -> None:
    order = await given.order_of(tenant, kind)
    await order.reconcile()
    change = Change(told)
    with tenant.refusing(request_):
        await order.fails(reason, "403")
    if kind != ROLE:
        await order.delivered.delete()
        with tenant.refusing("PATCH secrets"):
            await order.fails("DeliveryError", "delivering Secret", on=1)
    last = Change(told)
    assert await order.reconcile() == READY[kind]
    await tenant.world.assign()
    await order.reconcile()
    for step, condition in zip(("Provision", "Delivery"), CONDITIONS[kind], strict=False):
        assert change(f"{ERRORS}_total", sub_reconciler=kind + step, condition_type=condition) == 1
        assert last(f"{DURATION}_count", sub_reconciler=kind + step) == 1


async def test_deletion_waits_for_the_orders_that_refer_to_the_deleted_order(tenant: Tenant) -> None:
    user, project = await given.pair(tenant)
    role = await given.assignment(user, project)
    await tenant.order(CREDENTIAL, plane="other")
    await tenant.order(CREDENTIAL, "unrelated", userRef={"name": "x"}, projectRef={"name": "x"})

    async def held(order: Order, reason: str, name: str) -> None:
        await order.delete()
        with tenant.untouched():
            (verdict,) = (await order.tear_down()).blockers
        assert (verdict.type, verdict.reason, verdict.requeue_after) == (order.kind.condition_types[0], reason, 60)
        advice = "They are already being deleted" if name == "grant" else "Delete them first"
        assert f": '{name}'. {advice}" in verdict.message

    await next_second()
    await held(role, "ReferencedByApplicationCredentials", "app")
    for order in (user, project):
        await held(order, "ReferencedByRoleAssignments", "grant")
        with tenant.refusing("GET keystoneroleassignments", unserved=True):
            await held(order, "ReferencedByApplicationCredentials", "app")
    listing = f'listing KeystoneRoleAssignments in "{user.ref.namespace}"'
    with tenant.refusing("GET keystoneroleassignments"), pytest.raises(ApplicationError, match=listing):
        await user.tear_down()
