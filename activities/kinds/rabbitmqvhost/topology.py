"""The children of a RabbitMQVhost, and what the Messaging Topology Operator reports on them.

The operator overwrites whatever has a child's name in the broker. So the names contain the order's hash, and no field
chooses them. Its webhooks refuse every write while it is down, so a child is written only if it differs.

Two orders can have the same hash, so a name in the broker does not identify its owner. The vhost's owner tag does.
"""

import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from activities.api.children.manifests import ChildManifests, parse_generation
from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.removal import ChildDeclaration, RetryingControllerPolicy
from activities.api.children.state import ChildState, Phase, decide_against_manifest
from activities.api.kubernetes.kinds import BROKER_PERMISSION, BROKER_USER, BROKER_VHOST, SECRET, Kind
from activities.api.kubernetes.meta import find_condition
from activities.api.orders.identity import OrderRef
from activities.api.steps.decision import Body, Observed, WriteOperation, mention, reference_to, write
from activities.delivery.secret import marks_with_delivered_secret

_OPERATOR = RetryingControllerPolicy("the topology operator", outlasts_plane=True)
VHOSTS = ChildDeclaration(BROKER_VHOST, controller=_OPERATOR, optional=True)
USERS = ChildDeclaration(BROKER_USER, controller=_OPERATOR, optional=True)
PERMISSIONS = ChildDeclaration(BROKER_PERMISSION, controller=_OPERATOR, optional=True)
SECRETS = ChildDeclaration(SECRET)
KINDS = (BROKER_VHOST, BROKER_USER, BROKER_PERMISSION)

# The name of a generation's child ends in one of these stems and the generation's number.
USER = "user-v"
PASSWORD = "password-v"  # noqa: S105
PERMISSION = "permission-v"
STRAY = "stray-v"
"""The stem of a temporary User and its Secret. Deleting that User removes a user that had lost its child."""

TAG = "c5c3-orders"
"""Tag of a vhost that an order has made. It stays with a retained vhost."""
_OWNER_TAG = "c5c3-orders-owner-"
"""The start of the tag that identifies a vhost's order. Vhosts from CobaltCore and up to 0.7.0 have no such tag."""

RETAINED_VHOST = "c5c3.io/retained-vhost"
"""Label of the Lease that records a retained vhost."""

RIGHTS = {"configure": ".*", "write": ".*", "read": ".*"}

MADE_FOR = "c5c3.io/order-uid"
"""Annotation of a User: the uid of the order that has created it. After a restore, the order has another uid."""

_REFUSAL = re.compile(r"(?:Error|status code) 4(?!01)[0-9]{2}\b(?!.*vhost_or_user_not_found)")
"""Matches a 4xx answer of the broker that a retry cannot change. A 401 and a missing vhost or user can pass."""

_VHOST_NAME = "(?P<vhost>[a-z0-9][a-z0-9.-]*-[0-9a-f]{8})"
_GENERATION = "(?P<generation>[1-9][0-9]{0,252})"


class IssuedUser(NamedTuple):
    """One generation of a vhost's user. It maps names back to their vhost, for callers that have no order."""

    vhost: str
    generation: int

    @property
    def name(self) -> str:
        return f"{self.vhost}-v{self.generation}"

    @staticmethod
    def parse(name: str) -> IssuedUser | None:
        """Parses the name of a user in the broker. Returns None if no order issues such a name."""
        match = re.fullmatch(f"{_VHOST_NAME}-v{_GENERATION}", name)
        return IssuedUser(match["vhost"], int(match["generation"])) if match else None

    @staticmethod
    def from_child(child: Child) -> IssuedUser | None:
        """Returns the user that a User object declares, or None if the object is not named like an order's child."""
        match = re.fullmatch(f"{_VHOST_NAME}-vhost-(?:{USER}|{STRAY}){_GENERATION}", child.metadata.name)
        return IssuedUser(match["vhost"], int(match["generation"])) if match else None


def marks(order: OrderRef, uid: str) -> OwnershipMarks:
    return marks_with_delivered_secret("vhost", order, uid)


@dataclass(frozen=True)
class Topology:
    """Builds the names and manifests of one order's vhost, users and permissions. `cluster` names their broker."""

    children: ChildManifests
    cluster: str
    order: OrderRef

    @property
    def vhost_name(self) -> str:
        return self.children.marks.prefix.removesuffix("-vhost-")

    @property
    def owner_tag(self) -> str:
        """Returns the tag with the full hash that the vhost's name abbreviates. A cluster's rename changes neither."""
        identity = f"{self.order.labelled_cluster}/{self.order.namespace}/{self.order.name}"
        return _OWNER_TAG + hashlib.sha256(identity.encode()).hexdigest()

    def missing_tags(self, tags: Collection[str]) -> list[str]:
        """Returns the tags of the order's vhost that are not among `tags`."""
        return [tag for tag in (TAG, self.owner_tag) if tag not in tags]

    def user_name(self, generation: int) -> str:
        return IssuedUser(self.vhost_name, generation).name

    def generation_of(self, user_name: str) -> int:
        """Returns the generation of the broker's user with this name, or 0 if the order never uses that name."""
        generation = parse_generation(user_name.rpartition("-v")[2])
        return generation if user_name == self.user_name(generation) else 0

    def vhost(self, **spec: object) -> dict[str, Any]:
        return self._child(BROKER_VHOST, "vhost", {"name": self.vhost_name, **spec})

    def new_vhost(self, limits: Mapping[str, int], policy: str = "retain") -> dict[str, Any]:
        """Returns the manifest for creating the Vhost.

        Its policy is `retain` until the order's teardown, so that deleting the Vhost by hand loses no messages.
        """
        spec: dict[str, object] = {"deletionPolicy": policy, "tags": [TAG, self.owner_tag]}
        if limits:
            spec["limits"] = dict(limits)
        return self.vhost(**spec)

    def secret(self, generation: int, stem: str = PASSWORD) -> dict[str, Any]:
        """Returns a generation's Secret. It is immutable, because the operator would apply an edited password."""
        body = self.children.child(SECRET, f"{stem}{generation}")
        body["metadata"]["labels"]["rabbitmq.com/topology-operator"] = "true"
        return {**body, "immutable": True}

    def user(self, generation: int, stem: str = USER) -> dict[str, Any]:
        secret_stem = PASSWORD if stem == USER else stem
        secret = self.children.name(f"{secret_stem}{generation}")
        return self._child(BROKER_USER, f"{stem}{generation}", {"importCredentialsSecret": {"name": secret}})

    def permission(self, generation: int) -> dict[str, Any]:
        spec = {"vhost": self.vhost_name, "user": self.user_name(generation), "permissions": dict(RIGHTS)}
        return self._child(BROKER_PERMISSION, f"{PERMISSION}{generation}", spec)

    def _child(self, kind: Kind, suffix: str, spec: Body) -> dict[str, Any]:
        return {
            **self.children.child(kind, suffix),
            "spec": {**spec, "rabbitmqClusterReference": {"name": self.cluster}},
        }


def owner_tags(tags: Collection[str]) -> set[str]:
    return {tag for tag in tags if tag.startswith(_OWNER_TAG)}


def cluster_of(child: Child) -> str:
    """Returns the name of the RabbitmqCluster that this child refers to."""
    return str((child.spec.get("rabbitmqClusterReference") or {}).get("name", ""))


def vhost_of(child: Child) -> str:
    """Returns the vhost that a Vhost object declares. It is empty if the object is not named like an order's child."""
    match = re.fullmatch(f"{_VHOST_NAME}-vhost-vhost", child.metadata.name)
    return match["vhost"] if match else ""


def decide_child(
    desired: Body, marks: OwnershipMarks, observed: Observed, create_manifest: Body | None = None
) -> ChildState:
    """Checks that a child exists as declared, and that the operator has declared it in the broker.

    create_manifest  the manifest for creating a missing child, if it has fields that an existing one need not have
    """
    state = decide_against_manifest(desired, marks, observed)
    if state.child is None and state.writes:
        return replace(state, writes=(write(WriteOperation.CREATE, create_manifest or desired),))
    if state.ready and state.child is not None:
        return state_of(state.child)
    return state


def state_of(child: Child) -> ChildState:
    """Reads the operator's report on a child. READY means only that its last request to the broker has succeeded."""
    named = mention(reference_to(child))
    ready = find_condition(child.status.conditions, "Ready")
    is_outdated = child.status.observed_generation != child.metadata.generation
    if ready is None or (ready.status == "True" and is_outdated):
        message = f"The topology operator has not reconciled {named} yet."
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    if ready.status == "True":
        return ChildState(phase=Phase.READY, child=child)
    # The topology operator uses one reason for both outages and rejected requests, so tell them apart by the message.
    phase = Phase.FAILED if _REFUSAL.search(ready.message) else Phase.WAITING
    return ChildState(
        phase=phase, message=f"The topology operator failed to reconcile {named}: {ready.message}", child=child
    )
