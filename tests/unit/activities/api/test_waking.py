"""Which children of the topology operator, mariadb-operator and External Secrets are woken."""

from datetime import timedelta

import pytest

from activities.api.steps.decision import Observed, parse_child
from activities.api.text.times import rfc3339
from activities.kinds.mariadbdatabase.removal import DATABASES, FETCHES
from activities.kinds.rabbitmqvhost.topology import SECRETS, USERS
from tests.support.things import NOW, condition

JUST_NOW = NOW - timedelta(seconds=5)
LONG_AGO = NOW - timedelta(minutes=10)


def is_woken(children, *conditions, resync=False, **meta):
    raw = {"metadata": {"name": "child", **meta}, "status": {"conditions": conditions}}
    seen = Observed(now=NOW, resync_at=NOW if resync else None)
    return bool(children.controller.wake(parse_child(children.resource, raw), seen, is_teardown=False))


@pytest.mark.parametrize("children", [USERS, DATABASES, FETCHES], ids=lambda each: each.resource.kind)
def test_controller_of_a_failing_or_terminating_child_is_prompted_to_retry_once_per_pause(children):
    failing = condition("Ready", "False", since=LONG_AGO)
    assert is_woken(children, failing)
    assert is_woken(children, deletionTimestamp=rfc3339(LONG_AGO))
    assert not is_woken(children, condition("Ready", "True", since=LONG_AGO), resync=True)
    assert not is_woken(children, condition("Ready", "False", since=JUST_NOW))
    assert not is_woken(children, failing, annotations={"c5c3.io/woken-at": rfc3339(JUST_NOW)})
    assert is_woken(children, failing, annotations={"c5c3.io/woken-at": rfc3339(JUST_NOW)}, resync=True)
    assert not is_woken(children, failing, annotations={"c5c3.io/woken-at": rfc3339(NOW)}, resync=True)


def test_no_retry_is_prompted_for_a_child_without_a_controller():
    assert not is_woken(SECRETS, deletionTimestamp=rfc3339(LONG_AGO), resync=True)
