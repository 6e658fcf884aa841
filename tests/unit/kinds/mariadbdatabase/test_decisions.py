"""Pure tests of a MariaDBDatabase's names, grants, delivery and decisions."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.children.naming import FIELD_MANAGER
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.address import Address
from activities.api.kubernetes.kinds import DATABASE, SECRET, SERVICE_ACCOUNT
from activities.api.orders import gates as shared
from activities.api.orders.verdict import Verdict
from activities.api.planes.openbao import CLIENT_KEYS, OpenBaoAddress, VaultProvider
from activities.api.specs.mariadbdatabase import MariaDBDatabaseSpec
from activities.api.steps.decision import Decision, ObjectKey, Observed, WriteOperation, fingerprint
from activities.delivery.secret import delivered_name
from activities.kinds.mariadbdatabase import delivery, manifests, provision, reasons, removal, sql
from activities.kinds.mariadbdatabase import kind as gates
from activities.kinds.mariadbdatabase.kind import KIND, skipped_delivery
from activities.kinds.mariadbdatabase.manifests import DatabaseOrder
from activities.kinds.mariadbdatabase.provision import decide_credential
from activities.kinds.mariadbdatabase.sql import SchemaName, is_system_schema
from activities.mariadb import database_engine
from tests.support.decisions.databases import Object, order, ordered, plane

NOW = datetime(2026, 1, 1, tzinfo=UTC)
READY = {"conditions": [{"type": "Ready", "status": "True", "reason": "Ready"}]}


class Scene:
    """The input of a decision, built object by object as a cluster would hold it."""

    def __init__(self, want: DatabaseOrder) -> None:
        self.want = want
        self.objects: dict[ObjectKey, Child] = {}
        self.claims: dict[str, str] = {}

    @property
    def seen(self) -> Observed:
        return Observed(children=dict(self.objects), claims=dict(self.claims), now=NOW)

    def put(self, body: Object, status: Object | None = None, **more: Any) -> None:
        meta = {"uid": "x", "resourceVersion": "1", "generation": 1, **body["metadata"], **more.pop("metadata", {})}
        made = {"spec": {}, **body, **more, "metadata": meta, "status": status or {}}
        self.objects[ObjectKey(body["kind"], meta["namespace"], meta["name"])] = Child.model_validate(made)

    def server(self) -> None:
        self.put(manifests.mariadb(self.want), READY)

    def client(self) -> None:
        namespace = self.want.plane.namespace
        self.put(manifests.service_account(namespace))
        self.put(database_engine.certificate(namespace), READY)
        self.put(database_engine.client_secret(namespace), data=dict.fromkeys(CLIENT_KEYS, "print"))

    def credential(self, username: str = "v-print") -> None:
        self.put(manifests.database(self.want), READY)
        self.put(manifests.generator(self.want))
        self.put(manifests.external_secret(self.want), READY)
        self.put(manifests.credentials(self.want), data={"username": username, "password": "print"})


# -- names -------------------------------------------------------------------------------------------------------------


@pytest.mark.row("M07")
def test_child_and_role_names_are_derived_from_the_orders_name_namespace_and_cluster() -> None:
    want = ordered()
    assert manifests.prefix(want.ref) == "reports-db-2d0ebd20-database-"  # sha256 of "/team-a/reports-db"
    assert want.role_name == "order.openstack.reports-db-2d0ebd20-database"
    assert manifests.credentials_name(want.ref) == "reports-db-2d0ebd20-database-credentials"
    assert manifests.database(want)["metadata"]["name"] == "reports-db-2d0ebd20-database-database"
    assert delivered_name(want.ref) == "reports-db-credentials"
    assert want.schema_name == "reports_db"
    assert want.spec.effective_policy == "Retain"
    edge = manifests.prefix(order(cluster="edge-1"))
    other = manifests.prefix(order(namespace="team-b"))
    assert len({manifests.prefix(want.ref), edge, other}) == 3
    assert ordered(databaseName="Other_1").schema_name == "Other_1"
    assert ordered(deletionPolicy="Delete").spec.effective_policy == "Delete"


@pytest.mark.row("M07")
def test_children_have_three_labels_and_the_delivered_secret_has_two() -> None:
    want = ordered(order(cluster="edge-1"))
    three = {
        "c5c3.io/mariadbdatabase-name": "reports-db",
        "c5c3.io/mariadbdatabase-namespace": "team-a",
        "c5c3.io/mariadbdatabase-cluster": "edge-1",
    }
    for body, more in (
        (manifests.database(want), {"c5c3.io/schema-hash": "cfedd76fe4daccfe"}),
        (manifests.generator(want), {}),
        (manifests.external_secret(want), {}),
    ):
        assert body["metadata"]["labels"] == three | more
        assert "ownerReferences" not in body["metadata"]
    assert manifests.database(ordered())["metadata"]["labels"]["c5c3.io/mariadbdatabase-cluster"] == ""
    template = manifests.external_secret(want)["spec"]["target"]["template"]
    assert template == {"metadata": {"labels": three}}
    delivered = manifests.delivered_secret_manifest(want)
    assert set(delivered["metadata"]["labels"]) == set(three) - {"c5c3.io/mariadbdatabase-cluster"}
    assert delivered["metadata"]["ownerReferences"][0]["controller"] is True
    for shared_body in (manifests.service_account("openstack"), database_engine.certificate("openstack")):
        assert set(shared_body["metadata"]) == {"name", "namespace"}


@pytest.mark.parametrize(("length", "long"), [(1, True), (36, True), (37, False), (63, False)])
def test_common_name_of_the_certificate_fits_64_characters(length: int, long: bool) -> None:
    namespace = "n" * length
    spec = database_engine.certificate(namespace)["spec"]
    assert spec["commonName"] == f"order-db-openbao-client{f'.{namespace}.svc' if long else ''}"
    assert len(spec["commonName"]) <= 64


@pytest.mark.row("M07")
def test_generator_uses_the_openbao_of_the_planes_store() -> None:
    vault = {
        "server": "https://bao.example.org",
        "namespace": "ns",
        "auth": {"kubernetes": {"mountPath": "kubernetes/x"}},
    }
    bao = OpenBaoAddress.from_provider(VaultProvider.model_validate(vault))
    want = ordered().model_copy(update={"bao": bao})
    spec = manifests.generator(want)["spec"]
    assert spec["path"] == f"database/mariadb/creds/{want.role_name}"
    assert spec["provider"]["server"] == "https://bao.example.org"
    assert spec["provider"]["namespace"] == "ns"
    assert spec["provider"]["auth"]["kubernetes"] == {
        "mountPath": "kubernetes/x",
        "role": "order-db",
        "serviceAccountRef": {"name": "order-db-creds"},
    }
    assert OpenBaoAddress.from_provider(VaultProvider()) == OpenBaoAddress()
    assert OpenBaoAddress() == OpenBaoAddress(
        server="https://openbao.shared-services.svc:8200", mount="kubernetes/management"
    )
    assert "namespace" not in manifests.generator(ordered())["spec"]["provider"]


@pytest.mark.parametrize("login", [{}, {"namespace": ""}, {"namespace": "platform"}])
def test_the_generator_logs_in_to_the_namespace_of_the_stores_login(login: Object) -> None:
    bao = OpenBaoAddress.from_provider(VaultProvider.model_validate({"namespace": "platform/db", "auth": login}))
    provider = manifests.generator(ordered().model_copy(update={"bao": bao}))["spec"]["provider"]
    assert (provider["namespace"], provider["auth"].get("namespace")) == ("platform/db", login.get("namespace"))
    assert OpenBaoAddress.from_provider(VaultProvider.model_validate(provider)) == bao, (
        "a teardown without a store reads the generator"
    )


# -- schema and role ---------------------------------------------------------------------------------------------------


@pytest.mark.row("M08")
@pytest.mark.parametrize("name", ["a", "Tenant_1", "a" * 64, "0", "_"])
def test_identifier_check_accepts_valid_schema_names(name: str) -> None:
    assert SchemaName(name) == name


@pytest.mark.row("M08")
@pytest.mark.parametrize("name", ["", "tenant-a", "tenant%", "ten`ant", "a" * 65, "ünïcode", "a b", "a\n", "a.b"])
def test_identifier_check_rejects_invalid_schema_names(name: str) -> None:
    assert SchemaName.parse(name) is None
    with pytest.raises(ValueError, match="not a valid SchemaName"):
        SchemaName(name)


@pytest.mark.row("M08")
def test_the_servers_own_schemas_are_reserved_in_any_case() -> None:
    for name in ("mysql", "MySQL", "Information_Schema", "performance_schema", "SYS"):
        assert is_system_schema(name)
        assert SchemaName.parse(name) is None
    assert not is_system_schema("system")


def test_openbao_role_has_exactly_the_expected_statements_and_ttls() -> None:
    assert sql.role("tenant_a_b", "openstack") == {
        "db_name": "keystone-openstack",
        "creation_statements": [
            "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';",
            "GRANT ALL PRIVILEGES ON `tenant\\_a\\_b`.* TO '{{name}}'@'%';",
        ],
        "revocation_statements": [
            "ALTER USER IF EXISTS '{{name}}'@'%' ACCOUNT LOCK;",
            sql.revoke_user_sql("tenant_a_b")[1],
        ],
        "default_ttl": 172800,
        "max_ttl": 259200,
    }


@pytest.mark.parametrize(
    ("grant", "name"),
    [
        ("GRANT ALL PRIVILEGES ON `Tenant\\_a`.* TO x", "Tenant_a"),
        ("GRANT ALL PRIVILEGES ON `tenant_a`.* TO x", "tenant_a"),
        ("GRANT ALL PRIVILEGES ON `tenant%`.* TO x", ""),
        ("GRANT ALL PRIVILEGES ON `a'b`.* TO x", ""),
    ],
)
def test_schema_is_read_from_a_stored_grant_only_if_it_is_an_identifier(grant, name):
    assert sql.granted_schema({"creation_statements": ["CREATE USER x", grant]}) == (name or None)


def test_a_schema_is_claimed_by_statements_that_make_no_user() -> None:
    """They use an assignment, because OpenBao waits for the rows of a `SELECT` and a `DO` always succeeds."""
    others = (
        "SET @c5c3 = IF(EXISTS(SELECT 1 FROM information_schema.SCHEMATA"
        " WHERE SCHEMA_NAME='reports' AND SCHEMA_COMMENT<>'u1'), (SELECT 1 UNION ALL SELECT 2), 0)"
    )
    filled = (
        "SET @c5c3 = IF(EXISTS(SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA='reports'),"
        " (SELECT 1 UNION ALL SELECT 2), 0)"
    )
    claiming = sql.create_script("reports", "u1", "openstack")
    made = "CREATE DATABASE IF NOT EXISTS `reports` CHARACTER SET utf8mb4 COMMENT 'u1'"
    assert claiming["creation_statements"] == [others, made, others]
    assert claiming["db_name"] == "keystone-openstack"
    drop = "SET STATEMENT lock_wait_timeout=1, innodb_lock_wait_timeout=1 FOR DROP DATABASE IF EXISTS `reports`"
    stop = sql.stop_events("reports")
    for with_data, statements in ((True, [others, stop, drop]), (False, [others, filled, stop, drop])):
        role = sql.drop_script("reports", "u1", "openstack", with_data=with_data)
        assert role["creation_statements"] == statements


@pytest.mark.parametrize("ttl", [172800, "172800", "172800s", "48h", "48h0m0s", "2d"])
def test_a_stored_role_compares_equal_whatever_unit_its_times_have(ttl: object) -> None:
    wanted = sql.role("a", "ns")
    assert sql.is_same_role({**wanted, "default_ttl": ttl, "rollback_statements": []}, wanted)


@pytest.mark.parametrize(
    "change",
    [
        {"default_ttl": "47h"},
        {"default_ttl": None},
        {"default_ttl": "soon"},
        {"default_ttl": True},
        {"creation_statements": ["CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';"]},
        {"creation_statements": list(reversed(sql.role("a", "ns")["creation_statements"]))},
        {"db_name": "keystone-other"},
    ],
)
def test_stored_role_with_any_changed_field_compares_unequal(change: Object) -> None:
    wanted = sql.role("a", "ns")
    assert not sql.is_same_role({**wanted, **change}, wanted)


# -- gates -------------------------------------------------------------------------------------------------------------


@pytest.mark.row("M04")
@pytest.mark.parametrize(
    ("spec", "word"),
    [
        ({"services": {"keystone": {"mode": "External"}}}, "External"),
        ({"infrastructure": {"database": {"host": "db.example.org"}}}, "does not manage its database"),
        (
            {"services": {"keystone": {"dedicatedBackingServices": {"database": {"clusterRef": {"name": "own"}}}}}},
            "a dedicated database",
        ),
        ({"services": {"keystone": {"databaseCredentialsMode": "Static"}}}, "Static"),
        ({"infrastructure": {"database": {"clusterRef": {"name": "m"}, "credentialsMode": "Static"}}}, "Static"),
        ({"infrastructure": {}}, "does not manage its database"),
    ],
)
def test_plane_without_dynamic_credentials_is_refused_on_both_conditions(spec: Object, word: str) -> None:
    gate = gates.require_dynamic_credentials(plane(**spec))
    assert gate is not None
    assert (gate.reason, gate.requeue_after) == (reasons.DYNAMIC_UNAVAILABLE, 600)
    assert word in gate.message
    assert [(v.type, v.reason) for v in KIND.rejection_verdicts({}, gate)] == [
        ("DatabaseReady", gate.reason),
        ("DeliveryReady", gate.reason),
    ]


@pytest.mark.row("M04", "M05")
def test_plane_with_dynamic_credentials_passes_the_gate_once_onboarded() -> None:
    assert gates.require_dynamic_credentials(plane()) is None
    static = {"database": {"clusterRef": {"name": "mariadb"}, "credentialsMode": "Static"}}
    override = {"keystone": {"databaseCredentialsMode": "Dynamic"}}
    assert gates.require_dynamic_credentials(plane(infrastructure=static, services=override)) is None
    waiting = plane().model_copy(update={"status": plane().status.model_copy(update={"conditions": ()})})
    gate = gates.require_dynamic_credentials(waiting)
    assert gate is not None
    assert (gate.reason, gate.requeue_after) == (reasons.WAITING_FOR_DB_CREDENTIALS, 10)
    assert "setup-database-tenant" in gate.message


def test_name_too_long_for_a_label_is_reported_as_invalid() -> None:
    gate = shared.check_order_name(order("a" * 64))
    assert gate is not None
    assert [v.reason for v in KIND.rejection_verdicts({}, gate)] == ["DatabaseNameInvalid", "DeliveryError"]


# -- provision ---------------------------------------------------------------------------------------------------------


def decide_on(scene: Scene) -> Decision:
    return provision.decide_prerequisites(scene.want, {}, scene.seen)


@pytest.mark.row("M06")
def test_order_waits_and_writes_nothing_while_mariadb_is_missing_or_not_ready() -> None:
    scene = Scene(ordered())
    assert "does not exist" in decide_on(scene).verdict.message
    scene.put(manifests.mariadb(scene.want), {"conditions": [{"type": "Ready", "status": "False", "reason": "Down"}]})
    decision = decide_on(scene)
    assert (decision.verdict.reason, decision.verdict.requeue_after, decision.writes) == ("ClusterNotReady", 10, ())
    assert "openstack/mariadb is not Ready (Down)" in decision.verdict.message


@pytest.mark.row("M08")
@pytest.mark.parametrize(
    ("name", "reason"),
    [("app.v1", "DatabaseNameInvalid"), ("sys", "DatabaseNameReserved"), ("keystone", "DatabaseCollision")],
)
def test_refused_schema_names_cause_no_writes_and_only_slow_polls(name: str, reason: str) -> None:
    scene = Scene(ordered(order(name)))
    scene.server()
    decision = decide_on(scene)
    assert (decision.verdict.reason, decision.verdict.requeue_after, decision.writes) == (reason, 600, ())
    assert "Lease" not in decision.verdict.message


@pytest.mark.row("M09")
@pytest.mark.parametrize(
    ("spec", "taken"),
    [
        ({"mariaDbRef": {"name": "mariadb"}, "name": "reports_db"}, True),
        ({"mariaDbRef": {"name": "mariadb", "namespace": "openstack"}, "name": "reports_db"}, True),
        ({"mariaDbRef": {"name": "mariadb"}}, True),  # named by its metadata
        ({"mariaDbRef": {"name": "other"}, "name": "reports_db"}, False),
        ({"mariaDbRef": {"name": "mariadb", "namespace": "elsewhere"}, "name": "reports_db"}, False),
        ({"mariaDbRef": {"name": "mariadb"}, "name": "Reports_DB"}, False),
    ],
)
def test_a_schema_that_another_database_has_is_a_collision(spec: Object, taken: bool) -> None:
    scene = Scene(ordered())
    scene.server()
    name = "reports_db" if "name" not in spec else "somebodys"
    scene.put({"kind": DATABASE, "metadata": {"name": name, "namespace": "openstack"}}, spec=spec)
    decision = decide_on(scene)
    assert (decision.verdict.reason == "DatabaseCollision") == taken
    assert "somebodys" not in decision.verdict.message
    assert (provision.other_schema_owner(scene.want, scene.seen) == f"Database openstack/{name}") == taken


@pytest.mark.row("M09")
def test_same_named_order_on_another_cluster_collides() -> None:
    scene = Scene(ordered())
    scene.server()
    twin = ordered(order(cluster="edge-1"))
    scene.put(manifests.database(twin), READY)
    assert decide_on(scene).verdict.reason == "DatabaseCollision"
    own = Scene(twin)
    own.server()
    own.put(manifests.database(twin), READY)
    assert decide_on(own).verdict.reason == "WaitingForClientCertificate"


@pytest.mark.row("M09")
def test_a_new_schema_is_claimed_and_another_orders_claim_is_a_collision() -> None:
    scene = Scene(ordered())
    scene.server()
    (write,) = decide_on(scene).writes
    assert (write.operation, write.name) == (WriteOperation.CLAIM, manifests.claim(scene.want))
    scene.claims[write.name] = "MariaDBDatabase:team-b/other"
    decision = decide_on(scene)
    assert (decision.verdict.reason, decision.writes) == ("DatabaseCollision", ())
    assert "team-b" not in decision.verdict.message
    assert f"deleting Lease openstack/{write.name}" in decision.verdict.message
    assert provision.other_schema_owner(scene.want, scene.seen) == "MariaDBDatabase:team-b/other"
    scene.claims[write.name] = scene.want.ref.workflow_id
    assert decide_on(scene).verdict.reason == "WaitingForClientCertificate"
    assert manifests.claim(ordered(databaseName="Reports_db")) != manifests.claim(scene.want)


@pytest.mark.row("M10")
def test_the_client_certificate_is_waited_for_until_all_three_keys_are_there() -> None:
    scene = Scene(ordered())
    scene.server()
    scene.claims[manifests.claim(scene.want)] = scene.want.ref.workflow_id
    decision = decide_on(scene)
    assert [(w.operation, w.kind.kind) for w in decision.writes] == [
        (WriteOperation.APPLY, "ServiceAccount"),
        (WriteOperation.APPLY, "Certificate"),
    ]
    assert decision.verdict.reason == "WaitingForClientCertificate"
    scene.client()
    assert decide_on(scene).verdict.status
    keys = ("tls.crt", "tls.key", "ca.crt")
    for lacking in keys:
        data = {each: "" if each == lacking else "print" for each in keys}
        scene.put(database_engine.client_secret("openstack"), data=data)
        decision = decide_on(scene)
        assert (decision.verdict.reason, decision.writes) == ("WaitingForClientCertificate", ())
        assert lacking in decision.verdict.message


def test_edited_certificate_is_repaired_but_added_fields_are_ignored() -> None:
    scene = Scene(ordered())
    scene.server()
    scene.claims[manifests.claim(scene.want)] = scene.want.ref.workflow_id
    scene.client()
    spec = {**database_engine.certificate("openstack")["spec"], "revisionHistoryLimit": 1, "renewBefore": "720h0m0s"}
    scene.put(database_engine.certificate("openstack"), spec=spec)
    assert decide_on(scene).verdict.status
    scene.put(database_engine.certificate("openstack"), spec={**spec, "duration": "24h"})
    assert [(w.operation, w.kind.kind) for w in decide_on(scene).writes] == [(WriteOperation.APPLY, "Certificate")]


def test_service_account_is_not_checked_once_a_credential_exists() -> None:
    scene = Scene(ordered())
    scene.server()
    scene.client()
    scene.credential()
    del scene.objects[ObjectKey(SERVICE_ACCOUNT, "openstack", "order-db-creds")]
    assert decide_on(scene).verdict.status


def credential(scene: Scene) -> Decision:
    return decide_credential(scene.want, scene.seen)


def test_database_is_created_before_the_generator_and_each_wait_names_its_object() -> None:
    scene = Scene(ordered())
    decision = credential(scene)
    assert [(w.operation, w.kind.kind) for w in decision.writes] == [(WriteOperation.APPLY, "Database")]
    scene.put(manifests.database(scene.want), {"conditions": [{"type": "Ready", "status": "False", "reason": "Failed", "message": "no"}]})  # noqa: E501  # fmt: skip
    decision = credential(scene)
    assert (decision.verdict.reason, decision.writes) == ("WaitingForDatabase", ())
    assert "(Failed: no)" in decision.verdict.message
    scene.put(manifests.database(scene.want), READY)
    for kind in ("VaultDynamicSecret", "ExternalSecret"):
        decision = credential(scene)
        assert [(w.operation, w.kind.kind) for w in decision.writes] == [(WriteOperation.APPLY, kind)]
        assert decision.verdict.reason == "WaitingForCredentials"
        body = (
            manifests.generator(scene.want) if kind == "VaultDynamicSecret" else manifests.external_secret(scene.want)
        )
        scene.put(body)
    decision = credential(scene)
    assert decision.verdict.reason == "WaitingForCredentials"
    assert f"database/mariadb/creds/{scene.want.role_name}" in decision.verdict.message
    assert decision.fields == {"roleName": scene.want.role_name}


@pytest.mark.row("M17")
def test_order_waits_for_a_credential_and_accepts_any_user_name() -> None:
    """OpenBao's connection may have a `username_template`."""
    scene = Scene(ordered())
    scene.credential("")
    decision = credential(scene)
    assert decision.verdict.reason == "WaitingForCredentials"
    scene.credential("print")
    decision = credential(scene)
    assert decision.verdict.status
    assert decision.fields == {"roleName": scene.want.role_name, "databaseName": "reports_db"}


@pytest.mark.parametrize(("hours", "there"), [(0, True), (25, True), (27, False), (49, False)])
def test_a_credential_whose_refresh_is_overdue_is_not_ready(hours: int, there: bool) -> None:
    scene = Scene(ordered())
    scene.credential()
    refreshed = (NOW - timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")
    scene.put(manifests.external_secret(scene.want), {**READY, "refreshTime": refreshed})
    decision = credential(scene)
    assert decision.verdict.status == there
    assert decision.verdict.until == (NOW + timedelta(hours=26 - hours) if there else None)
    assert (decision.verdict.reason, decision.verdict.requeue_after) == (
        ("DatabaseProvisioned", None) if there else ("CredentialRefreshOverdue", 10)
    )
    assert (refreshed in decision.verdict.message) != there


@pytest.mark.row("M16")
def test_object_that_contains_all_wanted_fields_is_not_applied_again() -> None:
    scene = Scene(ordered())
    scene.credential()
    grown = manifests.external_secret(scene.want)
    grown["spec"]["target"] |= {"deletionPolicy": "Retain"}
    grown["spec"]["target"]["template"] |= {"engineVersion": "v2", "mergePolicy": "Replace"}
    grown["metadata"]["annotations"] = {"force-sync": "1"}
    scene.put(grown, READY)
    assert credential(scene).writes == ()
    grown["spec"]["refreshInterval"] = "24h0m0s"  # as it is when External Secrets, or CobaltCore, wrote it back
    scene.put(grown, READY)
    assert credential(scene).writes == ()
    grown["spec"]["refreshInterval"] = "12h"
    scene.put(grown, READY)
    assert [(write.operation, write.kind.kind) for write in credential(scene).writes] == [
        (WriteOperation.APPLY, "ExternalSecret")
    ]


def test_character_set_of_an_existing_database_is_never_changed() -> None:
    new = manifests.database(ordered())["spec"]
    assert (new["characterSet"], new["collate"]) == ("utf8mb4", "utf8mb4_unicode_520_ci")
    scene = Scene(ordered())
    scene.credential()
    former = {**new, "characterSet": "utf8", "collate": "utf8_general_ci"}
    scene.put(manifests.database(scene.want), READY, spec=former)
    assert credential(scene).writes == ()
    scene.want = ordered(deletionPolicy="Delete")
    (write,) = credential(scene).writes
    assert write.body["spec"] == {**former, "cleanupPolicy": "Delete"}


@pytest.mark.row("M15")
def test_a_foreign_database_is_refused_and_a_policy_edit_is_applied() -> None:
    scene = Scene(ordered())
    scene.put(manifests.database(scene.want), READY, metadata={"labels": {}})
    decision = credential(scene)
    assert (decision.verdict.reason, decision.verdict.requeue_after, decision.writes) == ("DatabaseCollision", 600, ())
    scene = Scene(ordered())
    scene.credential()
    scene.want = ordered(deletionPolicy="Delete")
    (write,) = credential(scene).writes
    assert (write.kind.kind, write.body["spec"]["cleanupPolicy"]) == ("Database", "Delete")


# -- delivery ----------------------------------------------------------------------------------------------------------


@pytest.mark.row("M19")
@pytest.mark.parametrize(
    ("endpoint", "host", "port"),
    [
        ("db.example.org:3307", "db.example.org", 3307),
        ("10.0.0.1:1", "10.0.0.1", 1),
        ("[2001:db8::1]:65535", "2001:db8::1", 65535),
    ],
)
def test_published_endpoint_is_parsed_into_host_and_port(endpoint: str, host: str, port: int) -> None:
    assert Address.parse(endpoint) == Address(host=host, port=port)


@pytest.mark.row("M19")
@pytest.mark.parametrize(
    "endpoint",
    [
        "db",
        "db:",
        ":3306",
        "db:0",
        "db:65536",
        "db:x",
        "db:+1",
        "db: 1",
        "2001:db8::1:3306",
        "[db]:1",
        "[]:1",
        "a/b:1",
        "db:٣",
    ],
)
def test_invalid_endpoint_is_not_parsed(endpoint: str) -> None:
    assert Address.parse(endpoint) is None


@pytest.mark.row("M19")
def test_database_address_is_internal_on_keystones_cluster_and_the_published_one_elsewhere() -> None:
    inside = Address(host="mariadb.openstack.svc", port=3306)
    assert delivery.address(ordered()) == inside
    placed = plane(services={"keystone": {"targetClusterRef": {"name": "edge-1"}, "namespace": {"name": "ks"}}})
    at_keystone = delivery.address(ordered(order(cluster="edge-1"), placed))
    assert at_keystone == Address(host="mariadb.ks.svc", port=3306)
    for want, word in ((ordered(of=placed), "the management cluster"), (ordered(order(cluster="edge-2")), "edge-2")):
        assert delivery.address(want) is None
        refused = delivery.report_missing_address(want)
        assert (refused.verdict.reason, refused.verdict.requeue_after) == ("DatabaseNotPublished", 600)
        for each in (word, "publishedDatabaseEndpoint", ".svc:3306", "openstack/cp"):
            assert each in refused.verdict.message
    database = {"clusterRef": {"name": "mariadb"}}
    wrong = plane(infrastructure={"database": database, "publishedDatabaseEndpoint": "db"})
    assert delivery.address(ordered(order(cluster="edge-2"), wrong)) is None
    refused = delivery.report_missing_address(ordered(order(cluster="edge-2"), wrong))
    assert (refused.verdict.reason, refused.verdict.requeue_after) == ("DeliveryError", 600)


@pytest.mark.row("M19")
@pytest.mark.parametrize(
    ("spec", "host", "port"),
    [
        ({}, "mariadb", 3306),
        ({"port": 3307, "replicas": 1}, "mariadb", 3307),
        ({"replication": {"enabled": True}, "replicas": 3}, "mariadb-primary", 3306),
        ({"galera": {"enabled": True}, "port": 3307}, "mariadb-primary", 3307),
        ({"replication": {"enabled": False}, "galera": None}, "mariadb", 3306),
    ],
)
def test_delivered_address_is_the_servers_write_endpoint(spec: Object, host: str, port: int) -> None:
    scene = Scene(ordered())
    scene.put(manifests.mariadb(scene.want), READY, spec=spec)
    to = delivery.address(scene.want, scene.seen.get(manifests.mariadb(scene.want)))
    assert to == Address(host=f"{host}.openstack.svc", port=port)


TO = Address(host="h", port=1)


DATA = {"host": "h", "port": "1", "database": "d", "username": "v-1", "password": "p1"}
DELIVERED = Child.model_validate(
    {"kind": SECRET, "metadata": manifests.delivered_secret_manifest(ordered())["metadata"], "data": DATA}
)


def deliver(live: Child | None, ca: str | None = None) -> Decision:
    data = DATA if ca is None else {**DATA, "ca.crt": ca}
    return delivery.decide_delivery(ordered(), delivery.SecretContent(TO, data, "2026-01-01T00:00:00Z"), live)


def test_status_describes_the_delivered_secret() -> None:
    decision = deliver(DELIVERED)
    assert (decision.verdict.reason, decision.verdict.status, decision.writes) == ("Delivered", True, ())
    assert decision.fields == {
        "host": "h",
        "port": 1,
        "credentialsRefreshedAt": "2026-01-01T00:00:00Z",
        "secretName": "reports-db-credentials",
        "secretKeys": ["host", "port", "database", "username", "password"],
    }


@pytest.mark.row("M22")
def test_missing_or_edited_secret_is_written_but_a_foreign_one_is_refused() -> None:
    edited = DELIVERED.model_copy(update={"data": {**DATA, "password": "other"}})
    for live in (None, edited):
        decision = deliver(live)
        assert (decision.verdict.reason, len(decision.writes)) == ("WaitingForCredentials", 1)
    more = DELIVERED.model_copy(update={"data": {**DATA, "theirs": "kept"}})
    assert deliver(more).verdict.status
    theirs = Child.model_validate(
        {"kind": SECRET, "metadata": {"name": "reports-db-credentials", "labels": DELIVERED.metadata.labels}}
    )
    assert [each.operation for each in deliver(theirs).writes] == [WriteOperation.APPLY], (
        "a backup has no owner references, and the labels say whose it is"
    )
    another = theirs.metadata.model_copy(update={"owner_references": ({"uid": "x", "controller": True},)})
    decision = deliver(theirs.model_copy(update={"metadata": another}))
    assert (decision.verdict.reason, decision.verdict.requeue_after, decision.writes) == ("DeliveryRefused", 600, ())


def test_a_secret_with_the_current_credential_is_not_called_stale() -> None:
    edited = DELIVERED.model_copy(update={"data": {**DATA, "password": "other"}})
    ownerless = DELIVERED.model_copy(
        update={"metadata": DELIVERED.metadata.model_copy(update={"owner_references": ()})}
    )
    assert deliver(edited, "ca").verdict.message.endswith("does not contain the current credential yet.")
    assert deliver(DELIVERED, "ca").verdict.message.endswith(
        "contains the current credential, but these keys have not been updated yet: ca.crt."
    )
    assert deliver(ownerless).verdict.message.endswith("but other updates to it are pending.")


@pytest.mark.row("M21")
def test_ca_is_delivered_with_tls_and_removed_without_it() -> None:
    decision = deliver(DELIVERED, ca="")
    assert (decision.verdict.reason, decision.writes) == ("WaitingForCABundle", ())
    assert len(deliver(DELIVERED, "ca").writes) == 1
    held = DELIVERED.model_copy(update={"data": {**DATA, "ca.crt": "ca"}})
    applied = {"manager": FIELD_MANAGER, "operation": "Apply", "fieldsV1": {"f:data": {"f:ca.crt": {}}}}
    ours = held.model_copy(update={"metadata": held.metadata.model_copy(update={"managed_fields": (applied,)})})
    decision = deliver(ours, "ca")
    assert decision.fields["secretKeys"][-1] == "ca.crt"
    assert decision.verdict.requeue_after is None, "the watcher signals a renewal"
    # Switched off again: ours is removed, a foreign one stays.
    assert len(deliver(ours).writes) == 1
    assert deliver(held).verdict.status


@pytest.mark.parametrize(
    ("tls", "name"),
    [
        ({"mode": "verify-full", "caBundleSecretRef": {"name": "ca"}}, "ca"),
        ({"mode": "require", "caBundleSecretRef": {"name": "ca"}}, "ca"),
        ({"mode": "verify-ca"}, ""),
        ({"mode": "require"}, None),
        ({"mode": "prefer"}, None),
        ({"mode": "disabled", "caBundleSecretRef": {"name": "ca"}}, None),
        ({"caBundleSecretRef": {"name": "ca"}}, None),
        ({}, None),
    ],
)
def test_ca_secret_is_named_only_if_tls_is_enabled(tls: Object, name: str | None) -> None:
    assert delivery.ca_secret(plane(infrastructure={"database": {"clusterRef": {"name": "m"}, "tls": tls}})) == name


def test_skipped_delivery_inherits_the_databases_requeue_interval() -> None:
    verdict = Verdict(type="DatabaseReady", status=False, reason="DatabaseNameReserved", message="m", requeue_after=600)
    skipped = skipped_delivery(verdict)
    assert (skipped.type, skipped.reason, skipped.requeue_after) == ("DeliveryReady", "WaitingForCredentials", 600)
    assert "DatabaseNameReserved" in skipped.message


# -- removal -----------------------------------------------------------------------------------------------------------


def teardown(scene: Scene, policy: str = "") -> RemovalDecision:
    spec = MariaDBDatabaseSpec.model_validate({"controlPlaneRef": {"name": "cp"}, "deletionPolicy": policy})
    marks = manifests.marks(scene.want.ref, scene.want.uid)
    return removal.decide_children(
        removal.CHILDREN, spec, marks, scene.want.plane, scene.seen, removal.SchemaDisposition.UNKEYED
    )


@pytest.mark.row("M23", "M24")
def test_teardown_deletes_in_order_and_patches_the_policy_before_deleting_the_database() -> None:
    scene = Scene(ordered())
    scene.credential()
    scene.put(manifests.delivered_secret_manifest(scene.want))
    del scene.objects[ObjectKey.of(manifests.credentials(scene.want))]  # External Secrets' own; it goes with it

    def acts(removing: RemovalDecision) -> list[str]:
        return [f"{write.operation.name} {write.kind}" for write in removing.writes]

    deletes = ["DELETE ExternalSecret", "DELETE VaultDynamicSecret", "DELETE Database", "DELETE Secret"]
    assert acts(teardown(scene)) == deletes
    late = teardown(scene, "Delete")
    assert acts(late) == [*deletes[:2], "PATCH Database", *deletes[2:]]
    assert late.writes[2].body == {"spec": {"cleanupPolicy": "Delete"}}
    assert len(late.remaining) == 4


def test_remaining_children_are_reported_with_their_controllers_messages() -> None:
    scene = Scene(ordered())
    scene.credential()
    ready = {"type": "Ready", "status": "False", "reason": "Failed", "message": "no connection"}
    leaving = {"deletionTimestamp": NOW.isoformat(), "finalizers": ["f"]}
    for body in (manifests.database(scene.want), manifests.external_secret(scene.want)):
        scene.put(body, {"conditions": [ready]}, metadata={**body["metadata"], **leaving})
    left = {each.partition(" ")[0]: each for each in teardown(scene).remaining}
    assert "(finalizers: f; mariadb-operator: no connection)" in left["Database"]
    assert "(finalizers: f; External Secrets: no connection)" in left["ExternalSecret"]


def test_teardown_leaves_foreign_objects_alone() -> None:
    scene = Scene(ordered())
    labels = manifests.database(scene.want)["metadata"]["labels"]
    scene.put({"kind": DATABASE, "metadata": {"name": "theirs", "namespace": "openstack", "labels": labels}})
    delivered = manifests.delivered_secret_manifest(scene.want)
    another = {"uid": "another", "controller": True}
    scene.put({**delivered, "metadata": {**delivered["metadata"], "ownerReferences": [another]}})
    assert teardown(scene, "Delete") == RemovalDecision()


def test_fingerprints_differ_per_value_and_are_empty_for_an_empty_value() -> None:
    assert fingerprint(b"") == ""
    assert fingerprint(b"a") != fingerprint(b"b")


def test_retry_interval_is_set_on_a_new_database_child_but_not_added_to_an_existing_one() -> None:
    scene = Scene(ordered())
    scene.credential()
    body = manifests.database(scene.want)
    assert body["spec"].pop("retryInterval") == "30s"
    scene.put(body, READY)
    assert credential(scene).writes == ()
