"""Renders a Keystone login in the formats that `spec.secret.formats` names. Only activities call these functions."""

from __future__ import annotations

from collections.abc import Mapping

from workflows.api.secret import CLOUD_CONF, ENV, LoginSecretSpec
from workflows.logins.clouds import CACERT, CREDENTIAL_ID, CREDENTIAL_SECRET, DOCUMENT, Cloud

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
