"""An account on a real API server: failed requests, races and limits. The decisions are tested without a cluster."""

from base64 import b64decode, b64encode
from collections.abc import AsyncIterator
from typing import Any

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE, SECRET, SECRET_STORE
from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import RotationRequest, StepInput
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Object
from activities.keystone.logins.passwords import GENERATION
from activities.kinds.keystoneservice import delivery
from tests.support.fakes.rules import V3
from tests.support.hooks import Call, Meddled
from tests.support.runner import Runner
from tests.support.services import ACCOUNT, Registered
from tests.support.steps.accounts import nudge, password
from tests.support.waiting import until
from tests.support.world import retried, run

pytestmark = pytest.mark.usefixtures("short_lingering")


async def ordered(registered: Registered, **account: Any) -> OrderRef:
    await registered.plane()
    return await registered.order(catalog=None, account={**ACCOUNT, **account})


async def delivered(registered: Registered, ref: OrderRef) -> str | None:
    data = await registered.secret(ref.namespace, delivery.consumer_name(ref))
    return None if data is None else b64decode(data["password"]).decode()


# -- refused, and held ------------------------------------------------------------------------------------------


@pytest.mark.row("A04")
async def test_account_that_becomes_the_planes_admin_keeps_its_children_and_reports_a_remedy(
    registered: Registered,
) -> None:
    ref = await ordered(registered)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    before, status = await registered.versions(), await registered.status(ref)
    edit = {"spec": {"korc": {"adminCredential": {"userName": "IMAGES"}}}}
    await registered.admin.patch(CONTROL_PLANE, registered.world.plane_ns, "cp", edit)
    assert await registered.moved(ref)
    await registered.world.reconcile(ref)
    assert await registered.reasons(ref) == ("CatalogNotDeclared", "ServiceAccountCollision")
    assert "Configure a separate user" in await registered.message(ref, "AccountReady")
    assert await registered.versions() == before
    assert (await registered.status(ref))["account"] == status["account"]
    # A look-up that fails counts as owned.
    meddled = Meddled(registered.world.clusters.management)

    async def refuse(call: Call) -> None:
        if call.plural == "users":
            raise ClusterError(str(call), 403, "Forbidden", "no right")

    meddled.before = refuse
    registered.through(meddled)
    assert "Configure a separate user" in (await registered.account(ref)).message


async def test_secret_store_that_is_being_deleted_counts_as_not_ready(registered: Registered) -> None:
    ref = await ordered(registered)
    meta = await registered.admin.get(SECRET_STORE, ref.namespace, "openbao-tenant-store")
    assert meta is not None
    held = {"metadata": {"finalizers": ["secretstore.externalsecrets.io/finalizer"]}}
    await registered.admin.patch(SECRET_STORE, ref.namespace, "openbao-tenant-store", held)
    await registered.admin.delete(SECRET_STORE, ref.namespace, "openbao-tenant-store", meta["metadata"]["uid"])
    found = await registered.account(ref)
    assert found.reason == "SecretStoreNotReady"
    assert "is being deleted. External Secrets blocks the deletion" in found.message
    assert await registered.names("User", "Project", "Secret", "Role") == []
    let_go: Object = {"metadata": {"finalizers": []}}
    await registered.admin.patch(SECRET_STORE, ref.namespace, "openbao-tenant-store", let_go)
    assert "does not exist" in (await registered.account(ref)).message


async def test_missing_or_invalid_secret_store_is_reported_and_nothing_is_created(registered: Registered) -> None:
    ref = await ordered(registered)
    inputs = await registered.world.inputs(ref)
    assert inputs.plane is not None
    for store, reason in (
        ({"kind": "SecretStore", "name": "nowhere"}, "SecretStoreNotReady"),
        ({"kind": "ClusterSecretStore", "name": "nowhere"}, "SecretStoreNotReady"),
        ({"kind": "Vault", "name": "x"}, "ServiceAccountError"),
    ):
        spec = inputs.plane.spec.model_copy(
            update={"secret_store_ref": type(inputs.plane.spec.secret_store_ref).model_validate(store)}
        )
        elsewhere = inputs.model_copy(update={"plane": inputs.plane.model_copy(update={"spec": spec})})
        (found,) = (await retried(registered.steps.provision_account, elsewhere)).verdicts
        assert (found.reason, found.requeue_after) == (reason, 10)
    assert await registered.children() == []


@pytest.mark.row("C11")
@pytest.mark.parametrize("plural", ["secretstores", "users", "secrets"])
async def test_kubernetes_refusal_raises_a_step_error_instead_of_returning_a_verdict(
    registered: Registered, plural: str
) -> None:
    ref = await ordered(registered)
    meddled = Meddled(registered.world.clusters.management)

    async def refuse(call: Call) -> None:
        if call.plural == plural and (call.writes or plural == "secretstores"):
            raise ClusterError(f"doing {plural}", 403, "Forbidden", "no right")

    meddled.before = refuse
    inputs = await registered.world.inputs(ref)
    async with registered.korc.playing():
        met = [error async for error in _errors(registered.through(meddled), inputs)]
    assert f"doing {plural}" in met[0].message
    assert met[0].non_retryable


async def _errors(accounts: Runner, inputs: StepInput) -> AsyncIterator[ApplicationError]:
    for _ in range(5):
        try:
            await run(accounts.provision_account, inputs)
        except ApplicationError as error:
            yield error
            return


# -- domains ----------------------------------------------------------------------------------------------------


@pytest.mark.row("A07")
async def test_korc_domain_child_exists_only_for_a_domain_other_than_the_planes_and_goes_with_the_order(
    registered: Registered,
) -> None:
    await registered.plane()
    registered.keystone.add("Domain", "Other")
    names = {"own": {}, "other": {"domainName": "Other"}, "same": {"domainName": "Default"}}
    project = {"name": "p", "create": False}
    async with registered.playing():
        for name, more in names.items():
            ref = await registered.order(name, catalog=None, account={"project": project, **more})
            domain = registered.keystone.id_of("Domain", "Other" if name == "other" else "Default")
            referenced = registered.keystone.add("Project", "p", domainID=domain)
            await registered.reconcile_until_ready(ref)
            assert await registered.names("Domain") == (["Domain/domain"] if name == "other" else [])
            await registered.removed(ref)
            assert await registered.names("Domain") == []
            assert referenced in registered.keystone.rows, "a referenced project stays"
            registered.keystone.remove(referenced)
    assert (await registered.korc.of("Domain").there("cp-domain-default"))["metadata"].get("deletionTimestamp") is None


# -- project and user -------------------------------------------------------------------------------------------


async def test_setting_adopt_on_a_user_that_the_order_created_does_not_rotate_the_password(
    registered: Registered,
) -> None:
    ref = await ordered(registered)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
        await registered.edit(ref, account={**ACCOUNT, "adopt": True})
        await registered.world.reconcile(ref)
        await registered.reconcile_until_ready(ref)
    assert (await registered.status(ref))["account"]["passwordGeneration"] == 1


# -- passwords --------------------------------------------------------------------------------------------------


@pytest.mark.row("A13")
async def test_rotation_requested_between_read_and_write_is_not_lost(registered: Registered) -> None:
    ref = await ordered(registered)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    hand, user = registered.hand(ref, "user")
    # The rotation request arrives just before another write to the User.
    edit = {"spec": {"cloudCredentialsRef": {"secretName": "edited", "cloudName": "admin"}}}
    await registered.admin.patch(hand.kind, registered.world.plane_ns, user, edit)
    meddled, nudged = Meddled(registered.world.clusters.management), list[Object]()

    async def meddle(call: Call) -> None:
        if str(call) == "PATCH users" and not nudged:
            nudged.append(await nudge(registered, ref))

    meddled.before = meddle
    registered.through(meddled)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    registered.through(None)
    assert nudged
    assert (await registered.status(ref))["account"]["passwordGeneration"] == 2
    assert await delivered(registered, ref) == await password(registered, ref, 2)


@pytest.mark.row("A13")
async def test_repeated_rotation_request_raises_the_generation_only_once(
    registered: Registered,
) -> None:
    ref = await ordered(registered)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    ask = RotationRequest(inputs=await registered.world.inputs(ref), generation=1)
    for _ in range(3):
        await retried(registered.steps.nudge_account, ask)
    async with registered.playing():
        await registered.world.reconcile(ref)
        await registered.reconcile_until_ready(ref)
        await retried(registered.steps.nudge_account, ask)
        await registered.world.reconcile(ref)
    assert (await registered.status(ref))["account"]["passwordGeneration"] == 2
    # K-ORC writes the User between our read and write. The step retries instead of overwriting.
    meddled, met = Meddled(registered.world.clusters.management), list[Object]()

    async def meddle(call: Call) -> None:
        if str(call) == "PATCH users" and not met:
            hand, name = registered.hand(ref, "user")
            met.append(await hand.transient(name, "503"))

    meddled.before = meddle
    ask = RotationRequest(inputs=await registered.world.inputs(ref), generation=2)
    await retried(registered.through(meddled).nudge_account, ask)
    hand, name = registered.hand(ref, "user")
    live = await hand.there(name)
    assert live["metadata"]["annotations"][GENERATION] == ""
    assert live["status"]["conditions"][0]["reason"] == "TransientError"


async def test_rotation_request_for_an_account_without_a_user_is_refused(registered: Registered) -> None:
    ref = await ordered(registered)
    ask = RotationRequest(inputs=await registered.world.inputs(ref), generation=1)
    with pytest.raises(ApplicationError) as caught:
        await run(registered.steps.nudge_account, ask)
    assert (caught.value.type, caught.value.non_retryable) == ("NoUser", True)


@pytest.mark.row("A21")
@pytest.mark.parametrize("data", [None, {}, {"password": ""}, {"password": b64encode(b"\xff\xfe").decode()}])
async def test_publishing_waits_while_the_password_secret_is_missing_or_empty(
    registered: Registered, data: dict[str, str] | None
) -> None:
    ref = await ordered(registered)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    inputs, name = await registered.world.inputs(ref), delivery.password_name(ref, 1)
    live = await registered.admin.get(SECRET, registered.world.plane_ns, name)
    assert live is not None
    if data is None:
        await registered.admin.delete(SECRET, registered.world.plane_ns, name, live["metadata"]["uid"])
    else:
        await registered.admin.update(SECRET, {**live, "data": data})
    (found,) = (await run(registered.steps.publish_account, inputs)).verdicts
    assert (found.reason, found.requeue_after) == ("WaitingForServiceAccounts", 10)
    assert name in found.message


async def test_foreign_user_that_took_the_name_of_our_vanished_user_is_left_alone(registered: Registered) -> None:
    """A newer K-ORC takes it over at the next change of the User."""
    ref = await ordered(registered)
    keystone = registered.keystone
    registered.korc.version = V3
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
        keystone.remove(keystone.id_of("User", "images"))
        theirs = keystone.add("User", "images")
        hand, name = registered.hand(ref, "user")
        edit = {"spec": {"resource": {"description": "edited"}}}
        await registered.admin.patch(hand.kind, registered.world.plane_ns, name, edit)

        async def taken_over() -> bool:
            live = await hand.get(name)
            return live is None or live["status"].get("id") == theirs

        await until(taken_over)
        for _ in range(4):
            await registered.world.reconcile(ref)
        assert (await registered.reasons(ref))[1] == "ServiceAccountCollision"
    await registered.removed(ref)
    assert keystone.id_of("User", "images") == theirs


# -- delivery ---------------------------------------------------------------------------------------------------


def without_assignments(registered: Registered) -> Meddled:
    """An API server whose K-ORC has no RoleAssignment."""
    meddled = Meddled(registered.world.clusters.management)

    async def unserved(call: Call) -> None:
        if call.plural == "roleassignments":
            raise NotServed(str(call), 404, "NotServed", "the server could not find the requested resource")

    meddled.before = unserved
    registered.through(meddled)
    return meddled


async def test_account_without_roles_works_on_a_korc_that_lacks_role_assignments(
    registered: Registered,
) -> None:
    ref = await ordered(registered, roles=[])
    without_assignments(registered)
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    await registered.removed(ref)
    await registered.left_nothing()


async def test_account_with_roles_reports_a_korc_that_lacks_role_assignments_and_recovers(
    registered: Registered,
) -> None:
    ref = await ordered(registered)
    meddled = without_assignments(registered)
    async with registered.playing():
        for _ in range(6):
            await registered.world.reconcile(ref)
        assert (await registered.reasons(ref))[1] == "ServiceAccountError"
        message = await registered.message(ref, "AccountReady")
        for part in ("'reader'", "RoleAssignment", "Install a K-ORC", "declare no roles"):
            assert part in message
        meddled.before = None
        await registered.reconcile_until_ready(ref)


@pytest.mark.row("S20", "A15")
@pytest.mark.real_server
async def test_refused_role_still_leaves_user_and_project_ids_in_the_status(registered: Registered) -> None:
    """K-ORC limits names to 64 bytes, but the order's schema does not. Existing children are still reported."""
    ref = await ordered(registered, roles=[])
    async with registered.playing():
        await registered.reconcile_until_ready(ref)
    await registered.edit(ref, account={"roles": ["r" * 65]})
    with pytest.raises(ApplicationError) as caught:
        await run(registered.steps.provision_account, await registered.world.inputs(ref))
    ids = {kind: (await registered.korc.of(kind).there(registered.name(ref, kind.lower())))["status"]["id"]
           for kind in ("User", "Project")}  # fmt: skip
    (known,) = caught.value.details
    assert known["account"] == {
        "secretName": "images-credentials", "userID": ids["User"], "projectID": ids["Project"], "passwordGeneration": 1,
    }  # fmt: skip


@pytest.mark.real_server
async def test_error_names_the_child_that_the_api_server_refuses(registered: Registered) -> None:
    ref = await ordered(registered, project={"name": "p" * 65, "create": False})
    with pytest.raises(ApplicationError) as caught:
        await run(registered.steps.provision_account, await registered.world.inputs(ref))
    child = f"{registered.world.plane_ns}/{registered.name(ref, 'project')}"
    assert caught.value.message.startswith(f"applying Project {child}: 422 ")
