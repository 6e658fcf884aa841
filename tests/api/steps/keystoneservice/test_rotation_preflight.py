"""The fetch before a rotation: old proofs, and a delivery that needs repairs first."""

import pytest

from activities.api.kubernetes.kinds import EXTERNAL_SECRET
from activities.api.orders.identity import OrderRef
from activities.delivery.backup import PREFLIGHT
from activities.engine import projection
from activities.kinds.keystoneservice import delivery
from tests.support.services import Registered
from tests.support.steps.accounts import nudge, password

pytestmark = pytest.mark.row("A12")


@pytest.fixture
async def waiting(registered: Registered, monkeypatch: pytest.MonkeyPatch) -> OrderRef:
    """An order whose rotation has requested the fetch."""
    monkeypatch.setattr(projection, "LINGER_SECONDS", 0.2)
    await registered.plane()
    ref = await registered.ready(catalog=None)
    await nudge(registered, ref)
    await registered.world.reconcile(ref)
    assert await password(registered, ref, 2) is None
    return ref


async def backdate(registered: Registered, ref: OrderRef) -> None:
    """Moves the request and the last fetch into the past."""
    _, external = await registered.delivery(ref)
    assert external is not None
    uid, generation, _, synced = external["metadata"]["annotations"][PREFLIGHT].split("/")
    where = EXTERNAL_SECRET, ref.namespace, delivery.consumer_name(ref)
    annotations = {PREFLIGHT: f"{uid}/{generation}/0/{synced}"}
    await registered.admin.patch(*where, {"metadata": {"annotations": annotations}})
    await registered.admin.patch(*where, {"status": {"refreshTime": "2020-01-01T00:00:00Z"}}, sub="status")


async def test_rotation_waits_until_external_secrets_has_synced_the_delivered_secret_again(
    registered: Registered, waiting: OrderRef
) -> None:
    await backdate(registered, waiting)
    await registered.eso.fetch(delivery.consumer_name(waiting))
    await backdate(registered, waiting)
    await registered.world.reconcile(waiting)
    assert await password(registered, waiting, 2) is None
    await registered.eso.fetch(delivery.consumer_name(waiting))
    await registered.world.reconcile(waiting)
    assert await password(registered, waiting, 2) is not None


@pytest.mark.parametrize("fault", ["copy lost", "key edited"])
async def test_a_failing_delivery_is_repaired_while_the_rotation_waits(
    registered: Registered, waiting: OrderRef, fault: str
) -> None:
    name = delivery.consumer_name(waiting)
    if fault == "copy lost":
        registered.eso.bao.clear()
    else:
        data = [{"secretKey": "password", "remoteRef": {"key": "elsewhere", "property": "password"}}]
        await registered.admin.patch(EXTERNAL_SECRET, waiting.namespace, name, {"spec": {"data": data}})
    await registered.eso.fetch(name)
    await backdate(registered, waiting)
    await registered.world.reconcile(waiting)
    assert "SecretSyncedError" in await registered.message(waiting, "AccountReady")
    assert await password(registered, waiting, 2) is None
    async with registered.playing():
        await registered.reconcile_until_ready(waiting)
    assert (await registered.status(waiting))["account"]["passwordGeneration"] == 2
