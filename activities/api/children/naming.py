"""Names: child prefixes, ownership labels, and names as Keystone compares them. Pure text, no I/O."""

import hashlib
import unicodedata
from collections.abc import Mapping
from functools import lru_cache

from activities.api.orders.identity import OrderRef

LONGEST_PROJECT_NAME = 64
LABEL_LIMIT = 63
"""Longest label value the API server takes."""

CHECKPOINT_LEASE = "c5c3-orders-watcher-checkpoint"
WATCHER_LEASE = "c5c3-orders-watcher"
"""The Lease for the watchers' leader election, in their namespace."""

REFERENCE_LEASE = "c5c3.openstack.c5c3.io"
"""CobaltCore's leader election Lease."""


def child_prefix(order: OrderRef, segment: str) -> str:
    """Returns the start of the names of the order's children: `<name>-<8 hex>-<segment>-`.

    The hash covers `<cluster>/<namespace>/<name>`. It distinguishes orders of the same name in different namespaces or
    clusters, but a tenant can find two with the same hash. `activities.engine.claims` decides between those.
    """
    digest = hashlib.sha256(f"{order.labelled_cluster}/{order.namespace}/{order.name}".encode()).hexdigest()
    return f"{order.name}-{digest[:8]}-{segment}-"


def ownership_labels(order: OrderRef) -> dict[str, str]:
    """Returns the three labels of the order's children. On the management cluster, the cluster's label is empty."""
    stem = f"c5c3.io/{order.kind.lower()}"
    cluster = order.labelled_cluster
    return {f"{stem}-name": order.name, f"{stem}-namespace": order.namespace, f"{stem}-cluster": cluster}


def order_from_labels(kind: str, labels: Mapping[str, str], *, management_only: bool = False) -> OrderRef | None:
    """The order of this kind that a child's labels name; None if a label is missing.

    management_only  the kind is served only on the management cluster, so its children have no cluster label
    """
    stem = f"c5c3.io/{kind.lower()}"
    name = labels.get(f"{stem}-name")
    namespace = labels.get(f"{stem}-namespace")
    cluster = "" if management_only else labels.get(f"{stem}-cluster")
    if not name or not namespace or cluster is None:
        return None
    return OrderRef(kind=kind, cluster=cluster, namespace=namespace, name=name)


# Cache the results, because every decision normalizes the same few names.
@lru_cache(maxsize=1024)
def keystone_name_key(name: str) -> str:
    """The name as Keystone's identity tables compare it (`*_general_ci`): without case, accents and trailing spaces.

    NFD, drop category Mn, NFC, then `lower`, because `casefold` would equate ß with ss. `_ALIKE` maps three letters
    without an accent that MariaDB also equates with others.
    """
    bare = "".join(char for char in unicodedata.normalize("NFD", name) if unicodedata.category(char) != "Mn")
    return unicodedata.normalize("NFC", bare).lower().translate(_ALIKE).rstrip(" ")


_ALIKE = str.maketrans("ıſß", "iss")


FIELD_MANAGER = "cobaltcore-operator"

CLAIMS = "c5c3.io/claims"
"""Label of a claim: the kind of the claimed identity."""
GRANT = "roleassignment"
"""The value of that label for the claim on one role of a user or group on a project."""
PREFIX = "prefix"
"""The value of that label for the claim on a child prefix."""

EXACT = "c5c3.io/claims-exactly"
"""Label of a service's claim that covers one spelling. Claims of earlier releases cover all spellings."""


def prefix_claim_name(prefix: str) -> str:
    """Returns the name of the Lease that claims a child prefix, such as `c5c3-prefix-app-1a2b3c4d-database`."""
    # The name must not start with the prefix, or the Lease would be taken for a child.
    return f"c5c3-prefix-{prefix.removesuffix('-')}"


def claim_name(plane: str, kind: str, scope: str, name: str, *, case_sensitive: bool = False) -> str:
    """The name of the Lease that claims one identity in Keystone.

    plane           `namespace/name` of the ControlPlane
    scope           the domain of a user or project, the type of a service
    case_sensitive  Keystone distinguishes spellings, as it does for services
    """
    names = (scope, name) if case_sensitive else (keystone_name_key(scope), keystone_name_key(name))
    identity = "\x00".join((plane, kind, *names))
    return f"c5c3-claim-{hashlib.sha256(identity.encode()).hexdigest()[:40]}"


def fairness_key(order: OrderRef, *, is_assigned: bool) -> str:
    """Returns the key by which tenants take turns, in the watcher and in Temporal: `namespace` or `namespace@cluster`.

    Each key gets an equal share, so it contains no name that a tenant can choose freely. The orders of a cluster that
    no ControlPlane allows share one key. Temporal's limit is 64 bytes, and two long names must not share a key.
    """
    namespace = order.namespace if is_assigned else "(unassigned)"
    key = namespace + (f"@{order.cluster}" if order.cluster else "")
    return key if len(key.encode()) <= 64 else hashlib.sha256(key.encode()).hexdigest()
