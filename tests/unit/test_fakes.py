"""The fakes in tests/support still override the product's methods.

Tests are not type-checked. So if the product renames a method, a fake's version of it is no longer called, and no error
says so. Each overriding method therefore has the decorator `@override`, which these tests compare with the base class.
"""

import importlib
import inspect
import re
from annotationlib import Format
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import pytest

from tests import ROOT

PRODUCT = ("activities", "deploy", "watcher", "worker", "workflows")
NOT_FAKES = ("tests.support.example_kind", "tests.support.upgrades.releases")


class Method(NamedTuple):
    """A method of a fake. `inherited` is the function that it replaces in a class of the product, if there is one."""

    name: str
    function: Callable[..., Any]
    inherited: Callable[..., Any] | None

    @property
    def is_marked(self) -> bool:
        return getattr(self.function, "__override__", False)


def support_classes() -> Iterator[type]:
    for path in sorted((ROOT / "tests" / "support").rglob("*.py")):
        module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
        if module in NOT_FAKES or not re.search(r"^class \w+\(", path.read_text(), re.M):
            continue
        for value in vars(importlib.import_module(module)).values():
            if isinstance(value, type) and value.__module__ == module:
                yield value


def functions_of(cls: type) -> dict[str, Callable[..., Any]]:
    """Returns the methods and properties that the class itself defines, except for special ones such as `__init__`."""
    functions = {}
    for name, member in vars(cls).items():
        function = member.fget if isinstance(member, property) else getattr(member, "__func__", member)
        if inspect.isfunction(function) and not name.startswith("__"):
            functions[name] = function
    return functions


@pytest.fixture(scope="module")
def methods() -> list[Method]:
    found = []
    for cls in support_classes():
        inherited = {}
        for base in reversed(cls.__mro__):
            if base.__module__.partition(".")[0] in PRODUCT:
                inherited |= functions_of(base)
        for name, function in functions_of(cls).items():
            found.append(Method(f"{cls.__module__}.{cls.__name__}.{name}", function, inherited.get(name)))
    return found


def accepts_same_arguments(function: Callable[..., Any], inherited: Callable[..., Any]) -> bool:
    """True if the function has the inherited parameters by the same names and positions, or `*args` and `**kwargs`."""
    own = inspect.signature(function, annotation_format=Format.STRING).parameters
    kinds = {parameter.kind for parameter in own.values()}
    positional = [name for name, parameter in own.items() if parameter.kind is parameter.POSITIONAL_OR_KEYWORD]
    for position, (name, parameter) in enumerate(
        inspect.signature(inherited, annotation_format=Format.STRING).parameters.items()
    ):
        if parameter.kind is parameter.KEYWORD_ONLY:
            is_accepted = name in own or parameter.VAR_KEYWORD in kinds
        elif position < len(positional):
            is_accepted = positional[position] == name
        else:
            is_accepted = parameter.VAR_POSITIONAL in kinds or parameter.kind in kinds & {parameter.VAR_KEYWORD}
        if not is_accepted:
            return False
    return True


def test_each_method_marked_as_an_override_exists_in_a_base_class_of_the_product(methods: list[Method]) -> None:
    marked = [method for method in methods if method.is_marked]
    assert marked
    assert [method.name for method in marked if method.inherited is None] == []


def test_each_method_that_overrides_one_of_the_product_is_marked(methods: list[Method]) -> None:
    assert [method.name for method in methods if method.inherited and not method.is_marked] == []


def test_each_override_has_the_parameter_names_of_the_method_that_it_replaces(methods: list[Method]) -> None:
    differing = [
        method.name
        for method in methods
        if method.inherited and not accepts_same_arguments(method.function, method.inherited)
    ]
    assert differing == []
