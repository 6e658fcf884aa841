"""Builds the summary of an order that the CLI prints."""

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.kube.cluster import Object
from worker.cli.cluster import orders


def raw(*conditions: tuple[str, str, str, str], deleting: bool = False) -> Object:
    meta: Object = {"name": "reporting", "namespace": "team-a", "creationTimestamp": "2026-01-01T11:00:00Z"}
    if deleting:
        meta |= {"deletionTimestamp": "2026-01-01T11:59:00Z", "finalizers": ["c5c3.io/keystoneproject-teardown"]}
    said = [dict(zip(("type", "status", "reason", "message"), each, strict=True)) for each in conditions]
    return {"metadata": meta, "spec": {"controlPlaneRef": {"name": "cp"}}, "status": {"conditions": said}}


def order(*conditions: tuple[str, str, str, str], deleting: bool = False) -> orders.Order:
    return orders.order_of(KEYSTONE_PROJECT, "management", raw(*conditions, deleting=deleting))
