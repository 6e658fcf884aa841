"""The probe: a K-ORC import that asks Keystone whether a resource with a name, or with an id, exists."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from workflows.api.child import Child
from workflows.children.state import ChildState, Phase, as_declared
from workflows.keystone import adoption, korc
from workflows.keystone.child import (
    switch_login,
)
from workflows.reconcile.decision import Act, write
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.ownership import Marks, refusal

PROBE_TRUST = timedelta(minutes=2)
"""The age at which a resolved probe is repeated. An import does not detect that its resource was deleted."""


@dataclass(frozen=True, kw_only=True)
class Wording:
    """The parts of the messages about a resource.

    named     the resource: `project 'billing'`
    where     the scope in which the name is unique: `domain 'Default'`
    remedy    a sentence on how to resolve a collision
    recreate  a sentence on how to recreate a resource that was deleted in Keystone
    """

    named: str
    where: str
    remedy: str = ""
    recreate: str = ""

    @property
    def subject(self) -> str:
        """`named` at the start of a sentence."""
        return self.named[0].upper() + self.named[1:]


@dataclass(frozen=True, kw_only=True)
class Probed:
    """A managed child, the import that probes for its resource, and the Lease that claims its name.

    folded_claim  the Lease by which earlier releases claimed all spellings, if Keystone distinguishes them
    adopt         the order may adopt an existing resource, so there is no probe
    same          with `adopt`: True if a Keystone name and resource fields identify the wanted resource
    blind         an available resource counts regardless of the observed generation
    exact         a write requires the version that was read, to preserve concurrent changes
    """

    child: Body
    probe: Body
    claim: str
    marks: Marks
    wording: Wording
    folded_claim: str = ""
    adopt: bool = False
    same: Callable[[str, dict[str, Any]], bool] = lambda _name, _resource: False
    blind: bool = False
    exact: bool = False


def check_name(
    probed: Probed, child: Child, seen: Seen, absent: ChildState, after: datetime | None = None
) -> ChildState:
    """Probes for the name. Returns `absent` if no resource has it, or only the order's own.

    after  the probe must be newer than this time, as well as newer than the child's latched error
    """
    answer = probe_result(probed, child, seen)
    if isinstance(answer, ChildState):
        return answer
    since = max(filter(None, (korc.latched_since(child), after)), default=None)
    made = answer.metadata.creation_timestamp
    if since is not None and made is not None and made < since:
        message = f"The probe for {probed.wording.named} is older than the last error of {mention(probed.child)}."
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(Act.DELETE, probed.probe),))
    known = adoption.known_id(child, seen.ids)
    if korc.read_probe(answer) is korc.Probe.ABSENT or (known and answer.status.id == known):
        return absent
    return collision(probed, answer, seen)


def probe_result(probed: Probed, child: Child, seen: Seen) -> Child | ChildState:
    """The probe once it has a result. Until then, the waiting state with its writes."""
    probe = seen.of(probed.probe)
    if probe is not None and not probed.marks.own(probe.metadata):
        return ChildState(phase=Phase.REFUSED, message=foreign_probe(probed))
    if probe is None:
        message = f"Checking whether {probed.wording.named} exists in Keystone."
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(Act.CREATE, probed.probe),))
    if not probe.deleting and not as_declared(probe, probed.probe):
        # A probe with another filter does not show which resource K-ORC would adopt or delete now.
        message = f"The probe for {probed.wording.named} is out of date."
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(Act.DELETE, probed.probe),))
    if probe.deleting or korc.read_probe(probe) is korc.Probe.PENDING:
        message = f"The check for {probed.wording.named} in Keystone has no result yet: {korc.words(probe)}"
        drop = (write(Act.DELETE, probed.probe),) if is_spent(probe) else ()
        writes = switch_login(probe, probed.probe["spec"]["cloudCredentialsRef"]) if probe.deleting else drop
        return ChildState(phase=Phase.WAITING, message=message, child=probe, writes=writes)
    return probe


def is_stale(probe: Child, seen: Seen) -> bool:
    """True if the probe's result is too old. K-ORC does not refresh it."""
    made = probe.metadata.creation_timestamp
    return made is not None and seen.now - made > PROBE_TRUST


def is_spent(probe: Child) -> bool:
    """True if the probe must be repeated, because its resource was deleted and K-ORC has stopped."""
    return bool(probe.status.id) and korc.terminal(probe) is not None


def collision(probed: Probed, probe: Child, seen: Seen) -> ChildState:
    made = seen.ids.get(probed.child["kind"])
    cause = (
        f"The order's own, {made}, is gone from Keystone."
        if made and made != probe.status.id
        else "(An earlier order of this name may have left it.)"
    )
    exists = f"{probed.wording.subject} exists in {probed.wording.where} and this order did not create it."
    return ChildState(
        phase=Phase.COLLISION,
        message=f"{exists} {probed.wording.remedy} {cause}",
        writes=(write(Act.DELETE, probed.probe),) if is_stale(probe, seen) else (),
    )


def foreign_probe(probed: Probed) -> str:
    meta = probed.probe["metadata"]
    return refusal(probed.probe["kind"], meta["namespace"], meta["name"])
