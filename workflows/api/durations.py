"""Parses durations such as `1h30m`. Go, OpenBao and the command line differ only in their units and numbers."""

from __future__ import annotations

import re
from collections.abc import Mapping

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
