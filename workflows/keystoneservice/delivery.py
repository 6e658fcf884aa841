"""Manifests for an account's password Secrets and for their delivery through OpenBao.

Source Secret, PushSecret and ExternalSecret live beside the order. Only External Secrets writes the consumer Secret.
Content is compared byte by byte, so equal input must produce equal bytes.
"""

from __future__ import annotations

import base64
import hashlib
import json
import re

from workflows.api.controlplane import ControlPlane
from workflows.api.keystoneservice import Account
from workflows.keystoneservice.manifests import Body, Registration, metadata, password_prefix, prefix
from workflows.reconcile.order import OrderRef

PUSH_HASH = "c5c3.io/keystoneservice-push-hash"
"""Annotation of the PushSecret: the content's digest. A change triggers a push; the source Secret is not watched."""

FORCE_SYNC = "external-secrets.io/force-sync"
"""Annotation of the ExternalSecret: the digest and the push that carried it. A change makes it fetch."""

PUSH_AGAIN = "c5c3.io/push-again"
"""Annotation of the PushSecret: the time of a fetch that returned stale content."""

DEFERRED = "c5c3.io/deferred-metadata"
"""Annotation of a source Secret that an earlier release made: the digest of the order's metadata at the upgrade. The
ExternalSecret is not written for that metadata alone, because an upgrade must not cause a fetch."""

CACERT = "cacert"
"""Key of Keystone's CA certificate, in the plane's credentials and in the delivered Secret."""

MAYBE_RECORDED = "c5c3.io/maybe-recorded-only"
"""Annotation of a password's Secret that was made for a user who may be in Keystone already."""


def password_name(order: OrderRef, generation: int) -> str:
    """The Secret of one generation. K-ORC applies a password only when this name changes."""
    return f"{password_prefix(order)}{generation}"


def password_secret(reg: Registration, generation: int, *, taken_over: bool = False) -> Body:
    """One generation's Secret beside the User. Its password is generated on creation and never overwritten.

    taken_over  K-ORC may find the user in Keystone, and then records the first password without setting it
    """
    marks = {MAYBE_RECORDED: "true"} if taken_over else None
    return {
        "kind": "Secret",
        "metadata": metadata(reg, password_name(reg.order, generation), reg.plane.namespace, marks),
    }


def password_data(password: str) -> dict[str, str]:
    return _data({"password": password})


def generation_of(name: str) -> int | None:
    """The generation at the end of a password Secret's name, or None."""
    _, marker, number = name.rpartition("-password-v")
    return int(number) if marker and re.fullmatch("0*[1-9][0-9]{0,9}", number) else None


def source_name(order: OrderRef) -> str:
    return f"{prefix(order)}source"


def backup_name(order: OrderRef) -> str:
    """The PushSecret."""
    return f"{prefix(order)}backup"


def consumer_name(order: OrderRef) -> str:
    """The ExternalSecret and its Secret. Services refer to this name, so it has no hash."""
    return f"{order.name}-credentials"


def consumer(order: OrderRef) -> Body:
    """A reference to the consumer Secret, which only External Secrets writes."""
    return {"kind": "Secret", "metadata": {"name": consumer_name(order), "namespace": order.namespace}}


def source_secret(reg: Registration) -> Body:
    """The source Secret without its data."""
    return {"kind": "Secret", "metadata": metadata(reg, source_name(reg.order), reg.order.namespace)}


def remote_key(order: OrderRef) -> str:
    """The key in OpenBao, below the store's path. OpenBao's policy restricts a tenant to its namespace."""
    return f"openstack/keystone/{order.namespace}/{order.name}/service-accounts/credentials"


def clouds_yaml(reg: Registration, account: Account, password: str) -> bytes:
    """The clients' `clouds.yaml`, with a fixed layout and all free text quoted."""
    plane, domain = reg.plane, account.effective_domain(reg.plane)
    lines = (
        "clouds:",
        f"  {_quoted(plane.cloud_name)}:",
        "    auth:",
        f"      auth_url: {_quoted(plane.service_auth_url)}",
        f"      username: {_quoted(account.effective_user(reg.order.name))}",
        f"      password: {_quoted(password)}",
        f"      project_name: {_quoted(account.project.name)}",
        f"      user_domain_name: {_quoted(domain)}",
        f"      project_domain_name: {_quoted(domain)}",
        f"    region_name: {_quoted(plane.region)}",
        f"    endpoint_type: {_interface(plane)}",
        "    identity_api_version: 3",
        "",
    )
    return "\n".join(lines).encode()


def digest(document: bytes, authority: bytes = b"") -> str:
    """Identifies the delivered content in annotations."""
    return hashlib.sha256(document + authority).hexdigest()


def source(reg: Registration, account: Account, password: str, authority: str = "") -> Body:
    """The source Secret with all login details. It is pushed as a whole.

    authority  PEM of Keystone's private CA, if any. `clouds.yaml` omits it, because no path would fit every client
    """
    plane, domain = reg.plane, account.effective_domain(reg.plane)
    texts = {
        "password": password,
        "username": account.effective_user(reg.order.name),
        "project_name": account.project.name,
        "user_domain_name": domain,
        "project_domain_name": domain,
        "auth_url": plane.service_auth_url,
        "region_name": plane.region,
        "clouds.yaml": clouds_yaml(reg, account, password).decode(),
        **({CACERT: authority} if authority else {}),
    }
    return {**source_secret(reg), "data": _data(texts)}


def push_secret(reg: Registration, content: str) -> Body:
    """Mirrors the source Secret to OpenBao. Deleting the PushSecret deletes that copy.

    content  the digest of the pushed document
    """
    spec = {
        "deletionPolicy": "Delete",
        "secretStoreRefs": [reg.plane.store_ref],
        "selector": {"secret": {"name": source_name(reg.order)}},
        "data": [{"match": {"remoteRef": {"remoteKey": remote_key(reg.order)}}}],
    }
    meta = metadata(reg, backup_name(reg.order), reg.order.namespace, {PUSH_HASH: content})
    return {"kind": "PushSecret", "metadata": meta, "spec": spec}


def external_secret(reg: Registration, content: str, synced: str, *, authority: bool = False) -> Body:
    """Fetches the consumer Secret from OpenBao.

    content    the digest of the pushed document
    synced     `status.syncedResourceVersion` of the PushSecret, which changes with each push
    authority  a CA certificate is delivered too
    """
    key = remote_key(reg.order)
    spec = {
        "refreshInterval": "1h",
        "secretStoreRef": reg.plane.store_ref,
        "target": {"name": consumer_name(reg.order), "creationPolicy": "Owner"},
        "data": [
            {"secretKey": name, "remoteRef": {"key": key, "property": name}}
            for name in ("password", "clouds.yaml", *((CACERT,) if authority else ()))
        ],
    }
    meta = metadata(reg, consumer_name(reg.order), reg.order.namespace, {FORCE_SYNC: f"{content}/{synced}"})
    return {"kind": "ExternalSecret", "metadata": meta, "spec": spec}


def _interface(plane: ControlPlane) -> str:
    """Quotes an unknown interface, because a plane that has bypassed admission can contain any text."""
    word = plane.service_interface
    return word if word in ("public", "internal", "admin") else _quoted(word)


def _data(texts: dict[str, str]) -> dict[str, str]:
    return {key: base64.b64encode(text.encode()).decode() for key, text in texts.items()}


def _quoted(text: str) -> str:
    """A YAML string: JSON, with the additional escapes that YAML requires."""
    return _UNPRINTABLE.sub(lambda found: f"\\u{ord(found[0]):04x}", json.dumps(text, ensure_ascii=False))


_UNPRINTABLE = re.compile("[\x7f-\xa0\u2028\u2029\ufeff\ufffe\uffff]")
