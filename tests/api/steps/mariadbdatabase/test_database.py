"""A database's steps on a real API server: gates, refusals, and which objects are written where."""

import asyncio
import re
from base64 import b64encode
from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest
import pytest_asyncio
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import (
    CERTIFICATE,
    CONTROL_PLANE,
    DATABASE,
    EVENT,
    EXTERNAL_SECRET,
    LEASE,
    MARIADB,
    SECRET,
    SECRET_STORE,
    SERVICE_ACCOUNT,
    Kind,
)
from activities.api.orders.identity import OrderRef
from activities.api.planes.openbao import CLIENT, OpenBaoAddress
from activities.api.steps.payloads import OPENBAO, LifecycleState
from activities.clients.errors import ClusterError, NotServed, OpenBaoError, UsersNotRevoked
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import Clusters
from activities.delivery.secret import delivered_name
from activities.kinds.mariadbdatabase import manifests, reasons
from activities.kinds.mariadbdatabase.kind import KIND
from activities.kinds.mariadbdatabase.steps import context
from tests.support.audit import Audit, writes
from tests.support.databases import Ordering
from tests.support.fakes.conditions import set_ready
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.mariadb import Schema
from tests.support.hooks import Call, Meddled
from tests.support.runner import Runner
from tests.support.waiting import until
from tests.support.world import CRD, REGISTRATIONS, TARGET, World, definition, run


@pytest_asyncio.fixture
async def ordering(world: World) -> Ordering:
    return Ordering(world)


READS = (
    "mariadbdatabases", "controlplanes", "mariadbs", "databases", "certificates", "secretstores", "secrets",
    "vaultdynamicsecrets", "externalsecrets", "secrets", "secrets", "leases", "leases",
)  # fmt: skip
"""The reads for a Ready order. The Leases are a revoke request and the schema's claim.

The Secrets are the client certificate, the credential and the delivered one.
"""


async def both(ordering: Ordering, ref: OrderRef) -> tuple[str, str]:
    found = await ordering.reasons(ref)
    return found["DatabaseReady"], found["DeliveryReady"]


@pytest.mark.row("M02")
@pytest.mark.real_server
async def test_unassigned_namespace_causes_only_a_read_of_the_plane_and_a_status_write(ordering: Ordering) -> None:
    world = ordering.world
    await ordering.plane(assigned=False)
    ref = await ordering.order()
    audit = Audit(world.stack)
    admitted = await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("NamespaceNotAssigned", "NamespaceNotAssigned")
    assert {v.requeue_after for v in admitted.refused} == {60}
    asked = await audit.asked(world.plane_ns, world.order_ns)
    assert [(one.verb, one.resource) for one in asked if one.namespace == world.plane_ns] == [("get", "controlplanes")]
    assert [one.split(" ->")[0] for one in writes(asked)] == [f"patch mariadbdatabases/status {ref.key}"]
    assert not (await ordering.live(ref))["metadata"].get("finalizers")
    assert ordering.openbao.calls == []
    assert await ordering.admin.get(SERVICE_ACCOUNT, world.plane_ns, "order-db-creds") is None


@pytest.mark.row("M04")
@pytest.mark.parametrize("shape", ["external", "brownfield", "dedicated", "static"])
async def test_plane_without_dynamic_credentials_is_refused_on_both_conditions(ordering: Ordering, shape: str) -> None:
    shared = {"clusterRef": {"name": "mariadb"}}
    keystone = {"mode": "Managed", "dedicatedBackingServices": {"database": shared}}
    specs: dict[str, dict[str, Any]] = {
        "external": {"external": True},
        "brownfield": {"infrastructure": {"database": {"host": "db.example.org"}}},
        "dedicated": {"services": {"keystone": keystone}},
        "static": {"infrastructure": {"database": {**shared, "credentialsMode": "Static"}}},
    }
    await ordering.plane(**specs[shape])
    ref = await ordering.order()
    admitted = await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("DynamicCredentialsUnavailable", "DynamicCredentialsUnavailable")
    assert {v.requeue_after for v in admitted.refused} == {600}
    assert await ordering.children() == []
    assert (await ordering.live(ref))["metadata"]["finalizers"] == [KIND.finalizer]
    assert ordering.openbao.calls == []


@pytest.mark.row("M05")
async def test_a_plane_that_is_not_onboarded_yet_is_waited_for(ordering: Ordering) -> None:
    await ordering.plane(credentials=False)
    ref = await ordering.order()
    admitted = await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("WaitingForDBCredentials", "WaitingForDBCredentials")
    assert {v.requeue_after for v in admitted.refused} == {10}
    await ordering.flip("True")
    async with ordering.neighbours():
        await ordering.reconcile_until(ref, reasons.DELIVERED)


@pytest.mark.row("M06")
async def test_unregistered_target_cluster_of_the_order_or_of_keystone_is_reported(
    ordering: Ordering, caplog: pytest.LogCaptureFixture
) -> None:
    elsewhere = OrderRef(kind="MariaDBDatabase", cluster="edge-9", namespace=ordering.world.order_ns, name="far")
    with caplog.at_level("INFO"):
        assert (await run(ordering.world.orders.admit, elsewhere)).state is LifecycleState.GONE
    assert "edge-9" in caplog.text
    keystone = {"mode": "Managed", "targetClusterRef": {"name": "edge-9"}}
    await ordering.plane(services={"keystone": keystone})
    ref = await ordering.order()
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("TargetClusterUnavailable", "WaitingForCredentials")
    assert "edge-9" in (await ordering.conditions(ref))["DatabaseReady"]["message"]


@pytest.mark.row("M06")
async def test_order_waits_for_a_missing_or_unready_mariadb_server(ordering: Ordering) -> None:
    await ordering.plane(mariadb=False)
    ref = await ordering.order()
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("ClusterNotReady", "WaitingForCredentials")
    await ordering.server("False")
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("ClusterNotReady", "WaitingForCredentials")
    assert await ordering.children() == []
    await ordering.server()
    async with ordering.neighbours():
        await ordering.reconcile_until(ref, reasons.DELIVERED)


@pytest.mark.row("M08")
@pytest.mark.parametrize("schema", ["MySQL", "information_schema", "PERFORMANCE_SCHEMA", "sys"])
@pytest.mark.real_server
async def test_reserved_schemas_are_refused_and_nothing_is_written(ordering: Ordering, schema: str) -> None:
    await ordering.plane()
    ref = await ordering.order(databaseName=schema)
    audit = Audit(ordering.world.stack)
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("DatabaseNameReserved", "WaitingForCredentials")
    asked = await audit.asked(ordering.world.plane_ns)
    assert writes(asked) == []
    looked = await ordering.world.steps.check(await ordering.inputs(ref))
    assert (looked.due, [v.requeue_after for v in looked.outcome.verdicts]) == (False, [600, 600])
    assert ordering.openbao.calls == []


@pytest.mark.real_server
async def test_first_reconciliation_writes_each_object_once_and_the_second_writes_nothing(ordering: Ordering) -> None:
    world = ordering.world
    await ordering.plane()
    audit = Audit(world.stack)
    ref = await ordering.ready()
    role = manifests.role_name(ref, world.plane_ns)
    first = ["login", "read", "run", "write", "read", "close"]
    assert ordering.openbao.calls[:6] == first, "the schema is claimed before the role is written"
    assert ordering.openbao.roles.keys() == {role}
    done = [one.split(" ")[1] for one in writes(await audit.asked(world.plane_ns))]
    assert done == [
        "leases",
        "leases",
        "serviceaccounts",
        "certificates",
        "databases",
        "vaultdynamicsecrets",
        "externalsecrets",
    ]
    data = await ordering.delivered(ref)
    assert data["host"] == f"mariadb.{world.plane_ns}.svc"
    assert data["username"].startswith("v-order")
    await ordering.world.reconcile(ref)  # a worker reads the record of the namespace once
    # Reconciling a Ready order reads only READS.
    audit, calls = Audit(world.stack), len(ordering.openbao.calls)
    await ordering.world.reconcile(ref)
    asked = await audit.asked(world.plane_ns, world.order_ns)
    assert writes(asked) == []
    assert sorted(one.resource for one in asked) == sorted(READS)
    assert ordering.openbao.calls[calls:] == ["login", "read", "check", "check", "close"]


@pytest.mark.row("M29")
async def test_database_status_keeps_its_fields_while_mariadb_is_missing_and_no_event_is_emitted(
    ordering: Ordering,
) -> None:
    world = ordering.world
    await ordering.plane()
    ref = await ordering.ready()
    before = await ordering.status(ref)
    told = {key: before[key] for key in before if key not in ("conditions", "observedGeneration")}
    assert told == {
        "databaseName": "reports",
        "roleName": manifests.role_name(ref, world.plane_ns),
        "host": f"mariadb.{world.plane_ns}.svc",
        "port": 3306,
        "credentialsRefreshedAt": told["credentialsRefreshedAt"],
        "secretName": "reports-credentials",
        "secretKeys": ["host", "port", "database", "username", "password"],
    }
    await ordering.without_server()
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("ClusterNotReady", "WaitingForCredentials")
    after = await ordering.status(ref)
    assert {key: after[key] for key in told} == told
    for cluster in (world.admin, world.target):
        assert (await cluster.list(EVENT, world.order_ns))["items"] == []


@pytest.mark.row("M09")
@pytest.mark.parametrize("policy", ["Retain", "Delete"])
async def test_schema_created_by_hand_is_a_collision_and_outlives_the_order(ordering: Ordering, policy: str) -> None:
    await ordering.plane()
    ordering.mariadb.schemas["reports"] = Schema(SOMEBODY, "")
    ref = await ordering.order(deletionPolicy=policy)
    async with ordering.neighbours():
        for _ in range(2):
            await ordering.world.reconcile(ref)
            assert await both(ordering, ref) == ("DatabaseCollision", "WaitingForCredentials")
        assert await ordering.database(ref) is None
        assert ordering.openbao.roles == {}
        assert "roleName" not in await ordering.status(ref)
        await ordering.delete(ref)
        await ordering.taken_down(ref)
    assert ordering.mariadb.comments == {"reports": ""}
    assert await ordering.world.leases() == []


@pytest.mark.row("M09")
async def test_lost_openbao_response_does_not_turn_our_new_schema_into_a_collision(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.order()
    ordering.openbao.refuse["run"] = OpenBaoError("OpenBao gave no answer")
    async with ordering.neighbours():
        await run(ordering.world.orders.admit, ref)
        with pytest.raises(ApplicationError, match="gave no answer"):
            await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
        assert await ordering.database(ref) is None, "no answer is no yes"
        ordering.openbao.refuse.clear()
        await ordering.reconcile_until(ref, reasons.DELIVERED)


@pytest.mark.row("M09")
@pytest.mark.real_server
async def test_ownership_of_the_schema_is_not_checked_for_an_order_that_predates_claims(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready(deletionPolicy="Delete")
    (claim,) = await ordering.world.name_claims()
    unkeyed: dict[str, Any] = {"metadata": {"labels": {manifests.SCHEMA_KEY: None}}}
    await ordering.admin.patch(LEASE, ordering.world.plane_ns, claim["metadata"]["name"], unkeyed)
    ordering.mariadb.schemas["reports"] = Schema(SOMEBODY, "")
    audit, calls = Audit(ordering.world.stack), len(ordering.openbao.calls)
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("DatabaseProvisioned", "Delivered")
    assert writes(await audit.asked(ordering.world.plane_ns, ordering.world.order_ns)) == []
    database = await ordering.database(ref)
    assert database is not None
    await ordering.admin.delete(
        DATABASE, ordering.world.plane_ns, database["metadata"]["name"], database["metadata"]["uid"]
    )
    async with ordering.neighbours():
        await ordering.reconcile_until(ref, reasons.DELIVERED)
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert "run" not in ordering.openbao.calls[calls:], "mariadb-operator drops the schema, by the Database's policy"


@pytest.mark.row("M24")
async def test_schema_recreated_by_hand_is_not_dropped_with_the_order(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready(deletionPolicy="Delete")
    ordering.mariadb.schemas["reports"] = Schema(SOMEBODY, "")
    database = await ordering.database(ref)
    assert database is not None
    hold = {"metadata": {"finalizers": ["example.org/hold"]}}
    await ordering.admin.patch(DATABASE, ordering.world.plane_ns, database["metadata"]["name"], hold)
    await ordering.delete(ref)
    assert (await ordering.world.torn_down(ref)).remaining
    live = await ordering.database(ref)
    assert live is not None
    assert live["spec"]["cleanupPolicy"] == "Skip"
    free: dict[str, Any] = {"metadata": {"finalizers": []}}
    await ordering.admin.patch(DATABASE, ordering.world.plane_ns, database["metadata"]["name"], free)
    await ordering.taken_down(ref)
    assert ordering.mariadb.comments == {"reports": ""}
    assert await ordering.world.leases() == [], "the name is its owner's"


@pytest.mark.row("M24")
@pytest.mark.parametrize("policy", ["Retain", "Delete"])
async def test_deleting_a_colliding_order_leaves_the_other_orders_schema_and_claim(
    ordering: Ordering, policy: str
) -> None:
    await ordering.plane()
    await ordering.ready()
    kept = dict(ordering.mariadb.comments)
    claims = await ordering.world.leases()
    other = await ordering.order("other", databaseName="reports", deletionPolicy=policy)
    async with ordering.neighbours():
        await ordering.world.reconcile(other)
        assert (await ordering.reasons(other))["DatabaseReady"] == "DatabaseCollision"
    await ordering.delete(other)
    await ordering.taken_down(other)
    assert ordering.mariadb.comments == kept
    assert await ordering.world.leases() == claims


@pytest.mark.row("M24")
async def test_schema_that_the_order_recreated_is_dropped_with_the_order(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready(deletionPolicy="Delete")
    live = await ordering.database(ref)
    assert live is not None
    await ordering.admin.delete(DATABASE, ordering.world.plane_ns, live["metadata"]["name"], live["metadata"]["uid"])
    ordering.mariadb.schemas.clear()  # mariadb-operator drops it with the Database
    async with ordering.neighbours():
        await ordering.reconcile_until(ref, reasons.DELIVERED)
    assert ordering.mariadb.comments.keys() == {"reports"}
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert ordering.mariadb.comments == {}


@pytest.mark.row("M24")
async def test_retained_schema_is_reused_by_a_recreated_order_and_can_then_be_dropped(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    kept = dict(ordering.mariadb.comments)
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert ordering.mariadb.comments == kept
    ref = await ordering.ready(deletionPolicy="Delete")
    assert ordering.mariadb.comments == kept
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert ordering.mariadb.comments == {}
    assert await ordering.world.leases() == []


@pytest.mark.row("M24")
async def test_schema_is_dropped_if_the_order_is_deleted_before_its_database_child_exists(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.order()
    ordering.openbao.refuse["run"] = OpenBaoError("OpenBao gave no answer")
    async with ordering.neighbours():
        await run(ordering.world.orders.admit, ref)
        with pytest.raises(ApplicationError, match="gave no answer"):
            await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
    assert ordering.mariadb.comments.keys() == {"reports"}
    ordering.openbao.refuse.clear()
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert ordering.mariadb.comments == {}


@pytest.mark.row("M09")
async def test_collision_of_a_restored_order_gives_the_sql_that_reclaims_its_schema(
    ordering: Ordering,
) -> None:
    await ordering.plane()
    ordering.mariadb.schemas["reports"] = Schema(SOMEBODY, "the uid that the order had")
    ref = await ordering.order()
    async with ordering.neighbours():
        await ordering.world.reconcile(ref)
        said = (await ordering.conditions(ref))["DatabaseReady"]
        assert said["reason"] == "DatabaseCollision"
        found = re.search(r"ALTER DATABASE `reports` COMMENT '([^']+)'", said["message"])
        assert found is not None
        ordering.mariadb.schemas["reports"] = Schema(SOMEBODY, found[1])
        await ordering.reconcile_until(ref, reasons.DELIVERED)


@pytest.mark.row("M26")
@pytest.mark.parametrize("answers", [True, False])
async def test_without_the_plane_a_schema_is_dropped_only_if_its_ownership_is_confirmed(
    ordering: Ordering, answers: bool
) -> None:
    await ordering.plane()
    ref = await ordering.ready(deletionPolicy="Delete")
    await ordering.world.delete_plane()
    await ordering.delete(ref)
    if not answers:
        ordering.openbao.refuse["login"] = OpenBaoError("OpenBao gave no answer")
    await ordering.world.torn_down(ref)
    assert await ordering.find(ref) is None
    assert bool(ordering.mariadb.comments) != answers
    assert len(await ordering.world.leases()) == (0 if answers else 1)


@pytest.mark.row("M15")
async def test_foreign_database_under_the_childs_name_is_left_alone(ordering: Ordering) -> None:
    world = ordering.world
    await ordering.plane()
    ref = await ordering.order()
    name = f"{manifests.prefix(ref)}database"
    spec = {"mariaDbRef": {"name": "other"}, "name": "theirs", "cleanupPolicy": "Skip"}
    theirs = await ordering.admin.create(
        DATABASE, {"metadata": {"name": name, "namespace": world.plane_ns}, "spec": spec}
    )
    async with ordering.neighbours(database=False):
        await ordering.reconcile_until(ref, reasons.COLLISION, reasons.DATABASE_READY)
    assert await ordering.database(ref) == theirs


async def test_all_databases_are_listed_only_for_an_order_without_its_own_database(
    ordering: Ordering, monkeypatch: pytest.MonkeyPatch
) -> None:
    await ordering.plane()
    listed = list[str | None]()
    real = Cluster.list

    async def counted(self: Cluster, kind: Kind, *rest: Any, **more: Any) -> Any:
        if kind is DATABASE and self is ordering.world.clusters.management:
            listed.append(more.get("name"))
        return await real(self, kind, *rest, **more)

    monkeypatch.setattr(Cluster, "list", counted)
    ref = await ordering.ready()
    assert None in listed
    listed.clear()
    await ordering.world.reconcile(ref)
    await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
    assert set(listed) == {f"{manifests.prefix(ref)}database"}


@pytest.mark.real_server
async def test_a_new_order_reads_no_database_of_another_order(
    ordering: Ordering, monkeypatch: pytest.MonkeyPatch
) -> None:
    await ordering.plane()
    await ordering.ready("other")
    schemas, real = set[str](), Cluster.list

    async def recorded(self: Cluster, kind: Kind, *rest: Any, **more: Any) -> Any:
        found = await real(self, kind, *rest, **more)
        if kind is DATABASE and self is ordering.world.clusters.management:
            schemas.update(each["spec"]["name"] for each in found["items"])
        return found

    monkeypatch.setattr(Cluster, "list", recorded)
    await ordering.world.reconcile(await ordering.ready())
    assert schemas == {"reports"}


@pytest.mark.row("M09")
@pytest.mark.parametrize("labelled", [True, False])
async def test_database_without_claim_or_schema_still_blocks_its_name_for_other_orders(
    ordering: Ordering, labelled: bool
) -> None:
    await ordering.plane()
    first, namespace = await ordering.ready(), ordering.world.plane_ns
    await ordering.admin.delete_all(LEASE, namespace, manifests.marks(first, "").labels)
    ordering.mariadb.schemas.clear()
    if not labelled:  # as CobaltCore and earlier releases create it
        bare: dict[str, Any] = {"metadata": {"labels": {manifests.SCHEMA_HASH: None}}}
        await ordering.admin.patch(DATABASE, namespace, f"{manifests.prefix(first)}database", bare)
    before, second = await ordering.database(first), await ordering.order("other", databaseName="reports")
    await ordering.world.reconcile(first)
    await ordering.world.reconcile(second)
    assert await both(ordering, second) == ("DatabaseCollision", "WaitingForCredentials")
    assert (await ordering.database(first), await ordering.world.name_claims()) == (before, [])
    assert second.workflow_id not in str(await ordering.world.leases())


@pytest.mark.parametrize("served", [False, True])
async def test_store_of_another_provider_is_refused_and_does_not_block_deletion(
    ordering: Ordering, served: bool
) -> None:
    await ordering.plane()
    await ordering.ready("other")  # the client certificate exists, so a login would be possible
    ref = await (ordering.ready() if served else ordering.order())
    meta = {"name": "openbao-tenant-store", "namespace": ordering.world.plane_ns}
    await ordering.admin.create(SECRET_STORE, {"metadata": meta, "spec": {"provider": {"fake": {"data": []}}}})
    ordering.openbao.calls.clear()
    await run(ordering.world.orders.admit, ref)
    with pytest.raises(ApplicationError, match=r"/openbao-tenant-store has spec\.provider\.fake") as refusal:
        await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
    assert (refusal.value.type, refusal.value.non_retryable, ordering.openbao.calls) == (OPENBAO, True, [])
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert ("login" in ordering.openbao.calls) == served, "only the order's generator has an address"
    assert len(ordering.openbao.roles) == 1


@pytest.mark.row("M15")
async def test_edited_deletion_policy_is_copied_to_the_database_child(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    for policy, cleanup in (("Delete", "Delete"), ("Retain", "Skip")):
        await ordering.edit(ref, deletionPolicy=policy)
        await ordering.world.reconcile(ref)
        live = await ordering.database(ref)
        assert live is not None
        assert live["spec"]["cleanupPolicy"] == cleanup


@pytest.mark.row("M21")
@pytest.mark.real_server
async def test_ca_certificate_is_delivered_only_while_tls_is_enabled(ordering: Ordering) -> None:
    world = ordering.world

    async def tls(mode: str) -> None:
        database = {"database": {"tls": {"mode": mode, "caBundleSecretRef": {"name": "ca", "key": "other"}}}}
        await ordering.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", {"spec": {"infrastructure": database}})

    await ordering.plane()
    ref = await ordering.ready()
    await tls("verify-full")
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("DatabaseProvisioned", "WaitingForCABundle")
    assert "ca.crt" not in await ordering.delivered(ref)
    bundle = {"metadata": {"name": "ca", "namespace": world.plane_ns}, "data": {"ca.crt": b64encode(b"PEM").decode()}}
    await ordering.admin.create(SECRET, bundle)
    await ordering.world.reconcile(ref)
    assert (await ordering.delivered(ref))["ca.crt"] == "PEM"
    assert (await ordering.status(ref))["secretKeys"][-1] == "ca.crt"
    await world.audit.flush()
    audit = Audit(world.stack)
    await ordering.world.reconcile(ref)
    asked = await audit.asked(world.plane_ns, world.order_ns)
    assert writes(asked) == []
    assert sorted(one.resource for one in asked) == sorted((*READS, "secrets")), "and the authority"
    await ordering.admin.patch(SECRET, ref.namespace, delivered_name(ref), {"data": {"theirs": "a2VwdA=="}})
    await tls("disabled")
    await ordering.world.reconcile(ref)
    data = await ordering.delivered(ref)
    assert "ca.crt" not in data
    assert data["theirs"] == "kept"
    assert (await ordering.status(ref))["secretKeys"][-1] == "password"


@pytest.mark.row("M21")
async def test_url_without_a_ca_file_is_reported_as_not_enforcing_tls(ordering: Ordering) -> None:
    tls = {"mode": "verify-full", "caBundleSecretRef": {"name": "ca"}}
    await ordering.plane(infrastructure={"database": {"clusterRef": {"name": "mariadb"}, "tls": tls}})
    meta = {"name": "ca", "namespace": ordering.world.plane_ns}
    await ordering.admin.create(SECRET, {"metadata": meta, "data": {"ca.crt": b64encode(b"PEM").decode()}})
    ref = await ordering.ready(secret={"formats": ["URL"]})
    assert "TLS until spec.secret.caFile" in (await ordering.conditions(ref))["DeliveryReady"]["message"]
    await ordering.edit(ref, secret={"caFile": "/ca.crt"})
    await ordering.world.reconcile(ref)
    assert "TLS" not in (await ordering.conditions(ref))["DeliveryReady"]["message"]


@pytest_asyncio.fixture
async def operator_there(ordering: Ordering) -> AsyncIterator[None]:
    """The kinds of mariadb-operator on the target cluster, for as long as a test needs them there."""
    target, files = ordering.world.target, ("mariadbs.yaml", "databases.yaml")
    definitions = [definition(f"../local/crds/{file}") for file in files]
    for each in definitions:
        await target.create(CRD, each)
    for kind in (MARIADB, DATABASE):
        await until(lambda kind=kind: _served(target, kind))  # type: ignore[misc]
    yield
    for each in definitions:
        live = await target.get(CRD, None, each["metadata"]["name"])
        assert live is not None
        await target._request("DELETE", CRD, None, live["metadata"]["name"])


async def _served(cluster: Cluster, kind: Kind) -> bool:
    try:
        await cluster.list(kind)
    except NotServed:
        return False
    return True


@pytest.mark.row("M20")
async def test_database_is_created_on_the_cluster_and_in_the_namespace_of_keystone(
    ordering: Ordering, operator_there: None
) -> None:
    """MariaDB and Database are where Keystone is; identity and credential stay beside the plane."""
    world = ordering.world
    keystone = {"mode": "Managed", "targetClusterRef": {"name": TARGET}, "namespace": {"name": world.order_ns}}
    await ordering.plane(mariadb=False, services={"keystone": keystone})
    await world.target.create(MARIADB, {"metadata": {"name": "mariadb", "namespace": world.order_ns}, "spec": {}})
    await set_ready(world.target, MARIADB, world.order_ns, "mariadb")
    ref = await ordering.order(cluster=TARGET)
    name = f"{manifests.prefix(ref)}database"

    async def made() -> bool:
        return await world.target.get(DATABASE, world.order_ns, name) is not None

    async def schema() -> None:
        await until(made)
        await set_ready(world.target, DATABASE, world.order_ns, name)

    async with ordering.neighbours(database=False):
        playing = asyncio.create_task(schema())
        await ordering.reconcile_until(ref, reasons.DELIVERED)
        await playing
    assert await ordering.admin.get(DATABASE, world.plane_ns, name) is None
    assert (await ordering.delivered(ref))["host"] == f"mariadb.{world.order_ns}.svc"
    await ordering.delete(ref)
    while await ordering.find(ref) is not None:
        await ordering.world.torn_down(ref)
        await ordering.eso.release_deleted()
    assert not await made()


@pytest.mark.row("M22")
async def test_refreshed_credential_is_delivered_and_logged_once(
    ordering: Ordering, caplog: pytest.LogCaptureFixture
) -> None:
    await ordering.plane()
    text = "delivered a refreshed database credential"
    with caplog.at_level("INFO"):
        ref = await ordering.ready()
        assert text not in caplog.text
        user = await ordering.issue(manifests.credentials_name(ref))
        await ordering.world.reconcile(ref)
        await ordering.world.reconcile(ref)
    assert (await ordering.delivered(ref))["username"] == user
    (said,) = [record for record in caplog.records if record.message == text]
    assert said.__dict__["username"] == user
    assert said.__dict__["order"] == ref.workflow_id


@pytest.mark.row("M22")
async def test_refreshed_credential_is_delivered_while_the_server_is_not_ready(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    await ordering.server("False")
    user = await ordering.issue(manifests.credentials_name(ref))
    await ordering.world.reconcile(ref)
    assert (await ordering.delivered(ref))["username"] == user
    assert await both(ordering, ref) == ("DatabaseProvisioned", "Delivered")


@pytest.mark.row("M22")
@pytest.mark.parametrize("away", ["schema", "openbao"])
async def test_refreshed_credential_is_delivered_despite_a_schema_or_openbao_failure(
    ordering: Ordering, away: str
) -> None:
    """The current credential expires within a day, and the repair may take longer."""
    await ordering.plane()
    ref = await ordering.ready()
    user = await ordering.issue(manifests.credentials_name(ref))
    if away == "schema":
        name = f"{manifests.prefix(ref)}database"
        await set_ready(ordering.admin, DATABASE, ordering.world.plane_ns, name, "False", "Failed")
    else:
        ordering.openbao.refuse["login"] = OpenBaoError("OpenBao answered 403 to POST auth: permission denied", 403)
    with suppress(ApplicationError):
        await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
    assert (await ordering.delivered(ref))["username"] == user


@pytest.mark.row("M18", "M29")
async def test_refresh_time_in_the_status_belongs_to_the_delivered_user(ordering: Ordering) -> None:
    """External Secrets writes the Secret first, so its event arrives before the refresh time is reported."""
    await ordering.plane()
    ref = await ordering.ready()
    name, when = manifests.credentials_name(ref), "2031-01-01T00:00:00Z"

    async def delivered() -> bool:
        return (await ordering.delivered(ref))["username"] == user

    async def later() -> None:
        await until(delivered)  # the Secret does not wait for the time
        await ordering.say(name, when)

    user = await ordering.write(name)
    saying = asyncio.create_task(later())
    await ordering.world.reconcile(ref)
    await saying
    assert (await ordering.status(ref))["credentialsRefreshedAt"] == when
    # A missing refresh time delays the step only briefly. The next reconciliation picks it up.
    user = await ordering.write(name)
    await ordering.world.reconcile(ref)
    assert (await ordering.delivered(ref))["username"] == user
    assert await both(ordering, ref) == ("DatabaseProvisioned", "Delivered")
    await ordering.say(name, "2031-01-02T00:00:00Z")
    await ordering.world.reconcile(ref)
    assert (await ordering.status(ref))["credentialsRefreshedAt"] == "2031-01-02T00:00:00Z"


async def test_poll_of_a_waiting_order_does_not_log_in_to_openbao(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.order()
    async with ordering.neighbours(external=False):
        await ordering.world.reconcile(ref)
    assert (await ordering.reasons(ref))["DatabaseReady"] == "WaitingForCredentials"
    calls = len(ordering.openbao.calls)
    looked = await ordering.world.steps.check(await ordering.inputs(ref))
    assert not looked.due
    assert [v.reason for v in looked.outcome.verdicts] == ["WaitingForCredentials", "WaitingForCredentials"]
    live = await ordering.conditions(ref)
    assert looked.outcome.verdicts[0].message == live["DatabaseReady"]["message"]
    assert ordering.openbao.calls[calls:] == []


@pytest.mark.parametrize("step", ["provision", "removal"])
async def test_untrusted_client_certificate_is_reissued_unless_it_is_new(
    ordering: Ordering, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    """After a CA renewal, cert-manager keeps the certificate until it expires."""
    world = ordering.world
    await ordering.plane()
    ref = await ordering.ready()

    async def certificate() -> str:
        live = await ordering.admin.get(SECRET, world.plane_ns, CLIENT)
        return str(live["metadata"]["uid"]) if live else ""

    async def fail() -> None:
        with suppress(ApplicationError):
            if step == "provision":
                await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
            else:
                await ordering.world.torn_down(ref)

    ordering.openbao.refuse["login"] = OpenBaoError("not of ours", untrusted=True, transient=False)
    if step == "removal":
        await ordering.delete(ref)
    before = await certificate()
    await fail()
    assert await certificate() == before, "a new one would not help"
    monkeypatch.setattr(context, "_YOUNGEST_REISSUED", timedelta())
    await fail()
    assert await certificate() == ""


async def test_openbao_refusal_raises_a_permanent_openbao_error_and_closes_the_session(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.order()
    async with ordering.neighbours():
        ordering.openbao.refuse["write"] = OpenBaoError("OpenBao answered 400 to POST x: no", 400)
        await run(ordering.world.orders.admit, ref)
        with pytest.raises(ApplicationError) as caught:
            await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
    assert (caught.value.type, caught.value.non_retryable) == ("OpenBaoError", True)
    assert ordering.openbao.calls[-4:] == ["read", "run", "write", "close"]
    assert await ordering.database(ref) is None, "no Database before its role"


async def test_role_that_openbao_stores_differently_than_written_is_an_error(
    ordering: Ordering, monkeypatch: pytest.MonkeyPatch
) -> None:
    await ordering.plane()
    ref = await ordering.order()
    answer = ordering.openbao.answer

    def shortening(method, path, body):
        return answer(method, path, body and {**body, "max_ttl": 60})

    monkeypatch.setattr(ordering.openbao, "answer", shortening)
    async with ordering.neighbours():
        await run(ordering.world.orders.admit, ref)
        with pytest.raises(ApplicationError, match="differs from what was just written"):
            await run(ordering.world.steps.provision_database, await ordering.inputs(ref))


@pytest.mark.row("M29")
async def test_failed_step_reports_the_openbao_role_name_if_the_role_may_already_exist(
    ordering: Ordering, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Manual cleanup needs status.roleName to find the role."""
    await ordering.plane()
    ref = await ordering.order()
    named = ({"roleName": manifests.role_name(ref, ordering.world.plane_ns)},)

    async def told() -> tuple[object, ...]:
        with pytest.raises(ApplicationError) as caught:
            await run(ordering.world.steps.provision_database, await ordering.inputs(ref))
        return tuple(caught.value.details)

    async with ordering.neighbours():
        ordering.openbao.refuse["login"] = OpenBaoError("OpenBao gave no answer")
        await run(ordering.world.orders.admit, ref)
        assert await told() == ()
        ordering.openbao.refuse = {"write": OpenBaoError("OpenBao gave no answer")}
        assert await told() == named
        ordering.openbao.refuse.clear()
        real = Cluster.apply

        async def refused(self: Cluster, kind: Kind, *rest: Any, **more: Any) -> Any:
            if kind is DATABASE:
                raise ClusterError("applying Database", 503, "ServiceUnavailable", "")
            return await real(self, kind, *rest, **more)

        monkeypatch.setattr(Cluster, "apply", refused)
        assert await told() == named


@pytest.mark.row("M25")
@pytest.mark.parametrize("call", ["login", "revoke", "delete"])
async def test_openbao_failure_in_teardown_keeps_children_and_finalizer(ordering: Ordering, call: str) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    before = await ordering.children()
    await ordering.delete(ref)
    ordering.openbao.refuse[call] = OpenBaoError("OpenBao answered 400 to POST x: no", 400)
    with pytest.raises(ApplicationError, match='removing OpenBao database role "order'):
        await ordering.world.torn_down(ref)
    assert await ordering.children() == before
    assert await ordering.secret(ref) is not None
    assert (await ordering.live(ref))["metadata"]["finalizers"] == [KIND.finalizer]
    if call == "revoke":
        assert ordering.openbao.roles, "the role stays while its leases are not revoked"
    ordering.openbao.refuse.clear()
    await ordering.taken_down(ref)
    assert [one for one in await ordering.children() if not one.startswith("Certificate")] == []
    assert ordering.openbao.roles == {}


@pytest.mark.row("M25")
async def test_deletion_waits_for_an_unreachable_server_and_names_the_forced_revocation(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready(deletionPolicy="Delete")
    before = await ordering.children()
    await ordering.delete(ref)
    ordering.openbao.refuse["revoke"] = UsersNotRevoked("connection refused", 400, transient=True)
    (left,) = (await ordering.world.torn_down(ref)).remaining
    role = manifests.role_name(ref, ordering.world.plane_ns)
    assert f"bao lease revoke -force -prefix database/mariadb/creds/{role}" in left
    assert await ordering.children() == before
    # The user follows that advice and deletes the MariaDB, which will never respond again.
    ordering.openbao.refuse = {"run": OpenBaoError("OpenBao answered 500: connection refused", 500)}
    await ordering.without_server()
    await ordering.taken_down(ref)


@pytest.mark.row("M23")
async def test_teardown_revokes_a_second_time_for_credentials_fetched_meanwhile(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    await ordering.delete(ref)
    calls = len(ordering.openbao.calls)
    await ordering.taken_down(ref)
    first = ["login", "read", "kill", "revoke", "kill", "delete", "read", "read", "close"]
    confirmation = ["login", "check", "kill", "close"]
    second = ["login", "read", "revoke", "delete", "read", "read", "close"]
    assert ordering.openbao.calls[calls:] == [*first, *confirmation, *second]


@pytest.mark.row("M25")
@pytest.mark.real_server
async def test_missing_database_crd_blocks_deletion_only_if_the_plane_issues_credentials(ordering: Ordering) -> None:
    """A plane that issues no credentials may lack mariadb-operator. For other planes the absence may be brief."""
    far: dict[str, Any] = {"services": {"keystone": {"mode": "Managed", "targetClusterRef": {"name": TARGET}}}}
    database = {"clusterRef": {"name": "mariadb"}, "credentialsMode": "Static"}
    static: dict[str, Any] = {"infrastructure": {"database": database}}
    await ordering.plane(mariadb=False, **far, **static)
    ref = await ordering.order()
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("DynamicCredentialsUnavailable", "DynamicCredentialsUnavailable")
    await ordering.delete(ref)
    dynamic = {"infrastructure": {"database": {"credentialsMode": "Dynamic"}}}
    await ordering.admin.patch(CONTROL_PLANE, ordering.world.plane_ns, "cp", {"spec": dynamic})
    with pytest.raises(ApplicationError, match="is its CRD installed"):
        await ordering.world.torn_down(ref)
    inputs = await ordering.inputs(ref)
    with pytest.raises(NotServed):
        await ordering.world.steps.check_removal(inputs)
    await ordering.admin.patch(CONTROL_PLANE, ordering.world.plane_ns, "cp", {"spec": static})
    assert (await ordering.world.steps.check_removal(await ordering.inputs(ref))).remaining == ()
    await ordering.world.torn_down(ref)
    assert await ordering.find(ref) is None


@pytest.mark.row("M26")
async def test_role_left_in_openbao_is_logged_only_once_during_a_long_teardown(
    ordering: Ordering, caplog: pytest.LogCaptureFixture
) -> None:
    """Only its Database remains, and its deletion is held for a while."""
    await ordering.plane()
    ref = await ordering.order()
    async with ordering.neighbours(database=False):
        await ordering.reconcile_until(ref, reasons.WAITING_FOR_DATABASE, reasons.DATABASE_READY)
    held = await ordering.database(ref)
    assert held is not None
    hold = {"metadata": {"finalizers": ["example.org/hold"]}}
    await ordering.admin.patch(DATABASE, ordering.world.plane_ns, held["metadata"]["name"], hold)
    for kind in (CERTIFICATE, SECRET):
        client = await ordering.admin.get(kind, ordering.world.plane_ns, CLIENT)
        assert client is not None
        await ordering.admin.delete(kind, ordering.world.plane_ns, CLIENT, client["metadata"]["uid"])
    await ordering.delete(ref)
    with caplog.at_level("WARNING"):
        for _ in range(2):
            assert (await ordering.world.torn_down(ref)).remaining
    free: dict[str, Any] = {"metadata": {"finalizers": []}}
    await ordering.admin.patch(DATABASE, ordering.world.plane_ns, held["metadata"]["name"], free)
    while await ordering.find(ref) is not None:
        await ordering.world.torn_down(ref)
    role = manifests.role_name(ref, ordering.world.plane_ns)
    text = f'the OpenBao client certificate is gone; leaving database role "{role}" to its TTLs'
    assert [record.message for record in caplog.records].count(text) == 1
    assert ordering.openbao.roles.keys() == {role}


@pytest.mark.row("M26")
async def test_without_the_plane_teardown_uses_cobaltcores_default_openbao_address(
    ordering: Ordering, caplog: pytest.LogCaptureFixture
) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    await ordering.world.delete_plane()
    await ordering.delete(ref)
    ordering.openbao.refuse["login"] = OpenBaoError("OpenBao gave no answer")
    with caplog.at_level("ERROR"):
        await ordering.world.torn_down(ref)
    assert await ordering.find(ref) is None
    assert ordering.openbao.servers[-1].server == "https://openbao.shared-services.svc:8200"
    assert "OpenBao gave no answer" in caplog.text
    assert await ordering.secret(ref) is None
    await ordering.eso.release_deleted()
    assert await ordering.admin.get(EXTERNAL_SECRET, ordering.world.plane_ns, manifests.credentials_name(ref)) is None


@pytest.mark.row("M26")
@pytest.mark.parametrize("gone", ["plane", "store"])
async def test_role_is_deleted_in_its_own_openbao_after_the_store_or_plane_is_gone(
    ordering: Ordering, gone: str
) -> None:
    world = ordering.world
    login = {"mountPath": "kubernetes/other", "role": "eso-tenant"}
    vault = {"server": "https://bao.example.org", "auth": {"kubernetes": login}}
    meta = {"name": "openbao-tenant-store", "namespace": world.plane_ns}
    store = await ordering.admin.create(SECRET_STORE, {"metadata": meta, "spec": {"provider": {"vault": vault}}})
    await ordering.plane()
    ref = await ordering.ready()
    await ordering.admin.delete(SECRET_STORE, world.plane_ns, meta["name"], store["metadata"]["uid"])
    if gone == "plane":
        await world.delete_plane()
    await ordering.delete(ref)
    calls = len(ordering.openbao.servers)
    await ordering.taken_down(ref)
    there = OpenBaoAddress(server="https://bao.example.org", mount="kubernetes/other")
    assert {*ordering.openbao.servers[calls:]} == {there}
    assert ordering.openbao.roles == {}


@pytest.mark.row("M26")
async def test_without_the_plane_a_failed_delete_request_is_retried(ordering: Ordering) -> None:
    """A leftover Database would block its schema name for all later orders."""
    await ordering.plane()
    ref = await ordering.ready()
    await ordering.world.delete_plane()
    await ordering.delete(ref)
    meddled, refused = Meddled(ordering.world.clusters.management), list[str]()

    async def refuse(call: Call) -> None:
        if call.method == "DELETE" and call.plural == "databases" and not refused:
            refused.append(str(call))
            raise ClusterError(str(call), 503, "ServiceUnavailable", "not now")

    meddled.before = refuse
    ordering.world.use(Runner(Clusters(meddled, REGISTRATIONS), ordering.openbao))
    await ordering.world.torn_down(ref)
    left = (await ordering.admin.list(DATABASE, ordering.world.plane_ns))["items"]
    assert (len(refused), [each for each in left if not each["metadata"].get("deletionTimestamp")]) == (1, [])


async def test_order_with_a_name_too_long_for_a_label_is_released_at_once(ordering: Ordering) -> None:
    ref = OrderRef(kind="MariaDBDatabase", cluster="", namespace=ordering.world.order_ns, name="a" * 64)
    await ordering.plane()
    short = await ordering.order(finalizers=(KIND.finalizer,))
    await ordering.delete(short)
    inputs = (await ordering.inputs(short)).model_copy(update={"ref": ref})
    assert not (await run(ordering.world.steps.remove_database, inputs)).remaining
    assert ordering.openbao.calls == []


@pytest.mark.real_server
async def test_order_is_not_ready_until_its_dropped_database_user_is_replaced(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    ordering.mariadb.users.pop((await ordering.delivered(ref))["username"])
    ordering.openbao.refuse["check"] = OpenBaoError("permission denied", 403)
    await ordering.world.reconcile(ref)
    assert await both(ordering, ref) == ("DatabaseProvisioned", "Delivered"), "a failed check proves nothing"
    ordering.openbao.refuse.clear()
    audit = Audit(ordering.world.stack)
    for _ in range(2):
        await ordering.world.reconcile(ref)
        assert await both(ordering, ref) == ("WaitingForCredentials", "WaitingForCredentials")
    assert [one.split(" ")[1] for one in writes(await audit.asked(ordering.world.plane_ns))] == ["externalsecrets"]
    user = await ordering.issue(manifests.credentials_name(ref))
    await ordering.reconcile_until(ref, reasons.DELIVERED)
    assert (await ordering.delivered(ref))["username"] == user


async def test_blocked_deletion_names_the_unready_mariadb(ordering: Ordering) -> None:
    await ordering.plane()
    ref, namespace = await ordering.ready(), ordering.world.plane_ns
    hold = {"metadata": {"finalizers": ["database.k8s.mariadb.com/finalizer"]}}
    await ordering.admin.patch(DATABASE, namespace, f"{manifests.prefix(ref)}database", hold)
    await set_ready(ordering.admin, MARIADB, namespace, "mariadb", "False", "PodNotReady")
    await ordering.delete(ref)
    removal = await ordering.world.torn_down(ref)
    assert removal.remaining[-1].startswith(f"MariaDB {namespace}/mariadb to be Ready (PodNotReady")
    inputs = await ordering.inputs(ref)
    assert await ordering.world.steps.check_removal(inputs) == removal.model_copy(update={"done": ()})


async def test_deletion_removes_the_openbao_role_left_by_an_interrupted_login_check(ordering: Ordering) -> None:
    await ordering.plane()
    ref = await ordering.ready()
    ordering.openbao.roles[manifests.checking_role_name(ref, ordering.world.plane_ns)] = {}
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert ordering.openbao.roles == {}


async def test_deletion_removes_the_journal_of_an_earlier_release(ordering: Ordering) -> None:
    await ordering.plane()
    ref, namespace = await ordering.ready(), ordering.world.plane_ns
    name = f"{manifests.prefix(ref)}journal"
    meta = {"name": name, "namespace": namespace, "labels": dict(manifests.marks(ref, "").labels)}
    await ordering.admin.create(LEASE, {"metadata": meta, "spec": {"holderIdentity": ref.workflow_id}})
    await ordering.delete(ref)
    await ordering.taken_down(ref)
    assert await ordering.admin.get(LEASE, namespace, name) is None


@pytest.mark.real_server
async def test_new_order_has_observed_generation_minus_one(ordering: Ordering) -> None:
    assert await ordering.status(await ordering.order()) == {"observedGeneration": -1}
