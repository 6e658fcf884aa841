"""An API server in memory for leader election."""

import asyncio
import copy
import itertools
from typing import Any, cast

from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster


class Leases:
    """The part of an API server that a Lease needs, with its conflicts. `down` makes it refuse, or hang."""

    def __init__(self) -> None:
        self.lease: dict[str, Any] | None = None
        self.down: set[str] = set()
        self.status = 0
        self.hangs = False
        self.reads = 0
        self._versions = itertools.count(1)

    def seen_by(self, who: str) -> Cluster:
        return cast(Cluster, _Seen(self, who))

    def write(self, body: dict[str, Any]) -> dict[str, Any]:
        body = copy.deepcopy(body)
        body["metadata"]["resourceVersion"] = str(next(self._versions))
        self.lease = body
        return copy.deepcopy(body)


class _Seen:
    def __init__(self, leases: Leases, who: str) -> None:
        self._leases = leases
        self._who = who

    async def get(self, *_: object) -> dict[str, Any] | None:
        await self._ask()
        self._leases.reads += 1
        return copy.deepcopy(self._leases.lease)

    async def create(self, _: object, body: dict[str, Any]) -> dict[str, Any]:
        await self._ask()
        if self._leases.lease:
            raise Conflict("creating", 409, "AlreadyExists", "")
        return self._leases.write(body)

    async def update(self, _: object, body: dict[str, Any]) -> dict[str, Any]:
        await self._ask()
        lease = self._leases.lease
        if not lease or lease["metadata"]["resourceVersion"] != body["metadata"]["resourceVersion"]:
            raise Conflict("updating", 409, "Conflict", "")
        return self._leases.write(body)

    async def _ask(self) -> None:
        await asyncio.sleep(0.001)
        if self._who in self._leases.down:
            if self._leases.hangs:
                await asyncio.sleep(3600)
            raise ClusterError("reading", self._leases.status, "ClientConnectorError", "")
