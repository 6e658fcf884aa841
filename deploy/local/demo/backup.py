"""Postpones the backup to OpenBao, so that the first credentials do not wait for its components to be built.

With the backup on, the worker delivers a credential only after External Secrets has copied it. A first run therefore
starts worker and watcher without the backup, and restarts them with it once the whole stack is up.
"""

import asyncio
import time

from deploy.local import kube, stack
from deploy.local.demo.orders import CREDENTIAL, USER, Sample
from deploy.local.demo.proofs import Surprise
from deploy.local.part import Stack
from deploy.local.parts import external_plane, registry
from deploy.local.parts.product import Program

PATIENCE = 120.0


def is_worth_postponing(here: Stack) -> bool:
    """True if a program is missing that the team's credentials do not need. Otherwise a restart would gain nothing."""
    return any(
        name in ("cert-manager", "external-secrets", "topology-operator") for name in stack.missing_programs(here)
    )


async def turn_on(here: Stack) -> None:
    """Restarts every worker and watcher, and waits until the team's credentials are in OpenBao."""
    replicas = [part for part in registry(here.is_clustered) if isinstance(part, Program)]
    # Workers come first, because a restarted watcher signals each order only once.
    for module in ("worker", "watcher"):
        await asyncio.gather(*(stack.start_part(here, part.name) for part in replicas if part.module == module))

    deadline = time.monotonic() + PATIENCE
    for sample in (USER, CREDENTIAL):
        while not await _is_backed_up(here, sample):
            if time.monotonic() > deadline:
                cause = sample.shown_condition(await sample.read(here)).get("message")
                raise Surprise(f"{sample.ref.workflow_id} has no backup after {PATIENCE:.0f} s: {cause}")
            await asyncio.sleep(0.25)


async def _is_backed_up(here: Stack, sample: Sample) -> bool:
    pushes = await kube.items(here, "management", "pushsecrets.external-secrets.io", external_plane.NAMESPACE)
    is_ready = kube.condition("Ready")
    return any(sample.owns(push) and is_ready(push) for push in pushes) and sample.settled(await sample.read(here))
