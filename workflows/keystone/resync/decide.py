"""Decides which of an order's resources Keystone is asked for, when, and what the order then reports.

Only conditions that the steps report True are checked, because any other has a cause of its own. The steps do not
depend on a finding, so rotations and deliveries go on, and nothing is repaired.

A question begins at a resync, and at most once a minute. An order with a finding, or without an answer, repeats it with
growing pauses. It does not after Keystone has refused the admin, because that could lock the admin out.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from workflows.api import kinds
from workflows.api.child import Child
from workflows.children.manifests import Manifests
from workflows.declaration.inspection import Inspection
from workflows.keystone import adoption, answers, findings, korc
from workflows.keystone.resync import messages, probes, record
from workflows.keystone.resync.probes import Reply
from workflows.reconcile import pace
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Seen
from workflows.reconcile.question import Inspecting, Question
from workflows.reconcile.times import rfc3339
from workflows.reconcile.verdict import Verdict

KINDS = (
    kinds.KORC_PROJECT,
    kinds.KORC_USER,
    kinds.KORC_KEYSTONE_GROUP,
    kinds.KORC_ROLE,
    kinds.KORC_ROLE_ASSIGNMENT,
    kinds.KORC_APPLICATION_CREDENTIAL,
    kinds.KORC_SERVICE,
    kinds.KORC_ENDPOINT,
)
"""The kinds of children that Keystone is asked for, in the order of a message."""

LEAST_PAUSE = timedelta(minutes=1)
_FIRST_REPEAT = timedelta(minutes=2)
"""Longer than `LEAST_PAUSE`, so that a person's resync often does not have to wait."""
_NEXT_LOOK = timedelta(seconds=5)
"""While a question is open. The watcher does not signal a Ready order for a probe."""


@dataclass(frozen=True)
class Closing:
    """The writes after a question: its findings, and then the removal of its probes."""

    writes: tuple[Write, ...]
    linger: bool = False


@dataclass(frozen=True)
class Inquiry:
    """One order's inspection in one reconciliation."""

    request: Inspecting
    inspection: Inspection
    children: Manifests

    def subjects(self, seen: Seen) -> list[Child]:
        """The children that stand for the resources of the True conditions."""
        true = {verdict.type for verdict in self.request.verdicts if verdict.status}
        found = [child for child in seen.children.values() if self._is_subject(child) and self._type_of(child) in true]
        return sorted(found, key=lambda child: (KINDS.index(child.kind), child.metadata.name))

    def begun(self, question_id: str, seen: Seen) -> Question:
        """The question, which is open if it was or is due now."""
        question = self.request.question
        if self._is_paused or not self.subjects(seen):
            return question.dropped()
        due_at = self._due_at(question, seen)
        if question.id or due_at is None or due_at > seen.now:
            return question
        return question.model_copy(update={"id": question_id, "asked_at": seen.now, "wanted": False})

    def reply(self, question: Question, seen: Seen) -> Reply:
        return probes.decide_reply(question.id, self.subjects(seen), self.children, seen)

    def closing(self, reply: Reply, seen: Seen) -> Closing:
        writes: list[Write] = []
        for child in self.subjects(seen):
            if child.metadata.uid in reply.found:
                writes += record.recording(child, reply.found[child.metadata.uid])
        writes += probes.discard_all(probes.own_probes(self.children, seen), seen, failing=bool(reply.failure))
        return Closing(tuple(writes))

    def verdicts(self, question: Question, seen: Seen) -> tuple[Verdict, ...]:
        """The steps' verdicts, with the findings and the state of the question."""
        subjects = self.subjects(seen)
        types = {self._type_of(child) for child in subjects}
        return tuple(
            self._verdict(verdict, subjects, question, seen) if verdict.type in types else verdict
            for verdict in self.request.verdicts
        )

    def _verdict(self, verdict: Verdict, subjects: Sequence[Child], question: Question, seen: Seen) -> Verdict:
        own = [child for child in subjects if self._type_of(child) == verdict.type]
        found = [(child, finding) for child in own if (finding := record.finding_of(child))]
        due_at = self._due_at(question, seen)
        remarks = self._remarks(question, due_at)
        if found:
            reason = min((finding.reason for _, finding in found), key=findings.REASONS.index)
            sentences = [messages.describe(self.request.inputs.ref, found, own, self.children.plane.region), *remarks]
        else:
            reason = findings.UNCHECKED if question.failure else verdict.reason
            sentences = [*remarks, verdict.message]
        until = min(filter(None, (verdict.until, due_at)), default=None)
        return verdict.model_copy(
            update={"status": not found, "reason": reason, "message": " ".join(sentences), "until": until}
        )

    def _remarks(self, question: Question, due_at: datetime | None) -> list[str]:
        remarks = []
        cause = question.failure.rstrip(".")
        if question.refused:
            remarks.append(
                f"Keystone refuses the plane's admin ({cause}). It is not asked again before the next resync; check"
                f" ControlPlane {self.children.plane.key} first."
            )
        elif question.failure:
            remarks.append(f"The last resync has no whole answer from Keystone, and is repeated ({cause}).")
        if question.wanted and not question.id and due_at is not None:
            remarks.append(f"A resync waits until {rfc3339(due_at)}, because an order asks Keystone once a minute.")
        return remarks

    def _due_at(self, question: Question, seen: Seen) -> datetime | None:
        """When the question begins, or an open one is looked at again."""
        if self._is_paused:
            return None
        if question.id:
            return seen.now + _NEXT_LOOK
        pause = self._pause(question, seen)
        if pause is None:
            return None
        return question.asked_at + pause if question.asked_at else seen.now

    def _pause(self, question: Question, seen: Seen) -> timedelta | None:
        """The time between the last question and the next. None if there is nothing to ask."""
        if question.wanted:
            return LEAST_PAUSE
        if question.refused:
            return None
        asked_at = question.asked_at or seen.now
        pauses = []
        if question.failing_since is not None:
            pauses.append(max(LEAST_PAUSE, _grown(asked_at - question.failing_since)))
        for child in self.subjects(seen):
            finding = record.finding_of(child)
            if finding is None:
                continue
            # K-ORC has written the resource since, which may have undone the change.
            is_outdated = finding.version != record.version_of(child) and not question.failure
            pauses.append(LEAST_PAUSE if is_outdated else max(_FIRST_REPEAT, _grown(asked_at - finding.since)))
        return min(pauses, default=None)

    def _type_of(self, child: Child) -> str:
        return self.inspection.condition_of(child, self.children.marks.prefix)

    def _is_subject(self, child: Child) -> bool:
        meta = child.metadata
        if child.kind not in KINDS or meta.name.endswith(answers.PROBE) or child.deleting:
            return False
        if not self.children.marks.sweeps(child.kind, meta):
            return False
        if not (korc.up_to_date(child) or record.exists(child)):
            return False  # K-ORC is at work, and Keystone may still have the former values
        if child.kind == kinds.KORC_APPLICATION_CREDENTIAL:
            return child.status.id == self._live_credential
        # A detached endpoint has left its row to a successor.
        return not (child.kind == kinds.KORC_ENDPOINT and adoption.is_kept(child))

    @property
    def _is_paused(self) -> bool:
        order = self.request.inputs.order
        return bool(order.paused) or order.restoring

    @property
    def _live_credential(self) -> str | None:
        status = self.request.inputs.order.status
        id_: str | None = ((status.get("account") or {}).get("applicationCredential") or status).get("credentialID")
        return id_


def closed(question: Question, reply: Reply, now: datetime) -> Question:
    """The question after its answer, or its failure."""
    failing_since = (question.failing_since or now) if reply.failure else None
    update = {"id": "", "failure": reply.failure, "failing_since": failing_since, "refused": reply.refused}
    return question.model_copy(update=update)


def _grown(lasted: timedelta) -> timedelta:
    return timedelta(seconds=pace.repeat_interval(lasted.total_seconds()))
