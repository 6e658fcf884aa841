"""One connection to OpenBao: its token, its requests and its error messages."""

import base64
import http.client
import json
import logging
import re
import ssl
import time
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import urlsplit

import hvac.adapters
import requests
import requests.adapters
import urllib3
from opentelemetry import trace

from activities.api.planes.openbao import LOGIN_OPTIONS, ONBOARDING, READ_ONLY, OpenBaoAddress, creds_path
from activities.clients import text_files
from activities.clients.errors import NoConnection, OpenBaoError
from activities.clients.keyfile import anonymous_file
from activities.clients.telemetry import openbao_request, request_span

_log = logging.getLogger(__name__)


# -- consistency -------------------------------------------------------------------------------------------------------
# Lets a client read its own writes on an OpenBao with standby nodes.
#
# A standby forwards writes to the active node, but answers reads from its own copy, which lags. From version 2.7 on,
# the response to a write has the storage's index. A standby that has not reached a request's index forwards that
# request too.

_INDEX = "X-Vault-Index"


def read_own_writes(session: requests.Session) -> None:
    """Sends the index of the session's latest write with each of its later requests."""

    def remember_index(response: requests.Response, **_options: object) -> None:
        if index := response.headers.get(_INDEX):
            session.headers.update({_INDEX: index, "X-Vault-Inconsistent": "forward-active-node"})

    session.hooks["response"].append(remember_index)


# -- database errors ---------------------------------------------------------------------------------------------------
# Recognises the MariaDB's faults in OpenBao's responses, so that a message begins with the system that is at fault.
#
# OpenBao passes on the text of its SQL driver, with the same status as for a fault of its own.

NO_CONNECTION = "failed to find entry for connection"

_SQL_ERROR = re.compile(r"\bError (\d+)(?: \([0-9A-Z]{5}\))?: ")
"""The prefix of a database error in OpenBao's response, with or without the SQL state."""

# The order matters, because `cause_of` returns the message of the first pattern that matches.
_CAUSES = {
    NO_CONNECTION: f"OpenBao has no connection configured for this MariaDB server: run {ONBOARDING}.",
    READ_ONLY: "The MariaDB Service points to a read-only server, as happens during a switchover or maintenance.",
    r"Error (1045|3159)\b": (
        f"MariaDB denied access to OpenBao. If its root password or TLS settings changed, rerun {ONBOARDING}."
    ),
    "x509: ": f"MariaDB's certificate was rejected by OpenBao. If its CA was renewed, rerun {ONBOARDING}.",
    "server does not support TLS": "MariaDB does not offer TLS, but spec.infrastructure.database.tls requires it.",
    _SQL_ERROR.pattern: "MariaDB returned an error to OpenBao.",
    r"(dial|read|write) tcp|(invalid|bad) connection|unexpected EOF": (
        "MariaDB is unreachable from OpenBao, or is dropping its connections."
    ),
}

SILENT = "MariaDB is probably not responding to OpenBao, since OpenBao responded to the previous request."
"""The cause if a request that runs statements has timed out."""


def sql_error_number(text: str) -> int:
    """Returns the MariaDB's error number in OpenBao's error, or 0."""
    sql_error = _SQL_ERROR.search(text)
    return int(sql_error[1]) if sql_error else 0


def cause_of(text: str) -> str:
    """Returns one or two sentences on the error of a request that runs statements. Empty for a fault of OpenBao."""
    for pattern, cause in _CAUSES.items():
        if re.search(pattern, text):
            return cause
    return ""


# -- requests ----------------------------------------------------------------------------------------------------------
# Credentials are passed explicitly. Environment variables, dotfiles and proxies are ignored. The client key is in an
# anonymous in-memory file only while OpenSSL reads it.

ROLE = "c5c3-operator"
_CONNECT_SECONDS = 5.0
_BODY_LIMIT = 1 << 20
_NO_ROUTE = "no handler for route"
_FOLLOWED_REDIRECTS = (307, 308)
"""The redirects that preserve the method. Others may turn a write into a read, so they are not followed."""
_BOOTSTRAP = (
    "Access to OpenBao is granted by `c5c3-orders openbao`, with the steps setup-auth, setup-policies and"
    " setup-database-tenant, each with --minimal: "
)

_NO_REVIEW = (
    "Authentication also fails if OpenBao cannot verify tokens with the Kubernetes API server, for example because its"
    " reviewer token has expired. Renew that token with `c5c3-orders openbao setup-auth --minimal"
    f" --kubernetes-host URL --kubernetes-ca FILE --reviewer-token-file FILE {LOGIN_OPTIONS}`. "
)
_OTHER_AUDIENCE = (
    "The role requires a different audience. Set the chart value worker.openBaoTokenAudience to the role's audience, or"
    " without Helm, point C5C3_SERVICE_ACCOUNT_TOKEN_FILE to a token for that audience. "
)
_OLD_POLICY = (
    "Policy c5c3-operator in OpenBao does not allow the operator to check schema ownership in MariaDB: rerun"
    f" `c5c3-orders openbao setup-policies --minimal {LOGIN_OPTIONS}`. "
)

_STALE_STANDBY = (
    "OpenBao cannot find a role that was just written. Before version 2.7, standby nodes can return stale data:"
    " upgrade OpenBao, or set disable_standby_reads = true in its configuration. "
)

_NO_BACKEND = "A proxy in front of OpenBao may have no backend, because OpenBao is sealed or down. "
_CLOSED = (
    "OpenBao may be sealed or down behind a proxy, or may have rejected a client certificate that has expired or is"
    " from another CA"
)
_CERTIFICATE_REJECTED = "the server rejected the client certificate, which has expired or is from another CA"
_CERTIFICATE_ALERT = re.compile("ALERT_.*(CERTIFICATE|UNKNOWN_CA|DECRYPT_ERROR)")
"""Matches OpenSSL's names for the TLS alerts with which a server rejects a client certificate."""

_NOT_ALLOWED = "not an allowed role"
_OLD_ONBOARDING = f"This database was onboarded without support for orders: rerun {ONBOARDING}. "

_OTHER_AUTHORITY = frozenset({2, 7, 18, 19, 20, 21})
"""OpenSSL's codes (X509_V_ERR_…) for a chain that does not end at a known authority, or is not signed by it. A wrong
name or date has others."""

_tracer = trace.get_tracer("c5c3.openbao")

Body = dict[str, Any]


class OpenBaoConnection:
    """Sends requests to OpenBao with one token. Its methods block, and only one thread may use it at a time."""

    def __init__(
        self, address: OpenBaoAddress, context: ssl.SSLContext, jwt: str, seconds: float, until: Callable[[], float]
    ) -> None:
        if not address.server.startswith("https://"):
            raise OpenBaoError(f"OpenBao URL {address.server!r} in the secret store must use https://", transient=False)
        self._session = _NoRedirectSession()
        self._session.trust_env = False
        self._session.adapters.clear()
        self._session.mount("https://", _FixedTlsAdapter(context))
        read_own_writes(self._session)
        # Use hvac's raw adapter, because `hvac.Client` takes tokens, addresses and certificates from the environment.
        self._adapter = hvac.adapters.RawAdapter(
            base_uri=address.server,
            token="",
            verify=True,
            session=self._session,
            allow_redirects=False,
            ignore_exceptions=True,
        )
        self._address = address
        self._jwt = jwt
        self._default_seconds = seconds
        self._until = until

    def login(self, mount: str) -> None:
        try:
            answer = self.request("POST", f"auth/{mount}/login", {"role": ROLE, "jwt": self._jwt}) or {}
        except OpenBaoError as error:
            if error.status != 403:
                raise
            role = f"OpenBao's role {ROLE} must accept the worker's token{_describe_token(self._jwt)}. "
            advice = _OTHER_AUDIENCE if "invalid audience" in str(error) else _NO_REVIEW
            raise OpenBaoError(f"{role}{advice}{error}", error.status, transient=True) from None
        token = (answer.get("auth") or {}).get("client_token")
        if not isinstance(token, str) or not token:
            raise OpenBaoError(f"OpenBao returned no token for POST auth/{mount}/login", transient=False)
        self._adapter.token = token

    def request(
        self,
        method: str,
        path: str,
        body: Body | None = None,
        *,
        missing_ok: bool = False,
        seconds: float | None = None,
    ) -> Body | None:
        """Sends a request and returns the response's body. Raises `OpenBaoError`.

        With `missing_ok`, a 404 for a missing entry returns None. A 404 for a missing mount still raises.
        """
        url = f"{self._address.server.rstrip('/')}/v1/{path}"
        with (
            request_span(_tracer, method, path.split("/")[0], url, {"openbao.path": path}) as span,
            openbao_request(method) as answered,
        ):
            try:
                status, data = self._send_following_redirect(method, path, body, seconds or self._default_seconds)
            except (requests.RequestException, urllib3.exceptions.HTTPError, OSError) as error:
                cause = _root_cause(error)
                text = f"OpenBao did not respond to {method} {path}: {_describe_cause(cause)}"
                if _runs_statements(path) and isinstance(error, requests.ReadTimeout):
                    text = f"{SILENT} {text}"
                reason = type(cause).__name__
                raise OpenBaoError(self._redacted(text), reason=reason, untrusted=_is_untrusted_ca(cause)) from None
            span.set_attribute("http.response.status_code", status)
            answered(status)
            return self._parse_response(method, path, status, data, missing_ok=missing_ok)

    def _parse_response(self, method: str, path: str, status: int, data: bytes, *, missing_ok: bool) -> Body | None:
        if 200 <= status < 300:
            return _parse_json_object(data) or {}
        text = self._redacted(_error_text(data))
        if missing_ok and status == 404 and _NO_ROUTE not in text:
            return None
        is_from_proxy = status == 503 and "errors" not in (_parse_json_object(data) or {})
        hint = _NO_BACKEND if is_from_proxy else _error_hint(status, path, text)
        error_type = NoConnection if NO_CONNECTION in text else OpenBaoError
        raise error_type(
            f"{hint}OpenBao returned {status} for {method} {path}: {text}",
            status,
            sql=sql_error_number(text),
            closed=_NOT_ALLOWED in text,
        )

    def _send_following_redirect(self, method: str, path: str, body: Body | None, seconds: float) -> tuple[int, bytes]:
        """Returns status and body. Follows one redirect from a standby node to the active node."""
        self._adapter.namespace = self._namespace_of(path) or None
        for _ in range(2):
            left = min(seconds, self._until() - time.monotonic())
            if left <= 0:
                raise OpenBaoError(f"timed out before sending {method} {path} to OpenBao")
            until = time.monotonic() + left
            response = self._adapter.request(
                method, f"/v1/{path}", json=body, stream=True, timeout=(min(left, _CONNECT_SECONDS), left)
            )
            data = _read_body(response, until)
            active_node = _origin(response.headers.get("Location", ""))
            if response.status_code not in _FOLLOWED_REDIRECTS or not active_node:
                break
            self._adapter.base_uri = active_node
        return response.status_code, data

    def _namespace_of(self, path: str) -> str:
        """Returns the OpenBao namespace for this path. A store may set a separate namespace for the paths `auth/`."""
        if path.startswith("auth/") and self._address.auth_namespace is not None:
            return self._address.auth_namespace
        return self._address.namespace

    def close(self) -> None:
        """Revokes the token. A failure is only logged, because the token expires within minutes."""
        try:
            if self._adapter.token:
                until = max(self._until(), time.monotonic() + _CONNECT_SECONDS)
                self._until = lambda: until
                self.request("POST", "auth/token/revoke-self", {})
        except OpenBaoError as error:
            _log.warning("the OpenBao token could not be revoked: %s", error)
        finally:
            self._adapter.token = ""
            self._session.close()

    def _redacted(self, text: str) -> str:
        """Redacts our tokens from a text that may echo the request."""
        for secret in (self._jwt, self._adapter.token):
            if secret:
                text = text.replace(secret, "…")
        return text


class _NoRedirectSession(requests.Session):
    """Ignores redirects. Otherwise requests reads a redirect's whole body, even when it does not follow it."""

    def get_redirect_target(self, resp: Any) -> None:
        return None


class _FixedTlsAdapter(requests.adapters.HTTPAdapter):
    """Uses exactly one TLS context, so that neither requests nor the environment can add an authority."""

    def __init__(self, context: ssl.SSLContext) -> None:
        self._context = context
        super().__init__(max_retries=0)

    def init_poolmanager(self, *args: Any, **kwargs: Any) -> None:
        super().init_poolmanager(*args, ssl_context=self._context, **kwargs)

    def build_connection_pool_key_attributes(self, request: Any, verify: Any, cert: Any = None) -> Any:
        host, _ = super().build_connection_pool_key_attributes(request, True, None)
        return host, {}

    def cert_verify(self, conn: Any, url: Any, verify: Any, cert: Any) -> None:
        """Does nothing, because the TLS context controls verification."""


def build_tls_context(tls_data: Mapping[str, bytes]) -> ssl.SSLContext:
    """Returns a context for TLS 1.2 or newer that trusts only `ca.crt` and presents the client certificate."""
    lacking = [key for key in ("ca.crt", "tls.crt", "tls.key") if not tls_data.get(key)]
    if lacking:
        raise OpenBaoError(
            f"the client certificate for OpenBao is incomplete: no {', '.join(lacking)}", transient=False
        )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # Allow partial chains, because `ca.crt` may contain a company's intermediate CA without its root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        context.load_verify_locations(cadata=_pem(tls_data, "ca.crt").decode())
        with anonymous_file(_pem(tls_data, "tls.crt") + _pem(tls_data, "tls.key")) as file:
            context.load_cert_chain(file)
    except (ssl.SSLError, ValueError) as error:
        reason = getattr(error, "reason", None) or type(error).__name__
        raise OpenBaoError(f"the client certificate for OpenBao cannot be used: {reason}", transient=False) from None
    return context


def _pem(tls_data: Mapping[str, bytes], key: str) -> bytes:
    try:
        return text_files.pem(tls_data[key])
    except text_files.UnreadableContent as error:
        raise OpenBaoError(
            f"the client certificate for OpenBao cannot be used: {key} {error}", transient=False
        ) from None


def _describe_token(jwt: str) -> str:
    """Returns the token's subject and audience for a message, because a role is bound to them. Neither is secret."""
    try:
        claims = json.loads(base64.urlsafe_b64decode(jwt.split(".")[1] + "=="))
        audience = claims.get("aud") or "none"
        if not isinstance(audience, str):
            audience = ", ".join(audience)
        return f" (subject {claims['sub']}, audience {audience})"
    except ValueError, LookupError, TypeError, AttributeError:
        return ""


def _runs_statements(path: str) -> bool:
    """True for the read of a credential, and for the revocation of leases."""
    return creds_path("") in path


def _error_hint(status: int, path: str, text: str) -> str:
    """Returns the cause of this response or what an administrator can do about it, or an empty string."""
    if _runs_statements(path) and status in (400, 500) and (cause := cause_of(text)):
        return f"{cause} "
    if path.startswith(creds_path("")):
        if status == 403:
            return _OLD_POLICY
        if "unknown role" in text:
            return _STALE_STANDBY
        return _OLD_ONBOARDING if _NOT_ALLOWED in text else ""
    # A 403 means that the operator lacks a permission, which the setup steps grant.
    if status == 403:
        return _BOOTSTRAP
    # Under `auth/`, these statuses mean that the operator's role or the auth mount has not been created.
    if status in (400, 404) and path.startswith("auth/"):
        return _BOOTSTRAP
    return ""


def _origin(url: str) -> str:
    """Returns the URL's origin, or an empty string if the URL is invalid or not https."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return ""
    if parts.scheme != "https" or not parts.netloc:
        return ""
    return f"https://{parts.netloc}"


def _read_body(response: requests.Response, until: float) -> bytes:
    """Reads the body within a deadline. A socket timeout alone would never end a trickling response."""
    data = b""
    while chunk := response.raw.read1(_BODY_LIMIT, decode_content=True):
        data += chunk
        if len(data) > _BODY_LIMIT:
            response.close()
            raise OSError("the response is larger than 1 MiB")
        if time.monotonic() > until:
            response.close()
            raise TimeoutError("timed out reading the response")
    response.raw.release_conn()
    return data


def _parse_json_object(data: bytes) -> Body | None:
    try:
        document = json.loads(data) if data else None
    except ValueError:
        return None
    return document if isinstance(document, dict) else None


def _error_text(data: bytes) -> str:
    """Returns the response's `errors`, or else its whole body."""
    errors = (_parse_json_object(data) or {}).get("errors")
    if isinstance(errors, list) and errors:
        return "; ".join(" ".join(str(error).split()) for error in errors)
    return data.decode(errors="replace").strip() or "(empty response)"


def _root_cause(error: BaseException) -> BaseException:
    """Returns the root cause. requests and urllib3 nest it in `reason` or in `args`."""
    inner: Any = error
    while True:
        nested = getattr(inner, "reason", None)
        if not isinstance(nested, BaseException):
            nested = next((arg for arg in getattr(inner, "args", ()) if isinstance(arg, BaseException)), None)
        if nested is None or nested is inner:
            return inner  # type: ignore[no-any-return]
        inner = nested


def _is_untrusted_ca(cause: BaseException) -> bool:
    """True if either side does not trust the authority of the other's certificate."""
    if isinstance(cause, ssl.SSLCertVerificationError):
        return cause.verify_code in _OTHER_AUTHORITY
    return getattr(cause, "reason", None) == "TLSV1_ALERT_UNKNOWN_CA"


def _describe_cause(inner: BaseException) -> str:
    """Describes the cause, without Python object addresses."""
    text = re.sub(r"<[^>]* object at 0x[0-9a-f]+>: ?|\w+\(host='[^']*', port=\d+\): ?", "", str(inner))
    named = f"{type(inner).__name__}: {text}" if text else type(inner).__name__
    if isinstance(inner, ssl.SSLCertVerificationError | ConnectionRefusedError):
        return named
    if isinstance(inner, ssl.SSLError) and _CERTIFICATE_ALERT.search(getattr(inner, "reason", None) or ""):
        return f"{named} ({_CERTIFICATE_REJECTED})"
    if isinstance(inner, ssl.SSLError | ConnectionError | http.client.RemoteDisconnected):
        # A proxy without a backend closes the connection. A rejected certificate can look the same, because the
        # server checks it only after we start sending, so its TLS alert may be lost.
        return f"{named} ({_CLOSED})"
    return named
