"""The values of a Secret with a Keystone login, `clouds.yaml` among them. Only activities call these functions.

Content is compared byte by byte, so the document has a fixed layout. All free text in it is quoted.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

from workflows.api.controlplane import ControlPlane

DOCUMENT = "clouds.yaml"
CREDENTIAL_ID = "application_credential_id"
CREDENTIAL_SECRET = "application_credential_secret"  # noqa: S105
CREDENTIAL_KEYS = (DOCUMENT, CREDENTIAL_ID, CREDENTIAL_SECRET)
CACERT = "cacert"
"""Key of Keystone's CA certificate. The document omits it, because no path would fit every client."""

_UNPRINTABLE = re.compile("[\x7f-\xa0\u2028\u2029\ufeff\ufffe\uffff]")


def password_login(
    plane: ControlPlane, auth_url: str, user: str, domain: str, password: str, project: str | None = None
) -> dict[str, str]:
    """Without a project, the login gets an unscoped token."""
    auth = {
        "auth_url": auth_url,
        "username": user,
        "password": password,
        "project_name": project,
        "user_domain_name": domain,
        "project_domain_name": None if project is None else domain,
    }
    return _login(plane, {key: value for key, value in auth.items() if value is not None})


def credential_login(plane: ControlPlane, auth_url: str, id_: str, secret: str) -> dict[str, str]:
    auth = {"auth_url": auth_url, CREDENTIAL_ID: id_, CREDENTIAL_SECRET: secret}
    return _login(plane, auth, "    auth_type: v3applicationcredential")


def login_by_id(plane: ControlPlane, auth_url: str, user_id: str, password: str, project_id: str) -> str:
    """The document for the product's own login. It survives a rename, and changes when either is made again."""
    auth = {"auth_url": auth_url, "user_id": user_id, "password": password, "project_id": project_id}
    return _login(plane, auth)[DOCUMENT]


def _login(plane: ControlPlane, auth: Mapping[str, str], *settings: str) -> dict[str, str]:
    interface = plane.service_interface
    lines = (
        "clouds:",
        f"  {_quoted(plane.cloud_name)}:",
        "    auth:",
        *(f"      {key}: {_quoted(value)}" for key, value in auth.items()),
        *settings,
        f"    region_name: {_quoted(plane.region)}",
        # A plane that has bypassed admission can contain any text.
        f"    endpoint_type: {interface if interface in ('public', 'internal', 'admin') else _quoted(interface)}",
        "    identity_api_version: 3",
        "",
    )
    return {**auth, "region_name": plane.region, DOCUMENT: "\n".join(lines)}


def _quoted(text: str) -> str:
    """A YAML string: JSON, with the additional escapes that YAML requires."""
    return _UNPRINTABLE.sub(lambda found: f"\\u{ord(found[0]):04x}", json.dumps(text, ensure_ascii=False))
