"""Temporal's workflow sandbox, which rejects non-deterministic calls such as clocks and random numbers."""

import ast
from functools import cache
from pathlib import Path

from temporalio import workflow
from temporalio.worker.workflow_sandbox import SandboxedWorkflowRunner, SandboxRestrictions

import workflows

_ROOT = Path(workflows.__path__[0])
_validated: set[type] = set()


class _Sandbox(SandboxedWorkflowRunner):
    def prepare_workflow(self, defn: workflow._Definition) -> None:
        """Validates a class once per process instead of once per worker. Every run still gets a new sandbox."""
        if defn.cls not in _validated:
            super().prepare_workflow(defn)
            _validated.add(defn.cls)


def sandbox() -> SandboxedWorkflowRunner:
    """Sandboxes every module with workflow code.

    The others are passed through individually, because Temporal matches by prefix and a package name would exempt the
    workflows inside it.
    """
    pure = [name for name, runs in modules().items() if not runs]
    return _Sandbox(SandboxRestrictions.default.with_passthrough_modules("activities", *pure))


@cache
def modules() -> dict[str, bool]:
    """Every module under `workflows`, and whether workflow code is in it: whether it uses `temporalio.workflow`."""
    found = {}
    for file in sorted(_ROOT.rglob("*.py")):
        if file.name == "__init__.py":
            continue
        imports = [node for node in ast.walk(ast.parse(file.read_text())) if isinstance(node, ast.ImportFrom)]
        name = ".".join(["workflows", *file.relative_to(_ROOT).with_suffix("").parts])
        found[name] = any(
            (node.module == "temporalio" and "workflow" in {alias.name for alias in node.names})
            or (node.module or "").startswith("temporalio.workflow")
            for node in imports
        )
    return found
