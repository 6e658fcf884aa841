"""The cost of a reconciliation, and its reports."""

import re

import pytest

from activities.api.orders.verdict import Outcome, Verdict
from activities.api.planes.controlplane import PAUSED
from activities.api.steps import payloads
from activities.api.steps.decision import Decision
from activities.api.steps.payloads import StepInput
from activities.api.temporal import search
from activities.clients.errors import ClusterError
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneproject.kind import KIND
from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld, Stop, waiting
from tests.support.waiting import until


async def test_a_new_order_runs_its_step_as_an_activity(serve: Serve) -> None:
    world = FakeWorld("one-pass")
    world.order(finalized=False)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        assert world.calls == ["admit", "provision_project", "report"]
        assert world.home.writes == ["update keystoneprojects", "patch keystoneprojects"]
        assert world.live is not None
        assert world.live["metadata"]["finalizers"] == [KIND.finalizer]
        assert world.live["status"] == {
            "observedGeneration": 1,
            "projectID": "id-1",
            "projectName": "one-pass",
            "domainName": "Default",
            "conditions": world.live["status"]["conditions"],
        }
        said = {each["type"]: (each["status"], each["reason"]) for each in world.live["status"]["conditions"]}
        assert said == {"ProjectReady": ("True", "ProjectProvisioned"), "Ready": ("True", "AllReady")}
        assert len(await flow.events()) <= 24


async def test_new_order_edited_before_its_status_is_written_is_read_again(serve: Serve) -> None:
    world = FakeWorld("moved-in-admit")
    world.order(finalized=False)

    async def provision(inputs: StepInput) -> Outcome:
        if world.count("admit") == 1:
            world.touch(generation=2)
        return world.provisioned().outcome

    world.provision = provision
    async with serve(world) as flow:
        await flow.send_signal()
        await until(lambda: world.condition("Ready").get("observedGeneration") == 2)
        assert [call for call in world.calls if call != "settle"][:4] == [
            "admit",
            "provision_project",
            "report",
            "admit",
        ]


async def test_reconciliation_that_changes_nothing_adds_at_most_16_history_events(serve: Serve) -> None:
    world = FakeWorld("no-change")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        before = len(await flow.events())
        await flow.send_signal()
        await flow.idle(2)
        assert len(await flow.events()) - before <= 16
        assert world.count("report") == 1, "an equal status is not written again"


async def test_unchanged_ready_order_is_reconciled_with_a_single_activity(serve: Serve) -> None:
    world = FakeWorld("at-rest-still")
    world.at_rest = True
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        before = len(await flow.events())
        await flow.send_signal()
        await flow.idle(2)
        assert world.calls == ["admit", "provision_project", "report", "admit"]
        assert len(await flow.events()) - before <= 10


async def test_wiped_status_is_written_again(serve: Serve) -> None:
    world = FakeWorld("wiped")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        world.order()
        assert world.condition("Ready") == {}
        await flow.send_signal()
        await flow.idle(2)
        assert world.condition("Ready")["status"] == "True"


async def test_ready_order_on_the_management_cluster_never_polls(serve: Serve) -> None:
    world = FakeWorld("at-rest")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        events, reads = len(await flow.events()), dict(world.management.gets)
        await flow.pass_time(hours=24)
        assert len(await flow.events()) == events
        assert world.management.gets == reads
        assert (await flow.describe()).next_look_seconds is None


async def test_search_attributes_and_details_show_what_an_order_waits_for(serve: Serve) -> None:
    world = FakeWorld("searched", cluster="edge-1")
    world.find = waiting("K-ORC is creating it")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        attributes = (await flow.handle.describe()).typed_search_attributes
        assert {key.name: attributes.get(key) for key in search.ALL} == {
            "OrderKind": "KeystoneProject",
            "OrderNamespace": "team-a",
            "OrderCluster": "edge-1",
            "ControlPlane": "openstack/cp",
            "OrderReady": "False",
            "OrderReason": "WaitingForProject",
        }
        details = await flow.details()
        assert details.startswith("## Not Ready: WaitingForProject\n")
        assert "serving" not in details
        assert "- **ProjectReady** False `WaitingForProject`: K-ORC is creating it" in details
        assert "checking every 10 s at first" in details

        world.find = world.provisioned()
        await flow.resync_now()
        attributes = (await flow.handle.describe()).typed_search_attributes
        assert (attributes.get(search.READY), attributes.get(search.REASON)) == ("True", "AllReady")
        assert "- **ProjectReady** True `ProjectProvisioned`" in await flow.details()
        assert (await flow.details()).startswith("## Ready\n")
        upserts = [e.upsert_workflow_search_attributes_event_attributes for e in await flow.events()]
        ours = [each for each in upserts if set(each.search_attributes.indexed_fields) - {"TemporalChangeVersion"}]
        assert len(ours) == 2, "an event only when a value changed"


@pytest.mark.parametrize(("length", "reason"), [(253, "ControlPlaneNotFound"), (3000, "SpecInvalid")])
async def test_long_multibyte_texts_do_not_exceed_temporals_limits(serve: Serve, length: int, reason: str) -> None:
    """Unbounded multi-byte names must not make the server refuse a workflow's commands."""
    world = FakeWorld(f"long-{length}")
    world.order(plane="ü" * length)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        assert world.condition("ProjectReady")["reason"] == reason
        world.order()
        world.find = waiting("€" * 20000)
        await flow.send_signal()
        await until(lambda: world.condition("ProjectReady").get("reason") == "WaitingForProject")
        assert len(world.condition("ProjectReady")["message"].encode()) <= 32768
        await flow.settled()


async def test_paused_order_gets_only_status_writes_and_resumes_when_unpaused(serve: Serve) -> None:
    world = FakeWorld("paused")
    world.order(finalized=False, annotations={PAUSED: "true"})
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        assert world.home.writes == ["patch keystoneprojects"], "its status alone"
        assert world.condition("ProjectReady")["status"] == "True"
        assert world.condition("Ready")["status"] == "False"
        assert world.live is not None
        assert world.live["status"]["conditions"][0]["reason"] == "Paused"
        assert (await flow.handle.describe()).typed_search_attributes.get(search.REASON) == "Paused"
        assert PAUSED in world.condition("Ready")["message"]
        assert not (await flow.describe()).ready

        await flow.pass_time(seconds=240)
        assert world.looks == 1, "it checks every three minutes whether it is still paused"
        world.touch(annotations={})
        await flow.pass_time(seconds=190)
        await until(lambda: world.condition("Ready")["status"] == "True")


async def test_paused_plane_does_not_reveal_its_existence_to_an_unassigned_namespace(serve: Serve) -> None:
    """Otherwise an order on a target cluster could discover which planes exist."""
    worlds = FakeWorld("hidden", cluster="edge-1"), FakeWorld("hidden", cluster="edge-2")
    worlds[0].plane(assigned=False, annotations={PAUSED: "true"})
    worlds[1].management.objects = {k: v for k, v in worlds[1].management.objects.items() if k[0] != "controlplanes"}
    said = []
    for world in worlds:
        async with serve(world) as flow:
            await flow.send_signal()
            await flow.settled()
            said.append(str(world.live and world.live["status"]["conditions"]).replace(world.ref.cluster, "CLUSTER"))
    assert _without_times(said[0]) == _without_times(said[1])


def _without_times(text: str) -> str:
    return re.sub(r"\d{4}-\d\d-\d\dT[\d:]+Z", "TIME", text)


async def test_step_error_is_reported_on_its_condition_and_clears_after_a_retry(serve: Serve) -> None:
    world = FakeWorld("refused-by-the-server")
    world.find = ClusterError("applying Project", 403, "Forbidden", "no right to patch projects")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        assert world.condition("ProjectReady")["reason"] == reasons.ERROR
        assert "no right to patch projects" in world.condition("ProjectReady")["message"]
        world.find = world.provisioned()
        await flow.pass_time(seconds=15)
        await until(lambda: world.condition("Ready")["status"] == "True")


async def test_forbidden_clearing_of_a_terminal_korc_error_is_reported_with_its_own_reason(serve: Serve) -> None:
    world = FakeWorld("unlatch-refused")
    world.find = ClusterError("clearing", 403, payloads.TRANSPORT_RETRY_FAILED, "no right to patch projects/status")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        assert world.condition("ProjectReady")["reason"] == "TransportErrorRetryFailed"


async def test_unreadable_plane_is_reported_on_ready_and_other_conditions_are_kept(serve: Serve) -> None:
    world = FakeWorld("unreadable-plane")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        world.management.refuse["get controlplanes"] = ClusterError("reading ControlPlane", 403, "Forbidden", "no")
        await flow.send_signal()
        await flow.settled()
        await flow.pass_time(seconds=30)
        await until(lambda: world.condition("Ready")["status"] == "False")
        assert world.condition("ProjectReady")["status"] == "True"
        assert "reading ControlPlane: 403 Forbidden" in world.condition("Ready")["message"]
        assert world.live is not None
        assert world.live["metadata"]["finalizers"] == [KIND.finalizer]


async def test_gate_refusal_is_reported_on_the_condition_and_no_step_runs(serve: Serve) -> None:
    world = FakeWorld("gated")
    world.plane(ready=False)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        assert world.condition("ProjectReady")["reason"] == "WaitingForAdminCredential"
        assert world.count("provision_project") == 0
        world.plane()
        await flow.pass_time(seconds=181)
        await until(lambda: world.condition("Ready")["status"] == "True")


async def test_frozen_order_keeps_its_status_fields_and_finalizer(serve: Serve) -> None:
    """An order frozen after provisioning keeps its status fields. Only the condition changes."""
    world = FakeWorld("kept")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        world.plane(assigned=False)
        await flow.send_signal()
        await flow.settled()
        assert world.condition("ProjectReady")["reason"] == "NamespaceNotAssigned"
        assert world.live is not None
        assert world.live["status"]["projectID"] == "id-1"
        assert world.live["metadata"]["finalizers"] == [KIND.finalizer]
        assert world.count("provision_project") == 1


async def test_large_plane_does_not_enlarge_the_history(serve: Serve) -> None:
    world = FakeWorld("large-plane")
    world.plane(annotations={"kubectl.kubernetes.io/last-applied-configuration": "x" * 200_000})
    spec = world.management.objects["controlplanes", "openstack", "cp"]["spec"]
    spec["namespaceAssignments"] += [{"namespace": f"team-{n}"} for n in range(2000)]
    spec["korc"] = {"serviceRegistrations": {"allowedNamespaces": [f"team-{n}" for n in range(2000)]}}
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        assert (await flow.handle.describe()).raw_info.history_size_bytes < 30_000


async def test_an_order_that_is_gone_ends_its_run(serve: Serve) -> None:
    world = FakeWorld("gone")
    world.vanish()
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.ended()
        assert world.calls == ["admit"]


async def test_order_edited_during_a_reconciliation_is_read_again(serve: Serve) -> None:
    world = FakeWorld("moved")
    world.hold = {"provision_project": (stop := Stop())}
    async with serve(world) as flow:
        await flow.send_signal()
        await stop.reached()
        world.touch(generation=2)
        stop.go_on()
        await until(lambda: world.condition("Ready").get("observedGeneration") == 2)
        assert world.count("report") == 2
        assert world.count("admit") == 2


async def test_false_verdict_without_a_requeue_causes_no_poll(serve: Serve) -> None:
    """On the management cluster, a verdict without a requeue causes no poll and no history."""
    world = FakeWorld("never")
    verdict = Verdict(type=reasons.PROJECT_READY, status=False, reason=reasons.COLLISION, message="reserved")
    world.find = Decision(verdict=verdict)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        await flow.pass_time(hours=1)
        assert world.count("settle") == 0


@pytest.mark.parametrize("error", [ValueError("garbage"), ClusterError("reading", 403, "Forbidden", "no")])
async def test_failed_poll_triggers_a_reconciliation_that_reports_the_error(serve: Serve, error: Exception) -> None:
    world = FakeWorld(f"look-{type(error).__name__.lower()}")
    world.find = waiting("it")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        world.find = error
        await flow.pass_time(seconds=60)
        await until(lambda: world.condition("ProjectReady")["reason"] == reasons.ERROR)
