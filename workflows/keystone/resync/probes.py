"""Runs one inspection: creates a probe for each of an order's resources, and collects the results.

To K-ORC, a gateway's 404 or a failed list looks like a missing resource. So the probes run between two *proofs*, which
are imports of a resource that always exists (`workflows.keystone.lookup`). A resource counts as missing only if both
proofs succeed. An outage would have to begin and end between them to cause a false finding.

The first proof also limits the cost of an outage to one import. The second is created only if a probe finds nothing.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, KORC_ROLE_ASSIGNMENT, KORC_USER
from workflows.children.manifests import ChildManifests
from workflows.keystone import korc, lookup
from workflows.keystone.provision import adoption
from workflows.keystone.resync import record
from workflows.keystone.resync.record import RecordedFinding
from workflows.reconcile.decision import Write, WriteOperation, patch, write
from workflows.reconcile.observed import Body, Observed, fingerprint, reference_to
from workflows.reconcile.ownership import describe_foreign_child

SUFFIX = f"-resync{lookup.PROBE}"
_STAMP = "c5c3.io/question"
"""Annotation of a probe: identifies its inspection, and the state of the children that are inspected."""

PATIENCE = timedelta(seconds=30)
"""The timeout for the result of an import."""
_BETWEEN_PROOFS = timedelta(minutes=1)
"""The longest time between the two proofs."""


@dataclass(frozen=True, kw_only=True)
class InspectionProgress:
    """The progress or result of an inspection.

    linger       the inspection is still open, and `writes` has its next writes
    findings     by the uid of each child that was checked, how its resource differs in Keystone; None if it does not
    failure      why the findings are missing or incomplete
    is_rejected  Keystone has rejected the admin credential
    """

    writes: tuple[Write, ...] = ()
    linger: bool = False
    findings: Mapping[str, RecordedFinding | None] = field(default_factory=dict)
    failure: str = ""
    is_rejected: bool = False


def is_probe(child: Child) -> bool:
    return child.metadata.name.endswith(SUFFIX)


def discard(live: Child, observed: Observed, *, keystone_is_down: bool = False) -> tuple[Write, ...]:
    """Deletes a probe or its Secret, and removes its finalizers if the deletion hangs.

    That is safe, because neither object has a resource in Keystone to clean up.

    keystone_is_down  Keystone does not respond, so the deletion would hang
    """
    if not live.deleting:
        return (write(WriteOperation.DELETE, reference_to(live)),)
    # The deletion can hang, because K-ORC must authenticate before it removes its finalizer, and never removes one that
    # a restore has set.
    deleting_for = observed.now - (live.metadata.deletion_timestamp or observed.now)
    is_stuck = keystone_is_down or korc.is_retrying(live) or deleting_for > korc.RESPONSE_TIME
    if is_stuck and live.metadata.finalizers:
        return (patch(reference_to(live), {"metadata": {"finalizers": None}}),)
    return ()


def own_probes(children: ChildManifests, observed: Observed) -> list[Child]:
    return [child for child in observed.children.values() if is_probe(child) and children.marks.owns(child.metadata)]


def discard_all(probes: Sequence[Child], observed: Observed, *, keystone_is_down: bool = False) -> tuple[Write, ...]:
    return tuple(
        next_write for probe in probes for next_write in discard(probe, observed, keystone_is_down=keystone_is_down)
    )


def decide_inspection(
    inspection_id: str, inspected_children: Sequence[Child], children: ChildManifests, observed: Observed
) -> InspectionProgress:
    """Returns the next writes of the inspection of these children, or its findings once it is complete."""
    stamp = fingerprint(" ".join([inspection_id, *map(record.version_of, inspected_children)]).encode())[:16]
    former = [
        probe
        for probe in own_probes(children, observed)
        if probe.deleting or probe.metadata.annotations.get(_STAMP) != stamp
    ]
    if former:
        # Delete the probes of earlier inspections first, because K-ORC never refreshes an import that has resolved.
        return InspectionProgress(writes=discard_all(former, observed), linger=True)
    before = _proof_manifest("before", stamp, children)
    if unanswered := _confirm_keystone_responds(before, children, observed):
        return unanswered
    imports = [_probe_manifest(child, stamp, children) for child in inspected_children]
    if unanswered := _wait_for_imports(imports, children, observed):
        return unanswered
    probes = _live_objects(imports, observed)
    empty_probes = [
        body for body, probe in zip(imports, probes, strict=True) if korc.read_probe(probe) is korc.ImportResult.ABSENT
    ]
    if empty_probes and (
        unproved := _confirm_missing(
            empty_probes, before, _proof_manifest("after", stamp, children), children, observed
        )
    ):
        return unproved
    return _collect_findings(inspected_children, probes, children.plane.region, observed)


def _confirm_missing(
    empty_probes: Sequence[Body], before: Body, after: Body, children: ChildManifests, observed: Observed
) -> InspectionProgress | None:
    """Returns None once the resources of these empty probes are known to be gone.

    Unlike other lookups, this one is not repeated after a failure, because the whole inspection is.
    """
    if unproved := _confirm_keystone_responds(after, children, observed):
        return unproved
    (first,) = _live_objects([before], observed)
    match lookup.look_up(lookup.Lookup(probes=empty_probes, proof=after, marks=children.marks, message=""), observed):
        case lookup.ResourceGone(second) if (
            korc.age(first, observed.now) - korc.age(second, observed.now) <= _BETWEEN_PROOFS
        ):
            return None
        case lookup.LookupPending(writes=writes) if writes and all(
            next_write.operation is not WriteOperation.DELETE for next_write in writes
        ):
            # The ControlPlane's credential has changed, so update the imports and keep waiting.
            return InspectionProgress(writes=writes, linger=True)
        case _:
            return InspectionProgress(failure="The K-ORC lookups took too long to confirm that a resource is missing.")


def _confirm_keystone_responds(proof: Body, children: ChildManifests, observed: Observed) -> InspectionProgress | None:
    """Creates the proof and waits for it. Returns None once it has resolved, which shows that Keystone responds."""
    if unanswered := _wait_for_imports([proof], children, observed):
        return unanswered
    live = observed.get(proof)
    if live is not None and live.status.id:
        return None
    if "filter" in proof["spec"]["import"]:
        # Run an import by ID to learn why the search failed. K-ORC hides the errors of a search, such as a rejected
        # credential.
        meta = {**proof["metadata"], "name": children.name(f"cause{SUFFIX}")}
        cause = lookup.with_import_spec({**proof, "metadata": meta}, children.plane.cred_ref, {"id": korc.NO_ID})
        if failed := _wait_for_imports([cause], children, observed):
            return failed
    return InspectionProgress(
        failure="K-ORC's test lookup of a resource that always exists in Keystone found nothing. A gateway may"
        " have no route to Keystone."
    )


def _wait_for_imports(
    bodies: Sequence[Body], children: ChildManifests, observed: Observed
) -> InspectionProgress | None:
    """Creates the imports and waits for them. Returns None once each has found its resource, or has found nothing."""
    if absent := [body for body in bodies if observed.get(body) is None]:
        return InspectionProgress(writes=tuple(write(WriteOperation.CREATE, body) for body in absent), linger=True)
    probes = _live_objects(bodies, observed)
    for probe in probes:
        meta = probe.metadata
        if not children.marks.owns(meta):
            is_import = "import" in probe.spec
            return InspectionProgress(
                failure=describe_foreign_child(probe.kind, meta.namespace, meta.name, is_import=is_import)
            )
    pending = [probe for probe in probes if not _has_result(probe, observed)]
    for probe in pending:
        # Fail the inspection instead of waiting for K-ORC's retry, because a late result could hide a Keystone outage.
        has_failed = korc.is_retrying(probe) or korc.terminal_error(probe) is not None
        if has_failed or korc.age(probe, observed.now) > PATIENCE:
            return InspectionProgress(
                failure=korc.quote_latest_message(probe), is_rejected=korc.is_authentication_rejected(probe)
            )
    return InspectionProgress(linger=True) if pending else None


def _has_result(probe: Child, observed: Observed) -> bool:
    if probe.status.id and not korc.is_up_to_date(probe):
        # K-ORC writes the ID first and the rest of the status later. If the rest is overdue, accept the ID alone as the
        # result.
        return not probe.status.conditions and korc.age(probe, observed.now) > korc.RESPONSE_TIME
    return korc.read_probe(probe) is not korc.ImportResult.PENDING


def _live_objects(bodies: Sequence[Body], observed: Observed) -> list[Child]:
    return [live for body in bodies if (live := observed.get(body))]


def _collect_findings(
    inspected_children: Sequence[Child], probes: Sequence[Child], region: str, observed: Observed
) -> InspectionProgress:
    """Compares each child with the result of its import, and returns the findings."""
    findings: dict[str, RecordedFinding | None] = {}
    failure = ""
    for child, probe in zip(inspected_children, probes, strict=True):
        if korc.read_probe(probe) is korc.ImportResult.ABSENT:
            findings[child.metadata.uid] = record.missing_finding(child, observed.now)
        elif korc.terminal_error(probe) is not None:
            # Several resources match, for example when a role is also inherited. The resource exists, so report no
            # drift.
            findings[child.metadata.uid] = None
        elif _is_inconclusive(child, probe):
            failure = (
                f"K-ORC has not yet updated the {child.kind.kind.lower()} {child.status.id}:"
                f" {korc.quote_latest_message(child)}"
            )
        elif korc.is_up_to_date(probe) or not record.has_compared_fields(child):
            findings[child.metadata.uid] = record.compare(child, probe, region, observed.now)
        else:
            failure = (
                f"The {child.kind.kind.lower()} {probe.status.id} exists, but K-ORC cannot report its details. The"
                " usual cause is a description that is too long for K-ORC. Ask an administrator to shorten it to 255"
                " characters."
            )
    return InspectionProgress(findings=findings, failure=failure)


def _is_inconclusive(child: Child, probe: Child) -> bool:
    """True if Keystone may still have the child's previous values, so that a comparison proves nothing."""
    if child.kind == KORC_USER and korc.is_up_to_date(probe) and probe.status.resource.get("enabled") is not True:
        # Always report a disabled user, because it cannot log in even if K-ORC is still trying to set its next
        # password.
        return False
    return record.has_compared_fields(child) and not korc.is_up_to_date(child) and not record.has_finding(child)


def _proof_manifest(name: str, stamp: str, children: ChildManifests) -> dict[str, Any]:
    plane = children.plane
    body = lookup.proof_for(
        children.name(name + SUFFIX), lookup.proof_kind(plane), children.marks, plane, plane.cred_ref
    )
    body["metadata"]["annotations"][_STAMP] = stamp
    return body


def _probe_manifest(child: Child, stamp: str, children: ChildManifests) -> dict[str, Any]:
    body = lookup.temporary_child(child.kind, child.metadata.name + SUFFIX, child.metadata.namespace, children.marks)
    body["metadata"]["annotations"] = {_STAMP: stamp}
    return lookup.with_import_spec(body, children.plane.cred_ref, _import_spec(child))


def _import_spec(child: Child) -> Body:
    """Returns the `spec.import` that finds the child's resource."""
    declared = korc.declared_resource(child)
    if child.kind == KORC_ROLE_ASSIGNMENT:
        return {"filter": {name: value for name, value in declared.items() if name.endswith("Ref")}}
    if child.kind == KORC_APPLICATION_CREDENTIAL:
        # Look up the credential by user and name, because an import by ID would make K-ORC search all users.
        return {"filter": {"userRef": declared["userRef"], "name": adoption.name_of(child)}}
    if lookup.is_importable(child.status.id):
        return {"id": child.status.id}
    # K-ORC cannot import by an ID that is not a UUID, so search by name.
    if "import" in child.spec:
        return dict(child.spec["import"])
    return {"filter": {name: declared[name] for name in adoption.BY_NAME[child.kind] if name in declared}}
