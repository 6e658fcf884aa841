"""Manifests of pods and their controllers, with the status that a kubelet would write."""

from activities.api.times import rfc3339

HASH = "5d8f7c9b4"


def controller(kind, name, namespace, replicas=2):
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": "app"}]}}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    if kind != "DaemonSet":
        spec["replicas"] = replicas
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec}


def pod(name, owner, *secrets, annotations=None):
    """A pod that has these Secrets in `envFrom`. `owner` is its controller as stored, which it is bound to."""
    kind, meta = owner["kind"], owner["metadata"]
    labels = {"app": meta["name"].removesuffix(f"-{HASH}"), "pod-template-hash": HASH}
    reference = {"apiVersion": owner["apiVersion"], "kind": kind, "name": meta["name"], "uid": meta["uid"]}
    container = {"name": "app", "image": "app", "envFrom": [{"secretRef": {"name": secret}} for secret in secrets]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": meta["namespace"],
            "labels": labels,
            "annotations": annotations or {},
            "ownerReferences": [{**reference, "controller": True}],
        },
        "spec": {"containers": [container]},
    }


def running(since, *, ready=True):
    """The status of a pod that has run since then."""
    state = {"running": {"startedAt": rfc3339(since)}}
    return {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": rfc3339(since)}],
        "containerStatuses": [{"name": "app", "image": "app", "state": state}],
    }
