"""Builds the values of a Secret with a Keystone login, `clouds.yaml` among them. Only activities call these functions.

Content is compared byte by byte, so the document has a fixed layout. All free text in it is quoted.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass

from workflows.api.controlplane import ControlPlane
from workflows.keystone import korc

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
