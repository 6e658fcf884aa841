"""Removes our admission rules from the target cluster, to imitate an older or foreign definition."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, Kind
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from tests.support.waiting import until
from tests.support.world import CRD, World, definition


@asynccontextmanager
async def without_rules(world: World, kind: Kind = KEYSTONE_PROJECT) -> AsyncIterator[None]:
    """Removes the definition's object-level rules for the duration of the block."""
    whole = definition(f"{kind.plural}.yaml")
    try:
        await _rules(world, kind, None)
        yield
    finally:
        for item in (await world.target.list(kind, world.order_ns))["items"]:
            meta = item["metadata"]
            await world.target.patch(kind, world.order_ns, meta["name"], {"metadata": {"finalizers": None}})
            await world.target.delete(kind, world.order_ns, meta["name"], meta["uid"])
        await _rules(world, kind, whole["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["x-kubernetes-validations"])


async def _rules(world: World, kind: Kind, rules: list[dict[str, Any]] | None) -> None:
    """Puts these rules on the definition, and returns once they, and no others, are enforced."""
    live = await world.target.get(CRD, None, f"{kind.plural}.{kind.group}")
    assert live is not None
    schema = live["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema.pop("x-kubernetes-validations", None)
    if rules is not None:
        schema["x-kubernetes-validations"] = rules
    await world.target.update(CRD, live)

    async def enforced() -> bool:
        body = an_order(world, "x" * 64, kind)
        try:
            await world.target._request("POST", kind, world.order_ns, body=body, query={"dryRun": "All"})
        except ClusterError as error:
            return error.status == 422 and rules is not None
        return rules is None

    await until(enforced)


def an_order(world: World, name: str, kind: Kind = KEYSTONE_PROJECT) -> Object:
    """An order of any name, for the test's plane."""
    return {
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"name": name, "namespace": world.order_ns},
        "spec": {"controlPlaneRef": {"name": "cp", "namespace": world.plane_ns}, "projectName": "short"},
    }
