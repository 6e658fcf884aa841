"""Renders an admin's credential for a ControlPlane's Secret.

A password is stored as it is, and the ControlPlane's spec has the user and the project. The spec cannot express an
application credential, or a user and a project in different domains, so those are stored as a whole `clouds.yaml`.
"""

import json
from typing import Any

import yaml

from activities.api.text.documents import LimitedLoader, TooComplex
from activities.keystone.logins import clouds
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.login import AdminIdentity
from worker.cli.output.errors import CommandError


def needs_clouds_yaml(cloud: AdminCloud, admin: AdminIdentity) -> bool:
    """True if the credential has to be stored as a `clouds.yaml`."""
    return not cloud.has_password or admin.user_domain != admin.project_domain


def render_clouds_yaml(entry: clouds.Cloud, cloud: AdminCloud, admin: AdminIdentity) -> str:
    """Returns a `clouds.yaml` with the name, URL, region and interface of `entry`, and the credential of `cloud`."""
    if cloud.has_password:
        return clouds.clouds_yaml_with_ids(entry, admin.user_id, cloud.auth["password"], admin.project_id)
    return clouds.credential_login(entry, admin.credential_id, cloud.auth[clouds.CREDENTIAL_SECRET])[clouds.DOCUMENT]


def with_auth_url(text: str, cloud_name: str, url: str) -> str:
    """Replaces one cloud's `auth_url` in a `clouds.yaml`, and keeps all other text. Raises CommandError."""
    try:
        node: Any = yaml.compose(text, LimitedLoader)
        for key in ("clouds", cloud_name, "auth", "auth_url"):
            node = {name.value: value for name, value in node.value}[key]
    except TooComplex as error:
        raise CommandError(f"the stored clouds.yaml {error}. Add --credential to replace it") from None
    except yaml.YAMLError, AttributeError, KeyError, TypeError, ValueError:
        # The parser's error is dropped, because it may quote the password.
        raise CommandError(
            f"the ControlPlane's Secret has no clouds.yaml with an auth_url for the cloud {cloud_name!r}. Add"
            " --credential to replace it"
        ) from None
    return f"{text[: node.start_mark.index]}{json.dumps(url)}{text[node.end_mark.index :]}"
