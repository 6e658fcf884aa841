"""The building blocks with which a spec's model repeats the rules of its CRD.

A rule reads a JSON value as the API server does: it converts no types, and drops nulls and unknown keys. It returns
only what is valid, and records a `Violation` for the rest. Unlike pydantic's parsing it never raises.

Patterns must match the whole text, because Python's `$` also matches before a final newline. They avoid the
shorthands for spaces, digits and letters, which include more characters in Python than in Go.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from workflows.api.child import Child

PLACEHOLDER = "not_valid"
"""Replaces an invalid text that is required. It is safe in a label and a path, and no object can have this name."""

UNLIMITED = 2**31
"""The limit of a value that only the size of a response bounds."""

_LONGEST_EXCERPT = 40
_LARGEST_INTEGER = 2**63 - 1
_SURROGATE = re.compile("[\ud800-\udfff]")


@dataclass(frozen=True)
class Violation:
    """A value that breaks a rule.

    problem  completes a sentence that starts with the path, such as `must be a string`
    """

    path: str
    problem: str

    def __str__(self) -> str:
        return f"{self.path} {self.problem}"


@dataclass
class Findings:
    """Collects the results of one validation.

    children          the order's children. If they were not read, a value that only an older CRD accepted passes
    status            the well-formed part of the order's status
    has_legacy_value  the spec has such a value, so the result depends on the children
    """

    children: Sequence[Child] | None = None
    status: Mapping[str, Any] = field(default_factory=dict)
    violations: list[Violation] = field(default_factory=list)
    has_legacy_value: bool = False

    def reject(self, path: str, problem: str) -> None:
        self.violations.append(Violation(path, problem))

    def tolerates(self, is_provisioned: Callable[[Sequence[Child]], bool]) -> bool:
        """True if a value that only an older CRD accepted stays valid, because the children already have it."""
        self.has_legacy_value = True
        return self.children is None or is_provisioned(self.children)


class Rule(Protocol):
    def read(self, value: Any, path: str, findings: Findings) -> Any:
        """Returns the valid part of the value, or None."""


def excerpt(text: str) -> str:
    """Quotes the beginning of an untrusted text for a message."""
    return ascii(text[:_LONGEST_EXCERPT]) + ("..." if len(text) > _LONGEST_EXCERPT else "")


@dataclass(frozen=True)
class Text:
    """A string. `form` describes the pattern for people, and completes `must ...`."""

    longest: int
    pattern: str = ""
    form: str = ""
    may_be_empty: bool = False

    def problem(self, value: Any) -> str:
        """Returns what is wrong with the value, or "" if it is valid."""
        if not isinstance(value, str):
            return "must be a string"
        if len(value) > self.longest:
            return f"must have at most {self.longest} characters"
        if not value and not self.may_be_empty:
            return "must not be empty"
        if _SURROGATE.search(value):
            return "must be valid Unicode"
        if self.pattern and not re.fullmatch(self.pattern, value):
            return f"must {self.form}, but is {excerpt(value)}"
        return ""

    def accepts(self, value: Any) -> bool:
        return not self.problem(value)

    def read(self, value: Any, path: str, findings: Findings) -> Any:
        if problem := self.problem(value):
            findings.reject(path, problem)
            return None
        return value


def one_of(*choices: str) -> Text:
    """Returns the rule of an enum."""
    return Text(256, "|".join(map(re.escape, choices)), f"be one of {', '.join(choices)}")


@dataclass(frozen=True)
class Integer:
    least: int = -_LARGEST_INTEGER - 1
    most: int = _LARGEST_INTEGER

    def read(self, value: Any, path: str, findings: Findings) -> Any:
        if type(value) is not int or value > _LARGEST_INTEGER:
            findings.reject(path, "must be a 64-bit integer")
            return None
        if value < self.least:
            findings.reject(path, f"must be at least {self.least}")
            return None
        if value > self.most:
            findings.reject(path, f"must be at most {self.most}")
            return None
        return value


class Boolean:
    def read(self, value: Any, path: str, findings: Findings) -> Any:
        if not isinstance(value, bool):
            findings.reject(path, "must be true or false")
            return None
        return value


@dataclass(frozen=True)
class Items:
    """A list. No two items may have the same `key`. An item that is invalid in any part is dropped."""

    item: Rule
    most: int
    least: int = 0
    key: Callable[[Any], Hashable] | None = None

    def read(self, value: Any, path: str, findings: Findings) -> Any:
        if not isinstance(value, list):
            findings.reject(path, "must be a list")
            return None
        if not self.least <= len(value) <= self.most:
            findings.reject(path, f"must have {self.least} to {self.most} items")
            return None
        items: dict[Hashable, Any] = {}
        for index, raw in enumerate(value):
            earlier_violations = len(findings.violations)
            item = self.item.read(raw, f"{path}[{index}]", findings)
            if len(findings.violations) > earlier_violations:
                continue
            key = self.key(item) if self.key else index
            if key in items:
                findings.reject(f"{path}[{index}]", "duplicates an earlier item")
            else:
                items[key] = item
        return list(items.values())


def set_of(item: Text, most: int, least: int = 0) -> Items:
    """Returns the rule of a list without duplicates."""
    return Items(item, most, least, key=str)


@dataclass(frozen=True)
class Entries:
    """A map whose keys the author chooses, such as labels."""

    key: Text
    value: Rule
    most: int

    def read(self, value: Any, path: str, findings: Findings) -> Any:
        if not isinstance(value, dict):
            findings.reject(path, "must be a map")
            return None
        present = {key: raw for key, raw in value.items() if raw is not None}
        if len(present) > self.most:
            findings.reject(path, f"must have at most {self.most} entries")
            return None
        entries = {}
        for key, raw in present.items():
            if problem := self.key.problem(key):
                findings.reject(path, f"has a key that {problem}")
            elif (entry := self.value.read(raw, f"{path}[{excerpt(key)}]", findings)) is not None:
                entries[key] = entry
        return entries


@dataclass(frozen=True)
class Fields:
    """An object with fixed keys.

    required  the placeholder of each required field, which takes the place of a missing or invalid value
    """

    fields: Mapping[str, Rule]
    required: Mapping[str, Any] = field(default_factory=dict)

    def read(self, value: Any, path: str, findings: Findings) -> Any:
        if not isinstance(value, dict):
            findings.reject(path, "must be an object")
            return None
        valid = {}
        for name, rule in self.fields.items():
            if value.get(name) is None:
                if name in self.required:
                    findings.reject(f"{path}.{name}", "is required")
            elif (read := rule.read(value[name], f"{path}.{name}", findings)) is not None:
                valid[name] = read
        return {**self.required, **valid}

    def with_fields(self, **fields: Rule) -> Fields:
        return replace(self, fields={**self.fields, **fields})


@dataclass(frozen=True)
class Refined:
    """A rule with further checks, like the CEL rules of a CRD. Each check returns a problem, or ""."""

    rule: Rule
    checks: Iterable[Callable[[Any, Findings], str]]

    def read(self, value: Any, path: str, findings: Findings) -> Any:
        valid = self.rule.read(value, path, findings)
        if valid is None:
            return None
        for check in self.checks:
            if problem := check(valid, findings):
                findings.reject(path, problem)
                return None
        return valid
