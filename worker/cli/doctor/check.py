"""Check results. A check that could not run is distinguished from one that failed."""

from collections.abc import Awaitable
from enum import Enum

from pydantic import Field

from activities.api.kubernetes.meta import Model
from activities.clients.errors import ClusterError
from worker.cli.cluster.clients import describe_error, is_forbidden
from worker.cli.output.suggestions import cli


class CheckState(Enum):
    """FAIL needs an action. WARN works but deserves a look, or could not be checked for lack of a right."""

    OK = "ok"
    WARN = "warn"
    FAIL = "fail"


class Check(Model):
    """One line of the report. `remedy` is empty if no action is needed, or if `text` includes it.

    skipped   the check was not possible, and that is no fault
    unneeded  names a missing system that no order needs. The text report has one line for all of them
    """

    area: str
    state: CheckState
    text: str
    remedy: str = ""
    skipped: bool = False
    unneeded: str = Field("", exclude=True)


class Diagnosis(Model):
    """The result of `doctor`. It is `healthy` if no check has failed."""

    healthy: bool
    checks: tuple[Check, ...]


def ok(area: str, text: str) -> Check:
    return Check(area=area, state=CheckState.OK, text=text)


def skip(area: str, text: str) -> Check:
    return Check(area=area, state=CheckState.OK, text=text, skipped=True)


def warn(area: str, text: str, remedy: str = "") -> Check:
    return Check(area=area, state=CheckState.WARN, text=text, remedy=remedy)


def fail(area: str, text: str, remedy: str = "") -> Check:
    return Check(area=area, state=CheckState.FAIL, text=text, remedy=remedy)


def as_administrator() -> str:
    """Returns the remedy for a check that the user is not allowed to make."""
    return f"run `{cli()} doctor` as a cluster administrator"


async def catch_check_errors(area: str, pending_checks: Awaitable[list[Check]], subject: str = "") -> list[Check]:
    """Awaits `pending_checks` and returns its results.

    An exception becomes one result, so that other checks continue.
    """
    try:
        return await pending_checks
    except Exception as error:
        return [report_error(area, error, subject)]


def report_error(area: str, error: Exception, subject: str = "") -> Check:
    """Returns the result for a check that has raised an error. `subject` names the item that was being checked."""
    text = f"{subject}: {describe_error(error)}" if subject else describe_error(error)
    if is_forbidden(error):
        return warn(area, f"not checked: {text}", as_administrator())
    if isinstance(error, ClusterError) and error.status in (429, 500):
        return fail(area, text, "check that kubectl can list the kind that the message names")
    return fail(area, text, "check the API server and its address")
