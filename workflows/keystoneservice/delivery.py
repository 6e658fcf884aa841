"""Manifests for an account's password Secrets and for their delivery through OpenBao.

Source Secret, PushSecret and ExternalSecret live beside the order. Only External Secrets writes the consumer Secret.
Content is compared byte by byte, so equal input must produce equal bytes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping, Sequence

from workflows.api.kinds import EXTERNAL_SECRET, PUSH_SECRET, SECRET
from workflows.api.orders.keystoneservice import Account
from workflows.delivery.external_secrets import push_spec
from workflows.keystoneservice.manifests import Body, ServiceOrder, metadata, password_prefix, prefix
from workflows.logins import clouds, formats, passwords
from workflows.logins.clouds import Cloud
from workflows.reconcile.observed import reference
from workflows.reconcile.order import OrderRef

_KEYS = ("password", *clouds.CREDENTIAL_KEYS, clouds.CACERT)

PUSH_HASH = "c5c3.io/keystoneservice-push-hash"
"""Annotation of the PushSecret: the content's digest. A change triggers a push; the source Secret is not watched."""

FORCE_SYNC = "external-secrets.io/force-sync"
"""Annotation of the ExternalSecret: the digest and the push that carried it. A change makes it fetch."""

PUSH_AGAIN = "c5c3.io/push-again"
"""Annotation of the PushSecret: the time of a fetch that returned stale content."""

DEFERRED = "c5c3.io/deferred-metadata"
"""Annotation of a source Secret that an earlier release made: the digest of the order's metadata at the upgrade. The
ExternalSecret is not written for that metadata alone, because an upgrade must not cause a fetch."""


def password_name(order: OrderRef, generation: int) -> str:
    """The Secret of one generation. K-ORC applies a password only when this name changes."""
    return f"{password_prefix(order)}{generation}"


def password_secret(order: ServiceOrder, generation: int) -> Body:
    return passwords.secret(order.children, generation)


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
    return {"kind": SECRET, "metadata": {"name": consumer_name(order), "namespace": order.namespace}}


def transfers(order: OrderRef) -> tuple[Body, Body]:
    """References to PushSecret and ExternalSecret. Those of CobaltCore do not carry the order's labels."""
    return (
        reference(PUSH_SECRET, order.namespace, backup_name(order)),
        reference(EXTERNAL_SECRET, order.namespace, consumer_name(order)),
    )


def source_secret(order: ServiceOrder) -> Body:
    """The source Secret without its data. It is pushed as a whole."""
    return {"kind": SECRET, "metadata": metadata(order, source_name(order.ref), order.ref.namespace)}


def remote_key(order: OrderRef) -> str:
    """The key in OpenBao, below the store's path. OpenBao's policy restricts a tenant to its namespace."""
    return f"openstack/keystone/{order.namespace}/{order.name}/service-accounts/credentials"


def delivered_keys(keys: Collection[str]) -> list[str]:
    """The keys of the source Secret that are delivered, in a fixed order."""
    return [*(key for key in _KEYS if key in keys), *sorted(filter(formats.is_format_key, keys))]


def login(order: ServiceOrder, account: Account, cloud: Cloud, secret: str, credential_id: str = "") -> dict[str, str]:
    """`secret` is the password, or the secret of the application credential with `credential_id`."""
    if credential_id:
        return clouds.credential_login(cloud, credential_id, secret)
    user, domain = account.effective_user(order.ref.name), account.effective_domain(order.plane)
    return clouds.password_login(cloud, user, domain, secret, account.project.name)


def digest(values: Mapping[str, str]) -> str:
    """Identifies the content of the source Secret in annotations. The other keys repeat the document."""
    keys = (clouds.DOCUMENT, clouds.CACERT, *sorted(filter(formats.is_format_key, values)))
    return hashlib.sha256("".join(values.get(key, "") for key in keys).encode()).hexdigest()


def push_secret(order: ServiceOrder, content: str) -> Body:
    """Mirrors the source Secret to OpenBao. Deleting the PushSecret deletes that copy.

    content  the digest of the pushed document
    """
    spec = push_spec(order.plane, source_name(order.ref), remote_key(order.ref))
    meta = metadata(order, backup_name(order.ref), order.ref.namespace, {PUSH_HASH: content})
    return {"kind": PUSH_SECRET, "metadata": meta, "spec": spec}


def external_secret(order: ServiceOrder, content: str, synced: str, keys: Sequence[str] = _KEYS[:2]) -> Body:
    """Fetches the consumer Secret from OpenBao.

    content  the digest of the pushed document
    synced   `status.syncedResourceVersion` of the PushSecret, which changes with each push
    """
    key = remote_key(order.ref)
    spec = {
        "refreshInterval": "1h",
        "secretStoreRef": order.plane.store_ref,
        "target": {"name": consumer_name(order.ref), "creationPolicy": "Owner"},
        "data": [{"secretKey": name, "remoteRef": {"key": key, "property": name}} for name in keys],
    }
    meta = metadata(order, consumer_name(order.ref), order.ref.namespace, {FORCE_SYNC: f"{content}/{synced}"})
    return {"kind": EXTERNAL_SECRET, "metadata": meta, "spec": spec}
