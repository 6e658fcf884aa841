"""References between orders. Holds on deletion, events and reads follow from them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from workflows.api.kinds import Kind
from workflows.reconcile.observed import Body

Spec = Mapping[str, Any]


@dataclass(frozen=True)
class Reference:
    """A reference from one order to another in the same namespace.

    fields  the paths of name references in the spec. A single one names the target, unless there is `shared`
    shared  the target's fields that have the same values. With several `fields`, these are the default
    hold    the reason on the target's first condition while its deletion waits; empty if it does not wait
    noun    the target in that message: "their project"
    why     a sentence for that message
    only    True if the target of this name is held, given all targets with the same key. By default each is held
    """

    source: Kind
    fields: tuple[str, ...]
    target: Kind
    hold: str
    noun: str
    why: str = ""
    only: Callable[[str, Sequence[Body]], bool] | None = None
    shared: tuple[str, ...] = ()

    @property
    def target_fields(self) -> tuple[str, ...]:
        """Empty if the reference names its target."""
        return self.shared or (self.fields if len(self.fields) > 1 else ())

    def source_key(self, spec: Spec) -> tuple[str, ...]:
        """Equals the `target_key` of the orders that this spec refers to."""
        return tuple(name_at(spec, path) for path in self.fields)

    def target_key(self, name: str, spec: Spec) -> tuple[str, ...]:
        return tuple(name_at(spec, path) for path in self.target_fields) or (name,)


def name_at(spec: Spec, path: str) -> str:
    """The name at this dotted path, or in the reference there; or empty."""
    found: Any = spec
    for field in path.split("."):
        found = found.get(field) if isinstance(found, Mapping) else None
    if isinstance(found, Mapping):
        found = found.get("name")
    return str(found or "")
