"""The rules that several kinds share: names, references, `spec.secret` and `spec.rotation`."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from fractions import Fraction
from typing import Any

from workflows.api.child import Child
from workflows.api.durations import DECIMAL
from workflows.api.secret import CLOUD_CONF, ENV
from workflows.api.validation.rules import (
    PLACEHOLDER,
    Entries,
    Fields,
    Findings,
    Integer,
    Refined,
    Text,
    excerpt,
    one_of,
    set_of,
)

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN = rf"{_LABEL}(\.{_LABEL})*"
_LABEL_VALUE = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_NO_SPACE = r"[^\t\n\f\r ]"

DNS_LABEL = Text(63, _LABEL, "consist of lowercase letters, digits and inner hyphens")
OBJECT_NAME = Text(253, _SUBDOMAIN, "be the name of a Kubernetes object")
KEYSTONE_NAME = Text(255, "[^,]+", "not contain a comma")
TRIMMED_NAME = Text(64, f"{_NO_SPACE}(.*{_NO_SPACE})?", "be one line without spaces at its ends")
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
            # A lockout or a teardown deletes the children that have a generation before the others. The status can
            # stand in for them, because a generation affects no other order.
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
