"""One scenario for each path of an order. `histories` runs one, and returns the histories of its runs."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta

from temporalio.client import WorkflowHistory, WorkflowUpdateFailedError
from temporalio.common import RetryPolicy
from temporalio.testing import WorkflowEnvironment

from activities.api.orders.verdict import Verdict, not_ready
from activities.api.planes.controlplane import PAUSED
from activities.api.steps import payloads
from activities.api.steps.payloads import FINISHED, RemovalOutcome
from activities.api.temporal import retries
from activities.clients.errors import ClusterError, Conflict, OpenBaoError
from activities.engine.errors import StepObsolete
from activities.engine.steps import steps_of
from activities.keystone import membership
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneservice import reasons as service_reasons
from activities.kinds.mariadbdatabase import reasons as database_reasons
from tests.support.flows.databases import DatabaseWorld
from tests.support.flows.databases import delivered as database_delivered
from tests.support.flows.databases import there as database_there
from tests.support.flows.databases import waits as database_waits
from tests.support.flows.flow import Flow
from tests.support.flows.server import serving
from tests.support.flows.services import ACCOUNT, ACCOUNT_WITH_CREDENTIAL, ServiceWorld, provisioned, waits
from tests.support.flows.tenants import (
    AssignmentWorld,
    CredentialWorld,
    DatabasePlaneWorld,
    EntryWorld,
    PlaneWorld,
    QuotaWorld,
    RotationWorld,
    TenantWorld,
    UserWorld,
    VhostWorld,
)
from tests.support.flows.world import FakeWorld, Stop, slow_answer, waiting
from tests.support.upgrades.releases import LaterTeardown
from tests.support.waiting import until
from workflows.keystoneproject.workflow import KeystoneProject
from workflows.loop import MANY_SIGNALS
from workflows.schedule import RunState

Scenario = Callable[[Flow], Awaitable[None]]
_FAILED = "workflow_execution_failed_event_attributes"


async def becomes_ready(flow: Flow) -> None:
    """Waits, becomes Ready after a poll, gets a needless signal, handles an update and goes idle."""
    world = flow.world
    world.order(finalized=False)
    world.find = waiting("it", requeue_after=0.5)
    await flow.send_signal()
    await flow.settled()
    await flow.send_signal()
    await until(lambda: world.count("admit") == 2)
    await flow.settled()
    world.find = world.provisioned()
    await flow.idle(3)
    await flow.send_signal()
    await flow.idle(4)
    await flow.resync_now()
    await flow.idle(5)


async def is_frozen_and_troubled(flow: Flow) -> None:
    """Is unassigned, refused by the API server, changed while reconciling, then unreadable. A resync heals it."""
    world = flow.world
    world.plane(assigned=False)
    await flow.send_signal()
    await flow.settled()
    world.plane()
    world.find = ClusterError("applying Project", 403, "Forbidden", "no right")
    await flow.send_signal()
    await until(lambda: world.condition("ProjectReady")["reason"] == reasons.ERROR)
    await flow.settled()
    world.find = world.provisioned()
    world.home.refuse["patch keystoneprojects"] = Conflict("patch", 409, "Conflict", "it has changed")
    await flow.send_signal()
    await until(lambda: world.count("report") > 4)
    world.home.refuse.clear()
    await until(lambda: world.condition("Ready")["status"] == "True")
    world.management.refuse["get controlplanes"] = ClusterError("reading", 403, "Forbidden", "no right")
    await flow.send_signal()
    await flow.settled()
    world.management.refuse.clear()
    await flow.resync()
    await until(lambda: world.condition("Ready")["status"] == "True")
    world.touch(annotations={PAUSED: "true"})
    await flow.send_signal()
    await until(lambda: world.condition("Ready")["status"] == "False")
    await flow.settled()


async def asks_keystone(flow: Flow) -> None:
    """Is resynced, waits for Keystone's answer, and reports a finding until the next answer."""
    world = flow.world
    world.at_rest = True
    await flow.send_signal()
    await flow.idle(1)
    world.inspect = slow_answer("DisabledInKeystone")
    await flow.resync_now()
    world.inspect = slow_answer("")
    world.touch(annotations={"c5c3.io/resync-requested-at": "1"})
    await flow.send_signal()
    await until(lambda: world.condition("Ready")["status"] == "True")


async def is_rung_without_end(flow: Flow) -> None:
    """Is signalled until it continues as new."""
    flow.world.hold = {"provision_project": (stop := Stop())}
    await flow.send_signal()
    await stop.reached()
    await asyncio.gather(*(flow.send_signal() for _ in range(MANY_SIGNALS + 1)))
    stop.go_on()
    await flow.idle(2)
    await flow.send_signal()
    await flow.idle(3)


async def is_deleted(flow: Flow) -> None:
    """Is held by references, paused, waits for a child, is refused, and goes."""
    world = flow.world
    await flow.send_signal()
    await flow.idle(1)
    await flow.outlive_earlier_runs()
    world.delete()
    reason = membership.REFERENCED_BY_ASSIGNMENTS
    held = Verdict(
        type=reasons.PROJECT_READY, status=False, reason=reason, message="Deletion waits: 'a'", requeue_after=60
    )
    world.remove = RemovalOutcome(blockers=(held,))
    await flow.send_signal()
    await flow.settled()
    world.remove = FakeWorld.left("Project openstack/x to be gone")
    await flow.resync_now()
    await flow.settled()
    world.touch(annotations={PAUSED: "true"})
    await flow.send_signal()
    await until(lambda: PAUSED in world.condition("Ready")["message"])
    await flow.settled()
    world.touch(annotations={})
    world.remove = ClusterError("deleting Project", 403, "Forbidden", "no right")
    await flow.send_signal()
    await until(lambda: "no right" in world.condition("Ready")["message"])
    await flow.settled()
    world.remove = FINISHED
    await flow.send_signal()
    await flow.ended()


async def is_deleted_after_a_late_step(flow: Flow) -> None:
    """Its last step timed out, so its teardown begins with a wait."""
    world = flow.world
    world.hold = {"provision_project": (stop := Stop())}
    limits = payloads.START_TO_CLOSE, payloads.STEP_DEADLINE, retries.RETRY
    payloads.START_TO_CLOSE, payloads.STEP_DEADLINE = timedelta(seconds=3), timedelta(seconds=1)
    retries.RETRY = RetryPolicy(maximum_attempts=1)
    try:
        await flow.send_signal()
        await stop.reached()
        world.delete()
        await flow.send_signal()
        await flow.ended()
    finally:
        stop.go_on()
        payloads.START_TO_CLOSE, payloads.STEP_DEADLINE, retries.RETRY = limits


async def is_replaced_in_teardown(flow: Flow) -> None:
    """An order of the same name appears while the old one is torn down."""
    world = flow.world
    world.remove = FakeWorld.left("Project openstack/x to be gone")
    world.delete()
    await flow.send_signal(run_state=RunState())
    await flow.settled()
    world.order(uid="uid-2", finalized=False)
    await flow.send_signal()
    await until(lambda: world.condition("Ready").get("status") == "True")
    world.vanish()
    await flow.send_signal()
    await flow.ended()


async def comes_back_in_teardown(flow: Flow) -> None:
    """Has a teardown that this release cannot replay. The run fails, and its retry waits."""
    world = flow.world
    world.remove = FakeWorld.left("Project openstack/x to be gone")
    world.delete()
    async with serving(flow.env, world, workflows=(KeystoneProject, LaterTeardown)) as other:
        await other.send_signal(run_state=RunState())
        await other.settled()
    limit, payloads.START_TO_CLOSE = payloads.START_TO_CLOSE, timedelta(seconds=3)
    try:
        async with serving(flow.env, world, after=other) as back:
            world.remove = FINISHED
            await back.send_signal()
            await back.ended()
    finally:
        payloads.START_TO_CLOSE = limit


def _service(flow: Flow) -> ServiceWorld:
    assert isinstance(flow.world, ServiceWorld)
    return flow.world


async def registers_and_rotates(flow: Flow) -> None:
    """Waits, becomes Ready, idles, rotates twice, is rejected, loses a block and gets it back."""
    world = _service(flow)
    world.order(finalized=False)
    world.account = waits(service_reasons.ACCOUNT_READY, service_reasons.WAITING_FOR_ACCOUNT)
    await flow.send_signal()
    await flow.settled()
    world.account = provisioned()
    await flow.resync_now()
    world.at_rest = True
    await flow.send_signal()
    await flow.idle(3)
    world.at_rest = False
    await flow.handle.execute_update("rotate")
    world.published = waits(service_reasons.ACCOUNT_READY, service_reasons.WAITING_FOR_ACCOUNT, "for OpenBao")
    await flow.handle.execute_update("rotate")
    world.published = provisioned()
    world.nudge = ClusterError("patching User", 403, "Forbidden", "no right")
    with contextlib.suppress(WorkflowUpdateFailedError):
        await flow.handle.execute_update("rotate")
    world.declare("catalog")
    await flow.resync_now()
    await flow.resync_now()
    world.declare("catalog", "account")
    await flow.resync_now()


async def registers_with_a_credential(flow: Flow) -> None:
    """Uses an application credential. Each step of the account waits and fails once, and then it uses a password."""
    world = _service(flow)
    world.account_spec = ACCOUNT_WITH_CREDENTIAL
    world.credential = world.credential.model_copy(update={"until": datetime.now(UTC) + timedelta(days=30)})
    world.order(finalized=False)
    await flow.send_signal()
    await flow.idle(1)
    await flow.resync_now()  # writes no status, provided that the replay composes the same messages
    pending = waits(service_reasons.ACCOUNT_READY, service_reasons.WAITING_FOR_ACCOUNT)
    for step in ("account", "credential", "published"):
        succeeded = getattr(world, step)
        for result in (pending, ClusterError("applying a child", 403, "Forbidden", "no right")):
            setattr(world, step, result)
            await flow.resync_now()
        setattr(world, step, succeeded)
    world.account_spec = ACCOUNT
    world.declare("catalog", "account")
    await flow.resync_now()


async def looks_at_every_block(flow: Flow) -> None:
    """Loses a block. Every later reconciliation still checks both blocks."""
    world = _service(flow)
    world.order(finalized=False)
    await flow.send_signal()
    await flow.idle(1)
    world.declare("catalog")
    for _ in range(4):
        await flow.resync_now()


async def registers_with_trouble(flow: Flow) -> None:
    """Is not allowed, is paused, changes during a block, fails in each, and continues as new during a rotation."""
    world = _service(flow)
    world.plane(assigned=False)
    await flow.send_signal()
    await flow.settled()
    world.plane()
    world.touch(annotations={PAUSED: "true"})
    await flow.resync_now()
    world.touch(annotations={})
    world.catalog, catalog = StepObsolete("it moved"), world.catalog
    await flow.send_signal()
    await until(lambda: world.count("admit") > 3)
    world.catalog = ClusterError("applying Service", 403, "Forbidden", "no right")
    await until(lambda: world.reasons[0] == service_reasons.CATALOG_ERROR)
    await flow.settled()
    world.catalog, world.published = catalog, ClusterError("applying Secret", 403, "Forbidden", "no right")
    await flow.resync_now()
    world.published = provisioned()
    world.management.refuse["get controlplanes"] = ClusterError("reading", 403, "Forbidden", "no right")
    await flow.send_signal()
    await until(lambda: "reading" in world.condition("Ready")["message"])
    await flow.settled()
    world.management.refuse.clear()
    await flow.resync_now()
    world.hold = {"nudge_account": (stop := Stop())}
    rotation = asyncio.create_task(flow.handle.execute_update("rotate"))
    await stop.reached()
    await asyncio.gather(*(flow.send_signal() for _ in range(MANY_SIGNALS + 1)))
    world.hold = {}
    stop.go_on()
    await rotation
    await flow.resync_now()


async def is_unregistered(flow: Flow) -> None:
    """Is deleted while a rotation is under way, waits for a child, is paused, and goes."""
    world = _service(flow)
    await flow.send_signal()
    await flow.idle(1)
    await flow.outlive_earlier_runs()
    world.hold = {"nudge_account": (stop := Stop())}
    rotation = asyncio.create_task(flow.handle.execute_update("rotate"))
    await stop.reached()
    world.remove = FakeWorld.left("User openstack/x to be gone")
    world.delete()
    await flow.send_signal()
    await until(lambda: world.count("admit") == 2)
    stop.go_on()
    await rotation
    await until(lambda: world.count("delete_account_and_catalog") > 0)
    await flow.settled()
    world.touch(annotations={PAUSED: "true"})
    await flow.send_signal()
    await until(lambda: PAUSED in world.condition("Ready")["message"])
    world.touch(annotations={})
    world.remove = FINISHED
    await flow.send_signal()
    await flow.ended()


async def _serves_a_tenant(flow: Flow) -> None:
    """Waits, becomes Ready with a date, rotates, fails in each step, is held, waits for a child, and goes."""
    world = flow.world
    assert isinstance(world, TenantWorld)
    kind = world.declaration
    world.order(finalized=False)
    world.faults = {0: "Waiting"}
    await flow.send_signal()
    await flow.settled()
    world.faults, world.date = {}, datetime.now(UTC) + timedelta(days=30) if kind.rotation else None
    await flow.resync_now()
    if kind.rotation:
        await flow.handle.execute_update("rotate")
    world.faults = {0: "Waiting"}
    await flow.resync_now()
    for position, step in enumerate(steps_of(kind)):
        world.faults = {position: ClusterError("applying a child", 403, "Forbidden", "no right")}
        await flow.resync_now()
        assert world.reasons[position] == step.condition.error
    held = not_ready(kind.condition_types[0], membership.REFERENCED_BY_CREDENTIALS, "Deletion waits: 'a'", 60)
    world.remove = RemovalOutcome(blockers=(held,))
    world.delete()
    await flow.send_signal()
    await until(lambda: world.reasons[0] == held.reason)
    world.remove = FakeWorld.left("a child to be gone")
    await flow.resync_now()
    world.remove = FINISHED
    await flow.send_signal()
    await flow.ended()


async def is_annotated(flow: Flow) -> None:
    """Annotations request a reconciliation, a rotation, and the end of a credential."""
    world = flow.world
    await flow.send_signal()
    await flow.idle(1)
    for number, more in enumerate(({}, {"c5c3.io/rotate": "uid-1/1"}, {"c5c3.io/rotate-now": "uid-1/2"}), start=2):
        world.touch(annotations={"c5c3.io/resync-requested-at": str(number), **more})
        await flow.send_signal()
        await flow.idle(number)
    world.vanish()
    await flow.send_signal()
    await flow.ended()


async def orders_a_user(flow: Flow) -> None:
    await _serves_a_tenant(flow)


async def orders_a_role(flow: Flow) -> None:
    await _serves_a_tenant(flow)


async def orders_a_credential(flow: Flow) -> None:
    await _serves_a_tenant(flow)


async def orders_a_vhost(flow: Flow) -> None:
    await _serves_a_tenant(flow)


async def orders_a_catalog_entry(flow: Flow) -> None:
    await _serves_a_tenant(flow)


async def sets_quotas(flow: Flow) -> None:
    """Waits for its project, fails to set quotas, becomes Ready, is rejected by a gate, and loses its quotas."""
    world = flow.world
    assert isinstance(world, QuotaWorld)
    for faults in ({0: "Waiting"}, {1: "QuotasRefused"}, {}):
        world.faults = faults
        await flow.send_signal()
        await flow.resync_now()
    world.plane(ready=False)
    await flow.resync_now()
    world.quotas = {}
    world.plane()
    await flow.resync_now()
    assert world.reasons == ("Done", "")


async def serves_a_plane(flow: Flow) -> None:
    await _serves_without_a_finalizer(flow, {1: "WaitingForKORC"}, datetime.now(UTC) + timedelta(minutes=5))


async def serves_a_database_plane(flow: Flow) -> None:
    await _serves_without_a_finalizer(flow, {2: "WaitingForOnboarding"}, None)


async def requests_a_rotation(flow: Flow) -> None:
    await _serves_without_a_finalizer(flow, {0: "WaitingForRotation"}, None)


async def _serves_without_a_finalizer(flow: Flow, waits: dict[int, str], date: datetime | None) -> None:
    """Waits, becomes Ready, meets an error of the API server, is resynced, and is deleted."""
    world = flow.world
    assert isinstance(world, TenantWorld)
    world.order(finalized=False)
    world.faults = dict(waits)
    await flow.send_signal()
    await flow.settled()
    world.faults, world.date = {}, date
    await flow.resync_now()
    refused = ClusterError("reading Secret", 403, "Forbidden", "no right")
    world.faults = dict.fromkeys(range(len(steps_of(world.declaration))), refused)
    await flow.resync_now()
    world.faults = {}
    await flow.handle.signal("resync")
    await until(lambda: world.condition("Ready")["status"] == "True")
    world.delete()
    await flow.send_signal()
    await flow.ended()


TENANT_SCENARIOS: dict[Scenario, type[FakeWorld]] = {
    is_annotated: CredentialWorld,
    orders_a_user: UserWorld,
    orders_a_role: AssignmentWorld,
    orders_a_credential: CredentialWorld,
    orders_a_vhost: VhostWorld,
    orders_a_catalog_entry: EntryWorld,
    sets_quotas: QuotaWorld,
    requests_a_rotation: RotationWorld,
    serves_a_plane: PlaneWorld,
    serves_a_database_plane: DatabasePlaneWorld,
}


def _database(flow: Flow) -> DatabaseWorld:
    assert isinstance(flow.world, DatabaseWorld)
    return flow.world


async def orders_a_database(flow: Flow) -> None:
    """Is provisioned, waits for a credential, is refused by OpenBao, cannot deliver, fails otherwise, and idles."""
    world = _database(flow)
    world.order(finalized=False)
    world.database = database_waits(database_reasons.WAITING_FOR_CREDENTIALS)
    await flow.send_signal()
    await flow.settled()
    world.database = OpenBaoError("OpenBao answered 403 to GET database/mariadb/roles/x: no", 403)
    await flow.resync_now()
    world.database, world.parcel = database_there(), ClusterError("applying Secret", 403, "Forbidden", "no right")
    await flow.resync_now()
    world.parcel = database_waits(database_reasons.NOT_PUBLISHED, database_reasons.DELIVERY_READY, requeue_after=600.0)
    await flow.resync_now()
    world.database = ClusterError("reading MariaDB openstack/mariadb", 403, "Forbidden", "no right")
    await flow.send_signal()
    await until(lambda: "reading MariaDB" in world.condition("Ready")["message"])
    await flow.settled()
    world.database, world.parcel = database_there(), database_delivered()
    await flow.resync_now()
    world.at_rest = True
    await flow.send_signal()
    await flow.idle(world.count("admit"))
    world.plane(ready=False)
    await flow.send_signal()
    await until(lambda: world.reasons[0] == database_reasons.WAITING_FOR_DB_CREDENTIALS)
    await flow.settled()


async def drops_a_database(flow: Flow) -> None:
    """Is deleted while OpenBao is sealed, waits for its Database, and goes."""
    world = _database(flow)
    await flow.send_signal()
    await flow.idle(1)
    world.remove = OpenBaoError('removing OpenBao database role "x": OpenBao answered 403', 403)
    await flow.outlive_earlier_runs()
    world.delete()
    await flow.send_signal()
    await until(lambda: "removing OpenBao" in world.condition("Ready")["message"])
    await flow.settled()
    world.remove = FakeWorld.left("Database openstack/x to be gone")
    await flow.resync_now()
    await flow.settled()
    world.remove = FINISHED
    await flow.send_signal()
    await flow.ended()


async def compensates_a_database(flow: Flow) -> None:
    """Is deleted. One compensation waits without blocking, and a later one fails, and is retried."""
    world = flow.world
    world.compensations = {
        "stop_database_renewal": RemovalOutcome(remaining=("an ExternalSecret to be gone",), blocks_later=False),
        "drop_or_retain_schema": OpenBaoError("OpenBao answered 403", 403),
    }
    world.delete()
    await flow.send_signal(run_state=RunState())
    await flow.settled()
    del world.compensations["drop_or_retain_schema"]
    await flow.resync_now()
    world.compensations = {}
    await flow.send_signal()
    await flow.ended()


async def stays_ready_and_is_paused(flow: Flow) -> None:
    """Stays Ready through a short error, and then reads Paused."""
    world = flow.world
    await flow.send_signal()
    await flow.idle(1)
    world.find = ClusterError("reading Project", 403, "Forbidden", "no")
    await flow.resync_now()
    world.find = world.provisioned()
    world.touch(annotations={PAUSED: "true"})
    await flow.resync_now()
    await flow.resync_now()
    await flow.settled()


async def keeps_its_steps(flow: Flow) -> None:
    """Stays in one run although it is Ready with more than a hundred events."""
    for passes in range(1, 13):
        await flow.send_signal()
        await flow.idle(passes)


DATABASE_SCENARIOS = (orders_a_database, drops_a_database, compensates_a_database)
SERVICE_SCENARIOS = (
    registers_and_rotates,
    registers_with_a_credential,
    looks_at_every_block,
    registers_with_trouble,
    is_unregistered,
)
SCENARIOS: tuple[Scenario, ...] = (
    becomes_ready,
    is_frozen_and_troubled,
    stays_ready_and_is_paused,
    asks_keystone,
    is_rung_without_end,
    keeps_its_steps,
    is_deleted,
    is_deleted_after_a_late_step,
    is_replaced_in_teardown,
    comes_back_in_teardown,
    *SERVICE_SCENARIOS,
    *DATABASE_SCENARIOS,
    *TENANT_SCENARIOS,
)


_recorded: dict[Scenario, list[WorkflowHistory]] = {}


def world_of(scenario: Scenario) -> type[FakeWorld]:
    if scenario in SERVICE_SCENARIOS:
        return ServiceWorld
    return DatabaseWorld if scenario in DATABASE_SCENARIOS else TENANT_SCENARIOS.get(scenario, FakeWorld)


async def histories(env: WorkflowEnvironment, scenario: Scenario) -> list[WorkflowHistory]:
    """The oldest run comes first. A failed run is left out. Each scenario runs once in a process."""
    if scenario not in _recorded:
        async with serving(env, world_of(scenario)(scenario.__name__.replace("_", "-"))) as flow:
            await scenario(flow)
            run_id = (await flow.handle.describe()).run_id
            runs = []
            while run_id:
                runs.insert(0, await env.client.get_workflow_handle(flow.handle.id, run_id=run_id).fetch_history())
                run_id = runs[0].events[0].workflow_execution_started_event_attributes.continued_execution_run_id
            await flow.stop()
        _recorded[scenario] = [run for run in runs if not run.events[-1].HasField(_FAILED)]
    return _recorded[scenario]
