"""Copies the credential that External Secrets has fetched into the Secret beside a MariaDBDatabase."""

import asyncio
import logging
import time
from base64 import b64encode
from contextlib import suppress
from dataclasses import replace

from activities.api.children.model import Child
from activities.api.kubernetes.address import Address
from activities.api.kubernetes.kinds import EXTERNAL_SECRET, MARIADB, SECRET
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.steps.decision import Decision, ObjectKey, fingerprint, mention, parse_child
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import BadKubeconfig, UnregisteredCluster
from activities.engine.context import StepContext
from activities.engine.steps import step
from activities.kinds.mariadbdatabase import delivery, kind, manifests, reasons
from activities.kinds.mariadbdatabase.delivery import SecretContent
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext, cluster_unavailable

_log = logging.getLogger(__name__)

_STATUS_SECONDS = 3.0
"""How long to wait for External Secrets to update `refreshTime` after it has written the Secret."""


@step(kind.KIND, kind.DELIVERY_READY, "deliver the credential of {order}")
async def deliver_database(step_context: StepContext) -> Decision:
    """Writes the credential and the database's address into the Secret beside the order."""
    ctx = DatabaseContext.from_context(step_context)
    try:
        address = delivery.address(ctx.order, await _read_server(ctx))
        if address is None:
            return delivery.report_missing_address(ctx.order)
        ca = await _read_ca(ctx)
    except (UnregisteredCluster, BadKubeconfig) as error:
        return cluster_unavailable(reasons.DELIVERY_READY, ctx.plane, error)

    name = manifests.credentials_name(ctx.inputs.ref)
    credential, external_secret = await asyncio.gather(
        ctx.read_once(ctx.management, SECRET, ctx.plane.namespace, name),
        ctx.read_once(ctx.management, EXTERNAL_SECRET, ctx.plane.namespace, name),
    )
    values = _secret_data(ctx, address, decode_secret_data(credential), ca)
    fingerprints = {key: fingerprint(value) for key, value in values.items()}
    return await _deliver(ctx, SecretContent(address, fingerprints, _refresh_time(external_secret)), values)


async def _deliver(ctx: DatabaseContext, content: SecretContent, values: dict[str, bytes]) -> Decision:
    order = ctx.order
    secret = manifests.delivered_secret_manifest(order)

    def fill(body: Object) -> Object:
        return {**body, "data": {key: b64encode(value).decode() for key, value in values.items()}}

    async with ctx.projection_over({SECRET: ctx.order_cluster}, fill=fill) as projection:
        await projection.get(secret)
        former_user = _username_fingerprint(projection.observed.get(secret))
        decision = await projection.drive(
            lambda observed: delivery.decide_delivery(order, content, observed.get(secret))
        )
        live = projection.observed.get(secret)

    if ctx.read_only or former_user in ("", _username_fingerprint(live)):
        return decision
    # The Secret now has a different database user, so wait for that user's fetch time, which the status reports.
    refreshed_at = await _await_refresh_time(ctx, content.refreshed_at)
    details = {**ctx.log, "username": values["username"].decode(errors="replace"), "refreshTime": refreshed_at}
    _log.info("delivered a refreshed database credential", extra=details)
    return delivery.decide_delivery(order, replace(content, refreshed_at=refreshed_at), live)


def _secret_data(
    ctx: DatabaseContext, address: Address, credential: dict[str, bytes], ca: bytes | None
) -> dict[str, bytes]:
    """Returns the data of the delivered Secret. `ca` is None if no CA is delivered."""
    user = credential.get("username", b"")
    password = credential.get("password", b"")
    values = {
        "host": address.host.encode(),
        "port": str(address.port).encode(),
        "database": ctx.wanted_schema.encode(),
        "username": user,
        "password": password,
    }
    if ca is not None:
        values[delivery.CA] = ca
    if delivery.wants_url(ctx.spec):
        values[delivery.URL_KEY] = delivery.url(ctx.order, address, user, password, tls=ca is not None).encode()
    return values


async def _read_server(ctx: DatabaseContext) -> Child | None:
    """Reads the MariaDB, whose spec decides on the Service and the port. None if the order does not use the Service."""
    if not delivery.uses_service(ctx.order):
        return None
    server = manifests.mariadb(ctx.order)
    keystone_cluster = await ctx.clusters.get(ctx.plane.keystone_cluster)
    raw = await ctx.read_once(keystone_cluster, *ObjectKey.of(server))
    if raw is None:
        raise ClusterError(f"reading {mention(server)}", 404, "NotFound", "so its address is unknown")
    return parse_child(MARIADB, raw)


async def _read_ca(ctx: DatabaseContext) -> bytes | None:
    """Returns the database's CA certificate. None if there is none to deliver, and empty while it is missing."""
    name = delivery.ca_secret(ctx.plane)
    if name is None:
        return None
    if not name:
        return b""
    keystone_cluster = await ctx.clusters.get(ctx.plane.keystone_cluster)
    secret = await keystone_cluster.get(SECRET, ctx.plane.keystone_namespace, name)
    return decode_secret_data(secret).get(delivery.CA, b"")


async def _await_refresh_time(ctx: DatabaseContext, refresh_time: str) -> str:
    """Waits briefly for a `refreshTime` that the order has not reported yet, and returns the latest one.

    External Secrets writes its Secret first, which triggers this step, and its own status a moment later.
    """
    name = manifests.credentials_name(ctx.inputs.ref)
    reported = ctx.inputs.order.status.get("credentialsRefreshedAt")
    deadline = time.monotonic() + min(_STATUS_SECONDS, ctx.seconds_left)
    # Ignore a failed read, because the credential has already been delivered.
    with suppress(ClusterError):
        while refresh_time == reported and time.monotonic() < deadline:
            await asyncio.sleep(_STATUS_SECONDS / 10)
            external_secret = await ctx.management.get(EXTERNAL_SECRET, ctx.plane.namespace, name)
            refresh_time = _refresh_time(external_secret) or refresh_time
    return refresh_time


def _refresh_time(external_secret: Object | None) -> str:
    return parse_child(EXTERNAL_SECRET, external_secret).status.refresh_time if external_secret else ""


def _username_fingerprint(secret: Child | None) -> str:
    """Returns the fingerprint of the user name in this Secret, or an empty string."""
    return secret.data.get("username", "") if secret else ""
