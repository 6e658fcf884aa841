"""The rules of an endpoint's URL, which every user of the catalog receives."""

from __future__ import annotations

import re
from collections.abc import Sequence

from workflows.api.child import Child
from workflows.api.validation.rules import Findings, Refined, Text, excerpt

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
