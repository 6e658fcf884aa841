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

    fields  one field of the spec that names the target, or several whose values both orders have in common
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

    def source_key(self, spec: Spec) -> tuple[str, ...]:
        """Equals the `target_key` of the orders that this spec refers to."""
        refs = (spec.get(field) for field in self.fields)
        return tuple(str(ref.get("name") or "") if isinstance(ref, Mapping) else "" for ref in refs)

    def target_key(self, name: str, spec: Spec) -> tuple[str, ...]:
        return (name,) if len(self.fields) == 1 else self.source_key(spec)
