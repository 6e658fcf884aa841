"""Runs all checks, concurrently where possible, and prints the report."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress

from rich.console import Console
from temporalio.client import Client
from temporalio.service import RPCError

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli import orders, show
from worker.cli.arguments import MANAGEMENT
from worker.cli.doctor import (
    leftovers,
    lockouts,
    management,
    own_temporal,
    planes,
    ready_orders,
    rights,
    targets,
    temporal,
    versions,
    waits,
)
from worker.cli.doctor.check import ASK, Check, Diagnosis, State, asked, fail, ok, skip, warn
from worker.cli.orders import Listed
from worker.cli.reach import Reach, cause
from worker.runtime import installation
from worker.runtime.installation import Installation
from worker.runtime.temporal import TemporalUnusable
from workflows.api.kinds import CONTROL_PLANE
from workflows.declaration.kind import Registry

_RESULTS = ("fail", "warn", "skip", "ok")


async def run(reach: Reach, *, service_account: str, stuck_after: float, output: str) -> int:
    diagnosis = await _diagnose(reach, service_account, stuck_after)
    if output in show.DATA:
        show.data(diagnosis, output)
    else:
        print_report(show.console(), diagnosis, everything=output == "wide")
    return 0 if diagnosis.healthy else 1


async def _diagnose(reach: Reach, account: str, stuck_after: float) -> Diagnosis:
    """Runs all checks except those that need an unreachable cluster or Temporal.

    account  the product's ServiceAccount, empty for the default
    """
    run = await _run(reach)
    (client, served), (found, checks) = await asyncio.gather(
        _temporal(reach, run), _clusters(reach, account, stuck_after, run)
    )
    if client is not None and found is not None and found.answered:
        try:
            served += await temporal.runs_of(client, reach.settings.task_queue, found)
        except RPCError as error:
            served.append(fail("temporal", f"Temporal does not list the runs: {error.message}"))
    every = [*served, *checks]
    if found is not None:
        every += versions.unknown(every, outside=await versions.no_deployments((await reach.clusters()).management))
    return Diagnosis(healthy=all(each.state is not State.FAIL for each in every), checks=tuple(every))


async def _run(reach: Reach) -> Installation | None:
    """The `c5c3-orders run` that the watcher's Lease names, if any."""
    with suppress(Exception):  # the checks of the cluster report it
        named = await installation.read((await reach.clusters()).management, reach.settings.operator_namespace)
        if named and named.is_run:
            return named
    return None


async def _temporal(reach: Reach, run: Installation | None) -> tuple[Client | None, list[Check]]:
    try:
        if run is None:
            client = await reach.temporal()
            settings = reach.settings
        elif found := await own_temporal.find(reach, run):
            client, settings = found
        else:
            return None, [own_temporal.out_of_reach(run, reach.settings.operator_namespace)]
        checks = [*await temporal.checks(client, settings), *await versions.of_temporal(client)]
        return client, checks if run else checks + temporal.unprotected(client)
    except TemporalUnusable as error:
        return None, [fail("temporal", str(error), "see --temporal-address, and that the server runs")]
    except RPCError as error:
        return None, [fail("temporal", f"Temporal reports an error: {error.message}")]


async def _rights(cluster: Cluster, reach: Reach, account: str, who: str, run: Installation | None) -> list[Check]:
    if run and run.login and not account:
        return [skip("rights", "`c5c3-orders run` has the rights of its kubeconfig, and no ServiceAccount")]
    return await rights.checks(cluster, reach.settings, account, who)


async def _clusters(
    reach: Reach, account: str, stuck_after: float, run: Installation | None
) -> tuple[Listed | None, list[Check]]:
    try:
        clusters = await reach.clusters()
        who = await rights.who(clusters.management)
    except Exception as error:
        return None, [fail("management", cause(error), "check --kubeconfig, --context and the API server")]
    registry = Registry(*(each for each in reach.registry.workflows if each.kind.resource != CONTROL_PLANE))
    found = await orders.listed(clusters, list(registry.resources.values()), None, "all")
    areas = await asyncio.gather(
        asked("management", management.checks(clusters.management, reach.settings, registry, found.orders)),
        asked("rights", _rights(clusters.management, reach, account, who, run)),
        asked("targets", targets.checks(clusters, registry)),
        asked("planes", planes.checks(clusters, found.orders)),
        asked("orders", leftovers.children(clusters, registry)),
        asked("orders", ready_orders.shared_types(clusters.management, found.orders)),
        asked("orders", lockouts.checks(clusters.management)),
        versions.of_kubernetes(clusters.management),
        versions.of_workloads(clusters.management),
    )
    every = [*areas]
    with suppress(ClusterError):  # reported among the target clusters
        registered = [each.name for each in await clusters.registrations()]
        found, twice = targets.served_once(found, registered)
        every.append(twice)
    checks = [ok("management", f"the API server answers, to {who}"), *(check for one in every for check in one)]
    for each in found.unread:
        # A target cluster that does not answer has its own line already.
        if each.cluster == MANAGEMENT and not each.forbidden:
            checks.append(fail("orders", f"{each.what} could not be read: {each.error}"))
    if hidden := [each.what for each in found.unread if each.forbidden]:
        checks.append(warn("orders", f"you may not list {', '.join(hidden)}", ASK))
    checks += waits.checks(found.orders, registry)
    return found, [*checks, *(leftovers.stuck(found.orders, stuck_after) if found.answered else ())]


def print_report(out: Console, diagnosis: Diagnosis, *, everything: bool = False) -> None:
    """Prints failures, warnings and skipped checks, and then the number of passed checks in each area."""
    worst_first = sorted(diagnosis.checks, key=lambda check: _RESULTS.index(_result(check)))
    if rows := [_row(check) for check in worst_first if everything or _result(check) != "ok"]:
        show.table(out, rows)
        out.print()
    passed = Counter(check.area for check in diagnosis.checks if _result(check) == "ok")
    if passed and not everything:
        show.paragraph(out, "ok: " + ", ".join(f"{area} ({number})" for area, number in passed.items()))
    counts = Counter(map(_result, diagnosis.checks))
    hint = "" if everything else "; -o wide shows every check"
    show.paragraph(out, ", ".join(f"{counts[result]} {result}" for result in _RESULTS) + hint)


def _row(check: Check) -> show.Row:
    paragraphs = [show.styled(check.text)]
    if check.remedy:
        paragraphs.append(show.styled(f"-> {check.remedy}", "bold"))
    return show.Row([show.styled(_result(check)), show.styled(check.area)], paragraphs)


def _result(check: Check) -> str:
    return "skip" if check.skipped else check.state.value
