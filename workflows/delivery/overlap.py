"""Rotation with an overlap: which generation of a credential is live, which comes next, and when.

Each generation is a child, `credential-v<N>`, and a Secret with its value, `secret-v<N>`. The next generation is made
beside the live one. Once it works, the status switches and the old generation stays for a grace period. A rotation that
falls due meanwhile waits, so at most two generations are valid. Everything follows from the status, the children and
the delivered Secret, so a rotation that was cut off continues.

After a leak, the generations up to `revoked` get no grace period. The status has that number once they have ended.

A kind subclasses `Overlap` with the kind of its children, and overrides what their controller can report.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property
from typing import ClassVar, Self

from workflows.api.child import Child
from workflows.api.kinds import SECRET, Kind
from workflows.api.rotation import CredentialStatus, Schedule
from workflows.children.manifests import Manifests
from workflows.reconcile.observed import Body, Seen, fingerprint
from workflows.reconcile.times import nearest

CREDENTIAL = "credential-v"
VALUE = "secret-v"


@dataclass(frozen=True, kw_only=True)
class Terms:
    """What an order declares about its generations.

    delivered  the Secret beside the order
    declared   the lowest generation to hold
    """

    children: Manifests
    delivered: Body
    schedule: Schedule
    declared: int = 1
    paused: bool = False


@dataclass(frozen=True)
class Overlap:
    """An order's generations, from its status and its observed children. Generation 0 means that there is none.

    kind       of the children
    stems      of the names of the children and of their Secrets, if they differ from the usual ones
    id_key     the key of the delivered Secret that has the id of its credential
    value_key  the key of a generation's Secret that has its value
    """

    kind: ClassVar[Kind]
    stems: ClassVar[tuple[str, str]] = (CREDENTIAL, VALUE)
    id_key: ClassVar[str]
    value_key: ClassVar[str]

    terms: Terms
    status: CredentialStatus
    seen: Seen

    def id_of(self, number: int) -> str:
        """The id by which clients use an existing generation; empty while it is unknown."""
        return self.credentials[number].metadata.name

    def expiry_of(self, number: int) -> datetime | None:
        """When an existing generation stops working by itself."""
        return None

    def failed(self, number: int) -> bool:
        """True if an existing generation was refused, so that only a higher one helps."""
        return False

    def ended(self, number: int) -> str:
        """Why the generation no longer works, as the rest of a sentence; empty if it does."""
        child = self.credentials.get(number)
        if child is None or child.deleting:
            return "is gone"
        return "has expired" if self.expired(number) else ""

    @property
    def defect(self) -> str:
        """Why the live generation has to be replaced at once; empty if it gives the declared access."""
        return self.ended(self.live)

    @property
    def spent(self) -> int:
        """The highest number that was used before a restore. The status may not have it, and the next one skips it."""
        return 0

    @property
    def revoked(self) -> int:
        """The highest generation that gets no grace period."""
        return 0

    @cached_property
    def credentials(self) -> dict[int, Child]:
        return self.terms.children.generations(self.kind, self.stems[0], self.seen)

    @property
    def live(self) -> int:
        return self.status.generation or 0

    @property
    def previous(self) -> int:
        return self.status.previous_generation or 0

    @cached_property
    def delivered(self) -> int:
        """The generation in the delivered Secret, if it still works."""
        for number in self.credentials:
            if self.is_delivered(number) and not self.ended(number):
                return number
        return 0

    @property
    def declared(self) -> int:
        return self.terms.declared

    @property
    def replace_at(self) -> datetime | None:
        """The schedule's time, but at least one grace period before the expiry, even without a schedule."""
        schedule, expiry = self.terms.schedule, self.status.expires_at
        times = (schedule.after(self.status.last_rotation), expiry - schedule.grace_period if expiry else None)
        return min(filter(None, times), default=None)

    @property
    def next_date(self) -> datetime | None:
        """When the generations change without any event."""
        return nearest(self.seen.now, self.replace_at, self.status.previous_delete_at, self.status.expires_at)

    @property
    def due(self) -> bool:
        scheduled = self.replace_at is not None and self.replace_at <= self.seen.now
        return scheduled or self.declared > self.live or not self.has_secret(self.live)

    @property
    def in_grace(self) -> bool:
        end = self.status.previous_delete_at
        return end is not None and end > self.seen.now

    @property
    def wanted(self) -> int:
        """The generation to work towards: the live one, or its successor."""
        if not self.live:
            return max(self._next_unused, self._newest_child)
        if self.terms.paused:
            return self.live
        if self._successor_is_under_way:
            return self._newest_child
        if self._must_be_replaced_now:
            return self._next_unused
        if self.due and not self.previous:  # at most two generations are valid at a time
            return self._next_unused
        return self.live

    @property
    def _next_unused(self) -> int:
        return max(self.declared, self.live + 1, self.previous + 1, self.spent + 1)

    @property
    def _newest_child(self) -> int:
        return max((number for number, child in self.credentials.items() if not child.deleting), default=0)

    @property
    def _successor_is_under_way(self) -> bool:
        """True if a later generation exists. A failed one counts until the order declares a higher one."""
        newest = self._newest_child
        if newest <= max(self.live, self.spent):
            return False
        is_given_up = self.failed(newest) and self.declared > newest
        return not is_given_up

    @property
    def _must_be_replaced_now(self) -> bool:
        """True if the successor cannot wait for the end of a grace period."""
        if self.defect or self.spent > self.live:
            return True
        # The previous generation stays while it is delivered, so waiting for its end would never deliver another.
        return self.delivered == self.previous and not self.has_secret(self.live)

    def kept(self, wanted: int) -> set[int]:
        """The generations that stay: live, wanted, delivered, and the previous one during its grace period."""
        kept = {self.live, self.delivered}
        if not self.spoiled(wanted):
            kept.add(wanted)
        if self.in_grace:
            kept.add(self.previous)
        return kept - {number for number, child in self.credentials.items() if child.deleting}

    def has_secret(self, number: int) -> bool:
        secret = self.terms.children.own(SECRET, f"{self.stems[1]}{number}", self.seen)
        return secret is not None and bool(secret.data.get(self.value_key))

    def is_delivered(self, number: int) -> bool:
        secret, id_ = self.seen.of(self.terms.delivered), self.id_of(number)
        return bool(id_) and secret is not None and secret.data.get(self.id_key) == fingerprint(id_.encode())

    def expired(self, number: int) -> bool:
        reported = self.status.expires_at if number == self.live else None
        expiry = reported or self.expiry_of(number)
        return expiry is not None and expiry <= self.seen.now

    def spoiled(self, number: int) -> bool:
        """True if a generation that was begun can never be delivered. It is removed like a stray, and made again."""
        if number not in self.credentials or self.failed(number):
            return False
        return not self.has_secret(number) or self.expired(number)

    def deserves_grace(self, number: int) -> bool:
        return number in self.credentials

    def recovered(self) -> Self:
        """Restores a lost status from the delivered Secret, and forgets a previous generation that is gone."""
        if self.delivered > max(self.live, self.previous):
            working = (number for number in self.credentials if number < self.delivered and not self.ended(number))
            made = None if self.live else self.credentials[self.delivered].metadata.creation_timestamp
            return self._with(generation=max(working, default=0)).switched(self.delivered, made or self.seen.now)
        if self.previous not in self.credentials:
            return self._superseding(0, self.seen.now)
        # A lowered grace period applies to the running one too, so that a leaked credential can be ended.
        latest = self.seen.now + self._grace_of(self.previous)
        return self._with(previous_delete_at=min(self.status.previous_delete_at or latest, latest))

    def switched(self, number: int, at: datetime) -> Self:
        """With this generation as the live one. The old one's grace period begins, unless it was never delivered."""
        undelivered = self.previous and (self.delivered == self.previous or not self.live)
        kept = self if undelivered else self._superseding(self.live, at)
        if not number:
            return kept._with(generation=None, id=None, expires_at=None, last_rotation=None)
        return kept._with(generation=number, id=self.id_of(number), expires_at=self.expiry_of(number), last_rotation=at)

    def with_revocation_confirmed(self) -> Self:
        """Records `revoked` if its generations are gone. Call it only while no removal is under way."""
        remain = any(number <= self.revoked for number in self.credentials)
        if remain or not 0 < self.revoked < self.live:
            return self
        return self._with(revoked_generation=self.revoked)

    def reported(self) -> CredentialStatus:
        """The status to write."""
        return self._with(next_rotation=self.replace_at if self.terms.schedule.interval else None).status

    def _grace_of(self, number: int) -> timedelta:
        return timedelta() if number <= self.revoked else self.terms.schedule.grace_period

    def _superseding(self, number: int, at: datetime) -> Self:
        if not self.deserves_grace(number):
            return self._with(previous_generation=None, previous_id=None, previous_delete_at=None)
        end = at + self._grace_of(number)
        return self._with(previous_generation=number, previous_id=self.id_of(number), previous_delete_at=end)

    def _with(self, **fields: object) -> Self:
        return replace(self, status=CredentialStatus.model_validate(dict(self.status) | fields))
