"""A write keeps what an administrator has changed, and a deletion needs a recent probe."""

from __future__ import annotations

from tests.unit.workflows.guards.objects import (
    OTHER_ID,
    OUTDATED,
    aged,
    ago,
    declaring,
    deleted,
    found,
    live,
    reporting,
    seen,
    with_status,
)
from tests.unit.workflows.guards.test_adoption import DUPLICATE, INTERIM_USER, PROJECT, TAGS, decide, probed
from workflows.api.kinds import KORC_PROJECT
from workflows.keystone.provision import drift


def test_copying_tags_does_not_enable_a_project_that_korc_has_yet_to_disable() -> None:
    wanted = probed(KORC_PROJECT)
    project = reporting(declaring(PROJECT, enabled=False), OUTDATED)
    probe = found(live(wanted.probe), name="ann", enabled=True, tags=[*TAGS, "gold"])
    (copy,) = drift.check_unchanged(wanted, project, wanted.child, seen(project, probe)).writes
    assert copy.body["spec"]["resource"] == {"tags": [*TAGS, "gold"]}


def test_stale_collision_is_checked_again_before_the_new_user_is_deleted() -> None:
    refusal = tuple({**entry, "lastTransitionTime": ago(7200).isoformat()} for entry in DUPLICATE)
    user = aged(reporting(declaring(INTERIM_USER, name="ann"), refusal), 7200)
    probe = with_status(found(live(probed().probe), name="ann"), id=OTHER_ID)
    assert deleted(decide(probed(), user, probe)) == ["child"]
    assert deleted(decide(probed(), user, aged(probe, 3600))) == ["child-probe"]
