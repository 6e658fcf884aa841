"""The parts of the local stack, one file per part or per pair of the same kind.

Parts are discovered from the tuple `PARTS` of each module. They are ordered by dependency, then by name.
"""

import functools
import importlib
import os
import pkgutil

from deploy.local.part import Part, PartError, Stack


@functools.cache
def registry(clustered: bool = False) -> tuple[Part, ...]:
    """All parts in dependency order. C5C3_STACK_WITHOUT names parts that the user's cluster already has."""
    found = _parts_in(__name__)
    if clustered:
        found |= _parts_in("deploy.local.clustered")
    without = {name for name in os.environ.get("C5C3_STACK_WITHOUT", "").replace(",", " ").split() if name}
    if unknown := without - set(found):
        raise PartError(f"C5C3_STACK_WITHOUT lists unknown parts ({', '.join(sorted(unknown))})")
    ordered: dict[str, Part] = {}
    while len(ordered) < len(found):
        free = [p for n, p in sorted(found.items()) if n not in ordered and ordered.keys() >= set(p.needs)]
        if not free:
            raise PartError(
                f"these parts have circular or missing dependencies: {', '.join(sorted(found.keys() - ordered.keys()))}"
            )
        ordered |= {p.name: p for p in free}
    return tuple(Left(p) if p.name in without else p for p in ordered.values())


def _parts_in(package: str) -> dict[str, Part]:
    found = {}
    for module in pkgutil.iter_modules(importlib.import_module(package).__path__):
        for part in getattr(importlib.import_module(f"{package}.{module.name}"), "PARTS", ()):
            found[part.name] = part
    return found


class Left(Part):
    """A part that is left out: it counts as up. It keeps its ports, because other parts write them into objects."""

    def __init__(self, part: Part) -> None:
        self.name = part.name
        self.needs = part.needs
        self.port_names = part.port_names
        self.later = part.later
        self.asked_for = part.asked_for

    def why_skipped(self, stack: Stack) -> str:
        return "listed in C5C3_STACK_WITHOUT"


def is_left_out(name: str) -> bool:
    return any(part.name == name and isinstance(part, Left) for part in registry())
