"""The exact numbers of API requests beside fake controllers. The limits on real servers are derived from them.

If a change adds a request on purpose, correct the number here and give the reason in the commit.
"""

from typing import NamedTuple


class Requests(NamedTuple):
    until_ready: int
    without_a_change: int
    until_deleted: int


EXPECTED = {
    "KeystoneProject": Requests(21, 6, 26),
    "KeystoneUser": Requests(36, 14, 34),
    "KeystoneRoleAssignment": Requests(28, 13, 33),
    "KeystoneApplicationCredential": Requests(47, 24, 50),
    "KeystoneService": Requests(76, 24, 78),
    "KeystoneCatalogEntry": Requests(46, 8, 30),
    "MariaDBDatabase": Requests(49, 14, 62),
    "RabbitMQVhost": Requests(46, 20, 44),
}
TEAM_UNTIL_READY = 172
TEAM_UNTIL_DELETED = 168
