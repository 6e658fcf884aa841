"""Reads of the clusters that several commands share."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable
from itertools import islice
from typing import NamedTuple, TypeVar

from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import Clusters
from workflows.api.controlplane import ControlPlane, parse_plane
from workflows.api.kinds import CONTROL_PLANE

T = TypeVar("T")
_AT_ONCE = 6


class InvalidPlane(NamedTuple):
    """A ControlPlane with an invalid value outside its lists of namespaces. An older CRD may have accepted it."""

    namespace: str
    name: str
    problem: str

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def sentence(self) -> str:
        return f"ControlPlane {self.key} is invalid: {self.problem}"

    @property
    def remedy(self) -> str:
        return f"correct or remove that field in the manifest of ControlPlane {self.key}"


async def in_batches(requests: Iterable[Awaitable[T]]) -> list[T]:
    """Awaits the requests a few at a time, and returns their results. Hundreds at once would time out."""
    results: list[T] = []
    pending = iter(requests)
    while batch := list(islice(pending, _AT_ONCE)):
        results += await asyncio.gather(*batch)
    return results


async def list_control_planes(clusters: Clusters) -> list[ControlPlane]:
    """Returns all ControlPlanes. An invalid one has its valid values."""
    return [parse_plane(raw) for raw in (await clusters.management.list(CONTROL_PLANE))["items"]]


def parse_control_planes(items: Iterable[Object]) -> tuple[list[ControlPlane], list[InvalidPlane]]:
    """Separates the valid ControlPlanes from the invalid ones, so that one of those does not hide the others."""
    parsed = [parse_plane(raw) for raw in items]
    invalid = [InvalidPlane(plane.namespace, plane.metadata.name, plane.invalid) for plane in parsed if plane.invalid]
    return [plane for plane in parsed if not plane.invalid], invalid
