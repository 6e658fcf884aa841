"""Checks an order's Keystone resources for drift."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS
from activities.api.children.ownership import describe_foreign_child
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_ROLE_ASSIGNMENT, KORC_USER
from activities.api.orders.declaration import Inspection
from activities.api.orders.rotation import application_credential_of
from activities.api.orders.verdict import Verdict
from activities.api.steps import poll_intervals
from activities.api.steps.decision import Body, Observed, Write, WriteOperation, fingerprint, patch, reference_to, write
from activities.api.steps.payloads import InspectionInput, InspectionState
from activities.api.text.times import rfc3339
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.lookups import existence
from activities.keystone.lookups import findings as keystone_findings
from activities.keystone.lookups.findings import RecordedFinding, describe_rejected_admin

# -- probes ------------------------------------------------------------------------------------------------------------
# Runs one inspection: creates a probe for each of an order's resources, and collects the results.
#
# To K-ORC, a gateway's 404 or a failed list looks like a missing resource. So the probes run between two *proofs*,
# which are imports of a resource that always exists (`activities.keystone.lookups.existence`). A resource counts as
# missing only if both proofs succeed. An outage would have to begin and end between them to cause a false finding.
#
# The first proof also limits the cost of an outage to one import. The second is created only if a probe finds nothing.

SUFFIX = f"-resync{existence.PROBE}"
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
    stamp = fingerprint(" ".join([inspection_id, *map(keystone_findings.version_of, inspected_children)]).encode())[:16]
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
    match existence.look_up(
        existence.Lookup(probes=empty_probes, proof=after, marks=children.marks, message=""), observed
    ):
        case existence.ResourceGone(second) if (
            korc.age(first, observed.now) - korc.age(second, observed.now) <= _BETWEEN_PROOFS
        ):
            return None
        case existence.LookupPending(writes=writes) if writes and all(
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
        cause = existence.with_import_spec({**proof, "metadata": meta}, children.plane.cred_ref, {"id": korc.NO_ID})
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
        return not probe.status.conditions and korc.age(probe, observed.now) > PATIENCE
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
            findings[child.metadata.uid] = keystone_findings.missing_finding(child, observed.now)
        elif korc.terminal_error(probe) is not None:
            # Several resources match, for example when a role is also inherited. The resource exists, so report no
            # drift.
            findings[child.metadata.uid] = None
        elif _is_inconclusive(child, probe):
            failure = (
                f"K-ORC has not yet updated the {child.kind.kind.lower()} {child.status.id}:"
                f" {korc.quote_latest_message(child)}"
            )
        elif korc.is_up_to_date(probe) or not keystone_findings.has_compared_fields(child):
            findings[child.metadata.uid] = keystone_findings.compare(child, probe, region, observed.now)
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
    return (
        keystone_findings.has_compared_fields(child)
        and not korc.is_up_to_date(child)
        and not keystone_findings.has_finding(child)
    )


def _proof_manifest(name: str, stamp: str, children: ChildManifests) -> dict[str, Any]:
    plane = children.plane
    body = existence.proof_for(
        children.name(name + SUFFIX), existence.proof_kind(plane), children.marks, plane, plane.cred_ref
    )
    body["metadata"]["annotations"][_STAMP] = stamp
    return body


def _probe_manifest(child: Child, stamp: str, children: ChildManifests) -> dict[str, Any]:
    body = existence.temporary_child(child.kind, child.metadata.name + SUFFIX, child.metadata.namespace, children.marks)
    body["metadata"]["annotations"] = {_STAMP: stamp}
    return existence.with_import_spec(body, children.plane.cred_ref, _import_spec(child))


def _import_spec(child: Child) -> Body:
    """Returns the `spec.import` that finds the child's resource."""
    declared = korc.declared_resource(child)
    if child.kind == KORC_ROLE_ASSIGNMENT:
        return {"filter": {name: value for name, value in declared.items() if name.endswith("Ref")}}
    if child.kind == KORC_APPLICATION_CREDENTIAL:
        # Look up the credential by user and name, because an import by ID would make K-ORC search all users.
        return {"filter": {"userRef": declared["userRef"], "name": adoption.name_of(child)}}
    if existence.is_importable(child.status.id):
        return {"id": child.status.id}
    # K-ORC cannot import by an ID that is not a UUID, so search by name.
    if "import" in child.spec:
        return dict(child.spec["import"])
    return {"filter": {name: declared[name] for name in adoption.BY_NAME[child.kind] if name in declared}}


# -- decisions ---------------------------------------------------------------------------------------------------------
# Decides when to check an order's Keystone resources for drift, and how its conditions report the result.
#
# An **inspection** is one round of probes, and a **finding** is a manual change that it has detected, such as a
# disabled user. An inspection begins at a resync, at most once a minute. After a finding or a failure it is repeated
# with backoff. It is not repeated after Keystone has rejected the admin credential, because that could lock the admin
# out.
#
# A condition is checked if the steps report it as True, or with a reason that leaves its resources in use, such as an
# outage of the secret store. Any other False condition keeps its reason, and its message adds the earlier findings. The
# steps ignore findings, so rotations and deliveries continue, and nothing is repaired in Keystone.

KINDS = (
    kinds.KORC_DOMAIN,
    kinds.KORC_PROJECT,
    kinds.KORC_USER,
    kinds.KORC_KEYSTONE_GROUP,
    kinds.KORC_ROLE,
    kinds.KORC_ROLE_ASSIGNMENT,
    kinds.KORC_APPLICATION_CREDENTIAL,
    kinds.KORC_SERVICE,
    kinds.KORC_ENDPOINT,
)
"""The kinds of children that are inspected, in the order in which a message lists them."""

LEAST_PAUSE = timedelta(minutes=1)
"""The shortest time between two inspections of an order."""
_FIRST_REPEAT = timedelta(minutes=2)
"""When a finding is first checked again. It exceeds `LEAST_PAUSE`, so that a person's resync seldom has to wait."""
_NEXT_LOOK = timedelta(seconds=5)
"""How often an open inspection is checked, because the watcher does not signal a Ready order for a probe."""


@dataclass(frozen=True)
class FinalWrites:
    """The writes that end an inspection. They record its findings, restore lost claims, and delete its probes."""

    writes: tuple[Write, ...]
    linger: bool = False


@dataclass(frozen=True)
class DriftCheck:
    """Decides whether an order asks Keystone about its resources now, and how its conditions report the result.

    Each reconciliation creates its own instance.
    """

    request: InspectionInput
    inspection: Inspection
    children: ChildManifests

    def subjects(self, observed: Observed) -> list[Child]:
        """Returns the children whose resources an inspection checks in Keystone."""
        return self._children_for_conditions(
            {verdict.type for verdict in self.request.verdicts if self._is_checked(verdict)}, observed
        )

    def _is_checked(self, verdict: Verdict) -> bool:
        return verdict.status or verdict.reason in self.inspection.inspector.inspected_reasons

    def _children_for_conditions(self, types: Collection[str], observed: Observed) -> list[Child]:
        """Returns the children whose findings are reported on these condition types."""
        candidates = filter(self._is_subject, observed.children.values())
        inspected_children = [child for child in candidates if self._condition_type_of(child) in types]
        return sorted(inspected_children, key=lambda child: (KINDS.index(child.kind), child.metadata.name))

    def start_if_due(self, new_id: str, observed: Observed) -> InspectionState:
        """Starts an inspection with the id `new_id` if one is due, and returns the resulting state.

        A pending inspection is dropped if the order is paused or has nothing to check.
        """
        state = self.request.state
        if self._is_paused or not self.subjects(observed):
            return state.dropped()
        if state.id:
            # An inspection is already in progress, so do not start another.
            return state
        due_at = self._due_at(state, observed)
        if due_at is None or due_at > observed.now:
            return state
        return state.model_copy(update={"id": new_id, "asked_at": observed.now, "wanted": False})

    def progress(self, state: InspectionState, observed: Observed) -> InspectionProgress:
        return decide_inspection(state.id, self.subjects(observed), self.children, observed)

    def final_writes(self, progress: InspectionProgress, observed: Observed) -> FinalWrites:
        writes: list[Write] = []
        for child in self.subjects(observed):
            if child.metadata.uid in progress.findings:
                writes += keystone_findings.store_finding(child, progress.findings[child.metadata.uid])
        writes += self._lost_claims(progress, observed)
        writes += discard_all(own_probes(self.children, observed), observed, keystone_is_down=bool(progress.failure))
        return FinalWrites(tuple(writes))

    def _lost_claims(self, progress: InspectionProgress, observed: Observed) -> list[Write]:
        """Returns the writes that claim a name again, for each resource that has the declared name but no Lease."""
        if self.inspection.claims is None:
            return []
        # Restore claims only for children whose condition is True, because other children may not have the names in the
        # spec.
        as_declared = self._children_for_conditions(
            {verdict.type for verdict in self.request.verdicts if verdict.status}, observed
        )
        unchanged = {uid for uid, finding in progress.findings.items() if finding is None}
        confirmed = {child.kind for child in as_declared if child.metadata.uid in unchanged}
        held = {lease.metadata.labels.get(CLAIMS) for lease in observed.of_kind(kinds.LEASE)}
        return [
            claim
            for kind, claim in self.inspection.claims(self.request.inputs).items()
            if kind in confirmed and kind.kind.lower() not in held and claim.name not in observed.claims
        ]

    def verdicts(self, state: InspectionState, observed: Observed) -> tuple[Verdict, ...]:
        """Returns the verdicts of the steps, changed to report the findings and the state of the inspection."""
        return tuple(self._verdict(verdict, state, observed) for verdict in self.request.verdicts)

    def _verdict(self, verdict: Verdict, state: InspectionState, observed: Observed) -> Verdict:
        """Returns one verdict of the steps, turned False if one of its children has a finding."""
        own = self._children_for_conditions({verdict.type}, observed)
        # Keep a verdict that already reports drift, because the step has then checked Keystone itself.
        if not own or verdict.reason in keystone_findings.REASONS:
            return verdict
        recorded = [(child, finding) for child in own if (finding := keystone_findings.finding_of(child))]
        worst = min((finding.reason for _, finding in recorded), key=keystone_findings.REASONS.index, default="")
        description = keystone_findings.describe(self.request.inputs, recorded, own, self.children.plane.region)
        both = f"{verdict.message} A resync also found: {description}" if recorded else verdict.message
        if not self._is_checked(verdict):
            return verdict.model_copy(update={"message": both})

        due_at = self._due_at(state, observed)
        remarks = self._remarks(state, due_at)
        if not verdict.status:
            # Replace the reason only for a missing or disabled resource. Dependent orders use the reason to decide
            # whether they can proceed, and a renamed resource still works.
            reason = worst if worst in (keystone_findings.MISSING, keystone_findings.DISABLED) else verdict.reason
            sentences = [both, *remarks]
        elif recorded:
            reason = worst
            sentences = [description, *remarks]
        else:
            reason = keystone_findings.UNCHECKED if state.failure else verdict.reason
            sentences = [*remarks, verdict.message]
        status = verdict.status and not recorded
        until = min(filter(None, (verdict.until, due_at)), default=None)
        return verdict.model_copy(
            update={"status": status, "reason": reason, "message": " ".join(sentences), "until": until}
        )

    def _remarks(self, state: InspectionState, due_at: datetime | None) -> list[str]:
        """Returns the sentences that report an inspection which has failed, or which has to wait."""
        remarks = []
        cause = state.failure.rstrip(".")
        if state.refused:
            remarks.append(describe_rejected_admin(cause, self.children.plane.key))
        elif state.failure:
            remarks.append(f"The last resync could not finish checking Keystone and will be retried ({cause}).")
        if state.wanted and not state.id and due_at is not None:
            remarks.append(
                f"The resync is delayed until {rfc3339(due_at)} because an order checks Keystone at most once a minute."
            )
        return remarks

    def _due_at(self, state: InspectionState, observed: Observed) -> datetime | None:
        """Returns when the next inspection begins or the open one is checked again, or None if neither will happen."""
        if self._is_paused:
            return None
        if state.id:
            return observed.now + _NEXT_LOOK
        pause = self._inspection_interval(state, observed)
        if pause is None:
            return None
        return state.asked_at + pause if state.asked_at else observed.now

    def _inspection_interval(self, state: InspectionState, observed: Observed) -> timedelta | None:
        """Returns the time between the last inspection and the next, or None if no further one is planned."""
        if state.wanted:
            return LEAST_PAUSE
        if state.refused:
            # Do not retry automatically, because another failed authentication attempt could lock the admin out.
            return None
        asked_at = state.asked_at or observed.now
        pauses = []
        if state.failing_since is not None:
            pauses.append(max(LEAST_PAUSE, _backoff_after(asked_at - state.failing_since)))
        for child in self.subjects(observed):
            if keystone_findings.is_inspection_requested(child) and not state.failure:
                pauses.append(LEAST_PAUSE)
            finding = keystone_findings.finding_of(child)
            if finding is None:
                continue
            if finding.version != keystone_findings.version_of(child) and not state.failure:
                # Check again soon, because K-ORC has updated the resource since the drift was found and may have
                # reverted it.
                pauses.append(LEAST_PAUSE)
            else:
                pauses.append(max(_FIRST_REPEAT, _backoff_after(asked_at - finding.since)))
        return min(pauses, default=None)

    def _condition_type_of(self, child: Child) -> str:
        return self.inspection.condition_of(child, self.children.marks.prefix)

    def _is_subject(self, child: Child) -> bool:
        """True if the child is the order's own and stands for a resource that is in use in Keystone."""
        meta = child.metadata
        if child.kind not in KINDS or meta.name.endswith(existence.PROBE) or child.deleting:
            return False
        if not self.children.marks.may_sweep(child.kind, meta):
            return False
        if not (child.status.id or korc.is_up_to_date(child) or keystone_findings.has_finding(child)):
            # There is nothing to inspect, because K-ORC has not created or found the resource yet.
            return False
        if child.kind == kinds.KORC_APPLICATION_CREDENTIAL:
            return child.status.id == application_credential_of(self.request.inputs.order.status).id
        if child.kind == kinds.KORC_DOMAIN:
            # Inspect a domain only for an existing project, a group or a person, because the ControlPlane allows those
            # by their domain's name.
            spec = self.request.inputs.order.spec
            return bool(spec.get("existing") or spec.get("group") or spec.get("user"))
        if child.kind == kinds.KORC_ENDPOINT:
            # Skip a detached Endpoint, because a newer child now manages its Keystone endpoint.
            return not adoption.keeps_resource_on_delete(child)
        return True

    @property
    def _is_paused(self) -> bool:
        order = self.request.inputs.order
        return bool(order.paused) or order.restoring


def finish_inspection(state: InspectionState, progress: InspectionProgress, now: datetime) -> InspectionState:
    """Returns the state after an inspection that has ended or failed."""
    failing_since = None
    if progress.failure:
        failing_since = state.failing_since or now
    update = {"id": "", "failure": progress.failure, "failing_since": failing_since, "refused": progress.is_rejected}
    return state.model_copy(update=update)


def _backoff_after(elapsed: timedelta) -> timedelta:
    """Returns the backoff for a problem that has lasted this long."""
    return timedelta(seconds=poll_intervals.repeat_interval(elapsed.total_seconds()))
