"""Builds the objects of a served plane. They have CobaltCore's names and labels, so that CobaltCore can take over."""

from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.ownership import OwnershipMarks
from activities.api.kubernetes.kinds import (
    CERTIFICATE,
    KORC_DOMAIN,
    KORC_ROLE,
    LEASE,
    SECRET,
    SECRET_STORE,
    SERVICE_ACCOUNT,
)
from activities.api.kubernetes.meta import Meta
from activities.api.orders.identity import OrderRef
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import PLANE_NAME, PLANE_NAMESPACE, tenant_store
from activities.keystone.children.lifecycle import import_manifest
from activities.keystone.lookups import existence

NAME_LABEL = PLANE_NAME
NAMESPACE_LABEL = PLANE_NAMESPACE

LOGIN = "c5c3.io/admin-login"
"""Annotation of the probes and of the record of a refusal: a digest of the login."""
REFUSAL = "c5c3.io/refusal"
"""Annotation of the record of a refusal: K-ORC's message, for people."""

NO_ROLE = "c5c3" * 8
"""An id that no role has. Keystone answers an administrator with 404, and any other user with 403."""

_STORE_KINDS = {kind.kind: kind for kind in (SERVICE_ACCOUNT, CERTIFICATE, SECRET_STORE)}


class _PlaneMarks(OwnershipMarks):
    """Recognises a plane's objects by their labels alone. One without them is a person's, whatever its owners."""

    def owns(self, meta: Meta) -> bool:
        return self.labels.items() <= meta.labels.items()


def marks(plane: OrderRef, _uid: str) -> OwnershipMarks:
    """Returns the marks of the plane's objects. They have no uid, so a plane that is created again finds them."""
    return _PlaneMarks(labels={NAME_LABEL: plane.name, NAMESPACE_LABEL: plane.namespace}, prefix=f"{plane.name}-")


def korc_write_secret(children: ChildManifests) -> dict[str, Any]:
    """Returns the Secret with which K-ORC creates and deletes resources."""
    return _secret(children, children.plane.managed_cred_ref["secretName"])


def korc_read_secret(children: ChildManifests) -> dict[str, Any]:
    """Returns the Secret with which K-ORC resolves imports."""
    return _secret(children, children.plane.cred_ref["secretName"])


def korc_credential_secrets(children: ChildManifests) -> tuple[dict[str, Any], ...]:
    """Returns the Secrets for writing and for reading, or just one if the plane names the same Secret for both."""
    writing = korc_write_secret(children)
    reading = korc_read_secret(children)
    return (writing,) if reading == writing else (writing, reading)


def probe_secret(children: ChildManifests, digest: str) -> dict[str, Any]:
    """Returns the Secret with which K-ORC logs in to probe the admin login that has this digest.

    The Secret stays after a successful probe, because orders read Keystone's CA certificate from it.

    Its name has the login's digest, so neither K-ORC's cache nor an order can take one login for another.
    """
    return _secret(children, children.name(f"login-{digest}"))


def domain(children: ChildManifests) -> dict[str, Any]:
    return import_manifest(children, KORC_DOMAIN, "domain-default", {"name": children.plane.admin_domain})


def probe(children: ChildManifests, digest: str = "", keystone_id: str = "") -> dict[str, Any]:
    """Returns the import that probes the admin login, by looking up the role `admin` under the id `keystone_id`.

    It precedes `probe_by_name`, because K-ORC reports why an import by id fails. Without an id it asks for `NO_ROLE`.
    """
    return _probe(children, "admin-login", digest, {"id": keystone_id or NO_ROLE})


def probe_by_name(children: ChildManifests, digest: str = "") -> dict[str, Any]:
    """Returns the import of the role `admin` by name, for a Keystone that does not have the recorded id."""
    return _probe(children, "admin-role", digest, {"filter": {"name": "admin"}})


def verified_credential_lease(
    children: ChildManifests, login: probed_login.ProbedLogin | None = None
) -> dict[str, Any]:
    """Returns the Lease that records the login which last passed its probe."""
    text = login.model_dump_json(by_alias=True) if login else ""
    return children.child(LEASE, probed_login.SUFFIX, {probed_login.RECORD: text})


def rejected_credential_lease(children: ChildManifests, digest: str = "", message: str = "") -> dict[str, Any]:
    """Returns the Lease that records that Keystone has refused the login with this digest."""
    return children.child(LEASE, "refused-login", {LOGIN: digest, REFUSAL: message})


def stores(plane: ControlPlane, marks: OwnershipMarks, openbao_url: str) -> list[dict[str, Any]]:
    """Returns the objects of a secret store for the plane's namespace and for each that may register services."""
    if not openbao_url or plane.spec.secret_store_ref.name:
        # Create no stores, because the platform team provides its own.
        return []
    namespaces = dict.fromkeys((plane.namespace, *plane.spec.korc.service_registrations.allowed_namespaces))
    bodies = []
    for namespace in namespaces:
        for body in tenant_store(namespace, openbao_url):
            meta = {**body["metadata"], "labels": dict(marks.labels)}
            bodies.append({**body, "kind": _STORE_KINDS[body["kind"]], "metadata": meta})
    return bodies


def _secret(children: ChildManifests, name: str) -> dict[str, Any]:
    meta = {"name": name, "namespace": children.plane.namespace, "labels": dict(children.marks.labels)}
    return {"kind": SECRET, "metadata": meta}


def _probe(children: ChildManifests, suffix: str, digest: str, import_: dict[str, Any]) -> dict[str, Any]:
    body = children.child(KORC_ROLE, f"{suffix}{existence.PROBE}", {LOGIN: digest})
    cloud = {"secretName": probe_secret(children, digest)["metadata"]["name"], "cloudName": children.plane.cloud_name}
    return existence.with_import_spec(body, cloud, import_)
