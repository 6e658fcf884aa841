"""The objects of a served plane. They have CobaltCore's names and labels, so that it can take over."""

from __future__ import annotations

from typing import Any

from workflows.api import probed
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import (
    CERTIFICATE,
    KORC_DOMAIN,
    KORC_ROLE,
    LEASE,
    SECRET,
    SECRET_STORE,
    SERVICE_ACCOUNT,
)
from workflows.api.meta import Meta
from workflows.api.tenant_store import PLANE_NAME, PLANE_NAMESPACE, tenant_store
from workflows.children.manifests import Manifests
from workflows.keystone import answers
from workflows.keystone.manifests import imported
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks

NAME_LABEL = PLANE_NAME
NAMESPACE_LABEL = PLANE_NAMESPACE

LOGIN = "c5c3.io/admin-login"
"""Annotation of the probes and of the record of a refusal: a digest of the login."""
REFUSAL = "c5c3.io/refusal"
"""Annotation of the record of a refusal: K-ORC's message, for people."""

NO_ROLE = "c5c3" * 8
"""An id that no role has. Keystone answers an administrator with 404, and any other user with 403."""

_STORE_KINDS = {kind.kind: kind for kind in (SERVICE_ACCOUNT, CERTIFICATE, SECRET_STORE)}


class _Labelled(Marks):
    """Only the labels count. An object without them is the user's own, whatever its owners."""

    def own(self, meta: Meta) -> bool:
        return self.labels.items() <= meta.labels.items()


def marks(plane: OrderRef, _uid: str) -> Marks:
    """They have no uid, so a plane that is created again finds its objects."""
    return _Labelled(labels={NAME_LABEL: plane.name, NAMESPACE_LABEL: plane.namespace}, prefix=f"{plane.name}-")


def writing_login(children: Manifests) -> dict[str, Any]:
    """The Secret with which K-ORC creates and deletes resources."""
    return _secret(children, children.plane.managed_cred_ref["secretName"])


def reading_login(children: Manifests) -> dict[str, Any]:
    """The Secret of K-ORC's imports. A plane may name the other Secret for this too."""
    return _secret(children, children.plane.cred_ref["secretName"])


def korcs_logins(children: Manifests) -> tuple[dict[str, Any], ...]:
    """Both Secrets, or the only one."""
    writing = writing_login(children)
    reading = reading_login(children)
    return (writing,) if reading == writing else (writing, reading)


def probes_login(children: Manifests, login: str) -> dict[str, Any]:
    """The Secret from which a login is probed. It stays as the probed copy of the CA.

    Its name has the login's digest, so neither K-ORC's cache nor an order can take one login for another.
    """
    return _secret(children, children.name(f"login-{login}"))


def domain(children: Manifests) -> dict[str, Any]:
    return imported(children, KORC_DOMAIN, "domain-default", {"name": children.plane.admin_domain})


def probe(children: Manifests, login: str = "", keystone_id: str = "") -> dict[str, Any]:
    """The import of the recorded id. Unlike a search, an import by id reports its errors."""
    return _probe(children, "admin-login", login, {"id": keystone_id or NO_ROLE})


def search(children: Manifests, login: str = "") -> dict[str, Any]:
    """The import that finds the id of a Keystone which lacks the recorded one."""
    return _probe(children, "admin-role", login, {"filter": {"name": "admin"}})


def record(children: Manifests, login: probed.ProbedLogin | None = None) -> dict[str, Any]:
    """The record of the login that was probed last."""
    text = login.model_dump_json(by_alias=True) if login else ""
    return children.child(LEASE, probed.SUFFIX, {probed.RECORD: text})


def refusal(children: Manifests, login: str = "", words: str = "") -> dict[str, Any]:
    """The record that Keystone has refused this login."""
    return children.child(LEASE, "refused-login", {LOGIN: login, REFUSAL: words})


def stores(plane: ControlPlane, marks: Marks, openbao_url: str) -> list[dict[str, Any]]:
    """The store of the plane's namespace and of each that may register services, unless the plane names a store."""
    if not openbao_url or plane.spec.secret_store_ref.name:
        return []
    namespaces = dict.fromkeys((plane.namespace, *plane.spec.korc.service_registrations.allowed_namespaces))
    return [
        {**body, "kind": _STORE_KINDS[body["kind"]], "metadata": {**body["metadata"], "labels": dict(marks.labels)}}
        for namespace in namespaces
        for body in tenant_store(namespace, openbao_url)
    ]


def _secret(children: Manifests, name: str) -> dict[str, Any]:
    meta = {"name": name, "namespace": children.plane.namespace, "labels": dict(children.marks.labels)}
    return {"kind": SECRET, "metadata": meta}


def _probe(children: Manifests, suffix: str, login: str, what: dict[str, Any]) -> dict[str, Any]:
    body = children.child(KORC_ROLE, f"{suffix}{answers.PROBE}", {LOGIN: login})
    cloud = {"secretName": probes_login(children, login)["metadata"]["name"], "cloudName": children.plane.cloud_name}
    return answers.importing(body, cloud, what)
