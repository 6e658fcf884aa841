"""Reads a run's recent reconciliations and pending steps from Temporal. No worker is needed.

Histories are decoded with the client's converter, so encrypted payloads are readable too.
"""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from google.protobuf.timestamp_pb2 import Timestamp
from pydantic import Field
from temporalio.api.enums.v1 import PendingActivityState, PendingWorkflowTaskState, TaskQueueType
from temporalio.api.failure.v1 import Failure
from temporalio.api.history.v1 import HistoryEvent
from temporalio.api.taskqueue.v1 import PollerInfo, TaskQueue
from temporalio.api.workflow.v1 import PendingActivityInfo
from temporalio.api.workflowservice.v1 import DescribeTaskQueueRequest, DescribeWorkflowExecutionResponse
from temporalio.client import Client
from temporalio.exceptions import ApplicationError
from temporalio.service import RPCError, RPCStatusCode

from activities.api.kubernetes.meta import Model
from worker.runtime import failing_runs

_FIRST_STEPS = ("admit", "examine")
POLL = "settle"
"""The activity type of the poll of an order that waits."""
_RUNS_BACK = 3
_STATES = {
    "present": "preconditions met",
    "deleting": "the order is being deleted",
    "gone": "the order no longer exists",
}
UNSTICK = (
    "The watcher restarts a stuck workflow within five minutes. If it does not, `c5c3-orders doctor` prints a command"
    " to terminate the workflow."
)
"""The remedy for a run whose workflow task fails."""


class ExplainedStep(Model):
    """One activity of a reconciliation.

    summary   its purpose, or the subject of a wait
    seconds   from the first scheduling to the end; None while it runs
    outcome   its result as text, or its last failure
    next_try  the time of the next retry or poll
    queued    no worker has begun it yet
    read_uid  the uid of the order that it has read, if it is the first step
    fates     what it has done with the data of a deleted order
    """

    name: str
    summary: str
    at: datetime
    seconds: float | None = None
    attempts: int = 1
    failed: bool = False
    outcome: str = ""
    next_try: datetime | None = None
    queued: bool = False
    read_uid: str = Field("", exclude=True)
    fates: tuple[str, ...] = Field((), exclude=True)


class Reconciliation(Model):
    """One reconciliation. `causes` are the start, signals and updates that triggered it."""

    at: datetime
    causes: tuple[str, ...] = ()
    steps: tuple[ExplainedStep, ...] = ()


class ExplainedRun(Model):
    """The order's newest run.

    passes   its reconciliations and those of earlier runs, newest first
    untaken  since when a workflow task has been waiting for a worker
    stuck    the last attempt of its workflow task has failed
    """

    run_id: str
    workflow_type: str
    status: str
    started: datetime
    link: str = ""
    passes: tuple[Reconciliation, ...] = ()
    pending: tuple[ExplainedStep, ...] = ()
    untaken: datetime | None = None
    stuck: bool = False

    @property
    def has_deleted_order(self) -> bool:
        return self.workflow_type.endswith("Teardown") and self.status == "Completed"

    @property
    def fates(self) -> list[str]:
        """What these reconciliations have done with the order's project, schema or vhost, oldest first."""
        return list(dict.fromkeys(fate for each in reversed(self.passes) for step in each.steps for fate in step.fates))

    @property
    def order_uids(self) -> set[str]:
        """Returns the uids that the order had in these reconciliations. It gets a new uid when it is created again."""
        return {step.read_uid for reconciliation in self.passes for step in reconciliation.steps if step.read_uid}


async def run_of(client: Client, workflow_id: str, *, passes: int = 3) -> ExplainedRun | None:
    """Returns the newest run with this id and its last `passes` reconciliations. None if Temporal has no run."""
    handle = client.get_workflow_handle(workflow_id)
    try:
        described = await handle.describe(rpc_timeout=timedelta(seconds=10))
    except RPCError as error:
        if error.status != RPCStatusCode.NOT_FOUND:
            raise
        return None
    reconciliations: list[Reconciliation] = []
    run_id = described.run_id
    for _ in range(_RUNS_BACK):
        try:
            history = await client.get_workflow_handle(workflow_id, run_id=run_id).fetch_history()
        except RPCError as error:
            if error.status != RPCStatusCode.NOT_FOUND:
                raise
            # Temporal has deleted this run's history, because its retention period has expired.
            break
        reconciliations += reversed(await reconciliations_of(client, history.events))
        run_id = history.events[0].workflow_execution_started_event_attributes.continued_execution_run_id
        if len(reconciliations) >= passes or not run_id:
            break
    activities = described.raw_description.pending_activities
    unfinished = [step for newest in reconciliations[:1] for step in newest.steps if step.seconds is None]
    return ExplainedRun(
        run_id=described.run_id,
        workflow_type=described.workflow_type,
        status=described.status.name.capitalize() if described.status else "Unknown",
        started=described.start_time,
        passes=tuple(reconciliations[:passes]),
        pending=tuple([await _explain_pending_activity(client, activity, unfinished) for activity in activities]),
        untaken=_task_waiting_since(described.raw_description),
        stuck=failing_runs.is_failing(described),
    )


def _task_waiting_since(description: DescribeWorkflowExecutionResponse) -> datetime | None:
    """Returns since when the run's next task has been waiting for a worker. None if no task waits."""
    task = description.pending_workflow_task
    waits = task.state == PendingWorkflowTaskState.PENDING_WORKFLOW_TASK_STATE_SCHEDULED
    return task.original_scheduled_time.ToDatetime(UTC) if waits else None


async def reconciliations_of(client: Client, events: Sequence[HistoryEvent]) -> list[Reconciliation]:
    """Returns the reconciliations in one run's history, oldest first."""
    ends = {_scheduled_event_id(event): event for event in events if _scheduled_event_id(event)}
    attempts = {
        event.activity_task_started_event_attributes.scheduled_event_id: int(
            event.activity_task_started_event_attributes.attempt
        )
        for event in events
        if event.HasField("activity_task_started_event_attributes")
    }
    passes: list[Reconciliation] = []
    steps: list[ExplainedStep] = []
    causes: list[str] = []
    for event in events:
        causes += _describe_trigger(event)
        if not event.HasField("activity_task_scheduled_event_attributes"):
            continue
        name = event.activity_task_scheduled_event_attributes.activity_type.name
        step = await _explain_step(client, event, ends.get(event.event_id), attempts.get(event.event_id, 1))
        if name not in _FIRST_STEPS and not passes:
            # A teardown can begin with a compensation, whose input has the order that the previous run has read.
            inputs = await client.data_converter.decode(event.activity_task_scheduled_event_attributes.input.payloads)
            step = step.model_copy(update={"read_uid": _uid_in(next(iter(inputs), None))})
        # The history does not mark reconciliations, so each is recognized by the activity that begins it.
        if name in _FIRST_STEPS or not passes:
            steps = []
            passes.append(Reconciliation(at=step.at, causes=tuple(dict.fromkeys(causes))))
            causes = []
        steps.append(step)
        passes[-1] = passes[-1].model_copy(update={"steps": tuple(steps)})
    return passes


def _scheduled_event_id(event: HistoryEvent) -> int:
    """If this event ends an activity, returns the id of the event that scheduled it. Otherwise 0."""
    for kind in ("completed", "failed", "timed_out", "canceled"):
        field = f"activity_task_{kind}_event_attributes"
        if event.HasField(field):  # type: ignore[arg-type]
            return int(getattr(event, field).scheduled_event_id)
    return 0


def _describe_trigger(event: HistoryEvent) -> list[str]:
    """Describes a start, a signal or an update, such as `resync from c5c3-orders`. Empty for other events."""
    if event.HasField("workflow_execution_signaled_event_attributes"):
        signal = event.workflow_execution_signaled_event_attributes
        return [f"{signal.signal_name} from {signal.identity.partition('@')[0] or 'an unknown client'}"]
    if event.HasField("workflow_execution_update_accepted_event_attributes"):
        request = event.workflow_execution_update_accepted_event_attributes.accepted_request
        return [f"{request.input.name} from {request.meta.identity.partition('@')[0] or 'an unknown client'}"]
    if event.HasField("workflow_execution_started_event_attributes"):
        return ["workflow start"]
    return []


async def _explain_step(
    client: Client, scheduled_event: HistoryEvent, end: HistoryEvent | None, attempts: int
) -> ExplainedStep:
    attributes = scheduled_event.activity_task_scheduled_event_attributes
    at = _to_datetime(scheduled_event.event_time)
    summary = ""
    if scheduled_event.user_metadata.HasField("summary"):
        (summary,) = await client.data_converter.decode([scheduled_event.user_metadata.summary], [str])
    step = ExplainedStep(name=attributes.activity_type.name, summary=summary, at=at, attempts=attempts)
    if end is None:
        return step
    seconds = round((_to_datetime(end.event_time) - at).total_seconds(), 3)
    failed = False
    outcome = ""
    if end.HasField("activity_task_completed_event_attributes"):
        payloads = end.activity_task_completed_event_attributes.result.payloads
        result = (await client.data_converter.decode(payloads))[0] if payloads else None
        outcome = _summarize_result(step.name, result)
        if step.name in _FIRST_STEPS:
            step = step.model_copy(update={"read_uid": _uid_in(result)})
        elif isinstance(result, dict):
            step = step.model_copy(update={"fates": tuple(result.get("data") or ())})
    elif end.HasField("activity_task_failed_event_attributes"):
        failed = True
        outcome = await _failure_message(client, end.activity_task_failed_event_attributes.failure)
    elif end.HasField("activity_task_timed_out_event_attributes"):
        failed = True
        outcome = "timed out"
    elif end.HasField("activity_task_canceled_event_attributes"):
        outcome = "canceled by a signal"
    return step.model_copy(update={"seconds": seconds, "failed": failed, "outcome": outcome})


def _uid_in(payload: Any) -> str:
    return str((payload.get("order") or {}).get("uid", "")) if isinstance(payload, dict) else ""


def _summarize_result(name: str, result: Any) -> str:
    """Summarizes a step's result: its conditions, the remaining children, or "done"."""
    if name == POLL:
        return "change detected"
    if name == "report":
        return "status written" if result else "status not written because the order changed"
    if not isinstance(result, dict):
        return "done"
    parts = [f"{verdict['type']} {verdict['status']} {verdict['reason']}" for verdict in _verdicts(result)]
    parts += result.get("data") or ()
    parts += [f"remaining: {remainder}" for remainder in result.get("left") or ()]
    if result.get("trouble"):
        parts.append(str(result["trouble"]))
    return "; ".join(parts) or _STATES.get(str(result.get("state")), "done")


def _verdicts(result: dict[str, Any]) -> list[Any]:
    """Returns the conditions in an activity's result. Each type of result has them in another field."""
    for field in ("refused", "held", "verdicts"):
        if result.get(field):
            return list(result[field])
    return list((result.get("found") or {}).get("verdicts") or ())


async def _explain_pending_activity(
    client: Client, activity: PendingActivityInfo, steps: Sequence[ExplainedStep]
) -> ExplainedStep:
    """Combines a pending activity's current state with its entry in the history."""
    name = activity.activity_type.name
    known = next((step for step in steps if step.name == name), None)
    step = known or ExplainedStep(name=name, summary="", at=_to_datetime(activity.scheduled_time))
    failure = await _failure_message(client, activity.last_failure) if activity.HasField("last_failure") else ""
    due = activity.next_attempt_schedule_time if activity.HasField("next_attempt_schedule_time") else None
    queued = activity.state == PendingActivityState.PENDING_ACTIVITY_STATE_SCHEDULED and activity.attempt == 1
    return step.model_copy(
        update={
            "attempts": activity.attempt,
            "outcome": failure,
            "next_try": _to_datetime(due) if due else None,
            "queued": queued,
        }
    )


async def _failure_message(client: Client, failure: Failure) -> str:
    error = await client.data_converter.decode_failure(failure)
    if isinstance(error, ApplicationError) and error.type == "Settling" and error.details:
        # Return only the cause of the wait. The full message also contains the time until the next poll.
        return str(error.details[0])
    return str(getattr(error, "message", None) or error)


def _to_datetime(timestamp: Timestamp) -> datetime:
    return timestamp.ToDatetime(UTC)


async def pollers(client: Client, task_queue: str | TaskQueue) -> list[PollerInfo]:
    """Returns the workers that poll, most recent first. Temporal lists a stopped worker for some minutes."""
    request = DescribeTaskQueueRequest(
        namespace=client.namespace,
        task_queue=TaskQueue(name=task_queue) if isinstance(task_queue, str) else task_queue,
        task_queue_type=TaskQueueType.TASK_QUEUE_TYPE_WORKFLOW,
    )
    answer = await client.workflow_service.describe_task_queue(request, timeout=timedelta(seconds=10))
    return sorted(answer.pollers, key=lambda poller: poller.last_access_time.ToDatetime(UTC), reverse=True)
