"""Logs in once, and takes the names and the region of a plane from the token."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import cast

from keystoneauth1 import exceptions
from keystoneauth1.access import AccessInfoV3
from keystoneauth1.session import Session

from activities.clients.openstack.authentication import (
    VerifyingAdapter,
    auth_plugin,
    innermost_error_text,
    is_keystone_rejection,
)
from activities.keystone.messages import curl
from worker.cli.keystone import ca_bundle
from worker.cli.keystone.config import INTERFACES, QUOTE, SECRETS, AdminCloud
from worker.cli.output.errors import CommandError

_SECONDS = 20
_NO_CAUSE = "The request you have made requires authentication."
_LONGEST_MESSAGE = 300
_NAME_CA = "set OS_CACERT to its CA file, because certificates are verified even with verify: false"
_STORED_CA = "the Secret's cacert, which comes from the ControlPlane, must be valid for this address"

RESTRICTED = (
    "the admin application credential is restricted, so it cannot revoke the application credentials of a user who"
    " is disabled or whose password has changed"
)
UNRESTRICT = "run `openstack application credential create --unrestricted NAME`, and put the result in your clouds.yaml"
PRIVATE_CA = "for a private CA, set CURL_CA_BUNDLE"
INACTIVITY = (
    "if disable_user_account_days_inactive is set, Keystone will disable the admin user, because authenticating with"
    " an application credential does not count as activity"
)


class LoginRejected(CommandError):
    """Keystone itself has refused the login. A proxy's 401 or 404 is another error."""


class KeystoneUnreachable(CommandError):
    """The address of Keystone cannot be reached."""


@dataclass(frozen=True)
class AdminIdentity:
    """The admin as Keystone names it.

    credential_id  empty for a password
    endpoints      Keystone's addresses in the region, by interface
    """

    user: str
    user_id: str
    user_domain: str
    project: str
    project_id: str
    project_domain: str
    project_domain_id: str
    region: str
    endpoints: Mapping[str, str]
    credential_id: str
    restricted: bool


def admin_of(cloud: AdminCloud, token: AccessInfoV3) -> AdminIdentity:
    """Returns the admin that the token belongs to. Raises CommandError if a ControlPlane cannot use it."""
    if not token.project_scoped:
        raise CommandError(
            f"the token of {token.username!r} is not scoped to a project: add project_name, such as admin"
        )
    if "admin" not in map(str.lower, token.role_names or ()):
        raise CommandError(
            f"{token.username!r} lacks the role admin on project {token.project_name!r}, which is required to create"
            f" users and projects; its roles are {', '.join(token.role_names or ())}"
        )
    if not cloud.has_password and token.application_credential_access_rules:
        raise CommandError("the application credential is limited by access rules: create one without any")
    region = _region(cloud, token)
    return AdminIdentity(
        user=str(token.username),
        user_id=str(token.user_id),
        user_domain=str(token.user_domain_name),
        project=str(token.project_name),
        project_id=str(token.project_id),
        project_domain=str(token.project_domain_name),
        project_domain_id=str(token.project_domain_id),
        region=region,
        endpoints=_endpoints(token, region),
        credential_id="" if cloud.has_password else str(token.application_credential_id),
        restricted=is_restricted(token),
    )


def seems_to_be_in_ldap(session: Session, cloud: AdminCloud, admin: AdminIdentity) -> bool:
    """True if the domain of the admin's project seems to keep its users in LDAP.

    This is a guess from the id of one user there, because ids from Keystone's own database have 32 hex digits.

    Keystone's API does not show a domain's driver if a file configures it.
    """
    user_id = admin.user_id
    if admin.user_domain != admin.project_domain:
        query = {"domain_id": admin.project_domain_id, "limit": "1"}
        try:
            user_id = session.get(f"{cloud.auth_url}/users", params=query).json()["users"][0]["id"]
        except exceptions.ClientException, ValueError, LookupError:
            return False
    return not is_in_database(user_id)


def is_in_database(id_: str) -> bool:
    """True if the id is one that Keystone's SQL backend gives. A user or group in LDAP has another form of id."""
    return re.fullmatch("[0-9a-f]{32}", id_) is not None


def can_become_inactive(session: Session, cloud: AdminCloud, user_id: str) -> bool:
    """True if a Keystone that disables inactive users would disable this one, although the login is in use.

    Keystone's API does not show whether it does that. A user whose options cannot be read counts as not exempt.
    """
    if cloud.has_password or not is_in_database(user_id):
        return False
    try:
        options = session.get(f"{cloud.auth_url}/users/{user_id}").json()["user"]["options"]
    except exceptions.ClientException, ValueError, LookupError:
        return True
    return not options.get("ignore_user_inactivity")


def inactivity_exemption_advice(cloud: AdminCloud, user_id: str) -> str:
    """Returns the remedy for `INACTIVITY`."""
    body = '{"user":{"options":{"ignore_user_inactivity":true}}}'
    return (
        f"exempt the user from the inactivity rule ({PRIVATE_CA}):"
        f" {curl('PATCH', f'{cloud.auth_url}/users/{user_id}', body)}"
    )


def is_restricted(token: AccessInfoV3) -> bool:
    """True for the token of an application credential that may not delete other application credentials."""
    try:
        return bool(token.application_credential["restricted"])
    except KeyError:
        # The token was issued for a password, so it has no application credential.
        return False


def connect(cloud: AdminCloud, seconds: float = _SECONDS) -> tuple[Session, AccessInfoV3]:
    """Logs in, or raises CommandError.

    The certificate is verified even with `verify: false`, as K-ORC will verify it.
    """
    plugin = auth_plugin(cloud.auth_url, cloud.auth)
    url = cloud.auth_url
    session = Session(plugin, verify=ca_bundle.for_openssl(cloud.ca_file) if cloud.ca_file else True, timeout=seconds)
    session.session.mount("https://", VerifyingAdapter())
    try:
        return session, cast(AccessInfoV3, plugin.get_access(session))
    except exceptions.SSLError as error:
        if any(code in innermost_error_text(error) for code in ("WRONG_VERSION_NUMBER", "record layer failure")):
            raise CommandError(f"{url} did not respond with TLS: check the URL's scheme and port") from None
        advice = _STORED_CA if cloud.from_secret else _NAME_CA
        raise CommandError(
            f"the certificate of {url} is not trusted ({innermost_error_text(error)}): {advice}"
        ) from None
    except exceptions.ConnectionError as error:
        raise KeystoneUnreachable(f"Keystone at {url} is unreachable: {innermost_error_text(error)}") from None
    except exceptions.MissingAuthMethods:
        raise CommandError("Keystone requires a second factor for this user: use an application credential") from None
    except exceptions.HttpError as error:
        if is_keystone_rejection(error):
            raise LoginRejected(
                f"Keystone at {url} rejected the credential: {_advice_after_rejection(cloud, error)}"
            ) from None
        raise CommandError(
            f"authentication at {url} returned HTTP {error.http_status}: check the Keystone URL"
        ) from None
    except exceptions.ClientException, KeyError:
        raise CommandError(f"authentication at {url} returned no token: check the Keystone URL") from None


def _advice_after_rejection(cloud: AdminCloud, refusal: exceptions.HttpError) -> str:
    """Returns what to check after a refusal, with Keystone's own message if that names a cause."""
    message = _message_of(refusal, cloud)
    if "unsupported method" in message:
        method = "password" if cloud.has_password else "application_credential"
        advice = f"the Keystone administrator must add {method} to `[auth] methods` in keystone.conf"
    elif cloud.overridden:
        advice = (
            f"the credential in clouds.yaml is overridden by {', '.join(cloud.overridden)}. Unset the OS_* variables"
        )
    elif not cloud.has_password:
        advice = "check the application credential"
    else:
        advice = "check user, password, project and domains"
        if cloud.source:
            # Suggest quoting, because both YAML and the shell cut off an unquoted password at ` #`.
            advice += f", and {QUOTE}"
    if message == _NO_CAUSE:
        return advice
    return f"{advice}. Keystone responded: {message}"


def _message_of(refusal: exceptions.HttpError, cloud: AdminCloud) -> str:
    """Returns the message of Keystone's refusal, without the login's secret."""
    message = str(refusal.response.json()["error"]["message"]) if refusal.response is not None else _NO_CAUSE
    for key in SECRETS:
        if secret := cloud.auth.get(key):
            message = message.replace(secret, "…")
    return message[:_LONGEST_MESSAGE]


def _region(cloud: AdminCloud, token: AccessInfoV3) -> str:
    """Returns the plane's region.

    Raises CommandError unless it has an identity endpoint, by which K-ORC finds Keystone.
    """
    catalog = token.service_catalog.get_endpoints_data(service_type="identity", interface=cloud.interface)
    regions = sorted({endpoint.region_name for endpoint in catalog.get("identity", ()) if endpoint.region_name})
    where = f"{cloud.interface} identity endpoint"
    if not regions:
        raise CommandError(
            f"the catalog has no {where} in any region: use a different --interface, or add the endpoint"
        )
    if cloud.region in regions:
        return cloud.region
    if not cloud.region and len(regions) == 1:
        return regions[0]
    choose = f"set region_name or OS_REGION_NAME to one of {', '.join(regions)}"
    if not cloud.region:
        raise CommandError(f"no region is configured: {choose}")
    raise CommandError(f"the region {cloud.region!r} has no {where}: {choose}, or add the endpoint in that region")


def _endpoints(token: AccessInfoV3, region: str) -> dict[str, str]:
    catalog = token.service_catalog
    endpoints = {}
    for interface in INTERFACES:
        if urls := catalog.get_urls(service_type="identity", interface=interface, region_name=region):
            endpoints[interface] = str(urls[0])
    return endpoints
