"""Keeps the imports working that clients of earlier releases use. New code imports `workflows.client`."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

_STATE = "workflows.run.state"
ALIASES: dict[str, dict[str, str]] = {
    "workflows.scaffold": {},
    "workflows.scaffold.carry": {"*": _STATE, "Carry": f"{_STATE}:RunState"},
    "workflows.scaffold.order": {"*": "workflows.reconcile.order", "RING": "workflows.reconcile.order:CHANGED"},
    "workflows.scaffold.search": {"*": "workflows.run.search"},
    "workflows.scaffold.verdict": {"*": "workflows.reconcile.verdict"},
    "workflows.reconcile.run_state": {"*": _STATE},
    "workflows.reconcile.search": {"*": "workflows.run.search"},
}
"""For each former module, where its names are now. `*` stands for all public names of a module."""


class _AliasModuleFinder(MetaPathFinder, Loader):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname not in ALIASES:
            return None
        return ModuleSpec(fullname, self, is_package=not ALIASES[fullname])

    def exec_module(self, module: ModuleType) -> None:
        for former, place in ALIASES[module.__name__].items():
            home, _, name = place.partition(":")
            names = vars(import_module(home))
            if former == "*":
                vars(module).update({key: value for key, value in names.items() if not key.startswith("_")})
            else:
                setattr(module, former, names[name])


sys.meta_path.append(_AliasModuleFinder())
