"""The Secret in which a Keystone credential is delivered."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass

from activities.api.kubernetes.secret import CLOUD_CONF, ENV, LoginSecretSpec
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.delivery.backup import DELIVERY_READY, DELIVERY_REFUSED, SecretLayout
from activities.keystone import korc

# -- values ------------------------------------------------------------------------------------------------------------
# Builds the values of a Secret with a Keystone login, `clouds.yaml` among them. Only activities call these functions.
#
# Content is compared byte by byte, so the document has a fixed layout. All free text in it is quoted.

DOCUMENT = korc.CLOUDS_YAML
CREDENTIAL_ID = "application_credential_id"
CREDENTIAL_SECRET = "application_credential_secret"  # noqa: S105
CREDENTIAL_KEYS = (DOCUMENT, CREDENTIAL_ID, CREDENTIAL_SECRET)
CACERT = "cacert"
"""Key of Keystone's CA certificate."""

_UNPRINTABLE = re.compile("[\x7f-\xa0\u2028\u2029\ufeff\ufffe\uffff]")


@dataclass(frozen=True, kw_only=True)
class Cloud:
    """How a client reaches a plane's Keystone. The address depends on the cluster that the client runs in.

    name     the key below `clouds:` in `clouds.yaml`
    ca_file  the path at which the client mounts the CA certificate; empty if that is unknown
    """

    name: str
    auth_url: str
    region: str
    interface: str
    ca_file: str = ""

    @classmethod
    def from_plane(cls, plane: ControlPlane, cluster: str = "") -> Cloud:
        return cls(
            name=plane.cloud_name,
            auth_url=plane.auth_url_from(cluster),
            region=plane.region,
            interface=plane.interface_from(cluster),
        )


def password_login(
    cloud: Cloud, user: str, domain: str, password: str, project: str | None = None, project_domain: str = ""
) -> dict[str, str]:
    """Returns the Secret's values for a login with a password. Without a project, it gets an unscoped token.

    project_domain  the project's domain, if it is not the user's
    """
    auth = {
        "username": user,
        "password": password,
        "project_name": project,
        "user_domain_name": domain,
        "project_domain_name": None if project is None else project_domain or domain,
    }
    return secret_values(cloud, {key: value for key, value in auth.items() if value is not None})


def credential_login(cloud: Cloud, id_: str, secret: str) -> dict[str, str]:
    """Returns the Secret's values for a login with an application credential."""
    return secret_values(cloud, {CREDENTIAL_ID: id_, CREDENTIAL_SECRET: secret})


def clouds_yaml_with_ids(cloud: Cloud, user_id: str, password: str, project_id: str) -> str:
    """Returns a `clouds.yaml` that names user and project by their ids.

    Unlike one with names, it still works after a rename, and its text changes when user or project is made again.
    """
    return secret_values(cloud, {"user_id": user_id, "password": password, "project_id": project_id})[DOCUMENT]


def secret_values(cloud: Cloud, auth: Mapping[str, str]) -> dict[str, str]:
    """Returns a Secret's values: `auth_url`, `region_name`, each field of `auth`, and a `clouds.yaml` with them."""
    auth = {"auth_url": cloud.auth_url, **auth}
    interface = cloud.interface
    if interface not in ("public", "internal", "admin"):
        # Quote an unexpected value, because a ControlPlane that bypassed validation can contain any text.
        interface = quote_yaml(interface)

    lines = ["clouds:", f"  {quote_yaml(cloud.name)}:", "    auth:"]
    lines += [f"      {key}: {quote_yaml(value)}" for key, value in auth.items()]
    if CREDENTIAL_ID in auth:
        lines.append("    auth_type: v3applicationcredential")
    lines.append(f"    region_name: {quote_yaml(cloud.region)}")
    lines.append(f"    endpoint_type: {interface}")
    lines.append("    identity_api_version: 3")
    if cloud.ca_file:
        lines.append(f"    cacert: {quote_yaml(cloud.ca_file)}")
    return {**auth, "region_name": cloud.region, DOCUMENT: "\n".join(lines) + "\n"}


def quote_yaml(text: str) -> str:
    """Quotes the text as a YAML string. That is JSON, with the additional escapes that YAML requires."""
    return _UNPRINTABLE.sub(lambda match: f"\\u{ord(match[0]):04x}", json.dumps(text, ensure_ascii=False))


# -- formats -----------------------------------------------------------------------------------------------------------
# Renders a Keystone login in the formats that `spec.secret.formats` names. Only activities call these functions.

CONF = "cloud.conf"

_CONF_OPTIONS = {
    "auth_url": "auth-url",
    "username": "username",
    "password": "password",
    "user_domain_name": "user-domain-name",
    "project_name": "tenant-name",
    "project_domain_name": "tenant-domain-name",
    CREDENTIAL_ID: "application-credential-id",
    CREDENTIAL_SECRET: "application-credential-secret",
    "region_name": "region",
}
_CONF_CA_FILE = f"/etc/config/{CACERT}"
"""The manifests of cloud-provider-openstack mount the Secret at /etc/config."""
_CONF_ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n", "\t": r"\t"})


def additional_secret_values(
    cloud: Cloud, login: Mapping[str, str], secret_spec: LoginSecretSpec | None, ca_pem: str
) -> dict[str, str]:
    """Returns the values that a Secret gets besides the login: the CA certificate `ca_pem`, and the formats."""
    keys = {CACERT: ca_pem} if ca_pem else {}
    formats = secret_spec.formats if secret_spec else ()
    if ENV in formats:
        keys |= _environment_variables(cloud, login)
    if CLOUD_CONF in formats:
        ca_file = cloud.ca_file or _CONF_CA_FILE
        keys[CONF] = _cloud_conf(cloud, login, ca_file if ca_pem else "")
    return keys


def describe_unreadable(values: Mapping[str, str]) -> str:
    """Returns why clients would misread the `cloud.conf` among these values of a Secret, or an empty string."""
    # gcfg has no escape for a carriage return. It refuses the file for `\r`, and silently drops the bare character.
    lines = values.get(CONF, "").split("\n")
    options = [line.partition(" = ")[0] for line in lines if "\r" in line]
    if not options:
        return ""
    return (
        f"The key {CONF} is unusable, because its format cannot represent the carriage return in {', '.join(options)}."
        f" Use a name without that character, or remove {CLOUD_CONF} from spec.secret.formats."
    )


def is_additional_key(key: str) -> bool:
    """True for a key that `additional_secret_values` adds: the CA certificate, `cloud.conf` or an `OS_*` variable."""
    return key == CACERT or is_format_key(key)


def is_format_key(key: str) -> bool:
    return key == CONF or key.startswith("OS_")


def _environment_variables(cloud: Cloud, login: Mapping[str, str]) -> dict[str, str]:
    """Returns the `OS_*` variables. The values are not quoted, because `envFrom` passes them on as they are."""
    settings = {
        **{key: value for key, value in login.items() if key != DOCUMENT},
        "auth_type": "v3applicationcredential" if CREDENTIAL_ID in login else "password",
        "identity_api_version": "3",
        "interface": cloud.interface,
        "cacert": cloud.ca_file,
    }
    return {f"OS_{key.upper()}": value for key, value in settings.items() if value}


def _cloud_conf(cloud: Cloud, login: Mapping[str, str], ca_file: str) -> str:
    """Renders the section Global in the syntax of gcfg, where `#` and `;` begin a comment outside double quotes."""
    options = {option: login.get(key, "") for key, option in _CONF_OPTIONS.items()}
    options |= {"os-endpoint-type": cloud.interface, "ca-file": ca_file}
    lines = [f'{option} = "{value.translate(_CONF_ESCAPES)}"' for option, value in options.items() if value]
    return "\n".join(["[Global]", *lines, ""])


# -- layout ------------------------------------------------------------------------------------------------------------
# The layout and the messages that are shared by the kinds that deliver a Keystone login.

NOT_PUBLISHED = "KeystoneNotPublished"


def describe_unreachable_keystone(plane_key: str, location: str) -> str:
    """Returns the message for a Keystone that the cluster `location` cannot reach."""
    return (
        f"The Keystone of ControlPlane {plane_key} has no address that {location} can reach: set the ControlPlane's"
        " spec.services.keystone.publicEndpoint or spec.services.keystone.gateway.hostname."
    )


def layout(keys: tuple[str, ...], leaf: str, waiting_reason: str) -> SecretLayout:
    """Describes the delivery of a login with a `clouds.yaml`. `leaf` is the last segment of its path in OpenBao."""
    path = "openstack/keystone/{namespace}/{order}/service-accounts/" + leaf
    return SecretLayout(keys=keys, digest_key=DOCUMENT, path=path, waiting_reason=waiting_reason)


def check_keystone_reachable(plane: ControlPlane, order: OrderRef) -> Verdict | None:
    """Refuses the delivery if the order's cluster does not reach Keystone."""
    if plane.auth_url_from(order.cluster):
        return None
    return not_ready(
        DELIVERY_READY, NOT_PUBLISHED, describe_unreachable_keystone(plane.key, order.location), REFRESH_SECONDS
    )


def check_values_readable(values: Mapping[str, str]) -> Verdict | None:
    """Returns the False condition for a Secret with a key that its clients would misread. None if it has none."""
    if message := describe_unreadable(values):
        return not_ready(DELIVERY_READY, DELIVERY_REFUSED, message, REFRESH_SECONDS)
    return None


def describe_missing_ca(plane: ControlPlane) -> str:
    """Returns the message for a missing Secret with Keystone's CA certificate."""
    field, ref = plane.keystone_bundle
    secret = f"Secret {plane.namespace}/{ref.name}"
    return f"{secret} is missing or has no {ref.key or 'ca.crt'}; {field} of ControlPlane {plane.key} refers to it."
