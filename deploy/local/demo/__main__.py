"""`make demo`: starts the stack and the product, places a few orders, and shows their progress.

With --once it deletes the orders and stops the stack afterwards, and exits with 0 only if every check has passed.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import time
from collections.abc import Sequence
from urllib.parse import quote

from rich.console import Console
from rich.live import Live

from deploy.local import kube, stack
from deploy.local.demo import bus, placement, proofs
from deploy.local.demo.orders import (
    ACCOUNT,
    DATABASE,
    DATABASES,
    PEOPLE,
    PROJECT,
    PROJECTS,
    SERVICE,
    TENANT,
    USER,
    VHOST,
    WHOLE_SERVICE,
    Sample,
    table,
)
from deploy.local.demo.proofs import Surprise
from deploy.local.environment import INTERRUPTED
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import PartError, Stack
from deploy.local.parts import is_left_out
from deploy.local.provide import rabbitmq
from deploy.local.show import Shown

PATIENCE = 120.0
MARKS = ("c5c3.io/keystone", "c5c3.io/mariadb", "c5c3.io/rabbitmq")
NAMESPACES = ("openstack", "openstack-ext", "team-a", "team-b", "team-ext")


async def demonstrate(instance: str, *, once: bool) -> None:
    console = Console(width=None if sys.stdout.isatty() else 100, highlight=False, markup=False)
    began = time.monotonic()
    progress = Shown(console)
    with progress.visible():
        here = await stack.up(instance, progress=progress, also=("worker", "watcher"))
        progress.note(f"the stack, the worker and the watcher are up after {time.monotonic() - began:.0f} s")
    console.print("\nThree projects: one ordered here, one on the target cluster, one that must be refused.\n")
    await _order(console, here, PROJECTS)
    await proofs.projects(console, here)
    console.print("\nThe parts for passwords, databases and vhosts:\n")
    with progress.visible():
        await stack.later(instance)
    console.print("\nA service: an entry in the catalog, and an account whose password is delivered as a Secret.\n")
    await _order(console, here, (SERVICE,))
    await proofs.service(console, here)
    console.print("\nA tenant, from one file: a user, a project, a role and an application credential.\n")
    await _order(console, here, TENANT)
    await proofs.tenant(console, here)
    console.print("\nThe team's people: a role on that project for a group that Keystone already has.\n")
    await _order(console, here, (PEOPLE,))
    await proofs.people(console, here)
    console.print("\nTwo databases on the shared MariaDB: one ordered here, one on the target cluster.\n")
    await _order(console, here, DATABASES)
    console.print()
    await proofs.databases(console, here)
    has_broker = rabbitmq.is_obtainable(here.home) and not is_left_out("rabbitmq")
    whole = WHOLE_SERVICE if has_broker else (ACCOUNT, DATABASE)
    console.print("\nA real OpenStack service, Placement, on the orders that `c5c3-orders new service` prints.\n")
    await placement.order(here, vhost=has_broker)
    await _follow(console, here, whole)
    console.print()
    console.print(f"  {await bus.round_trip(here)}" if has_broker else rabbitmq.SKIPPED)
    await placement.answer_the_team(console, here)
    all_samples = (*PROJECTS, SERVICE, *TENANT, PEOPLE, *DATABASES, *whole)
    if once:
        await _take_back(console, here, all_samples)
        await stack.down(instance)
        console.print("\nEverything is down again.")
        return
    _next_steps(console, here)
    try:
        await _follow(console, here, all_samples, for_ever=True)
    except asyncio.CancelledError:
        console.print(f"\nThe stack stays up until `{_make(here, 'down')}`.")
    except PartError:
        console.print(f"\nThe stack does not respond any more. `{_make(here, 'status')}` shows its parts.")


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
            pairs = list(zip(samples, objects, strict=True))
            if all(sample.settled(raw) for sample, raw in pairs):
                return
            if time.monotonic() > deadline:
                reasons = [sample.shown_condition(raw).get("reason", "-") for sample, raw in pairs]
                logs = _make(here, "logs PART=worker")
                raise Surprise(f"after {PATIENCE:.0f} s the orders read {reasons}; see `{logs}`")
            await asyncio.sleep(0.25)


async def _take_back(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    """Deletes the orders and looks for anything left of them."""
    for sample in samples:
        await sample.delete(here)
    deadline = time.monotonic() + PATIENCE
    while any([await sample.read(here) for sample in samples]):
        if time.monotonic() > deadline:
            raise Surprise(f"an order is still there after its deletion; see `{_make(here, 'logs PART=worker')}`")
        await asyncio.sleep(0.25)
    # The garbage collector deletes the Secrets that External Secrets has made, shortly after their owners.
    left = await _children_left(here)
    while left and time.monotonic() < deadline:
        await asyncio.sleep(0.5)
        left = await _children_left(here)
    left += await _identities_left(here)
    left += [*await proofs.schemas_left(here), *await proofs.secrets_left(here)]
    if VHOST in samples:
        left += await bus.left(here)
    if left:
        raise Surprise(f"left behind: {', '.join(left)}")
    console.print(
        "\nDeleted: no order, no child, and nothing of theirs is left in Keystone, OpenBao, MariaDB or RabbitMQ."
    )


async def _children_left(here: Stack) -> list[str]:
    kinds = ["projects", "users", "groups", "domains", "services", "endpoints"]
    kinds += ["roles", "roleassignments", "applicationcredentials"]
    resources = [f"{kind}.openstack.k-orc.cloud" for kind in kinds]
    resources += ["secrets", "pushsecrets.external-secrets.io", "externalsecrets.external-secrets.io"]
    resources += ["databases.k8s.mariadb.com", "vaultdynamicsecrets.generators.external-secrets.io"]
    resources += [f"{kind}.rabbitmq.com" for kind in ("vhosts", "users", "permissions")]
    return [
        f"{resource} {raw['metadata']['namespace']}/{raw['metadata']['name']}"
        for resource in resources
        for namespace in NAMESPACES
        for raw in await kube.items(here, "management", resource, namespace)
        if any(label.startswith(MARKS) for label in raw["metadata"].get("labels") or {})
    ]


async def _identities_left(here: Stack) -> list[str]:
    async with KeystoneAPI(here) as keystone:
        names = {sample.body["spec"].get("projectName") or sample.name for sample in (*PROJECTS, PROJECT)}
        names |= {sample.body["spec"]["account"]["project"]["name"] for sample in (SERVICE, ACCOUNT)}
        left = [f"project {name}" for name in names if await keystone.projects(name=name)]
        left += [f"user {name}" for name in (SERVICE.name, USER.name, ACCOUNT.name) if await keystone.users(name=name)]
        return left + [f"service {name}" for name in (SERVICE.name, ACCOUNT.name) if await keystone.services(name=name)]


def _next_steps(console: Console, here: Stack) -> None:
    instance = "" if here.instance == stack.DEFAULT else f" --instance {here.instance}"
    if ui := stack.environment(here).get("TEMPORAL_UI"):
        # The workflow of an order that is not Ready is Running too, so only a query shows the difference.
        for title, ready in (("that are not Ready", "False"), ("that are Ready", "True")):
            query = quote(f'ExecutionStatus="Running" AND OrderReady="{ready}"')
            console.print(f"\nThe orders {title}, in the Temporal UI:\n")
            console.print(f"  {ui}/namespaces/default/workflows?query={query}", soft_wrap=True)
    console.print("\nIn another terminal, and then go on with docs/tutorials/tenant.md:\n")
    for line in (
        f'eval "$(.venv/bin/python -m deploy.local env{instance})"',
        "c5c3-orders list",
        "c5c3-orders explain keystoneproject/borrowed-name -n team-a",
        "c5c3-orders credentials ksappcred/shop-app -n team-ext",
        "openstack project list",
    ):
        console.print(f"  {line}", soft_wrap=True)
    console.print(f"\nCtrl-C leaves this view; the stack stays up until `{_make(here, 'down')}`.\n")


def _make(here: Stack, target: str) -> str:
    return f"make {target}" + ("" if here.instance == stack.DEFAULT else f" INSTANCE={here.instance}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="make demo ARGS=", description=__doc__)
    parser.add_argument("--once", action="store_true", help="take everything back and exit")
    parser.add_argument("--instance", default=stack.DEFAULT, metavar="NAME")
    args = parser.parse_args()
    try:
        asyncio.run(demonstrate(args.instance, once=args.once))
    except (PartError, Surprise) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print(f"\n{INTERRUPTED}", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
