"""Takes back a user's changes to the samples, so that the demonstration can run again. Other orders are not touched."""

import asyncio
import sys
from collections.abc import Sequence
from contextlib import suppress

from rich.console import Console

from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import RevokeRequest
from deploy.local import kube, stack
from deploy.local.api import ApiError
from deploy.local.commands import run
from deploy.local.demo import cleanup
from deploy.local.demo.orders import Sample, orders_that_refer_to
from deploy.local.demo.proofs import Surprise
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import PartError, Stack
from deploy.local.parts import temporal
from deploy.local.parts.product import REPOSITORY
from worker.cli.output.names import qualified_namespace

_ORDERS_TAG = "c5c3-order-"


async def wait_for_deleted_namespaces(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    """Runs once the API servers are up, because the other parts cannot create objects in a terminating namespace."""
    for cluster, name in sorted({(sample.cluster, sample.namespace) for sample in samples}):
        if _is_not_terminating(await kube.get(here, cluster, "namespaces", None, name)):
            continue
        console.print(f"Waiting for namespace {name} to finish terminating.")
        with suppress(PartError):  # the deletion needs the controllers, and they start in spite of that failure
            await stack.up(here.instance, also=("worker", "watcher"))
            await stack.later(here.instance)
        await _unpause(console, here, samples)
        await kube.wait(here, cluster, "namespaces", None, name, _is_not_terminating, cleanup.PATIENCE)


def _is_not_terminating(namespace: kube.Object | None) -> bool:
    return namespace is None or "deletionTimestamp" not in namespace["metadata"]


async def reset(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    """Afterwards each sample is absent or served, and can be placed. `Sample.place` replaces an edited spec."""
    await _unpause(console, here, samples)
    await _undo_revocations(console, here, samples)
    await _hand_over_recreated_namespaces(console, here, samples)
    await _finish_deletions(console, here, samples)
    for sample in samples:
        if sample.kind == "KeystoneProject" and not sample.refusal:
            await _delete_retained_project(console, here, sample)


async def _unpause(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    """Includes the samples' planes, because a plane's pause holds for all its orders."""
    places = set()
    for sample in samples:
        plane = sample.body["spec"]["controlPlaneRef"]
        places.add(("management", "controlplanes.c5c3.io", plane["namespace"], plane["name"]))
        places.add((sample.cluster, f"{sample.plural}.c5c3.io", sample.namespace, sample.name))
    for cluster, resource, namespace, name in sorted(places):
        live = await kube.get(here, cluster, resource, namespace, name)
        if live and PAUSED in live["metadata"].get("annotations", {}):
            console.print(f"Unpausing {live['kind']}:{namespace}/{name}.")
            await kube.patch(here, cluster, resource, namespace, name, {"metadata": {"annotations": {PAUSED: None}}})


async def _undo_revocations(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    tenants = {(sample.ref.cluster, sample.namespace) for sample in samples}
    leases = await kube.items(here, "management", "leases.coordination.k8s.io", selector="c5c3.io/lockout")
    commands = {
        request.undo_command
        for request in map(RevokeRequest.from_lease, leases)
        if request and not request.undo and (request.cluster, request.namespace) in tenants
    }
    for command in sorted(commands):
        console.print(f"Running `{command}`.")
        await _run_cli(here, command, "--yes", f"--temporal-address={temporal.address(here)}")


async def _hand_over_recreated_namespaces(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    """A sample in a recreated namespace would collide with the schema or vhost that it has retained."""
    workflow_ids = {sample.ref.workflow_id for sample in samples}
    tenants = {qualified_namespace(sample.namespace, sample.ref.cluster) for sample in samples}
    commands = [f"c5c3-orders hand-over {tenant}" for tenant in sorted(tenants)]
    previews = await asyncio.gather(*(_run_cli(here, command, "--dry-run") for command in commands))
    for command, preview in zip(commands, previews, strict=True):
        if workflow_ids.intersection(preview.split()):
            console.print(f"Running `{command}`.")
            await _run_cli(here, command)


async def _run_cli(here: Stack, command: str, *options: str) -> str:
    _, *arguments = command.split()
    return await run(
        *(sys.executable, "-m", "worker.cli", *arguments, *options),
        f"--kubeconfig={kube.kubeconfig(here, 'management')}",
        cwd=REPOSITORY,
        remedy=f"run `{command}` manually",
    )


async def _finish_deletions(console: Console, here: Stack, samples: Sequence[Sample]) -> None:
    """A deleted user, project or role waits for the orders that use it, so those samples are deleted too."""
    deleted = [sample for sample in samples if "deletionTimestamp" in (await sample.read(here)).get("metadata", {})]
    by_ref = {sample.ref: sample for sample in samples}
    holders = []
    for sample in deleted:
        refs = await orders_that_refer_to(here, [sample])
        if others := ", ".join(ref.workflow_id for ref in refs if ref not in by_ref):
            raise Surprise(
                f"the deletion of {sample.ref.workflow_id} is blocked by your {others}, which you must also delete"
            )
        console.print(f"Finishing the deletion of {sample.ref.workflow_id}.")
        holders += [by_ref[ref] for ref in refs]
    await cleanup.delete(here, [*deleted, *holders])


async def _delete_retained_project(console: Console, here: Stack, sample: Sample) -> None:
    """Deletes the project of a deleted sample, because the next order would collide with it."""
    live = await sample.read(here)
    collides = sample.shown_condition(live).get("reason") == "ProjectCollision"
    if live and not collides:
        return
    # K-ORC has an object for each project that an order has made or uses.
    children = await kube.items(here, "management", "projects.openstack.k-orc.cloud")
    used = {child.get("status", {}).get("id") for child in children if not sample.owns(child)}
    async with KeystoneAPI(here) as keystone:
        for project in await keystone.projects(sample.project_name, "default"):
            was_ordered = any(tag.startswith(_ORDERS_TAG) for tag in project["tags"])
            if was_ordered and project["id"] not in used:
                console.print(
                    f"Deleting the project {project['name']}, which was retained when its sample order was deleted."
                )
                await keystone.delete("projects", project["id"])
    # A colliding order would trust its probe of the name for two more minutes.
    for probe in filter(sample.owns, children):
        if probe["spec"]["managementPolicy"] == "unmanaged":
            meta = probe["metadata"]
            path = f"/apis/{probe['apiVersion']}/namespaces/{meta['namespace']}/projects/{meta['name']}"
            with suppress(ApiError):  # the order may just have deleted it
                await kube.call(here, "management", "DELETE", path)
