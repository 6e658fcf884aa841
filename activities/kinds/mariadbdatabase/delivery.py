"""Delivers the Secret beside a MariaDBDatabase. Values are compared by fingerprint and written in one apply."""

from __future__ import annotations

import asyncio
import logging
import time
from base64 import b64encode
from contextlib import suppress

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import BadKubeconfig, Unregistered
from activities.kinds.mariadbdatabase.context import DatabaseContext, child, unavailable, values
from activities.projection.guard import WriteGuard
from activities.projection.writes import apply_onto
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.child import Child
from workflows.api.kinds import EXTERNAL_SECRET, MARIADB, SECRET
from workflows.delivery.address import Address
from workflows.delivery.secret import delivered_name
from workflows.mariadbdatabase import delivery, kind, manifests, reasons
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen, fingerprint, mention

_log = logging.getLogger(__name__)

_STATUS_SECONDS = 3.0
"""How long to wait for External Secrets to update `refreshTime` after it has written the Secret."""


@implements(kind.DELIVER)
async def deliver_database(shared: StepContext) -> Decision:
    """Writes the credential and the database's address into the Secret beside the order."""
    ctx = DatabaseContext.of(shared)
    # The earlier step has only the credential's fingerprints, and the URL needs its values.
    known = None if delivery.wants_url(ctx.spec) else next(iter(ctx.earlier), None)
    try:
        to = delivery.address(ctx.order, await _server(ctx, known))
        if isinstance(to, Decision):
            return to
        state, data = await _read(ctx, to, known)
    except (Unregistered, BadKubeconfig) as error:
        return unavailable(reasons.DELIVERY_READY, ctx.plane, error)
    decision = delivery.decide_delivery(ctx.order, to, state)
    if not decision.writes or ctx.guard is None:
        return decision
    return delivery.decide_delivery(ctx.order, to, await _write(ctx, ctx.guard, state, data))


async def _read(
    ctx: DatabaseContext, to: Address, known: Seen | None
) -> tuple[delivery.DeliveryState, dict[str, bytes]]:
    """The fingerprints for the decision, and the values for the write."""
    ca_raw, where = await _ca(ctx)
    live, (credential, refreshed, login) = await asyncio.gather(
        ctx.home.get(SECRET, ctx.inputs.ref.namespace, delivered_name(ctx.inputs.ref)),
        _credential(ctx, known),
    )
    place = {"host": to.host, "port": str(to.port), "database": ctx.order.schema_name}
    data = {key: value.encode() for key, value in place.items()} | login
    ca = None
    if where is not None:
        bundle = values(ca_raw).get(delivery.CA, b"")
        ca = delivery.Ca(where=where, value=fingerprint(bundle))
        data[delivery.CA] = bundle
    if delivery.wants_url(ctx.spec):
        user, password = login.get("username", b""), login.get("password", b"")
        data[delivery.URL_KEY] = delivery.url(ctx.order, to, user, password, tls=ca is not None).encode()
    wanted = {key: fingerprint(value) for key, value in data.items()}
    if credential is not None:
        wanted |= {key: credential.data.get(key, "") for key in ("username", "password")}
    state = delivery.DeliveryState(
        credential=credential, refreshed=refreshed, ca=ca, live=child(SECRET, live), wanted=wanted
    )
    return state, data


async def _write(
    ctx: DatabaseContext, guard: WriteGuard, state: delivery.DeliveryState, data: dict[str, bytes]
) -> delivery.DeliveryState:
    order, live = ctx.order, state.live
    await guard.check()
    encoded = {key: b64encode(value).decode() for key, value in data.items()}
    uid = live.metadata.uid if live else None
    after = await apply_onto(ctx.home, SECRET, {**manifests.delivered(order), "data": encoded}, uid)
    _log.info("credential delivered", extra={**ctx.log, "child": f"Secret {delivered_name(order.ref)}"})
    state = state.model_copy(update={"live": child(SECRET, after)})
    if _another_user(live, state):
        state = state.model_copy(update={"refreshed": await _refreshed(ctx, guard, state.refreshed)})
        # Logged once per change of user, so that the log shows the cadence of refreshes.
        username = data["username"].decode(errors="replace")
        more = {**ctx.log, "username": username, "refreshTime": state.refreshed}
        _log.info("delivered a refreshed database credential", extra=more)
    return state


async def _refreshed(ctx: DatabaseContext, guard: WriteGuard, read: str) -> str:
    """The credential's fetch time. External Secrets reports it shortly after the write that triggered this step."""
    name, namespace = manifests.credentials_name(ctx.inputs.ref), ctx.plane.namespace
    until = time.monotonic() + min(_STATUS_SECONDS, guard.left)
    with suppress(ClusterError):  # the delivery has already succeeded
        while read == ctx.inputs.order.status.get("credentialsRefreshedAt") and time.monotonic() < until:
            await asyncio.sleep(_STATUS_SECONDS / 10)
            read = _refresh_time(await ctx.management.get(EXTERNAL_SECRET, namespace, name)) or read
    return read


async def _credential(ctx: DatabaseContext, known: Seen | None) -> tuple[Child | None, str, dict[str, bytes]]:
    """The Secret that External Secrets wrote, its refresh time, and its values unless it comes from `known`."""
    order = ctx.order
    if known is not None:
        external = known.of(manifests.external_secret(order))
        return known.of(manifests.credentials(order)), external.status.refresh_time if external else "", {}
    secret, fetched = await asyncio.gather(
        ctx.management.get(SECRET, order.plane.namespace, manifests.credentials_name(order.ref)),
        ctx.management.get(EXTERNAL_SECRET, order.plane.namespace, manifests.credentials_name(order.ref)),
    )
    login = {key: value for key, value in values(secret).items() if key in ("username", "password")}
    return child(SECRET, secret), _refresh_time(fetched), login


async def _server(ctx: DatabaseContext, known: Seen | None) -> Child | None:
    """The MariaDB, for an order that is on its cluster and reaches it by its Service."""
    if ctx.inputs.ref.cluster != ctx.plane.keystone_cluster:
        return None
    body = manifests.mariadb(ctx.order)
    if known is not None:
        return known.of(body)
    keystone = await ctx.clusters.get(ctx.plane.keystone_cluster)
    meta = body["metadata"]
    live = await keystone.get(MARIADB, meta["namespace"], meta["name"])
    if live is None:
        raise ClusterError(f"reading {mention(body)}", 404, "NotFound", "so its address is unknown")
    return child(MARIADB, live)


async def _ca(ctx: DatabaseContext) -> tuple[Object | None, str | None]:
    """The Secret with the database's CA, and its expected location. Both are None without TLS."""
    name, namespace = delivery.ca_secret(ctx.plane), ctx.plane.keystone_namespace
    if name is None:
        return None, None
    if not name:
        return None, f"no Secret (caBundleSecretRef of ControlPlane {ctx.plane.key} names none)"
    keystone = await ctx.clusters.get(ctx.plane.keystone_cluster)
    return await keystone.get(SECRET, namespace, name), f"Secret {namespace}/{name}"


def _refresh_time(external: Object | None) -> str:
    return str(((external or {}).get("status") or {}).get("refreshTime") or "")


def _another_user(before: Child | None, state: delivery.DeliveryState) -> bool:
    """True if the delivered user replaces an earlier one."""
    old = before.data.get("username") if before else ""
    return bool(old) and old != state.wanted["username"]
