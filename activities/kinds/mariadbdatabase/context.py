"""The step context of a MariaDBDatabase, and the helpers that its steps share."""

from __future__ import annotations

import logging
import time
from base64 import b64decode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cached_property

from activities.clients.errors import OpenBaoError
from activities.clients.kube.cluster import Object
from activities.clients.openbao.stores import OtherProvider, bao_of, stored_bao
from activities.delivery.stores import store_fault
from activities.projection.guard import WriteGuard
from activities.step.context import StepContext
from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import LEASE, SECRET, VAULT_DYNAMIC_SECRET, Kind
from workflows.api.openbao import CLIENT, CLIENT_KEYS, Bao, Vault
from workflows.api.orders.mariadbdatabase import MariaDBDatabaseSpec
from workflows.mariadbdatabase import manifests, reasons
from workflows.mariadbdatabase.manifests import DatabaseOrder
from workflows.mariadbdatabase.removal import Claim
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import child_of
from workflows.reconcile.payloads import START_TO_CLOSE, STEP_DEADLINE
from workflows.reconcile.verdict import WAIT_SECONDS, Verdict

_log = logging.getLogger(__name__)

_REQUEST_SECONDS = (START_TO_CLOSE - STEP_DEADLINE).total_seconds()
"""Time left for a request that begins just before the step's deadline."""
_MARGIN_SECONDS = 4.0
"""Requests end this long before Temporal's timeout, so that the step can report which backend did not respond."""

_NEW = timedelta(minutes=10)
"""Minimum age of a client certificate before it is reissued. Orders share it, so one reissue is enough."""

_LAST_RESORT = {"kind": "ClusterSecretStore", "name": "openbao-cluster-store"}
"""The store that CobaltCore uses when the plane is gone."""


@dataclass(frozen=True)
class DatabaseContext(StepContext):
    """A step context with accessors for a MariaDBDatabase."""

    bao: Bao = field(default_factory=Bao)

    @cached_property
    def spec(self) -> MariaDBDatabaseSpec:
        return MariaDBDatabaseSpec.model_validate(self.inputs.order.spec)

    @property
    def schema_name(self) -> str:
        return self.spec.effective_name(self.inputs.ref.name)

    @cached_property
    def order(self) -> DatabaseOrder:
        order = self.inputs.order
        return DatabaseOrder(
            ref=self.inputs.ref,
            uid=order.uid,
            namespace_uid=order.namespace_uid,
            spec=self.spec,
            plane=self.plane,
            bao=self.bao,
            new=not order.status.get("roleName"),
            inherited=order.inherited,
            refresh=order.refresh,
            replaces=order.replaces,
            revokes=order.status["credentialsRefreshedAt"] if order.revokes else "",
        )


async def issuer_of(ctx: DatabaseContext) -> Bao | None:
    """The OpenBao that issued the order's credentials, from the plane's store or else from the order's generator.

    None if there is no generator and the store has another provider.
    """
    management, ref, namespace = ctx.management, _LAST_RESORT, ctx.inputs.order.plane_namespace
    if ctx.inputs.plane is not None:
        ref = ctx.plane.store_ref
        with suppress(OtherProvider):
            if (stored := await stored_bao(management, ref, namespace)) is not None:
                return stored
    generator = await management.get(VAULT_DYNAMIC_SECRET, namespace, manifests.credentials_name(ctx.inputs.ref))
    if generator is not None:
        return Bao.of(Vault.model_validate(generator["spec"]["provider"]))
    with suppress(OtherProvider):
        return await bao_of(management, ref, namespace)
    return None


@asynccontextmanager
async def store_named(ctx: DatabaseContext) -> AsyncIterator[None]:
    """Names the missing store if OpenBao does not respond at the default address, which is used without a store."""
    try:
        yield
    except OpenBaoError as error:
        namespace = ctx.plane.namespace
        if (
            not error.status
            and ctx.bao == Bao()
            and not await stored_bao(ctx.management, ctx.plane.store_ref, namespace)
        ):
            error.args = (
                f"{await store_fault(ctx, namespace)} It has OpenBao's address: create it with `c5c3-orders openbao"
                f" setup-eso-tenant {namespace}`. The default address has failed: {error}",
            )
        raise


@asynccontextmanager
async def trusted(ctx: DatabaseContext) -> AsyncIterator[None]:
    """Has the client certificate reissued if OpenBao turns out to use another authority.

    cert-manager does not reissue it when the authority is renewed, so logins would fail until it expires.
    """
    try:
        yield
    except OpenBaoError as error:
        if error.untrusted and ctx.guard is not None:
            await _reissue(ctx, ctx.guard)
        raise


async def _reissue(ctx: DatabaseContext, guard: WriteGuard) -> None:
    """Deletes the certificate's Secret so that cert-manager reissues it, unless it was issued recently."""
    namespace = ctx.inputs.order.plane_namespace
    secret = await ctx.management.get(SECRET, namespace, CLIENT)
    meta = secret["metadata"] if secret else {}
    if (meta.get("annotations") or {}).get("cert-manager.io/certificate-name") != CLIENT:
        return
    if datetime.now(UTC) - datetime.fromisoformat(meta["creationTimestamp"]) < _NEW:
        return
    await guard.check()
    await ctx.management.delete(SECRET, namespace, CLIENT, meta["uid"], meta["resourceVersion"])
    _log.warning("the client certificate for OpenBao is from a former authority, reissuing it", extra=ctx.log)


async def claim_of(ctx: DatabaseContext, name: str) -> Claim | None:
    """The schema's claim, which may be another order's."""
    lease = await ctx.management.get(LEASE, ctx.inputs.order.plane_namespace, name)
    if lease is None:
        return None
    labels = lease["metadata"].get("labels") or {}
    return Claim(
        holder=lease["spec"].get("holderIdentity") or "",
        key=labels.get(manifests.SCHEMA_KEY, ""),
        retained=labels.keys().isdisjoint(manifests.marks(ctx.inputs.ref, "").labels),
    )


def child(kind: Kind, raw: Object | None) -> Child | None:
    return child_of(kind, raw) if raw else None


def values(secret: Object | None) -> dict[str, bytes]:
    return {key: b64decode(value) for key, value in ((secret or {}).get("data") or {}).items()}


def complete(client: Object | None) -> bool:
    have = values(client)
    return all(have.get(key) for key in CLIENT_KEYS)


def until(guard: WriteGuard | None, at_most: float = 60.0) -> float:
    """The monotonic deadline for the step's requests. It leaves time to report a timeout."""
    left = guard.left if guard is not None else STEP_DEADLINE.total_seconds()
    return time.monotonic() + min(max(left, 0) + _REQUEST_SECONDS - _MARGIN_SECONDS, at_most)


def unavailable(type_: str, plane: ControlPlane, error: Exception) -> Decision:
    message = (
        f"Cluster {plane.keystone_cluster!r}, where Keystone of ControlPlane {plane.key} is, cannot be used: {error}."
    )
    reason = reasons.CLUSTER_UNAVAILABLE
    return Decision(
        verdict=Verdict(type=type_, status=False, reason=reason, message=message, requeue_after=WAIT_SECONDS)
    )
