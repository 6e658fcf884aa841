"""How a KeystoneProject's workflow runs `set_quotas`, and adds and removes its condition."""

from datetime import UTC, datetime, timedelta

from activities.api.orders.verdict import Verdict, not_ready
from activities.api.steps.payloads import RemovalOutcome
from activities.clients.errors import ClusterError
from tests.support.flows.annotations import RESYNC, reconciled
from tests.support.flows.tenants import QuotaWorld
from tests.support.waiting import until


async def test_quotas_are_set_before_the_first_status_and_leave_no_trace_once_removed(serve):
    world = QuotaWorld("limited")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        assert world.calls == ["admit", "provision_project", "set_quotas", "report"]
        assert world.live["status"]["quotas"] == world.quotas

        world.quotas = {}
        world.plane()
        await flow.send_signal()
        await flow.idle(2)
        assert world.count("set_quotas") == 1
        assert [each["type"] for each in world.live["status"]["conditions"]] == ["ProjectReady", "Ready"]
        assert "quotas" not in world.live["status"]
        assert world.condition("Ready")["status"] == "True"


async def test_failure_makes_the_order_not_ready_and_shows_its_cause_until_the_retry(serve):
    world = QuotaWorld("retried")
    retry = datetime.now(UTC) + timedelta(minutes=10)
    world.faults = {1: Verdict(type="QuotasReady", status=False, reason="QuotasError", message="Down.", until=retry)}
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        (wait,) = await flow.waits()
        assert (wait.summary, wait.is_backoff, 500 < wait.every <= 605) == ("QuotasError: Down.", True, True)
        assert world.reasons == ("Done", "QuotasError")
        assert world.condition("Ready")["message"] == "QuotasReady is False (QuotasError): Down."
        world.faults = {}
        await flow.pass_time(minutes=11)
        await flow.idle(2)
        assert (world.condition("Ready")["status"], world.count("admit")) == ("True", 2)


async def test_condition_stays_during_an_error_and_a_blocked_deletion(serve):
    world = QuotaWorld("kept")
    world.faults = {1: "QuotasRefused"}
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        world.management.refuse["get controlplanes"] = ClusterError("reading the plane", 403, "Forbidden", "no")
        await flow.resync_now()
        assert "reading the plane" in world.condition("Ready")["message"]
        assert world.reasons == ("Done", "QuotasRefused")

        world.management.refuse.clear()
        world.faults = {}
        await flow.resync_now()
        world.remove = RemovalOutcome(blockers=(not_ready("ProjectReady", "ReferencedByRoleAssignments", "Held.", 60),))
        world.delete()
        await flow.send_signal()
        await until(lambda: world.reasons[0] == "ReferencedByRoleAssignments")
        assert world.reasons[1] == "Done"
        assert world.live["status"]["quotas"] == world.quotas


async def test_resync_annotation_reads_the_quotas_at_most_once_a_minute_and_is_not_lost(serve):
    world = QuotaWorld("flooded")
    async with serve(world) as flow:
        await reconciled(flow)
        for number in range(5):
            await reconciled(flow, **{RESYNC: str(number)})
        assert world.live["status"]["lastHandledResyncAt"] == "0"
        await flow.pass_time(minutes=1, seconds=1)
        await until(lambda: world.live["status"]["lastHandledResyncAt"] == "4")
