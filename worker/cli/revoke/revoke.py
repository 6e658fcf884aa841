"""Prints the plan, asks for a confirmation, writes the requests, and follows the worker's reports.

A request is a Lease in the plane's namespace. It stays, so the worker carries it out also after a timeout or
an interruption. A request that fails in one namespace does not stop those in the others.
"""

import asyncio
import shlex
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from rich.text import Text

from activities.api.kubernetes.kinds import KORC_PROJECT, LEASE, MARIADB_DATABASE
from activities.api.kubernetes.meta import Model
from activities.api.orders.declaration import DeclaredKinds, cutoffs_for
from activities.api.revoke.request import WHOLE_ORDER, AccessEntry, RevokePhase, RevokeRequest
from activities.api.text.commands import on_one_line
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.output import show
from worker.cli.output.errors import confirm, print_stderr
from worker.cli.output.names import qualified_namespace
from worker.cli.output.suggestions import cli, with_cluster_options
from worker.cli.revoke.plan import Project, RevokePlan, plan_revocation, same_name_on_other_clusters

_POLL_SECONDS = 0.5
_UNANSWERED_SECONDS = 15.0
_STATE_WIDTH = 14
_NO_WORKER = (
    "no worker has responded. The request is recorded. Run `c5c3-orders doctor` to check the watcher and worker"
)
_NO_PLANE = (
    "this namespace has no ControlPlane. The request is recorded, and will be processed once a"
    " ControlPlane exists there"
)

_TOKENS = "Existing tokens may work until the Keystone and service caches expire, by default within 15 minutes."
_OTHER_ROLES = (
    "Roles that were not granted by an order still work, such as manually assigned ones. `c5c3-orders audit` lists"
    " them, and --disable-projects locks everyone out of the projects that the orders created."
)
_OTHER_ROLES_ELSEWHERE = "Roles that were not granted by an order still work on every enabled project."
_SHARED_ROLES = "If another namespace has ordered the same role for a group, the group keeps or regains that role."
_EVENTS = "Scheduled events in the tenant's database schemas keep running."
_DELETIONS = "The tenant can delete its orders, and with them its data, until you remove its RoleBindings."


class RevokeOutcome(Model):
    """How far the request has got in one namespace that has ControlPlanes.

    answered  a worker has reported on the request
    omitted   the number of accesses that the worker's report had no room for
    trouble   why the request or the worker's last pass has failed
    projects  the projects of the namespace's orders, with `--disable-projects`
    """

    plane_namespace: str
    phase: RevokePhase
    answered: bool = False
    accesses: tuple[AccessEntry, ...] = ()
    omitted: int = 0
    trouble: str = ""
    projects: tuple[Project, ...] = ()


class RevokeResult(Model):
    """The result of `revoke`.

    complete  all ordered access has ended or, after `--undo`, is back
    stays     sentences on the access that the command does not end
    """

    namespace: str
    cluster: str
    undo: bool
    complete: bool
    lockouts: tuple[RevokeOutcome, ...]
    stays: tuple[str, ...] = ()


@dataclass(frozen=True)
class _SubmittedRequest:
    """A plan's request, as it was read last. `failure` is why the command has stopped following it."""

    plan: RevokePlan
    revoke_request: RevokeRequest
    failure: str = ""

    @property
    def is_open(self) -> bool:
        return not (self.failure or self.revoke_request.is_settled)


async def run(
    clients: CliClients,
    *,
    namespace: str,
    cluster: str,
    plane: str | None,
    undo: bool,
    disable_projects: bool,
    yes: bool,
    timeout: float,
    output: str,
) -> int:
    clusters = await clients.clusters()
    management = clusters.management
    plans = await plan_revocation(
        clusters, clients.registry, namespace, cluster, plane or "", undo=undo, disable_projects=disable_projects
    )
    others = same_name_on_other_clusters(plans)
    # For --undo, skip the ControlPlanes on which access was never revoked.
    if undo:
        plans = [plan for plan in plans if plan.recorded]
    if plans:
        for line in _preview(clients.registry, plans, others):
            print_stderr(line)
        if not yes:
            confirm()

    requests = [await _request_revoke(management, plan) for plan in plans]
    requests = await _wait_for_requests(management, requests, timeout)
    outcomes = tuple(map(_outcome, requests))
    result = RevokeResult(
        namespace=namespace,
        cluster=cluster or MANAGEMENT,
        undo=undo,
        complete=all(map(_is_complete, outcomes)),
        lockouts=outcomes,
        stays=() if undo else _describe_remaining_access(plans),
    )
    if output in show.DATA:
        failure = f"not all access is {'restored' if undo else 'revoked'}"
        show.print_data(result, output, "" if result.complete else failure)
    else:
        options = ("--plane", plane) if plane else ()
        _show(result, requests, qualified_namespace(namespace, cluster), options)
    return 0 if result.complete else 1


async def revoke_all(management: Cluster, plans: Sequence[RevokePlan], seconds: float) -> list[str]:
    """Requests these revocations, and waits for them. Returns a description of each access that is left."""
    requests = [await _request_revoke(management, plan) for plan in plans]
    left = []
    for outcome in map(_outcome, await _wait_for_requests(management, requests, seconds)):
        accesses = [
            f"{each.what} of {each.order}: {each.message.rstrip('.')}" for each in outcome.accesses if not each.done
        ]
        if not _is_complete(outcome):
            left += accesses or [f"the revocation has not finished: {outcome.trouble or 'no worker has completed it'}"]
    return left


def _preview(registry: DeclaredKinds, plans: Sequence[RevokePlan], others: Sequence[str]) -> list[str]:
    lines = []
    for plan in plans:
        request = plan.request
        where = f"cluster {request.cluster}" if request.cluster else "the management cluster"
        tenant = f"namespace {request.namespace} on {where}"
        planes = ", ".join(plane.key for plane in plan.planes) or f"the ControlPlanes in {request.plane_namespace}"
        if request.undo:
            lines.append(f"This restores access to {planes} for {tenant}, with new credentials.")
            continue
        lines.append(f"This revokes access to {planes} for {tenant}, and rejects its orders. No data is deleted.")
        for order in plan.orders:
            purposes = ", ".join(cutoff.purpose for cutoff in cutoffs_for(request, registry[order.kind].cutoffs))
            lines.append(f"- {order.kind} {order.name}: {purposes}")
        lines += [
            f"warning: this list may be incomplete, because {kind.kind} objects cannot be listed: {error}"
            for kind, error in plan.unlisted.items()
        ]
        if request.disable_projects and KORC_PROJECT in plan.unlisted:
            lines.append("warning: the projects are disabled later, and orders of other namespaces may use them too")
        lines += [f"warning: {project.side_effect}" for project in plan.projects if project.also_locks_out]
        if any(request.namespace in (plane.namespace, *plane.spec.services.namespaces) for plane in plan.planes):
            lines.append(
                f"warning: {request.namespace} belongs to the ControlPlane itself, whose own services may stop working"
            )
    if others and not plans[0].request.undo:
        lines.append(f"This does not affect {', '.join(others)}.")
    return lines


async def _request_revoke(management: Cluster, plan: RevokePlan) -> _SubmittedRequest:
    try:
        revoke_request = await _write_lease(management, plan)
    except ClusterError as error:
        return _SubmittedRequest(plan, plan.request, f"the request could not be recorded: {describe_error(error)}")
    return _SubmittedRequest(plan, revoke_request, "" if plan.planes else _NO_PLANE)


async def _write_lease(management: Cluster, plan: RevokePlan) -> RevokeRequest:
    """Writes the request as a Lease, and returns the revoke request to follow."""
    request = plan.request
    recorded = plan.recorded
    if recorded and recorded.undo and request.undo:
        # An undo is already in progress. Do not rewrite its Lease, because that would block the namespace's orders
        # again.
        return recorded
    if recorded is not None:
        try:
            await management.patch(LEASE, request.plane_namespace, request.name, request.lease())
            return request
        except ClusterError as error:
            # If the Lease is gone, the worker has deleted it after an undo, so create it again below.
            if not error.absent:
                raise
    try:
        await management.create(LEASE, request.lease())
    except Conflict:
        await management.patch(LEASE, request.plane_namespace, request.name, request.lease())
    return request


async def _wait_for_requests(
    management: Cluster, requests: list[_SubmittedRequest], timeout: float
) -> list[_SubmittedRequest]:
    """Polls the revoke requests until the worker has finished all, or until the timeout. Returns their last state."""
    started_at = time.monotonic()
    warned = False
    while any(request.is_open for request in requests) and time.monotonic() - started_at < timeout:
        await asyncio.sleep(_POLL_SECONDS)
        requests = [await _reread(management, request) if request.is_open else request for request in requests]
        is_unanswered = any(request.is_open and request.revoke_request.report is None for request in requests)
        if is_unanswered and not warned and time.monotonic() - started_at > _UNANSWERED_SECONDS:
            print_stderr(f"still waiting: {with_cluster_options(_NO_WORKER)}")
            warned = True
    return requests


async def _reread(management: Cluster, request: _SubmittedRequest) -> _SubmittedRequest:
    revoke_request = request.revoke_request
    try:
        lease = await management.get(LEASE, revoke_request.plane_namespace, revoke_request.name)
    except ClusterError as error:
        return request if error.transient else replace(request, failure=describe_error(error))
    current = RevokeRequest.from_lease(lease) if lease else None
    if current is None:
        return replace(
            request,
            failure=f"Lease {revoke_request.name}, which recorded the request, was deleted. Run the command again",
        )
    if current.undo != revoke_request.undo:
        other = f"{cli()} revoke --undo" if current.undo else f"{cli()} revoke"
        return replace(request, failure=f"another `{other}` has replaced this request")
    return replace(request, revoke_request=current)


def _is_complete(outcome: RevokeOutcome) -> bool:
    """True if the worker has finished without an error, and every access has ended or is back."""
    if outcome.trouble or outcome.phase not in (RevokePhase.TAKEN, RevokePhase.RESTORED):
        return False
    # Checking the listed entries is enough, because a truncated report lists the unfinished ones first.
    return all(access.done for access in outcome.accesses)


def _outcome(request: _SubmittedRequest) -> RevokeOutcome:
    revoke_request = request.revoke_request
    report = revoke_request.report
    outcome = RevokeOutcome(
        plane_namespace=revoke_request.plane_namespace,
        phase=revoke_request.phase,
        trouble=request.failure,
        projects=request.plan.projects,
    )
    # Ignore the worker's last report after a failure, because it may be out of date.
    if report is None or request.failure:
        return outcome
    accesses = (*report.accesses, *_unreported_projects(request.plan.projects, revoke_request))
    reported = {"answered": True, "accesses": accesses, "omitted": report.omitted, "trouble": report.trouble}
    return outcome.model_copy(update=reported)


def _unreported_projects(projects: Sequence[Project], revoke_request: RevokeRequest) -> list[AccessEntry]:
    """Returns an entry for each project that was to be disabled, and that the finished request has not reported."""
    if revoke_request.report is None or not revoke_request.is_settled or revoke_request.report.omitted:
        return []
    reported = {(access.order, access.what) for access in revoke_request.report.accesses}
    message = (
        "The worker did not disable this project. Either its order has since been deleted, or the worker version is"
        " too old."
    )
    return [
        AccessEntry(order=project.order, what=project.title, final=True, message=message)
        for project in projects
        if project.made
        and (project.order, project.title) not in reported
        and project.id not in revoke_request.disabled_projects
    ]


def _describe_remaining_access(plans: Sequence[RevokePlan]) -> tuple[str, ...]:
    """Returns a sentence for each sort of access that the revoke request does not end."""
    disables_projects = all(plan.request.disable_projects for plan in plans)
    projects = [project for plan in plans for project in plan.projects]
    # Collect the disabled projects of all ControlPlanes, because a project created through one may be used through
    # another.
    disabled = {project.id for project in projects if project.made}
    enabled = [project.exemption for project in projects if project.id not in disabled]
    other_roles = _OTHER_ROLES_ELSEWHERE if disables_projects else with_cluster_options(_OTHER_ROLES)
    has_database = any(order.kind == MARIADB_DATABASE.kind for plan in plans for order in plan.orders)
    events = [_EVENTS] if has_database else []
    other_namespaces = [
        f"The tenant can still order from any other namespace that matches {prefix}, if it can create or use one."
        for prefix in dict.fromkeys(prefix for plan in plans for prefix in plan.prefixes)
    ]
    return (*other_namespaces, *enabled, other_roles, _SHARED_ROLES, *events, _TOKENS, _DELETIONS)


def _show(
    result: RevokeResult, requests: Sequence[_SubmittedRequest], tenant: str, undo_options: Sequence[str]
) -> None:
    if not requests:
        print(
            f"{tenant} is not revoked. If the Lease that recorded a revocation was deleted manually, revoke"
            " the namespace again and then use --undo."
        )
        return
    accesses = [access for outcome in result.lockouts for access in outcome.accesses]
    for access in sorted(accesses, key=lambda access: (not access.done, access.order, access.what)):
        _show_access(access, undo=result.undo)
    if omitted := sum(outcome.omitted for outcome in result.lockouts):
        print(f"and {omitted} more")
    for outcome in result.lockouts:
        if outcome.trouble or not outcome.answered:
            print_stderr(f"error: {outcome.plane_namespace}: {outcome.trouble or with_cluster_options(_NO_WORKER)}")
    print(on_one_line(_conclusion(result, requests, tenant)))
    if result.undo or all(request.failure for request in requests):
        return
    print("What remains:")
    for sentence in result.stays:
        print(on_one_line(f"- {sentence}"))
    undo = with_cluster_options(requests[0].revoke_request.undo_command)
    print(on_one_line(f"To restore access: {undo} {shlex.join(undo_options)}"))


def _show_access(access: AccessEntry, *, undo: bool) -> None:
    """Prints one access of an order. It is not wrapped, so that a command in its message can be copied."""
    console = show.console()
    state = (_state(access, undo=undo).ljust(_STATE_WIDTH), "green" if access.done else "yellow")
    subject = access.order if access.what == WHOLE_ORDER else f"{access.order}: {access.what}"
    console.print(Text.assemble(state, show.styled(subject)), soft_wrap=True)
    if access.message:
        console.print(Text.assemble(" " * _STATE_WIDTH, show.styled(access.message)), soft_wrap=True)


def _state(access: AccessEntry, *, undo: bool) -> str:
    if access.pending:
        return "waiting"
    if undo:
        return "restored" if access.done else "not restored"
    return "revoked" if access.done else "not revoked"


def _conclusion(result: RevokeResult, requests: Sequence[_SubmittedRequest], tenant: str) -> str:
    if any(request.is_open for request in requests):
        return "Timed out. The operation continues in the background. Run the command again to wait for it."
    if failed := [request.revoke_request.plane_namespace for request in requests if request.failure]:
        state = "was not restored" if result.undo else "may not have been revoked"
        return f"Access for {tenant} to the ControlPlanes in {', '.join(failed)} {state}."
    end = "." if result.complete else ", except as listed above."
    if result.undo:
        return f"Restored access for namespace {tenant}{end}"
    return f"Revoked all access provisioned for namespace {tenant}{end}"
