"""The blocking requests to Keystone, Nova, Cinder and Neutron.

No request follows a redirect or uses the catalog, so the password and the token reach only the given URLs.
"""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from datetime import datetime
from typing import Any, NamedTuple
from urllib.parse import quote

import requests
import yaml
from keystoneauth1 import exceptions
from keystoneauth1.session import Session
from opentelemetry import trace
from yarl import URL

from activities.api.planes.plane_spec import QuotaUsage
from activities.api.text.documents import LimitedLoader
from activities.clients import proxies
from activities.clients.errors import CredentialRejected, OpenStackError
from activities.clients.keyfile import anonymous_file
from activities.clients.openstack import authentication
from activities.clients.telemetry import request_span

_LOGIN_SECONDS = 60
"""Longer than a step waits, so that a slow Keystone's rejection is still recorded."""
_LONGEST_QUOTE = 500

_tracer = trace.get_tracer("c5c3.openstack")


class _QuotaAPI(NamedTuple):
    path: str
    envelope: str
    headers: Mapping[str, str]
    options: Mapping[str, bool]
    usage_suffix: str
    usage_field: str


_FORCE = {"force": True}
"""Sets a limit even if it is below the usage. Cinder has no such option, and rejects the key."""
_APIS = {
    # Before 2.57, Nova accepts obsolete keys such as floating_ips, which limit nothing.
    "compute": _QuotaAPI(
        "os-quota-sets", "quota_set", {"OpenStack-API-Version": "compute 2.57"}, _FORCE, "/detail", "in_use"
    ),
    "volume": _QuotaAPI("os-quota-sets", "quota_set", {}, {}, "?usage=true", "in_use"),
    "network": _QuotaAPI("v2.0/quotas", "quota", {}, _FORCE, "/details", "used"),
}


class ProjectQuotas(NamedTuple):
    """Addresses the quotas of one project in one service."""

    token: str
    ca_pem: str
    service: str
    base_url: str
    project_id: str
    seconds: float

    def __repr__(self) -> str:
        return f"the quotas of project {self.project_id} at {self.base_url}"


def log_in(clouds_yaml: str, cloud_name: str, ca_pem: str) -> tuple[str, datetime]:
    """Returns a token and its expiry. Raises `CredentialRejected`, or `OpenStackError` for any other failure."""
    auth_url, auth = _parse_cloud(clouds_yaml, cloud_name)
    with _session(auth_url, ca_pem, _LOGIN_SECONDS) as session:
        try:
            access = authentication.auth_plugin(auth_url, auth).get_access(session)
            return str(access.auth_token), access.expires  # type: ignore[return-value]
        except exceptions.MissingAuthMethods:
            raise CredentialRejected("Keystone requires a second factor for the admin user") from None
        except exceptions.HttpError as error:
            # Any 401 counts, because a proxy may have replaced the body of Keystone's response.
            if error.http_status == 401 or authentication.is_keystone_rejection(error):
                raise CredentialRejected("Keystone rejected the admin credential") from None
            raise OpenStackError(f"Keystone at {auth_url} returned HTTP {error.http_status}") from None
        except exceptions.InvalidResponse, LookupError, TypeError, ValueError:
            raise OpenStackError(f"Keystone at {auth_url} returned no token") from None


def put_quotas(quotas: ProjectQuotas, limits: Mapping[str, int]) -> Mapping[str, Any]:
    """Sets these limits, and returns all limits that the service then reports. Raises `OpenStackError`."""
    api = _APIS[quotas.service]
    return _request(quotas, "PUT", "", {api.envelope: {**limits, **api.options}})


def get_quotas(quotas: ProjectQuotas) -> dict[str, QuotaUsage]:
    """Returns each limit with its usage. Raises `OpenStackError`."""
    api = _APIS[quotas.service]
    reported = _request(quotas, "GET", api.usage_suffix, None)
    try:
        return {
            key: QuotaUsage(int(row["limit"]), int(row[api.usage_field]) + max(int(row.get("reserved", 0)), 0))
            for key, row in reported.items()
            if isinstance(row, dict)
        }
    except ArithmeticError, LookupError, TypeError, ValueError:
        raise OpenStackError(f"{quotas.base_url} returned quotas without their usage") from None


def _request(quotas: ProjectQuotas, method: str, suffix: str, request: Mapping[str, Any] | None) -> Mapping[str, Any]:
    token, ca_pem, service, base_url, project_id, seconds = quotas
    api = _APIS[service]
    root = base_url.rstrip("/").removesuffix("/v2.0") if service == "network" else base_url.rstrip("/")
    url = f"{root}/{api.path}/{quote(project_id, safe='')}{suffix}"
    headers = {**api.headers, "Accept": "application/json", "X-Auth-Token": token}
    with request_span(_tracer, method, api.path, url, {}) as span, _session(base_url, ca_pem, seconds) as session:
        response = session.request(url, method, json=request, headers=headers, raise_exc=False, log=False)
        status = response.status_code
        span.set_attribute("http.response.status_code", status)
        body = _json_object(response)
        if status != 200:
            detail = " ".join(_error_message(body).replace(token, "…").split())[:_LONGEST_QUOTE]
            raise OpenStackError(f"{base_url} returned HTTP {status}" + (f': "{detail}"' if detail else ""), status)
        if not isinstance(reported := body.get(api.envelope), dict):
            raise OpenStackError(f"{base_url} returned no quotas, so it may not be the URL of this service")
        return reported


@contextmanager
def _session(url: str, ca_pem: str, seconds: float) -> Iterator[Session]:
    """Yields a session that trusts only `ca_pem`, or the public CAs if that is empty."""
    with anonymous_file(ca_pem.encode()) as ca_file, closing(requests.Session()) as transport:
        transport.trust_env = False
        transport.mount("https://", authentication.VerifyingAdapter())
        try:
            if proxy := proxies.for_server(URL(url)):
                transport.proxies = {"all": str(proxy)}
            yield Session(session=transport, verify=ca_file if ca_pem else True, timeout=seconds, redirect=False)
        except exceptions.SSLError as error:
            cause = authentication.innermost_error_text(error)
            raise OpenStackError(f"{url} cannot be verified with the ControlPlane's CA ({cause})") from None
        except (exceptions.ClientException, OSError, ValueError) as error:
            raise OpenStackError(f"{url} is unreachable ({authentication.innermost_error_text(error)})") from None


def _parse_cloud(clouds_yaml: str, cloud_name: str) -> tuple[str, dict[str, str]]:
    """Returns Keystone's URL and the credential's fields. The parser's error is dropped, because it may quote them."""
    try:
        cloud = yaml.load(clouds_yaml, LimitedLoader)["clouds"][cloud_name]
        given = {key: str(value) for key, value in cloud["auth"].items() if value not in (None, "")}
        auth = {key: given[key] for key in authentication.AUTH_FIELDS if key in given}
        auth_url = auth.pop("auth_url").rstrip("/").removesuffix("/v3")
    except yaml.YAMLError, AttributeError, LookupError, TypeError, ValueError:
        raise OpenStackError(f"K-ORC's credential Secret has no usable cloud {cloud_name!r}") from None
    # K-ORC also accepts one domain for both the user and the project.
    for owner in authentication.lacking_domain(auth):
        auth |= {f"{owner}_{key}": given[key] for key in ("domain_name", "domain_id") if key in given}
    return f"{auth_url}/v3", auth | authentication.default_domains(auth, cloud)


def _json_object(response: requests.Response) -> dict[str, Any]:
    try:
        body = response.json()
    except ValueError, RecursionError:
        return {}
    return body if isinstance(body, dict) else {}


def _error_message(body: Mapping[str, Any]) -> str:
    """Returns the message of an error such as `{"badRequest": {"message": …}}`. The outer key varies."""
    for fault in body.values():
        if isinstance(fault, dict) and isinstance(message := fault.get("message"), str):
            return message
    return ""
