"""Checks that it is safe to write a managed child whose resource exists, without undoing an administrator's change.

A write wakes K-ORC, which makes the resource match the whole spec. If the resource is gone, some versions search by
name again. So before each write, a probe imports the resource by its id. The write is blocked if the resource is
missing, and otherwise `workflows.keystone.provision.drift` compares it with the child.

Each `check_` function returns None if the write may proceed, and otherwise the state to report instead.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc, lookup
from workflows.keystone.child import state_of, unlatch
from workflows.keystone.manifests import with_enabled
from workflows.keystone.provision import adoption, probing
from workflows.keystone.provision.probing import Probed
from workflows.reconcile.decision import Act, patch, write
from workflows.reconcile.observed import Body, Seen, mention, reference_to

_COMPARED_FIELDS = ("type", "interface", "url")


def check_before_write(
    probed: Probed, child: Child, wanted: Body, seen: Seen, failure: ChildState | None = None
) -> ChildState | None:
    """Reads the resource from Keystone by its id. Returns None once it is safe to write the child.

    It is safe if a recent import has found the resource, and nothing in it was changed manually.

    failure  the child's failed state, if the write is only a retry. It is reported while the import is running
    """
    by_id = _with_probe_by_id(probed, child)
    if waiting := probing.wait_for_probe(by_id, seen, probing.BEFORE_WRITE):
        if failure is not None and waiting.phase is Phase.WAITING:
            return replace(failure, writes=waiting.writes)
        return waiting
    return (
        _check_exists(by_id, child, seen)
        or check_unchanged(by_id, child, wanted, seen)
        or check_import_is_recent(by_id, seen)
    )


def check_unchanged(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    """Returns None if the probe shows that the resource has not drifted from the child.

    Otherwise it returns the state to report: FAILED for a renamed user, for example, or WAITING with a write that
    copies a project's new tags to the child.
    """
    probe = probed.live_probe(seen)
    if not korc.up_to_date(probe):
        # K-ORC reports an import in two requests: first the id, then the resource. The id alone permits no write.
        return _repeating_probe(probed, seen, _only_id_is_known(probed, probe, seen))

    if name := adoption.renamed_to(child, wanted, probe):
        return _repeating_probe(probed, seen, _renamed(probed, probe, name))

    if field := _field_changed_by_hand(child, wanted, probe):
        if _predates_last_write(probe, child):
            return _read_again(probed)  # the probe may have read the value before the order's own last write
        return _repeating_probe(probed, seen, _changed(probed, probe, field))

    return _copy_to_child(probed, child, wanted, seen)


def check_import_is_recent(probed: Probed, seen: Seen) -> ChildState | None:
    """Repeats an import whose result is too old to permit a write."""
    probe = probed.live_probe(seen)
    imported_at = korc.reported_at(probe) or seen.now
    if probing.is_stale(probe, seen) or seen.now - imported_at > lookup.TRUST:
        return _read_again(probed)
    return None


def while_disabled(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    """Reports a resource that is disabled, and repeats its import until an administrator has enabled it."""
    if not adoption.declares_disabled(child) or not child.status.id:
        return None
    if korc.terminal_error(child) is not None:
        return None  # the error is reported instead
    if not korc.up_to_date(child):
        message = f"{probed.wording.subject} is disabled, and K-ORC is updating it: {korc.latest_message(child)}"
        return ChildState(phase=Phase.WAITING, message=message, child=child)

    by_id = _with_probe_by_id(probed, child)
    obstacle = (
        probing.wait_for_probe(by_id, seen, probing.BEFORE_WRITE)
        or _check_exists(by_id, child, seen)
        or check_unchanged(by_id, child, wanted, seen)
    )
    if obstacle:
        return obstacle
    message = (
        f"{probed.wording.subject} ({child.status.id}) is disabled in Keystone. The order never enables it, and goes on"
        " once an administrator has enabled it, in Keystone or in its K-ORC object."
    )
    return _repeating_probe(by_id, seen, ChildState(phase=Phase.FAILED, message=message))


def if_vanished(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    """Handles a child on which K-ORC has stopped after a 404. Returns None for any other child.

    A gateway may have sent that 404, so K-ORC is woken if an import finds the resource.
    """
    if not korc.vanished(child):
        return None
    obstacle = check_before_write(probed, child, wanted, seen)
    if obstacle is None:
        message = f"{probed.wording.subject} is in Keystone after all. K-ORC reads it again."
        return ChildState(phase=Phase.WAITING, message=message, writes=(unlatch(child, seen.now),), child=child)

    probe = seen.of(probed.probe)
    # Once the import has found the resource, K-ORC's 404 is disproved, and the obstacle is the real cause.
    if probe is not None and probe.status.id:
        return obstacle
    # The order keeps reporting K-ORC's error until an import shows otherwise.
    reported = state_of(child)
    return replace(reported, message=f"{reported.message}. {probed.wording.recreate}", writes=obstacle.writes)


def applying(probed: Probed, child: Child, wanted: Body) -> ChildState:
    """Returns the waiting state whose write applies this manifest to the child."""
    message = f"{mention(wanted)} has yet to be brought up to date."
    update = write(Act.APPLY, wanted, exact=probed.exact)
    return ChildState(phase=Phase.WAITING, message=message, writes=(update,), child=child)


def without_probe(probed: Probed, seen: Seen, state: ChildState) -> ChildState:
    """Adds to `state` the deletion of a probe that no write needs any more."""
    probe = seen.of(probed.probe)
    if probe is None or probe.deleting or not probed.marks.own(probe.metadata):
        return state
    return replace(state, writes=(*state.writes, probed.probe_deletion))


def _with_probe_by_id(probed: Probed, child: Child) -> Probed:
    if not lookup.is_importable(child.status.id):
        return probed  # K-ORC cannot import such an id, so the probe searches by name
    spec = {**probed.probe["spec"], "import": {"id": child.status.id}}
    return replace(probed, probe={**probed.probe, "spec": spec})


def _check_exists(probed: Probed, child: Child, seen: Seen) -> ChildState | None:
    """Reports a resource that the probe has not found under the child's id. Returns None if it was found."""
    if probed.live_probe(seen).status.id == child.status.id:
        return None
    message = (
        f"{probed.wording.subject} is gone from Keystone, where it was {child.status.id}, unless a gateway answers 404"
        f" in Keystone's place. {mention(probed.child)} is left as it is, because K-ORC could adopt another resource."
        f" If it was deleted: {probed.wording.recreate}"
    )
    return _repeating_probe(probed, seen, ChildState(phase=Phase.FAILED, message=message))


def _copy_to_child(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    """Copies `enabled`, and a project's tags and description, from Keystone to the child. Returns None if they agree.

    Otherwise the next write would make K-ORC undo an administrator's change. For the same reason, one write has all.
    """
    probe = probed.live_probe(seen)
    change = adoption.changed_by_hand(child, probe)
    if "description" in probed.child["spec"]["resource"]:
        change.pop("description", None)  # a description in the order takes precedence

    enabled = probe.status.resource.get("enabled") is True
    differs = enabled == adoption.declares_disabled(child)
    if differs and enabled and not korc.idle(child):
        differs = False  # a person has disabled the child, and K-ORC has yet to send that
    if differs and enabled and _predates_last_write(probe, child):
        return _read_again(probed)  # K-ORC may have disabled the resource since
    if not differs and not change:
        return None
    if outdated := check_import_is_recent(probed, seen):
        return outdated
    if not change:
        return applying(probed, child, with_enabled(wanted, enabled=enabled))

    if differs:
        change["enabled"] = enabled
    copy = patch(reference_to(child), {"spec": {"resource": change}})
    message = f"{mention(wanted)} has yet to get the tags and the description that the project has in Keystone."
    return ChildState(phase=Phase.WAITING, message=message, writes=(copy,), child=child)


def _field_changed_by_hand(child: Child, wanted: Body, probe: Child) -> str:
    """Returns the name of a manually changed field, such as `url`, or "". Its value matches neither manifest."""
    if not korc.up_to_date(child):
        return ""  # Keystone may still have a value of an earlier spec
    for field in _COMPARED_FIELDS:
        own_values = (child.spec["resource"].get(field), wanted["spec"]["resource"].get(field))
        if field in probe.status.resource and probe.status.resource[field] not in own_values:
            return field
    return ""


def _predates_last_write(probe: Child, child: Child) -> bool:
    created_at = probe.metadata.creation_timestamp
    written_at = korc.reported_at(child)
    return created_at is not None and written_at is not None and created_at <= written_at


def _only_id_is_known(probed: Probed, probe: Child, seen: Seen) -> ChildState:
    """Returns the state while the probe has reported the resource's id but not its fields: WAITING, and later FAILED.

    The fields never come if they do not fit K-ORC's CRD, as with a description of more than 255 characters.
    """
    if korc.age(probe, seen.now) < korc.RESPONSE_TIME or korc.is_retrying(probe):
        message = f"{probed.wording.subject} is being read from Keystone: {korc.latest_message(probe)}"
        return ChildState(phase=Phase.WAITING, message=message, child=probe)
    message = (
        f"{probed.wording.subject} ({probe.status.id}) is not written, because K-ORC cannot report whether it is"
        " enabled. The usual cause is a description that is too long for K-ORC. The order goes on once an administrator"
        " has shortened it in Keystone to 255 characters."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _renamed(probed: Probed, probe: Child, name: str) -> ChildState:
    message = (
        f"{probed.wording.subject} ({probe.status.id}) was renamed to {name!r} in Keystone. It is not written,"
        " because K-ORC would undo that. The order goes on once it has its name again."
    )
    return ChildState(phase=Phase.FAILED, message=f"{message} {probed.wording.if_renamed}".strip())


def _changed(probed: Probed, probe: Child, field: str) -> ChildState:
    message = (
        f"{probed.wording.subject} ({probe.status.id}) was given the {field} {probe.status.resource[field]!r} in"
        " Keystone. It is not written, because K-ORC would undo that. The order goes on once the change is taken back."
    )
    return ChildState(phase=Phase.FAILED, message=message)


def _repeating_probe(probed: Probed, seen: Seen, state: ChildState) -> ChildState:
    """Adds the deletion of a stale probe to a state without writes, so that a repair in Keystone is noticed."""
    return replace(state, writes=probing.repeat_if_stale(probed.probe, probed.live_probe(seen), seen))


def _read_again(probed: Probed) -> ChildState:
    message = f"{probed.wording.subject} is read from Keystone again."
    return ChildState(phase=Phase.WAITING, message=message, writes=(probed.probe_deletion,))
