"""A schema is dropped only if it is the order's and the policy says so, and a revoked user is not delivered."""

from dataclasses import replace

from activities.api.kubernetes.address import Address
from activities.api.steps.decision import Body, ObjectKey
from activities.kinds.mariadbdatabase import delivery, manifests, provision, removal
from activities.kinds.mariadbdatabase import sql as mariadbdatabase_sql
from activities.kinds.mariadbdatabase.kind import PLANE_USE
from activities.kinds.mariadbdatabase.removal import SchemaDisposition
from tests.support.decisions.databases import ordered, plane
from tests.support.decisions.objects import (
    ORDER,
    annotated,
    deleting,
    foreign,
    inputs,
    live,
    seen,
    synced,
    with_data,
    with_meta,
    with_spec,
)

WANTED = ordered()
REVOKING = WANTED.model_copy(update={"revokes": "1"})
OWN = manifests.marks(WANTED.ref, WANTED.uid)
SERVER = synced(manifests.mariadb(WANTED))
SCHEMA = synced(manifests.database(WANTED))
DROPPING = with_spec(SCHEMA, cleanupPolicy="Delete")
FETCH = synced(manifests.external_secret(WANTED))
FETCHED = with_data(live(manifests.credentials(WANTED)), {"username": "ann", "password": "x"})
COMPLETE = SCHEMA, synced(manifests.generator(WANTED)), FETCH, FETCHED


def test_unclaimed_schema_is_dropped_only_for_an_order_that_has_used_it() -> None:
    def disposition(status: Body, *, had_children: bool = True, **spec: str) -> SchemaDisposition:
        order = inputs(status=status, **spec).order
        return removal.decide_schema_disposition(ORDER, order, None, had_children=had_children)

    used = {"roleName": "role"}
    assert disposition(used, deletionPolicy="Delete") is SchemaDisposition.UNKEYED
    assert disposition({}, deletionPolicy="Delete") is SchemaDisposition.RELEASED
    assert disposition(used) is disposition({}) is SchemaDisposition.KEPT
    assert disposition(used, had_children=False) is SchemaDisposition.RELEASED
    assert disposition(used, had_children=False, deletionPolicy="Delete") is SchemaDisposition.RELEASED


def test_schema_is_retained_although_its_child_is_already_being_deleted() -> None:
    state = seen(deleting(DROPPING))
    for removing in (
        removal.protect_schema_from_drop(OWN, state),
        removal.decide_children(removal.CHILDREN, WANTED.spec, OWN, WANTED.plane, state, SchemaDisposition.KEPT),
    ):
        assert [write.body for write in removing.writes] == [{"spec": {"cleanupPolicy": "Skip"}}]
    for other in (DROPPING, deleting(SCHEMA), foreign(deleting(DROPPING))):
        assert not removal.protect_schema_from_drop(OWN, seen(other)).writes


def test_claim_gets_a_key_only_from_a_new_order() -> None:
    def labels(*, new: bool) -> Body:
        order = WANTED.model_copy(update={"new": new})
        (claim,) = provision.decide_prerequisites(order, {manifests.SCHEMA_KEY: "key"}, seen(SERVER)).writes
        return claim.body["metadata"]["labels"]

    assert labels(new=True) == {manifests.SCHEMA_KEY: "key"}
    assert labels(new=False) == {}


def test_claim_is_found_without_a_status() -> None:
    assert manifests.wanted_claim(WANTED.ref, inputs().order, WANTED.plane)
    assert not manifests.wanted_claim(WANTED.ref, inputs().order, None)


def test_schema_is_taken_by_another_claim_or_by_a_database_in_any_namespace() -> None:
    elsewhere = with_spec(
        with_meta(foreign(SCHEMA), namespace="other"), mariaDbRef={"name": "mariadb", "namespace": "openstack"}
    )
    assert provision.other_schema_owner(WANTED, seen(elsewhere))
    assert provision.other_schema_owner(WANTED, seen(claims={manifests.claim(WANTED): "another order"}))


def test_child_for_another_schema_is_never_changed() -> None:
    other, new = with_spec(SCHEMA, name="other"), WANTED.model_copy(update={"new": True})
    for order in (new, WANTED):
        edited = provision.check_server_and_name(order, seen(SERVER, other))
        assert "Restore spec.databaseName to 'other'" in edited.verdict.message
        rejected = provision.check_server_and_name(order, seen(SERVER, foreign(other)))
        assert "refusing to adopt pre-existing Database" in rejected.verdict.message


def test_name_that_is_too_long_for_a_grant_is_rejected() -> None:
    assert provision.check_server_and_name(ordered(databaseName="a_" * 30), seen(SERVER))


def test_new_schema_is_not_created_for_the_users_of_an_earlier_one() -> None:
    def statements(*, is_new: bool) -> list[str]:
        return mariadbdatabase_sql.create_script("shop", "key", "openstack", is_new=is_new)["creation_statements"]

    assert len(statements(is_new=True)) == len(statements(is_new=False)) + 2


def test_revocation_is_done_only_if_the_orders_own_child_records_it() -> None:
    recording = annotated(FETCH, {manifests.REVOKED_UP_TO: "1"})
    assert not provision.must_revoke(REVOKING, seen(recording))
    assert provision.must_revoke(REVOKING, seen(foreign(recording)))
    assert not provision.new_requests(REVOKING, seen(foreign(FETCH)))


def test_order_is_not_ready_with_a_revoked_or_dropped_user() -> None:
    assert provision.decide_credential(WANTED, seen(*COMPLETE)).verdict.status
    assert not provision.decide_credential(
        WANTED, seen(*COMPLETE), provision.ServerReport(dropped_user="ann")
    ).verdict.status
    for request, stays_ready in ((REVOKING, False), (WANTED.model_copy(update={"replaces": "1"}), True)):
        (record,) = provision.decide_credential(request, seen(*COMPLETE)).writes
        recording = annotated(FETCH, record.body["metadata"]["annotations"])
        assert provision.decide_credential(request, seen(*COMPLETE, recording)).verdict.status is stays_ready


def test_incomplete_credential_is_not_delivered() -> None:
    assert not provision.has_login(WANTED, seen(with_data(FETCHED, {"username": "ann"})))
    content = delivery.SecretContent(address=Address(host="mariadb", port=3306), data={"username": "ann"})
    assert not delivery.decide_delivery(WANTED, content, None).writes


def test_locked_users_are_dropped_only_for_a_known_schema() -> None:
    known = mariadbdatabase_sql.DatabaseUsers(schema="shop", delivered_user=b"ann", keystone_namespace="openstack")
    unknown = replace(known, schema="")
    assert (
        mariadbdatabase_sql.disconnect_script(known, drop_locked=True)
        != mariadbdatabase_sql.disconnect_script(known)
        != mariadbdatabase_sql.disconnect_script(unknown)
    )
    assert mariadbdatabase_sql.disconnect_script(unknown, drop_locked=True) == mariadbdatabase_sql.disconnect_script(
        unknown
    )


def test_service_account_is_created_again_if_the_fetch_fails() -> None:
    account = ObjectKey.of(manifests.service_account(WANTED.plane.namespace))
    for fetch, expected in ((FETCH, False), (synced(manifests.external_secret(WANTED), "False"), True)):
        state = seen(SERVER, SCHEMA, fetch, claims={manifests.claim(WANTED): WANTED.ref.workflow_id})
        assert (
            any(write.key == account for write in provision.decide_prerequisites(WANTED, {}, state).writes) is expected
        )


def test_revocation_is_recorded_although_the_fetched_secret_is_empty() -> None:
    (record,) = provision.decide_credential(REVOKING, seen(*COMPLETE, with_data(FETCHED, {}))).writes
    assert record.body["metadata"]["annotations"] == {manifests.REVOKED_UP_TO: "1"}


def test_open_connections_are_recorded_only_with_a_revocation() -> None:
    report = provision.ServerReport(connections_left="Some connections are open.")
    for request, expected in ((REVOKING, True), (WANTED.model_copy(update={"replaces": "1"}), False)):
        (record,) = provision.decide_credential(request, seen(*COMPLETE), report).writes
        assert (report.connections_left in record.body["metadata"]["annotations"].values()) is expected


def test_scripts_never_select_users_by_an_empty_name_or_schema() -> None:
    def sql(script: Body) -> str:
        return " ".join(script["creation_statements"])

    known = mariadbdatabase_sql.DatabaseUsers(schema="shop", delivered_user=b"ann", keystone_namespace="openstack")
    for script in (mariadbdatabase_sql.disconnect_script, mariadbdatabase_sql.check_revoked_script):
        assert "='shop'" in sql(script(known))
        assert "=X'616e6e'" in sql(script(known))
        assert "=''" not in sql(script(replace(known, schema="")))
        assert "=X''" not in sql(script(replace(known, delivered_user=b"")))


def test_secret_with_the_databases_ca_is_watched() -> None:
    database = {"clusterRef": {"name": "mariadb"}, "tls": {"mode": "verify-full", "caBundleSecretRef": {"name": "ca"}}}
    assert list(PLANE_USE.secrets(plane(infrastructure={"database": database}))) == [("", "openstack", "ca")]
    assert not list(PLANE_USE.secrets(plane()))


def test_update_of_a_database_keeps_the_label_that_identifies_its_schema() -> None:
    assert manifests.SCHEMA_HASH in manifests.database(WANTED, SCHEMA)["metadata"]["labels"]


def test_external_keystone_has_no_database() -> None:
    assert plane().database is not None
    assert plane(services={"keystone": {"mode": "External"}}).database is None


def test_dedicated_database_takes_precedence_over_the_shared_one() -> None:
    dedicated = {"database": {"clusterRef": {"name": "own"}}}
    assert plane(services={"keystone": {"dedicatedBackingServices": dedicated}}).database.cluster_ref.name == "own"
