"""Recognises the MariaDB's faults in OpenBao's responses, so that a message begins with the system that is at fault.

OpenBao passes on the text of its SQL driver, with the same status as for a fault of its own.
"""

from __future__ import annotations

import re

from workflows.api.openbao import ONBOARDING, READ_ONLY

NO_CONNECTION = "failed to find entry for connection"

_SQL_ERROR = re.compile(r"\bError (\d+)(?: \([0-9A-Z]{5}\))?: ")
"""The prefix of a database error in OpenBao's response, with or without the SQL state."""

# The first pattern that matches counts.
_CAUSES = {
    NO_CONNECTION: f"OpenBao has no connection to this server of the MariaDB: run {ONBOARDING}.",
    READ_ONLY: "The MariaDB's Service leads to a read-only server, as during a switchover or a maintenance.",
    r"Error (1045|3159)\b": (
        f"The MariaDB refuses OpenBao's login. After a change of its root password or TLS, repeat {ONBOARDING}."
    ),
    "x509: ": f"The MariaDB's certificate is not accepted by OpenBao. After a renewal of its CA, repeat {ONBOARDING}.",
    "server does not support TLS": "The MariaDB offers no TLS, which spec.infrastructure.database.tls demands.",
    _SQL_ERROR.pattern: "The MariaDB has returned an error to OpenBao.",
    r"(dial|read|write) tcp|(invalid|bad) connection|unexpected EOF": (
        "The MariaDB cannot be reached by OpenBao, or drops its connections."
    ),
}

SILENT = "The MariaDB probably does not answer OpenBao, which has answered the request before."
"""The cause if a request that runs statements has timed out."""


def number_in(text: str) -> int:
    """Returns the MariaDB's error number in OpenBao's error, or 0."""
    sql_error = _SQL_ERROR.search(text)
    return int(sql_error[1]) if sql_error else 0


def cause_of(text: str) -> str:
    """Returns one or two sentences on the error of a request that runs statements. Empty for a fault of OpenBao."""
    for pattern, cause in _CAUSES.items():
        if re.search(pattern, text):
            return cause
    return ""
