"""Parses durations and computes back-offs."""

from __future__ import annotations

import hashlib
import re
from datetime import UTC, datetime

_COUNT = "[0-9]{1,15}"
"""Long enough for any duration. Bounded because the input is untrusted and `int` rejects thousands of digits."""
_UNITS = {"d": 86400, "h": 3600, "m": 60, "s": 1}


def seconds(value: object) -> int | None:
    """Parses seconds as OpenBao returns them (number or text), or a duration like 48h0m0s. None if invalid."""
    if isinstance(value, bool):
        return None
    if isinstance(value, int | float):
        return int(value)
    text = value if isinstance(value, str) else ""
    if re.fullmatch(_COUNT, text):
        return int(text)
    if not re.fullmatch(f"({_COUNT}[dhms])+", text):
        return None
    return sum(int(count) * _UNITS[unit] for count, unit in re.findall("([0-9]+)([dhms])", text))


def doubled(first: float, times: int, longest: float) -> float:
    """Exponential back-off up to `longest`. The exponent is capped, because days of failures would overflow it."""
    return min(first * 2.0 ** min(times, 16), longest)


def share(uid: str) -> float:
    """A number from 0 to below 1 that is fixed for each object. It spreads the times of many objects."""
    return int.from_bytes(hashlib.sha256(uid.encode()).digest()[:4], "big") / 2**32


def nearest(now: datetime, *dates: datetime | None) -> datetime | None:
    """The earliest date that is still to come."""
    return min((date for date in dates if date is not None and date > now), default=None)


def rfc3339(moment: datetime) -> str:
    """The time as Kubernetes writes it, in UTC and whole seconds."""
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parsed(text: str) -> datetime | None:
    """The time in RFC 3339; None for any other text."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        return None
    return time if time.tzinfo else None
