"""Confirms that the resource of a deleted child is gone from Keystone, and deletes it again if it is not.

K-ORC takes any 404, and for some kinds any failure, for a finished deletion. It then releases the child, and the
resource stays. So every deletion has three stages:

1. A *record* notes how to find the resource. It is an import without a login, so K-ORC sends no request for it.
2. K-ORC's *receipt*, its report that Keystone has accepted the request, confirms the deletion. Without one, the
   resource is looked up once the child is gone, between two proofs that Keystone responds (`lookup`).
3. If it is found, an *adopter* takes it over and is deleted, and the lookup is repeated.

A `Deletion` finds a user, project, service or endpoint by its ID. K-ORC cannot do that for role assignments and
application credentials, so `revocation` builds their record, lookup and adopter.
"""

import json
from dataclasses import dataclass, replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.state import ChildState, Phase, has_apply_write
from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_PROJECT, KORC_SERVICE
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, Observed, Write, WriteOperation, patch, reference, reference_to, write
from activities.keystone import korc
from activities.keystone.children import adoption, ids
from activities.keystone.children.lifecycle import (
    NO_LOGIN,
    decide_spec,
    detach,
    detach_without_login,
    has_no_login,
    switch_credentials_ref,
)
from activities.keystone.lookups import existence
from activities.keystone.lookups.existence import Lookup, LookupPending, ResourceFound, pending_lookup

ADOPTER = "-adopter-probe"
"""The suffix of an adopter."""
SUFFIXES = (existence.PROBE, existence.PROOF_PRIOR, existence.BY_FILTER, existence.PROOF_AFTER, ADOPTER)
"""The suffixes of all children that confirm one deletion."""
_CHILD_UID = "c5c3.io/deleted-child-uid"

# -- the stages --------------------------------------------------------------------------------------------------------


def decide_record(record: Body, child: Child, marks: OwnershipMarks, observed: Observed) -> ChildState:
    """Returns READY if the record of the child's deletion exists once the state's writes are done."""
    meta = record["metadata"]
    annotations = {**meta["annotations"], _CHILD_UID: child.metadata.uid}
    state = decide_spec({**record, "metadata": {**meta, "annotations": annotations}}, marks, observed)
    is_created = observed.get(record) is None and has_apply_write(state)
    return replace(state, phase=Phase.READY) if is_created else state


def has_receipt(record: Child, child: Child | None, observed: Observed) -> bool:
    """True if K-ORC has confirmed the recorded deletion. `child` is None once that is gone."""
    uid = record.metadata.annotations.get(_CHILD_UID, "")
    if child is not None and child.metadata.uid == uid:
        return korc.has_receipt(child)
    return observed.departed.get(uid) == korc.RECEIPT


def confirm_gone(search: Lookup, adopter: Body, observed: Observed) -> ChildState:
    """Returns READY once the resource is gone. The last probe of `search` imports it."""
    assert search.proof is not None, "only a proof shows that a resource is gone"
    meta = search.proof["metadata"]
    name = meta["name"].removesuffix(existence.PROOF_AFTER) + existence.PROOF_PRIOR
    search = replace(search, prior={**search.proof, "metadata": {**meta, "name": name}})
    message = search.message
    probe = search.probes[-1]
    is_by_id = "id" in probe["spec"]["import"]
    live_adopter = observed.get(adopter)
    if live_adopter is not None and (writes := _prepare_adopter(live_adopter, probe)):
        return pending_lookup(message, live_adopter, *writes).state()

    match existence.look_up(search, observed):
        case ResourceFound(live) if not (is_by_id or korc.is_available(live)):
            # The probe has no usable result, because several resources match or K-ORC has reported only the ID so far.
            repeat = (write(WriteOperation.DELETE, probe),) if existence.is_given_up(live, observed.now) else ()
            return pending_lookup(message, live, *repeat).state()
        case ResourceFound() if live_adopter is None:
            log = "K-ORC has reported a deletion that Keystone has not made, so it is repeated"
            return LookupPending(message, (write(WriteOperation.CREATE, adopter, log=log),)).state()
        case ResourceFound():
            # Delete the probe, so that the lookup is repeated after the adopter is gone.
            return LookupPending(message, (write(WriteOperation.DELETE, probe),)).state()
        case _ if live_adopter is not None:
            # Delete the adopter only after K-ORC has reconciled it. Otherwise, the resource would stay in Keystone.
            is_reconciled = korc.has_korc_finalizer(live_adopter) if is_by_id else live_adopter.status.conditions
            deletion = (write(WriteOperation.DELETE, adopter),) if is_reconciled and not live_adopter.deleting else ()
            return pending_lookup(message, live_adopter, *deletion).state()
        case LookupPending() as unfinished:
            return unfinished.state()
        case _:
            return ChildState(phase=Phase.READY)


def _prepare_adopter(adopter: Child, probe: Body) -> tuple[Write, ...]:
    """Gives an adopter the ID of its resource, if that is known, and only then the credential with which K-ORC acts."""
    if adopter.deleting:
        return ()
    if has_no_login(adopter) and not adopter.status.id:
        meta = {"resourceVersion": adopter.metadata.resource_version}
        status = {"id": probe["spec"]["import"]["id"]}
        return (patch(reference_to(adopter), {"metadata": meta, "status": status}, operation=WriteOperation.UNLATCH),)
    return switch_credentials_ref(adopter, probe["spec"]["cloudCredentialsRef"])


# -- deletions by ID ---------------------------------------------------------------------------------------------------

DELETES = "c5c3.io/deletes"
"""Annotation of a record that imports a resource by its ID: the `spec.resource` of the deleted child, as JSON."""
HELPER = "-deleted"
"""Follows the child's name in the names of its record, probe, proof and adopter."""
MESSAGE = "it cannot be deleted until Keystone responds"


@dataclass(frozen=True)
class Deletion:
    """The deletion of a user, project, service or endpoint that has begun, and is not confirmed yet."""

    record: Child
    marks: OwnershipMarks

    @property
    def name(self) -> str:
        """The name of the deleted child."""
        return self.record.metadata.name.removesuffix(HELPER + existence.PROBE)

    @property
    def id(self) -> str:
        return str(self.record.spec["import"]["id"])

    @property
    def resource(self) -> dict[str, Any]:
        """What the child declared."""
        return dict(json.loads(self.record.metadata.annotations[DELETES]))

    @property
    def helpers(self) -> set[str]:
        """The names of the children that stay until the deletion is confirmed."""
        return {self.name + HELPER + suffix for suffix in SUFFIXES}

    def child(self, observed: Observed) -> Child | None:
        """Returns the child while it exists. A successor with the same name has another ID."""
        live = observed.get(reference(self.record.kind, self.record.metadata.namespace, self.name))
        return live if live is not None and self.id in (live.status.id, ids.recorded_id(live)) else None

    def has_survivor(self, observed: Observed) -> bool:
        """True if the resource has outlived its child, and its second deletion has not been requested yet."""
        adopter = observed.get(self._helper(ADOPTER))
        return adopter is not None and not adopter.deleting

    def confirm(self, plane: ControlPlane, observed: Observed) -> ChildState:
        """Returns READY once Keystone has confirmed that the resource is gone. Call it after the child is gone."""
        login = plane.managed_cred_ref
        proof_name = self.name + HELPER + existence.PROOF_AFTER
        search = Lookup(
            probes=[existence.with_import_spec(self._helper(existence.BY_FILTER), login, {"id": self.id})],
            proof=existence.proof_for(proof_name, self.record.kind, self.marks, plane, login),
            marks=self.marks,
            message=MESSAGE,
        )
        spec = {"cloudCredentialsRef": NO_LOGIN, "managementPolicy": "managed", "resource": self._adopted_resource}
        return confirm_gone(search, {**self._helper(ADOPTER), "spec": spec}, observed)

    def cancel(self, observed: Observed) -> Write:
        """Returns the next write after which the resource stays in Keystone, if it is still there."""
        adopter = observed.get(self._helper(ADOPTER))
        if adopter is None or adoption.keeps_resource_on_delete(adopter):
            return write(WriteOperation.DELETE, reference_to(self.record))
        return detach(adopter) if adopter.deleting else detach_without_login(adopter)

    def _helper(self, suffix: str) -> dict[str, Any]:
        name = self.name + HELPER + suffix
        return existence.temporary_child(self.record.kind, name, self.record.metadata.namespace, self.marks)

    @property
    def _adopted_resource(self) -> dict[str, Any]:
        """K-ORC 3 searches by these fields if it loses the ID after a 404, so they match no foreign resource."""
        declared = self.resource
        marker = self.record.metadata.uid
        kept: dict[str, Any]
        if self.record.kind == KORC_PROJECT:
            # A project may still be retained, so it stays as it is.
            kept = {field: declared[field] for field in ("name", "description", "enabled") if field in declared}
            has_tag = any(map(adoption.is_order_tag, declared.get("tags", ())))
            return {**kept, "tags": declared["tags"] if has_tag else [adoption.order_tag(marker)]}
        if self.record.kind == KORC_ENDPOINT:
            kept = {field: declared[field] for field in ("serviceRef", "interface")}
            return {**kept, "url": f"https://{adoption.INTERIM}{marker}.invalid", "enabled": False}
        kept = {"type": declared["type"]} if self.record.kind == KORC_SERVICE else {}
        return {**kept, "name": adoption.INTERIM + marker, "enabled": False}


def decide_deletion(
    child: Child, proof: ChildState, marks: OwnershipMarks, plane: ControlPlane, observed: Observed
) -> ChildState:
    """Returns READY with the write that records the child's ID. The resource must be the order's own.

    proof  shows that Keystone responds, which a project and a child without an ID wait for
    """
    id_ = child.status.id or ids.recorded_id(child)
    if not existence.is_importable(id_):
        return proof
    record = existence.temporary_child(child.kind, record_name(child.metadata.name), child.metadata.namespace, marks)
    record["metadata"]["annotations"] = {DELETES: json.dumps(korc.declared_resource(child), sort_keys=True)}
    live = observed.get(record)
    if live is not None and marks.owns(live.metadata) and live.spec.get("import") != {"id": id_}:
        return ChildState(phase=Phase.WAITING, message="the deletion of its predecessor is not confirmed yet")
    login = plane.managed_cred_ref if child.kind == KORC_PROJECT else NO_LOGIN
    state = decide_record(existence.with_import_spec(record, login, {"id": id_}), child, marks, observed)
    if child.kind != KORC_PROJECT:
        return state
    # A project has data. Keep its child until Keystone responds, so that a pause or a `Retain` can still save it.
    if live is None or not state.ready:
        return ChildState(phase=Phase.WAITING, message=f"{MESSAGE}: {state.message}", writes=state.writes)
    if proof.ready or existence.is_fresh(live, observed.now):
        return state
    # The record shows that too, so a separate proof may be unnecessary.
    return proof if live.status.id or live.status.conditions else pending_lookup(MESSAGE, live).state()


def record_name(child_name: str) -> str:
    return child_name + HELPER + existence.PROBE


def is_record(child: Child) -> bool:
    return DELETES in child.metadata.annotations and not child.deleting


def deletions(marks: OwnershipMarks, observed: Observed) -> list[Deletion]:
    """Returns the order's deletions that have begun, and are not confirmed."""
    records = sorted(filter(is_record, observed.children.values()), key=lambda record: record.metadata.name)
    return [Deletion(record, marks) for record in records if marks.may_sweep(record.kind, record.metadata)]
