"""`make demo`: starts the stack and the operator, applies sample orders, and shows their progress.

With --once it deletes the orders and stops the stack afterward, and exits with 0 only if every check has passed.
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Sequence
from urllib.parse import quote

from rich.console import Console
from rich.live import Live

from deploy.local import preflight, processes, stack
from deploy.local.demo import backup, bus, cleanup, placement, proofs
from deploy.local.demo.orders import (
    ACCOUNT,
    ALL,
    DATABASE,
    DATABASES,
    PEOPLE,
    PERSON,
    PROJECTS,
    SERVICE,
    TENANT,
    VHOST,
    WHOLE_SERVICE,
    Sample,
    condition,
    table,
)
from deploy.local.demo.proofs import Surprise
from deploy.local.demo.reset import reset, wait_for_deleted_namespaces
from deploy.local.environment import INTERRUPTED
from deploy.local.part import PartError, Stack
from deploy.local.parts import external_plane
from deploy.local.parts.rabbitmq import has_broker
from deploy.local.provide import rabbitmq
from deploy.local.show import Shown

PATIENCE = 120.0
FIRST_PARTS = ("worker", "watcher", "external-plane", "standin-roleassignment")
"""The parts beyond the stack's core that a team's credentials need, if they are not backed up."""


async def demonstrate(instance: str, *, once: bool, clustered: bool) -> None:
    console = Console(width=None if sys.stdout.isatty() else 100, highlight=False, markup=False)
    began = time.monotonic()
    progress = Shown(console)
    here = stack.open_stack(instance, clustered=clustered)
    has_run_before = processes.log_path(here, "watcher").exists()
    with progress.visible():
        await preflight.run(progress, here)
    all_samples = [sample for sample in ALL if sample is not VHOST or has_broker(here.home)]
    postpones_backup = not has_run_before and backup.is_worth_postponing(here)
    try:
        with progress.visible():
            if has_run_before:
                await stack.up(instance, ("management", "target"), progress)
                await wait_for_deleted_namespaces(console, here, all_samples)
            await stack.up(instance, progress=progress, also=FIRST_PARTS, backup=not postpones_backup)
            progress.note(f"the stack, the worker and the watcher are up after {time.monotonic() - began:.0f} s")
            if has_run_before:
                await stack.later(instance)  # the reset needs all parts
                await reset(console, here, all_samples)
        await _show(console, here, progress, postpones_backup=postpones_backup)
        if once:
            await cleanup.take_back(console, here, all_samples)
    except Exception as error:
        if not has_run_before:
            raise
        # A change in Keystone or MariaDB can make any client fail, each with errors of its own.
        forget = _make(here, "down ARGS=--forget")
        raise Surprise(
            f"{error}\nIf you have changed the stack, `{forget}` deletes its data so that you can start over."
        ) from error
    if once:
        await stack.down(instance)
        console.print("\nStopped the stack.")
        return
    _next_steps(console, here)
    try:
        await _follow(console, here, all_samples, for_ever=True)
    except asyncio.CancelledError:
        console.print(f"\nThe stack keeps running until `{_make(here, 'down')}`.")
    except PartError:
        console.print(f"\nThe stack has stopped. `{_make(here, 'status')}` shows the state of each part.")


async def _show(console: Console, here: Stack, progress: Shown, *, postpones_backup: bool) -> None:
    """Places the samples, and uses what each delivers."""
    console.print("\nThree projects: one on the management cluster, one on the target cluster, one to be rejected.\n")
    await _order(console, here, PROJECTS)
    await proofs.projects(console, here)
    if postpones_backup:
        await _show_team(console, here)
        await _wait_for_other_parts(console, here, progress)
        console.print("\nRestarting the worker and the watcher to enable credential backups.")
        await backup.turn_on(here)
        console.print("\n  the team's password and application credential are now backed up in OpenBao")
    else:
        await _wait_for_other_parts(console, here, progress)
        await _show_team(console, here)
    await _show_services(console, here)


async def _wait_for_other_parts(console: Console, here: Stack, progress: Shown) -> None:
    if stack.has_later(here.instance):
        console.print("\nStarting the components for backups, services, databases and vhosts:\n")
        with progress.visible():
            await stack.later(here.instance)


async def _show_team(console: Console, here: Stack) -> None:
    console.print("\nA team's access, from one file: a user, a project, a role and an application credential.\n")
    await _order(console, here, TENANT)
    await proofs.tenant(console, here)
    console.print("\nThe team's members: roles on that project for an existing Keystone group, and for one person.\n")
    await external_plane.allow_people(here)
    await _order(console, here, (PEOPLE, PERSON))
    await proofs.people(console, here)


async def _show_services(console: Console, here: Stack) -> None:
    console.print("\nA service: a catalog entry, and an account whose password is delivered as a Secret.\n")
    await _order(console, here, (SERVICE,))
    await proofs.service(console, here)

    console.print("\nTwo databases on the shared MariaDB: one ordered on the management cluster, one on the target.\n")
    await _order(console, here, DATABASES)
    console.print()
    await proofs.databases(console, here)

    console.print("\nA real OpenStack service, Placement, using the orders that `c5c3-orders new service` prints.\n")
    with_vhost = has_broker(here.home)
    await placement.order(here, vhost=with_vhost)
    await _follow(console, here, WHOLE_SERVICE if with_vhost else (ACCOUNT, DATABASE))
    console.print()
    console.print(f"  {await bus.round_trip(here)}" if with_vhost else rabbitmq.SKIPPED)
    await placement.answer_the_team(console, here)


async def _order(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    for sample in samples:
        await sample.place(here)
    await _follow(console, here, samples)


async def _follow(console: Console, here: Stack, samples: Sequence[Sample], *, for_ever: bool = False) -> None:
    """Shows a live table until every order has its expected reasons, or `for_ever`."""
    deadline = time.monotonic() + PATIENCE
    with Live(console=console, refresh_per_second=4, transient=False) as live:
        while True:
            objects = [await sample.read(here) for sample in samples]
            live.update(table(samples, objects, console.width), refresh=True)
            if for_ever:
                await asyncio.sleep(2)
                continue
            unsettled = [(sample, raw) for sample, raw in zip(samples, objects, strict=True) if not sample.settled(raw)]
            if not unsettled:
                return
            if time.monotonic() > deadline:
                sample, raw = unsettled[0]
                no_status = f"it has no status; see `{_make(here, 'logs PART=worker')}`"
                cause = condition(raw, "Ready").get("message", no_status)
                raise Surprise(
                    f"{sample.ref.workflow_id} did not reach the expected state within {PATIENCE:.0f} s: {cause}"
                )
            await asyncio.sleep(0.25)


def _next_steps(console: Console, here: Stack) -> None:
    instance = "" if here.instance == stack.DEFAULT else f" --instance {here.instance}"
    if ui := stack.environment(here).get("TEMPORAL_UI"):
        # The workflow of an order that is not Ready is Running too, so only a query shows the difference.
        for title, ready in (("that are not Ready", "False"), ("that are Ready", "True")):
            query = quote(f'ExecutionStatus="Running" AND OrderReady="{ready}"')
            console.print(f"\nThe orders {title}, in the Temporal UI:\n")
            console.print(f"  {ui}/namespaces/default/workflows?query={query}", soft_wrap=True)
    console.print("\nRun these commands in another terminal, and then follow docs/tutorials/tenant.md:\n")
    for line in (
        f'eval "$(.venv/bin/python -m deploy.local env{instance})"',
        "c5c3-orders list",
        "c5c3-orders explain keystoneproject/borrowed-name -n team-a",
        "c5c3-orders credentials ksappcred/shop-app -n team-ext",
        "openstack project list",
    ):
        console.print(f"  {line}", soft_wrap=True)
    console.print(f"\nCtrl-C leaves this view; the stack keeps running until `{_make(here, 'down')}`.\n")


def _make(here: Stack, target: str) -> str:
    return f"make {target}" + ("" if here.instance == stack.DEFAULT else f" INSTANCE={here.instance}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="make demo ARGS=", description=__doc__)
    parser.add_argument("--once", action="store_true", help="run the demo, delete the samples and stop the stack")
    parser.add_argument("--instance", default=stack.DEFAULT, metavar="NAME")
    parser.add_argument("--clustered", action="store_true", help="run several nodes of each system")
    args = parser.parse_args()
    try:
        asyncio.run(demonstrate(args.instance, once=args.once, clustered=args.clustered))
    except (PartError, Surprise) as error:
        print(f"\nerror: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print(f"\n{INTERRUPTED}", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
