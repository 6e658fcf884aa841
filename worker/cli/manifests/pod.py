"""`new service --env`: the part of a pod's spec that configures a service from its delivered Secrets.

oslo.config reads each option from the variable `OS_<SECTION>__<OPTION>`, which takes precedence over the service's
files. Only the certificates of CAs have to be files, so the Secrets are mounted too.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from activities.clients.kube.cluster import Object
from worker.cli.manifests.service import Service, orders
from workflows.api.secret import secret_name

# The format Env delivers each of these options of keystoneauth as `OS_<OPTION>`.
_KEYSTONE = ("AUTH_TYPE", "AUTH_URL")
_APPLICATION_CREDENTIAL = ("APPLICATION_CREDENTIAL_ID", "APPLICATION_CREDENTIAL_SECRET")
_PASSWORD = ("USERNAME", "PASSWORD", "USER_DOMAIN_NAME")
_PROJECT = ("PROJECT_NAME", "PROJECT_DOMAIN_NAME")
_ENDPOINT = ("INTERFACE", "REGION_NAME")


@dataclass(frozen=True)
class _Needs:
    """How the settings of one type of service differ from the usual ones.

    database  the section with the option `connection`
    values    further variables
    trustee   the section for its login as a trustee, if it uses trusts
    ca_files  further variables that name Keystone's CA
    """

    database: str = "OS_DATABASE"
    values: Mapping[str, str] = field(default_factory=dict)
    trustee: str = ""
    ca_files: tuple[str, ...] = ()


_NEEDS = {
    "placement": _Needs(database="OS_PLACEMENT_DATABASE"),
    # Glance's default pipeline validates no token, and its policy then refuses every request.
    "image": _Needs(values={"OS_PASTE_DEPLOY__FLAVOR": "keystone"}),
    "orchestration": _Needs(trustee="OS_TRUSTEE", ca_files=("OS_CLIENTS_KEYSTONE__CA_FILE",)),
}


def _needs(service: Service) -> _Needs:
    return _NEEDS.get(service.service_type, _Needs())


def lacks_password(service: Service) -> bool:
    """True if the service uses trusts with an application credential, which Keystone refuses."""
    return bool(_needs(service).trustee) and not service.has_password


def spec(service: Service) -> Object:
    env = _keystone(service) + _for_its_type(service)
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
    credential = (*_PASSWORD, *_PROJECT) if service.has_password else _APPLICATION_CREDENTIAL
    return [
        *_login(service, section, *_KEYSTONE, *credential, *_ENDPOINT),
        _delivered(f"{section}__WWW_AUTHENTICATE_URI", service.name, "OS_AUTH_URL"),
        # The Secret has this key only if Keystone has a private CA.
        _delivered(f"{section}__CAFILE", service.name, "OS_CACERT", optional=True),
        # Without its type, the service refuses every credential that has access rules.
        {"name": f"{section}__SERVICE_TYPE", "value": service.service_type},
        # A service token lifts access rules. Before keystonemiddleware 13, any token counts as one by default.
        {"name": f"{section}__SERVICE_TOKEN_ROLES_REQUIRED", "value": "true"},
    ]


def _for_its_type(service: Service) -> list[Object]:
    needs = _needs(service)
    env: list[Object] = [{"name": name, "value": value} for name, value in needs.values.items()]
    env += [_delivered(name, service.name, "OS_CACERT", optional=True) for name in needs.ca_files]
    if needs.trustee and service.has_password:
        # The trust is the login's scope, so this section must name no project.
        env += _login(service, needs.trustee, *_KEYSTONE, *_PASSWORD)
    return env


def _login(service: Service, section: str, *options: str) -> list[Object]:
    return [_delivered(f"{section}__{option}", service.name, f"OS_{option}") for option in options]


def _database(service: Service) -> Object:
    return _delivered(f"{_needs(service).database}__CONNECTION", service.database_order, "url")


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
