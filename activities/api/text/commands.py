"""Finds the suggested commands in a message, so that it can be wrapped or shortened without changing them.

A command quotes its values for the shell, and an administrator pastes it. So whatever shows a message keeps each
command whole, or leaves it out. A command stands in backticks, or follows a colon and ends with its clause.

A message also quotes names that a tenant has chosen, and a name can look like the start of a command. So every possible
start is followed to its own end, even inside another command. The result may cover some prose, but never only a part
of a real command.
"""

import re

CONTROL_CHARACTERS = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]+")
"""Characters that control a terminal, break a line, change the direction of text, or cannot be encoded."""
NOT_SHOWN = "[a command that is not shown, because a value in it has special whitespace or control characters]"

_QUOTED = r"""'[^']*+'|"[^"]*+\""""
_IN_BACKTICKS = rf"(?<![^\s(])`(?:{_QUOTED}|[^`])*+`"
_START = (
    r"(?:^|(?<=[:;>] )|(?<=\()|(?<=run )|(?<=then )|(?<=with ))"
    r"(?:kubectl|c5c3-orders|openstack|bao|rabbitmqctl|temporal|curl|printenv|ALTER) "
)
# Stopping at the next start keeps the search linear. That start continues the command.
_BARE = rf"{_START}(?:{_QUOTED}|(?![.,;]\s|\n| \(|\)(?:[.,; ]|$)|{_START})[^`])*+"
_COMMAND = re.compile(f"(?=({_IN_BACKTICKS}|{_BARE}))")


def command_spans(message: str) -> list[tuple[int, int]]:
    """Returns the start and the end of each command, in order. Commands that touch or overlap are merged."""
    spans: list[tuple[int, int]] = []
    for match in _COMMAND.finditer(message):
        start, end = match.span(1)
        if spans and start <= spans[-1][1]:
            spans[-1] = spans[-1][0], max(end, spans[-1][1])
        else:
            spans.append((start, end))
    return spans


def on_one_line(message: str, unshowable: re.Pattern[str] = CONTROL_CHARACTERS) -> str:
    """Replaces each match of `unshowable` with a space. A command that has a match is left out."""
    if not unshowable.search(message):
        return message.strip(" ")
    parts, position = [], 0
    for start, end in command_spans(message):
        if unshowable.search(message, start, end):
            parts += [message[position:start], NOT_SHOWN]
            position = end
    return unshowable.sub(" ", "".join([*parts, message[position:]])).strip(" ")


def shorten(message: str, limit: int, mark: str = "…") -> str:
    """Cuts the message to `limit` bytes, including `mark`, but never inside a command."""
    raw = message.encode()
    if len(raw) <= limit:
        return message
    length = len(raw[: limit - len(mark.encode())].decode(errors="ignore"))
    length = next((start for start, end in command_spans(message) if start < length < end), length)
    return message[:length] + mark
