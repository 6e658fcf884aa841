"""Decides when to check an order's Keystone resources for drift, and how its conditions report the result.

An **inspection** is one round of probes, and a **finding** is a manual change that it has detected, such as a disabled
user. An inspection begins at a resync, at most once a minute. After a finding or a failure it is repeated with backoff.
It is not repeated after Keystone has rejected the admin credential, because that could lock the admin out.

A condition is checked if the steps report it as True, or with a reason that leaves its resources in use, such as an
outage of the secret store. Any other False condition keeps its reason, and its message adds the earlier findings. The
steps ignore findings, so rotations and deliveries continue, and nothing is repaired in Keystone.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime, timedelta

from workflows.api import kinds
from workflows.api.child import Child
from workflows.api.rotation import application_credential_of
from workflows.children.manifests import ChildManifests
from workflows.declaration.inspection import Inspection
from workflows.keystone import findings, korc, lookup
from workflows.keystone.provision import adoption
from workflows.keystone.resync import messages, probes, record
from workflows.keystone.resync.probes import InspectionProgress
from workflows.keystone.resync.rejection import describe_rejected_admin
from workflows.reconcile import poll_intervals
from workflows.reconcile.decision import Write
from workflows.reconcile.inspection_payloads import InspectionInput, InspectionState
from workflows.reconcile.naming import CLAIMS
from workflows.reconcile.observed import Observed
from workflows.reconcile.times import rfc3339
from workflows.reconcile.verdict import Verdict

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
        return probes.decide_inspection(state.id, self.subjects(observed), self.children, observed)

    def final_writes(self, progress: InspectionProgress, observed: Observed) -> FinalWrites:
        writes: list[Write] = []
        for child in self.subjects(observed):
            if child.metadata.uid in progress.findings:
                writes += record.store_finding(child, progress.findings[child.metadata.uid])
        writes += self._lost_claims(progress, observed)
        writes += probes.discard_all(
            probes.own_probes(self.children, observed), observed, keystone_is_down=bool(progress.failure)
        )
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
        if not own or verdict.reason in findings.REASONS:
            return verdict
        recorded = [(child, finding) for child in own if (finding := record.finding_of(child))]
        worst = min((finding.reason for _, finding in recorded), key=findings.REASONS.index, default="")
        description = messages.describe(self.request.inputs, recorded, own, self.children.plane.region)
        both = f"{verdict.message} A resync also found: {description}" if recorded else verdict.message
        if not self._is_checked(verdict):
            return verdict.model_copy(update={"message": both})

        due_at = self._due_at(state, observed)
        remarks = self._remarks(state, due_at)
        if not verdict.status:
            # Replace the reason only for a missing or disabled resource. Dependent orders use the reason to decide
            # whether they can proceed, and a renamed resource still works.
            reason = worst if worst in (findings.MISSING, findings.DISABLED) else verdict.reason
            sentences = [both, *remarks]
        elif recorded:
            reason = worst
            sentences = [description, *remarks]
        else:
            reason = findings.UNCHECKED if state.failure else verdict.reason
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
            if record.is_inspection_requested(child) and not state.failure:
                pauses.append(LEAST_PAUSE)
            finding = record.finding_of(child)
            if finding is None:
                continue
            if finding.version != record.version_of(child) and not state.failure:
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
        if child.kind not in KINDS or meta.name.endswith(lookup.PROBE) or child.deleting:
            return False
        if not self.children.marks.may_sweep(child.kind, meta):
            return False
        if not (child.status.id or korc.is_up_to_date(child) or record.has_finding(child)):
            # There is nothing to inspect, because K-ORC has not created or found the resource yet.
            return False
        if child.kind == kinds.KORC_APPLICATION_CREDENTIAL:
            return child.status.id == application_credential_of(self.request.inputs.order.status).id
        if child.kind == kinds.KORC_DOMAIN:
            # Inspect a domain only for an existing project or a group, because the ControlPlane allows those by their
            # domain's name.
            spec = self.request.inputs.order.spec
            return bool(spec.get("existing") or spec.get("group"))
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
