"""When the watcher signals a revoke request's run, and the orders that the revoke request concerns."""

import asyncio
from datetime import UTC, datetime

from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import REPORT, RevokePhase, RevokeReport, RevokeRequest
from tests.support import clock
from tests.support.expiry import DAY, credential
from tests.support.waiting import until
from tests.support.watcher.objects import child, order, plane, ready, ref
from tests.support.watcher.running import running
from watcher.queue.signals import SignalNotAccepted

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def lease(phase: RevokePhase | None = None):
    found = RevokeRequest(plane_namespace="openstack", namespace="team-a", since=NOW, requested=NOW).lease()
    if phase:
        found["metadata"]["annotations"][REPORT] = RevokeReport(requested=NOW, phase=phase, entered=NOW).text
    return found


@clock.virtual
async def test_revoke_request_starts_its_run_and_its_phases_signal_the_namespaces_orders(rig):
    rig.server.objects = [ready(order()), ready(order("other", "team-b"))]
    rig.server.of("controlplanes").objects = [plane()]
    leases, signaller = rig.server.of("leases"), rig.signaller

    async def effect(of):
        signaller.signals.clear()
        signaller.revoke_requests.clear()
        await of
        await asyncio.sleep(3)
        return len(signaller.revoke_requests), signaller.signalled

    async with running(rig.engine):
        await until(lambda: len(signaller.signals) == 2)
        assert await effect(leases.say("ADDED", lease())) == (1, [])
        assert await effect(leases.say("MODIFIED", lease(RevokePhase.TAKING))) == (0, [ref()])
        assert await effect(leases.say("MODIFIED", lease(RevokePhase.TAKING))) == (0, [])
        foreign = child("foreign", of=ref("other", "team-b"), status="False")
        assert (await effect(rig.server.of("projects").say("ADDED", foreign)))[0] == 0
        orphan = child(of=ref("gone"), status="False")
        assert (await effect(rig.server.of("projects").say("ADDED", orphan)))[0] == 1
        assert await effect(leases.say("DELETED", lease(RevokePhase.TAKING))) == (0, [ref()])


@clock.virtual
async def test_existing_revoke_is_signalled_after_the_start_as_soon_as_temporal_is_available(rig):
    rig.server.of("controlplanes").objects = [plane()]
    rig.server.of("leases").objects = [lease(RevokePhase.TAKEN)]
    rig.signaller.refusing = SignalNotAccepted("Temporal returned UNAVAILABLE", affects_all=True)
    async with running(rig.engine):
        await asyncio.sleep(2)
        rig.signaller.refusing = None
        await until(lambda: rig.signaller.revoke_requests)


@clock.virtual
async def test_revoke_starts_no_run_until_its_namespace_has_a_plane(rig):
    rig.server.of("leases").objects = [lease()]
    async with running(rig.engine):
        await asyncio.sleep(30)
        assert rig.signaller.revoke_requests == []
        await rig.server.of("controlplanes").say("ADDED", plane())
        await until(lambda: rig.signaller.revoke_requests)


@clock.virtual
async def test_expiry_of_a_frozen_order_is_not_exported_while_its_namespace_is_revoked(rig):
    frozen = OrderRef(kind="KeystoneApplicationCredential", cluster="", namespace="team-a", name="app")
    labels = {(frozen.kind, "NamespaceNotAssigned")}
    leases = rig.server.of("leases")

    async def exported(after):
        await after
        await asyncio.sleep(1)
        snapshot = rig.engine.snapshot()
        return set(snapshot.expiries), set(snapshot.expiring)

    async with running(rig.engine):
        await asyncio.sleep(1)
        rig.engine.index.put(frozen, ("openstack", "cp"))
        expired = credential(reason="NamespaceNotAssigned", created=datetime.now(UTC) - 32 * DAY)
        rig.engine.index.statistics.put(frozen, expired)
        assert await exported(leases.say("ADDED", lease(RevokePhase.TAKEN))) == (set(), set())
        assert await exported(leases.say("MODIFIED", lease(RevokePhase.RESTORED))) == (labels, labels)
