"""Decides on the removal of users, and of the vhost.

The topology operator releases a child without deleting anything if the broker is scaled to zero or lacks its Secret.
So children are deleted only while the broker answers, and the broker's answers are the proof. A Permission outlasts its
User, because a permission in this vhost is what identifies a user as the order's. Such a user without a child is a
stray. It gets a User for a moment, whose deletion removes it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from workflows.api.child import Child
from workflows.api.kinds import BROKER_PERMISSION, BROKER_USER, BROKER_VHOST, SECRET
from workflows.children.removal import Removing, decide_removal
from workflows.rabbitmqvhost import topology
from workflows.rabbitmqvhost.bus import Answers
from workflows.rabbitmqvhost.topology import PASSWORD, PERMISSION, STRAY, TAG, USER, Topology, decide_child, state_of
from workflows.reconcile.decision import Act, Write, patch, write
from workflows.reconcile.observed import Seen, mention, reference_to


def decide_users(made: Topology, kept: Collection[int], answers: Answers, seen: Seen) -> Removing:
    """Removes all generations but the kept ones, and the strays. The broker has answered."""
    children = made.children
    users = children.generations(BROKER_USER, USER, seen)
    strays = children.generations(BROKER_USER, STRAY, seen)
    writes: list[Write] = []
    left: list[str] = []
    leaving = [user for number, user in users.items() if number not in kept]
    for number in sorted(answers.permitted - {*users, *strays, *kept}):
        secret = made.secret(number, STRAY)
        body = made.user(number, STRAY) if seen.of(secret) else secret
        writes += [] if seen.of(body) else [write(Act.CREATE, body, log="removing a stray vhost user generation")]
        left.append(f"user {made.user_name(number)!r} to be removed from the broker")
    for stray in strays.values():
        # The operator deletes a user only after it has declared it.
        if stray.deleting or (state := state_of(stray)).ready:
            leaving.append(stray)
        else:
            left.append(f"{mention(reference_to(stray))} to be declared: {state.message}")
    in_use = {*kept, *users, *strays, *answers.permitted}
    for kind, stem in ((BROKER_PERMISSION, PERMISSION), (SECRET, PASSWORD)):
        leaving += [child for number, child in children.generations(kind, stem, seen).items() if number not in in_use]
    unused = children.generations(SECRET, STRAY, seen).items()
    leaving += [secret for number, secret in unused if number not in strays and number not in answers.permitted]
    names = {child.metadata.name for child in leaving}
    # A stray's Secret has the name of its User.
    declared = (topology.USERS, topology.PERMISSIONS, *(() if strays else (topology.SECRETS,)))
    removing = decide_removal(declared, children.marks, children.plane, seen, lambda name: name not in names)
    return Removing(
        writes=(*writes, *removing.writes), left=(*left, *removing.left), linger=bool(left) or removing.linger
    )


def decide_vhost(made: Topology, answers: Answers | None, seen: Seen, *, drop: bool, served: bool) -> Removing:
    """Deletes the Vhost with the policy of this moment.

    answers  None if the plane or the RabbitmqCluster is gone
    drop     the order's policy is Delete
    served   the order has had the vhost. A retained one that it never got is left to the next order
    """
    live = made.children.own(BROKER_VHOST, "vhost", seen)
    exists = answers is not None and answers.tags is not None
    tagged = answers is not None and TAG in (answers.tags or ())
    if live is None:
        if drop and served and tagged and seen.of(made.vhost()) is None and BROKER_VHOST not in seen.unserved:
            left = f"vhost {made.vhost_name!r} to be removed from the broker"
            return Removing(writes=(write(Act.CREATE, made.new_vhost({}, "delete")),), left=(left,), linger=True)
        return Removing()
    if change := _change(live, drop=drop, needs_tag=exists and not tagged):
        return Removing(
            writes=(patch(reference_to(live), {"spec": change}),), left=("the vhost's policy to be written",)
        )
    state = decide_child(made.vhost(), made.children.marks, seen)
    # A child that the operator has not declared has no finalizer yet, and a tag has to reach the broker first.
    undeclared = not live.metadata.finalizers if drop else not (tagged or state.ready)
    if exists and undeclared and not live.deleting:
        return Removing(left=(f"{mention(made.vhost())} to be declared: {state.message}",), linger=True)
    removing = decide_removal((topology.VHOSTS,), made.children.marks, made.children.plane, seen)
    if drop and live.deleting and answers is not None and answers.protected:
        protected = (
            f"vhost {made.vhost_name!r} to be deleted: it is protected_from_deletion. Ask the broker's administrator to"
            " lift that, or set spec.deletionPolicy to Retain"
        )
        return Removing(left=(protected,))
    return removing


def _change(live: Child, *, drop: bool, needs_tag: bool) -> Mapping[str, object]:
    """A child that is being deleted can only be changed to retain, which releases it."""
    change: dict[str, object] = {}
    policy, tags = "delete" if drop else "retain", live.spec.get("tags") or []
    if live.spec.get("deletionPolicy", "delete") != policy and not (drop and live.deleting):
        change["deletionPolicy"] = policy
    if needs_tag and TAG not in tags and not (drop or live.deleting):
        change["tags"] = [*tags, TAG]
    return change
