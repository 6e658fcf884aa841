"""`new service --deployment`: a Deployment for the service's API, its Service, and a Job that migrates its schema.

Reloader starts a rolling update when one of the Secrets changes. The old pods keep serving meanwhile, because the
previous credential stays valid for a grace period.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import urlsplit

from activities.clients.kube.cluster import Object
from worker.cli.manifests import pod
from worker.cli.manifests.service import Service

_USER_ID = 42424
"""`runAsNonRoot` rejects an image whose user is root or a name, so the pod has to choose a number."""
_DRAIN_SECONDS = 5
"""A terminating pod keeps serving for this long, so that proxies can remove it from their endpoints."""
_LOAD_SECONDS = 30
"""uWSGI opens its port before it loads the service, so a pod that is about to crash passes a TCP probe. A rollout
therefore keeps the previous pod until the new one has been ready for this long."""
_LONGEST_JOB_NAME = 63


@dataclass(frozen=True, kw_only=True)
class Server:
    """How the API server runs. Without a `command`, the image's own entrypoint starts it."""

    image: str
    command: Sequence[str]
    port: int
    replicas: int


def default_port(service: Service) -> int | None:
    """Returns the container's most likely port, of those that a user other than root can bind."""
    candidates = (_cluster_port(service), service.settings.port, urlsplit(service.url).port)
    return next((port for port in candidates if port and port >= 1024), None)


def warnings(service: Service) -> list[str]:
    found = []
    if urlsplit(service.url).scheme == "https" and _names_service(service):
        found.append(
            "--url uses https, but the printed Service offers only HTTP. Use http://, or the URL of an Ingress"
        )
    if service.settings.needs_store:
        found.append(
            f"a service of type {service.service_type} needs a store outside its pods, because each rotation replaces"
            " them and deletes their files. Configure Ceph, S3, Swift or Cinder, or add a shared volume"
        )
    return found


def manifests(service: Service, server: Server) -> list[Object]:
    printed = [_deployment(service, server), _cluster_service(service, server)]
    if service.has_database and service.settings.migrate:
        printed.append(_migration_job(service, server))
    return printed


def _deployment(service: Service, server: Server) -> Object:
    settings = service.settings
    spec = _pod_spec(service, server)
    (container,) = spec["containers"]
    if service.has_database and settings.before_start:
        spec["initContainers"] = [
            {**container, "name": "before-start", "command": _shell_command(settings.before_start)}
        ]
    if server.command:
        container["command"] = list(server.command)
    # An HTTP probe fails on 401 or 404, and causes a warning event for each 300.
    probe = {"httpGet": {"path": "/", "port": "http"}} if settings.http_probe else {"tcpSocket": {"port": "http"}}
    container |= {
        "ports": [{"name": "http", "containerPort": server.port}],
        "readinessProbe": {**probe, "periodSeconds": 5, "timeoutSeconds": 5},
        "lifecycle": {"preStop": {"sleep": {"seconds": _DRAIN_SECONDS}}},
    }
    labels = _labels(service, "api")
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {**_metadata(service, "api"), "annotations": {"secret.reloader.stakater.com/auto": "true"}},
        "spec": {
            "replicas": server.replicas,
            "minReadySeconds": 0 if settings.http_probe else _LOAD_SECONDS,
            "strategy": {"rollingUpdate": {"maxUnavailable": 0}},
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec},
        },
    }


def _cluster_service(service: Service, server: Server) -> Object:
    port = (_cluster_port(service) or 80) if _is_in_cluster(service) else server.port
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": _metadata(service, "api"),
        "spec": {"selector": _labels(service, "api"), "ports": [{"name": "http", "port": port, "targetPort": "http"}]},
    }


def _migration_job(service: Service, server: Server) -> Object:
    """Returns a Job, because init containers of several replicas would change the schema at the same time."""
    spec = {**_pod_spec(service, server), "restartPolicy": "OnFailure"}
    spec["containers"][0]["command"] = _shell_command(service.settings.migrate)
    # A Job's pod spec is immutable, so put its hash in the name: a new image then creates a new Job.
    suffix = "-migrate-" + hashlib.sha256(json.dumps(spec).encode()).hexdigest()[:8]
    name = service.name[: _LONGEST_JOB_NAME - len(suffix)] + suffix
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {**_metadata(service, "migrate"), "name": name},
        "spec": {"template": {"metadata": {"labels": _labels(service, "migrate")}, "spec": spec}},
    }


def _pod_spec(service: Service, server: Server) -> Object:
    """Completes the output of `--env`, so that the Pod Security level `restricted` allows the pod."""
    spec = pod.spec(service)
    container = {
        "name": service.name,
        "image": server.image,
        **spec["containers"][0],
        "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}},
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    return {
        "automountServiceAccountToken": False,
        "securityContext": {"runAsNonRoot": True, "runAsUser": _USER_ID, "seccompProfile": {"type": "RuntimeDefault"}},
        **spec,
        "containers": [container],
    }


def _is_in_cluster(service: Service) -> bool:
    return urlsplit(service.url).scheme == "http" and _names_service(service)


def _names_service(service: Service) -> bool:
    """True if the catalog's URL names the printed Service, and not an Ingress in front of it."""
    labels = (urlsplit(service.url).hostname or "").split(".")[:3]
    return labels == [service.name, service.namespace, "svc"][: len(labels)]


def _cluster_port(service: Service) -> int | None:
    return urlsplit(service.url).port if _is_in_cluster(service) else None


def _shell_command(lines: Sequence[str]) -> list[str]:
    return ["sh", "-ec", "\n".join(lines)]


def _metadata(service: Service, component: str) -> Object:
    return {"name": service.name, "namespace": service.namespace, "labels": _labels(service, component)}


def _labels(service: Service, component: str) -> dict[str, str]:
    return {"app.kubernetes.io/name": service.name, "app.kubernetes.io/component": component}
