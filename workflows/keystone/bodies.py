"""Replaces the response body that K-ORC quotes in a message by its text. Keystone sends JSON, and a proxy HTML."""

from __future__ import annotations

import html
import json
import re

_BODY = re.compile(r"but got \d{3} instead:\s*")
_TITLE = re.compile(r"<title>([^<]*)</title>", re.IGNORECASE)
_TAG = re.compile(r"<[^<>]*>")


def readable(message: str) -> str:
    """A message without a body, or with one of another form, stays as it is."""
    found = _BODY.search(message)
    if found is None:
        return message
    before, body = message[: found.end()], message[found.end() :]
    if body.startswith("<"):
        return before + _of_page(body)
    try:
        answer, end = json.JSONDecoder().raw_decode(body)
        error = answer["error"]
        text = ": ".join(error[key] for key in ("title", "message") if error.get(key))
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return message
    return before + text + body[end:].rstrip() if text else message


def _of_page(page: str) -> str:
    title = _TITLE.search(page)
    return " ".join(html.unescape(title[1] if title else _TAG.sub(" ", page)).split())
