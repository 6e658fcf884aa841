"""Traces which functions workflows execute, and applies the rule in `workflows.api.replay` to them."""

from __future__ import annotations

import ast
import gc
import re
import sys
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from threading import get_ident

from tests import ROOT

PACKAGES = ("workflows", "activities", "worker", "watcher")
ADVICE = (
    "a workflow executes code that is not marked as replayed: call it from an activity, or see workflows/api/replay.py"
)
_BY_PATH = re.compile(r"workflows/(run/\w+|(?!declaration/)\w+/(workflow|teardown|kind))\.py")

executed = {}
"""The code objects that have run inside `tracing`, by their identity."""


_collecting_thread = None


def _note_collection(phase, _info):
    """A garbage collection can close unrelated generators in a workflow's thread, so it is not traced."""
    global _collecting_thread
    _collecting_thread = get_ident() if phase == "start" else None


gc.callbacks.append(_note_collection)


@contextmanager
def tracing():
    """Records each function that this thread enters."""
    previous = sys.gettrace()

    def record(frame, event, argument):
        if _collecting_thread != get_ident():
            executed[id(frame.f_code)] = frame.f_code
        return previous and previous(frame, event, argument)  # Debuggers and coverage tools keep working.

    sys.settrace(record)
    try:
        yield
    finally:
        sys.settrace(previous)


@cache
def marked_nodes(file):
    """Returns the parts of a source file that workflows may execute: the whole module, or single functions."""
    module = ast.parse(file.read_text())
    if _BY_PATH.fullmatch(file.relative_to(ROOT).as_posix()):
        return [module]
    if "Temporal replays this module" in (ast.get_docstring(module) or ""):
        return [module]
    return [node for node in ast.walk(module) if "replayed" in map(ast.unparse, getattr(node, "decorator_list", ()))]


def _contains(node, line):
    return isinstance(node, ast.Module) or node.decorator_list[0].lineno <= line <= node.end_lineno


def unmarked(codes):
    """Returns the location of each of the product's functions among these that workflows must not execute."""
    folders = tuple(f"{ROOT / package}/" for package in PACKAGES)
    return sorted(
        f"{Path(code.co_filename).relative_to(ROOT)}: {code.co_qualname}"
        for code in codes
        if code.co_filename.startswith(folders)
        and not any(_contains(node, code.co_firstlineno) for node in marked_nodes(Path(code.co_filename)))
    )


def take_violations():
    """Returns the unmarked functions that workflows have executed since the last call."""
    codes = list(executed.values())
    executed.clear()
    return unmarked(codes)
