"""Parses and formats times and durations, and computes back-offs."""

import hashlib
import re
from collections.abc import Mapping
from datetime import UTC, datetime

# -- durations ---------------------------------------------------------------------------------------------------------
# Parses durations such as `1h30m`. Go, OpenBao and the command line differ only in their units and numbers.

DECIMAL = r"[0-9]+(?:\.[0-9]*)?|\.[0-9]+"
"""Matches `90`, `1.5` and `.5`."""


def total_seconds(text: str, units: Mapping[str, float], number: str = DECIMAL) -> float | None:
    """Returns 5400 for `1h30m`, or None unless the whole text consists of numbers with units.

    units   the seconds of each unit. List `ms` before `m`, because the first match counts
    number  the regular expression of a number
    """
    part = f"({number})({'|'.join(units)})"
    if not re.fullmatch(f"(?:{part})+", text):
        return None
    return sum(float(count) * units[unit] for count, unit in re.findall(part, text))


# -- times -------------------------------------------------------------------------------------------------------------

_COUNT = "[0-9]{1,15}"
"""Long enough for any duration. Bounded because the input is untrusted and `int` rejects thousands of digits."""
_UNITS = {"d": 86400, "h": 3600, "m": 60, "s": 1}


def parse_duration_seconds(value: object) -> int | None:
    """Parses a duration of OpenBao or External Secrets: `3600`, `"3600"` or `"48h0m0s"`. Returns None if invalid."""
    if isinstance(value, bool):
        return None
    if isinstance(value, int | float):
        return int(value)
    if not isinstance(value, str):
        return None
    if re.fullmatch(_COUNT, value):
        return int(value)
    total = total_seconds(value, _UNITS, _COUNT)
    return None if total is None else int(total)


def exponential_backoff(initial_seconds: float, times: int, max_seconds: float) -> float:
    """Returns `initial_seconds` doubled this many times, at most `max_seconds`.

    The exponent is capped against an overflow.
    """
    return min(initial_seconds * 2.0 ** min(times, 16), max_seconds)


def jitter_fraction(uid: str) -> float:
    """Returns a number from 0 to below 1 that is fixed for each uid. It serves as jitter for an object's timers."""
    return int.from_bytes(hashlib.sha256(uid.encode()).digest()[:4], "big") / 2**32


def earliest_future_time(now: datetime, *dates: datetime | None) -> datetime | None:
    """Returns the earliest of the dates that are still to come, or None."""
    return min((date for date in dates if date is not None and date > now), default=None)


def rfc3339(moment: datetime) -> str:
    """Formats the time as Kubernetes does, in UTC and whole seconds."""
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def micro_time(moment: datetime) -> str:
    """Formats the time for a Lease's `acquireTime` and `renewTime`, which require microseconds."""
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def parse_rfc3339(text: str) -> datetime | None:
    """Parses a time in RFC 3339. Returns None for any other text, including a time without a zone."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        return None
    return time if time.tzinfo else None
