"""The parts of a Keystone authentication with keystoneauth1 that the worker and the CLI share."""

import ssl
from collections.abc import Mapping
from typing import Any

from keystoneauth1 import exceptions
from keystoneauth1.identity import v3
from requests import RequestException
from requests.adapters import HTTPAdapter
from urllib3.util import create_urllib3_context

from activities.clients.proxies import BadProxy

AUTH_FIELDS = (
    "auth_url", "username", "user_id", "password", "user_domain_name", "user_domain_id",
    "project_name", "project_id", "project_domain_name", "project_domain_id",
    "application_credential_id", "application_credential_name", "application_credential_secret",
)  # fmt: skip
"""The supported keys under `auth` in a clouds.yaml."""


class VerifyingAdapter(HTTPAdapter):
    """An adapter for `requests` that verifies certificates in the same way on every version of Python.

    From 3.13 on, urllib3 would refuse a CA from plain `openssl req -x509`, which K-ORC accepts. It would also accept a
    chain without its root, which most of the tenants' clients refuse.
    """

    def __init__(self) -> None:
        super().__init__()
        self._context = create_urllib3_context()
        self._context.verify_flags &= ~(ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN)

    def build_connection_pool_key_attributes(self, request: Any, verify: Any, cert: Any = None) -> Any:
        host, pool = super().build_connection_pool_key_attributes(request, verify, cert)
        return host, {**pool, "ssl_context": self._context}


def default_domains(auth: Mapping[str, str], config: Mapping[str, Any]) -> dict[str, str]:
    """Returns the default domain for a user and a project that have a name and no domain, as `openstack` does."""
    settings = {**config, **(config.get("auth") or {})}
    default = str(settings.get("default_domain") or settings.get("default_domain_id") or "default")
    return {f"{owner}_domain_id": default for owner in lacking_domain(auth)}


def lacking_domain(auth: Mapping[str, str]) -> list[str]:
    """Returns those of `user` and `project` that have a name and no domain."""
    named = [owner for owner, name in (("user", "username"), ("project", "project_name")) if name in auth]
    return [owner for owner in named if not {f"{owner}_domain_name", f"{owner}_domain_id"} & auth.keys()]


def auth_plugin(auth_url: str, auth: Mapping[str, Any]) -> v3.Auth:
    """Returns the plugin for a password or an application credential. `auth_url` ends in /v3."""
    if "application_credential_secret" not in auth:
        return v3.Password(auth_url, **auth)
    # Omit the project, because an application credential is bound to one and Keystone rejects an explicit scope.
    unscoped = {key: value for key, value in auth.items() if not key.startswith(("project_", "password"))}
    return v3.ApplicationCredential(auth_url, **unscoped)


def is_keystone_rejection(error: exceptions.HttpError) -> bool:
    """True for a 401, or the 404 for an unknown application credential, with the body of Keystone's errors."""
    try:
        body = error.response.json()["error"] if error.response is not None else {}
        is_keystones = body["code"] == error.http_status and "title" in body
        names_credential = "application credential" in str(body["message"]).lower()
    except ValueError, LookupError, TypeError:
        return False
    return is_keystones and (error.http_status == 401 or (error.http_status == 404 and names_credential))


def innermost_error_text(error: BaseException) -> str:
    """Returns the text of the innermost error. The outer ones repeat the URL and name Python's objects.

    Only the type of a parser's error is returned, because it quotes the response, which may repeat a password or token.
    """
    while inner := error.__cause__ or error.__context__:
        error = inner
    if isinstance(error, RequestException) or not isinstance(error, OSError | BadProxy):
        return f"invalid URL or HTTP response: {type(error).__name__}"
    return str(getattr(error, "verify_message", "") or getattr(error, "strerror", "") or error)
