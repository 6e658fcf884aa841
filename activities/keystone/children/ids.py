"""Records Keystone's ids in annotations, because a backup usually lacks the status in which K-ORC keeps them.

`c5c3-orders after-restore` puts them back into that status. Each record is a patch of the metadata alone, which does
not wake K-ORC.

K-ORC 3 also drops an id after any 404, even a gateway's. Once Keystone is back, it would search by the spec, and create
a second resource if the first has not got its new name or URL yet. So the order puts the id back, with the terminal
error that 2.6 reports after a 404. K-ORC then waits until an import has found the resource.
"""

import re
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from activities.api.children.model import Child
from activities.api.children.state import ChildState, waiting_for_write
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_SERVICE, KORC_USER
from activities.api.steps.decision import WriteOperation, annotate, mention, patch, reference_to
from activities.api.text.times import rfc3339
from activities.keystone import korc
from activities.keystone.children import adoption

GRANT_IDS = "c5c3.io/grant"
"""Annotation with a `Grant` as text. It is on the grant's Lease, or for a KeystoneService on the RoleAssignment."""

_GRANT = re.compile(r"role (\S+) of (.+) on project (\S+)")


class Grant(NamedTuple):
    """The Keystone ids of a role, of the user or group that has it, and of the project."""

    role: str
    actor: str
    project: str
    to_group: bool = False

    def __str__(self) -> str:
        return f"role {self.role} of {self.actor} on project {self.project}"


def reported_grant(assignment: Child) -> Grant | None:
    """Returns the grant in the status of a RoleAssignment. K-ORC empties that after a failed attempt."""
    ids = assignment.status.resource
    actor = ids.get("userID") or ids.get("groupID")
    if not (ids.get("roleID") and actor and ids.get("projectID")):
        return None
    return Grant(ids["roleID"], actor, ids["projectID"], to_group=bool(ids.get("groupID")))


def recorded_grant(annotated_child: Child, *, to_group: bool) -> Grant | None:
    """Returns the grant in the annotation of a Lease or a RoleAssignment, or None."""
    match = _GRANT.fullmatch(annotated_child.metadata.annotations.get(GRANT_IDS, ""))
    return Grant(match[1], match[2], match[3], to_group) if match else None


def recorded_id(child: Child) -> str:
    return child.metadata.annotations.get(adoption.KEYSTONE_ID, "")


def known_id(child: Child) -> str:
    """Returns the id of the child's resource. Empty if K-ORC reports another one than its order has recorded."""
    ids = {child.status.id, recorded_id(child)} - {""}
    return ids.pop() if len(ids) == 1 else ""


def command_to_record(child: Child, id_: str) -> str:
    """Returns the command with which a person records the child's id."""
    meta = child.metadata
    named = f"{child.kind.plural}.{child.kind.group} {meta.name}"
    return f"kubectl -n {meta.namespace} annotate --overwrite {named} {adoption.KEYSTONE_ID}={id_}"


def check_dropped_id(child: Child, now: datetime) -> ChildState | None:
    """Restores the id and stops K-ORC, if K-ORC has dropped the id and cannot search yet. Otherwise returns None."""
    if child.status.id or not recorded_id(child) or child.deleting or not korc.is_retrying(child):
        return None
    stopped = {
        "status": "False",
        "reason": korc.UNRECOVERABLE,
        "message": f"{korc.VANISHED}, or Keystone is unavailable",
        "observedGeneration": child.metadata.generation,
        "lastTransitionTime": rfc3339(now),
    }
    status = {
        "id": recorded_id(child),
        "conditions": [{"type": each, **stopped} for each in ("Available", "Progressing")],
    }
    body = {"metadata": {"resourceVersion": child.metadata.resource_version}, "status": status}
    restoring = patch(
        reference_to(child), body, operation=WriteOperation.UNLATCH, log="restored the ID that K-ORC lost"
    )
    message = f"K-ORC has lost the ID of {mention(reference_to(child))}. {korc.quote_latest_message(child)}"
    return waiting_for_write(child, message, restoring)


def is_replaced_project(child: Child) -> bool:
    """True if K-ORC reports another project for the child than the recorded one."""
    if child.kind != KORC_PROJECT or not child.status.id:
        return False
    return recorded_id(child) not in ("", child.status.id)


def has_interim_name(child: Child) -> bool:
    return child.kind in (KORC_USER, KORC_SERVICE) and adoption.declares_temporary_name(child)


def with_id_recorded(state: ChildState, child: Child) -> ChildState:
    """Adds the write that records the id of a managed child. The caller has checked that the resource is its own."""
    # Skip a child that still has its temporary name, because the write that renames it also records the ID.
    if not child.status.id or has_interim_name(child):
        return state
    return _with_annotation(state, child, adoption.KEYSTONE_ID, child.status.id)


def with_grant_recorded(state: ChildState) -> ChildState:
    """Adds the write that records the grant of a ready RoleAssignment."""
    if not state.ready or state.child is None:
        return state
    grant = reported_grant(state.child)
    return _with_annotation(state, state.child, GRANT_IDS, str(grant)) if grant else state


def _with_annotation(state: ChildState, child: Child, annotation: str, value: str) -> ChildState:
    if state.writes:
        # Leave the annotation to the next decision, because the pending writes may replace or delete the child.
        return state
    if child.metadata.annotations.get(annotation) == value:
        return state
    return replace(state, writes=(annotate(reference_to(child), annotation, value),))
