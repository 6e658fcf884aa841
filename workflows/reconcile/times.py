"""Lengths of time: as other programs write them, to be compared as what they are, and of pauses."""

from __future__ import annotations

import re

_COUNT = "[0-9]{1,15}"
"""More digits than any time has. Python refuses to read thousands of them, and anybody may write them."""
_UNITS = {"d": 86400, "h": 3600, "m": 60, "s": 1}


def seconds(value: object) -> int | None:
    """As a number or text of seconds, as OpenBao prints them, or as a duration like 48h0m0s; None if it is neither."""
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
    """A pause that doubles up to the longest. After days of trouble the power alone would be too large for a float."""
    return min(first * 2.0 ** min(times, 16), longest)
