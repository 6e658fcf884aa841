"""Manifests of pods and their controllers, with the status that a kubelet would write."""

from activities.api.text.times import rfc3339

HASH = "5d8f7c9b4"


def controller(kind, name, namespace, replicas=2):
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": "app"}]}}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    if kind != "DaemonSet":
        spec["replicas"] = replicas
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec}


def container(*secrets, name="app", image="app", **more):
    """A container that has these Secrets in `envFrom`."""
    return {"name": name, "image": image, "envFrom": [{"secretRef": {"name": secret}} for secret in secrets], **more}


def mounting(secret, **mount):
    """The spec of a pod that mounts the Secret."""
    mounts = [{"name": "credentials", "mountPath": "/etc/openstack", **mount}]
    volumes = [{"name": "credentials", "secret": {"secretName": secret}}]
    return {"containers": [container(volumeMounts=mounts)], "volumes": volumes}


def with_init(secret, *, image="app", volume=None, **mount):
    """The spec of a pod in which only an init container has the Secret. Both containers mount `volume`."""
    mounts = [{"name": "shared", "mountPath": "/shared"}] if volume else []
    init = container(secret, name="init", image=image, volumeMounts=[each | mount for each in mounts])
    volumes = [{"name": "shared", **volume}] if volume else []
    return {"initContainers": [init], "containers": [container(volumeMounts=mounts)], "volumes": volumes}


def reference(owner):
    meta = owner["metadata"]
    name = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": meta["name"], "uid": meta["uid"]}
    return {**name, "controller": True}


def pod(name, owner, *secrets, annotations=None):
    """A pod that has these Secrets in `envFrom`. `owner` is its controller as stored, which it is bound to."""
    meta = owner["metadata"]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": meta["namespace"],
            "labels": {"app": meta["name"].removesuffix(f"-{HASH}"), "pod-template-hash": HASH},
            "annotations": annotations or {},
            "ownerReferences": [reference(owner)],
        },
        "spec": {"containers": [container(*secrets)]},
    }


def running(since, *, ready=True, init=False, timed=True):
    """The status of a pod that has run since then. With `init`, its init container has finished."""
    started = {"startedAt": rfc3339(since)}
    return {
        "phase": "Running",
        "conditions": _conditions(since if timed else None, Initialized=True, Ready=ready),
        "containerStatuses": [{"name": "app", "image": "app", "state": {"running": started}}],
        "initContainerStatuses": [_init_status(terminated={**started, "exitCode": 0})] if init else [],
    }


def initializing(since, *, timed=True):
    return {
        "phase": "Pending",
        "conditions": _conditions(since if timed else None, Initialized=False, Ready=False),
        "initContainerStatuses": [_init_status(running={"startedAt": rfc3339(since)})],
    }


def _init_status(**state):
    return {"name": "init", "image": "app", "state": state}


def _conditions(since, **statuses):
    time = {"lastTransitionTime": rfc3339(since)} if since else {}
    return [{"type": type_, "status": str(status), **time} for type_, status in statuses.items()]
