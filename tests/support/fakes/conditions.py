"""The `Ready` condition, as most controllers write it."""

from datetime import UTC, datetime

from activities.api.kubernetes.kinds import Kind
from activities.clients.kube.cluster import Cluster, Object


def now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def condition(status: str, reason: str, message: str = "", type_: str = "Ready") -> Object:
    return {
        "type": type_,
        "status": status,
        "reason": reason,
        "message": message or reason,
        "lastTransitionTime": now(),
    }


async def set_ready(
    cluster: Cluster, kind: Kind, namespace: str, name: str, status: str = "True", reason: str = "Created"
) -> None:
    await cluster.patch(kind, namespace, name, {"status": {"conditions": [condition(status, reason)]}}, sub="status")
