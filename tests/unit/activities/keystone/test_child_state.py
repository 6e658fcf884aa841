"""The message for a K-ORC child that is not Available."""

import pytest

from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_USER
from activities.api.steps.decision import parse_child
from activities.keystone.children.lifecycle import state_of


@pytest.mark.parametrize(
    ("kind", "id_", "code", "names_ldap"),
    [
        (KORC_USER, "", 403, True),
        (KORC_USER, "", 500, False),
        (KORC_USER, "a1", 403, False),
        (KORC_PROJECT, "", 403, False),
    ],
)
def test_ldap_hint_appears_only_for_a_forbidden_user_creation(kind, id_, code, names_ldap):
    message = f"Expected HTTP response code [201] when accessing [POST https://keystone/v3], but got {code} instead"
    condition = {"type": "Progressing", "status": "True", "reason": "TransientError", "message": message}
    raw = {"metadata": {"name": "a", "namespace": "b"}, "status": {"id": id_, "conditions": [condition]}}
    assert ("LDAP" in state_of(parse_child(kind, raw)).message) == names_ldap
