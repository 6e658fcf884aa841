"""The only way in which a step writes to Kubernetes, OpenBao and OpenStack.

A step receives its clients as types that can only read, such as `ClusterReader`. The `Writer` converts them back, and
checks the write guard before every write. A read-only context has no `Writer`.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any, cast

from activities.api.kubernetes.kinds import Kind
from activities.api.planes.openbao import Role
from activities.clients.kube.cluster import Cluster, ClusterReader, Object
from activities.clients.openbao.sessions import Session, SessionReader
from activities.clients.openstack.sessions import AdminSession, OpenStack, OpenStackLogin


@dataclass(frozen=True)
class Writer:
    """Checks the write guard, and then calls the client's method of the same name.

    cluster  receives the writes to Kubernetes
    check    raises `StepObsolete` or `StepExpired` if the step must not write any more
    """

    cluster: ClusterReader
    check: Callable[[], Awaitable[None]]

    def on(self, cluster: ClusterReader) -> Writer:
        """Returns the writer for another cluster."""
        return replace(self, cluster=cluster)

    @property
    def unguarded(self) -> Writer:
        """Returns a writer that skips the write guard. Use it only for a cleanup that is harmless at any later time."""
        return replace(self, check=_skip_write_guard)

    async def create(self, kind: Kind, body: Object) -> Object:
        await self.check()
        return await cast(Cluster, self.cluster).create(kind, body)

    async def apply(self, kind: Kind, body: Object, *, force: bool) -> Object:
        await self.check()
        return await cast(Cluster, self.cluster).apply(kind, body, force=force)

    async def patch(self, kind: Kind, namespace: str, name: str, body: Object, *, sub: str | None = None) -> Object:
        await self.check()
        return await cast(Cluster, self.cluster).patch(kind, namespace, name, body, sub=sub)

    async def delete(self, kind: Kind, namespace: str, name: str, uid: str, version: str = "") -> Object | None:
        await self.check()
        return await cast(Cluster, self.cluster).delete(kind, namespace, name, uid, version)

    async def delete_all(self, kind: Kind, namespace: str, labels: Mapping[str, str], keep: Collection[str]) -> None:
        await self.check()
        await cast(Cluster, self.cluster).delete_all(kind, namespace, labels, keep)

    async def evict(self, namespace: str, name: str, uid: str) -> None:
        await self.check()
        await cast(Cluster, self.cluster).evict(namespace, name, uid)

    async def write_role(self, session: SessionReader, name: str, role: Role) -> None:
        await self.check()
        await cast(Session, session).write_role(name, role)

    async def delete_role(self, session: SessionReader, name: str) -> None:
        await self.check()
        await cast(Session, session).delete_role(name)

    async def revoke(self, session: SessionReader, name: str) -> None:
        await self.check()
        await cast(Session, session).revoke(name)

    async def run(self, session: SessionReader, name: str, role: Role, seconds: float | None = None) -> bool:
        await self.check()
        return await cast(Session, session).run(name, role, seconds)

    async def set_quotas(
        self,
        openstack: OpenStackLogin,
        session: AdminSession,
        service: str,
        url: str,
        project_id: str,
        limits: Mapping[str, int],
        deadline: float,
    ) -> Mapping[str, Any]:
        await self.check()
        return await cast(OpenStack, openstack).set_quotas(session, service, url, project_id, limits, deadline)


async def _skip_write_guard() -> None:
    """Permits every write."""
