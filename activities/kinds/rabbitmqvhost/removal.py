"""Decides on the removal of users, and of the vhost.

The topology operator releases a child without deleting anything if the broker is scaled to zero or lacks its Secret.
So children are deleted only while the broker answers, and the broker's answers are the proof. A Permission outlasts its
User, because a permission in this vhost is what identifies a user as the order's. Such a user without a child is a
stray. It gets a User for a moment, whose deletion removes it.

A retained vhost gets the owner tag first, so that only an order of the same cluster, namespace and name can reclaim it.
"""

from collections.abc import Collection

from activities.api.children.model import Child
from activities.api.children.naming import order_from_labels
from activities.api.children.removal import RemovalDecision, decide_removal
from activities.api.children.state import ChildState
from activities.api.kubernetes.kinds import BROKER_PERMISSION, BROKER_USER, BROKER_VHOST, RABBITMQ_VHOST, SECRET
from activities.api.steps.decision import Observed, Write, WriteOperation, mention, patch, reference_to, write
from activities.kinds.rabbitmqvhost.bus import BrokerCluster, BrokerReport
from activities.kinds.rabbitmqvhost.topology import (
    PASSWORD,
    PERMISSION,
    PERMISSIONS,
    SECRETS,
    STRAY,
    TAG,
    USER,
    USERS,
    VHOSTS,
    Topology,
    decide_child,
    state_of,
)


def belongs_to_another_order(topology: Topology, live: Child | None) -> bool:
    """True if another order with the same name and hash has this Vhost. Its users would be taken for strays."""
    if live is None or topology.children.marks.owns(live.metadata):
        return False
    return order_from_labels(RABBITMQ_VHOST.kind, live.metadata.labels) is not None


def decide_users(
    topology: Topology, kept_generations: Collection[int], report: BrokerReport, observed: Observed
) -> RemovalDecision:
    """Decides on removing all but `kept_generations`, and the order's users that have no child (strays).

    Call it only if the broker has answered.
    """
    children = topology.children
    users = children.generations(BROKER_USER, USER, observed)
    strays = children.generations(BROKER_USER, STRAY, observed)
    writes: list[Write] = []
    left: list[str] = []
    leaving = [user for generation, user in users.items() if generation not in kept_generations]

    for generation in sorted(report.permitted_users - {*users, *strays, *kept_generations}):
        writes += _create_for_stray(topology, generation, observed)
        left.append(f"user {topology.user_name(generation)!r} to be removed from the broker")
    for stray in strays.values():
        state = state_of(stray)
        if stray.deleting or state.ready:
            leaving.append(stray)
        else:
            # Wait, because the topology operator deletes a RabbitMQ user only after it has reconciled the User object.
            left.append(f"{mention(reference_to(stray))} to be reconciled: {state.message}")

    # Delete a Permission and a password Secret only after both their User object and the RabbitMQ user are gone.
    in_use = {*kept_generations, *users, *strays, *report.permitted_users}
    for kind, stem in ((BROKER_PERMISSION, PERMISSION), (SECRET, PASSWORD)):
        leaving += [
            child
            for generation, child in children.generations(kind, stem, observed).items()
            if generation not in in_use
        ]
    for generation, secret in children.generations(SECRET, STRAY, observed).items():
        if generation not in strays and generation not in report.permitted_users:
            leaving.append(secret)

    # Keep Secrets while temporary Users exist. Children are selected by name, and such a User has the same name as its
    # Secret.
    declared = (USERS, PERMISSIONS) if strays else (USERS, PERMISSIONS, SECRETS)
    names = {child.metadata.name for child in leaving}
    removal = decide_removal(declared, children.marks, children.plane, observed, lambda name: name not in names)
    return RemovalDecision(
        writes=(*writes, *removal.writes), remaining=(*left, *removal.remaining), linger=bool(left) or removal.linger
    )


def describe_open_connections(broker: BrokerCluster) -> tuple[str, ...]:
    """Returns what has to happen before deleted users count as disconnected. The text continues "Waiting for ...".

    RabbitMQ closes a deleted user's connections once, and skips the nodes that it cannot reach. Its list of connections
    is no proof, because it can keep the entries of such a user's closed connections forever.
    """
    if broker.lacks_replica:
        return (
            f"all replicas of {broker} to be ready, because an unreachable node keeps a deleted user's connections"
            " open",
        )
    return ()


def decide_lost_vhost(
    topology: Topology, report: BrokerReport, observed: Observed, *, was_provisioned: bool = False
) -> RemovalDecision | None:
    """Creates the Vhost again if it is lost, while a user or a child still shows that the vhost is the order's.

    Call it before those are removed. Afterwards, the vhost looks like one that an earlier order has retained.

    was_provisioned  the order's status names the vhost, and the order has a child
    """
    is_own = bool(report.permitted_users) or (was_provisioned and TAG in (report.tags or ()))
    if report.is_foreign or report.is_withheld or not is_own:
        return None
    if observed.get(topology.vhost()) is not None or BROKER_VHOST in observed.missing_crds:
        return None
    left = f"the Vhost object for vhost {topology.vhost_name!r} to be recreated"
    return RemovalDecision(
        writes=(write(WriteOperation.CREATE, topology.new_vhost({})),), remaining=(left,), linger=True
    )


def _create_for_stray(topology: Topology, generation: int, observed: Observed) -> list[Write]:
    """Creates the Secret, and then the User, whose deletion removes a stray from the broker."""
    for body in (topology.secret(generation, STRAY), topology.user(generation, STRAY)):
        if observed.get(body) is None:
            return [write(WriteOperation.CREATE, body, log="removing a stray vhost user generation")]
    return []


def decide_vhost(
    topology: Topology, report: BrokerReport | None, observed: Observed, *, drop: bool, was_provisioned: bool
) -> RemovalDecision:
    """Gives the child (the Vhost) the order's deletion policy and deletes it, which drops or retains the vhost.

    report           what the broker has reported; None if the plane or the RabbitmqCluster is gone
    drop             the order's policy is Delete
    was_provisioned  this order has used the vhost. If not, a vhost of that name was retained by an earlier order
    """
    children = topology.children
    live = children.find_owned(BROKER_VHOST, "vhost", observed)
    # If the broker no longer exists, treat it as having no vhost.
    broker = report or BrokerReport()
    in_broker = broker.tags is not None
    tagged = not topology.missing_tags(broker.tags or ())

    if broker.is_foreign:
        return _leave_foreign_vhost(topology, live, observed)

    if live is None:
        # The Vhost object was deleted manually, but the vhost is still in RabbitMQ. Recreate the object, because only
        # the topology operator deletes or tags a vhost. The common tag proves that an order created it.
        is_own = was_provisioned and TAG in (broker.tags or ()) and not broker.is_withheld
        if is_own and (drop or not tagged):
            return _recreate(topology, observed, drop=drop)
        return RemovalDecision()

    # Write the deletion policy before deleting the Vhost, because the topology operator reads it at deletion.
    change = _spec_to_drop(live) if drop else _spec_to_retain(topology, live, needs_tags=in_broker and not tagged)
    if change:
        update = patch(reference_to(live), {"spec": change})
        return RemovalDecision(writes=(update,), remaining=("the vhost's deletion policy to be applied",))

    # Wait until the topology operator has reconciled the Vhost. Otherwise, the deletion policy would have no effect.
    state = decide_child(topology.vhost(), children.marks, observed)
    if in_broker and not live.deleting and not _may_delete(live, state, drop=drop, tagged=tagged):
        return RemovalDecision(
            remaining=(f"{mention(topology.vhost())} to be reconciled: {state.message}",), linger=True
        )

    # Explain the wait, because RabbitMQ does not delete a protected vhost and the topology operator does not report
    # that.
    if drop and live.deleting and broker.is_protected:
        protected = (
            f"vhost {topology.vhost_name!r} to be deleted: it is protected_from_deletion. Ask the RabbitMQ"
            " administrator to remove that protection, or set spec.deletionPolicy to Retain"
        )
        return RemovalDecision(remaining=(protected,))

    return decide_removal((VHOSTS,), children.marks, children.plane, observed)


def decide_tags(topology: Topology, observed: Observed) -> RemovalDecision:
    """Adds the missing tags to the Vhost without the broker's answers, and lingers until they are declared."""
    live = topology.children.find_owned(BROKER_VHOST, "vhost", observed)
    if live is None or live.deleting:
        return RemovalDecision()
    if change := _spec_to_retain(topology, live, needs_tags=True):
        return RemovalDecision(writes=(patch(reference_to(live), {"spec": change}),))
    return RemovalDecision(linger=not state_of(live).ready)


def _leave_foreign_vhost(topology: Topology, live: Child | None, observed: Observed) -> RemovalDecision:
    """Removes the order's own Vhost object, if it has one, so that another order's vhost stays in the broker."""
    if live is not None and _policy_of(live) != "retain":
        update = patch(reference_to(live), {"spec": {"deletionPolicy": "retain"}})
        return RemovalDecision(writes=(update,), remaining=("the vhost's deletion policy to be applied",))
    return decide_removal((VHOSTS,), topology.children.marks, topology.children.plane, observed)


def _recreate(topology: Topology, observed: Observed, *, drop: bool) -> RemovalDecision:
    """Creates the Vhost with its tags and the order's policy. A later decision deletes it again."""
    name_is_taken = observed.get(topology.vhost()) is not None
    if name_is_taken or BROKER_VHOST in observed.missing_crds:
        # Leave the vhost in RabbitMQ: the Vhost cannot be recreated, because its name is taken or its CRD is missing.
        return RemovalDecision()
    left = f"vhost {topology.vhost_name!r} to be {'removed from' if drop else 'tagged in'} the broker"
    vhost = topology.new_vhost({}, "delete" if drop else "retain")
    return RemovalDecision(writes=(write(WriteOperation.CREATE, vhost),), remaining=(left,), linger=True)


def _may_delete(live: Child, state: ChildState, *, drop: bool, tagged: bool) -> bool:
    """True if the operator has done what has to precede the deletion of the Vhost."""
    if drop:
        # Wait for the topology operator's finalizer. Without it, the vhost would stay in RabbitMQ.
        return bool(live.metadata.finalizers)
    # Wait until the tags have reached RabbitMQ, because they determine which order can reclaim the vhost.
    return tagged or state.ready


def _spec_to_drop(live: Child) -> dict[str, object]:
    """Returns the fields to change so that deleting the Vhost deletes the vhost."""
    if live.deleting or _policy_of(live) == "delete":
        # Leave the policy unchanged. A terminating Vhost is only ever switched to `retain`, which unblocks its
        # deletion.
        return {}
    return {"deletionPolicy": "delete"}


def _spec_to_retain(topology: Topology, live: Child, *, needs_tags: bool) -> dict[str, object]:
    """Returns the fields to change so that the vhost stays in the broker, tagged for the next order of this name."""
    change: dict[str, object] = {}
    if _policy_of(live) != "retain":
        change["deletionPolicy"] = "retain"
    tags = live.spec.get("tags") or []
    # A Vhost from CobaltCore has no tags, and one from an earlier release has no owner tag.
    missing = topology.missing_tags(tags)
    if needs_tags and missing and not live.deleting:
        change["tags"] = [*tags, *missing]
    return change


def _policy_of(vhost: Child) -> object:
    return vhost.spec.get("deletionPolicy", "delete")
