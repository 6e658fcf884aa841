"""`new service --env` and `--deployment`: the workload of an OpenStack service."""

import hashlib
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import urlsplit

from activities.api.kubernetes.secret import secret_name
from activities.api.specs.mariadbdatabase import can_be_granted
from activities.clients.kube.cluster import Object
from worker.cli.manifests.service import Service, orders, similar_type, type_of_project

# -- --env -------------------------------------------------------------------------------------------------------------
# `new service --env`: the part of a pod's spec that configures a service from its delivered Secrets.
#
# oslo.config reads each option from the variable `OS_<SECTION>__<OPTION>`, which takes precedence over the service's
# files. Only the certificates of CAs have to be files, so the Secrets are mounted too.

# With the Secret format `Env`, each of these keystoneauth options is delivered under the key `OS_<OPTION>`.
_KEYSTONE = ("AUTH_TYPE", "AUTH_URL")
_APPLICATION_CREDENTIAL = ("APPLICATION_CREDENTIAL_ID", "APPLICATION_CREDENTIAL_SECRET")
_PASSWORD = ("USERNAME", "PASSWORD", "USER_DOMAIN_NAME")
_PROJECT = ("PROJECT_NAME", "PROJECT_DOMAIN_NAME")
_ENDPOINT = ("INTERFACE", "REGION_NAME")


def pod_warnings(service: Service) -> list[str]:
    """Returns the reasons why the service would not work as described, without the prefix `warning:`."""
    settings, subject = service.settings, f"a service of type {service.service_type}"
    found = []
    if meant := type_of_project(service.service_type):
        found.append(f"{service.service_type} is the name of a service, not its type. Use --type {meant}")
    elif meant := similar_type(service.service_type):
        found.append(f"{service.service_type} is not an official service type. Did you mean --type {meant}?")
    if settings.trustee and not service.has_password:
        found.append(
            f"{subject} uses trusts, which do not work with application credentials. Add --credential-type Password,"
            " or its stacks will never scale"
        )
    if settings.needs_database and not service.has_database:
        found.append(f"{subject} needs a database. Add --database, unless you configure one yourself")
    if settings.needs_vhost and not service.has_vhost:
        found.append(f"{subject} needs RabbitMQ. Add --vhost, unless you configure messaging yourself")
    # Check only the length of the schema name, because its limit is stricter than those for order and volume names.
    for schema in (order.replace("-", "_") for order in service.database_orders):
        if not can_be_granted(schema):
            found.append(
                f"the schema name {schema} is too long, because MariaDB allows 64 characters and each _ counts twice."
                " Use a shorter service name"
            )
    return found


def env_pod_spec(service: Service) -> Object:
    env = _keystone_env(service) + _service_type_env(service)
    env += [_env_from_secret(variable, order, "url") for order, variable in service.database_orders.items()]
    if service.has_vhost:
        env += _messaging_env(service)

    names = [order["metadata"]["name"] for order in orders(service)]
    mounts = [{"name": name, "mountPath": str(service.mount_path / name), "readOnly": True} for name in names]
    return {
        "containers": [{"name": service.name, "env": env, "volumeMounts": mounts}],
        "volumes": [{"name": name, "secret": {"secretName": secret_name(name)}} for name in names],
    }


def _keystone_env(service: Service) -> list[Object]:
    section = "OS_KEYSTONE_AUTHTOKEN"
    return [
        *_account_env(service, section),
        *_auth_options_env(service, section, *_ENDPOINT),
        _env_from_secret(f"{section}__WWW_AUTHENTICATE_URI", service.name, "OS_AUTH_URL"),
        _ca_file_env(service, f"{section}__CAFILE"),
        # Without the service type, keystonemiddleware rejects every application credential that has access rules.
        {"name": f"{section}__SERVICE_TYPE", "value": service.service_type},
        # Require the service role, because a service token bypasses access rules, and before keystonemiddleware 13, any
        # token counts as one by default.
        {"name": f"{section}__SERVICE_TOKEN_ROLES_REQUIRED", "value": "true"},
    ]


def _service_type_env(service: Service) -> list[Object]:
    settings = service.settings
    env: list[Object] = [{"name": name, "value": value} for name, value in settings.values.items()]
    if settings.base_url:
        env.append({"name": settings.base_url, "value": _without_version(service.url)})
    env += [_ca_file_env(service, variable) for variable in settings.ca_files]
    for section in settings.clients:
        env += [*_account_env(service, section), _ca_file_env(service, f"{section}__CAFILE")]
    # Set only the region for calls to other services, because the interface in the Secret applies only to Keystone.
    env += [_env_from_secret(variable, service.name, "OS_REGION_NAME") for variable in settings.regions]
    if settings.trustee and service.has_password:
        # Omit the project from the trustee section, because its tokens are scoped to a trust.
        env += _auth_options_env(service, settings.trustee, *_KEYSTONE, *_PASSWORD)
    return env


def _without_version(url: str) -> str:
    """Returns `https://example.com/keys` for `https://example.com/keys/v1/`."""
    parts = urlsplit(url)
    prefix = re.sub(r"/v\d+(/.*)?$", "", parts.path).rstrip("/")
    return f"{parts.scheme}://{parts.netloc}{prefix}"


def _account_env(service: Service, section: str) -> list[Object]:
    credential = (*_PASSWORD, *_PROJECT) if service.has_password else _APPLICATION_CREDENTIAL
    return _auth_options_env(service, section, *_KEYSTONE, *credential)


def _auth_options_env(service: Service, section: str, *options: str) -> list[Object]:
    return [_env_from_secret(f"{section}__{option}", service.name, f"OS_{option}") for option in options]


def _ca_file_env(service: Service, variable: str) -> Object:
    # The key is optional, because the Secret contains it only if Keystone uses a private CA.
    return _env_from_secret(variable, service.name, "OS_CACERT", optional=True)


def _messaging_env(service: Service) -> list[Object]:
    section = "OS_OSLO_MESSAGING_RABBIT"
    return [
        _env_from_secret("OS_DEFAULT__TRANSPORT_URL", service.vhost_order, "transport_url"),
        # Use quorum queues, because RabbitMQ 4.3 rejects the transient queues that oslo.messaging declares by default.
        {"name": f"{section}__RABBIT_QUORUM_QUEUE", "value": "true"},
        {"name": f"{section}__RABBIT_TRANSIENT_QUORUM_QUEUE", "value": "true"},
        # Without a CA file, oslo.messaging would not verify the broker. It ignores the file if the URL does not use
        # TLS.
        {"name": f"{section}__SSL_CA_FILE", "value": str(service.mount_path / service.vhost_order / "ca.crt")},
    ]


def _env_from_secret(variable: str, order: str, key: str, *, optional: bool = False) -> Object:
    reference: Object = {"name": secret_name(order), "key": key}
    if optional:
        reference["optional"] = True
    return {"name": variable, "valueFrom": {"secretKeyRef": reference}}


# -- --deployment ------------------------------------------------------------------------------------------------------
# `new service --deployment`: a Deployment for the service's API, its Service, and a Job that migrates its schema.
#
# Reloader starts a rolling update when one of the Secrets changes. The old pods keep serving meanwhile, because the
# previous credential stays valid for a grace period.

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
    spec = env_pod_spec(service)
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
