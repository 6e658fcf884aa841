"""The values of a Secret with a Keystone login, `clouds.yaml` among them. Only activities call these functions.

Content is compared byte by byte, so the document has a fixed layout. All free text in it is quoted.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from workflows.api.controlplane import ControlPlane

DOCUMENT = "clouds.yaml"
CREDENTIAL_ID = "application_credential_id"
CREDENTIAL_SECRET = "application_credential_secret"  # noqa: S105
CREDENTIAL_KEYS = (DOCUMENT, CREDENTIAL_ID, CREDENTIAL_SECRET)
CACERT = "cacert"
"""Key of Keystone's CA certificate."""

_UNPRINTABLE = re.compile("[\x7f-\xa0\u2028\u2029\ufeff\ufffe\uffff]")


@dataclass(frozen=True, kw_only=True)
class Cloud:
    """A plane's Keystone as one reader reaches it.

    name     of the entry in `clouds.yaml`
    ca_file  where the reader has the CA certificate; empty if that is unknown
    """

    name: str
    auth_url: str
    region: str
    interface: str
    ca_file: str = ""

    @classmethod
    def of(cls, plane: ControlPlane, cluster: str = "") -> Cloud:
        return cls(
            name=plane.cloud_name,
            auth_url=plane.auth_url_from(cluster),
            region=plane.region,
            interface=plane.interface_from(cluster),
        )


def password_login(cloud: Cloud, user: str, domain: str, password: str, project: str | None = None) -> dict[str, str]:
    """Without a project, the login gets an unscoped token."""
    auth = {
        "username": user,
        "password": password,
        "project_name": project,
        "user_domain_name": domain,
        "project_domain_name": None if project is None else domain,
    }
    return login(cloud, {key: value for key, value in auth.items() if value is not None})


def credential_login(cloud: Cloud, id_: str, secret: str) -> dict[str, str]:
    return login(cloud, {CREDENTIAL_ID: id_, CREDENTIAL_SECRET: secret})


def login_by_id(cloud: Cloud, user_id: str, password: str, project_id: str) -> str:
    """A document that survives a rename, and changes when user or project is made again."""
    return login(cloud, {"user_id": user_id, "password": password, "project_id": project_id})[DOCUMENT]


def login(cloud: Cloud, auth: Mapping[str, str]) -> dict[str, str]:
    """The fields of `auth` with the URL, the region, and the document."""
    auth, interface = {"auth_url": cloud.auth_url, **auth}, cloud.interface
    lines = (
        "clouds:",
        f"  {_quoted(cloud.name)}:",
        "    auth:",
        *(f"      {key}: {_quoted(value)}" for key, value in auth.items()),
        *(["    auth_type: v3applicationcredential"] if CREDENTIAL_ID in auth else []),
        f"    region_name: {_quoted(cloud.region)}",
        # A plane that has bypassed admission can contain any text.
        f"    endpoint_type: {interface if interface in ('public', 'internal', 'admin') else _quoted(interface)}",
        "    identity_api_version: 3",
        *([f"    cacert: {_quoted(cloud.ca_file)}"] if cloud.ca_file else []),
        "",
    )
    return {**auth, "region_name": cloud.region, DOCUMENT: "\n".join(lines)}


def keeps_internal(cloud: Cloud, document: str, secret: str) -> Cloud:
    """Earlier releases and CobaltCore wrote `internal` for every reader. That stays until a rotation.

    document  the `clouds.yaml` that was delivered last
    secret    the password, or the secret of the application credential
    """
    unchanged = f": {_quoted(secret)}\n" in document and "\n    endpoint_type: internal\n" in document
    return replace(cloud, interface="internal") if unchanged else cloud


def _quoted(text: str) -> str:
    """A YAML string: JSON, with the additional escapes that YAML requires."""
    return _UNPRINTABLE.sub(lambda found: f"\\u{ord(found[0]):04x}", json.dumps(text, ensure_ascii=False))
