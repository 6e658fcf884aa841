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
    "KeystoneProject": Requests(21, 6, 25),
    "KeystoneUser": Requests(36, 14, 33),
    "KeystoneRoleAssignment": Requests(29, 13, 31),
    "KeystoneApplicationCredential": Requests(47, 24, 49),
    "KeystoneService": Requests(76, 24, 75),
    "KeystoneCatalogEntry": Requests(46, 8, 29),
    "MariaDBDatabase": Requests(49, 14, 61),
    "RabbitMQVhost": Requests(46, 20, 43),
}
TEAM_UNTIL_READY = 160
TEAM_UNTIL_DELETED = 163
