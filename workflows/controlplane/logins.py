"""The content of the two admin Secrets, and the decision to write them.

The login is rendered from the spec and the admin's password, so K-ORC uses the URL, the region and the names that
tenants receive. If the Secret `<plane>-admin-password-cloud` exists without the plane's labels, it is the user's own
`clouds.yaml`. That is compared with the spec and copied, and never written.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import yaml

from workflows.api.controlplane import ControlPlane
from workflows.children.manifests import Manifests
from workflows.children.state import as_declared
from workflows.controlplane import manifests, reasons
from workflows.delivery.secret import applied_keys
from workflows.logins import clouds
from workflows.logins.delivery import no_authority
from workflows.reconcile.decision import Act, Decision, write
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.ownership import includes
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

PASSWORD_SECRET = "keystone-admin"  # noqa: S105
"""The default of `passwordSecretRef.name`."""


def password_ref(plane: ControlPlane) -> tuple[str, str]:
    """Name and key of the Secret with the admin's password."""
    ref = plane.spec.korc.admin_credential.password_secret_ref
    return ref.name or PASSWORD_SECRET, ref.key or "password"


def secret_names(plane: ControlPlane) -> set[str]:
    """The Secrets that the logins are made from or written to."""
    _, bundle = plane.keystone_bundle
    names = {password_ref(plane)[0], bundle.name, plane.managed_cred_ref["secretName"], plane.cred_ref["secretName"]}
    return names - {""}


def rendered(plane: ControlPlane, password: str, authority: str) -> dict[str, str] | Verdict:
    """The values for the admin's password. A line end after it comes from the file that it was read from."""
    name, key = password_ref(plane)
    if not (password := password.rstrip("\r\n")):
        return _missing(
            f"Secret {plane.namespace}/{name} is missing or has no {key}; spec.korc.adminCredential.passwordSecretRef"
            f" names it. Create it, or put a clouds.yaml into Secret {plane.managed_cred_ref['secretName']}."
            " `c5c3-orders plane init` prints the Secret."
        )
    if plane.keystone_bundle[1].name and not authority:
        return _missing(no_authority(plane))
    login = clouds.password_login(
        clouds.Cloud.of(plane), plane.admin_user, plane.admin_domain, password, plane.admin_project
    )
    return _values(login[clouds.DOCUMENT], authority)


def copied(plane: ControlPlane, document: str, own_authority: str, authority: str) -> dict[str, str] | Verdict:
    """The values of the user's own Secret. `authority` is the bundle that the plane names for its tenants."""
    if fault := _disagreement(plane, document):
        secret = f"Secret {plane.namespace}/{plane.managed_cred_ref['secretName']}"
        return _wrong(f"{secret} lacks the plane's labels, so it is taken for your own login. Its {fault}.")
    if plane.keystone_bundle[1].name and not authority:
        return _missing(no_authority(plane))
    return _values(document, own_authority)


def decide_logins(children: Manifests, content: Mapping[str, str], seen: Seen) -> Decision:
    """Writes the Secrets that are absent or have the plane's labels. `content` has the fingerprint of each value."""
    do = {}
    for body in (manifests.writing_login(children), manifests.reading_login(children)):
        live = seen.of(body)
        if live is not None and live.deleting:
            return Decision(verdict=_wrong(_held(body)))
        current = live is not None and includes(live.data, content)
        if live is not None and not children.marks.own(live.metadata):
            if current:
                continue
            labels = " ".join(f"{key}={value}" for key, value in children.marks.labels.items())
            message = (
                f"{mention(body)} has another login and lacks the plane's labels, so it is left alone. Name another"
                f" Secret in spec.korc.adminCredential.cloudCredentialsRef, or label it {labels} to have it replaced."
            )
            return Decision(verdict=_wrong(message))
        if live is None or not (current and as_declared(live, body) and applied_keys(live.metadata) <= content.keys()):
            do[body["metadata"]["name"]] = write(Act.APPLY, body)
    condition = reasons.ADMIN_CREDENTIAL_READY
    verdict = Verdict(type=condition, status=True, reason=condition, message="The admin Secrets are written.")
    return Decision(verdict=verdict, do=tuple(do.values()))


def _held(secret: Body) -> str:
    meta = secret["metadata"]
    release = (
        f"""kubectl -n {meta["namespace"]} patch secret {meta["name"]} -p '{{"metadata":{{"finalizers":null}}}}'"""
    )
    return (
        f"{mention(secret)} is being deleted. K-ORC holds it for the plane's orders, and cannot use it for new ones."
        f" Release it: {release}. It is then rendered from the admin's password, or you apply your own again."
    )


def _disagreement(plane: ControlPlane, document: str) -> str:
    """What is wrong with the user's document, as the rest of a sentence. A parser's error could quote a secret."""
    try:
        cloud = _mapping(yaml.safe_load(document), "clouds", plane.cloud_name)
    except (yaml.YAMLError, ValueError, RecursionError):
        return "clouds.yaml is not valid YAML"
    if not cloud:
        return (
            f"clouds.yaml is missing or has no cloud {plane.cloud_name!r}, which"
            " spec.korc.adminCredential.cloudCredentialsRef.cloudName names"
        )
    auth = _mapping(cloud, "auth")
    url, region, user = _text(auth.get("auth_url")), _text(cloud.get("region_name")), _text(auth.get("username"))
    if _unversioned(url) != _unversioned(plane.auth_url):
        return f"auth_url differs from spec.services.keystone.external.authURL, {plane.auth_url}, which tenants receive"
    if region != plane.region:
        return f"region_name is {region!r}, but tenants would receive spec.region, {plane.region!r}"
    if user and keystone_name_key(user) != keystone_name_key(plane.admin_user):
        return (
            f"username is {user!r}. Set spec.korc.adminCredential.userName to it, so that no order can have that name"
        )
    return ""


def _mapping(found: Any, *path: str) -> dict[str, Any]:
    for key in path:
        found = found.get(key) if isinstance(found, dict) else None
    return found if isinstance(found, dict) else {}


def _text(value: Any) -> str:
    return str(value) if isinstance(value, str | int) else ""


def _unversioned(url: str) -> str:
    return url.rstrip("/").removesuffix("/v3")


def _values(document: str, authority: str) -> dict[str, str]:
    return {clouds.DOCUMENT: document, **({clouds.CACERT: authority} if authority else {})}


def _missing(message: str) -> Verdict:
    return not_ready(reasons.ADMIN_CREDENTIAL_READY, reasons.WAITING_FOR_LOGIN, message, REFRESH_SECONDS)


def _wrong(message: str) -> Verdict:
    return not_ready(reasons.ADMIN_CREDENTIAL_READY, reasons.LOGIN_ERROR, message, REFRESH_SECONDS)
