"""The exact numbers of API requests beside fake controllers. The limits on real servers are derived from them.

If a change adds a request on purpose, correct the number here and give the reason in the commit.
"""

from __future__ import annotations

from typing import NamedTuple


class Requests(NamedTuple):
    until_ready: int
    without_a_change: int
    until_deleted: int


EXPECTED = {
    "KeystoneProject": Requests(20, 6, 19),
    "KeystoneUser": Requests(35, 14, 27),
    "KeystoneRoleAssignment": Requests(28, 13, 29),
    "KeystoneApplicationCredential": Requests(46, 24, 47),
    "KeystoneService": Requests(75, 24, 47),
    "KeystoneCatalogEntry": Requests(45, 8, 21),
    "MariaDBDatabase": Requests(48, 14, 61),
    "RabbitMQVhost": Requests(45, 20, 43),
}
TEAM_UNTIL_READY = 154
TEAM_UNTIL_DELETED = 147
