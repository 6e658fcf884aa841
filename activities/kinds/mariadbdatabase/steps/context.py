"""The step context of a MariaDBDatabase, and the helpers that its steps share."""

import logging
import time
import uuid
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cached_property

from activities.api.kubernetes.kinds import DATABASE, EXTERNAL_SECRET, LEASE, SECRET, VAULT_DYNAMIC_SECRET, Kind
from activities.api.orders.identity import holder_identity
from activities.api.orders.verdict import WAIT_SECONDS, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import CLIENT, CLIENT_KEYS, STORE_OPTIONS, OpenBaoAddress
from activities.api.specs.mariadbdatabase import MariaDBDatabaseSpec, MariaDBDatabaseStatus
from activities.api.steps.decision import Decision
from activities.api.steps.payloads import START_TO_CLOSE, STEP_DEADLINE
from activities.api.text.times import parse_rfc3339
from activities.clients.errors import ClusterError, OpenBaoError
from activities.clients.kube.cluster import ClusterReader
from activities.clients.kube.clusters import BadKubeconfig, UnregisteredCluster
from activities.clients.openbao.sessions import SessionReader
from activities.clients.openbao.stores import openbao_address_in_store
from activities.delivery.steps.stores import store_fault
from activities.engine.context import StepContext
from activities.engine.errors import is_last_attempt
from activities.kinds.mariadbdatabase import manifests, reasons
from activities.kinds.mariadbdatabase.manifests import DatabaseOrder
from activities.kinds.mariadbdatabase.removal import SchemaClaim
from activities.kinds.mariadbdatabase.sql import SchemaKey

_log = logging.getLogger(__name__)


_REQUEST_SECONDS = (START_TO_CLOSE - STEP_DEADLINE).total_seconds()
"""Time left for a request that begins just before the step's deadline."""
_MARGIN_SECONDS = 4.0
"""Requests end this long before Temporal's timeout, so that the step can report which backend did not respond."""
SECONDS_WITHOUT_PLANE = 5.0
"""The time limit of a request to OpenBao if the plane is gone. It leaves time for the deletes."""
_CUTOFF_REQUEST_SECONDS = 20.0
_CUTOFF_SESSION_SECONDS = 240.0
"""A revoke request has no fixed deadline, but its session must end before OpenBao's token expires."""


_YOUNGEST_REISSUED = timedelta(minutes=10)
"""Minimum age of a client certificate before it is reissued. Orders share it, so one reissue is enough."""


@dataclass(frozen=True)
class DatabaseContext(StepContext):
    """A step context with accessors for a MariaDBDatabase.

    openbao_address  OpenBao's address, once the step has read it
    is_unproven      the step has found no child that shows that the order has used the schema in its spec
    """

    openbao_address: OpenBaoAddress = field(default_factory=OpenBaoAddress)
    is_unproven: bool = False

    @cached_property
    def spec(self) -> MariaDBDatabaseSpec:
        return MariaDBDatabaseSpec.model_validate(self.inputs.order.spec)

    @cached_property
    def status(self) -> MariaDBDatabaseStatus:
        return MariaDBDatabaseStatus.read(self.inputs.order.status)

    @property
    def is_cutoff(self) -> bool:
        return self.guard is not None and self.guard.is_cutoff

    @property
    def wanted_schema(self) -> str:
        """The schema that the spec names. That does not prove that the order has it."""
        return self.spec.effective_name(self.inputs.ref.name)

    @property
    def role_name(self) -> str:
        return manifests.role_name(self.inputs.ref, self.inputs.order.plane_namespace)

    @property
    def checking_role_name(self) -> str:
        """The temporary role for a revocation's SQL. A cutoff has its own, because it can run beside a teardown."""
        if self.is_cutoff:
            return f"{self.role_name}-lockout"
        return manifests.checking_role_name(self.inputs.ref, self.inputs.order.plane_namespace)

    @property
    def claiming_role_name(self) -> str:
        return manifests.claiming_role_name(self.inputs.ref, self.inputs.order.plane_namespace)

    @property
    def needs_operators(self) -> bool:
        """True if the ControlPlane issues credentials, which needs External Secrets and mariadb-operator.

        If one of their CRDs is missing, that is a fault, and does not prove that the children are gone.
        """
        return self.inputs.plane is not None and self.inputs.plane.issues_credentials

    @property
    def optional_kinds(self) -> tuple[Kind, ...]:
        """The kinds of children for which a missing CRD means that none are left."""
        return () if self.needs_operators else (EXTERNAL_SECRET, VAULT_DYNAMIC_SECRET, DATABASE)

    @cached_property
    def order(self) -> DatabaseOrder:
        order = self.inputs.order
        return DatabaseOrder(
            ref=self.inputs.ref,
            uid=order.uid,
            namespace_uid=order.namespace_uid,
            spec=self.spec,
            plane=self.plane,
            bao=self.openbao_address,
            # The status alone proves nothing. Earlier releases also wrote a role name into that of a rejected order.
            new=self.is_unproven or not self.status.role_name,
            inherited=order.secret_metadata,
            refresh=order.refresh,
            replaces=order.replaces,
            revokes=self.status.credentials_refreshed_at if order.revokes else "",
            connection_limit=self.options.database_connections,
        )


@asynccontextmanager
async def explain_missing_store(ctx: DatabaseContext) -> AsyncIterator[None]:
    """Names the plane's missing secret store in an `OpenBaoError`, if OpenBao's default address has not answered."""
    try:
        yield
    except OpenBaoError as error:
        namespace = ctx.plane.namespace
        default_is_silent = not error.status and ctx.openbao_address == OpenBaoAddress()
        if default_is_silent and not await openbao_address_in_store(ctx.management.get, ctx.plane.store_ref, namespace):
            advice = "create it"
            if ctx.plane.has_default_store:
                advice += f" with `c5c3-orders openbao setup-eso-tenant {namespace} --minimal {STORE_OPTIONS}`"
            fault = await store_fault(ctx, namespace)
            error.args = (
                f"{fault} The operator reads OpenBao's address from that secret store, so {advice}. A request to"
                f" OpenBao's default address failed: {error}",
            )
        raise


@asynccontextmanager
async def reissuing_untrusted_certificate(ctx: DatabaseContext) -> AsyncIterator[None]:
    """Has cert-manager reissue the client certificate if a request fails because OpenBao uses another CA.

    cert-manager does not reissue it when the CA is renewed, so logins would fail until it expires.
    """
    try:
        yield
    except OpenBaoError as error:
        if error.untrusted and not ctx.read_only:
            await _reissue_certificate(ctx)
        raise


async def _reissue_certificate(ctx: DatabaseContext) -> None:
    """Deletes the certificate's Secret so that cert-manager reissues it, unless it was issued recently."""
    namespace = ctx.inputs.order.plane_namespace
    secret = await ctx.management.get(SECRET, namespace, CLIENT)
    meta = secret["metadata"] if secret else {}
    if (meta.get("annotations") or {}).get("cert-manager.io/certificate-name") != CLIENT:
        # Do not delete a Secret that cert-manager has not written, because cert-manager would not replace it.
        return
    if datetime.now(UTC) - datetime.fromisoformat(meta["creationTimestamp"]) < _YOUNGEST_REISSUED:
        return
    await ctx.writer.delete(SECRET, namespace, CLIENT, meta["uid"], meta["resourceVersion"])
    _log.warning("the client certificate for OpenBao was issued by a previous CA; reissuing it", extra=ctx.log)


async def keystone_cluster(ctx: DatabaseContext) -> ClusterReader:
    """Returns the cluster with the MariaDB. If the plane is gone, that is assumed to be the management cluster."""
    name = ctx.inputs.plane.keystone_cluster if ctx.inputs.plane else ""
    try:
        return await ctx.clusters.get(name)
    except (UnregisteredCluster, BadKubeconfig) as error:
        raise ClusterError(f"reaching Keystone's cluster {name}", 0, "Unregistered", str(error)) from None


def is_issued(client: dict[str, bytes]) -> bool:
    """True if the client certificate's Secret has the certificate, its key and the CA."""
    return all(client.get(key) for key in CLIENT_KEYS)


async def read_claim(ctx: DatabaseContext, name: str, *, cached: bool = False) -> SchemaClaim | None:
    """Reads the Lease that claims a schema. It may belong to another order. `cached` reads it with `read_once`."""
    place = (LEASE, ctx.inputs.order.plane_namespace, name)
    lease = await (ctx.read_once(ctx.management, *place) if cached else ctx.management.get(*place))
    if lease is None:
        return None
    labels = lease["metadata"].get("labels") or {}
    loser, _, lost_at = (lease["metadata"].get("annotations") or {}).get(manifests.SCHEMA_LOST, "").partition("/")
    return SchemaClaim(
        holder=holder_identity(lease),
        key=SchemaKey.parse(labels.get(manifests.SCHEMA_KEY)),
        creator=labels.get(manifests.SCHEMA_CREATOR) or labels.get(manifests.SCHEMA_KEY, ""),
        retained=labels.keys().isdisjoint(ctx.marks.labels),
        lost_at=parse_rfc3339(lost_at) if loser == ctx.inputs.order.uid else None,
    )


def new_key_labels(ctx: DatabaseContext) -> dict[str, str]:
    """Returns the labels that give a claim a new key. It is random, because a tenant can choose an order's uid."""
    return {manifests.SCHEMA_KEY: str(uuid.uuid4()), manifests.SCHEMA_CREATOR: ctx.inputs.order.uid}


def open_session(
    ctx: DatabaseContext, openbao_address: OpenBaoAddress, client: dict[str, bytes]
) -> AbstractAsyncContextManager[SessionReader]:
    """Logs in to OpenBao. The session's requests end early enough for the step to report a timeout."""
    now = time.monotonic()
    if ctx.is_cutoff:
        return ctx.openbao.session(
            openbao_address, client, lambda: now + _CUTOFF_SESSION_SECONDS, _CUTOFF_REQUEST_SECONDS
        )
    if ctx.plane_is_gone and is_last_attempt():
        # Shorten the session, because a slow OpenBao must not block the deletion once the ControlPlane is gone.
        return ctx.openbao.session(openbao_address, client, lambda: now + SECONDS_WITHOUT_PLANE, SECONDS_WITHOUT_PLANE)

    def until() -> float:
        # The write guard may extend the deadline during the session. A read-only check has no guard.
        deadline = time.monotonic() + ctx.guard.seconds_left if ctx.guard else now + STEP_DEADLINE.total_seconds()
        return max(deadline, now) + _REQUEST_SECONDS - _MARGIN_SECONDS

    return ctx.openbao.session(openbao_address, client, until, SECONDS_WITHOUT_PLANE if ctx.plane_is_gone else None)


def cluster_unavailable(condition: str, plane: ControlPlane, error: Exception) -> Decision:
    """Reports on this condition that the cluster with Keystone and the MariaDB is not registered or not usable."""
    message = (
        f"Cluster {plane.keystone_cluster!r}, which runs Keystone for ControlPlane {plane.key}, cannot be used:"
        f" {error}."
    )
    return Decision(verdict=not_ready(condition, reasons.CLUSTER_UNAVAILABLE, message, WAIT_SECONDS))
