"""Checks the planes' secret stores and their OpenBao.

The health request to OpenBao has no token or client certificate, so it may be declined.
"""

import asyncio
import json
from collections.abc import Sequence
from contextlib import suppress
from urllib.parse import urlsplit

import aiohttp

from activities.api.kubernetes.kinds import SECRET_STORE, STORE_KINDS
from activities.api.kubernetes.meta import find_condition
from activities.api.orders import gates
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import TENANT_STORE
from activities.clients.errors import NotServed, OpenBaoError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.openbao.stores import openbao_address_or_default
from worker.cli.cluster.orders import Order, conditions_of
from worker.cli.doctor import systems, versions
from worker.cli.doctor.check import Check, catch_check_errors, fail, ok, report_error, skip, warn
from worker.cli.output.names import join_truncated

AREA = "planes"
_SECONDS = 5.0
_REPAIR = "check External Secrets, and that OpenBao is unsealed and accepts the store's credentials"
_WITHOUT_OPENBAO = (
    f"if you have no OpenBao, disable backups ({gates.NO_BACKUP}); services and databases still require OpenBao"
)


async def checks(management: Cluster, planes: list[ControlPlane], orders: Sequence[Order]) -> list[Check]:
    """Checks the stores and their OpenBao. If no plane has a store, OpenBao counts as absent."""
    dependent_orders = list(filter(systems.needs_store, orders))
    with_store = []
    unread = {}
    for plane in planes:
        try:
            if await _has_store(management, plane):
                with_store.append(plane)
        except Exception as error:
            unread[plane.key] = report_error(AREA, error, plane.key)
    if not with_store and not unread:
        fact = "no ControlPlane has a secret store for OpenBao"
        remedy = _advice_to_create_stores(planes)
        return [
            systems.report_missing_system(
                AREA, fact, systems.STORE_DISABLES, dependent_orders, remedy, "a secret store for OpenBao"
            )
        ]
    results = list(unread.values())
    for plane in planes:
        if plane.key not in unread:
            results += await catch_check_errors(AREA, _check_stores(management, plane, dependent_orders), plane.key)
    return [*results, *await _check_openbao_servers(management, with_store)]


def _advice_to_create_stores(planes: Sequence[ControlPlane]) -> str:
    """Returns the remedy for the missing stores of these planes. `setup-eso-tenant` creates only the default store."""
    steps = []
    if any(plane.has_default_store for plane in planes):
        steps.append(
            f"set {gates.OPENBAO_URL} if c5c3-orders manages the ControlPlane, or run"
            " `c5c3-orders openbao setup-eso-tenant NAMESPACE --minimal --url OPENBAO_URL --kubeconfig FILE`"
        )
    if with_own_store := [plane.key for plane in planes if not plane.has_default_store]:
        steps.append(
            f"create the store named in spec.secretStoreRef of {join_truncated(with_own_store)}, or correct that field"
        )
    return f"{_WITHOUT_OPENBAO}. If you have OpenBao, {'; '.join(steps)}"


async def _has_store(management: Cluster, plane: ControlPlane) -> bool:
    kind = STORE_KINDS.get(plane.store_ref["kind"])
    if kind is None:
        return False
    namespace = plane.namespace if kind is SECRET_STORE else None
    with suppress(NotServed):
        return bool(await management.get(kind, namespace, plane.store_ref["name"]))
    return False


async def _check_stores(management: Cluster, plane: ControlPlane, dependent_orders: Sequence[Order]) -> list[Check]:
    """Checks the cluster-wide secret store, or the store in each namespace that may register services."""
    ref = plane.store_ref
    kind = STORE_KINDS.get(ref["kind"])
    if kind is None:
        return [fail(AREA, f"{plane.key}: spec.secretStoreRef has an unsupported kind: {ref['kind']}")]
    namespaces = [""]
    if kind is SECRET_STORE:
        namespaces = list(dict.fromkeys((plane.namespace, *plane.spec.korc.service_registrations.allowed_namespaces)))
    # A ControlPlane may allow 2,000 namespaces, so list all stores in one request and group the results by problem.
    listed = await management.list(kind, name=ref["name"])
    stores = {store["metadata"].get("namespace", ""): store for store in listed["items"]}

    def subject(namespaces: Sequence[str]) -> str:
        names = [f"{namespace}/{ref['name']}".removeprefix("/") for namespace in namespaces]
        return f"{plane.key}: {kind.kind} {join_truncated(names)}"

    checks = []
    if missing := [namespace for namespace in namespaces if namespace not in stores]:
        own = [order for order in dependent_orders if order.control_plane == plane.key]
        # All orders are affected if the cluster-wide store, or the one in the ControlPlane's namespace, is missing.
        hits_all = missing[0] in ("", plane.namespace)
        affected = [order for order in own if hits_all or order.namespace in missing]
        fact = f"{subject(missing)} does not exist"
        checks.append(
            systems.report_missing_system(
                AREA, fact, systems.STORE_DISABLES, affected, _advice_to_create_stores([plane])
            )
        )
    faults: dict[str, list[str]] = {}
    for namespace in namespaces:
        message = not_ready(stores[namespace]) if namespace in stores else ""
        if message:
            faults.setdefault(message, []).append(namespace)
    checks += [fail(AREA, f"{subject(where)} is not Ready: {message}", _REPAIR) for message, where in faults.items()]
    if kind is not SECRET_STORE:
        checks += await _check_default_store(management, plane)

    place = f" in {join_truncated(namespaces)}" if kind is SECRET_STORE else ""
    return checks or [ok(AREA, f"{plane.key}: {kind.kind} {ref['name']} is Ready{place}")]


async def _check_default_store(management: Cluster, plane: ControlPlane) -> list[Check]:
    """Checks the SecretStore that the alert also relies on, because a ClusterSecretStore stays Ready in an outage."""
    store = await management.get(SECRET_STORE, plane.namespace, TENANT_STORE)
    message = not_ready(store) if store else ""
    if not message:
        return []
    text = f"{plane.key}: SecretStore {plane.namespace}/{TENANT_STORE} is not Ready: {message}"
    return [fail(AREA, text, f"{_REPAIR}. This store reveals outages that the ClusterSecretStore does not report")]


async def _check_openbao_servers(management: Cluster, planes: list[ControlPlane]) -> list[Check]:
    """Checks the health of every OpenBao that a plane's store names, each server once."""
    servers = set()
    unusable = []
    for plane in planes:
        try:
            servers.add((await openbao_address_or_default(management.get, plane.store_ref, plane.namespace)).server)
        except OpenBaoError as error:
            # The error matters only for database credentials, because the worker contacts OpenBao directly only for
            # those.
            if plane.issues_credentials:
                unusable.append(fail(AREA, f"{plane.key}: {error}"))
        except Exception as error:
            unusable.append(report_error(AREA, error, plane.key))
    results = await asyncio.gather(*(catch_check_errors(AREA, health(server), server) for server in sorted(servers)))
    return [*unusable, *(check for result in results for check in result)]


_DECLINES = "OpenBao at {} is reachable but requires a client certificate, so its seal status was not checked"
_CLOSES = (
    "OpenBao at {} closed the connection, so its seal status was not checked. Either it requires a client certificate,"
    " or it is sealed or down behind a proxy"
)
_CHECK_SEAL = "run `bao status` on each OpenBao server, and unseal or start it"
_UNHEALTHY = {
    501: ("is not initialized", "check that OpenBao can reach its storage. Do not initialize it again if it had data"),
    503: ("is sealed", "run `bao operator unseal` on each OpenBao server"),
}


async def health(server: str) -> list[Check]:
    """Checks OpenBao's health and version. TLS is not verified, because no credential is sent."""
    try:
        async with (
            aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=_SECONDS)) as session,
            session.get(f"{server}/v1/sys/health", ssl=False, params={"standbyok": "true"}) as answer,
        ):
            status = answer.status
            body = await answer.text()
    except aiohttp.ClientSSLError as error:
        return [_report_closed_connection(server, error)]
    except (aiohttp.ClientConnectorError, TimeoutError) as error:
        if isinstance(error.__cause__, ConnectionResetError):
            # A reset points to a proxy, because OpenBao itself completes the TLS handshake or sends an alert even when
            # sealed.
            text = f"OpenBao at {server} may be sealed or down behind a proxy: the TLS handshake was interrupted"
            return [warn(AREA, text, _CHECK_SEAL)]
        where = urlsplit(server).netloc
        text = (
            f"OpenBao at {where} is unreachable from here ({type(error).__name__}); the secret store's status"
            " shows whether the cluster can reach it"
        )
        return [warn(AREA, text, "run `c5c3-orders doctor` in a worker pod, where that hostname resolves")]
    except (aiohttp.ClientError, OSError) as error:
        return [_report_closed_connection(server, error)]
    if status == 503 and '"sealed"' not in body:
        return [fail(AREA, f"OpenBao at {server} is sealed or down: its proxy returned HTTP 503", _CHECK_SEAL)]
    if status in _UNHEALTHY:
        fault, remedy = _UNHEALTHY[status]
        return [fail(AREA, f"OpenBao at {server} {fault}", remedy)]
    if status >= 400:
        return [warn(AREA, f"OpenBao at {server} failed its health check with HTTP {status}", "check OpenBao's logs")]
    return [ok(AREA, f"OpenBao at {server} is unsealed"), *versions.OPENBAO.checks(_parse_version(body), server)]


def _report_closed_connection(server: str, error: Exception) -> Check:
    """Reports a closed connection. Only a TLS alert shows that the missing client certificate was the cause."""
    text = _DECLINES if "_ALERT_" in str(error) else _CLOSES
    return skip(AREA, text.format(server))


def _parse_version(body: str) -> str:
    try:
        return str(json.loads(body)["version"])
    except ValueError, KeyError, TypeError:
        return ""


def not_ready(raw: Object) -> str:
    """Returns the controller's message on why the object is not Ready. Empty if it is Ready."""
    ready = find_condition(conditions_of(raw), "Ready")
    if ready is None:
        return "its controller has not reported a Ready condition yet"
    if ready.status == "True":
        return ""
    return ready.message or ready.reason
