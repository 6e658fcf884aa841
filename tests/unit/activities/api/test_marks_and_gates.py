"""Which objects count as an order's own, and which orders and ControlPlanes may be reconciled."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from activities.api.children import ownership
from activities.api.children.naming import CLAIMS, FIELD_MANAGER, GRANT, order_from_labels
from activities.api.children.ownership import includes
from activities.api.children.removal import SWEPT_WITH, decide_removal
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_USER, PUSH_SECRET, SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ControlPlane
from activities.api.revoke import owners, request
from activities.api.specs.credentialrotation import CredentialRotationSpec, CredentialRotationStatus
from activities.api.steps.decision import Body, ObjectKey, WriteOperation
from activities.delivery import backup, external_secrets
from activities.delivery.secret import DesiredSecret, decide_secret
from activities.keystone import declared, korc
from activities.keystone.children import ids
from activities.kinds.controlplane import eligibility
from activities.kinds.credentialrotation import decide as rotation
from activities.kinds.keystoneuser import manifests as user
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    MARKS,
    NOT_FOUND,
    ORDER,
    PLANE,
    ago,
    annotated,
    created,
    deleted,
    deleting,
    foreign,
    imported,
    inputs,
    live,
    managed,
    reporting,
    secret,
    seen,
    synced,
    unreported,
    with_data,
    with_meta,
    with_spec,
    with_status,
    writes,
)
from tests.support.registry import REGISTRY
from tests.support.things import NOW, condition, plane

REVOKE_REQUEST = request.RevokeRequest(plane_namespace="openstack", namespace="team-a", since=NOW, requested=NOW)
PUSH = with_spec(synced(CHILDREN.child(PUSH_SECRET, "backup")), deletionPolicy="Delete")


def test_marks_without_labels_or_an_owner_match_nothing() -> None:
    assert not MARKS.owns_delivered_secret(Meta(name="any"))
    assert not MARKS.controls(Meta(name="any", owner_references=({"controller": True, "uid": ""},)))
    assert replace(MARKS, unprefixed_children=((SECRET, "any"),)).owns(Meta(name="any", labels=MARKS.labels))


@pytest.mark.parametrize("missing", MARKS.labels)
def test_incomplete_labels_name_no_order(missing: str) -> None:
    assert (
        order_from_labels(ORDER.kind, {label: value for label, value in MARKS.labels.items() if label != missing})
        is None
    )


def test_secret_outside_the_planes_namespace_is_no_generation() -> None:
    password = secret("password-v1")
    assert CHILDREN.generations(SECRET, "password-v", seen(password))
    assert not CHILDREN.generations(SECRET, "password-v", seen(with_meta(password, namespace="team-a")))


def test_annotation_does_not_sweep_an_object_of_another_api_group() -> None:
    assert not decide_removal(
        (declared.USERS,), MARKS, PLANE, seen(annotated(secret("any"), {SWEPT_WITH: "User"}))
    ).remaining


def test_only_a_current_success_of_korc_counts() -> None:
    child = managed(KORC_USER, "user")
    unavailable = reporting(child, (condition("Available", "False", since=NOW),))
    assert not korc.is_up_to_date(unavailable)
    assert not korc.is_available(unavailable)
    assert not korc.was_just_fetched(unavailable, NOW)
    assert not korc.was_just_fetched(unreported(child), NOW)
    by_id = with_spec(child, **{"import": {"id": ID}})
    assert (
        korc.read_probe(unreported(by_id)) is korc.read_probe(reporting(by_id, NOT_FOUND)) is korc.ImportResult.PENDING
    )


def test_only_the_orders_own_push_secret_is_given_up() -> None:
    assert external_secrets.overdue_pushes(MARKS, seen(deleting(PUSH)), timedelta())
    assert not external_secrets.overdue_pushes(MARKS, seen(foreign(deleting(PUSH))), timedelta())


def test_backup_is_deleted_with_its_push_secret_unless_the_store_was_released() -> None:
    keeping = with_spec(PUSH, deletionPolicy="None")
    assert external_secrets.unblock_store_deletion(PUSH)
    assert (
        external_secrets.unblock_store_deletion(deleting(PUSH))
        == external_secrets.unblock_store_deletion(keeping)
        == ()
    )
    assert not external_secrets.is_released(keeping)
    released = seen(annotated(keeping, {external_secrets.RELEASED: "true"}))
    assert not deleted(decide_removal((external_secrets.BACKUPS,), MARKS, PLANE, released))
    assert deleted(decide_removal((external_secrets.BACKUPS,), MARKS, None, released))


def test_credential_is_delivered_only_from_the_orders_own_source_and_after_its_backup() -> None:
    content = dict.fromkeys(user.LAYOUT.keys, "x")
    delivery = backup.Delivery(layout=user.LAYOUT, inputs=inputs(), children=CHILDREN, content=content, deadline=ago(1))
    source = with_data(live(delivery.source_secret), content)
    assert not backup.decide_delivery(delivery, seen(foreign(source))).writes
    assert not backup.decide_delivery(delivery, seen(deleting(source))).writes
    (push,) = backup.decide_delivery(delivery, seen(source)).writes
    for status, expected in (("True", [ObjectKey.of(delivery.delivered_secret)]), ("False", [])):
        pushed = with_status(synced(push.body, status), synced_resource_version="2")
        assert [write.key for write in backup.decide_delivery(delivery, seen(source, pushed)).writes] == expected


def test_claim_of_a_user_order_does_not_depend_on_its_status() -> None:
    assert user.reported_claim(ORDER, inputs(status={"userID": ID}).order, PLANE)
    assert user.reported_claim(ORDER, inputs().order, PLANE) == user.claim(PLANE, ORDER.name)


def test_revoke_applies_to_its_namespace_until_this_request_is_undone() -> None:
    def with_report(requested: datetime) -> request.RevokeRequest:
        lease = REVOKE_REQUEST.lease()
        lease["metadata"]["annotations"][request.REPORT] = request.RevokeReport(
            requested=requested, phase="Restored", entered=NOW
        ).text
        return request.RevokeRequest.from_lease(lease)

    assert with_report(ago(60)).revokes("openstack", "team-a", "")
    assert not with_report(NOW).revokes("openstack", "team-a", "")
    assert not REVOKE_REQUEST.revokes("openstack", "team-b", "")
    assert REVOKE_REQUEST.model_copy(update={"projects": {"KeystoneProject/atlas/1"}}).covers_projects


def test_revoke_finds_orders_by_their_children_and_follows_a_renamed_cluster() -> None:
    def names(*claims: Body) -> list[str]:
        return [
            ref.name
            for ref in owners.owners(REGISTRY[ORDER.kind], REVOKE_REQUEST, [child, unlabeled], [*claims, unlabeled])
        ]

    child, unlabeled = {"metadata": {"labels": MARKS.labels}}, {"metadata": {"labels": {}}}
    moved = {**child, "spec": {"holderIdentity": f"{ORDER.workflow_id}@edge-1"}}
    assert (
        names()
        == names(child)
        == names({**moved, "metadata": {"labels": {**MARKS.labels, CLAIMS: GRANT}}})
        == [ORDER.name]
    )
    assert names(moved) == []


def test_admin_credential_counts_only_if_its_condition_is_true() -> None:
    assert probed_login.is_ready_for_current_spec(PLANE)
    assert not probed_login.is_ready_for_current_spec(plane(ready=False))
    assert not probed_login.is_ready_for_current_spec(ControlPlane(metadata=PLANE.metadata))


@pytest.mark.parametrize("part", ["database", "messaging"])
def test_plane_with_infrastructure_is_managed_unless_it_runs_a_keystone(part: str) -> None:
    spec = {"infrastructure": {part: {}}}
    assert eligibility.is_manageable({"metadata": {}, "spec": spec})
    assert not eligibility.is_manageable({"metadata": {}, "spec": {**spec, "services": {"keystone": {}}}})


def test_plane_yields_only_to_a_neighbor_that_uses_the_same_secret_or_connection() -> None:
    meta = {"name": "older", "creationTimestamp": ago(60).isoformat()}
    database = {"metadata": meta, "spec": {"infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}}}}
    external = {"metadata": meta, "spec": {"services": {"keystone": {"mode": "External"}}}}
    assert eligibility.check_duplicate_plane(PLANE, [external])
    assert eligibility.check_duplicate_plane(
        PLANE, [{"metadata": {**meta, "finalizers": [eligibility.REFERENCE_FINALIZER]}}]
    )
    assert not eligibility.check_duplicate_plane(PLANE, [database])
    assert eligibility.check_duplicate_database(PLANE, [database])
    assert not eligibility.check_duplicate_database(PLANE, [external])


def test_edited_list_item_is_a_difference() -> None:
    assert includes({"rules": [{"path": "/a", "default": 1}]}, {"rules": [{"path": "/a"}]})
    assert not includes({"rules": [{"path": "/b"}]}, {"rules": [{"path": "/a"}]})
    assert not includes({"roles": "a"}, {"roles": ["a"]})


def test_outdated_source_is_rewritten_and_a_stopped_push_secret_is_replaced() -> None:
    content = dict.fromkeys(user.LAYOUT.keys, "x")
    delivery = backup.Delivery(layout=user.LAYOUT, inputs=inputs(), children=CHILDREN, content=content)
    source = with_data(live(delivery.source_secret), content)
    assert writes(backup.decide_delivery(delivery, seen(with_data(source, {})))) == [(WriteOperation.APPLY, "source")]
    (push,) = created(backup.decide_delivery(delivery, seen(source)))
    push = reporting(push, (condition("Ready", "False", "SourceDeleted"),))
    assert deleted(backup.decide_delivery(delivery, seen(source, push))) == ["backup"]


def test_rotation_waits_for_a_credential_that_is_missing_or_being_deleted() -> None:
    service = {"metadata": {"name": "images", "namespace": "team-a"}, "spec": inputs().order.spec}
    assert rotation.account_target(service, PLANE, MARKS, managed(KORC_USER, "user"), {}).blocker
    assert not rotation.admin_credential_target(
        PLANE, deleting(managed(KORC_APPLICATION_CREDENTIAL, "admin")), served=False
    ).is_working


def test_label_that_is_removed_from_the_order_is_removed_from_its_secret() -> None:
    body = CHILDREN.child(SECRET, "delivered")
    wanted = DesiredSecret(order=ORDER, marks=replace(MARKS, owner_uid="uid-1"), body=body, data={}, credential_keys=())
    owner = {"controller": True, "uid": "uid-1"}
    labeled = with_meta(live(body), labels={**MARKS.labels, "shared": "true"}, owner_references=(owner,))
    assert decide_secret(wanted, labeled, waiting_reason="Waiting") is None
    applied = {
        "manager": FIELD_MANAGER,
        "operation": "Apply",
        "fieldsV1": {"f:metadata": {"f:labels": {"f:shared": {}}}},
    }
    decision = decide_secret(wanted, with_meta(labeled, managed_fields=(applied,)), waiting_reason="Waiting")
    assert decision is not None
    assert writes(decision) == [(WriteOperation.APPLY, "delivered")]


def test_unknown_child_keeps_exactly_the_children_that_it_refers_to() -> None:
    for build in (managed, imported):
        child = build(KORC_USER, "extra", name="ann", domainRef="domain", otherRef={"name": "other"})
        assert ownership.names_to_keep([child], lambda name: name == "ann") == {child.metadata.name, "domain"}


def test_user_with_its_real_name_does_not_count_as_unfinished() -> None:
    assert ids.has_interim_name(managed(KORC_USER, "user", name="c5c3-new-1"))
    assert not ids.has_interim_name(managed(KORC_USER, "user", name="ann"))


def test_rotation_is_requested_again_only_with_remint_and_an_existing_credential() -> None:
    begun = CredentialRotationStatus(last_triggered_generation=1, replaces="1")
    target = rotation.RotationTarget(title="", current="1", is_working=True, cause="")
    missing = replace(target, missing_verdict=rotation.false_verdict("Waiting", ""))
    assert rotation.decide(CredentialRotationSpec(re_mint=True), 1, begun, target).should_request
    assert not rotation.decide(CredentialRotationSpec(re_mint=True), 1, begun, missing).should_request
    assert not rotation.decide(CredentialRotationSpec(), 1, begun, target).should_request


def test_secret_with_keystones_ca_is_watched() -> None:
    keystone = {"mode": "External", "external": {"caBundleSecretRef": {"name": "ca"}}}
    verifying = ControlPlane(metadata=PLANE.metadata, spec={"services": {"keystone": keystone}})
    assert set(declared.FOR_LOGINS.secrets(verifying)) ^ set(declared.FOR_LOGINS.secrets(PLANE)) == {
        ("", "openstack", "ca")
    }
