"""Short-lived namespaces, and temporary assignments on the stack's ControlPlane."""

from contextlib import asynccontextmanager
from functools import partial

from deploy.local import kube
from tests.support.stack.stage import CP, PLANES, only_in_outages, until


@asynccontextmanager
async def namespaces(stage, *names):
    """Creates the namespaces, and deletes them with their orders after the block."""
    manifests = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in names]
    await kube.apply(stage.stack, "management", manifests)
    try:
        yield
    finally:
        for name in names:
            await stage.delete("management", "namespaces", None, name)
        for name in names:
            await until(
                partial(kube.get, stage.stack, "management", "namespaces", None, name), lambda live: not live, 180
            )


@asynccontextmanager
async def restoring_assignments(stage):
    """Yields the ControlPlane's assignments, and restores them after the block."""
    only_in_outages("edits the stack's plane")
    plane = await kube.get(stage.stack, "management", PLANES, CP.namespace, CP.name)
    before = plane["spec"]["namespaceAssignments"]
    try:
        yield before
    finally:
        await set_assignments(stage, before)


async def set_assignments(stage, entries):
    change = {"spec": {"namespaceAssignments": entries}}
    await kube.patch(stage.stack, "management", PLANES, CP.namespace, CP.name, change)
