"""`new service --env`: the part of a pod's spec that configures a service from its delivered Secrets.

oslo.config reads each option from the variable `OS_<SECTION>__<OPTION>`, which takes precedence over the service's
files. Only the certificates of CAs have to be files, so the Secrets are mounted too.
"""

from __future__ import annotations

from activities.clients.kube.cluster import Object
from worker.cli.manifests.service import Service, orders
from workflows.api.secret import secret_name

_LOGIN_OPTIONS = (
    "AUTH_TYPE",
    "AUTH_URL",
    "APPLICATION_CREDENTIAL_ID",
    "APPLICATION_CREDENTIAL_SECRET",
    "INTERFACE",
    "REGION_NAME",
)
"""The options of keystonemiddleware that the format Env delivers as `OS_<OPTION>`."""


def spec(service: Service) -> Object:
    env = _keystone(service)
    if service.has_database:
        env.append(_database(service))
    if service.has_vhost:
        env += _messaging(service)

    names = [order["metadata"]["name"] for order in orders(service)]
    mounts = [{"name": name, "mountPath": str(service.mount_path / name), "readOnly": True} for name in names]
    return {
        "containers": [{"name": service.name, "env": env, "volumeMounts": mounts}],
        "volumes": [{"name": name, "secret": {"secretName": secret_name(name)}} for name in names],
    }


def _keystone(service: Service) -> list[Object]:
    section = "OS_KEYSTONE_AUTHTOKEN"
    return [
        *(_delivered(f"{section}__{option}", service.name, f"OS_{option}") for option in _LOGIN_OPTIONS),
        _delivered(f"{section}__WWW_AUTHENTICATE_URI", service.name, "OS_AUTH_URL"),
        # The Secret has this key only if Keystone has a private CA.
        _delivered(f"{section}__CAFILE", service.name, "OS_CACERT", optional=True),
        # Without its type, the service refuses every credential that has access rules.
        {"name": f"{section}__SERVICE_TYPE", "value": service.service_type},
        # A service token lifts access rules. Before keystonemiddleware 13, any token counts as one by default.
        {"name": f"{section}__SERVICE_TOKEN_ROLES_REQUIRED", "value": "true"},
    ]


def _database(service: Service) -> Object:
    section = "OS_PLACEMENT_DATABASE" if service.service_type == "placement" else "OS_DATABASE"
    return _delivered(f"{section}__CONNECTION", service.database_order, "url")


def _messaging(service: Service) -> list[Object]:
    section = "OS_OSLO_MESSAGING_RABBIT"
    return [
        _delivered("OS_DEFAULT__TRANSPORT_URL", service.vhost_order, "transport_url"),
        # RabbitMQ 4.3 refuses the transient queues that oslo.messaging declares by default.
        {"name": f"{section}__RABBIT_QUORUM_QUEUE", "value": "true"},
        {"name": f"{section}__RABBIT_TRANSIENT_QUORUM_QUEUE", "value": "true"},
        # The file is read only if the URL has TLS. Without the option, the broker would not be verified.
        {"name": f"{section}__SSL_CA_FILE", "value": str(service.mount_path / service.vhost_order / "ca.crt")},
    ]


def _delivered(variable: str, order: str, key: str, *, optional: bool = False) -> Object:
    reference: Object = {"name": secret_name(order), "key": key}
    if optional:
        reference["optional"] = True
    return {"name": variable, "valueFrom": {"secretKeyRef": reference}}
