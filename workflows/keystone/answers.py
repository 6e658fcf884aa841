"""Gets an answer from Keystone through K-ORC's imports.

K-ORC takes a failed list for an empty one, and any 404 for a missing resource, although a gateway without a route sends
one too. So only an import that resolves shows that Keystone answers. A **proof** is such an import of a resource that
always exists: the recorded role on a served plane, otherwise the plane's domain.

A deletion follows a proof. A search that finds nothing counts only if a proof resolves right after it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KORC_DOMAIN, KORC_ROLE, Kind
from workflows.children.removal import SWEPT_WITH
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc
from workflows.keystone.child import decide_spec, switch_login
from workflows.reconcile.decision import Act, Write, write
from workflows.reconcile.observed import Body, Seen, reference_to
from workflows.reconcile.ownership import Marks

TRUST = timedelta(seconds=30)
"""How long an import's result permits a write."""
_RETRY = timedelta(seconds=10)
"""The age at which an import is repeated if K-ORC has given it up."""

LONGEST_ID = 36
"""The longest id that K-ORC can import. LDAP users have longer ids."""

PROBE = "-probe"
SEARCH = "-search-probe"
ANSWER = "-answer-probe"
"""Suffix of the proof that follows a search."""
BEFORE = "-before-probe"
"""Suffix of the proof that precedes a deletion."""


def helper(kind: Kind, name: str, namespace: str, marks: Marks) -> dict[str, Any]:
    """Returns the manifest, without a spec, of a temporary child such as a probe or a proof."""
    return {"kind": kind, "metadata": {"name": name, "namespace": namespace, "labels": marks.labels}}


def importing(body: Body, login: Body, what: Body) -> dict[str, Any]:
    """Returns `body` with the spec of an import. `what` is `{"id": ...}` or `{"filter": ...}`.

    `login` is the `cloudCredentialsRef` with which K-ORC looks the resource up.
    """
    return {**body, "spec": {"cloudCredentialsRef": login, "managementPolicy": "unmanaged", "import": what}}


def proof_kind(plane: ControlPlane) -> Kind:
    return KORC_ROLE if plane.keystone_id else KORC_DOMAIN


def proof(name: str, serves: Kind, marks: Marks, plane: ControlPlane, login: Body) -> dict[str, Any]:
    """Returns the manifest of a proof: an import of a resource that always exists, which K-ORC reads with `login`.

    serves  the kind of the children that the proof is made for. A removal of that kind removes the proof too
    """
    body = helper(proof_kind(plane), name, plane.namespace, marks)
    body["metadata"]["annotations"] = {SWEPT_WITH: serves.kind}
    what = {"id": plane.keystone_id} if plane.keystone_id else {"filter": {"name": plane.admin_domain}}
    return importing(body, login, what)


def decide_answer(probe: Body, message: str, marks: Marks, seen: Seen) -> ChildState:
    """Creates the import `probe`, and returns READY once it has found its resource.

    A result that is older than `TRUST` does not count, so the import is then deleted and created again. `message`
    begins the message of every state that is not READY.
    """
    state = decide_spec(probe, marks, seen)
    if not state.ready or state.child is None:
        return replace(state, message=f"{message}: {state.message}", child=None)
    live = state.child
    drop = (write(Act.DELETE, probe),)
    if not _resolved(live):
        writes = drop if is_given_up(live, seen.now) else ()
        return ChildState(phase=Phase.WAITING, message=f"{message} ({korc.quoted(live)})", child=live, writes=writes)
    if seen.now - (_resolved_at(live) or seen.now) > TRUST:
        return ChildState(phase=Phase.WAITING, message=message, writes=drop)
    return state


def decide_absent(searches: Sequence[Body], answer: Body, message: str, seen: Seen, *, empty: bool) -> ChildState:
    """Proves that a resource is missing. Returns READY once the searches are empty and Keystone is shown to answer.

    It creates the imports `searches` first, and the proof `answer` once they have reported. If the proof fails or is
    late, the searches are repeated.

    empty  the caller has read the searches, and none has found the resource or is still running
    """
    for body in (*searches, answer):
        live = seen.of(body)
        if live is None:
            continue
        if switch := switch_login(live, body["spec"]["cloudCredentialsRef"]):
            # The plane's login has changed. With the old one, K-ORC could neither resolve nor release the import.
            return waiting(message, live, *switch)
    searched = [live for live in map(seen.of, searches) if live is not None and not live.deleting]
    answered = seen.of(answer)
    if len(searched) < len(searches):
        return _search_again(searches, answer, message, seen)
    if not empty:
        # A search on which K-ORC has stopped would never report, so it is deleted and then created again.
        given_up = [live for live in searched if not _resolved(live) and is_given_up(live, seen.now)]
        return waiting(message, searched[0], *(write(Act.DELETE, reference_to(live)) for live in given_up))
    if answered is None:
        return waiting(message, None, write(Act.CREATE, answer))
    if _resolved_at_once(answered) and not answered.deleting:
        return ChildState(phase=Phase.READY)
    if not (answered.status.id or answered.status.conditions):
        return waiting(message, answered)  # K-ORC has not tried the proof yet
    # The proof has failed or was late, so the searches may have failed too.
    return waiting(message, answered, *(write(Act.DELETE, search) for search in searches))


def waiting(message: str, child: Child | None, *writes: Write) -> ChildState:
    """Returns a waiting state whose message quotes what K-ORC last reported on the child."""
    if child is not None:
        message = f"{message} ({korc.quoted(child)})"
    return ChildState(phase=Phase.WAITING, message=message, writes=writes)


def is_given_up(probe: Child, now: datetime) -> bool:
    """True if K-ORC has stopped retrying the import, as after a 404, and the import is old enough to be repeated."""
    return korc.terminal_error(probe) is not None and now - (probe.metadata.creation_timestamp or now) >= _RETRY


def _search_again(searches: Sequence[Body], answer: Body, message: str, seen: Seen) -> ChildState:
    """Creates those of `searches` that do not exist.

    If the proof `answer` is left from an earlier round, it is deleted first, because only a proof that is newer than
    the searches counts.
    """
    former = seen.of(answer)
    if former is None:
        missing = [search for search in searches if seen.of(search) is None]
        return waiting(message, seen.of(searches[0]), *(write(Act.CREATE, search) for search in missing))
    outdated = former.spec.get("import") != answer["spec"]["import"]
    is_over = _resolved(former) or is_given_up(former, seen.now) or outdated
    # A proof that is still running is left to finish, so that an outage does not repeat the searches in a loop.
    if is_over and not former.deleting:
        return waiting(message, former, write(Act.DELETE, answer))
    return waiting(message, former)


def _resolved(probe: Child) -> bool:
    """True if the import has found its resource.

    The id is enough, because K-ORC reports nothing else if the resource's description is longer than its CRD allows.
    """
    return bool(probe.status.id) and korc.terminal_error(probe) is None


def _resolved_at(probe: Child) -> datetime | None:
    """Returns when the import found its resource. If K-ORC has reported only the id, returns when it was created."""
    return korc.reported_at(probe) if korc.up_to_date(probe) else probe.metadata.creation_timestamp


def _resolved_at_once(probe: Child) -> bool:
    """True if the proof has found its resource within `TRUST` of its creation.

    A later success does not count, because Keystone may have been down during the search before it.
    """
    if not _resolved(probe):
        return False
    if not korc.up_to_date(probe):
        return not probe.status.conditions  # they would be those of a failed attempt
    created_at = probe.metadata.creation_timestamp
    resolved_at = _resolved_at(probe)
    if created_at is None or resolved_at is None:
        return True
    return resolved_at - created_at <= TRUST
