"""Finds the mutants of a module, and compiles the module with one mutant or with recorders for all of them."""

import ast
import re
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from types import CodeType

from tests import ROOT

RECORDER = "_record_condition"
"""The name of the builtin that recording code calls."""

_EXITS = (ast.Return, ast.Raise, ast.Continue, ast.Break)
_LITERALS = (ast.Constant, ast.JoinedStr, ast.Dict, ast.List, ast.Tuple)
_CHECKS = re.compile(r"check|require|ensure|refuse|verify|guard|claim|confirm|raise|before")


@dataclass(frozen=True)
class Mutant:
    """Replaces the expression at `span` with `value`. An operand is dropped instead, which has the same effect."""

    path: str
    function: str
    change: str
    span: tuple[int, ...]
    value: bool | None

    @property
    def name(self) -> str:
        return f"{self.path} {self.function}: {self.change}"


def find(path: str) -> Iterator[Mutant]:
    counts: Counter[tuple[str, str]] = Counter()
    for function, node in _nodes(_parse(path), ""):
        for verb, target, value in _changes(node) if function else ():
            change = f"{verb} `{ast.unparse(target)}`"
            counts[function, change] += 1
            if counts[function, change] > 1:
                change += f" ({counts[function, change]})"
            yield Mutant(path, function, change, _span(target), value)


def _nodes(parent: ast.AST, function: str) -> Iterator[tuple[str, ast.AST]]:
    """Yields each node outside of f-strings, with the name of its outermost function."""
    if isinstance(parent, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
        function = function or getattr(parent, "name", "lambda")
    for node in ast.iter_child_nodes(parent):
        if not isinstance(node, ast.JoinedStr):
            yield function, node
            yield from _nodes(node, function)


def _changes(node: ast.AST) -> Iterator[tuple[str, ast.expr, bool | None]]:
    match node:
        case ast.BoolOp(op, values) if not isinstance(values[-1], _LITERALS):
            yield from (("drop", value, isinstance(op, ast.And)) for value in values)
        case ast.If(test, body, []) if isinstance(body[-1], _EXITS):
            yield from _forced(test, False)
        case ast.If(test):
            yield from _forced(test, False, True)
        case ast.IfExp(test, body, orelse) if not (_is_text(body) and _is_text(orelse)):
            yield from _forced(test, False, True)
        case ast.comprehension(ifs=[test]):
            yield from _forced(test, True)
        case ast.Expr(ast.Call(func) | ast.Await(ast.Call(func))) if _CHECKS.search(ast.unparse(func)):
            yield "skip", node.value, None


def _forced(test: ast.expr, *values: bool) -> Iterator[tuple[str, ast.expr, bool]]:
    for value in values:
        drops_all_operands = isinstance(test, ast.BoolOp) and isinstance(test.op, ast.And) == value
        if not drops_all_operands:
            yield "always" if value else "never", test, value


def _is_text(node: ast.expr) -> bool:
    return isinstance(node, ast.JoinedStr) or (isinstance(node, ast.Constant) and isinstance(node.value, str))


def mutated(mutant: Mutant) -> CodeType:
    def mutate(node: ast.expr) -> ast.expr:
        if _span(node) == mutant.span:
            if _contains(node, ast.NamedExpr):  # later code needs the variable
                return ast.BoolOp(ast.Or() if mutant.value else ast.And(), [node, ast.Constant(mutant.value)])
            return _instead_of(node, ast.Constant(mutant.value))
        if isinstance(node, ast.BoolOp):
            *kept, last = node.values
            if _span(last) == mutant.span and not _contains(last, ast.NamedExpr):
                return _instead_of(last, ast.BoolOp(node.op, kept) if len(kept) > 1 else kept[0])
        return node

    return _compile(mutant.path, mutate)


def _instead_of(removed: ast.expr, replacement: ast.expr) -> ast.expr:
    """Keeps the removed code in a dead branch, because a function accepts only code with the same free variables."""
    return ast.IfExp(ast.Constant(True), replacement, removed)


def recording(path: str, mutants: list[Mutant]) -> CodeType:
    """Each condition calls the recorder with the mutant's name and value, its own value, and the later operands."""
    later: dict[tuple[int, ...], ast.expr] = {}
    for node in ast.walk(_parse(path)):
        if isinstance(node, ast.BoolOp):
            for index, operand in enumerate(node.values[:-1], 1):
                rest = ast.BoolOp(node.op, [*node.values[index:], ast.Constant(isinstance(node.op, ast.And))])
                if not _contains(rest, ast.Await):
                    later[_span(operand)] = ast.Lambda(ast.arguments([], [], None, [], [], None, []), rest)

    def record(node: ast.expr) -> ast.expr:
        span = _span(node)
        for mutant in mutants:
            if mutant.span == span:
                known = [ast.Constant(mutant.name), ast.Constant(mutant.value)]
                node = ast.Call(ast.Name(RECORDER, ast.Load()), [*known, node, later.get(span, ast.Constant(None))], [])
        return node

    return _compile(path, record)


def _compile(path: str, rewrite: Callable[[ast.expr], ast.expr]) -> CodeType:
    class Rewriter(ast.NodeTransformer):
        def visit(self, node: ast.AST) -> ast.AST:
            self.generic_visit(node)
            return ast.copy_location(rewrite(node), node) if isinstance(node, ast.expr) else node

    tree = ast.fix_missing_locations(Rewriter().visit(_parse(path)))
    return compile(tree, str(ROOT / path), "exec", dont_inherit=True)


def _parse(path: str) -> ast.Module:
    return ast.parse((ROOT / path).read_text())


def _span(node: ast.expr) -> tuple[int, ...]:
    return node.lineno, node.col_offset, node.end_lineno, node.end_col_offset


def _contains(node: ast.AST, kind: type[ast.AST]) -> bool:
    return any(isinstance(each, kind) for each in ast.walk(node))
