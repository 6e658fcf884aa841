"""The generations of a vhost's user. `workflows.delivery.overlap` has the rules of their rotation.

Deleting a user closes its connections, and oslo.messaging never reads a new URL. So after its grace period a user stays
while it has a connection, and no longer counts as one of the two generations. A declared generation above it ends that.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cached_property
from typing import Self

from workflows.api.child import Child
from workflows.api.kinds import BROKER_PERMISSION, BROKER_USER, BROKER_VHOST
from workflows.children.manifests import requested, revoked
from workflows.children.state import Phase
from workflows.delivery.overlap import Overlap, Terms
from workflows.rabbitmqvhost.bus import Answers
from workflows.rabbitmqvhost.cluster import Bus
from workflows.rabbitmqvhost.topology import MADE_FOR, PASSWORD, PERMISSION, STRAY, USER, Topology, state_of
from workflows.reconcile.decision import Write, annotate
from workflows.reconcile.observed import reference_to
from workflows.reconcile.times import parsed, rfc3339

UNUSED_SINCE = "c5c3.io/unused-since"
"""Annotation of the Permission of a kept user: empty while that has a connection, else the first time without."""
_CHECKED = "c5c3.io/found-unused"
"""The same time for a user that has never had a connection after its grace period, and so raises no alert."""

RECHECK = timedelta(minutes=10)
"""The time between the two empty lists after which a user is deleted. A client that reconnects is missing from one."""
_RECONNECT = timedelta(seconds=30)
"""The longest pause of oslo.messaging between two attempts to connect."""


@dataclass(frozen=True, kw_only=True)
class UserTerms(Terms):
    """The order's terms, with the broker's answers. `limits` are those of a new vhost."""

    topology: Topology
    bus: Bus
    answers: Answers = field(default_factory=Answers)
    limits: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True)
class Replaced:
    """The decision on a user whose grace period is over. `until` is the time of the next check."""

    keep: bool
    until: datetime | None = None
    writes: tuple[Write, ...] = ()


@dataclass(frozen=True)
class Users(Overlap):
    kind = BROKER_USER
    stems = (USER, PASSWORD)
    id_key = "username"
    value_key = "password"

    terms: UserTerms

    @cached_property
    def permissions(self) -> dict[int, Child]:
        return self.terms.children.generations(BROKER_PERMISSION, PERMISSION, self.seen)

    def id_of(self, number: int) -> str:
        return self.terms.topology.user_name(number)

    def failed(self, number: int) -> bool:
        children = (self.credentials[number], self.permissions.get(number))
        return any(child is not None and state_of(child).phase is Phase.FAILED for child in children)

    def ended(self, number: int) -> str:
        permission = self.permissions.get(number)
        if super().ended(number) or permission is None or permission.deleting:
            return "has lost its User or its Permission"
        return ""

    @property
    def declared(self) -> int:
        """`rotate` records its request on the Vhost."""
        return max(self.terms.declared, requested(self.terms.children.own(BROKER_VHOST, "vhost", self.seen)))

    @property
    def revoked(self) -> int:
        return revoked(self.terms.children.own(BROKER_VHOST, "vhost", self.seen))

    @property
    def highest_restored(self) -> int:
        """A user that has come out of a backup may have been revoked since, so it is replaced at once."""
        made_for = {number: child.metadata.annotations.get(MADE_FOR) for number, child in self.credentials.items()}
        restored = [number for number, uid in made_for.items() if uid not in (None, self.seen.uid)]
        return max(restored, default=0)

    @property
    def due(self) -> bool:
        return super().due or self.highest_restored >= self.live

    @property
    def wanted(self) -> int:
        """A number is skipped if the broker has a user of that name without a child."""
        wanted, answers = super().wanted, self.terms.answers
        taken = (
            answers.permitted | answers.others | self.terms.children.generations(BROKER_USER, STRAY, self.seen).keys()
        )
        while wanted != self.live and (wanted in taken or wanted in self.credentials) and not self._is_begun(wanted):
            wanted += 1
        return wanted

    @property
    def to_try(self) -> set[int]:
        """The generations whose login counts: the live one, and the next once the operator has declared it."""
        permission = self.permissions.get(self.wanted)
        is_declared = permission is not None and state_of(permission).ready
        return {self.live, self.wanted if is_declared else 0} - {0}

    @property
    def spared(self) -> frozenset[int]:
        """After a restore, clients may use a later user than the children have. It stays until the next delivery."""
        if not self.highest_restored or self.delivered > self.highest_restored:
            return frozenset()
        return frozenset(
            number
            for number in self.terms.answers.permitted - self.credentials.keys()
            if number > self.highest_restored
        )

    def deserves_grace(self, number: int) -> bool:
        """A restored user had been revoked if a later one exists."""
        return super().deserves_grace(number) and not (number <= self.highest_restored and self.spared)

    def recovered(self) -> Self:
        """Also ends a grace period that is over, unless its user is still the delivered one."""
        users = super().recovered()
        if users.previous and not users.in_grace and users.delivered != users.previous:
            return users._superseding(0, self.seen.now)
        return users

    def with_revocation_confirmed(self) -> Self:
        """The broker's answer is the proof, because the operator may release a child without deleting its user."""
        answers = self.terms.answers
        remain = any(number <= self.revoked for number in answers.permitted)
        if remain or answers.silence or self.terms.bus.unavailable:
            return self
        return super().with_revocation_confirmed()

    @cached_property
    def replaced(self) -> dict[int, Replaced]:
        """The decisions on the older users that are neither in their grace period nor delivered."""
        return {
            number: self._replaced(number)
            for number, child in self.credentials.items()
            if number < self.live and number not in (self.previous, self.delivered) and not child.deleting
        }

    def was_connected(self, number: int) -> bool:
        """True if a replaced user with a Permission has had a connection after its grace period."""
        return number in self.terms.answers.connected or UNUSED_SINCE in self.permissions[number].metadata.annotations

    def _is_begun(self, number: int) -> bool:
        return number in self.credentials and not self.credentials[number].deleting

    def _replaced(self, number: int) -> Replaced:
        """A Permission that is lost has cut the user's connections off already."""
        answers, now, permission = self.terms.answers, self.seen.now, self.permissions.get(number)
        cut_off = number < self.declared <= self.live and not self.in_grace
        if cut_off or number <= self.revoked or permission is None or permission.deleting:
            return Replaced(keep=False)
        if number in answers.connected:
            is_marked = permission.metadata.annotations.get(UNUSED_SINCE) == ""
            writes = () if is_marked else (annotate(reference_to(permission), UNUSED_SINCE, ""),)
            return Replaced(keep=True, until=now + RECHECK, writes=writes)
        whole = self.terms.bus.whole_since
        if answers.silence or whole is None:
            return Replaced(keep=True, until=now + RECHECK)
        if now < whole + _RECONNECT:
            return Replaced(keep=True, until=whole + _RECONNECT)
        return self._unused(number, permission, whole)

    def _unused(self, number: int, permission: Child, whole: datetime) -> Replaced:
        """A user without a connection ends at the second check. All replicas have been ready since `whole`."""
        now = self.seen.now
        if self.was_connected(number):
            key = UNUSED_SINCE
            pause = RECHECK
        else:
            key = _CHECKED
            pause = min(RECHECK, self.terms.schedule.grace_period)  # a short grace period asks for a quick end
            # A user that was replaced by hand, or has come out of a backup, may have leaked.
            if not pause or number < self.declared or number <= self.highest_restored:
                return Replaced(keep=False)

        first_check = parsed(permission.metadata.annotations.get(key, ""))
        if first_check is None or first_check < whole:
            return Replaced(
                keep=True, until=now + pause, writes=(annotate(reference_to(permission), key, rfc3339(now)),)
            )
        if now < first_check + pause:
            return Replaced(keep=True, until=first_check + pause)
        return Replaced(keep=False)
