"""A malformed field of a status does not hide the others, so it cannot block a teardown."""

import pytest

from activities.api.kubernetes.kinds import KORC_USER
from activities.api.specs.mariadbdatabase import MariaDBDatabaseStatus
from activities.kinds.keystoneuser.kind import KIND


@pytest.mark.parametrize("time", ["soon", "0000-01-01T00:00:00Z", "0001-01-01T00:00:00+01:00"])
def test_user_id_is_read_although_a_time_is_malformed(time: str) -> None:
    assert KIND.identity.ids({"userID": "u", "nextPasswordRotation": time}) == {KORC_USER: "u"}


def test_null_or_malformed_field_counts_as_unset() -> None:
    status = MariaDBDatabaseStatus.read({"roleName": "role", "databaseName": None, "port": "many"})
    assert status == MariaDBDatabaseStatus(role_name="role")
