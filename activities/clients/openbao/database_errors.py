"""Recognises the MariaDB's faults in OpenBao's responses, so that a message begins with the system that is at fault.

OpenBao passes on the text of its SQL driver, with the same status as for a fault of its own.
"""

from __future__ import annotations

import re

from workflows.api.openbao import ONBOARDING, READ_ONLY

NO_CONNECTION = "failed to find entry for connection"

_SQL_ERROR = re.compile(r"\bError (\d+)(?: \([0-9A-Z]{5}\))?: ")
"""The prefix of a database error in OpenBao's response, with or without the SQL state."""

# The order matters, because `cause_of` returns the message of the first pattern that matches.
_CAUSES = {
    NO_CONNECTION: f"OpenBao has no connection configured for this MariaDB server: run {ONBOARDING}.",
    READ_ONLY: "The MariaDB Service points to a read-only server, as happens during a switchover or maintenance.",
    r"Error (1045|3159)\b": (
        f"MariaDB denied access to OpenBao. If its root password or TLS settings changed, rerun {ONBOARDING}."
    ),
    "x509: ": f"MariaDB's certificate was rejected by OpenBao. If its CA was renewed, rerun {ONBOARDING}.",
    "server does not support TLS": "MariaDB does not offer TLS, but spec.infrastructure.database.tls requires it.",
    _SQL_ERROR.pattern: "MariaDB returned an error to OpenBao.",
    r"(dial|read|write) tcp|(invalid|bad) connection|unexpected EOF": (
        "MariaDB is unreachable from OpenBao, or is dropping its connections."
    ),
}

SILENT = "MariaDB is probably not responding to OpenBao, since OpenBao responded to the previous request."
"""The cause if a request that runs statements has timed out."""


def sql_error_number(text: str) -> int:
    """Returns the MariaDB's error number in OpenBao's error, or 0."""
    sql_error = _SQL_ERROR.search(text)
    return int(sql_error[1]) if sql_error else 0


def cause_of(text: str) -> str:
    """Returns one or two sentences on the error of a request that runs statements. Empty for a fault of OpenBao."""
    for pattern, cause in _CAUSES.items():
        if re.search(pattern, text):
            return cause
    return ""
