"""Makes the HTTP response bodies that K-ORC quotes in its status readable.

Keystone sends JSON, and a proxy in front of it HTML. This runs when a child is read, because a finished message may
have a suggested command, which must not change.
"""

import html
import json
import re

from activities.api.text.commands import CONTROL_CHARACTERS

_BEFORE_BODY = re.compile(r"(but got \d{3} instead:\s*)")
_END_OF_PAGE = re.compile(r"</html>\s*", re.IGNORECASE)
_TITLE = re.compile(r"<title>([^<]*)</title>", re.IGNORECASE)
_TAG = re.compile(r"<[^<>]*>")


def simplify_bodies(message: str) -> str:
    """Returns the message with each quoted JSON error or HTML page replaced by its text. Other bodies stay."""
    parts = _BEFORE_BODY.split(message)
    # The split returns [text, separator, body, separator, body, ...], so the bodies are at even indexes from 2.
    for number in range(2, len(parts), 2):
        body = parts[number]
        text = _html_page_text(body) if body.startswith("<") else _json_error_text(body)
        parts[number] = CONTROL_CHARACTERS.sub(" ", text)
    return "".join(parts)


def _json_error_text(body: str) -> str:
    try:
        answer, end = json.JSONDecoder().raw_decode(body)
        error = answer["error"]
        text = ": ".join(error[key] for key in ("title", "message") if error.get(key))
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return body
    return text + body[end:].lstrip("\n") if text else body


def _html_page_text(body: str) -> str:
    page, *after = _END_OF_PAGE.split(body, maxsplit=1)
    title = _TITLE.search(page)
    text = " ".join(html.unescape(title[1] if title else _TAG.sub(" ", page)).split())
    return " ".join(filter(None, (text, *after)))
