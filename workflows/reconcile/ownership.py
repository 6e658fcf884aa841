"""The ownership check that precedes every write and delete, and the comparison of an object with its manifest."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from workflows.api.kinds import SECRET, Kind
from workflows.api.meta import Meta
from workflows.reconcile.naming import FIELD_MANAGER
from workflows.reconcile.times import parse_duration_seconds


@dataclass(frozen=True, kw_only=True)
class OwnershipMarks:
    """The labels and name prefix that identify an order's children.

    unprefixed_children      kind and name of the children without the prefix
    owner_uid                the order's uid; on the management cluster, a controller reference to it counts too
    delivered_secret_labels  the labels of the Secret that is delivered beside the order, if they differ
    """

    labels: dict[str, str]
    prefix: str
    unprefixed_children: tuple[tuple[Kind, str], ...] = ()
    owner_uid: str = ""
    delivered_secret_labels: dict[str, str] = field(default_factory=dict)

    @property
    def is_on_target(self) -> bool:
        """True if the order is on a target cluster, whose administrator can write its status and its uid."""
        return any(value for key, value in self.labels.items() if key.endswith("-cluster"))

    def owns(self, meta: Meta) -> bool:
        """True if the object is the order's child: it has all the order's labels, or the order as its controller."""
        if self.delivered_secret_labels and (SECRET, meta.name) in self.unprefixed_children:
            return self.owns_delivered_secret(meta)
        if _has_labels(meta, self.labels):
            return True
        # An owner reference cannot point to another cluster, so a matching uid from there has been copied.
        return not self.is_on_target and (self.controls(meta) or self._is_orphaned(meta))

    def owns_delivered_secret(self, meta: Meta) -> bool:
        """True if the object with the delivered Secret's name belongs to the order.

        A restored Secret has no owner references, so its labels suffice unless it has another controller.
        """
        if self.controls(meta):
            return True
        return (
            bool(self.delivered_secret_labels)
            and _has_labels(meta, self.delivered_secret_labels)
            and not _has_controller(meta)
        )

    def _is_orphaned(self, meta: Meta) -> bool:
        """True if the garbage collector has removed the order's reference and left the namespace as the only owner.

        Children from CobaltCore have no labels that could identify them then.
        """
        if _has_controller(meta) or any(key.startswith("c5c3.io/") for key in meta.labels):
            return False
        return any(owner.get("kind") == "Namespace" for owner in meta.owner_references)

    def controls(self, meta: Meta) -> bool:
        """True if the order is the object's controller by an owner reference."""
        if not self.owner_uid:
            return False
        return any(owner.get("controller") and owner.get("uid") == self.owner_uid for owner in meta.owner_references)

    def may_sweep(self, kind: Kind, meta: Meta) -> bool:
        """True if a sweep may delete the object. Both its ownership and its name must match."""
        return self.owns(meta) and (meta.name.startswith(self.prefix) or (kind, meta.name) in self.unprefixed_children)


def _has_labels(meta: Meta, labels: Mapping[str, str]) -> bool:
    return labels.items() <= meta.labels.items()


def _has_controller(meta: Meta) -> bool:
    return any(owner.get("controller") for owner in meta.owner_references)


def build_owner_references(kind: str, namespace: str, name: str, uid: str, namespace_uid: str) -> list[dict[str, Any]]:
    """Returns the owner references for a child in the order's namespace: the order (controller) and the namespace.

    A foreground deletion immediately collects every dependent without another owner, blocking or not. That would delete
    the Secret of a paused order. With the second owner, only the finalizer controls the teardown.

    namespace_uid  empty without permission to read namespaces; the order is then the only owner
    """
    order = {"apiVersion": "c5c3.io/v1alpha1", "kind": kind, "name": name, "uid": uid}
    references = [{**order, "controller": True, "blockOwnerDeletion": False}]
    if namespace_uid:
        references.append({"apiVersion": "v1", "kind": "Namespace", "name": namespace, "uid": namespace_uid})
    return references


def describe_foreign_child(kind: Kind, namespace: str, name: str, *, is_import: bool = False) -> str:
    """Returns the message for a foreign object that has a child's name.

    is_import  the object is a K-ORC import, whose deletion leaves the resource in Keystone
    """
    if kind == SECRET or is_import:
        otherwise = "Otherwise, use a different name for the order, or delete the object if it is not needed."
    else:
        otherwise = (
            f"Otherwise, use a different name for the order. Do not delete the {kind} to free its name, because that"
            " can also delete what it manages, including the data."
        )
    return (
        f"The order is refusing to adopt pre-existing {kind} {namespace}/{name}: it was not created by this order, so"
        f" it is left unchanged. If it does belong to this order, restore its labels. {otherwise}"
    )


def applied_keys(live: Meta, *path: str) -> set[str]:
    """Returns the keys below this path that we have written with server-side apply, according to `managedFields`.

    An apply that leaves one of them out removes it. Keys that others have added stay.
    """
    for entry in live.managed_fields:
        if (entry.get("manager"), entry.get("operation")) == (FIELD_MANAGER, "Apply") and not entry.get("subresource"):
            fields = entry.get("fieldsV1") or {}
            for key in path:
                fields = fields.get(f"f:{key}") or {}
            return {name.removeprefix("f:") for name in fields if name.startswith("f:")}
    return set()


def has_obsolete_keys(live: Meta, desired: Mapping[str, Any], *path: str) -> bool:
    """True if we have applied a key below this path, at any depth, that `desired` lacks."""
    if not applied_keys(live, *path) <= desired.keys():
        return True
    nested = (key for key, value in desired.items() if isinstance(value, Mapping))
    return any(has_obsolete_keys(live, desired[key], *path, key) for key in nested)


def includes(live: Mapping[str, Any], desired: Mapping[str, Any]) -> bool:
    """True if the live object has every wanted value. It may have more."""
    return not difference(live, desired)


def difference(live: Mapping[str, Any], desired: Mapping[str, Any]) -> str:
    """Returns the path of the first field that differs from the wanted value, such as `resource.roles[1]`, or empty.

    List items are compared one by one, because the server adds defaults to them too. Durations are compared by length,
    because some versions of External Secrets write the whole object back in another notation.
    """
    for key, value in desired.items():
        if key not in live:
            return key
        below = _difference_path(live[key], value)
        if below is None:
            continue
        if key in _DURATIONS and _same_duration(live[key], value):
            continue
        return f"{key}{below}"
    return ""


_DURATIONS = frozenset({"refreshInterval", "duration", "renewBefore"})


def _same_duration(actual: Any, desired: Any) -> bool:
    return parse_duration_seconds(desired) is not None and parse_duration_seconds(actual) == parse_duration_seconds(
        desired
    )


def _difference_path(actual: Any, desired: Any) -> str | None:
    """Returns the relative path of the first difference: empty if the value itself differs, None if nothing does."""
    if isinstance(desired, Mapping):
        if not isinstance(actual, Mapping):
            return ""
        inner = difference(actual, desired)
        return f".{inner}" if inner else None
    if isinstance(desired, list | tuple):
        if not isinstance(actual, list | tuple) or len(actual) != len(desired):
            return ""
        for number, item in enumerate(desired):
            below = _difference_path(actual[number], item)
            if below is not None:
                return f"[{number}]{below}"
        return None
    return None if actual == desired else ""
