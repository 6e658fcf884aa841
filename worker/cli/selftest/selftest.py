"""The steps of the self-test, and their report.

A failure or a signal ends the test early, but the team is deleted in any case. Only a second signal ends that.
"""

import asyncio
import signal
import time
from collections.abc import Awaitable, Callable, Sequence

from activities.api.kubernetes.meta import Model
from activities.api.text.commands import on_one_line
from worker.cli import credentials
from worker.cli.act import rotate
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.keystone import config
from worker.cli.output import show
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.suggestions import kubectl
from worker.cli.selftest.team import LABEL, Team, TeamLogin

_INTERRUPTED = 130


class StepResult(Model):
    """The result of one step. `remedy` is empty if it has passed, or if `message` has the remedy."""

    name: str
    passed: bool
    seconds: float
    message: str
    remedy: str = ""


class SelfTestReport(Model):
    """The result of `selftest`. `left` names the orders that may still exist."""

    passed: bool
    team: str
    steps: tuple[StepResult, ...]
    left: tuple[str, ...]


class _SelfTestSteps:
    """The steps. Each returns the fact that it has shown, or raises an error."""

    def __init__(self, clients: CliClients, team: Team, roles: Sequence[str], auth_url: str, seconds: float) -> None:
        self._clients = clients
        self._team = team
        self._roles = roles
        self._auth_url = auth_url
        self._seconds = seconds
        self._logins: list[TeamLogin] = []

    async def order(self) -> str:
        await self._team.order(self._seconds)
        return f"the {len(self._team.uids)} orders of {self._team.name} are Ready"

    async def log_in(self) -> str:
        data = await credentials.read_delivered_secret(self._clients, self._team.credential)
        login = TeamLogin(data, self._team.name, self._auth_url)
        token = await login.token()
        if token.project_name != self._team.name:
            raise CommandError(f"the token is for the project {token.project_name!r} instead of {self._team.name}")
        granted = {role.casefold() for role in token.role_names or ()}
        if missing := [role for role in self._roles if role.casefold() not in granted]:
            raise CommandError(f"the token lacks the role {missing[0]!r}")
        self._logins.append(login)
        return f"Keystone accepts the delivered credential, with roles: {', '.join(self._roles)}"

    async def rotate(self) -> str:
        result = await rotate.rotate(self._clients, self._team.credential, self._seconds, now=True)
        if isinstance(result, rotate.RotationResult) and not result.rotated.delivered:
            raise CommandError(f"{result.order} has no new credential: {result.rotated.waits_on}")
        await self.log_in()
        await self._logins[0].wait_until_rejected(self._seconds)
        return "Keystone accepts the new credential and rejects the old one"

    async def delete(self) -> str:
        await self._team.delete(self._seconds)
        return f"the orders of {self._team.name} were deleted"

    async def check_refusal(self) -> str:
        await self._logins[-1].wait_until_rejected(self._seconds)
        return "Keystone rejects the credential of the deleted order"


class _StepRunner:
    """Runs steps and collects their results. With `print_progress`, each result is printed at once."""

    def __init__(self, *, print_progress: bool) -> None:
        self.steps: list[StepResult] = []
        self.is_interrupted = False
        self._prints = print_progress

    @property
    def has_passed(self) -> bool:
        return all(step.passed for step in self.steps)

    async def run(self, name: str, action: Callable[[], Awaitable[str]], *, is_cleanup: bool = False) -> None:
        """Runs the step, unless an earlier one has failed. With `is_cleanup`, it runs anyway."""
        if not (self.has_passed or is_cleanup):
            return
        started_at = time.monotonic()
        task = asyncio.ensure_future(action())
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, self._interrupt, task, is_cleanup)
        passed = False
        advice: list[str] = []
        try:
            message = await task
            passed = True
        except asyncio.CancelledError:
            message = "interrupted"
        except CommandError as error:
            message, *advice = error.lines
        except Exception as error:
            message = describe_error(error)
        seconds = round(time.monotonic() - started_at, 1)
        step = StepResult(name=name, passed=passed, seconds=seconds, message=message, remedy=" ".join(advice))
        self.steps.append(step)
        if self._prints:
            _print(step)

    def _interrupt(self, task: asyncio.Future[str], is_cleanup: bool) -> None:
        if self.is_interrupted or not is_cleanup:
            task.cancel()
        if not self.is_interrupted:
            self.is_interrupted = True
            print_stderr("deleting the test orders before exiting. A second Ctrl-C may leave them behind")


def _print(step: StepResult) -> None:
    columns = f"{'ok' if step.passed else 'fail':<6}{step.name:<8}{step.seconds:>5.1f} s  "
    print(columns + on_one_line(step.message), flush=True)
    if step.remedy:
        print(f"{' ' * len(columns)}-> {on_one_line(step.remedy)}", flush=True)


async def run(
    clients: CliClients,
    *,
    namespace: str,
    plane: tuple[str, str],
    roles: Sequence[str],
    auth_url: str | None,
    timeout: float,
    output: str,
) -> int:
    try:
        address = config.with_v3_path(auth_url) if auth_url is not None else ""
    except CommandError:
        raise CommandError("--auth-url must be a URL such as https://keystone.example.com:5000/v3", 2) from None
    team = Team(clients, (await clients.clusters()).management, namespace, plane, roles)
    test = _SelfTestSteps(clients, team, roles, address, timeout)
    report = _StepRunner(print_progress=output not in show.DATA)
    try:
        await report.run("order", test.order)
        await report.run("login", test.log_in)
        await report.run("rotate", test.rotate)
    finally:
        # Delete the test orders even if printing a result fails, as it does when stdout is a closed pipe.
        if team.uids:
            await report.run("delete", test.delete, is_cleanup=True)
    if not report.is_interrupted:
        await report.run("refusal", test.check_refusal)

    passed = report.has_passed and not report.is_interrupted
    exit_code = _INTERRUPTED if report.is_interrupted else int(not passed)
    left = tuple(ref.workflow_id for ref in team.uids)
    if team.retained_project_id:
        print_stderr(
            f"the project {team.name} stays in Keystone, because the namespace assignment has retainProjects. An"
            f" administrator can delete it with: openstack project delete {team.retained_project_id}"
        )
    if output in show.DATA:
        result = SelfTestReport(passed=passed, team=team.name, steps=tuple(report.steps), left=left)
        failure = "\n".join(f"{step.name}: {step.message}" for step in report.steps if not step.passed)
        show.print_data(result, output, "" if passed else failure or "the test was interrupted", exit_code)
    if left:
        kinds = ",".join(dict.fromkeys(clients.kinds[ref.kind].plural for ref in team.uids))
        print_stderr(f"these orders may still exist: {', '.join(left)}")
        print_stderr(f"to finish deleting them: {kubectl()} -n {namespace} delete {kinds} -l {LABEL}={team.name}")
    return exit_code
