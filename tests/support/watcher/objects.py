"""Objects as API servers send them, and a recording signaller."""

import asyncio
import time
from collections.abc import AsyncIterator
from typing import Any

from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import RevokeRequest
from watcher.queue.signals import SignalNotAccepted

Object = dict[str, Any]


def ref(name: str = "reporting", namespace: str = "team-a", cluster: str = "") -> OrderRef:
    return OrderRef(kind="KeystoneProject", cluster=cluster, namespace=namespace, name=name)


def service(name: str = "images", namespace: str = "team-a") -> OrderRef:
    """A KeystoneService on the management cluster."""
    return OrderRef(kind="KeystoneService", cluster="", namespace=namespace, name=name)


def order(name: str = "reporting", namespace: str = "team-a", *, plane: str = "cp", **meta: Any) -> Object:
    return {
        "metadata": {"name": name, "namespace": namespace, "uid": f"uid-{name}", "generation": 1,
                     "resourceVersion": "5", **meta},
        "spec": {"controlPlaneRef": {"name": plane, "namespace": "openstack"}},
    }  # fmt: skip


def ready(found: Object, status: str = "True", generation: int = 1) -> Object:
    condition = {"type": "Ready", "status": status, "reason": "R", "message": "", "observedGeneration": generation}
    return {**found, "status": {"conditions": [condition]}}


def child(name: str = "p-1-project-project", *, of: OrderRef | None = None, status: str = "", **meta: Any) -> Object:
    of = of or ref()
    labels = {"c5c3.io/keystoneproject-name": of.name, "c5c3.io/keystoneproject-namespace": of.namespace,
              "c5c3.io/keystoneproject-cluster": of.cluster}  # fmt: skip
    found: Object = {
        "metadata": {"name": name, "namespace": "openstack", "uid": "uid-c", "generation": 1, "resourceVersion": "7",
                     "labels": labels, **meta},
        "spec": {},
    }  # fmt: skip
    if status:
        condition = {"type": "Available", "status": status, "reason": "R", "message": "m", "observedGeneration": 1}
        found["status"] = {"conditions": [condition]}
    return found


def rejected(found: Object, secret_name: str = "k-orc-clouds-yaml") -> Object:
    """The K-ORC child after Keystone has rejected the credential in this Secret."""
    message = "Expected HTTP response code [201 202] when accessing [POST https://k/v3/auth/tokens], but got 401"
    condition = {"type": "Progressing", "status": "True", "reason": "TransientError", "message": message}
    return {
        **found,
        "spec": {"cloudCredentialsRef": {"secretName": secret_name}},
        "status": {"conditions": [condition]},
    }


def part(name: str, *, of: OrderRef | None = None, namespace: str = "openstack", **meta: Any) -> Object:
    """A labelled child of a KeystoneService. With `of=None` it names no order."""
    labels = {"c5c3.io/keystoneservice-name": of.name, "c5c3.io/keystoneservice-namespace": of.namespace} if of else {}
    return {
        "metadata": {
            "name": name,
            "namespace": namespace,
            "uid": f"uid-{name}",
            "generation": 1,
            "labels": labels,
            **meta,
        }
    }


def with_condition(found: Object, type_: str, status: str, **more: Any) -> Object:
    """The object with this condition at its current generation."""
    generation = found["metadata"].get("generation")
    condition = {"type": type_, "status": status, "reason": "R", "message": "m", "observedGeneration": generation}
    return {**found, "status": {"conditions": [condition], **more}}


def secret(
    name: str, *, of: OrderRef | None = None, namespace: str = "team-a", version: str = "7", **meta: Any
) -> Object:
    """A Secret as it is watched: metadata alone, and no generation."""
    found = part(name, of=of, namespace=namespace, resourceVersion=version, **meta)
    del found["metadata"]["generation"]
    return found


def owned(name: str, order: str = "images", **owner: Any) -> Object:
    """A delivery object linked to its order only by an owner reference."""
    reference = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneService", "name": order, "uid": "u",
                 "controller": True, **owner}  # fmt: skip
    return part(name, namespace="team-a", ownerReferences=[reference])


def plane(name: str = "cp", credential: str = "True", **meta: Any) -> Object:
    return {
        "metadata": {"name": name, "namespace": "openstack", "uid": "uid-p", "generation": 1, **meta},
        "spec": {
            "namespaceAssignments": [
                {"namespace": "team-a"},
                {"namespace": "team-a", "targetClusterRef": {"name": "edge-1"}},
            ],
            "korc": {"serviceRegistrations": {"allowedNamespaces": ["team-a"]}},
        },
        "status": {"conditions": [{"type": "AdminCredentialReady", "status": credential}]},
    }


def naming(project: str, namespace: str = "team-a", **meta: Any) -> Object:
    """A KeystoneRoleAssignment or KeystoneApplicationCredential that names a project."""
    return {
        "metadata": {"name": f"on-{project}", "namespace": namespace, "uid": "uid-n", "generation": 1, **meta},
        "spec": {"projectRef": {"name": project}},
    }


class Recorder:
    """Records signals. `refusing` rejects all, `poison` rejects one order's, and `slow` delays each."""

    def __init__(self) -> None:
        self.signals: list[tuple[float, OrderRef, bool]] = []
        self.revoke_requests: list[RevokeRequest] = []
        self.tries = 0
        self.refusing: SignalNotAccepted | None = None
        self.poison: OrderRef | None = None
        self.poisoned = SignalNotAccepted("Temporal answered INVALID_ARGUMENT", affects_all=False)
        self.slow = 0.0
        self.open: list[OrderRef] = []
        self.queued = 0
        self.stopped: list[OrderRef] = []
        self.stuck: list[OrderRef] = []
        self.replaced: list[OrderRef] = []
        self.resyncs: list[OrderRef] = []
        self.at_once = 0
        self.most_at_once = 0

    async def send_signal(self, ref: OrderRef, tenant: str | None, *, replace: bool = False) -> str:
        start = tenant is not None
        self.tries += 1
        self.at_once += 1
        self.most_at_once = max(self.most_at_once, self.at_once)
        try:
            await asyncio.sleep(self.slow)
            if self.refusing:
                raise self.refusing
            if ref == self.poison:
                raise self.poisoned
            self.signals.append((time.monotonic(), ref, start))
            if replace:
                self.replaced.append(ref)
            return "rung" if start else "signalled"
        finally:
            self.at_once -= 1

    async def send_resync(self, ref: OrderRef) -> None:
        if self.refusing:
            raise self.refusing
        self.resyncs.append(ref)

    async def signal_revoke(self, revoke_request: RevokeRequest) -> None:
        if self.refusing:
            raise self.refusing
        self.revoke_requests.append(revoke_request)

    async def open_runs(self, kind: str) -> AsyncIterator[OrderRef]:
        if self.refusing:
            raise self.refusing
        for found in self.open:
            if found.kind == kind:
                yield found

    async def count_open_runs(self, kind: str = "") -> int | None:
        return None if self.refusing else sum(kind in ("", each.kind) for each in self.open)

    async def stranded_runs(self) -> list[OrderRef]:
        return []

    async def end_stranded_run(self, ref: OrderRef) -> bool:
        return False

    async def stuck_runs(self) -> list[OrderRef]:
        return list(self.stuck)

    async def end_stuck_run(self, ref: OrderRef) -> str:
        return "its workflow task keeps failing"

    async def queued_tasks(self) -> int:
        return self.queued

    async def stopped_runs(self) -> list[OrderRef]:
        if self.refusing:
            raise self.refusing
        stopped, self.stopped = self.stopped, []
        return stopped

    @property
    def signalled(self) -> list[OrderRef]:
        return [ref for _, ref, _ in self.signals]

    def started(self, ref: OrderRef) -> bool:
        return any(start for _, signalled, start in self.signals if signalled == ref)


def plane_with_database(generation: int) -> Object:
    found = plane(generation=generation)
    found["spec"]["infrastructure"] = {"database": {"clusterRef": {"name": "mariadb"}}}
    found["spec"]["namespaceAssignments"].append({"namespace": "empty"})
    found["status"]["conditions"].append({"type": "DBCredentialsReady", "status": "True"})
    return found
