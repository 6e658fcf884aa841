"""A resource counts as gone only after an empty probe and a prompt proof that Keystone answers."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_ROLE, KORC_USER
from activities.api.steps.decision import WriteOperation, reference_to
from activities.keystone import korc
from activities.keystone.children.lifecycle import decide_import, import_manifest
from activities.keystone.lookups import drift, existence
from activities.keystone.lookups.drift import DriftCheck
from activities.keystone.lookups.existence import Lookup, LookupPending, ResourceFound, ResourceGone, look_up
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    MARKS,
    NOT_FOUND,
    PLANE,
    REJECTED,
    aged,
    ago,
    annotated,
    deleted,
    deleting,
    foreign,
    imported,
    live,
    managed,
    reporting,
    retrying,
    seen,
    succeeded,
    unreported,
    without_login,
    writes,
)
from tests.support.things import ABSENT, NOW, condition

LOOKUP = Lookup(
    probes=[import_manifest(CHILDREN, KORC_USER, "probe", {"name": "ann"})],
    proof=import_manifest(CHILDREN, KORC_DOMAIN, "proof", {"name": "Default"}),
    marks=MARKS,
    message="",
)
PROBE = live(LOOKUP.probes[0])
EMPTY = unreported(PROBE, ABSENT)
PROOF = live(LOOKUP.proof)


def test_resource_is_gone_only_with_a_prompt_proof() -> None:
    assert isinstance(look_up(LOOKUP, seen(EMPTY, PROOF)), ResourceGone)
    assert isinstance(look_up(LOOKUP, seen(EMPTY, reporting(PROOF, ()))), ResourceGone)
    for proof in (deleting(PROOF), aged(PROOF, 60), unreported(PROOF), reporting(PROOF, retrying()), foreign(PROOF)):
        assert isinstance(look_up(LOOKUP, seen(EMPTY, proof)), LookupPending)


def test_probe_without_a_current_result_proves_nothing() -> None:
    for_another_name = imported(KORC_USER, "probe", name="bob")
    for probe in (deleting(EMPTY), unreported(PROBE), unreported(for_another_name, ABSENT), foreign(EMPTY)):
        assert isinstance(look_up(LOOKUP, seen(probe, PROOF)), LookupPending)


def test_probe_is_repeated_only_after_a_failure() -> None:
    assert deleted(look_up(LOOKUP, seen(EMPTY, unreported(PROOF, retrying())))) == ["probe"]
    assert deleted(look_up(LOOKUP, seen(reporting(PROBE, NOT_FOUND)))) == ["probe"]
    assert not look_up(LOOKUP, seen(EMPTY, unreported(PROOF))).writes
    assert not look_up(LOOKUP, seen(aged(unreported(PROBE), 60))).writes


def test_probes_are_repeated_only_after_the_failed_proof_has_succeeded() -> None:
    assert deleted(look_up(LOOKUP, seen(PROOF))) == ["proof"]
    failed = seen(unreported(PROOF, REJECTED))
    (retry,) = look_up(LOOKUP, replace(failed, now=failed.now + timedelta(minutes=1))).writes
    assert retry.operation is WriteOperation.UNLATCH
    assert not look_up(LOOKUP, seen(unreported(PROOF))).writes
    assert not look_up(LOOKUP, seen(deleting(PROOF))).writes


def test_result_expires() -> None:
    expiring = replace(LOOKUP, expires=True)
    assert isinstance(look_up(expiring, seen(PROBE)), ResourceFound)
    assert deleted(look_up(expiring, seen(reporting(PROBE, succeeded(60))))) == ["probe"]
    for probe in (unreported(PROBE), reporting(PROBE, NOT_FOUND), aged(reporting(PROBE, ()), 60)):
        assert not existence.is_fresh(probe, NOW)


def test_probe_with_an_outdated_credential_gets_the_current_one() -> None:
    assert writes(look_up(LOOKUP, seen(without_login(EMPTY)))) == [(WriteOperation.PATCH, "probe")]
    assert writes(look_up(LOOKUP, seen(deleting(without_login(EMPTY))))) == [(WriteOperation.PATCH, "probe")]


def test_resync_discards_only_its_own_probes_and_forces_only_a_stuck_deletion() -> None:
    probe = imported(KORC_USER, f"user{drift.SUFFIX}")
    assert drift.own_probes(CHILDREN, seen(probe)) == [probe]
    assert not drift.own_probes(CHILDREN, seen(foreign(probe)))
    assert deleted(drift.discard(probe, seen()))
    assert not drift.discard(deleting(probe), seen())
    assert drift.discard(deleting(probe), seen(now=ago(-60)))
    assert drift.discard(deleting(reporting(probe, retrying())), seen())


def test_steps_list_the_kind_that_the_proof_has() -> None:
    for over in (PLANE, PLANE.model_copy(update={"keystone_id": ID})):
        assert existence.proof_for("proof", KORC_USER, MARKS, over, over.cred_ref)["kind"] == existence.proof_kind(over)


def test_probe_is_repeated_if_its_proof_fails_after_it_has_resolved() -> None:
    assert deleted(look_up(LOOKUP, seen(EMPTY, reporting(PROOF, NOT_FOUND)))) == ["probe"]


def test_import_is_woken_only_after_a_404_or_an_overdue_refresh() -> None:
    def refreshing(seconds: float) -> Child:
        return reporting(PROBE, (condition("Progressing", "True", "Progressing", korc.REFRESHING, since=ago(seconds)),))

    for stuck in (reporting(PROBE, NOT_FOUND), refreshing(20)):
        assert writes(decide_import(LOOKUP.probes[0], MARKS, seen(stuck))) == [(WriteOperation.UNLATCH, "probe")]
    just_woken = annotated(refreshing(20), {korc.UNLATCHED_AT: NOW.isoformat()})
    for child in (reporting(PROBE, REJECTED), refreshing(1), just_woken):
        assert not decide_import(LOOKUP.probes[0], MARKS, seen(child)).writes


def test_proof_imports_a_role_if_the_keystone_is_identified() -> None:
    assert existence.proof_kind(SimpleNamespace(keystone_id="id")) == KORC_ROLE
    assert existence.proof_kind(SimpleNamespace(keystone_id="")) == KORC_DOMAIN


def test_resync_does_not_inspect_a_foreign_child() -> None:
    inquiry, child = SimpleNamespace(children=CHILDREN), managed(KORC_PROJECT, "project")
    assert DriftCheck._is_subject(inquiry, child)
    assert not DriftCheck._is_subject(inquiry, foreign(child))


def test_resync_does_not_trust_a_foreign_probe() -> None:
    probe = imported(KORC_PROJECT, "probe", name="shop")
    assert drift._wait_for_imports([reference_to(probe)], CHILDREN, seen(probe)) is None
    assert drift._wait_for_imports([reference_to(probe)], CHILDREN, seen(foreign(probe))).failure
