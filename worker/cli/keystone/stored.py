"""Reads what a plane has stored: the login that was probed last, and the Secret with which K-ORC logs in."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from tempfile import NamedTemporaryFile

import yaml

from activities.clients.kube.cluster import Cluster
from worker.cli.errors import NotDone
from worker.cli.keystone import config
from worker.cli.keystone.config import AdminCloud
from workflows.api import probed
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import LEASE, SECRET
from workflows.logins.clouds import CACERT, DOCUMENT


async def record_of(management: Cluster, plane: ControlPlane) -> probed.ProbedLogin | None:
    """Returns the admin login that last passed its probe. None unless c5c3-orders has served the plane."""
    if not plane.external:
        return None
    return probed.on_lease(await management.get(LEASE, plane.namespace, probed.lease_name(plane)))


@asynccontextmanager
async def korcs_cloud(management: Cluster, plane: ControlPlane) -> AsyncIterator[AdminCloud]:
    """Yields the login that K-ORC uses for the plane, with its CA in a temporary file. Raises NotDone."""
    name = plane.managed_cred_ref["secretName"]
    secret = await management.get(SECRET, plane.namespace, name)
    if secret is None:
        raise NotDone(f"its Secret {name} does not exist: log in with --os-cloud")
    data = {key: b64decode(value) for key, value in (secret.get("data") or {}).items()}

    with NamedTemporaryFile(suffix=".crt") as authority:
        authority.write(data.get(CACERT, b""))
        authority.flush()
        yield config.of_entry(_entry(data, plane), authority.name if data.get(CACERT) else "")


def _entry(data: dict[str, bytes], plane: ControlPlane) -> dict[str, object]:
    """Returns the plane's cloud from clouds.yaml. The parser's error is dropped, because it may quote the password."""
    try:
        return dict(yaml.safe_load(data[DOCUMENT])["clouds"][plane.cloud_name])
    except (yaml.YAMLError, KeyError, TypeError, ValueError):
        raise NotDone(f"its Secret has no clouds.yaml with the cloud {plane.cloud_name!r}") from None
