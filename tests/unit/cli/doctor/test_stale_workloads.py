"""What `doctor` reports about containers with a replaced credential. tests/pods has real pods."""

import shlex
from datetime import UTC, datetime, timedelta
from itertools import count
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.api.text.times import rfc3339
from activities.clients.errors import ClusterError
from tests.support.command_line import given_options
from tests.support.registry import REGISTRY
from worker.cli.cluster.orders import order_of
from worker.cli.doctor import orders
from worker.cli.doctor.check import CheckState

NOW = datetime.now(UTC)
WHOLE_SECRET = {"envFrom": [{"configMapRef": {"name": "settings"}}, {"secretRef": {"name": "app-credentials"}}]}
FORBIDDEN = ClusterError("listing", 403, "Forbidden", "")


def at(hours):
    return rfc3339(NOW + timedelta(hours=hours))


def order(kind, status, *, spec=None, cluster="management", **meta):
    meta = {"name": "app", "namespace": "books", "creationTimestamp": at(-1000), **meta}
    return order_of(REGISTRY[kind].resource, cluster, {"metadata": meta, "spec": spec or {}, "status": status})


def database(status=None, **more):
    return order("MariaDBDatabase", {"credentialsRefreshedAt": at(-1), **(status or {})}, **more)


def service(account, **more):
    return order("KeystoneService", {"account": account}, spec={"account": {"roles": ["service"]}}, **more)


def pod(started=-5, uses=WHOLE_SECRET, owner="apps/v1 ReplicaSet my-web-5d4f", state="running", **meta):
    owners = [dict(zip(("apiVersion", "kind", "name"), owner.split(" ", 2), strict=False), controller=bool(owner))]
    return {
        "metadata": {
            "name": "one",
            "uid": "1",
            "labels": {"pod-template-hash": "5d4f"},
            "ownerReferences": owners,
            **meta,
        },
        "spec": {"containers": [{"name": "proxy"}, {"name": "web", **uses}]},
        "status": {
            "containerStatuses": [
                {"name": "web", "state": {state: {"startedAt": at(started)}}},
                {"name": "proxy", "state": {"running": {"startedAt": at(-900)}}},
            ]
        },
    }


def key(name, secret="app-credentials"):
    reference = {"secretKeyRef": {"name": secret, "key": name}}
    return {"env": [{"name": "A", "value": "a"}, {"name": "B", "valueFrom": reference}]}


async def checks(ordered, *pods, error=None):
    async def pages(_kind, _namespace):
        if error:
            raise error
        for each in pods:
            yield {"items": [each]}

    clusters = SimpleNamespace(management=SimpleNamespace(pages=pages))
    reach = SimpleNamespace(clusters=AsyncMock(return_value=clusters), registry=REGISTRY)
    return await orders.check_restarts(reach, [ordered])


async def warnings(*given, **options):
    return [check for check in await checks(*given, **options) if check.state is CheckState.WARN]


ROTATED = {"credentialID": "b", "credentialGeneration": 2, "lastRotation": at(-1)}
GRACE = {"previousCredentialDeleteAt": at(23)}
PASSWORD = {"passwordGeneration": 2, "lastPasswordRotation": at(-1)}
VHOST = {"passwordGeneration": 2, "lastRotation": at(-1)}


@pytest.mark.parametrize(
    ("ordered", "deadline"),
    [
        (database(), f"stops working by {at(43)}"),
        (database({"credentialsRevokedUpTo": at(-2)}), "no longer works"),
        (database({"credentialsRevokedUpTo": at(-6)}), "`rotate --now` may have revoked it"),
        (database(creationTimestamp=at(-2)), "if an earlier order of this name was deleted"),
        (order("KeystoneUser", PASSWORD), "no longer works"),
        (order("KeystoneApplicationCredential", ROTATED | GRACE), f"stops working by {at(23)}"),
        (order("KeystoneApplicationCredential", ROTATED), "no longer works"),
        (service(PASSWORD), "no longer works"),
        (service({"passwordGeneration": 1}, creationTimestamp=at(-1)), "no longer works"),
        (service({"applicationCredential": ROTATED | GRACE}), f"stops working by {at(23)}"),
        (service({"passwordGeneration": 1, "applicationCredential": GRACE}), f"stops working by {at(23)}"),
        (order("RabbitMQVhost", VHOST | {"previousPasswordDeleteAt": at(23)}), at(23)),
        (order("RabbitMQVhost", VHOST | {"connectedUsers": ["v1"]}), "until its last connection closes"),
        (order("RabbitMQVhost", VHOST), "no longer works"),
    ],
    ids=count(),  # a time in an ID would differ between pytest's processes
)
async def test_deployment_is_named_once_with_the_deadline_of_its_oldest_container(ordered, deadline):
    with given_options("--context=prod"):
        (warning,) = await warnings(ordered, pod(-3), pod(-5), pod(0))
    assert warning.text.startswith("Deployment books/my-web still uses a replaced credential")
    assert deadline in warning.text
    assert warning.remedy == "kubectl --context=prod -n books rollout restart deployment/my-web"
    assert await warnings(ordered, pod(-1)) == []


async def test_database_credential_has_expired_two_days_after_the_container_started():
    (warning,) = await warnings(database(), pod(-49))
    assert "That credential no longer works." in warning.text


@pytest.mark.parametrize(
    "unaffected",
    [
        pod(uses=key("host")),
        pod(uses=key("password", "other-credentials")),
        pod(uses={"volumeMounts": [{"name": "app-credentials"}]}),
        pod(state="terminated"),
        pod(deletionTimestamp=at(0)),
        {**pod(), "status": {"phase": "Pending"}},
    ],
)
async def test_only_a_running_container_with_the_credential_in_its_environment_is_reported(unaffected):
    assert await warnings(database(), unaffected) == []
    assert await warnings(database(), unaffected, pod(uses=key("password")))


SECRET = {"secret": {"secretName": "app-credentials"}}
ITEMS = [{"key": "password", "path": "./db/secret"}, {"key": "ca.crt", "path": "tls/password"}]
RENAMED = {"secret": {"secretName": "app-credentials", "items": ITEMS}}
VARIABLES = [{"name": "CA", "value": "ca.crt"}, {"name": "POD", "valueFrom": {"fieldRef": {}}}]


def projected(**secret):
    return {"projected": {"sources": [{"configMap": {"name": "a"}}, {"secret": {"name": "app-credentials", **secret}}]}}


def mounting(volume, started=-5, **mount):
    body = pod(started, {"env": VARIABLES, "volumeMounts": [{"name": "secrets", **mount}]})
    body["spec"]["volumes"] = [{"name": "unused", **SECRET}, {"name": "secrets", **volume}]
    return body


@pytest.mark.parametrize(
    ("volume", "mount"),
    [
        (SECRET, {}),
        (projected(), {"subPath": ""}),
        (SECRET, {"subPath": "."}),
        (SECRET, {"subPath": "password"}),
        (SECRET, {"subPath": "./url"}),
        (SECRET, {"subPathExpr": "$(POD)"}),
        (RENAMED, {"subPath": "db/secret"}),
        (RENAMED, {"subPath": "db/"}),
        (projected(), {"subPath": "password"}),
        (projected(items=ITEMS), {"subPathExpr": "db/$(FROM_A_CONFIG_MAP)"}),
    ],
)
async def test_mount_of_a_credential_is_reported_until_its_container_restarts(volume, mount):
    (warning,) = await warnings(database(), mounting(volume, **mount))
    assert "from Secret app-credentials, unless it has reloaded the mounted file" in warning.text
    assert await warnings(database(), mounting(volume, started=0, **mount)) == []


@pytest.mark.parametrize(
    ("volume", "mount"),
    [
        (SECRET, {"subPath": "ca.crt"}),
        (SECRET, {"subPathExpr": "$(CA)"}),
        (RENAMED, {"subPath": "tls/password"}),
        (RENAMED, {"subPath": "d"}),
        ({"secret": {"secretName": "other-credentials"}}, {"subPath": "password"}),
        ({"configMap": {"name": "app-credentials"}}, {"subPath": "password"}),
        ({"projected": {"sources": None}}, {"subPath": "password"}),
    ],
)
async def test_mount_that_has_no_credential_is_not_reported(volume, mount):
    assert await warnings(database(), mounting(volume, **mount)) == []


async def test_file_from_another_source_of_a_projected_volume_is_not_reported():
    ordered = database({"secretKeys": ["username", "password"]})
    assert await warnings(ordered, mounting(projected(), subPath="clouds.yaml")) == []
    assert await warnings(ordered, mounting(projected(), subPath="password"))
    assert await warnings(ordered, pod())


@pytest.mark.parametrize("uses", [pod, lambda: mounting(SECRET, subPath="password")], ids=["env", "subPath"])
async def test_sidecar_is_reported(uses):
    body = uses()
    body["spec"] |= {"initContainers": body["spec"]["containers"], "containers": []}
    body["status"] = {"initContainerStatuses": body["status"]["containerStatuses"]}
    assert await warnings(database(), body)


@pytest.mark.parametrize(
    "ordered",
    [
        database(deletionTimestamp=at(0)),
        database({"conditions": [{"type": "Ready", "status": "False", "reason": "AccessRevoked"}]}),
        order("KeystoneProject", {"projectID": "1"}),
        service({**PASSWORD, "applicationCredential": ROTATED | {"credentialGeneration": 1}}),
    ],
    ids=["deleted", "revoked", "without a Secret", "only its hidden password was rotated"],
)
async def test_order_without_a_newer_credential_asks_for_no_restart(ordered):
    assert await warnings(ordered, pod()) == []


@pytest.mark.parametrize(
    "status",
    [
        {"workloads": {"credential": "a", "deliveredAt": at(-6), "staleBefore": at(-6)}},
        {"conditions": [{"type": "DeliveryReady", "status": "False", "reason": "BackupNotSynced"}]},
    ],
    ids=["with a record", "without"],
)
async def test_credential_that_is_not_delivered_yet_asks_for_no_restart(status):
    assert await warnings(order("KeystoneApplicationCredential", ROTATED | GRACE | status), pod(-5)) == []


@pytest.mark.parametrize(
    ("owner", "remedy"),
    [
        ("apps/v1 StatefulSet db", "rollout restart statefulset/db"),
        ("apps/v1 DaemonSet a; b", "rollout restart " + shlex.quote("daemonset/a; b")),
        ("apps.kruise.io/v1beta1 StatefulSet db", "replace the pods"),
        ("apps/v1 ReplicaSet my-web", "replace the pods"),
        ("batch/v1 Job import", "run the Job again"),
        ("", "recreate the pod"),
    ],
)
async def test_restart_command_fits_the_pods_controller(owner, remedy):
    (warning,) = await warnings(database(), pod(owner=owner))
    assert remedy in warning.remedy


@pytest.mark.parametrize("error", [FORBIDDEN, ClusterError("listing", 503, "Unavailable", "")])
async def test_check_is_skipped_if_pods_cannot_be_listed(error):
    (check,) = await checks(database(), error=error)
    assert (check.skipped, check.state) == (True, CheckState.OK)


async def test_order_on_a_target_cluster_is_not_compared_with_the_management_clusters_pods():
    (check,) = await checks(database(cluster="edge-1"), pod())
    assert check.skipped
    assert "edge-1" in check.text
