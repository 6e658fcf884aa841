"""Decides on the removal of an order's children: the next deletes, their order, and the remaining waits.

K-ORC deletes by name if it has no id. So a managed child without an id is probed first, and is detached if the resource
of its name may be foreign. A PushSecret is detached if its store is certainly gone. The step reads the store itself
instead of relying on External Secrets' report.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import takewhile
from typing import Any

from workflows.api.child import GROUP, KorcObject
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import Model, find
from workflows.keystone import adoption, answers, korc, revocation, shared_service
from workflows.keystone.child import ChildState, Phase, Seen, credited, let_go, the, write
from workflows.keystone.probe import Gated, ask
from workflows.logins import generations
from workflows.reconcile.ownership import Marks
from workflows.reconcile.verdict import Act, Verdict, Write

CREATE_GRACE = timedelta(seconds=30)
"""How long a managed child may be without an id because K-ORC is creating its resource at this moment."""

STORE_GRACE = timedelta(seconds=30)
"""How long a PushSecret's deletion may take before its store is checked. A missing store may be recreated by then."""

_HOLDING = ("serviceRef", "userRef", "projectRef", "defaultProjectRef")
"""The fields by which a child holds the deletion of a managed child."""

PUSHED = "PushSecret"
_NOT_KORCS = {
    PUSHED: "External Secrets",
    "ExternalSecret": "External Secrets",
    "VaultDynamicSecret": "External Secrets",
    "Database": "mariadb-operator",
    "Secret": "",
}
"""The controller of each kind that is not K-ORC's. A Secret has no controller."""


class Removing(Model):
    """The next writes, and descriptions of the remaining children. The removal is complete when `left` is empty.

    stays  K-ORC may finish within seconds, so a step that has just written waits for it
    held   verdicts that keep the later stages from starting
    """

    do: tuple[Write, ...] = ()
    left: tuple[str, ...] = ()
    stays: bool = False
    held: tuple[Verdict, ...] = ()


def decide_removal(
    kinds: Sequence[str],
    marks: Marks,
    plane: ControlPlane | None,
    seen: Seen,
    keep: Callable[[str], bool] = lambda _: False,
    since: datetime | None = None,
    lost: Collection[str] = (),
) -> Removing:
    """Decides which of the order's children can be deleted now. `kinds` lists dependents first.

    plane  None if it is gone. No probe is possible then, so children without an id are detached
    keep   True if the child of this name stays
    since  when the order was deleted. Older probes are ignored, because a foreign resource may have the name by now
    lost   names of the PushSecrets whose remote copies can no longer be deleted
    """
    ours = _ours(kinds, marks, seen, keep)
    revocations = _revocations(ours, marks, keep, seen) if plane is not None else []
    if plane is not None and generations.KIND in (*(kind for kind, _ in ours), *(each.kind for each in revocations)):
        ours = [(kind, child) for kind, child in ours if not revocation.needs(kind, child.metadata.name)]
    do: list[Write] = []
    left: list[str] = []
    needed: set[str] = set()
    for kind, child in ours:
        if plane is not None and kind == "Service" and shared_service.is_searched(child):
            needed |= shared_service.probes_of(child)
    for each in revocations:
        needed |= each.uses
        if plane is None or seen.of(each.child()) is not None:
            continue
        gone = revocation.decide_gone(each, plane, seen)
        # The other helpers follow the probe that records the revocation.
        do += [write(Act.DELETE, each.child(answers.PROBE))] if gone.ready else gone.do
        left.append(f"{the(each.child())} to be revoked: {gone.message or 'Keystone has confirmed it'}")
    for kind, child in ours:
        body = _body(kind, child)
        delivered = f"{kind}/{child.metadata.name}" in marks.also and kind == "Secret"
        if child.deleting and delivered:
            continue  # a tenant's finalizer holds a Secret whose credential no longer works
        if child.deleting:
            stranded = _bound(kind, child) and child.metadata.name in lost
            do += [write(Act.DETACH, body)] if stranded or _would_delete_anothers(kind, child, seen) else []
            do += credited(child, {**body, "spec": _credentials(kind, child, plane)})
            do += _freed(kind, child, body) if adoption.is_kept(child) or plane is None or kind == "Secret" else []
            do += revocation.release_login(child, body, seen.now)
            left.append(_to_be_gone(body, child))
            continue
        if child.metadata.name in needed:
            continue  # a probe or an import that a remaining child needs
        found = _may_go(kind, child, body, marks, plane, seen, since)
        if found.ready and plane is not None:
            found = _keystone_answers(kind, child, body, marks, plane, seen, keep)
        if found.ready:
            holders = ", ".join(child.metadata.finalizers) if delivered else ""
            do.append(write(Act.DELETE, body, log=holders and f"the delivered Secret stays, held by {holders}"))
            left.append(_to_be_gone(body, child))
        else:
            needed |= revocation.probes_of(child)
            do += found.do
            left.append(f"{the(body)} to be deleted: {found.message}")
    # Without the plane K-ORC has no credentials and cannot finish. External Secrets may still have its store.
    responsive = [each for each in left if plane is not None or each.startswith(PUSHED)]
    return Removing(do=tuple(do), left=tuple(left), stays=bool(responsive))


def _revocations(
    ours: Sequence[tuple[str, KorcObject]], marks: Marks, keep: Callable[[str], bool], seen: Seen
) -> list[revocation.Revocation]:
    """The revocations that go on. One is given up if its child is to stay after all, or its user goes anyway."""
    leaving = {child.metadata.name for _, child in ours}
    going_on = []
    for each in revocation.revocations(marks, seen):
        child = seen.of(each.child())
        wanted_again = child is not None and not child.deleting and each.name not in leaving
        if each.probe.metadata.name in leaving and not wanted_again and _user_stays(each.filter, marks, keep):
            going_on.append(each)
    return going_on


def _keystone_answers(
    kind: str,
    child: KorcObject,
    body: dict[str, Any],
    marks: Marks,
    plane: ControlPlane,
    seen: Seen,
    keep: Callable[[str], bool],
) -> ChildState:
    """READY once Keystone has answered what the deletion of this child depends on."""
    if adoption.is_kept(child) or child.metadata.name.endswith(answers.PROBE):
        return ChildState(phase=Phase.READY)
    # Even a child that K-ORC has not begun with can have a resource, if it has come out of a backup.
    if kind in revocation.PROBED and _user_stays(child.spec.get("resource") or {}, marks, keep):
        return revocation.decide_revocation(child, body, marks, plane, seen)
    if kind == "Service" and shared_service.is_searched(child):
        return shared_service.decide_unshared(child, body, marks, plane, seen)
    if adoption.only_ours(kind, child) and not child.status.id and korc.finalizer(kind) in child.metadata.finalizers:
        return revocation.decide_reachable(child, kind, marks, plane, seen)
    return ChildState(phase=Phase.READY)


def _user_stays(references: Mapping[str, str], marks: Marks, keep: Callable[[str], bool]) -> bool:
    """Keystone removes the assignments and credentials of a deleted user by itself."""
    user = references.get("userRef", "")
    return keep(user) or not user.startswith(marks.prefix)


def dependents_first(removing: Removing, seen: Seen) -> Removing:
    """The writes before the first delete of a child that a leaving child refers to. Empty if there is no such delete.

    K-ORC would hold that child anyway, but each of its attempts costs a request to Keystone and a status write.
    """
    deleted = {each.name for each in removing.do if each.act is Act.DELETE}
    children = seen.children.values()
    leaving = [each.spec.get("resource") or {} for each in children if each.deleting or each.metadata.name in deleted]
    used = {fields.get(ref) for fields in leaving for ref in _HOLDING}
    do = tuple(takewhile(lambda each: each.act is not Act.DELETE or each.name not in used, removing.do))
    return Removing() if do == removing.do else Removing(do=do, stays=True)


def held_pushes(marks: Marks, seen: Seen, grace: timedelta | None = None) -> tuple[KorcObject, ...]:
    """The order's PushSecrets whose deletion is overdue.

    grace  how long a deletion may take, by default `STORE_GRACE`
    """
    grace = STORE_GRACE if grace is None else grace
    pushed = [child for kind, child in _ours((PUSHED,), marks, seen, lambda _: False) if _bound(kind, child)]
    return tuple(
        child
        for child in pushed
        if child.metadata.deletion_timestamp is not None and seen.now - child.metadata.deletion_timestamp >= grace
    )


def decide_pushed(marks: Marks, seen: Seen, lost: Collection[str]) -> Removing:
    """Detaches the PushSecrets whose remote copies can no longer be deleted."""
    bound = [_body(PUSHED, child) for child in held_pushes(marks, seen, timedelta()) if child.metadata.name in lost]
    return Removing(do=tuple(write(Act.DETACH, body) for body in bound), left=tuple(the(body) for body in bound))


def _bound(kind: str, child: KorcObject) -> bool:
    """True for a PushSecret whose deletion waits until its remote copy is deleted."""
    return kind == PUSHED and child.spec.get("deletionPolicy") == "Delete"


def _credentials(kind: str, child: KorcObject, plane: ControlPlane | None) -> dict[str, Any]:
    """K-ORC's credentials for the child; empty without a plane, or for another controller's kind."""
    if plane is None or kind in _NOT_KORCS:
        return {}
    if kind == generations.KIND and child.status.id and not revocation.login_refused(child):
        return {"cloudCredentialsRef": {**child.spec["cloudCredentialsRef"], "cloudName": plane.cloud_name}}
    return {"cloudCredentialsRef": plane.cred_ref if _unmanaged(child) else plane.managed_cred_ref}


def _to_be_gone(body: dict[str, Any], child: KorcObject) -> str:
    """Describes a pending deletion, with its controller's latest message or the finalizers that hold it."""
    if body["kind"] not in _NOT_KORCS:
        message = f"{the(body)} to be gone (K-ORC: {korc.words(child)})"
        for finalizer, setter in _borrowed(child).items():
            message += (
                f"; {setter} has set the finalizer {finalizer}, which K-ORC does not take off: do so once the resource"
                " is gone from Keystone"
            )
        return message
    ready = find(child.status.conditions, "Ready")
    controller = _NOT_KORCS[body["kind"]]
    message = f"; {controller}: {ready.message}" if ready is not None and ready.status != "True" else ""
    return f"{the(body)} to be gone (held by {', '.join(child.metadata.finalizers) or 'nobody'}{message})"


def probe_name(child: KorcObject) -> str:
    return f"{child.metadata.name}-probe"


def _ours(kinds: Sequence[str], marks: Marks, seen: Seen, keep: Callable[[str], bool]) -> list[tuple[str, KorcObject]]:
    """The order's children to remove, sorted by kind, and managed children before imports."""
    ours: list[tuple[str, KorcObject]] = []
    for each, child in seen.children.items():
        kind = each.partition("/")[0]
        if kind in kinds and not keep(child.metadata.name) and marks.sweeps(kind, child.metadata):
            ours.append((kind, child))
    return sorted(ours, key=lambda each: (kinds.index(each[0]), _unmanaged(each[1]), each[1].metadata.name))


def _may_go(
    kind: str,
    child: KorcObject,
    body: dict[str, Any],
    marks: Marks,
    plane: ControlPlane | None,
    seen: Seen,
    since: datetime | None,
) -> ChildState:
    """READY if deleting the child removes the order's own resource and nothing else."""
    if _would_delete_anothers(kind, child, seen):
        message = f"{the(body)} stands for another's resource in Keystone, {child.status.id}, which is left alone."
        return ChildState(phase=Phase.WAITING, message=message, do=(let_go(body),))
    if freed := _freed(kind, child, body):
        message = f"{the(body)} came out of a backup with K-ORC's finalizers, which K-ORC cannot take off again."
        return ChildState(phase=Phase.WAITING, message=message, do=tuple(freed), child=child)
    if plane is not None and _lost_finalizer(kind, child):
        # Removing `Progressing` makes K-ORC reconcile the child, and its first write restores the finalizer.
        wake = (write(Act.UNLATCH, body),) if find(child.status.conditions, "Progressing") else ()
        message = (
            f"{the(body)} lost K-ORC's finalizer, and what was made of it would stay; K-ORC is to put it on again."
        )
        return ChildState(phase=Phase.WAITING, message=message, do=wake, child=child)
    if kind not in adoption.BY_NAME or _harmless(kind, child):
        return ChildState(phase=Phase.READY)
    if plane is None:
        return _let_go(body, write(Act.DETACH, body))
    if early := _before_keystone(child, body, seen):
        return early
    found = ask(_gate(kind, child, body, marks, plane), child, seen, ChildState(phase=Phase.READY), since)
    return _let_go(body, let_go(body)) if found.phase is Phase.COLLISION else found


def _would_delete_anothers(kind: str, child: KorcObject, seen: Seen) -> bool:
    foreign = adoption.is_anothers(kind, child, seen.ids) or adoption.is_shared(kind, child, seen.children)
    return foreign and not adoption.is_kept(child)


def _before_keystone(child: KorcObject, body: dict[str, Any], seen: Seen) -> ChildState | None:
    """The state of a child without an id that K-ORC has not sent to Keystone, or is creating now."""
    progressing = find(child.status.conditions, "Progressing")
    if korc.terminal(child) is None and (progressing is None or progressing.reason != "TransientError"):
        if progressing is not None and progressing.message.startswith("Waiting for "):
            message = f"{the(body)} never reached Keystone."
            return ChildState(phase=Phase.WAITING, message=message, do=(let_go(body),))
        made = child.metadata.creation_timestamp
        if made is None or seen.now - made < CREATE_GRACE:
            message = f"{the(body)} is being created at this moment: {korc.words(child)}"
            return ChildState(phase=Phase.WAITING, message=message, child=child)
    return None


def _freed(kind: str, child: KorcObject, body: dict[str, Any]) -> list[Write]:
    """Removes K-ORC's finalizers if another field manager has set them, as a restore does.

    K-ORC releases only the finalizers that it has set, so the deletion would never end. A child with a resource then
    gets the finalizer back from K-ORC (`_lost_finalizer`).
    """
    borrowed = _borrowed(child)
    # Without the finalizer, a resource that K-ORC has yet to find would stay. A revocation searches for it anyway.
    settled = child.status.id or korc.available(child) or korc.idle(child) or kind in revocation.PROBED
    if not borrowed or not (settled or adoption.is_kept(child) or child.deleting):
        return []
    kept = [each for each in child.metadata.finalizers if each not in borrowed]
    return [write(Act.PATCH, body, exact=True).model_copy(update={"body": {"metadata": {"finalizers": kept}}})]


def _borrowed(child: KorcObject) -> dict[str, str]:
    """Maps each of K-ORC's finalizers that other field managers have set to those managers."""
    found = {}
    for finalizer in child.metadata.finalizers:
        others = [each for each in child.metadata.setters(finalizer) if not each.startswith(f"{GROUP}/")]
        if finalizer.startswith(f"{GROUP}/") and others:
            found[finalizer] = ", ".join(sorted(others))
    return found


def _lost_finalizer(kind: str, child: KorcObject) -> bool:
    """True if the child has a resource but lacks K-ORC's finalizer, so that deleting it would leave the resource.

    This follows a restore with status and without finalizers, because K-ORC skips objects whose status is complete.
    """
    made = bool(child.status.id) or korc.available(child)
    reached = kind in _NOT_KORCS or korc.finalizer(kind) in child.metadata.finalizers
    return made and not reached and not adoption.is_kept(child)


def _harmless(kind: str, child: KorcObject) -> bool:
    """True if deleting the child cannot affect a foreign resource."""
    known = bool(child.status.id) or adoption.only_ours(kind, child)
    return known or adoption.is_kept(child) or korc.finalizer(kind) not in child.metadata.finalizers


def _unmanaged(child: KorcObject) -> bool:
    return child.spec.get("managementPolicy") == "unmanaged"


def _let_go(body: dict[str, Any], do: Write) -> ChildState:
    message = f"{the(body)} never got an id; a resource of its name in Keystone may be a stranger's and is left alone."
    return ChildState(phase=Phase.WAITING, message=message, do=(do,))


def _gate(kind: str, child: KorcObject, body: dict[str, Any], marks: Marks, plane: ControlPlane) -> Gated:
    """Builds the probe from the live child, because the order may no longer declare it."""
    wanted = {**(child.spec.get("resource") or {}), "name": adoption.name_of(child)}
    probe = {
        "kind": kind,
        "metadata": {**body["metadata"], "name": probe_name(child)},
        "spec": {
            "cloudCredentialsRef": plane.cred_ref,
            "managementPolicy": "unmanaged",
            "import": {"filter": {field: wanted[field] for field in adoption.BY_NAME[kind] if field in wanted}},
        },
    }
    named = f"{kind.lower()} {wanted['name']!r}"
    return Gated(child=body, probe=probe, claim="", marks=marks, named=named, where="Keystone", remedy="")


def _body(kind: str, child: KorcObject) -> dict[str, Any]:
    meta = child.metadata
    marks = {key: value for key, value in meta.labels.items() if key.startswith("c5c3.io/")}
    return {"kind": kind, "metadata": {"name": meta.name, "namespace": meta.namespace, "labels": marks}}
