"""Keeps KeystoneServices compatible with the ExternalSecrets and the passwords of earlier releases.

Those releases did not copy the order's labels and annotations to the ExternalSecret. Adding them makes External Secrets
fetch from OpenBao, and an upgrade must not cause a fetch for every order at once. So they are *deferred*: the
ExternalSecret gets them with its next write, or once the order's labels or annotations are edited.
"""

from activities.api.kubernetes.kinds import SECRET
from activities.api.orders.inherited import InheritedMetadata
from activities.api.steps.decision import Body, Observed
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.kinds.keystoneservice import delivery
from activities.kinds.keystoneservice.manifests import ServiceOrder

DEFERRED = "c5c3.io/deferred-metadata"
"""Annotation of the source Secret: the digest of the order's labels and annotations at the time of the upgrade."""


def is_metadata_deferred(order: ServiceOrder, observed: Observed) -> bool:
    """True if the ExternalSecret may still go without the order's labels and annotations.

    That is so if an earlier release has created the delivery, and the order's labels and annotations are unchanged
    since.
    """
    if order.explicit_metadata.labels or order.explicit_metadata.annotations:
        # Earlier releases had no `spec.secret` labels or annotations, so the order has been edited since the upgrade.
        return False
    source = observed.get(delivery.source_secret(order))
    digest = order.inherited.digest
    if source is None or not digest:
        return False
    # `blockOwnerDeletion` identifies a Secret from an earlier release. The write that clears it adds the `DEFERRED`
    # annotation instead.
    if any(owner.get("controller") and owner.get("blockOwnerDeletion") for owner in source.metadata.owner_references):
        return True
    return source.metadata.annotations.get(DEFERRED) == digest


def with_deferral_recorded(source: Body, order: ServiceOrder, observed: Observed) -> Body:
    """Adds the `DEFERRED` annotation to the source Secret's manifest while `is_metadata_deferred` is True."""
    if not is_metadata_deferred(order, observed):
        return source
    return InheritedMetadata(annotations={DEFERRED: order.inherited.digest}).onto(source)


def has_always_delivered_credentials(order: ServiceOrder, observed: Observed) -> bool:
    """True if an account that delivers application credentials has never delivered a password.

    Earlier releases did not record that. It is certain only for an order that was never edited, and whose consumer
    Secret is newer than K-ORC's login. An older one may have had the password from an earlier order of the same name.
    """
    consumer = observed.get(delivery.consumer_secret_reference(order.ref))
    login = order.children.find_owned(SECRET, LOGIN, observed)
    if order.generation != 1 or consumer is None or login is None:
        return False
    delivering_since, login_since = consumer.metadata.creation_timestamp, login.metadata.creation_timestamp
    return delivering_since is not None and login_since is not None and login_since <= delivering_since
