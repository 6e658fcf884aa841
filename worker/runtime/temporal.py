"""The connection to Temporal, shared by worker, watcher and CLI."""

import asyncio
import dataclasses
import logging
import re
import ssl
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from typing import Any

from temporalio.api.enums.v1 import IndexedValueType
from temporalio.api.operatorservice.v1 import ListSearchAttributesRequest, ListSearchAttributesResponse
from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest
from temporalio.client import Client, TLSConfig
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.converter import DataConverter, DefaultFailureConverterWithEncodedAttributes
from temporalio.runtime import Runtime
from temporalio.service import HttpConnectProxyConfig, KeepAliveConfig, RPCError, RPCStatusCode
from yarl import URL

from activities.api.temporal.search import ALL as SEARCH
from activities.clients import proxies, text_files
from activities.clients.encryption import Sealed
from activities.clients.keyfile import anonymous_file
from activities.clients.payload_keys import NONE
from worker.runtime.telemetry.tracing import Tracing
from worker.settings import ConnectionSettings

_log = logging.getLogger(__name__)


# -- credentials -------------------------------------------------------------------------------------------------------
# Temporal credentials (TLS files and API key), and explanations for refused connections.
#
# The files are read for each connection, because they are rotated while the program runs.

_REFUSED = frozenset({RPCStatusCode.UNAUTHENTICATED, RPCStatusCode.PERMISSION_DENIED})


class BadCredentials(Exception):
    """A credential file is unusable. The message includes the remedy."""


@dataclass(frozen=True)
class TemporalCredentials:
    api_key: str | None = field(repr=False)
    tls: TLSConfig | bool = field(repr=False)


def read(settings: ConnectionSettings) -> TemporalCredentials:
    """Reads the API key and the TLS files for Temporal. Either implies TLS. Raises BadCredentials."""
    try:
        api_key = _api_key(settings)
        ca = _read_ca_bundle(settings.temporal_tls_ca)
        (cert, key) = _read_client_key_pair(settings)
    except OSError as error:
        raise BadCredentials(
            f"{error.filename} cannot be read ({error.strerror}): mount the Secret that contains it"
        ) from None
    domain = settings.temporal_tls_server_name
    if not (ca or cert or domain):
        return TemporalCredentials(api_key, settings.temporal_tls or api_key is not None)
    return TemporalCredentials(
        api_key, TLSConfig(server_root_ca_cert=ca, domain=domain, client_cert=cert, client_private_key=key)
    )


def _api_key(settings: ConnectionSettings) -> str | None:
    try:
        return settings.api_key()
    except text_files.UnreadableContent as error:
        source = settings.temporal_api_key_file or "C5C3_TEMPORAL_API_KEY"
        raise BadCredentials(f"{source} {error}: it must contain the API key") from None


def _read_ca_bundle(file: Path | None) -> bytes | None:
    if file is None:
        return None
    try:
        content = text_files.pem(text_files.read(file))
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=content.decode())
    except ssl.SSLError, text_files.UnreadableContent:
        raise BadCredentials(
            f"C5C3_TEMPORAL_TLS_CA {file} contains no certificate: use a PEM file with the CA certificate"
        ) from None
    return content


def _read_client_key_pair(settings: ConnectionSettings) -> tuple[bytes, bytes] | tuple[None, None]:
    cert = settings.temporal_tls_cert
    key = settings.temporal_tls_key
    if cert is None or key is None:
        return None, None
    pair = _read_pem("C5C3_TEMPORAL_TLS_CERT", cert), _read_pem("C5C3_TEMPORAL_TLS_KEY", key)
    try:
        with anonymous_file(pair[0]) as cert_file, anonymous_file(pair[1]) as key_file:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(cert_file, key_file)
    except ssl.SSLError:
        raise BadCredentials(
            f"C5C3_TEMPORAL_TLS_CERT {cert} and C5C3_TEMPORAL_TLS_KEY {key} are not a valid key pair: use PEM files"
            " with a certificate and its private key"
        ) from None
    return pair


def _read_pem(setting: str, file: Path) -> bytes:
    try:
        return text_files.pem(text_files.read(file))
    except text_files.UnreadableContent as error:
        raise BadCredentials(f"{setting} {file} {error}: use an unencrypted PEM file") from None


def describe_rejection(failure: RPCError | RuntimeError, settings: ConnectionSettings) -> str | None:
    """Explains a permanent connection failure with its remedy. Returns None if a retry may succeed.

    The text is matched because the SDK reports connection failures as plain RuntimeErrors.
    """
    where = f"Temporal at {settings.temporal_address}"
    error = str(failure)
    refused = isinstance(failure, RPCError) and failure.status in _REFUSED
    if refused or "code: Unauthenticated" in error or "code: PermissionDenied" in error:
        return (
            f"{where} denies access to namespace {settings.temporal_namespace!r}: check C5C3_TEMPORAL_NAMESPACE,"
            " and C5C3_TEMPORAL_API_KEY or its file, or C5C3_TEMPORAL_TLS_CERT and C5C3_TEMPORAL_TLS_KEY"
        )
    if "received fatal alert: " in error:
        alert = error.split("received fatal alert: ", 1)[1].split('"')[0]
        return (
            f"{where} rejected the client certificate ({alert}): set C5C3_TEMPORAL_TLS_CERT and C5C3_TEMPORAL_TLS_KEY"
            " to a pair that it accepts"
        )
    if "NotValidForName" in error:
        return (
            f"the certificate of {where} does not match the host name: use a name from the certificate in"
            " C5C3_TEMPORAL_ADDRESS or C5C3_TEMPORAL_TLS_SERVER_NAME"
        )
    if "InvalidCertificate(Expired" in error:
        return f"the certificate of {where} has expired: renew it on the server"
    if "InvalidCertificate(" in error:
        why = error.split("InvalidCertificate(", 1)[1].split(")")[0]
        return f"the certificate of {where} failed verification ({why}): set C5C3_TEMPORAL_TLS_CA to its CA's PEM file"
    if "InvalidMessage(" in error:
        return f"{where} does not use TLS: unset C5C3_TEMPORAL_TLS and the TLS file settings, or connect to a TLS port"
    return None


def tls_hint(failure: RPCError | RuntimeError, credentials: TemporalCredentials) -> str:
    """Returns a hint on TLS if Temporal has dropped the connection without a reason, and "" for any other failure."""
    if "after connection" not in str(failure):
        return ""
    if not credentials.tls:
        return " (if it uses TLS, set C5C3_TEMPORAL_TLS=true)"
    return " (if it requires a client certificate, check C5C3_TEMPORAL_TLS_CERT)"


# -- the connection ----------------------------------------------------------------------------------------------------
# The connection to Temporal, shared by worker, watcher and command line.
#
# An unreachable server is logged and retried. An unusable server (missing namespace or search attributes, refused
# credentials) is an error that includes the remedy.

_KEEP_ALIVE = KeepAliveConfig(interval_millis=15_000, timeout_millis=10_000)
"""A silent server is left after 25 seconds instead of 45. Temporal admits a ping every ten seconds."""


_LONGEST_PAUSE = 10.0
_POLL_SECONDS = 30.0
_NOT_OFFERED = frozenset({RPCStatusCode.UNIMPLEMENTED, RPCStatusCode.PERMISSION_DENIED})
_CAUSES = {
    r"CONNECT call failed with status: (\d+)": r"the proxy returned \1",
    "dns error|failed to lookup": "the host name cannot be resolved",
    "TimedOut|Timeout|Elapsed": "timed out",
    "BrokenPipe|ConnectionReset|UnexpectedEof|IncompleteMessage|[Cc]losed": "the connection was closed",
    "GoAway|h2 protocol error": "the response is not gRPC",
}


class TemporalUnusable(Exception):
    """Temporal cannot be used as configured. The message includes the remedy."""


def data_converter(settings: ConnectionSettings) -> DataConverter:
    """Returns the converter for arguments, results and failures. It encrypts them if keys are configured."""
    if settings.payload_keys_dir is None:
        return pydantic_data_converter
    codec = Sealed(settings.payload_keys_dir, settings.payload_key)
    if settings.payload_key == NONE:
        return dataclasses.replace(pydantic_data_converter, payload_codec=codec)
    return dataclasses.replace(
        pydantic_data_converter,
        payload_codec=codec,
        failure_converter_class=DefaultFailureConverterWithEncodedAttributes,
    )


async def connect(
    settings: ConnectionSettings,
    *,
    identity: str,
    runtime: Runtime | None = None,
    wait: bool = True,
    converter: DataConverter | None = None,
) -> Client:
    """Returns a client for Temporal, after checking that the Temporal namespace exists.

    wait       retry an unreachable server indefinitely instead of raising TemporalUnusable
    converter  the converter of the client being replaced; by default built from the settings
    """
    if converter is None:
        converter = await asyncio.to_thread(data_converter, settings)
    pause = 1.0
    proxy = _proxy(settings.temporal_address)
    route = f" through the proxy {proxy.target_host} (see HTTPS_PROXY and NO_PROXY)" if proxy else ""
    while True:
        try:
            login = await asyncio.to_thread(read, settings)
            client = await Client.connect(
                settings.temporal_address,
                namespace=settings.temporal_namespace,
                api_key=login.api_key,
                tls=login.tls,
                data_converter=converter,
                interceptors=[Tracing()],
                connect_timeout=timedelta(seconds=5),
                keep_alive_config=_KEEP_ALIVE,
                identity=identity,
                runtime=runtime,
                http_connect_proxy_config=proxy,
            )
            await _check_namespace(client, settings)
            return client
        except BadCredentials as error:
            raise TemporalUnusable(str(error)) from None
        except (RuntimeError, RPCError) as error:
            if why := describe_rejection(error, settings):
                raise TemporalUnusable(why) from None
            if not wait:
                raise TemporalUnusable(
                    f"Temporal at {settings.temporal_address} is unreachable{route}{tls_hint(error, login)}"
                    f" ({_short_cause(error)}): check the address"
                ) from None
            _log.warning(
                "waiting for Temporal at %s%s, retrying in %g s: %s",
                settings.temporal_address,
                route + tls_hint(error, login),
                pause,
                _short_cause(error),
            )
        await asyncio.sleep(pause)
        pause = min(pause * 2, _LONGEST_PAUSE)


async def follow_credentials(settings: ConnectionSettings, client: Client, use: Callable[[Client], None]) -> None:
    """Applies rotated credentials: an API key on the next request, TLS files by reconnecting.

    `use` receives each new client. Unusable credentials are logged and checked again at the next poll.
    """
    while True:
        await asyncio.sleep(_POLL_SECONDS)
        in_use = client.service_client.config
        try:
            on_disk = await asyncio.to_thread(read, settings)
            if on_disk.tls != in_use.tls:
                # Keep the converter, because a rotation of the payload keys may be in progress.
                client = await connect(
                    settings, identity=client.identity, runtime=in_use.runtime, converter=client.data_converter
                )
                use(client)
                _log.info("the TLS files have changed: connected to Temporal with the new ones")
            elif on_disk.api_key != in_use.api_key:
                client.api_key = on_disk.api_key
                _log.info("the API key has changed: using the new one")
        except (BadCredentials, TemporalUnusable) as error:
            _log.warning("the new Temporal credentials cannot be used, keeping the previous ones: %s", error)
        except Exception as error:
            # Keep polling after any error, or a certificate could expire unnoticed.
            _log.warning("the Temporal credentials could not be checked: %s", type(error).__name__)


async def check_search_attributes(client: Client) -> None:
    """Raises TemporalUnusable with the exact command when a search attribute is missing or of another type."""
    answer = await _list_search_attributes(client)
    if answer is None:
        return
    types = {**answer.system_attributes, **answer.custom_attributes}
    keyword = IndexedValueType.INDEXED_VALUE_TYPE_KEYWORD
    where = f"--address {client.service_client.config.target_host} --namespace {client.namespace}"
    if mistyped := [key.name for key in SEARCH if types.get(key.name, keyword) != keyword]:
        raise TemporalUnusable(
            f"the search attributes {', '.join(mistyped)} of Temporal namespace {client.namespace} are not of type"
            f" Keyword: use another namespace, or remove them with `temporal operator search-attribute remove {where} "
            + " ".join(f"--name {name}" for name in mistyped)
            + "` and start again"
        )
    if missing := [key.name for key in SEARCH if key.name not in types]:
        raise TemporalUnusable(
            f"Temporal namespace {client.namespace} lacks search attributes: run `temporal operator search-attribute"
            f" create {where} " + " ".join(f"--name {name} --type Keyword" for name in missing) + "` and start again"
        )


@asynccontextmanager
async def run_in_background(work: Coroutine[Any, Any, None]) -> AsyncIterator[None]:
    """Runs the coroutine in the background until the block ends."""
    task = asyncio.create_task(work)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


async def _list_search_attributes(client: Client) -> ListSearchAttributesResponse | None:
    """Returns the search attributes, or None if the server refuses. Retries while a new namespace propagates."""
    for retries_left in range(20, -1, -1):
        try:
            return await client.operator_service.list_search_attributes(
                ListSearchAttributesRequest(namespace=client.namespace), retry=True, timeout=timedelta(seconds=10)
            )
        except RPCError as error:
            if error.status in _NOT_OFFERED:
                _log.warning("the search attributes could not be checked: %s", error.message)
                return None
            if error.status != RPCStatusCode.NOT_FOUND or not retries_left:
                raise
        await asyncio.sleep(1)
    return None


async def _check_namespace(client: Client, settings: ConnectionSettings) -> None:
    try:
        await client.workflow_service.describe_namespace(
            DescribeNamespaceRequest(namespace=client.namespace), timeout=timedelta(seconds=10)
        )
    except RPCError as error:
        if error.status == RPCStatusCode.NOT_FOUND:
            raise TemporalUnusable(
                f"Temporal at {settings.temporal_address} has no namespace {client.namespace!r}: set"
                " C5C3_TEMPORAL_NAMESPACE to an existing namespace, or run `temporal operator namespace create"
                f" --address {settings.temporal_address} --namespace {client.namespace}`"
            ) from None
        if error.status != RPCStatusCode.UNIMPLEMENTED:
            raise


def _proxy(address: str) -> HttpConnectProxyConfig | None:
    """Returns the proxy for this address. As in other gRPC clients, HTTPS_PROXY applies with and without TLS."""
    try:
        url = proxies.for_server(URL(f"https://{address}"), schemes=("http",))
    except proxies.BadProxy as error:
        raise TemporalUnusable(f"{error}, or list Temporal at {address} in NO_PROXY") from None
    except ValueError:
        raise TemporalUnusable(f"C5C3_TEMPORAL_ADDRESS {address!r} has no valid host: use HOST:PORT") from None
    if url is None:
        return None
    password = url.password or ""
    login = (url.user, password) if url.user else None
    return HttpConnectProxyConfig(f"{url.host_subcomponent}:{url.port}", login)


def _short_cause(error: Exception) -> str:
    """Returns a short cause. The SDK's text is a dump of nested Rust errors, with the innermost last."""
    text = " ".join(str(error).split())
    for pattern, cause in _CAUSES.items():
        if match := re.search(pattern, text):
            return match.expand(cause)
    quoted: list[str] = re.findall(r'"([^"]+)"', text)
    innermost = quoted[-1] if quoted else text
    return innermost[-300:]
