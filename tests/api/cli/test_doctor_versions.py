"""The doctor's version checks on real API servers and Temporal."""

from contextlib import AsyncExitStack

from activities.clients.kube.cluster import Object
from tests.support.command_line import run
from tests.support.world import World
from worker.cli.cluster import reads
from worker.cli.doctor import versions

DEPLOYMENT, STATEFUL_SET = reads.KINDS


def workload(namespace: str, name: str, images: list[str], replicas: int) -> Object:
    containers = [{"name": f"c{number}", "image": image} for number, image in enumerate(images)]
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": containers}}
    return {
        "metadata": {"name": name, "namespace": namespace, "labels": {"app.kubernetes.io/version": "v1.21.0"}},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template},
    }


async def test_doctor_reports_which_component_versions_are_supported_unsupported_or_unknown(world: World) -> None:
    namespace, digest = world.plane_ns, "@sha256:" + "0" * 64
    async with AsyncExitStack() as cleanup:
        for kind, name, images, replicas in (
            (DEPLOYMENT, "certs", [f"mirror.example:5000/cert-manager-controller{digest}"], 1),
            (DEPLOYMENT, "eso", [f"mirror.example:5000/eso/external-secrets:v9.0.0{digest}"], 1),
            (DEPLOYMENT, "eso-webhook", ["external-secrets:v9.0.0"], 1),
            (DEPLOYMENT, "orc", ["orc/openstack-resource-controller:branch-main"], 1),
            (DEPLOYMENT, "orc-stopped", ["orc/openstack-resource-controller:v1.0.0"], 0),
            (STATEFUL_SET, "bao", ["openbao/openbao:2.6.1"], 3),
            (STATEFUL_SET, "galera", ["mariadb:10.11", "mariadb-operator:0.36.0"], 3),
        ):
            made = await world.admin.create(kind, workload(namespace, name, images, replicas))
            cleanup.push_async_callback(world.admin.delete, kind, namespace, name, made["metadata"]["uid"])
        output = await run(world.stack, "doctor", "-o", "json")
        assert await versions.check_workloads(world.clusters.management) == [], "the product may not list workloads"

    found = {each["text"]: each["state"] for each in output.json["checks"] if each["area"] == "versions"}
    (temporal,) = [text for text in found if text.startswith("Temporal 1.")]
    kubernetes = await world.admin.server_version()
    assert found == {
        temporal: "ok",
        f"Kubernetes {kubernetes} (cluster management) is supported": "ok",
        f"Kubernetes {kubernetes} (cluster edge-1) is supported": "ok",
        f"cert-manager v1.21.0 (Deployment {namespace}/certs) is supported": "ok",
        f"External Secrets v9.0.0 (Deployment {namespace}/eso) is untested, because it is newer than the supported"
        " versions (0.16.2 to 3.0)": "warn",
        f"OpenBao 2.6.1 (StatefulSet {namespace}/bao) is older than supported": "warn",
        "unknown versions: K-ORC, mariadb-operator, RabbitMQ topology operator": "warn",
    }
