"""`doctor` and `explain` read pods from a real API server. The test writes the status that a kubelet would write."""

from datetime import UTC, datetime, timedelta

from activities.api.kubernetes.kinds import KEYSTONE_USER, POD
from activities.api.text.times import rfc3339
from tests.support.cli_runner import cli
from tests.support.world import World

SECRET_VOLUME = {"secret": {"secretName": "app-credentials"}}
PROJECTED_VOLUME = {
    "projected": {"sources": [{"secret": {"name": "app-credentials", "items": [{"key": "password", "path": "pw"}]}}]}
}


def in_hours(hours: int) -> str:
    return rfc3339(datetime.now(UTC) + timedelta(hours=hours))


async def run_pod(world: World, name: str, volume: dict, *, started=-5, sidecar=False, **mount: str) -> None:
    container = {
        "name": "app",
        "image": "app",
        "env": [{"name": "FILE", "value": "pw"}],
        "volumeMounts": [{"name": "secrets", "mountPath": "/etc/secrets", **mount}],
    }
    spec = {"containers": [container], "volumes": [{"name": "secrets", **volume}]}
    if sidecar:
        spec["initContainers"] = [{**container, "restartPolicy": "Always"}]
        spec["containers"] = [{"name": "main", "image": "main"}]
    await world.admin.create(POD, {"metadata": {"name": name, "namespace": world.order_ns}, "spec": spec})
    running = {"name": "app", "image": "app", "state": {"running": {"startedAt": in_hours(started)}}}
    status = {"initContainerStatuses" if sidecar else "containerStatuses": [running]}
    await world.admin.patch(POD, world.order_ns, name, {"status": status}, sub="status")


async def test_doctor_and_explain_name_each_pod_that_mounts_a_replaced_credential(world: World) -> None:
    namespace = world.order_ns
    spec = {"controlPlaneRef": {"name": "cp", "namespace": world.plane_ns}}
    await world.admin.create(KEYSTONE_USER, {"metadata": {"name": "app", "namespace": namespace}, "spec": spec})
    status = {"passwordGeneration": 2, "lastPasswordRotation": in_hours(-1), "secretKeys": ["clouds.yaml", "password"]}
    await world.admin.patch(KEYSTONE_USER, namespace, "app", {"status": status}, sub="status")

    await run_pod(world, "file", SECRET_VOLUME, subPath="clouds.yaml")
    await run_pod(world, "projected", PROJECTED_VOLUME, subPathExpr="$(FILE)")
    await run_pod(world, "sidecar", SECRET_VOLUME, sidecar=True, subPath="password")
    await run_pod(world, "whole-volume", SECRET_VOLUME)
    await run_pod(world, "only-the-ca", SECRET_VOLUME, subPath="cacert")
    await run_pod(world, "restarted", SECRET_VOLUME, started=0, subPath="clouds.yaml")

    checks = (await cli(world, f"doctor -n {namespace} -o json")).json["checks"]
    warned = [check["text"].split()[1] for check in checks if (check["area"], check["state"]) == ("workloads", "warn")]
    assert sorted(warned) == [f"{namespace}/{name}" for name in ("file", "projected", "sidecar", "whole-volume")]
    explained = (await cli(world, f"explain keystoneuser/app -n {namespace} -o json")).json
    assert sorted(each["name"] for each in explained["staleWorkloads"]) == [
        "file",
        "projected",
        "sidecar",
        "whole-volume",
    ]
