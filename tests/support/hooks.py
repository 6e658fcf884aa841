"""A connection with hooks to delay a request, lose its response or act just before it.

The requests reach the cluster unchanged. The test controls only their timing and their responses.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, override

from activities.api.kubernetes.kinds import Kind
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.target import TargetCluster


@dataclass(frozen=True)
class Call:
    """One request, as a test recognises it."""

    method: str
    plural: str
    name: str
    sub: str
    body: Object | None
    dry_run: bool = False

    def __str__(self) -> str:
        return f"{self.method} {self.plural}{'/' + self.sub if self.sub else ''}"

    @property
    def writes(self) -> bool:
        return self.method != "GET" and not self.dry_run


Hook = Callable[[Call], Awaitable[None]]


class Meddled(Cluster):
    """A cluster whose requests pass a test's hooks. `calls` lists what was sent, in order."""

    def __init__(self, inner: Cluster) -> None:
        super().__init__(inner.name, inner.connection.transport)
        # A second set of hooks replaces the first.
        self._inner = inner._inner if isinstance(inner, Meddled) else inner
        self.calls: list[Call] = []
        self.before: Hook | None = None
        self.after: Hook | None = None

    @override
    async def close(self) -> None:
        await self.watches.close()
        await self._inner.close()

    @override
    async def _request(
        self,
        method: str,
        kind: Kind,
        namespace: str | None,
        name: str | None = None,
        *,
        sub: str | None = None,
        body: Object | None = None,
        query: Mapping[str, str] | None = None,
        content_type: str | None = None,
        accept: str = "application/json",
        path: str = "",
    ) -> Object:
        meta: dict[str, Any] = (body or {}).get("metadata") or {}
        call = Call(method, kind.plural, name or meta.get("name") or "", sub or "", body, "dryRun" in (query or {}))
        if self.before is not None:
            await self.before(call)
        self.calls.append(call)
        answer = await self._inner._request(
            method,
            kind,
            namespace,
            name,
            sub=sub,
            body=body,
            query=query,
            content_type=content_type,
            accept=accept,
            path=path,
        )
        if self.after is not None:
            await self.after(call)
        return answer

    @override
    async def watch(self, kind: Kind, *args: Any, **options: Any) -> AsyncGenerator[Object]:
        call = Call("GET", kind.plural, "", "", None)
        if self.before is not None:
            await self.before(call)
        self.calls.append(call)
        async for event in self._inner.watch(kind, *args, **options):
            yield event

    def sent(self) -> list[str]:
        return [str(call) for call in self.calls]


class Validated(TargetCluster, Meddled):
    """The product's client of a target cluster, in front of another client or a fake."""

    @override
    async def authenticated_server(self) -> str:
        return await self._inner.authenticated_server()


def lost(call: Call) -> ClusterError:
    """The error for a lost response."""
    return ClusterError(str(call), 0, "ServerDisconnectedError", "the answer was lost")
