"""Lets a client read its own writes on an OpenBao with standby nodes.

A standby forwards writes to the active node, but answers reads from its own copy, which lags. From version 2.7 on, the
response to a write has the storage's index. A standby that has not reached a request's index forwards that request too.
"""

from __future__ import annotations

import requests

_INDEX = "X-Vault-Index"


def read_own_writes(session: requests.Session) -> None:
    """Sends the index of the session's latest write with each of its later requests."""

    def remember_index(response: requests.Response, **_options: object) -> None:
        if index := response.headers.get(_INDEX):
            session.headers.update({_INDEX: index, "X-Vault-Inconsistent": "forward-active-node"})

    session.hooks["response"].append(remember_index)
