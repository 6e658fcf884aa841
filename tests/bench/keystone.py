"""Counts Keystone's requests from its access log. They all come from K-ORC, or from the stand-in for its roles."""

import re
import statistics
from collections import Counter

from deploy.local.processes import log_path
from tests.bench.table import Row

LOGIN = "POST auth/tokens"
_REQUEST = re.compile(r'"([A-Z]+) /v3/?([^ ?]*)\S* HTTP/')
_ID = re.compile("/([0-9a-f]{32}|default)")


def mark(stack):
    return log_path(stack, "keystone").stat().st_size


def requests_since(stack, position):
    """Returns the counts by method and path, such as `GET users` for a search and `GET users/ID` for a read."""
    with log_path(stack, "keystone").open(errors="replace") as log:
        log.seek(position)
        requests = _REQUEST.findall(log.read())
    return dict(Counter(f"{method} {_ID.sub('/ID', path)}" for method, path in requests))


def rows(baseline, measured, orders):
    """Compares two lists of rounds. Each round is a result of `requests_since` for this many orders."""

    def row(title, count):
        before, after = (round(statistics.median(map(count, rounds)) / orders, 1) for rounds in (baseline, measured))
        return Row.counted(title, after, baseline=before)

    return [
        row("  Keystone's requests per order", lambda requests: sum(requests.values())),
        row("    logins among them", lambda requests: requests.get(LOGIN, 0)),
    ]
