"""The command line without a worker, and `doctor` with every detectable fault at once.

Each fault is real, must be reported on its own line with a remedy, and is undone afterwards.
"""

import asyncio
import base64
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import UTC, datetime

import pytest
import pytest_asyncio
import yaml

from deploy.local import kube
from deploy.local.parts import planes
from tests import ROOT
from tests.support.command_line import Output, closed_port, failed, found, run
from tests.support.stack.broken_installation import a_kind_unserved, a_right_revoked
from tests.support.stack.scene import place_of
from tests.support.stack.stage import LEASES, Object, Order, Stage, unique
from tests.support.waiting import next_second

pytestmark = pytest.mark.timeout(900)
CREDENTIALS = "keystoneapplicationcredentials.c5c3.io"
STORES = "secretstores.external-secrets.io"


@asynccontextmanager
async def objects(stage: Stage, *made: Object, cluster: str = "management") -> AsyncIterator[None]:
    """Temporary objects, created in order: containers before their contents."""
    await kube.apply(stage.stack, cluster, made)
    try:
        yield
    finally:
        for each in reversed(made):
            group = each["apiVersion"].partition("/")[0] if "/" in each["apiVersion"] else ""
            resource = f"{each['kind'].lower()}s" + (f".{group}" if group else "")
            await stage.delete(cluster, resource, each["metadata"].get("namespace"), each["metadata"]["name"])


@asynccontextmanager
async def a_reference_operator(stage: Stage) -> AsyncIterator[None]:
    """Renews the Lease as a running CobaltCore would."""
    meta = {"name": "c5c3.openstack.c5c3.io", "namespace": "c5c3-system"}
    body = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta}

    async def renew() -> None:
        while True:
            now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
            await kube.apply(
                stage.stack, "management", [{**body, "spec": {"holderIdentity": "go-1", "renewTime": now}}]
            )
            await asyncio.sleep(0.5)

    renewing = asyncio.create_task(renew())
    try:
        yield
    finally:
        renewing.cancel()
        await asyncio.gather(renewing, return_exceptions=True)
        await stage.delete("management", LEASES, meta["namespace"], meta["name"])


def registration(name: str, kubeconfig: bytes) -> Object:
    labels = {"sigs.k8s.io/multicluster-runtime-kubeconfig": "true"}
    return {
        "apiVersion": "v1", "kind": "Secret",
        "metadata": {"name": name, "namespace": "c5c3-clusters", "labels": labels},
        "data": {"kubeconfig": base64.b64encode(kubeconfig).decode()},
    }  # fmt: skip


def marked(kind: str, name: str, namespace: str) -> Object:
    """Metadata of a child whose order does not exist."""
    stem = f"c5c3.io/{kind}"
    labels = {f"{stem}-name": name, f"{stem}-namespace": "team-a", f"{stem}-cluster": ""}
    return {"name": name, "namespace": namespace, "labels": labels}


def orphans(name: str) -> tuple[Object, Object]:
    """A child and a claim."""
    meta = marked("keystoneproject", name, "openstack")
    credentials = {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
    spec = {"cloudCredentialsRef": credentials, "managementPolicy": "unmanaged", "import": {"filter": {"name": name}}}
    return (
        {"apiVersion": "openstack.k-orc.cloud/v1alpha1", "kind": "Project", "metadata": meta, "spec": spec},
        {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta,
         "spec": {"holderIdentity": f"KeystoneProject:team-a/{name}"}},
    )  # fmt: skip


def definitions(*files: str) -> list[Object]:
    """The definitions that the target cluster would serve if it hosted a Keystone."""
    return [yaml.safe_load((ROOT / "deploy" / "local" / "crds" / file).read_text()) for file in files]


def orphaned_database(name: str) -> Object:
    """Beside a Keystone that is placed on a target cluster."""
    spec = {"mariaDbRef": {"name": "gone"}, "name": name.replace("-", "_"), "cleanupPolicy": "Skip"}
    meta = marked("mariadbdatabase", name, "team-b")
    return {"apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "Database", "metadata": meta, "spec": spec}


def broken_plane(namespace: str, address: str) -> list[Object]:
    """A plane without a credential, whose store cannot work and whose Keystone's cluster has no MariaDB for it."""
    where = {"namespace": namespace}
    provider = {"server": f"https://{address}", "path": "kv", "version": "v2",
                "auth": {"kubernetes": {"mountPath": "kubernetes/management", "role": "nobody"}}}  # fmt: skip
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}},
        {
            "apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane", "metadata": {**where, "name": "broken"},
            "spec": {"openStackRelease": "2026.2", "secretStoreRef": {"kind": "SecretStore", "name": "lost"},
                     "infrastructure": {"database": {"clusterRef": {"name": "gone"}, "credentialsMode": "Dynamic"}},
                     "services": {"keystone": {"mode": "Managed", "targetClusterRef": {"name": "edge-1"},
                                               "namespace": {"name": "team-b"}}},
                     "korc": {"adminCredential": {"cloudCredentialsRef": {"secretName": "none"}}}},
        },
        {
            "apiVersion": "external-secrets.io/v1", "kind": "SecretStore", "metadata": {**where, "name": "lost"},
            "spec": {"provider": {"vault": provider}},
        },
    ]  # fmt: skip


@pytest.fixture
def closed() -> Iterator[str]:
    with closed_port() as address:
        yield address


@pytest_asyncio.fixture
async def held(real_stack: Stage) -> AsyncIterator[Order]:
    """An order that is being deleted and cannot go."""
    order = real_stack.order(unique("held"))
    blocker = {
        "apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneApplicationCredential",
        "metadata": {"name": order.name, "namespace": "team-a"},
        "spec": {"controlPlaneRef": {"name": "cp", "namespace": "openstack"},
                 "userRef": {"name": "somebody"}, "projectRef": {"name": order.name}},
    }  # fmt: skip
    await order.place()
    await order.is_ready()
    await kube.apply(real_stack.stack, "management", [blocker])
    await next_second()
    await order.delete()
    await order.reads("ReferencedByApplicationCredentials")
    yield order
    await real_stack.delete("management", CREDENTIALS, "team-a", order.name)
    await order.gone(120)


async def test_doctor_finds_each_of_many_simultaneous_faults_with_a_remedy(
    real_stack: Stage, held: Order, closed: str
) -> None:
    here = real_stack.stack
    served = await real_stack.order(unique("unserved")).place()
    await served.is_ready()
    orphan, namespace = unique("orphan"), unique("broken")
    plain = kube.kubeconfig(here, "target", "operator").read_bytes()
    dead = plain.replace(f"127.0.0.1:{here.ports['target']}".encode(), closed.encode())
    assert dead != plain
    foreign = json.loads(plain)
    foreign["users"][0]["user"] = {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "whoami"}}
    broken = broken_plane(namespace, closed)
    hollow = {**broken[1], "metadata": {"namespace": namespace, "name": "hollow"}}
    hollow["spec"] = {key: hollow["spec"][key] for key in ("openStackRelease", "infrastructure", "korc")}

    async with AsyncExitStack() as troubles:
        await troubles.enter_async_context(real_stack.without("worker", "watcher"))
        holder = {"spec": {"holderIdentity": "somebody-else"}}
        await kube.patch(here, "management", LEASES, "c5c3-system", "c5c3-orders-watcher", holder)
        await served.handle.terminate("a test")
        for trouble in (
            a_right_revoked(real_stack), a_kind_unserved(real_stack), a_reference_operator(real_stack),
            objects(real_stack, *orphans(orphan)), objects(real_stack, *broken, hollow),
            objects(real_stack, *definitions("databases.yaml", "mariadbs.yaml"), cluster="target"),
            objects(real_stack, orphaned_database(orphan), cluster="target"),
            objects(real_stack, registration("edge-dead", dead)),
            objects(real_stack, registration("edge-exec", json.dumps(foreign).encode())),
        ):  # fmt: skip
            await troubles.enter_async_context(trouble)
        claimed = {"AdminCredentialReady": ("AdminCredentialReady", "Set by a test, without Secret and Domain")}
        await planes.set_conditions(here, "ControlPlane", namespace, "hollow", claimed)
        await kube.wait(here, "management", STORES, namespace, "lost", kube.condition("Ready", "False"), 60)
        await old_enough(served)
        said, shown = await asyncio.gather(
            run(here, "doctor", "-o", "json", "--stuck-after", "1", page="doctor-troubled-json"),
            run(here, "doctor", "--stuck-after", "1", columns=120, page="doctor-troubled"),
        )

    assert (said.code, said.json["healthy"]) == (1, False)
    for area, words, remedy in (
        ("rights", ("is not allowed to list certificates.cert-manager.io",), "deploy/rbac/management.yaml"),
        ("management", ("the CRD for Endpoint is missing or does not serve openstack.k-orc.cloud/v1alpha1",),
         "install K-ORC"),
        ("management", ("CobaltCore's operator go-1 is running",), "scale CobaltCore to zero"),
        ("management", ("somebody-else holds the Lease", "did not renew it"), "watcher"),
        ("temporal", ("poll", "c5c3-orders"), "c5c3-orders worker"),  # it may have left the list of pollers
        ("temporal", (f"KeystoneProject {served.namespace}/{served.name}", "has no running workflow"), "watcher"),
        ("targets", ("edge-dead is unreachable",), "Retire a cluster"),
        ("targets", ("edge-exec cannot be used", "exec"), "Secret"),
        ("orders", ("no longer exists", f"Project openstack/{orphan}", f"Lease openstack/{orphan}"),
         "deletes the project"),
        ("orders", ("no longer exists", f"Database team-b/{orphan} on cluster edge-1"), "c5c3-orders revoke team-a"),
        ("planes", (f"{namespace}/broken", "AdminCredentialReady is not True"),
         "start the operator that manages this ControlPlane"),
        ("planes", (f"{namespace}/broken", f"SecretStore {namespace}/lost is not Ready"), "OpenBao"),
        ("planes", (f"{namespace}/hollow", f"Secret {namespace}/none", "is missing"), "operator"),
        ("planes", (f"{namespace}/hollow", "Domain hollow-domain-default"), "K-ORC"),
        ("planes", (f"{namespace}/broken", "DBCredentialsReady is not True"), "setup-database-tenant"),
        ("planes", (f"{namespace}/broken", "MariaDB team-b/gone is not Ready"), "mariadb-operator"),
    ):  # fmt: skip
        check = found(said, *words)
        assert (check["area"], check["state"]) == (area, "fail"), check
        assert remedy in check["remedy"], check
    # The tenant's own order holds this deletion, so the installation is not at fault.
    deletion = found(said, f"team-a/{held.name}", "has been terminating for")
    assert (deletion["area"], deletion["state"]) == ("orders", "warn"), deletion
    assert f"explain KeystoneProject team-a/{held.name}" in deletion["remedy"]
    assert shown.code == 1
    assert shown.too_long(120) == []
    assert not [each for each in real_stack.secrets if each in said.out + shown.out]

    await served.delete()
    await served.gone(120)


def bound_login(name: str, *namespaces: str) -> list[Object]:
    """A ServiceAccount on the target cluster with the orders' role in these namespaces alone, as the chart binds it."""
    group = "rbac.authorization.k8s.io"
    subject = {"kind": "ServiceAccount", "name": name, "namespace": "c5c3-system"}
    return [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "namespace": "c5c3-system"}},
        *(
            {"apiVersion": f"{group}/v1", "kind": "RoleBinding", "metadata": {"name": name, "namespace": namespace},
             "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "c5c3-operator"}, "subjects": [subject]}
            for namespace in namespaces
        ),
    ]  # fmt: skip


async def test_doctor_checks_a_namespaced_cluster_registration_only_in_its_namespaces(real_stack: Stage) -> None:
    here, edge = real_stack.stack, unique("edge")
    inside = real_stack.order(unique("inside"), cluster="target")
    outside = real_stack.order(unique("outside"), cluster="target", namespace="team-b")

    async def doctor(namespaces: str) -> Output:
        token = await kube.call(
            here, "target", "POST", f"/api/v1/namespaces/c5c3-system/serviceaccounts/{edge}/token", {"spec": {}}
        )
        plain = json.loads(kube.kubeconfig(here, "target", "operator").read_bytes())
        plain["users"][0]["user"] = {"token": token["status"]["token"]}
        secret = registration(edge, json.dumps(plain).encode())
        secret["data"]["namespaces"] = base64.b64encode(namespaces.encode()).decode()
        async with objects(real_stack, secret):
            listed = await run(here, "list", "--cluster", edge, "-o", "json")
            seen = {each["name"] for each in listed.json["orders"]}
            assert (inside.name in seen, outside.name in seen) == (True, False), listed.out
            refused = [each for each in listed.json["unread"] if "403" in each["error"]]
            assert bool(refused) == (namespaces != "team-a")
            if namespaces == "team-a":
                assert listed.code == 0
                await explained()
            return await run(here, "doctor", "-o", "json")

    async def explained() -> None:
        said = await run(here, "explain", "KeystoneProject", f"team-a/{inside.name}@{edge}", "-o", "json")
        assert said.json["order"]["name"] == inside.name
        assert said.json["unread"] == []
        said = await run(here, "explain", "KeystoneProject", f"team-b/{outside.name}@{edge}")
        assert (said.code, "is registered only for orders in team-a\n" in said.err) == (1, True)

    # The watcher is stopped because the same cluster is registered under two names.
    async with real_stack.without("watcher"), objects(real_stack, *bound_login(edge, "team-a"), cluster="target"):
        await inside.place()
        await outside.place()
        try:
            said = await doctor("team-a")
            assert found(said, f"the kubeconfig for {edge} has all")["state"] == "ok"
            assert [
                text for text in failed(said) if text.startswith(f"the kubeconfig for {edge} is not allowed to")
            ] == []
            said = await doctor("team-a,team-b")
            lacks = found(
                said, f"the kubeconfig for {edge} is not allowed to", "keystoneprojects.c5c3.io", "in namespace team-b"
            )
            assert "team-a" not in lacks["text"]
            assert "assignedNamespaces" in lacks["remedy"]
        finally:
            await inside.delete()
            await outside.delete()
    await inside.gone()
    await outside.gone()


async def old_enough(order: Order) -> None:
    """A missing run is reported only after the order has had time to get one."""
    live = await order.live()
    assert live is not None
    made = datetime.fromisoformat(live["metadata"]["creationTimestamp"])
    await asyncio.sleep(max(0.0, 21 - (datetime.now(UTC) - made).total_seconds()))


async def test_without_a_worker_resync_times_out_and_explain_still_works(real_stack: Stage, place) -> None:
    order = await place().place()
    await order.is_ready()
    async with real_stack.without("worker"):
        said = await run(real_stack.stack, "resync", "KeystoneProject", place_of(order), "--timeout", "4s")
        assert said.code == 1
        assert "has not confirmed the request" in said.err
        assert "within 4 s" in said.err
        assert said.err.startswith("waiting up to 4 s")
        await order.handle.signal("resync")
        explained = await run(real_stack.stack, "explain", "KeystoneProject", place_of(order))
        assert explained.code == 0, "histories need no worker"
        assert "no worker has picked up the next task" in explained.out
