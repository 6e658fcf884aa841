"""Validates each order that the CLI reads, with the worker's rules.

The user's kubeconfig may point to a tenant's own cluster, where the tenant can write anything into an order.
Invalid values count as unset, so they reach no request and no suggested command, and cannot make a command fail.
"""

from __future__ import annotations

from activities.clients.kube.cluster import Object
from worker.cli.output.errors import CommandError
from workflows.api.kinds import Kind
from workflows.api.orders.on_targets import SPECS
from workflows.api.validation.order import is_addressable, validate_order


class MalformedOrder(CommandError):
    """An object has a namespace or name that no API server accepts. The worker ignores it, so it has no children."""


def validated_body(kind: Kind, raw: Object) -> Object:
    """Returns the order's body without its invalid values. Raises `MalformedOrder`."""
    if kind not in SPECS:
        return raw
    meta = raw.get("metadata") if isinstance(raw, dict) else None
    if not isinstance(meta, dict) or not is_addressable(meta.get("namespace"), meta.get("name")):
        raise MalformedOrder(f"the cluster returned a {kind.kind} without a valid namespace and name")
    body = validate_order(SPECS[kind], raw, on_target=False).body
    return {**body, "apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"uid": "", **body["metadata"]}}
