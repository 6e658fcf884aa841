"""Every branch of the decision for a KeystoneProject."""

import unicodedata
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision, decide_removal
from activities.api.kubernetes.kinds import KORC_PROJECT, LEASE
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.steps.decision import Decision, ObjectKey, Observed, WriteOperation, reference_to
from activities.keystone.declared import PROJECTS
from activities.keystone.korc import UNLATCHED_AT
from activities.kinds.keystoneproject import manifests
from activities.kinds.keystoneproject.decide import decide
from tests.support.decisions.proofs import once_proved
from tests.support.things import (
    ABSENT,
    AMBIGUOUS,
    AVAILABLE,
    NOW,
    REFUSED,
    SUCCESS,
    condition,
    korc,
    order,
    plane,
    probe_name,
    project_manifests,
    project_name,
    stopped,
)

PROJECT_ID = "1" * 32
URL = "https://keystone.example.com/v3"
ORDER = order()
WORKING = (condition("Progressing", "True", "Progressing", "Waiting for Domain/cp-domain-default to be ready"),)


def managed(*conditions: dict[str, Any], name: str = "billing", **more: Any) -> Child:
    return korc(*conditions, body=manifests.project(project_manifests(ORDER, plane()), name), **more)


def outdated(*conditions: dict[str, Any], **more: Any) -> Child:
    """The Project as it was written before the ControlPlane's cloud got another name."""
    old = manifests.project(project_manifests(ORDER, plane(cloudCredentialsRef={"cloudName": "x"})), "billing")
    return korc(*conditions, body=old, **more)


def probe(*conditions: dict[str, Any], name: str = "billing", **more: Any) -> Child:
    return korc(*conditions, body=manifests.probe(project_manifests(ORDER, plane()), name), **more)


def ask(
    project: Child | None = None,
    probe: Child | None = None,
    *,
    claimed_by: str | None = None,
    name: str = "billing",
    external: str = "",
    known: str = "",
    **admin: Any,
) -> Decision:
    """`known` is the id in the order's status."""
    where = plane(external=external, **admin)
    claims = {} if claimed_by is None else {manifests.claim(where, name): claimed_by}
    spec = KeystoneProjectSpec(control_plane_ref={"name": "cp"}, project_name=name)
    unclaimed = frozenset() if claims else frozenset({ObjectKey(LEASE, where.namespace, manifests.claim(where, name))})
    observed = replace(seen(project, probe, claims), ids={KORC_PROJECT: known}, absent=unclaimed)
    return decide(ORDER, spec, where, observed)


def seen(project: Child | None, probe: Child | None, claims: dict[str, str] | None = None) -> Observed:
    there = {ObjectKey.of(reference_to(each)): each for each in (project, probe) if each is not None}
    return Observed(children=there, claims=claims or {}, now=NOW)


PROJECT, PROBE = project_name(ORDER), probe_name(ORDER)
APPLY_PROBE, DROP_PROBE = (WriteOperation.CREATE, PROBE), (WriteOperation.DELETE, PROBE)
CLAIM, APPLY = (WriteOperation.CLAIM, manifests.claim(plane(), "billing")), (WriteOperation.APPLY, PROJECT)
UNLATCH, DETACH, DELETE = (
    (WriteOperation.UNLATCH, PROJECT),
    (WriteOperation.DETACH, PROJECT),
    (WriteOperation.DELETE, PROJECT),
)


def expect(
    decision: Decision, reason: str, *writes: tuple[WriteOperation, str], requeue_after: float | None = 10
) -> str:
    """Asserts the verdict, the writes and the requeue. Returns the message."""
    verdict = decision.verdict
    assert (verdict.type, verdict.status, verdict.reason) == ("ProjectReady", reason == "ProjectProvisioned", reason)
    assert tuple((write.operation, write.name) for write in decision.writes) == writes
    assert verdict.requeue_after == requeue_after
    assert verdict.message
    if not verdict.status:
        assert decision.fields == {}
    return verdict.message


# -- reserved names ---------------------------------------------------------------------------------------------

SERVICES = ("glance", "placement", "barbican", "neutron", "cinder", "nova")


@pytest.mark.parametrize("name", ["admin", *(f"service-{each}" for each in SERVICES)])
@pytest.mark.parametrize(
    "spelling",
    [
        str,
        str.upper,
        str.title,
        lambda name: unicodedata.normalize("NFC", name.replace("a", "á").replace("e", "é")),
        lambda name: unicodedata.normalize("NFD", name.replace("a", "á").replace("e", "é")),
    ],
)
def test_a_reserved_name_is_refused_in_any_spelling_and_nothing_is_created(name: str, spelling: Any) -> None:
    message = expect(ask(name=spelling(name)), "ProjectCollision", requeue_after=600)
    assert spelling(name) in message
    assert "openstack/cp" in message


@pytest.mark.parametrize(
    "name",
    ["administrator", "admin2", "service-glance2", "service-", "service", "glance", "service-keystone", "service-heat",
     "service_glance", "xservice-nova"],
)  # fmt: skip
def test_names_close_to_reserved_ones_are_served(name: str) -> None:
    expect(ask(name=name), "ProbingForCollision", APPLY_PROBE)


def test_reserved_admin_project_name_comes_from_the_planes_spec() -> None:
    expect(ask(name="SYSTEM", projectName="system"), "ProjectCollision", requeue_after=600)
    expect(ask(name="admin", projectName="system"), "ProbingForCollision", APPLY_PROBE)


def test_refusal_does_not_suggest_deleting_an_order_that_owns_the_planes_admin_project() -> None:
    """The plane may come to use a project that was ordered."""
    assert "delete this order" in expect(
        ask(name="billing", projectName="billing"), "ProjectCollision", requeue_after=600
    )
    for project in (managed(AVAILABLE, id_=PROJECT_ID), managed()):
        message = expect(ask(project, projectName="Billing"), "ProjectCollision", requeue_after=600)
        assert "delete this order" not in message
        assert "spec.korc.adminCredential" in message


# -- before the managed project exists --------------------------------------------------------------------------


def test_new_order_creates_a_probe_first() -> None:
    assert "'billing'" in expect(ask(), "ProbingForCollision", APPLY_PROBE)


def test_a_probe_without_an_answer_is_waited_for() -> None:
    message = expect(ask(probe=probe(*WORKING)), "ProbingForCollision")
    assert "Waiting for Domain/cp-domain-default to be ready" in message
    expect(ask(probe=probe()), "ProbingForCollision")


def test_a_wait_on_an_external_plane_names_its_cause() -> None:
    denied = condition("Progressing", "True", "TransientError", "Expected HTTP 200 but got 401")
    message = expect(ask(probe=probe(denied), external=URL), "AuthenticationFailed")
    assert message == f"{URL}: Expected HTTP 200 but got 401"
    expect(ask(probe=probe(denied)), "ProbingForCollision")


@pytest.mark.parametrize("conditions", [(AVAILABLE, SUCCESS), stopped(AMBIGUOUS)])
def test_existing_project_is_never_taken_over(conditions: tuple[dict[str, Any], ...]) -> None:
    message = expect(ask(probe=probe(*conditions)), "ProjectCollision")
    for part in ("'billing'", "'Default'", "never adopted", "projectName"):
        assert part in message


def test_probe_that_found_a_project_is_recreated_after_a_while() -> None:
    """An import never notices that what it found has gone since."""
    expect(ask(probe=probe(AVAILABLE, age=timedelta(minutes=1))), "ProjectCollision")
    expect(ask(probe=probe(AVAILABLE, age=timedelta(minutes=3))), "ProjectCollision", DROP_PROBE)


def test_probe_whose_project_was_deleted_is_recreated() -> None:
    """K-ORC stops retrying then, so the order would wait forever."""
    spent = probe(*stopped("resource has been deleted from OpenStack", "UnrecoverableError"), id_="p-9")
    expect(ask(probe=spent), "ProbingForCollision", DROP_PROBE)
    expect(ask(probe=probe(*stopped("bad filter"))), "ProbingForCollision")


def test_free_name_is_claimed_before_the_project_is_created() -> None:
    free = probe(*ABSENT)
    expect(ask(probe=free), "WaitingForProject", CLAIM)
    expect(ask(probe=free, claimed_by=ORDER.workflow_id), "WaitingForProject", APPLY, DROP_PROBE)


@pytest.mark.parametrize("holder", ["KeystoneProject:team-b/reporting", "KeystoneProject:team-a/reporting@edge-1", ""])
def test_a_name_that_another_order_claims_is_a_collision(holder: str) -> None:
    message = expect(ask(probe=probe(*ABSENT), claimed_by=holder), "ProjectCollision")
    assert manifests.claim(plane(), "billing") in message


def test_a_foreign_object_under_the_probes_name_is_left_alone() -> None:
    for labels in (
        {},
        {
            **manifests.probe(project_manifests(ORDER, plane()), "x")["metadata"]["labels"],
            "c5c3.io/keystoneproject-cluster": "edge-1",
        },
    ):
        message = expect(ask(probe=probe(*ABSENT, labels=labels)), "ProjectError")
        assert "was not created by this order" in message
    no_cluster = {key: value for key, value in probe().metadata.labels.items() if not key.endswith("-cluster")}
    expect(ask(probe=probe(*ABSENT, labels=no_cluster)), "ProjectError")


def test_terminating_probe_is_waited_for_and_a_probe_for_another_name_is_deleted() -> None:
    expect(ask(probe=probe(*ABSENT, deleting=True)), "ProbingForCollision")
    expect(ask(probe=probe(*ABSENT, name="other")), "ProbingForCollision", DROP_PROBE)


# -- the managed project ----------------------------------------------------------------------------------------


def test_available_project_makes_the_order_ready() -> None:
    decision = ask(managed(AVAILABLE, SUCCESS, id_=PROJECT_ID))
    assert "'billing'" in expect(decision, "ProjectProvisioned", requeue_after=None)
    assert decision.fields == {"projectID": PROJECT_ID, "projectName": "billing", "domainName": "Default"}


def test_the_domain_in_status_is_the_planes_admin_domain() -> None:
    assert ask(managed(AVAILABLE, id_=PROJECT_ID), domainName="Ops").fields["domainName"] == "Ops"


@pytest.mark.parametrize(
    "project",
    [
        managed(*WORKING),
        managed(),
        managed(AVAILABLE),
        managed(condition("Available", "True", "Success", generation=2), id_=PROJECT_ID),
        managed(condition("Progressing", "True", "TransientError", "503")),
    ],
)
def test_project_that_is_not_yet_available_is_waited_for(project: Child) -> None:
    assert project.metadata.name in expect(ask(project), "WaitingForProject")


def test_a_wait_for_the_project_on_an_external_plane_names_its_cause() -> None:
    project = managed(condition("Progressing", "True", "TransientError", "x509: unknown authority"))
    assert expect(ask(project, external=URL), "TLSVerificationFailed") == f"{URL}: x509: unknown authority"


@pytest.mark.parametrize("reason", ["InvalidConfiguration", "UnrecoverableError"])
def test_terminal_error_is_reported_with_korcs_message_and_not_classified(reason: str) -> None:
    project = managed(*stopped("Expected HTTP 201 but got 409", reason))
    assert "Expected HTTP 201 but got 409" in expect(ask(project, external=URL), "ProjectFailed")


def test_project_deleted_in_keystone_is_reported_as_failed() -> None:
    """K-ORC reports Available Unknown with UnrecoverableError, and keeps the id."""
    words = "resource has been deleted from OpenStack"
    gone = managed(
        condition("Progressing", "False", "UnrecoverableError", words),
        condition("Available", "Unknown", "UnrecoverableError", words),
        id_=PROJECT_ID,
    )
    assert words in expect(ask(gone), "ProjectFailed", APPLY_PROBE)
    assert words in expect(ask(gone, by_id(*GONE)), "ProjectFailed")


def test_a_foreign_project_object_is_left_alone() -> None:
    message = expect(
        ask(managed(AVAILABLE, id_=PROJECT_ID, labels={"c5c3.io/keystoneproject-name": "reporting"})), "ProjectError"
    )
    assert "was not created by this order" in message


def test_a_project_being_deleted_is_waited_for() -> None:
    expect(ask(managed(AVAILABLE, id_=PROJECT_ID, deleting=True)), "WaitingForProject")


def by_id(*conditions: dict[str, Any], of: str = PROJECT_ID, **more: Any) -> Child:
    """An import that asks whether a resource still exists."""
    body = manifests.probe(project_manifests(ORDER, plane()), "billing")
    return korc(*conditions, body={**body, "spec": {**body["spec"], "import": {"id": of}}}, **more)


GONE = stopped("referenced resource does not exist in OpenStack", "UnrecoverableError")


def test_outdated_project_is_updated_only_after_a_probe_confirms_that_it_exists() -> None:
    """Some versions of K-ORC look for the name again if the resource is gone, and any change wakes them."""
    stale = outdated(AVAILABLE, id_=PROJECT_ID)
    decision = ask(stale, known=PROJECT_ID)
    expect(decision, "WaitingForProject", APPLY_PROBE)
    assert decision.writes[0].body["spec"]["import"] == {"id": PROJECT_ID}
    expect(ask(stale, by_id(*WORKING), known=PROJECT_ID), "WaitingForProject")
    expect(ask(stale, by_id(AVAILABLE, id_=PROJECT_ID), known=PROJECT_ID), "WaitingForProject", APPLY)
    expect(
        ask(stale, by_id(AVAILABLE, id_=PROJECT_ID, age=timedelta(minutes=3)), known=PROJECT_ID),
        "WaitingForProject",
        DROP_PROBE,
    )
    expect(ask(stale, by_id(AVAILABLE, id_="p-0", of="p-0"), known=PROJECT_ID), "WaitingForProject", DROP_PROBE)
    message = expect(ask(stale, by_id(*GONE), known=PROJECT_ID), "ProjectFailed")
    for part in ("'billing'", "no longer exists in Keystone", PROJECT_ID, "create it again"):
        assert part in message
    expect(ask(stale, by_id(*GONE, age=timedelta(minutes=3)), known=PROJECT_ID), "ProjectFailed", DROP_PROBE)
    fetched = condition("Available", "True", "Success", since=NOW - timedelta(seconds=5))
    expect(ask(outdated(fetched, id_=PROJECT_ID), known=PROJECT_ID), "WaitingForProject", APPLY_PROBE)


def test_project_with_an_id_too_long_for_an_import_is_probed_by_name() -> None:
    long = "f" * 64
    stale = outdated(AVAILABLE, id_=long)
    (asked,) = ask(stale, known=long).writes
    assert asked.body["spec"] == manifests.probe(project_manifests(ORDER, plane()), "billing")["spec"]
    expect(ask(stale, probe(AVAILABLE, id_=long), known=long), "WaitingForProject", APPLY)
    expect(ask(stale, probe(AVAILABLE, id_="p-2"), known=long), "ProjectFailed")
    expect(ask(stale, probe(*ABSENT), known=long), "ProjectFailed")


def test_fields_added_by_korc_or_people_cause_no_write() -> None:
    body = manifests.project(project_manifests(ORDER, plane()), "billing")
    body["metadata"]["labels"]["team"] = "x"
    body["spec"]["managedOptions"] = {"onDelete": "delete"}
    body["spec"]["resource"]["description"] = "mine"
    expect(ask(korc(AVAILABLE, id_=PROJECT_ID, body=body)), "ProjectProvisioned", requeue_after=None)


# -- a latched connection failure -------------------------------------------------------------------------------

LATCHED_AT = NOW - timedelta(minutes=3)
LATCHED = stopped(REFUSED, since=LATCHED_AT)


def just_cleared() -> dict[str, str]:
    return {UNLATCHED_AT: (NOW - timedelta(seconds=5)).isoformat()}


def test_terminal_korc_error_with_an_id_is_cleared_after_a_pause_if_the_project_still_exists() -> None:
    expect(ask(managed(*LATCHED, id_=PROJECT_ID)), "WaitingForProject", APPLY_PROBE)
    assert REFUSED in expect(
        ask(managed(*LATCHED, id_=PROJECT_ID), by_id(AVAILABLE, id_=PROJECT_ID)), "ProjectFailed", UNLATCH
    )
    expect(ask(managed(*LATCHED, id_=PROJECT_ID), by_id(*GONE)), "ProjectFailed")
    expect(ask(managed(*LATCHED, id_=PROJECT_ID, annotations=just_cleared())), "ProjectFailed")


def test_terminal_korc_error_is_cleared_after_a_transport_failure_but_not_a_keystone_refusal() -> None:
    for words in ("Expected HTTP 201 but got 409", "Expected HTTP 201 but got 501"):
        expect(ask(managed(*stopped(words), id_=PROJECT_ID)), "ProjectFailed")
    for words in (f"{REFUSED} x509", f"{REFUSED} 401", "Unable to re-authenticate: Expected HTTP 201 but got 401"):
        expect(
            ask(managed(*stopped(words), id_=PROJECT_ID), by_id(AVAILABLE, id_=PROJECT_ID)), "ProjectFailed", UNLATCH
        )


def test_terminal_korc_error_on_an_external_plane_keeps_its_specific_reason() -> None:
    for note in ({}, just_cleared()):
        latched = managed(*LATCHED, id_=PROJECT_ID, annotations=note)
        assert (
            expect(
                ask(latched, by_id(AVAILABLE, id_=PROJECT_ID), external=URL),
                "EndpointUnreachable",
                *([] if note else [UNLATCH]),
            )
            == f"{URL}: {REFUSED}"
        )


def test_terminal_korc_error_without_an_id_is_cleared_only_after_a_newer_probe() -> None:
    latched = managed(*LATCHED)
    expect(ask(latched), "WaitingForProject", APPLY_PROBE)
    expect(ask(latched, probe(*WORKING)), "WaitingForProject")
    expect(ask(latched, probe(*ABSENT, deleting=True)), "WaitingForProject")
    expect(ask(latched, probe(*ABSENT, age=timedelta(minutes=4))), "WaitingForProject", DROP_PROBE)
    expect(ask(latched, probe(*ABSENT, age=timedelta(minutes=2))), "ProjectFailed", UNLATCH)
    expect(ask(latched, probe(AVAILABLE, age=timedelta(minutes=2))), "ProjectCollision")
    expect(ask(managed(*LATCHED, annotations=just_cleared())), "ProjectFailed")


def test_probe_for_another_name_does_not_clear_a_terminal_korc_error() -> None:
    """The probe has the right object name, but is left from before the order's name was edited."""
    other = probe(*ABSENT, name="older", age=timedelta(minutes=2))
    expect(ask(managed(*LATCHED), other), "WaitingForProject", DROP_PROBE)
    expect(ask(managed(*LATCHED), probe(*ABSENT, name="older", deleting=True)), "WaitingForProject")


def test_update_of_a_project_with_a_terminal_korc_error_waits_for_a_fresh_probe() -> None:
    """A new generation wakes K-ORC just as a clearing does."""
    old = manifests.project(project_manifests(ORDER, plane(cloudCredentialsRef={"cloudName": "x"})), "billing")
    for words in (REFUSED, "Expected HTTP 201 but got 409"):
        other = korc(*stopped(words, since=LATCHED_AT), body=old)
        expect(ask(other), "WaitingForProject", APPLY_PROBE)
        expect(ask(other, probe(*ABSENT, age=timedelta(minutes=2))), "WaitingForProject", APPLY)
        expect(ask(other, probe(AVAILABLE, age=timedelta(minutes=2))), "ProjectCollision")


@pytest.mark.parametrize("id_", ["", PROJECT_ID])
def test_an_earlier_orders_project_of_another_name_is_refused(id_: str) -> None:
    for known in ("", id_):
        assert "'older'" in expect(ask(managed(*LATCHED, id_=id_, name="older"), known=known), "ProjectError")


def test_foreign_probe_is_neither_trusted_nor_deleted() -> None:
    for age in (2, 4):
        theirs = probe(*ABSENT, age=timedelta(minutes=age), labels={})
        message = expect(ask(managed(*LATCHED), theirs), "ProjectError")
        assert theirs.metadata.name in message


# -- removal ----------------------------------------------------------------------------------------------------

MARKS = manifests.marks(ORDER)


def removal(project: Child | None = None, probe: Child | None = None, *, gone: bool = False) -> RemovalDecision:
    over = None if gone else plane()
    return once_proved(lambda now: decide_removal((PROJECTS,), MARKS, over, now), seen(project, probe))


def does(removing: RemovalDecision) -> tuple[tuple[WriteOperation, str], ...]:
    return tuple((write.operation, write.name) for write in removing.writes)


DETACHED = {**manifests.project(project_manifests(ORDER, plane()), "billing")}
DETACHED["spec"] = {**DETACHED["spec"], "managedOptions": {"onDelete": "detach"}}


@pytest.mark.parametrize(
    "project",
    [
        managed(AVAILABLE, id_=PROJECT_ID),
        managed(*LATCHED, id_=PROJECT_ID),
        managed(*LATCHED, finalizers=()),
        managed(*LATCHED, finalizers=("example.org/hold",)),
        korc(*LATCHED, body=DETACHED),
    ],
)
@pytest.mark.parametrize("gone", [False, True])
def test_project_that_is_safe_to_delete_is_deleted_before_its_probe(project: Child, gone: bool) -> None:
    assert does(removal(project, gone=gone)) == (DELETE,)
    assert does(removal(project, probe(*ABSENT), gone=gone)) == (DELETE, DROP_PROBE)


def test_deletion_begins_with_a_probe_that_checks_whether_keystone_answers() -> None:
    found = decide_removal((PROJECTS,), MARKS, plane(), seen(managed(AVAILABLE, id_=PROJECT_ID), None))
    assert does(found) == ((WriteOperation.APPLY, f"{PROJECT}-deleted-probe"),)


def test_removal_waits_for_a_terminating_child_and_ends_when_none_is_left() -> None:
    going = removal(managed(*LATCHED, deleting=True))
    assert (does(going), len(going.remaining), going.linger) == ((), 1, True)
    assert removal() == RemovalDecision()


def test_terminating_child_gets_the_planes_current_credentials_reference() -> None:
    """K-ORC logs in to release any object, so an outdated cloud name would block the deletion."""
    old, ref = plane(cloudCredentialsRef={"cloudName": "old"}), {"cloudName": "admin"}
    project = korc(
        AVAILABLE, body=manifests.project(project_manifests(ORDER, old), "billing"), id_=PROJECT_ID, deleting=True
    )
    asked = korc(*ABSENT, body=manifests.probe(project_manifests(ORDER, old), "billing"), deleting=True)
    for found in (
        ask(project),
        ask(probe=asked),
        ask(managed(*LATCHED), asked),
        removal(project),
        removal(None, asked),
    ):
        (change,) = found.writes
        of = asked if change.name == PROBE else project
        assert change.operation is WriteOperation.PATCH
        assert change.body == {"spec": {"cloudCredentialsRef": {**of.spec["cloudCredentialsRef"], **ref}}}
    assert does(removal(project, gone=True)) == (), "there is nothing to log in with"


def test_a_foreign_object_is_not_removed() -> None:
    for project in (
        managed(AVAILABLE, labels={}),
        korc(AVAILABLE, body={**DETACHED, "metadata": {**DETACHED["metadata"], "name": "another"}}),
    ):
        assert removal(project) == RemovalDecision()


def test_project_that_never_reached_keystone_is_detached() -> None:
    assert does(removal(managed(*WORKING))) == (DETACH,)


def test_without_a_plane_a_project_without_an_id_is_detached_without_waiting() -> None:
    found = removal(managed(*LATCHED), gone=True)
    assert (does(found), found.linger) == ((DETACH,), False)


def test_removal_waits_briefly_for_a_project_that_korc_is_creating() -> None:
    creating = condition("Progressing", "True", "Progressing", "creating")
    for conditions in ((), (creating,)):
        found = removal(managed(*conditions, age=timedelta(seconds=5)))
        assert (does(found), len(found.remaining)) == ((), 1)
        assert does(removal(managed(*conditions, age=timedelta(seconds=31)))) == (APPLY_PROBE,)


TRANSIENT = (condition("Progressing", "True", "TransientError", "503", since=LATCHED_AT),)


@pytest.mark.parametrize("conditions", [LATCHED, stopped("409", since=LATCHED_AT), TRANSIENT])
def test_probe_decides_whether_a_project_without_an_id_is_deleted_or_detached(
    conditions: tuple[dict[str, Any], ...],
) -> None:
    project = managed(*conditions, age=timedelta(seconds=5))
    assert does(removal(project)) == (APPLY_PROBE,)
    (asked,) = removal(project).writes
    assert asked.body["spec"] == manifests.probe(project_manifests(ORDER, plane()), "billing")["spec"]
    for unknown in (probe(*WORKING), probe(*ABSENT, deleting=True)):
        assert does(removal(project, unknown)) == ()
        assert removal(project, unknown).remaining
    assert does(removal(project, probe(*ABSENT, age=timedelta(minutes=4)))) == (DROP_PROBE,)
    assert does(removal(project, probe(*ABSENT, age=timedelta(minutes=2)))) == (DELETE, DROP_PROBE)
    strangers = removal(project, probe(AVAILABLE, age=timedelta(minutes=2)))
    assert does(strangers) == (DETACH,)
    assert "will be kept" in strangers.remaining[0]
    (write,) = strangers.writes
    nobodys = write.body["spec"]["cloudCredentialsRef"]
    assert nobodys != plane().managed_cred_ref, "K-ORC, which any write wakes, must not find the stranger's"
    going = korc(*LATCHED, body={**DETACHED, "spec": {**DETACHED["spec"], **write.body["spec"]}}, deleting=True)
    (change,) = removal(going).writes
    assert change.body == {"spec": {"cloudCredentialsRef": plane().managed_cred_ref}}, "to let go of it"


@pytest.mark.row("S29")
def test_probe_for_another_name_does_not_permit_deleting_a_project_without_an_id() -> None:
    project = managed(*LATCHED)
    for left in (probe(*ABSENT, name="older"), probe(AVAILABLE, name="older"), probe(*WORKING, name="older")):
        assert does(removal(project, left)) == (DROP_PROBE,)
        assert removal(project, left).remaining
    assert does(removal(project, probe(*ABSENT, name="older", deleting=True))) == ()
