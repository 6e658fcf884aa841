"""Runs Kubernetes' own workload controllers on a cluster of the stack, and plays the scheduler and the kubelet.

A pod's image says how it behaves. `missing` never starts, and `broken` is never Ready. `login` is Ready only while its
Secret is as it was at its start. An init container with the image `migration` runs until it is told to finish.
"""

import asyncio
from collections import Counter, defaultdict
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.text.times import rfc3339
from deploy.local import kube, pki
from deploy.local.api import ApiError
from deploy.local.provide import programs
from tests.support import pods
from tests.support.stack.stage import only_in_outages, unique, until

CONTROLLERS = ",".join(
    f"{name}-controller" for name in ("deployment", "replicaset", "statefulset", "daemonset", "disruption")
)
NAMESPACE = "team-a"
_START = timedelta(seconds=1)


class Nodes:
    """Three nodes. A workload is the pods with one value of the label `app`.

    dead       the pairs of workload and node whose pods are never Ready, and never terminate
    least      for each workload, the fewest Ready pods since `watch`
    removed    how many pods each workload has lost
    started    the Secrets that each pod had when it started, by UID
    """

    def __init__(self, stage, cluster):
        self.stack, self.cluster, self.stem = stage.stack, cluster, unique("load")
        self.names = [f"{self.stem}-{number}" for number in range(3)]
        self.dead, self.finished_migrations = set(), set()
        self.least, self.removed, self.started = {}, Counter(), {}
        self.pods, self._secrets, self._times, self.created = defaultdict(list), {}, {}, []

    async def create(self, resource, body, namespace=NAMESPACE):
        await kube.apply(self.stack, self.cluster, [body])
        self.created.append((resource, namespace, body["metadata"]["name"]))
        return await kube.get(self.stack, self.cluster, resource, namespace, body["metadata"]["name"])

    async def workload(self, kind, app, order, replicas=2, *, name="", pod=None, owner=None, **spec):
        """Creates a controller whose pods have the order's Secret in their environment, unless `pod` is their spec."""
        body = pods.controller(kind, f"{self.stem}-{name or app}", NAMESPACE, replicas)
        template = body["spec"]["template"]
        template["metadata"]["labels"] = {"app": app, "part": name or app, "nodes": self.stem}
        template["metadata"]["annotations"] = {"secret": f"{order.name}-credentials", **spec.pop("annotations", {})}
        template["spec"] = pod or {
            "containers": [pods.container(f"{order.name}-credentials", image=spec.pop("image", "app"))]
        }
        body["spec"] |= {"selector": {"matchLabels": template["metadata"]["labels"]}, **spec}
        if owner:
            body["metadata"]["ownerReferences"] = [pods.reference(owner)]
        await self.create(f"{kind.lower()}s.apps", body)

    async def roll_out(self, kind, app, image):
        change = {"spec": {"template": {"spec": {"containers": [{"name": "app", "image": image}]}}}}
        path = f"/apis/apps/v1/namespaces/{NAMESPACE}/{kind.lower()}s/{self.stem}-{app}"
        await kube.call(
            self.stack, self.cluster, "PATCH", path, change, content="application/strategic-merge-patch+json"
        )

    def ready(self, app):
        return [pod for pod in self.pods[app] if _is_ready(pod)]

    def current(self, app):
        """Returns the Ready pods that have started with the credential that their Secret has now."""
        return [pod for pod in self.ready(app) if self.started[pod["metadata"]["uid"]] == self._secret_of(pod)]

    def watch(self, *apps):
        for app in apps:
            self.least[app], self.removed[app] = len(self.ready(app)), 0

    async def until(self, holds, seconds=60):
        async def look():
            return {app: [(pod["metadata"]["name"], _is_ready(pod)) for pod in own] for app, own in self.pods.items()}

        await until(look, lambda _: holds(), seconds)

    async def run(self):
        while True:
            found = await kube.items(self.stack, self.cluster, "pods", NAMESPACE, f"nodes={self.stem}")
            secrets = await kube.items(self.stack, self.cluster, "secrets", NAMESPACE)
            self._secrets = {each["metadata"]["name"]: each.get("data") for each in secrets}
            self.pods = defaultdict(list)
            for pod in found:
                self.pods[pod["metadata"]["labels"]["app"]].append(pod)
            self.least = {app: min(least, len(self.ready(app))) for app, least in self.least.items()}
            for pod in found:
                with suppress(ApiError):  # a controller has changed or deleted the pod
                    await self._sync(pod)
            await asyncio.sleep(0.3)

    def _secret_of(self, pod):
        return self._secrets.get(pod["metadata"]["annotations"]["secret"])

    async def _sync(self, pod):
        meta, spec = pod["metadata"], pod["spec"]
        app, path = meta["labels"]["app"], f"/api/v1/namespaces/{NAMESPACE}/pods/{meta['name']}"
        if "nodeName" not in spec:
            terms = (
                spec.get("affinity", {}).get("nodeAffinity", {}).get("requiredDuringSchedulingIgnoredDuringExecution")
            )
            node = terms["nodeSelectorTerms"][0]["matchFields"][0]["values"][0] if terms else self.names[0]
            binding = {"metadata": {"name": meta["name"]}, "target": {"kind": "Node", "name": node}}
            await kube.call(self.stack, self.cluster, "POST", f"{path}/binding", binding)
            return
        is_dead = (app, spec["nodeName"]) in self.dead
        if "deletionTimestamp" in meta and not is_dead:
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": meta["uid"]}}
            await kube.call(self.stack, self.cluster, "DELETE", path, options)
            self.removed[app] += 1
        elif (status := self._status(pod, is_dead=is_dead)) and status["conditions"] != _conditions(pod):
            for condition in status["conditions"]:
                condition["lastTransitionTime"] = rfc3339(datetime.now(UTC))
            change = {"metadata": {"uid": meta["uid"]}, "status": status}
            await kube.call(
                self.stack, self.cluster, "PATCH", f"{path}/status", change, content="application/merge-patch+json"
            )

    def _status(self, pod, *, is_dead):
        uid, spec, now = pod["metadata"]["uid"], pod["spec"], datetime.now(UTC)
        image, secret = spec["containers"][0]["image"], self._secret_of(pod)
        if image == "missing" or not (secret or uid in self.started):
            return None
        self.started.setdefault(uid, secret)
        since = self._times.setdefault(uid, now)
        init = spec.get("initContainers")
        if (
            init
            and init[0]["image"] == "migration"
            and pod["metadata"]["labels"]["app"] not in self.finished_migrations
        ):
            return pods.initializing(since, timed=False)
        works = image != "broken" and (image != "login" or self.started[uid] == secret)
        return pods.running(since, ready=works and not is_dead and now - since > _START, init=bool(init), timed=False)


def _conditions(pod):
    own = (each for each in pod["status"].get("conditions", ()) if each["type"] in ("Initialized", "Ready"))
    return [{"type": each["type"], "status": each["status"]} for each in own]


def _is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and {"type": "Ready", "status": "True"} in _conditions(pod)


async def _confined_kubeconfig(nodes):
    """The controllers may write only in one namespace, because the stack simulates the status of its own workloads."""
    rbac, user = "rbac.authorization.k8s.io", nodes.stem
    rules = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"]}]
    named = {"apiVersion": f"{rbac}/v1", "metadata": {"name": user}}
    await nodes.create(f"clusterroles.{rbac}", {**named, "kind": "ClusterRole", "rules": rules}, None)
    for kind, role, namespace in (("ClusterRoleBinding", user, None), ("RoleBinding", "cluster-admin", NAMESPACE)):
        binding = {
            **named,
            "kind": kind,
            "metadata": {"name": user, "namespace": namespace},
            "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": role},
            "subjects": [{"apiGroup": rbac, "kind": "User", "name": user}],
        }
        await nodes.create(f"{kind.lower()}s.{rbac}", binding, namespace)
    config = kube.kubeconfig(nodes.stack, nodes.cluster, "workload-controllers")
    config.unlink(missing_ok=True)
    pki.client_kubeconfig(nodes.stack, nodes.cluster, user, config)
    return config


@asynccontextmanager
async def nodes(stage, cluster):
    only_in_outages("runs workload controllers")
    stack, made = stage.stack, Nodes(stage, cluster)
    program = programs.path(stack.home, "controllers")
    if b"deployment-controller" not in program.read_bytes():
        pytest.skip("this machine has no kube-controller-manager, and the stack's substitute lacks these controllers")
    config = await _confined_kubeconfig(made)
    flags = (f"--kubeconfig={config}", f"--controllers={CONTROLLERS}", "--leader-elect=false", "--secure-port=0")
    with (stack.folder / "workload-controllers.log").open("ab") as log:
        manager = await asyncio.create_subprocess_exec(program, *flags, "--kube-api-qps=200", stdout=log, stderr=log)
    kubelet = asyncio.create_task(made.run())
    try:
        for name in made.names:
            await made.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}, None)
            await kube.patch(stack, cluster, "nodes", None, name, {"spec": {"taints": None}})
        yield made
    finally:
        manager.terminate()
        await manager.wait()
        kubelet.cancel()
        for resource, namespace, name in reversed(made.created):
            await stage.delete(cluster, resource, namespace, name)
        everything = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=nodes%3D{made.stem}"
        await kube.call(stack, cluster, "DELETE", everything, {"gracePeriodSeconds": 0})
        with suppress(asyncio.CancelledError):
            await kubelet
