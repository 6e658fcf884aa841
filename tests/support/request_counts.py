"""The exact numbers of API requests beside fake controllers. The limits on real servers are derived from them.

If a change adds a request on purpose, correct the number here and give the reason in the commit.
"""

from typing import NamedTuple


class Requests(NamedTuple):
    until_ready: int
    without_a_change: int
    until_deleted: int


EXPECTED = {
    "KeystoneProject": Requests(21, 6, 20),
    "KeystoneUser": Requests(36, 14, 28),
    "KeystoneRoleAssignment": Requests(28, 13, 35),
    "KeystoneApplicationCredential": Requests(47, 24, 43),
    "KeystoneService": Requests(77, 25, 58),
    "KeystoneCatalogEntry": Requests(46, 8, 24),
    "MariaDBDatabase": Requests(49, 14, 60),
    "RabbitMQVhost": Requests(46, 20, 45),
}
TEAM_UNTIL_READY = 172
TEAM_UNTIL_DELETED = 153
