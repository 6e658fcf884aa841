"""Finds the runs whose workflow task fails. The watcher restarts them, and `doctor` and `explain` name them."""

import json

from temporalio.client import WorkflowExecution, WorkflowExecutionDescription
from temporalio.common import SearchAttributeKey

from activities.api.temporal import search
from activities.revoke import contract

REPORTED = SearchAttributeKey.for_keyword_list("TemporalReportedProblems")
"""Temporal sets it after five failed attempts of a workflow task, and removes it when a task succeeds."""
RELIABLE_SINCE = "1.31"
"""Server 1.30 has the attribute too, but counts the attempts anew after each signal."""
_TIMED_OUT = "category=WorkflowTaskTimedOut"


def stuck_query(task_queue: str) -> str:
    """Returns the list filter for the open runs of orders and revoke requests for which Temporal reports a problem."""
    ours = f'({search.KIND.name} IS NOT NULL OR WorkflowType = "{contract.WORKFLOW}")'
    reported = f'{REPORTED.name} IN ("category=WorkflowTaskFailed", "{_TIMED_OUT}")'
    queue = json.dumps(task_queue, ensure_ascii=False)
    return f'ExecutionStatus = "Running" AND {reported} AND TaskQueue = {queue} AND {ours}'


def reported_problem(run: WorkflowExecution) -> str:
    """Returns the cause that Temporal reports for the run's failing task. Empty if it reports no problem."""
    problems = run.typed_search_attributes.get(REPORTED) or ()
    return " ".join(problem.partition("=")[2] for problem in problems if problem.startswith("cause="))


def has_timed_out(run: WorkflowExecution) -> bool:
    """True if Temporal reports that the run's task has timed out, and not that a worker has failed it."""
    return _TIMED_OUT in (run.typed_search_attributes.get(REPORTED) or ())


def is_failing(run: WorkflowExecutionDescription) -> bool:
    """True if the last attempt of the open run's workflow task has failed, even if Temporal does not report it yet."""
    if run.close_time is not None:
        return False
    return run.raw_description.pending_workflow_task.attempt > 1 or bool(reported_problem(run))
