"""A role is granted only under the order's claim, and is revoked only if no other order has it."""

import json
from dataclasses import replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import ownership_labels
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_KEYSTONE_GROUP, KORC_ROLE
from activities.api.orders.verdict import not_ready
from activities.api.specs.keystoneproject import KeystoneProjectStatus
from activities.api.specs.keystoneuser import KeystoneUserStatus
from activities.api.steps.decision import Body, WriteOperation
from activities.keystone import membership
from activities.keystone.children.ids import Grant
from activities.keystone.deletion.revocation import REVOKES
from activities.keystone.lookups import findings
from activities.keystone.lookups.findings import request_inspection
from activities.kinds.keystoneproject.manifests import imported_project
from activities.kinds.keystoneroleassignment import checks, claim, manifests, subject
from activities.kinds.keystoneroleassignment.decide import RoleRequest, decide
from activities.kinds.keystoneuser.decide import ProjectScope, project_scope
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    MARKS,
    NOT_FOUND,
    ORDER,
    OTHER_ID,
    PLANE,
    allowing,
    annotated,
    created,
    deleted,
    deleting,
    detached,
    foreign,
    found,
    imported,
    inputs,
    key,
    live,
    reporting,
    retrying,
    seen,
    succeeded,
    unreported,
    with_meta,
    with_spec,
    writes,
)
from tests.support.things import ABSENT, NOW, order, project_manifests

THEIRS = project_manifests(order("theirs"), PLANE)
MEMBER = membership.Membership("ann", KeystoneUserStatus(), THEIRS, KeystoneProjectStatus(), THEIRS)
REQUEST = RoleRequest(order=ORDER, role="member", children=CHILDREN, membership=MEMBER, duplicate=None)
ROLE = live(manifests.role(CHILDREN, "member"))
USER = with_spec(live(REQUEST.referenced_children["userID"]), managementPolicy="managed")
PROJECT = with_spec(live(REQUEST.referenced_children["projectID"]), managementPolicy="managed")
ASSIGNMENT = found(live(REQUEST.assignment), roleID=ID, userID=ID, projectID=ID)
GRANT = Grant(ID, ID, ID)
GROUP = subject.subject_of({"group": {"name": "devs"}}, PLANE)


def lease(grant: Grant = GRANT) -> Child:
    return live(claim.acquire_lease(ORDER, CHILDREN, grant, seen())[0].body)


def before_removal(*children: Child) -> RemovalDecision:
    return claim.decide_before_removal(ORDER, CHILDREN, seen(*children))


def sibling(name: str, *, role: str = "member", plane: str = "cp", is_deleted: bool = False, **status: Any) -> Body:
    meta = {"name": name, "namespace": "team-a", "uid": name, "creationTimestamp": NOW.isoformat()}
    if is_deleted:
        meta["deletionTimestamp"] = NOW.isoformat()
    spec = {"role": role, "controlPlaneRef": {"name": plane, "namespace": "openstack"}}
    return {"metadata": meta, "spec": spec, "status": status}


def test_role_is_granted_only_once_all_ids_are_known_and_claimed() -> None:
    assert writes(decide(REQUEST, seen(ROLE, USER, PROJECT, lease()))) == [(WriteOperation.APPLY, "assignment")]
    assert created(decide(REQUEST, seen(ROLE, USER, PROJECT))) == [lease()]
    assert not decide(REQUEST, seen(ROLE, unreported(USER))).writes
    assert not decide(REQUEST, seen(ROLE, unreported(USER), PROJECT)).writes


def test_role_is_not_revoked_for_a_referenced_child_that_does_not_exist() -> None:
    elsewhere = project_manifests(order("theirs", cluster="renamed"), PLANE)
    request = replace(REQUEST, membership=replace(MEMBER, user_children=elsewhere))
    decision = decide(request, seen(ROLE, USER, PROJECT, ASSIGNMENT, lease()))
    assert (decision.verdict.reason, decision.writes) == (membership.WAITING_FOR_USER, ())


def test_order_holds_one_claim_under_its_current_id() -> None:
    former = lease(GRANT._replace(role=OTHER_ID))
    assert deleted(claim.acquire_lease(ORDER, CHILDREN, GRANT, seen(former))) == [former.metadata.name]
    (renaming,) = claim.acquire_lease(ORDER, CHILDREN, GRANT, seen(with_spec(lease(), holderIdentity="former")))
    assert renaming.body == {"spec": {"holderIdentity": ORDER.workflow_id}}
    assert not claim.own_leases(CHILDREN, seen(with_meta(former, labels=MARKS.labels)))
    assert not claim.foreign_lease(CHILDREN, GRANT, seen(foreign(former)))


def test_detached_assignment_does_not_claim_its_grant_again() -> None:
    assert created(before_removal(ASSIGNMENT)) == [lease()]
    assert before_removal(detached(ASSIGNMENT)) == RemovalDecision()
    assert writes(decide(REQUEST, seen(ROLE, USER, PROJECT, detached(ASSIGNMENT)))) == [
        (WriteOperation.DELETE, "assignment")
    ]


def test_detaching_an_assignment_does_not_grant_the_role_again() -> None:
    assert "cloudCredentialsRef" in claim.detach_from_grant(CHILDREN, seen(ASSIGNMENT))[0].body["spec"]
    assert "cloudCredentialsRef" not in claim.detach_from_grant(CHILDREN, seen(deleting(ASSIGNMENT)))[0].body["spec"]


def test_former_project_is_searched_only_for_the_same_role_and_actor() -> None:
    former = GRANT._replace(project=OTHER_ID)
    assert writes(before_removal(ASSIGNMENT, lease(former))) == [(WriteOperation.PATCH, "assignment")]
    assert before_removal(ASSIGNMENT, lease()) == RemovalDecision()
    for other in (lease(former._replace(role=OTHER_ID)), lease(former._replace(actor=OTHER_ID))):
        assert deleted(before_removal(ASSIGNMENT, other)) == [other.metadata.name]


def test_removal_of_an_unclaimed_assignment_waits_for_ids_that_can_still_come() -> None:
    pending = unreported(ASSIGNMENT), unreported(ROLE), USER
    assert before_removal(*pending, PROJECT).remaining
    assert not before_removal(*pending, PROJECT, lease()).remaining
    assert not before_removal(*pending).remaining
    assert not before_removal(*pending, unreported(PROJECT, ABSENT)).remaining


def test_grant_is_left_only_to_a_live_assignment_of_the_same_grant() -> None:
    def is_shared(other: Child, own: Child = ASSIGNMENT) -> bool:
        return checks.is_shared(ORDER, CHILDREN, {"theirs"}, seen(own, other))

    other = with_meta(ASSIGNMENT, name="theirs", labels=THEIRS.marks.labels)
    elsewhere = with_meta(other, labels=ownership_labels(order("theirs", cluster="edge-1")))
    assert is_shared(other)
    for unrelated in (deleting(other), detached(other), foreign(other), elsewhere, found(other, roleID=OTHER_ID)):
        assert not is_shared(unrelated)
    assert not is_shared(other, deleting(ASSIGNMENT))
    assert not is_shared(unreported(other), unreported(ASSIGNMENT))
    siblings = [sibling("staying"), sibling("leaving", is_deleted=True)]
    assert checks.possible_sharers(inputs(role="member"), siblings) == {"staying"}


def test_foreign_import_of_another_group_does_not_revoke_the_role() -> None:
    other = imported(KORC_KEYSTONE_GROUP, "group", name="ops")
    assert subject.imports_other_subject(GROUP, CHILDREN, seen(other))
    assert not subject.imports_other_subject(GROUP, CHILDREN, seen(foreign(other)))


def test_import_of_a_group_is_repeated_once_keystone_has_lost_it() -> None:
    def repeats(*children: Child) -> list[str]:
        return deleted(subject.decide_subject(GROUP, REQUEST.assignment, CHILDREN, seen(*children)))

    domain = found(live(manifests.domain(CHILDREN, GROUP)), name="Default")
    devs = found(live(manifests.subject(CHILDREN, GROUP)), name="devs")
    failing = unreported(ASSIGNMENT, retrying("Could not find group"))
    assert repeats(reporting(domain, NOT_FOUND)) == ["domain"]
    assert repeats(domain, reporting(devs, NOT_FOUND)) == ["group"]
    assert repeats(domain, reporting(devs, succeeded(60)), failing) == ["group"]
    assert not repeats(domain, devs, failing)


def test_last_role_has_a_successor_only_in_a_live_duplicate_on_the_same_plane() -> None:
    def is_last(**successor: Any) -> bool:
        conditions = [{"type": "Ready"}, {"type": "AssignmentReady", "reason": membership.DUPLICATE_ROLE}]
        orders = [sibling("old", is_deleted=True, roleID=ID), sibling("new", conditions=conditions, **successor)]
        return membership.is_last_role("old", orders)

    assert not is_last()
    assert is_last(plane="other")
    assert is_last(role="reader")
    assert is_last(is_deleted=True)


def test_referenced_order_must_be_ready_on_the_same_plane() -> None:
    def is_usable(status: str = "True", reason: str = "", *, by_name: bool = False, **more: Any) -> bool:
        project = sibling("atlas", conditions=[{"type": "ProjectReady", "status": status, "reason": reason}], **more)
        return membership.check_reference("Ready", inputs(), "project", "atlas", [project], needs_name=by_name) is None

    assert is_usable()
    assert is_usable("False", findings.CHANGED)
    assert not is_usable("False", findings.CHANGED, by_name=True)
    assert not is_usable("False", "ProjectCollision")
    assert not is_usable(plane="other")
    assert not is_usable(is_deleted=True)


def test_claim_stays_and_nothing_is_granted_until_a_revocation_is_confirmed() -> None:
    record = annotated(imported(KORC_ROLE, "assignment-probe"), {REVOKES: json.dumps(ASSIGNMENT.spec["resource"])})
    children = ROLE, USER, PROJECT, lease(), record
    assert not before_removal(*children).writes
    assert (WriteOperation.APPLY, "assignment") not in writes(decide(REQUEST, seen(*children)))
    assert claim.current_grant(CHILDREN, seen(*children)) == REQUEST.grant(seen(ASSIGNMENT)) == GRANT


def test_holder_of_the_claim_keeps_its_role_although_a_duplicate_is_older() -> None:
    request = replace(REQUEST, duplicate=not_ready("AssignmentReady", membership.DUPLICATE_ROLE, ""))
    assert decide(request, seen(ROLE, USER, PROJECT, ASSIGNMENT, lease())).verdict.status
    assert not decide(request, seen(ROLE, USER, PROJECT, ASSIGNMENT)).verdict.status


def test_order_that_has_lost_the_claim_detaches_its_assignment_and_does_not_revoke() -> None:
    assert writes(decide(REQUEST, seen(ROLE, USER, PROJECT, ASSIGNMENT, foreign(lease())))) == [
        (WriteOperation.DETACH, "assignment")
    ]


def test_only_a_groups_role_on_an_existing_project_is_probed_and_only_once_its_claim_was_read() -> None:
    children = CHILDREN._replace(plane=allowing(allowedProjects=[{"name": "atlas", "domainName": "Default", "id": ID}]))
    of_user = replace(REQUEST, children=children)
    of_group = replace(of_user, membership=membership.SubjectMembership(GROUP, KeystoneProjectStatus(), THEIRS))
    domain = found(live(manifests.domain(CHILDREN, GROUP)), name="Default")
    joined = ROLE, live(imported_project(THEIRS, ID))
    with_group = *joined, domain, found(live(manifests.subject(CHILDREN, GROUP)), name="devs")
    assert created(decide(of_user, seen(*joined, USER))) == [lease()]
    assert not decide(of_group, seen(*with_group)).writes
    unclaimed = seen(*with_group, absent={key(lease(GRANT._replace(to_group=True)))})
    assert writes(decide(of_group, unclaimed)) == [(WriteOperation.CREATE, "assignment-existing-search-probe")]


def test_orders_for_other_group_names_share_a_grant_only_with_the_same_id() -> None:
    given = inputs(status={"groupID": ID}, role="member", group={"name": "devs"})
    for group_id in (ID, OTHER_ID):
        older = sibling("older", groupID=group_id)
        older["spec"]["group"] = {"name": "ops"}
        assert bool(checks.check_duplicate(given, [older])) is (group_id == ID)
    assert claim.current_grant(CHILDREN, seen(found(ASSIGNMENT, userID="", groupID=ID))) == GRANT._replace(
        to_group=True
    )


def duplicate_message(*older: Body) -> str:
    given = inputs(role="member", userRef={"name": "owner"})
    own = sibling(given.ref.name)
    own["metadata"]["creationTimestamp"] = "9999-01-01T00:00:00Z"
    verdict = checks.check_duplicate(given, [own, *older])
    assert verdict is not None
    return verdict.message


def test_duplicate_suggests_a_renamed_copy_unless_the_older_order_is_being_deleted() -> None:
    assert "renamed copy" in duplicate_message(sibling("older"))
    assert "delete this order" not in duplicate_message(sibling("older", is_deleted=True))


def test_only_the_next_duplicate_reports_that_it_will_grant_the_role() -> None:
    assert "then grants the role" in duplicate_message(sibling("older"))
    assert "then grants the role" not in duplicate_message(sibling("older"), sibling("second"))


def test_outdated_claim_is_released_and_a_foreign_assignment_gets_none() -> None:
    former = lease(GRANT._replace(role=OTHER_ID))
    assert deleted(decide(REQUEST, seen(ROLE, USER, PROJECT, former))) == [former.metadata.name]
    assert not decide(REQUEST, seen(ROLE, USER, PROJECT, foreign(ASSIGNMENT))).writes


def test_groups_role_is_inspected_only_if_the_order_had_lost_its_claim() -> None:
    request = replace(REQUEST, membership=membership.SubjectMembership(GROUP, KeystoneProjectStatus(), THEIRS))
    assignment = found(live(request.assignment), roleID=ID, groupID=ID, projectID=ID)
    (inspection,) = request_inspection(assignment)
    assert inspection in decide(request, seen(ROLE, PROJECT, assignment)).writes
    renamed = with_spec(lease(GRANT._replace(to_group=True)), holderIdentity="former")
    assert writes(decide(request, seen(ROLE, PROJECT, assignment, renamed))) == [
        (WriteOperation.PATCH, renamed.metadata.name)
    ]


def test_foreign_import_of_a_lost_group_is_not_deleted() -> None:
    domain = found(live(manifests.domain(CHILDREN, GROUP)), name="Default")
    devs = reporting(found(live(manifests.subject(CHILDREN, GROUP)), name="devs"), succeeded(60))
    failing = unreported(ASSIGNMENT, retrying("Could not find group"))
    for child, expected in ((devs, ["group"]), (foreign(devs), []), (deleting(devs), [])):
        assert (
            deleted(subject.decide_subject(GROUP, REQUEST.assignment, CHILDREN, seen(domain, child, failing)))
            == expected
        )


def test_unready_project_stays_in_a_users_secret_but_makes_the_delivery_unready() -> None:
    for status in ("True", "False"):
        project = sibling("atlas", projectName="atlas", conditions=[{"type": "ProjectReady", "status": status}])
        scope = project_scope(inputs(), "atlas", {"project": [project], "role": [sibling("member", roleID=ID)]})
        assert replace(scope, rejection=None) == ProjectScope("atlas")
        assert (scope.rejection is None) is (status == "True")


def test_lost_claim_is_taken_again_while_a_groups_role_is_being_revoked() -> None:
    request = replace(REQUEST, membership=membership.SubjectMembership(GROUP, KeystoneProjectStatus(), THEIRS))
    record = annotated(
        imported(KORC_ROLE, "assignment-probe"), {REVOKES: json.dumps(request.assignment["spec"]["resource"])}
    )
    state = seen(ROLE, PROJECT, live(manifests.subject(CHILDREN, GROUP)), record)
    assert created(decide(request, state)) == [lease(GRANT._replace(to_group=True))]
