"""docs/reasons.md lists exactly the reasons that the code can write, with their conditions.

The reasons are extracted from the source. A reason belongs to the condition named in the smallest enclosing call,
dictionary entry, function or module. If none names a condition, it belongs to all conditions of the kind.
"""

from __future__ import annotations

import ast
import importlib
import re
from collections.abc import Iterator
from functools import cache
from types import ModuleType

from tests.docs.pages import ROOT, rows
from workflows.reconcile import conditions, gates, korc, steps
from workflows.registry import REGISTRY

KINDS = {kind.name.lower(): kind.name for kind in REGISTRY}
NOT_A_CONDITION = {"ScheduledRotationDeferred"}
"""The one event."""
NEVER = {("KeystoneService", "ClusterNameTooLong"), ("MariaDBDatabase", "TransportErrorRetryFailed")}
"""Shared reasons that a kind cannot report.

The management cluster has no name, and only K-ORC children have connection failures to clear.
"""

Reasons = set[tuple[str, str, str]]
"""(kind, condition, reason)"""


def sources(kind: str) -> Iterator[ast.Module]:
    """The modules that are about one kind, with every node's parent on it."""
    for file in sorted([*(ROOT / "workflows" / kind).glob("*.py"), *(ROOT / "activities").glob("*.py")]):
        tree = ast.parse(file.read_text())
        imported = {node.module or "" for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
        if file.parent.name == "activities" and not any(f"workflows.{kind}" in module for module in imported):
            continue
        for node in ast.walk(tree):
            for child in ast.iter_child_nodes(node):
                child.parent = node  # type: ignore[attr-defined]
        yield tree


def constants(module: ModuleType) -> dict[str, str]:
    return {name: value for name, value in vars(module).items() if name.isupper() and isinstance(value, str)}


def around(node: ast.AST, of_the_kind: dict[str, str]) -> set[str]:
    """The conditions that the code at `node` belongs to."""
    here: ast.AST | None = node
    while here is not None:
        parent = getattr(here, "parent", None)
        if isinstance(parent, ast.Dict) and here in parent.values:
            beside = parent.keys[parent.values.index(here)]
            found = _named(beside, of_the_kind) if beside is not None else set()
            if found:
                return found
        found = _named(here, of_the_kind)
        if found:
            return found
        here = parent
    return set(of_the_kind.values())


def _named(node: ast.AST, of_the_kind: dict[str, str]) -> set[str]:
    return {
        of_the_kind[each.attr]
        for each in ast.walk(node)
        if isinstance(each, ast.Attribute) and each.attr in of_the_kind
    }


@cache
def written() -> Reasons:
    said: Reasons = set()
    answers = _gates()
    for kind, name in KINDS.items():
        reasons = importlib.import_module(f"workflows.{kind}.reasons")
        of_the_kind = {
            key: value for key, value in constants(reasons).items() if value in REGISTRY[name].condition_types
        }
        known = {key: value for key, value in constants(reasons).items() if key not in of_the_kind}
        for condition in REGISTRY[name].condition_types:
            # `activities.orders` checks the first two gates for every order.
            asked = (
                "cluster_name",
                "order_name",
                *(each.__name__ for each in (REGISTRY[name].consent, *REGISTRY[name].gates)),
            )
            said.add((name, condition, steps.TRANSPORT_RETRY_FAILED))
            said |= {(name, condition, reason) for gate in asked for reason in answers.get(gate, ())}
        holds = (each.hold for each in REGISTRY.references if each.target.kind == name)
        said |= {(name, REGISTRY[name].condition_types[0], reason) for reason in holds}
        for tree in sources(kind):
            shared = _shared(tree)
            for node in ast.walk(tree):
                if not isinstance(node, ast.Attribute) or not isinstance(node.value, ast.Name):
                    continue
                found: set[str] = set()
                if node.value.id == "reasons" and node.attr in known:
                    found = {known[node.attr]}
                elif node.value.id == "korc" and node.attr == "classify_wait":
                    found = {reason for _, reason in korc._CLASSES}
                elif node.value.id in shared:  # a gate's answer goes on every condition
                    said |= {
                        (name, each, reason)
                        for each in REGISTRY[name].condition_types
                        for reason in answers.get(node.attr, ())
                    }
                if found:
                    said |= {(name, condition, each) for condition in around(node, of_the_kind) for each in found}
        said |= {
            (name, conditions.READY, each)
            for each in (conditions.ALL_READY, conditions.NOT_ALL_READY, conditions.PAUSED)
        }
    return {each for each in said if (each[0], each[2]) not in NEVER and each[2] not in NOT_A_CONDITION}


def _shared(tree: ast.Module) -> set[str]:
    """The module's names for the shared gates."""
    imports = [each for each in tree.body if isinstance(each, ast.ImportFrom) and each.module == "workflows.reconcile"]
    return {alias.asname or alias.name for each in imports for alias in each.names if alias.name == "gates"}


def _gates() -> dict[str, set[str]]:
    """The reasons that each function of the shared gates may answer with."""
    names, found = constants(gates), dict[str, set[str]]()
    for function in ast.parse((ROOT / "workflows" / "reconcile" / "gates.py").read_text()).body:
        if not isinstance(function, ast.FunctionDef):
            continue
        used = [node.id for node in ast.walk(function) if isinstance(node, ast.Name)]
        found[function.name] = {names[each] for each in used if each in names}
        found[function.name] |= {reason for each in used for reason in found.get(each, ())}
    return found


def documented() -> dict[tuple[str, str, str], list[str]]:
    """The rows of docs/reasons.md, by what they are about."""
    owners: dict[str, set[str]] = {}
    for name in KINDS.values():
        owners |= {each: {name} for each in REGISTRY[name].condition_types}
    owners["Ready"] = set(KINDS.values())
    found: dict[tuple[str, str, str], list[str]] = {}
    for section in re.split(r"^### ", (ROOT / "docs" / "reasons.md").read_text(), flags=re.M)[1:]:
        heading, _, text = section.partition("\n")
        for row in list(rows(text))[2:]:
            for condition in re.findall(r"`(\w+)`", heading):
                for kind in owners[condition]:
                    key = (kind, condition, row[0].strip("`"))
                    assert key not in found, f"{key} is said twice"
                    found[key] = row
    return found


def test_every_reason_that_the_code_can_write_is_documented_and_no_other() -> None:
    said, told = written(), set(documented())
    assert sorted(said - told) == [], "in the code, and not in docs/reasons.md"
    assert sorted(told - said) == [], "in docs/reasons.md, and not in the code"


def test_every_constant_of_a_kind_is_used() -> None:
    """An unused constant could otherwise stay in the page unnoticed."""
    said = {(kind, reason) for kind, _, reason in written()} | {("KeystoneService", each) for each in NOT_A_CONDITION}
    for kind, name in KINDS.items():
        module = importlib.import_module(f"workflows.{kind}.reasons")
        unused = {
            each
            for each in constants(module).values()
            if each not in REGISTRY[name].condition_types and (name, each) not in said
        }
        assert unused == set()


def test_every_row_says_what_it_means_and_every_trouble_who_can_mend_it() -> None:
    true = {"AllReady", "ProjectProvisioned", "CatalogRegistered", "CatalogNotDeclared", "AccountProvisioned",
            "AccountNotDeclared", "DatabaseProvisioned", "Delivered"}  # fmt: skip
    for (_, _, reason), (_, meaning, who, remedy, again) in documented().items():
        assert meaning
        assert meaning.startswith("True: ") == (reason in true)
        if reason not in true | {"NotAllReady"}:
            assert who in ("owner", "plane", "operator")
            assert remedy
            assert again
