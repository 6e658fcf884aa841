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
    "KeystoneProject": Requests(19, 6, 19),
    "KeystoneUser": Requests(34, 14, 27),
    "KeystoneRoleAssignment": Requests(27, 13, 29),
    "KeystoneApplicationCredential": Requests(45, 24, 47),
    "KeystoneService": Requests(74, 24, 47),
    "KeystoneCatalogEntry": Requests(44, 8, 21),
    "MariaDBDatabase": Requests(47, 14, 64),
    "RabbitMQVhost": Requests(44, 20, 43),
}
TEAM_UNTIL_READY = 148
TEAM_UNTIL_DELETED = 147
