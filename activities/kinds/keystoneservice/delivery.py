"""Builds the manifests that deliver an account's login through OpenBao.

The step writes the login into the *source Secret*. A PushSecret copies that to OpenBao, and an ExternalSecret fetches
it into the *consumer Secret*, `<name>-credentials`, which the service reads. All four are in the order's namespace.
Content is compared byte by byte, so equal input must produce equal bytes.
"""

import hashlib
from collections.abc import Collection, Mapping, Sequence

from activities.api.kubernetes.kinds import EXTERNAL_SECRET, PUSH_SECRET, SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.kubernetes.secret import SOURCE_SECRET
from activities.api.orders.identity import OrderRef
from activities.api.orders.inherited import is_own_key
from activities.api.specs.keystoneservice import Account
from activities.api.steps.decision import Observed, reference
from activities.delivery.backup import push_spec
from activities.delivery.secret import delivered_name, delivered_reference
from activities.keystone.logins import clouds, passwords
from activities.keystone.logins.clouds import Cloud
from activities.kinds.keystoneservice.manifests import Body, ServiceOrder, labels, metadata, prefix

_PASSWORD_KEYS = ("password", clouds.DOCUMENT)
_KEYS = ("password", *clouds.CREDENTIAL_KEYS, clouds.CACERT)

PUSH_HASH = "c5c3.io/keystoneservice-push-hash"
"""Annotation of the PushSecret: the content's digest. A change triggers a push; the source Secret is not watched."""

FORCE_SYNC = "external-secrets.io/force-sync"
"""Annotation of the ExternalSecret: the digest and the push that carried it. A change makes it fetch."""

PUSH_AGAIN = "c5c3.io/push-again"
"""Annotation of the PushSecret: the time of a fetch that returned stale content."""


def password_name(order: OrderRef, generation: int) -> str:
    """Returns the name of the Secret in the plane's namespace that holds this generation's password."""
    return f"{prefix(order)}{passwords.STEM}{generation}"


def password_secret(order: ServiceOrder, generation: int) -> Body:
    return passwords.secret(order.children, generation)


def source_name(order: OrderRef) -> str:
    return f"{prefix(order)}{SOURCE_SECRET}"


def backup_name(order: OrderRef) -> str:
    """Returns the name of the PushSecret."""
    return f"{prefix(order)}backup"


def consumer_name(order: OrderRef) -> str:
    """Returns the name of the consumer Secret, which is also that of its ExternalSecret."""
    return delivered_name(order)


def consumer_secret_reference(order: OrderRef) -> Body:
    """Returns kind, namespace and name of the consumer Secret."""
    return delivered_reference(order)


def push_reference(order: OrderRef) -> Body:
    return reference(PUSH_SECRET, order.namespace, backup_name(order))


def external_reference(order: OrderRef) -> Body:
    return reference(EXTERNAL_SECRET, order.namespace, consumer_name(order))


def sync_object_references(order: OrderRef) -> tuple[Body, Body]:
    """Identifies the PushSecret and the ExternalSecret. They are read by name, because CobaltCore's have no labels."""
    return push_reference(order), external_reference(order)


def source_secret(order: ServiceOrder) -> Body:
    """Builds the manifest of the Secret that is pushed to OpenBao. The step adds its data."""
    return {"kind": SECRET, "metadata": metadata(order, source_name(order.ref), order.ref.namespace)}


def remote_key(order: OrderRef) -> str:
    """Returns the key in OpenBao, below the store's path. OpenBao's policy restricts a tenant to its namespace."""
    return f"openstack/keystone/{order.namespace}/{order.name}/service-accounts/credentials"


def delivered_keys(keys: Collection[str]) -> list[str]:
    """Selects the keys of the source Secret that the consumer Secret gets, in a fixed order."""
    login_keys = [key for key in _KEYS if key in keys]
    return login_keys + sorted(filter(clouds.is_format_key, keys))


def source_secret_values(
    order: ServiceOrder, account: Account, cloud: Cloud, secret: str, credential_id: str = ""
) -> dict[str, str]:
    """Returns the values of the source Secret.

    secret  the password, or the secret of the application credential with `credential_id`
    """
    if credential_id:
        return clouds.credential_login(cloud, credential_id, secret)
    user = account.effective_user(order.ref.name)
    domain = account.effective_domain(order.plane)
    return clouds.password_login(cloud, user, domain, secret, account.project.name)


def digest(values: Mapping[str, str]) -> str:
    """Hashes the values of the source Secret, so that an annotation can show which content was pushed or fetched."""
    # Hash only these keys, because the others repeat values from clouds.yaml.
    keys = (clouds.DOCUMENT, clouds.CACERT, *sorted(filter(clouds.is_format_key, values)))
    return hashlib.sha256("".join(values.get(key, "") for key in keys).encode()).hexdigest()


def push_secret(order: ServiceOrder, content: str) -> Body:
    """Builds the PushSecret that copies the source Secret to OpenBao. Deleting it deletes that copy.

    content  the `digest` of the source Secret
    """
    spec = push_spec(order.plane, source_name(order.ref), remote_key(order.ref))
    meta = metadata(order, backup_name(order.ref), order.ref.namespace, {PUSH_HASH: content})
    return {"kind": PUSH_SECRET, "metadata": meta, "spec": spec}


def external_secret(
    order: ServiceOrder, content: str, synced_version: str, keys: Sequence[str] = _PASSWORD_KEYS
) -> Body:
    """Builds the ExternalSecret that fetches the consumer Secret from OpenBao.

    content         the `digest` of the source Secret
    synced_version  `status.syncedResourceVersion` of the PushSecret, which changes with each push
    """
    key = remote_key(order.ref)
    spec = {
        "refreshInterval": "1h",
        "secretStoreRef": order.plane.store_ref,
        "target": {"name": consumer_name(order.ref), "creationPolicy": "Owner"},
        "data": [{"secretKey": name, "remoteRef": {"key": key, "property": name}} for name in keys],
    }
    meta = metadata(order, consumer_name(order.ref), order.ref.namespace, {FORCE_SYNC: f"{content}/{synced_version}"})
    return {"kind": EXTERNAL_SECRET, "metadata": meta, "spec": spec}


def predict_consumer_secret(order: ServiceOrder, observed: Observed) -> Body:
    """Predicts the metadata that External Secrets writes to the consumer Secret, for a dry run.

    If that Secret exists, the result is a merge patch, in which None removes a key.
    """
    secret = consumer_secret_reference(order.ref)
    own_labels = {**labels(order.ref), "reconcile.external-secrets.io/managed": "true"}
    secret = order.secret_metadata.onto({**secret, "metadata": {**secret["metadata"], "labels": own_labels}})
    meta = secret["metadata"]
    if live := observed.get(secret):
        for field in ("labels", "annotations"):
            meta[field] = dict.fromkeys(_copied_keys(live.metadata, field)) | meta.get(field, {})
    elif external_secret := observed.get(external_reference(order.ref)):
        owner = {"apiVersion": EXTERNAL_SECRET.api_version, "kind": EXTERNAL_SECRET.kind, "controller": True}
        meta["ownerReferences"] = [
            {**owner, "name": external_secret.metadata.name, "uid": external_secret.metadata.uid}
        ]
    return secret


def _copied_keys(secret: Meta, field: str) -> list[str]:
    """Returns the order's labels or annotations that External Secrets has copied. Each sync replaces all of them."""
    keys = []
    for entry in secret.managed_fields:
        if entry.get("manager", "").startswith("externalsecrets.external-secrets.io/"):
            owned = entry.get("fieldsV1", {}).get("f:metadata", {}).get(f"f:{field}", {})
            keys += [key for key in getattr(secret, field) if f"f:{key}" in owned and not is_own_key(key)]
    return keys
