"""Gets an answer from Keystone through K-ORC's imports.

K-ORC takes a failed list for an empty one. Only an import by id reports its error. So an import by id shows that
Keystone answers, and a search that finds nothing counts only if such an import succeeds right after it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import Kind
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc
from workflows.keystone.child import decide_spec
from workflows.reconcile.decision import Act, Write, write
from workflows.reconcile.observed import Body, Seen
from workflows.reconcile.ownership import Marks

TRUST = timedelta(seconds=30)
"""How long an import's result permits a write."""

LONGEST_ID = 36
"""The longest id that K-ORC can import. LDAP users have longer ids."""

PROBE = "-probe"
SEARCH = "-search-probe"
ANSWER = "-answer-probe"


def helper(kind: Kind, name: str, namespace: str, marks: Marks) -> dict[str, Any]:
    """A manifest without a spec."""
    return {"kind": kind, "metadata": {"name": name, "namespace": namespace, "labels": marks.labels}}


def importing(body: Body, login: Body, what: Body) -> dict[str, Any]:
    return {**body, "spec": {"cloudCredentialsRef": login, "managementPolicy": "unmanaged", "import": what}}


def decide_answer(probe: Body, message: str, marks: Marks, seen: Seen) -> ChildState:
    """READY, with the probe as its child, once this import by id has a recent result. An older one is repeated."""
    found = decide_spec(probe, marks, seen)
    if not found.ready or found.child is None:
        return replace(found, message=f"{message}: {found.message}", child=None)
    if not _answered(found.child):
        message = f"{message} ({korc.quoted(found.child)})"
        return ChildState(phase=Phase.WAITING, message=message, child=found.child)
    if seen.now - (korc.latched_since(found.child) or seen.now) > TRUST:
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, probe),))
    return found


def decide_absent(searches: Sequence[Body], answer: Body, message: str, seen: Seen, *, empty: bool) -> ChildState:
    """READY once the searches have found nothing, and the import by id that follows them has succeeded.

    empty  each search has reported that it finds nothing
    """
    searched, answered = [seen.of(search) for search in searches], seen.of(answer)
    if any(each is None or each.deleting for each in searched):
        # The next searches begin once Keystone answers again, and need an import that follows them.
        if answered is not None:
            over = _answered(answered) and not answered.deleting
            return waiting(message, answered, *([write(Act.DELETE, answer)] if over else []))
        return waiting(message, searched[0], *(write(Act.CREATE, each) for each in searches if not seen.of(each)))
    if not empty:
        return waiting(message, searched[0])
    if answered is None:
        return waiting(message, None, write(Act.CREATE, answer))
    if _answered_at_once(answered):
        return ChildState(phase=Phase.READY)
    failed = _answered(answered) or korc.retries(answered)
    return waiting(message, answered, *(write(Act.DELETE, search) for search in searches if failed))


def waiting(message: str, child: Child | None, *do: Write) -> ChildState:
    """A wait, with K-ORC's latest message on the child."""
    words = f"{message} ({korc.quoted(child)})" if child else message
    return ChildState(phase=Phase.WAITING, message=words, do=do)


def _answered(probe: Child) -> bool:
    """An id alone counts, because K-ORC cannot report a resource whose description is longer than its CRD allows."""
    return korc.idle(probe) or (bool(probe.status.id) and not probe.status.conditions)


def _answered_at_once(probe: Child) -> bool:
    """A late answer may follow an outage in which the search has failed."""
    made, at = probe.metadata.creation_timestamp, korc.latched_since(probe)
    return _answered(probe) and not probe.deleting and (made is None or at is None or at - made <= TRUST)
