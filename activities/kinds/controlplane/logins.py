"""Builds the admin's login from a plane's spec and Secrets, and writes it to the Secrets that K-ORC reads.

The login has one of three sources:

- A password. The login is rendered from the spec, so K-ORC uses the URL, the region and the names that tenants receive.
- A whole `clouds.yaml`, if that is the key of `passwordSecretRef`. It is compared with the spec, and copied.
- The Secret `<plane>-admin-password-cloud` itself, if it exists without the plane's labels. It is compared and copied
  too, and never written. K-ORC reads that Secret, so an edit of it reaches K-ORC before any probe.

Each login is probed from a Secret of its own, which has the interface and the CA that tenants would receive. K-ORC's
two Secrets follow once the login is recorded.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

from activities.api.children.manifests import ChildManifests
from activities.api.children.naming import keystone_name_key
from activities.api.children.ownership import includes
from activities.api.children.state import has_data, matches_manifest
from activities.api.orders.gates import plane_update_command
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, Observed, Write, WriteOperation, fingerprint, mention, write
from activities.api.text.documents import LimitedLoader, TooComplex, describe_mistake
from activities.keystone.logins import clouds
from activities.keystone.logins.clouds import describe_missing_ca
from activities.kinds.controlplane import manifests, reasons

PASSWORD_SECRET = "keystone-admin"  # noqa: S105
"""The default of `passwordSecretRef.name`."""
FILE_SECRET = "keystone-admin-cloud"  # noqa: S105
"""The name that `plane init` gives a Secret with a whole `clouds.yaml`."""


@dataclass(frozen=True, kw_only=True)
class LoginSource:
    """The content of the Secret that the login comes from. It has the password, so it never leaves an activity.

    uid             salts the login's digest, so that a reader of the digest cannot try passwords against it
    text            the password, or the `clouds.yaml`
    ca_pem          the `cacert` beside a `clouds.yaml`
    is_korc_secret  this is the Secret that K-ORC reads, which a person has provided
    """

    uid: str
    text: str = field(repr=False)
    ca_pem: str = ""
    is_korc_secret: bool = False


@dataclass(frozen=True, kw_only=True)
class LoginValues:
    """The values to write to K-ORC's two Secrets and to the probe's Secret. They never leave an activity."""

    digest: str
    has_password: bool
    korc_values: Mapping[str, str] = field(repr=False)
    probe_values: Mapping[str, str] = field(repr=False)


def password_ref(plane: ControlPlane) -> tuple[str, str]:
    """Returns name and key of the Secret with the admin's password, or with a whole `clouds.yaml`."""
    ref = plane.spec.korc.admin_credential.password_secret_ref
    return ref.name or PASSWORD_SECRET, ref.key or "password"


def secret_names(plane: ControlPlane) -> set[str]:
    """Returns the names of the Secrets that the login is made from or written to."""
    _, bundle = plane.keystone_bundle
    source, _ = password_ref(plane)
    names = {source, bundle.name, plane.managed_cred_ref["secretName"], plane.cred_ref["secretName"]}
    return names - {""}


def uses_clouds_yaml(plane: ControlPlane) -> bool:
    """True if `passwordSecretRef` names a `clouds.yaml` instead of a password."""
    _, key = password_ref(plane)
    return key == clouds.DOCUMENT


def check_source(plane: ControlPlane, source: LoginSource, bundle: str) -> Verdict | None:
    """Refuses a login that is incomplete, or disagrees with the spec. `bundle` is the CA that the plane names."""
    name, key = password_ref(plane)
    korcs_name = plane.managed_cred_ref["secretName"]

    if source.is_korc_secret:
        if fault := _describe_spec_mismatch(plane, source.text):
            secret = f"Secret {plane.namespace}/{korcs_name}"
            return _login_error(
                f"{secret} lacks the ControlPlane's labels, so the operator treats it as manually managed and does not"
                f" update it. Its {fault}."
            )
    elif not source.text.rstrip("\r\n"):
        return _login_missing(
            f"Secret {plane.namespace}/{name} is missing or has no {key}; spec.korc.adminCredential.passwordSecretRef"
            f" refers to it. To create it from the admin's clouds.yaml, run"
            f" {plane_update_command(plane.key, '--credential')}."
        )
    elif uses_clouds_yaml(plane):
        fault = _describe_spec_mismatch(plane, source.text) or _describe_interface_mismatch(plane, source.text)
        if fault:
            return _login_error(f"Secret {plane.namespace}/{name} does not match the ControlPlane. Its {fault}.")

    _, bundle_ref = plane.keystone_bundle
    if bundle_ref.name and not bundle:
        return _login_missing(describe_missing_ca(plane))
    return None


def build_secret_values(plane: ControlPlane, source: LoginSource, bundle: str) -> LoginValues:
    """Builds the login from a source that `check_source` has accepted. `bundle` is the CA that the plane names."""
    is_document = source.is_korc_secret or uses_clouds_yaml(plane)
    document = source.text if is_document else _render_clouds_yaml(plane, source.text)
    tenants_authority = bundle or source.ca_pem
    korcs_authority = source.ca_pem if source.is_korc_secret else tenants_authority

    names = (plane.admin_user, plane.admin_project, plane.admin_domain, plane.cred_ref)
    parts = (source.uid, document, korcs_authority, tenants_authority, clouds.Cloud.from_plane(plane), names)
    digest = fingerprint(repr(parts).encode())[:16]

    cloud = _parse_cloud_entry(plane, document)
    return LoginValues(
        digest=digest,
        has_password="password" in _mapping_at(cloud, "auth"),
        korc_values=_secret_values(document, korcs_authority),
        probe_values=_secret_values(_probe_clouds_yaml(plane, cloud, digest, tenants_authority), tenants_authority),
    )


def lacks_plane_url(plane: ControlPlane, document: str) -> bool:
    """True if this `clouds.yaml` has clouds, and none of them has the Keystone URL of the plane's spec."""
    try:
        entries = _mapping_at(yaml.load(document, LimitedLoader), "clouds").values()
    except yaml.YAMLError, ValueError:
        return False
    urls = {_without_api_version(_scalar_text(_mapping_at(entry, "auth").get("auth_url"))) for entry in entries}
    return bool(urls) and _without_api_version(plane.auth_url) not in urls


def check_korc_secrets(children: ChildManifests, content: Mapping[str, str], observed: Observed) -> Verdict | None:
    """Returns a False condition if one of K-ORC's Secrets is being deleted, or is foreign and has another login.

    content  the fingerprint of each value that the Secrets should have
    """
    for body in manifests.korc_credential_secrets(children):
        live = observed.get(body)
        if live is None:
            continue
        if live.deleting:
            return _login_error(_describe_deleting(body))
        if not children.marks.owns(live.metadata) and not includes(live.data, content):
            return _login_error(_describe_foreign(children, body))
    return None


def secret_writes(
    children: ChildManifests, bodies: tuple[Body, ...], content: Mapping[str, str], observed: Observed
) -> tuple[Write, ...]:
    """Returns the writes that give these Secrets the content. A Secret that is not the plane's own is skipped."""
    writes = []
    for body in bodies:
        live = observed.get(body)
        if live is not None and not children.marks.owns(live.metadata):
            continue
        if live is None or not has_data(live, content) or not matches_manifest(live, body):
            writes.append(write(WriteOperation.APPLY, body))
    return tuple(writes)


def _render_clouds_yaml(plane: ControlPlane, password: str) -> str:
    # Strip the trailing newline that a Secret gets when it is created from a file.
    password = password.rstrip("\r\n")
    cloud = clouds.Cloud.from_plane(plane)
    login = clouds.password_login(cloud, plane.admin_user, plane.admin_domain, password, plane.admin_project)
    return login[clouds.DOCUMENT]


def _probe_clouds_yaml(plane: ControlPlane, cloud: Mapping[str, Any], digest: str, ca_pem: str) -> str:
    """Returns the `clouds.yaml` for the probe: the admin's login with the URL and interface that tenants receive."""
    entry = {**cloud, "endpoint_type": plane.endpoint_type}
    entry["auth"] = {**_mapping_at(cloud, "auth"), "auth_url": plane.auth_url}
    if ca_pem:
        # Remove any `verify: false`, because the probe would then not test the CA certificate.
        entry.pop("verify", None)
    # K-ORC's cache key for clients omits the CA. Put the digest in a field that K-ORC otherwise ignores, so that the
    # probe gets a new client.
    entry["profile"] = f"c5c3-{digest}"
    return yaml.dump({"clouds": {plane.cloud_name: entry}}, Dumper=_QuotingDumper, sort_keys=False)


class _QuotingDumper(yaml.SafeDumper):
    """Quotes every text, because K-ORC's parser takes a plain `1e3` for a number and `y` for a boolean."""


def _represent_quoted_string(dumper: yaml.SafeDumper, text: str) -> yaml.ScalarNode:
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style='"')


_QuotingDumper.add_representer(str, _represent_quoted_string)


def _describe_foreign(children: ChildManifests, secret: Body) -> str:
    meta = secret["metadata"]
    labels = " ".join(f"{key}={value}" for key, value in children.marks.labels.items())
    command = f"kubectl -n {meta['namespace']} label secret {meta['name']} --overwrite {labels}"
    remedy = f"To let the operator overwrite it: {command}"
    if secret != manifests.korc_write_secret(children):
        remedy = f"Specify a different Secret in spec.korc.adminCredential.cloudCredentialsRef. {remedy}"
    return (
        f"{mention(secret)} contains a different credential and lacks the ControlPlane's labels, so the operator does"
        f" not modify it. {remedy}"
    )


def _describe_deleting(secret: Body) -> str:
    meta = secret["metadata"]
    release = (
        f"""kubectl -n {meta["namespace"]} patch secret {meta["name"]} -p '{{"metadata":{{"finalizers":null}}}}'"""
    )
    return (
        f"{mention(secret)} is being deleted. K-ORC blocks the deletion because existing orders need the Secret, and"
        f" cannot use it for new orders. Remove its finalizers: {release}. The operator then recreates it. If you"
        " manage the Secret yourself, apply it again."
    )


def _parse_cloud_entry(plane: ControlPlane, document: str) -> dict[str, Any]:
    return _mapping_at(yaml.load(document, LimitedLoader), "clouds", plane.cloud_name)


def _describe_spec_mismatch(plane: ControlPlane, document: str) -> str:
    """Compares a person's `clouds.yaml` with the spec. Returns the first fault as the end of a sentence, if any."""
    try:
        cloud = _parse_cloud_entry(plane, document)
    except TooComplex as error:
        return f"clouds.yaml {error}"
    except (yaml.YAMLError, ValueError) as error:
        # Leave out the parser's error, because it could quote a password.
        mistake = describe_mistake(document, error)
        return f"clouds.yaml is not valid YAML: {mistake}" if mistake else "clouds.yaml is not valid YAML"
    if not cloud:
        return (
            f"clouds.yaml is missing or has no cloud {plane.cloud_name!r}, which"
            " spec.korc.adminCredential.cloudCredentialsRef.cloudName specifies"
        )
    auth = _mapping_at(cloud, "auth")
    if _without_api_version(_scalar_text(auth.get("auth_url"))) != _without_api_version(plane.auth_url):
        return (
            f"auth_url differs from spec.services.keystone.external.authURL, {plane.auth_url}, which tenants receive."
            f" To set the same URL in both, run {plane_update_command(plane.key, '--auth-url URL')}"
        )
    region = _scalar_text(cloud.get("region_name"))
    if region != plane.region:
        return f"region_name is {region!r}, but tenants would receive spec.region, {plane.region!r}"
    user = _scalar_text(auth.get("username"))
    if user and keystone_name_key(user) != keystone_name_key(plane.admin_user):
        return (
            f"username is {user!r}. Set spec.korc.adminCredential.userName to that name, so that no order can take"
            " over the admin user"
        )
    return ""


def _describe_interface_mismatch(plane: ControlPlane, document: str) -> str:
    """Returns the end of an error message if the interface in this `clouds.yaml` is not the spec's. Else empty."""
    # K-ORC reads `endpoint_type`, and ignores `interface`.
    interface = _scalar_text(_parse_cloud_entry(plane, document).get("endpoint_type")).removesuffix("URL") or "public"
    if interface == plane.endpoint_type:
        return ""
    return (
        f"endpoint_type is {interface!r}, but tenants would receive spec.services.keystone.external.endpointType,"
        f" {plane.endpoint_type!r}"
    )


def _mapping_at(value: Any, *path: str) -> dict[str, Any]:
    """Returns the mapping at this path of keys in parsed YAML, or an empty one if anything else is there."""
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value if isinstance(value, dict) else {}


def _scalar_text(value: Any) -> str:
    return str(value) if isinstance(value, str | int) else ""


def _without_api_version(url: str) -> str:
    return url.rstrip("/").removesuffix("/v3")


def _secret_values(document: str, ca_pem: str) -> dict[str, str]:
    values = {clouds.DOCUMENT: document}
    if ca_pem:
        values[clouds.CACERT] = ca_pem
    return values


def _login_missing(message: str) -> Verdict:
    return not_ready(reasons.ADMIN_CREDENTIAL_READY, reasons.WAITING_FOR_LOGIN, message, REFRESH_SECONDS)


def _login_error(message: str) -> Verdict:
    return not_ready(reasons.ADMIN_CREDENTIAL_READY, reasons.LOGIN_ERROR, message, REFRESH_SECONDS)
