"""The rules with which a spec's model repeats the validation of its CRD."""

import re
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any, Protocol

from activities.api.children.model import Child
from activities.api.kubernetes.secret import CLOUD_CONF, ENV
from activities.api.text.times import DECIMAL

# -- building blocks ---------------------------------------------------------------------------------------------------
# The building blocks with which a spec's model repeats the rules of its CRD.
#
# A rule reads a JSON value as the API server does: it converts no types, and drops nulls and unknown keys. It returns
# only what is valid, and records a `Violation` for the rest. Unlike pydantic's parsing it never raises.
#
# Patterns must match the whole text, because Python's `$` also matches before a final newline. They avoid the
# shorthands for spaces, digits and letters, which include more characters in Python than in Go.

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


# -- URLs --------------------------------------------------------------------------------------------------------------
# The rules of an endpoint's URL, which every user of the catalog receives.

_LONGEST = 225
"""Keystone's limit."""
_TEMPLATE = r"([^%]|%%|%\((project_id|tenant_id|user_id|public_endpoint)\)s)*"
_USER = r"[-A-Za-z0-9._:~!$&'()*+,;=@]*"
_HOST = r"""[-A-Za-z0-9._:~!$&'()*+,;=\[\]<>"\x80-\U0010ffff]+"""
_HOST_AND_PORT = r"\[.+\](:[0-9]*)?|(?!\[)([^:]+|.+:[0-9]*)"


def _is_url(url: str) -> bool:
    """True if Go parses the URL and finds a host, like the CRD's `isURL`. It knows no escapes, as Keystone has none."""
    before_query = url.partition("?")[0]
    fragment = url.partition("#")[2]
    if re.search(r"[\x00-\x1f\x7f]", url) or "%" in before_query or "%" in fragment:
        return False
    user, _, host = before_query.split("/")[2].rpartition("@")
    return bool(re.fullmatch(_USER, user) and re.fullmatch(_HOST, host) and re.fullmatch(_HOST_AND_PORT, host))


def _problem(url: str) -> str:
    if len(url) > _LONGEST:
        return f"must have at most {_LONGEST} characters"
    if not re.fullmatch(_TEMPLATE, url.replace("$(", "%(")) or not _is_url(url):
        return (
            "must be an absolute http or https URL without escapes such as %20, and with no other placeholders than"
            f" $(project_id)s, $(tenant_id)s, $(user_id)s and $(public_endpoint)s, but is {excerpt(url)}"
        )
    return ""


def _check_url(url: str, findings: Findings) -> str:
    def is_registered(children: Sequence[Child]) -> bool:
        return any((child.spec.get("resource") or {}).get("url") == url for child in children)

    problem = _problem(url)
    return "" if not problem or findings.tolerates(is_registered) else problem


# CobaltCore's CRD has only the rules of this `Text`.
ENDPOINT_URL = Refined(Text(1024, r"(?s)https?://[^\t\n\f\r /].*", "be an http or https URL"), (_check_url,))


# -- shared rules ------------------------------------------------------------------------------------------------------
# The rules that several kinds share: names, references, `spec.secret` and `spec.rotation`.

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN = rf"{_LABEL}(\.{_LABEL})*"
_LABEL_VALUE = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_NO_SPACE = r"[^\t\n\f\r ]"

DNS_LABEL = Text(63, _LABEL, "consist of lowercase letters, digits and inner hyphens")
OBJECT_NAME = Text(253, _SUBDOMAIN, "be the name of a Kubernetes object")
KEYSTONE_NAME = Text(255, "[^,]+", "not contain a comma")
TRIMMED_NAME = Text(64, f"{_NO_SPACE}(.*{_NO_SPACE})?", "be one line without spaces at its ends")
PERSON_NAME = Text(255, f"{_NO_SPACE}(.*{_NO_SPACE})?", "be one line without spaces at its ends")
DELETION_POLICY = one_of("Retain", "Delete")

NO_PLANE = {"name": ""}
"""The placeholder of `controlPlaneRef`. No ControlPlane is read for it."""
PLANE_REF = Fields({"name": Text(253), "namespace": DNS_LABEL}, required=NO_PLANE)

NO_ORDER = {"name": PLACEHOLDER}
"""The placeholder of a reference to another order."""
ORDER_REF = Fields({"name": Text(63)}, required=NO_ORDER)

# -- spec.secret ----------------------------------------------------------------------------------------------------

METADATA_KEY = Text(
    317,
    f"(?![^/]{{254}})({_SUBDOMAIN}/)?{_LABEL_VALUE}",
    "be a name of at most 63 characters with an optional DNS prefix",
)
LABEL_VALUE = Text(63, f"({_LABEL_VALUE})?", "be a valid label value", may_be_empty=True)
_MOST_ANNOTATION_CHARACTERS = 8192
_RESERVED_KEY = re.compile(r"(^|\.)(c5c3|external-secrets)\.io/")


def _check_reserved_keys(entries: Mapping[str, str], _findings: Findings) -> str:
    if any(map(_RESERVED_KEY.search, entries)):
        return "must not have keys in the reserved domains c5c3.io and external-secrets.io"
    return ""


def _check_annotations_size(entries: Mapping[str, str], _findings: Findings) -> str:
    if sum(len(key) + len(value) for key, value in entries.items()) > _MOST_ANNOTATION_CHARACTERS:
        return f"must have at most {_MOST_ANNOTATION_CHARACTERS} characters in total, including the keys"
    return ""


SECRET_METADATA = Fields(
    {
        "labels": Refined(Entries(METADATA_KEY, LABEL_VALUE, most=32), (_check_reserved_keys,)),
        "annotations": Refined(
            Entries(METADATA_KEY, Text(_MOST_ANNOTATION_CHARACTERS, may_be_empty=True), most=32),
            (_check_reserved_keys, _check_annotations_size),
        ),
    }
)
CA_FILE = Text(1024, r"/[^\x00-\x1f]*", "be an absolute path without control characters")
LOGIN_SECRET = SECRET_METADATA.with_fields(
    cloudName=Text(255), formats=set_of(one_of(ENV, CLOUD_CONF), most=2), caFile=CA_FILE
)

# -- generations and spec.rotation ----------------------------------------------------------------------------------

_HIGHEST_GENERATION = 1_000_000_000


def _check_generation(generation: int, findings: Findings) -> str:
    def is_reached(children: Sequence[Child]) -> bool:
        suffixes = (re.search("-v([0-9]+)$", child.metadata.name) for child in children)
        reached = [int(suffix[1]) for suffix in suffixes if suffix]
        if children:
            # A revoke request or a teardown deletes the children that have a generation before the others. The status
            # can stand in for them, because a generation affects no other order.
            reached += [findings.status.get(name, 0) for name in ("passwordGeneration", "credentialGeneration")]
        # A scheduled rotation raises the generation above that of the spec.
        return max(reached, default=0) >= generation

    if generation <= _HIGHEST_GENERATION or findings.tolerates(is_reached):
        return ""
    return f"must be at most {_HIGHEST_GENERATION}"


GENERATION = Refined(Integer(least=1), (_check_generation,))

_MINUTE = 60 * 10**9
_HOUR = 60 * _MINUTE
_NANOSECONDS = {"ns": 1, "us": 10**3, "µs": 10**3, "μs": 10**3, "ms": 10**6, "s": 10**9, "m": _MINUTE, "h": _HOUR}
_PART = f"({DECIMAL})({'|'.join(_NANOSECONDS)})"
_DURATION = Text(64, f"[-+]?(0|({_PART})+)", "be a duration such as 720h")


def _nanoseconds(duration: str) -> int:
    """Parses a valid duration exactly as Go does, because the rules compare it with their limits."""
    total = sum(int(Fraction(number) * _NANOSECONDS[unit]) for number, unit in re.findall(_PART, duration))
    return -total if duration.startswith("-") else total


def _check_hours(duration: str, findings: Findings) -> str:
    if not 0 <= _nanoseconds(duration) < 2**63:
        return f"must be neither negative nor longer than 292 years, but is {excerpt(duration)}"
    # No child records a duration, so any child shows that an older CRD may have accepted the order.
    if re.search(r"(?<![.0-9])[0-9]{7,}(\.[0-9]*)?h", duration) and not findings.tolerates(bool):
        return "must have at most six digits of hours"
    return ""


def _check_interval(duration: str, _findings: Findings) -> str:
    interval = _nanoseconds(duration)
    if interval and not _MINUTE <= interval <= 87600 * _HOUR:
        return f"must be 0s, or between 1m and 87600h, but is {excerpt(duration)}"
    return ""


def _check_grace_period(rotation: Mapping[str, Any], _findings: Findings) -> str:
    interval = _nanoseconds(rotation.get("interval", "720h"))
    if interval and _nanoseconds(rotation.get("gracePeriod", "24h")) >= interval:
        return "must have a gracePeriod (24h by default) that is shorter than its interval"
    return ""


ROTATION = Fields({"interval": Refined(_DURATION, (_check_hours, _check_interval))})
ROTATION_WITH_GRACE = Refined(
    ROTATION.with_fields(gracePeriod=Refined(_DURATION, (_check_hours,))), (_check_grace_period,)
)
