"""Guards the writes to a managed child whose resource exists, so that none undoes an administrator's change.

A write wakes K-ORC, which then makes the resource match the whole spec, and in some versions searches by name again if
the resource is gone. So the write follows an import by the child's id. It carries `enabled` as imported, and a resource
that was renamed or is not found is not written.

K-ORC reports an import in two requests: first the id, then the resource. The id alone permits no write.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.children.state import ChildState, Phase
from workflows.keystone import adoption, answers, korc
from workflows.keystone.child import state_of, unlatch
from workflows.keystone.probing import Probed, is_stale, probe_result
from workflows.reconcile.decision import Act, Write, write
from workflows.reconcile.observed import Body, Seen, mention


def once_found_by_id(probed: Probed, child: Child, wanted: Body, seen: Seen, state: ChildState) -> ChildState:
    """Returns `state` if an import by the child's id finds the resource as K-ORC has left it."""
    if len(child.status.id) <= answers.LONGEST_ID:  # any other is probed by name
        by_id = {**probed.probe, "spec": {**probed.probe["spec"], "import": {"id": child.status.id}}}
        probed = replace(probed, probe=by_id)
    probe = probe_result(probed, child, seen)
    if isinstance(probe, ChildState):
        # Before a wake-up, K-ORC's error on the child remains the cause to report.
        only_wakes = any(each.act is Act.WAKE for each in state.writes)
        return replace(state, writes=probe.writes) if only_wakes and probe.phase is Phase.WAITING else probe
    if probe.status.id != child.status.id:
        return _until_stale(probed, probe, seen, _not_found(probed, child))
    return as_imported(probed, child, wanted, probe, seen, state)


def as_imported(probed: Probed, child: Child, wanted: Body, probe: Child, seen: Seen, state: ChildState) -> ChildState:
    """Changes `state` so that its write keeps the resource as the probe has found it."""
    if not korc.up_to_date(probe):
        return _until_stale(probed, probe, seen, _only_id(probed, probe, seen))
    if name := adoption.renamed_to(child, wanted, probe):
        return _until_stale(probed, probe, seen, _renamed(probed, probe, name))
    if field := _changed_by_hand(child, wanted, probe):
        if _predates_last_write(probe, child):
            return _read_again(probed)  # it has the value that the order itself has replaced
        return _until_stale(probed, probe, seen, _changed(probed, probe, field))
    state = _with_enabled(probed, child, wanted, probe, state)
    if not state.writes:
        return _until_stale(probed, probe, seen, state)
    imported_at = korc.latched_since(probe) or seen.now
    if is_stale(probe, seen) or seen.now - imported_at > answers.TRUST:
        return _read_again(probed)
    return state


def while_disabled(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    """The last write found the resource disabled. The import is repeated until it is enabled again."""
    if not (adoption.declares_disabled(child) and child.status.id) or korc.terminal(child) is not None:
        return None
    if not korc.up_to_date(child):
        message = f"{probed.wording.subject} is disabled, and K-ORC is updating it: {korc.words(child)}"
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    message = (
        f"{probed.wording.subject} ({child.status.id}) is disabled in Keystone. The order never enables it, and goes on"
        " once an administrator has enabled it, in Keystone or in its K-ORC object."
    )
    return once_found_by_id(probed, child, wanted, seen, ChildState(phase=Phase.FAILED, message=message))


def if_vanished(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    """K-ORC has stopped after a 404, which a gateway may have sent. It is woken if an import finds the resource."""
    if not korc.vanished(child):
        return None
    message = f"{probed.wording.subject} is in Keystone after all. K-ORC reads it again."
    wake = ChildState(phase=Phase.WAITING, message=message, writes=(unlatch(child, seen.now),), child=child)
    state = once_found_by_id(probed, child, wanted, seen, wake)
    probe = seen.of(probed.probe)
    if probe is not None and probe.status.id:
        return state
    # K-ORC's report stands until an import shows otherwise.
    reported = state_of(child)
    return replace(reported, message=f"{reported.message}. {probed.wording.recreate}", writes=state.writes)


def without_probe(probed: Probed, seen: Seen, state: ChildState) -> ChildState:
    """Adds the deletion of a probe that no write needs any more."""
    probe = seen.of(probed.probe)
    if probe is None or probe.deleting or not probed.marks.own(probe.metadata):
        return state
    return replace(state, writes=(*state.writes, *_drop(probed)))


def _with_enabled(probed: Probed, child: Child, wanted: Body, probe: Child, state: ChildState) -> ChildState:
    """Replaces the write of `state` if the child and Keystone differ in `enabled`."""
    enabled_in_keystone = probe.status.resource.get("enabled") is True
    enabled_in_child = not adoption.declares_disabled(child)
    if enabled_in_keystone == enabled_in_child:
        return state
    if enabled_in_keystone and not korc.idle(child):
        return state  # a person has disabled the child, and K-ORC has yet to send that
    if enabled_in_keystone and _predates_last_write(probe, child):
        return _read_again(probed)
    resource = {**wanted["spec"]["resource"], "enabled": enabled_in_keystone}
    body = {**wanted, "spec": {**wanted["spec"], "resource": resource}}
    message = f"{mention(wanted)} has yet to be brought up to date."
    return ChildState(
        phase=Phase.WAITING, message=message, writes=(write(Act.APPLY, body, exact=probed.exact),), child=child
    )


def _changed_by_hand(child: Child, wanted: Body, probe: Child) -> str:
    """A field that the order has neither written nor wants. Empty while K-ORC may still have an earlier value."""
    if not korc.up_to_date(child):
        return ""
    for field in ("type", "interface", "url"):
        ours = (child.spec["resource"].get(field), wanted["spec"]["resource"].get(field))
        if field in probe.status.resource and probe.status.resource[field] not in ours:
            return field
    return ""


def _predates_last_write(probe: Child, child: Child) -> bool:
    created_at = probe.metadata.creation_timestamp
    written_at = korc.latched_since(child)
    return created_at is not None and written_at is not None and created_at <= written_at


def _only_id(probed: Probed, probe: Child, seen: Seen) -> ChildState:
    """The second request never succeeds if the resource does not fit K-ORC's definition of the status."""
    age = seen.now - (probe.metadata.creation_timestamp or seen.now)
    if age < korc.JUST or korc.retries(probe):
        message = f"{probed.wording.subject} is being read from Keystone: {korc.words(probe)}"
        return ChildState(phase=Phase.WAITING, message=message, child=probe)
    message = (
        f"{probed.wording.subject} ({probe.status.id}) is not written, because K-ORC cannot report whether it is"
        " enabled. The usual cause is a description that is too long for K-ORC. The order goes on once an administrator"
        " has shortened it in Keystone to 255 characters."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _not_found(probed: Probed, child: Child) -> ChildState:
    message = (
        f"{probed.wording.subject} is gone from Keystone, where it was {child.status.id}, unless a gateway answers 404"
        f" in Keystone's place. {mention(probed.child)} is left as it is, because K-ORC could adopt another resource."
        f" If it was deleted: {probed.wording.recreate}"
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _renamed(probed: Probed, probe: Child, name: str) -> ChildState:
    message = (
        f"{probed.wording.subject} ({probe.status.id}) was renamed to {name!r} in Keystone. It is not written,"
        " because K-ORC would undo that. The order goes on once it has its name again."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _changed(probed: Probed, probe: Child, field: str) -> ChildState:
    message = (
        f"{probed.wording.subject} ({probe.status.id}) was given the {field} {probe.status.resource[field]!r} in"
        " Keystone. It is not written, because K-ORC would undo that. The order goes on once the change is taken back."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _until_stale(probed: Probed, probe: Child, seen: Seen, state: ChildState) -> ChildState:
    """Repeats the probe behind a state without writes, because K-ORC does not read a resolved import again."""
    return replace(state, writes=_drop(probed)) if is_stale(probe, seen) else state


def _read_again(probed: Probed) -> ChildState:
    message = f"{probed.wording.subject} is read from Keystone again."
    return ChildState(phase=Phase.WAITING, message=message, writes=_drop(probed))


def _drop(probed: Probed) -> tuple[Write, ...]:
    return (write(Act.DELETE, probed.probe),)
