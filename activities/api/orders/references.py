"""References between orders. Holds on deletion, events and reads follow from them."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from activities.api.kubernetes.kinds import Kind
from activities.api.steps.decision import Body

Spec = Mapping[str, Any]

OWN_NAME = "/metadata/name"
"""Stands for the source's own name among a reference's `fields`."""

LINGERING = timedelta(seconds=10)
"""A deleted source that still exists after this time may be in a force-deleted namespace."""

_REFERENCED_CHILD = re.compile("(.+)-[0-9a-f]{8}-(user-user|project-project)")


@dataclass(frozen=True)
class Reference:
    """A reference from one order (the source) to another in the same namespace (the target).

    Usually the source names its target, as `userRef` does. With `shared_fields` or several `fields`, the targets are
    the orders with the same values instead, such as the role assignments with a credential's `userRef` and
    `projectRef`.

    fields             the dotted paths in the source's spec, or `OWN_NAME`
    shared_fields      the paths in the target's spec that must have the same values. With several `fields`, it defaults
                       to them
    blocked_reason     the reason that a deleted target reports while a source exists; empty if its deletion does not
                       wait
    noun               what the target is to the source, such as "project", for the message of a waiting deletion
    explanation        a further sentence for that message
    blocks_if          limits which deletions wait. It receives the deleted target's name and all targets with the same
                       values, and returns True if that target has to wait. Without it, every target waits
    min_wait           with `blocks_if`, how long every target still waits after a source's own deletion
    child              the kind of the source's children that use the target. Some sources block the target's deletion
                       only while they have such a child (`activities.engine.references`). Without this field, every
                       source blocks it
    is_guarded         K-ORC keeps the target's resource while such a child exists, so a deleted source need not wait

    `partition_key` narrows the events: two orders signal each other only if it returns the same text for both specs.
    """

    source: Kind
    fields: tuple[str, ...]
    target: Kind
    blocked_reason: str
    noun: str
    explanation: str = ""
    blocks_if: Callable[[str, Sequence[Body]], bool] | None = None
    shared_fields: tuple[str, ...] = ()
    min_wait: timedelta = timedelta()
    child: Kind | None = None
    is_guarded: bool = False
    partition_key: Callable[[Spec], str] = lambda _spec: ""

    @property
    def target_fields(self) -> tuple[str, ...]:
        """The paths in the target's spec by which it is found. Empty if the source names its target."""
        if self.shared_fields:
            return self.shared_fields
        return self.fields if len(self.fields) > 1 else ()

    def source_key(self, name: str, spec: Spec) -> tuple[str, ...]:
        """Returns the values that this source refers to. They equal the `target_key` of its targets."""
        return tuple(name if path == OWN_NAME else name_at(spec, path) for path in self.fields)

    def target_key(self, name: str, spec: Spec) -> tuple[str, ...]:
        """Returns the values by which sources refer to this target: its name, or its `target_fields`."""
        return tuple(name_at(spec, path) for path in self.target_fields) or (name,)


def name_at(spec: Spec, path: str) -> str:
    """Returns the text at this dotted path, or the `name` of the reference there, or "" if there is neither."""
    value: Any = spec
    for field in path.split("."):
        value = value.get(field) if isinstance(value, Mapping) else None
    if isinstance(value, Mapping):
        value = value.get("name")
    return str(value or "")


def referenced_orders(resource: Spec) -> dict[str, str]:
    """Returns the names of the orders whose User and Project a child refers to, as in `{"userRef": "nova"}`.

    resource  the child's `spec.resource`, which has the same field names as its order
    """
    matches = {field: _REFERENCED_CHILD.fullmatch(resource.get(field, "")) for field in ("userRef", "projectRef")}
    return {field: match[1] for field, match in matches.items() if match}
