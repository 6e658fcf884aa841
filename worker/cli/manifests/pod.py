"""`new service --env`: the part of a pod's spec that configures a service from its delivered Secrets.

oslo.config reads each option from the variable `OS_<SECTION>__<OPTION>`, which takes precedence over the service's
files. Only the certificates of CAs have to be files, so the Secrets are mounted too.
"""

from __future__ import annotations

import re
from urllib.parse import urlsplit

from activities.clients.kube.cluster import Object
from worker.cli.manifests.service import Service, orders
from worker.cli.manifests.service_types import similar_type, type_of_project
from workflows.api.orders.mariadbdatabase import can_be_granted
from workflows.api.secret import secret_name

# With the Secret format `Env`, each of these keystoneauth options is delivered under the key `OS_<OPTION>`.
_KEYSTONE = ("AUTH_TYPE", "AUTH_URL")
_APPLICATION_CREDENTIAL = ("APPLICATION_CREDENTIAL_ID", "APPLICATION_CREDENTIAL_SECRET")
_PASSWORD = ("USERNAME", "PASSWORD", "USER_DOMAIN_NAME")
_PROJECT = ("PROJECT_NAME", "PROJECT_DOMAIN_NAME")
_ENDPOINT = ("INTERFACE", "REGION_NAME")


def warnings(service: Service) -> list[str]:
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


def spec(service: Service) -> Object:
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
