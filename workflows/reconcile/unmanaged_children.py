"""Keeps the children that have an order's marks, but that the product could not have made.

Another operator may have served the order before, with features that this one lacks, such as a role on a domain. No
spec declares such a child here, so a sweep would take it for a leftover and withdraw access that is in use. It stays
until the order is deleted, together with the imports that it refers to, and the condition's message names it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from workflows.api.child import Child
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Observed, mention, reference_to
from workflows.reconcile.ownership import OwnershipMarks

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
