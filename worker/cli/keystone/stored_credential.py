"""Reads what a plane has stored: the login that was probed last, and the Secret with which K-ORC logs in."""

import asyncio
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, closing, contextmanager
from dataclasses import replace
from tempfile import NamedTemporaryFile

import yaml
from keystoneauth1.session import Session

from activities.api.kubernetes.kinds import LEASE, SECRET
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ControlPlane
from activities.api.text.documents import LimitedLoader, TooComplex
from activities.clients.kube.cluster import Cluster
from activities.keystone.logins.clouds import CACERT, DOCUMENT
from worker.cli.keystone import config, login
from worker.cli.keystone.config import AdminCloud
from worker.cli.output.errors import CommandError

_LOGIN_SECONDS = 5


async def record_of(management: Cluster, plane: ControlPlane) -> probed_login.ProbedLogin | None:
    """Returns the admin login that last passed its probe. None unless c5c3-orders has served the plane."""
    if not plane.external:
        return None
    return probed_login.record_from_lease(await management.get(LEASE, plane.namespace, probed_login.lease_name(plane)))


@asynccontextmanager
async def korc_admin_cloud(management: Cluster, plane: ControlPlane) -> AsyncIterator[AdminCloud]:
    """Yields the credential that K-ORC uses for the ControlPlane. Raises CommandError."""
    name = plane.managed_cred_ref["secretName"]
    secret = await management.get(SECRET, plane.namespace, name)
    if secret is None:
        raise CommandError(f"the admin credential Secret {name} does not exist. The audit can use --os-cloud instead")
    with cloud_in(secret.get("data") or {}, plane.cloud_name) as cloud:
        yield cloud


@asynccontextmanager
async def admin_session(management: Cluster, plane: ControlPlane) -> AsyncIterator[tuple[Session, str]]:
    """Logs in as K-ORC does for the plane. Yields the session and Keystone's address."""
    if not plane.admin_credential_ready:
        # Do not log in: Keystone may be rejecting the credential, and another attempt could lock the admin account.
        raise CommandError("the ControlPlane's admin credential is not ready")
    if record := await record_of(management, plane):
        plane = probed_login.with_verified_credential(plane, record)
    async with korc_admin_cloud(management, plane) as cloud:
        session, _ = await asyncio.to_thread(login.connect, cloud, _LOGIN_SECONDS)
        with closing(session.session):
            yield session, cloud.auth_url


@contextmanager
def cloud_in(encoded: Mapping[str, str], cloud_name: str) -> Iterator[AdminCloud]:
    """Yields the credential in a Secret's data, with its CA in a temporary file. Raises CommandError."""
    data = decode_secret_data({"data": encoded})
    with NamedTemporaryFile(suffix=".crt") as authority:
        authority.write(data.get(CACERT, b""))
        authority.flush()
        cloud = config.cloud_from_entry(_entry(data, cloud_name), authority.name if data.get(CACERT) else "")
        yield replace(cloud, from_secret=True)


def _entry(data: dict[str, bytes], cloud_name: str) -> dict[str, object]:
    """Returns one cloud from clouds.yaml. The parser's error is dropped, because it may quote the password."""
    try:
        return dict(yaml.load(data[DOCUMENT], LimitedLoader)["clouds"][cloud_name])
    except TooComplex as error:
        raise CommandError(f"the clouds.yaml in the credential Secret {error}") from None
    except yaml.YAMLError, KeyError, TypeError, ValueError:
        raise CommandError(f"the credential Secret has no clouds.yaml with the cloud {cloud_name!r}") from None
