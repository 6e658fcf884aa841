"""Reads of the clusters that several commands share."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable
from itertools import islice
from typing import TypeVar

from activities.clients.kube.clusters import Clusters
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import CONTROL_PLANE

T = TypeVar("T")
_AT_ONCE = 6


async def in_batches(requests: Iterable[Awaitable[T]]) -> list[T]:
    """Awaits the requests a few at a time, and returns their results. Hundreds at once would time out."""
    results: list[T] = []
    pending = iter(requests)
    while batch := list(islice(pending, _AT_ONCE)):
        results += await asyncio.gather(*batch)
    return results


async def list_control_planes(clusters: Clusters) -> list[ControlPlane]:
    listed = (await clusters.management.list(CONTROL_PLANE))["items"]
    return [ControlPlane.model_validate(raw) for raw in listed]
