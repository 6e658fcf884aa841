"""Temporal credentials (TLS files and API key), and explanations for refused connections.

The files are read for each connection, because they are rotated while the program runs.
"""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from pathlib import Path

from temporalio.client import TLSConfig
from temporalio.service import RPCError, RPCStatusCode

from activities.clients import text_files
from activities.clients.keyfile import anonymous_file
from worker.settings import ConnectionSettings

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
    except (ssl.SSLError, text_files.UnreadableContent):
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
