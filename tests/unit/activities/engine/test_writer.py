"""Steps write only through the `Writer`, which checks the write guard first.

mypy rejects a write through a step's clients. These tests close the ways around that, such as a cast.
"""

import ast
import inspect
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

import activities
from activities.engine.errors import ReadOnlyWrite, StepObsolete
from activities.engine.writer import Writer
from tests.support import clock, read_only
from tests.support.steps.contexts import context, put
from tests.support.steps.writes import PROJECT

ROOT = Path(activities.__file__).parent
MODULES = {
    path.relative_to(ROOT).as_posix(): ast.parse(path.read_text())
    for path in ROOT.rglob("*.py")
    if path.relative_to(ROOT).parts[0] != "clients"
}
WRITES = sorted(name for name, _ in inspect.getmembers(Writer, inspect.iscoroutinefunction))

# These modules are no steps. They write the order's finalizer and status, a renamed cluster's claim, and a revoke
# request's report, each bound to the uid or version that they have read.
SHARED_ACTIVITIES = {"engine/activities.py", "engine/cluster_names.py", "engine/origins.py", "revoke/steps.py"}


def modules_with(matches: Callable[[ast.AST, set[str]], bool]) -> set[str]:
    """`matches` also receives the names that the module imports."""
    found = set()
    for name, tree in MODULES.items():
        imported = {node.asname or node.name for node in ast.walk(tree) if isinstance(node, ast.alias)}
        if any(matches(node, imported) for node in ast.walk(tree)):
            found.add(name)
    return found


def is_raw_write(node: ast.AST, imported: set[str]) -> bool:
    if isinstance(node, ast.Await) and isinstance(node.value, ast.Call):
        # Only the awaited `update` is a cluster's. The others are those of dicts and sets.
        return getattr(node.value.func, "attr", "") == "update"
    if not isinstance(node, ast.Call):
        return False
    method = node.args[0] if ast.unparse(node.func) == "partial" else node.func
    if not isinstance(method, ast.Attribute) or method.attr not in (*WRITES, "_request"):
        return False
    receiver = ast.unparse(method.value)
    return "writer" not in receiver and receiver not in imported


def test_steps_call_no_write_method_of_a_client() -> None:
    # The types of `ClusterReader` permit only the dry runs of `dry_run`.
    assert modules_with(is_raw_write) == SHARED_ACTIVITIES | {"engine/writer.py", "delivery/steps/secrets.py"}


def test_steps_do_not_import_the_clients_that_can_write() -> None:
    def imports_client(node: ast.AST, _imported: set[str]) -> bool:
        return isinstance(node, ast.alias) and node.name in ("Cluster", "Clusters", "Session", "OpenStack")

    assert modules_with(imports_client) <= SHARED_ACTIVITIES | {
        "engine/admission.py",
        "engine/writer.py",
        "engine/runner.py",
    }


def test_only_the_owners_of_a_write_guard_create_a_writer() -> None:
    creators = modules_with(lambda node, _: isinstance(node, ast.Call) and ast.unparse(node.func) == "Writer")
    assert creators == {"engine/guard.py", "engine/projection.py", "engine/context.py"}


def test_only_three_cleanups_skip_the_write_guard() -> None:
    skipping = modules_with(lambda node, _: isinstance(node, ast.Attribute) and node.attr == "unguarded")
    assert skipping == {"engine/child_prefixes.py", "kinds/mariadbdatabase/steps/revocation.py", "workloads/steps.py"}


@pytest.mark.parametrize("write", WRITES)
async def test_every_write_checks_the_guard_before_it_reaches_a_client(write: str) -> None:
    client = AsyncMock()
    arguments = dict.fromkeys(list(inspect.signature(getattr(Writer, write)).parameters)[1:], client)
    writer = Writer(AsyncMock(), AsyncMock(side_effect=StepObsolete("obsolete"))).on(client)
    with pytest.raises(StepObsolete):
        await getattr(writer, write)(**arguments)
    assert not client.mock_calls
    await getattr(writer.unguarded, write)(**arguments)
    getattr(client, write).assert_awaited_once()


@clock.virtual
async def test_read_only_context_has_no_writer() -> None:
    ctx = replace(context(), guard=None)
    with pytest.raises(ReadOnlyWrite):
        await ctx.writer.unguarded.create(PROJECT["kind"], PROJECT)


@clock.virtual
async def test_write_to_a_fake_during_a_read_only_check_fails_the_test() -> None:
    with pytest.raises(pytest.fail.Exception, match="has written"), read_only.checking():
        await put(context(), PROJECT)
