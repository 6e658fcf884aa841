"""Decides whether an object is an order's child."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import FIELD_MANAGER
from activities.api.kubernetes.kinds import SECRET, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.steps.decision import Decision, Observed, mention, reference_to
from activities.api.text.times import parse_duration_seconds

# -- ownership ---------------------------------------------------------------------------------------------------------
# The ownership check that precedes every write and delete, and the comparison of an object with its manifest.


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


# -- unmanaged children ------------------------------------------------------------------------------------------------
# Keeps the children that have an order's marks, but that the product could not have made.
#
# Another operator may have served the order before, with features that this one lacks, such as a role on a domain. No
# spec declares such a child here, so a sweep would take it for a leftover and withdraw access that is in use. It stays
# until the order is deleted, together with the imports that it refers to, and the condition's message names it.

_MOST_NAMED = 10


def unknown_children(marks: OwnershipMarks, observed: Observed, is_supported: Callable[[Child], bool]) -> list[Child]:
    """Returns the order's children for which `is_supported` is False, sorted by name."""
    own = [child for child in observed.children.values() if marks.may_sweep(child.kind, child.metadata)]
    # Children are kept by name alone. Skip an unknown object that shares its name with a known child, because it would
    # keep that child from being deleted.
    known = {child.metadata.name for child in own if is_supported(child)}
    unknown = [child for child in own if child.metadata.name not in known]
    return sorted(unknown, key=lambda child: (child.metadata.name, child.kind.kind))


def names_to_keep(unknown_children: Sequence[Child], must_be_removed: Callable[[str], bool]) -> frozenset[str]:
    """Returns the names of these children, and of the children that they refer to.

    must_be_removed  True for the name of a child that the order has to remove. An unknown child that refers to it is
                     not kept, because it would block that deletion forever
    """
    names: set[str] = set()
    for child in unknown_children:
        references = _references(child)
        if not any(map(must_be_removed, references)):
            names |= {child.metadata.name, *references}
    return frozenset(names)


def mentions(unknown_children: Sequence[Child]) -> tuple[str, ...]:
    """Returns kind, namespace and name of each child for a message, except those that are being deleted."""
    return tuple(mention(reference_to(child)) for child in unknown_children if not child.deleting)


def describe(mentioned: Sequence[str]) -> str:
    """Returns the sentence that lists the unknown children in a condition, or "" if there are none."""
    if not mentioned:
        return ""
    names = ", ".join(mentioned[:_MOST_NAMED])
    if len(mentioned) > _MOST_NAMED:
        names += f" and {len(mentioned) - _MOST_NAMED} more"
    return (
        "These objects have the order's labels but are not managed by c5c3-orders, and are kept until the order is"
        f" deleted: {names}."
    )


def with_remarks(decision: Decision, *sentences: str) -> Decision:
    """Appends the sentences to a True verdict. A False verdict reports only its obstacle."""
    verdict = decision.verdict
    if not verdict.status:
        return decision
    message = " ".join(filter(None, (verdict.message, *sentences)))
    return replace(decision, verdict=verdict.model_copy(update={"message": message}))


def _references(child: Child) -> set[str]:
    """Returns the names in the `...Ref` fields of a K-ORC child."""
    import_filter = (child.spec.get("import") or {}).get("filter") or {}
    fields = child.spec.get("resource") or import_filter
    return {value for key, value in fields.items() if key.endswith("Ref") and isinstance(value, str)}
