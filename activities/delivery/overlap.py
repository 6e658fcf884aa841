"""Rotation with an overlap: which generation of a credential is live, which comes next, and when.

Each generation is a child, `credential-v<N>`, and a Secret with its value, `secret-v<N>`. The next generation is made
beside the live one. Once it works, the status switches and the old generation stays for a grace period. A rotation that
falls due meanwhile waits, so normally two generations are valid at most. Everything follows from the status, the
children and the delivered Secret, so a rotation that was cut off continues.

After a leak, the generations up to `revoked` get no grace period. The status has that number once they have ended.

A kind subclasses `OverlappingRotation` with the kind of its children, and overrides what their controller can report.
"""

from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property
from typing import ClassVar, Self

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.kubernetes.kinds import SECRET, Kind
from activities.api.orders.rotation import CredentialStatus, Schedule
from activities.api.steps.decision import Body, Observed, fingerprint
from activities.api.text.times import earliest_future_time

CREDENTIAL = "credential-v"
VALUE = "secret-v"

RESTORED = "c5c3.io/restored"
"""Annotation of a generation's child, which `after-restore` sets. A snapshot of etcd keeps the order's uid."""


@dataclass(frozen=True, kw_only=True)
class RotationTerms:
    """The parts of an order that govern its rotation.

    delivered_secret  the Secret in the order's namespace, which clients read
    spec_generation   the generation in the spec. It is a minimum, so a live generation above it is not replaced
    """

    children: ChildManifests
    delivered_secret: Body
    schedule: Schedule
    spec_generation: int = 1
    paused: bool = False


@dataclass(frozen=True)
class OverlappingRotation:
    """Answers questions about an order's generations, from its status and its children. Generation 0 means "none".

    A subclass sets:

    kind       the Kubernetes kind of a generation's child
    stems      what precedes the number in the names of that child and of its Secret, such as `credential-v`
    id_key     the key under which the delivered Secret has the credential's id
    value_key  the key under which a generation's Secret has its password or secret
    """

    kind: ClassVar[Kind]
    stems: ClassVar[tuple[str, str]] = (CREDENTIAL, VALUE)
    id_key: ClassVar[str]
    value_key: ClassVar[str]

    terms: RotationTerms
    status: CredentialStatus
    observed: Observed

    def id_of(self, generation: int) -> str:
        """Returns the id or user name with which clients log in. It is empty until the controller reports it."""
        return self.credentials[generation].metadata.name

    def expiry_of(self, generation: int) -> datetime | None:
        """Returns the time at which the generation expires, or None if it never does."""
        return None

    def has_failed(self, generation: int) -> bool:
        """True if the external system has refused the generation for good, so that only a higher one can work."""
        return False

    def end_reason(self, generation: int) -> str:
        """Says why the generation no longer works, such as "has expired". Empty if it works."""
        child = self.credentials.get(generation)
        if child is None or child.deleting:
            return "no longer exists"
        return "has expired" if self.has_expired(generation) else ""

    @property
    def defect(self) -> str:
        """Says why the live generation has to be replaced at once. Empty if it gives the access that was ordered."""
        return self.end_reason(self.live)

    @property
    def highest_restored(self) -> int:
        """Returns the highest generation that existed before the cluster was restored from a backup, or 0.

        The restored status may have a lower number. New generations are numbered above this one.
        """
        return 0

    @property
    def revoked(self) -> int:
        """Returns the highest generation that `rotate --now` has ended. Those up to it get no grace period."""
        return 0

    @cached_property
    def credentials(self) -> dict[int, Child]:
        """Maps the number of each existing generation to its child."""
        return self.terms.children.generations(self.kind, self.stems[0], self.observed)

    @property
    def live(self) -> int:
        """Returns the generation that the status reports as the current one."""
        return self.status.generation or 0

    @property
    def previous(self) -> int:
        return self.status.previous_generation or 0

    @cached_property
    def delivered(self) -> int:
        """Returns the generation that the delivered Secret holds, or 0 if that one no longer works."""
        for generation in self.credentials:
            if self.is_delivered(generation) and not self.end_reason(generation):
                return generation
        return 0

    @property
    def declared(self) -> int:
        return self.terms.spec_generation

    @property
    def replace_at(self) -> datetime | None:
        """Returns the time of the next rotation, or None if there is neither a schedule nor an expiry."""
        schedule = self.terms.schedule
        times = [schedule.after(self.status.last_rotation)]
        if self.status.expires_at:
            # Even without a schedule, clients get a whole grace period before the credential expires.
            times.append(self.status.expires_at - schedule.grace_period)
        return min(filter(None, times), default=None)

    @property
    def next_date(self) -> datetime | None:
        """Returns the time of the next rotation, expiry or end of a grace period, whichever comes first."""
        return earliest_future_time(
            self.observed.now, self.replace_at, self.status.previous_delete_at, self.status.expires_at
        )

    @property
    def is_due(self) -> bool:
        """True if the schedule, a raised generation or a lost Secret calls for a rotation."""
        scheduled = self.replace_at is not None and self.replace_at <= self.observed.now
        return scheduled or self.declared > self.live or not self.has_secret(self.live)

    @property
    def in_grace(self) -> bool:
        end = self.status.previous_delete_at
        return end is not None and end > self.observed.now

    @property
    def desired(self) -> int:
        """Returns the generation to work towards: the live one, or its successor."""
        if not self.live:
            # No credential is live yet. Create the first generation, or finish it if its object already exists.
            return max(self._next_unused_generation, self._newest_child)
        if self.terms.paused:
            # A paused order neither starts nor finishes a rotation.
            return self.live
        if self._successor_is_under_way:
            # Finish the rotation that is in progress before starting another.
            return self._newest_child
        if self._must_be_replaced_now:
            return self._next_unused_generation
        # Start a rotation only after the previous grace period is over, so that at most two generations are valid.
        if self.is_due and not self.previous:
            return self._next_unused_generation
        return self.live

    @property
    def _next_unused_generation(self) -> int:
        """Returns the lowest number that satisfies the spec, and that no earlier generation can have had."""
        return max(self.declared, self.live + 1, self.previous + 1, self.highest_restored + 1)

    @property
    def _newest_child(self) -> int:
        """Returns the highest generation whose child exists and is not being deleted, or 0."""
        return max((generation for generation, child in self.credentials.items() if not child.deleting), default=0)

    @property
    def _successor_is_under_way(self) -> bool:
        """True if the child of a generation after the live one exists, and that generation is still to become live."""
        newest = self._newest_child
        if newest <= self.live:
            return False
        if newest <= self.highest_restored:
            # This generation was restored from a backup and may have been revoked since, so it must not become live.
            return False
        # Keep a failed generation until a higher one is requested, so that the order continues to report its error.
        is_given_up = self.has_failed(newest) and self.declared > newest
        return not is_given_up

    @property
    def _must_be_replaced_now(self) -> bool:
        """True if the live generation needs a successor even while a grace period is running."""
        if self.defect:
            return True
        if self.highest_restored > self.live:
            # The backup contains a newer generation, so the live one may already have been revoked.
            return True
        # A grace period ends only after clients have received the live generation. If its Secret is lost before that,
        # they never will, and waiting for the end of the grace period would last forever.
        clients_have_previous = self.delivered == self.previous
        return clients_have_previous and not self.has_secret(self.live)

    def kept(self, desired_generation: int) -> set[int]:
        """Returns the generations that stay: live, wanted, delivered, and the previous one during its grace period."""
        kept = {self.live, self.delivered}
        if not self.is_unusable(desired_generation):
            kept.add(desired_generation)
        if self.in_grace:
            kept.add(self.previous)
        return kept - {generation for generation, child in self.credentials.items() if child.deleting}

    def has_secret(self, generation: int) -> bool:
        secret = self.terms.children.find_owned(SECRET, f"{self.stems[1]}{generation}", self.observed)
        return secret is not None and bool(secret.data.get(self.value_key))

    def is_delivered(self, generation: int) -> bool:
        secret = self.observed.get(self.terms.delivered_secret)
        id_ = self.id_of(generation)
        if secret is None or not id_:
            return False
        return secret.data.get(self.id_key) == fingerprint(id_.encode())

    def has_expired(self, generation: int) -> bool:
        if generation == self.live and self.status.expires_at:
            expiry: datetime | None = self.status.expires_at
        else:
            expiry = self.expiry_of(generation)
        return expiry is not None and expiry <= self.observed.now

    def is_unusable(self, generation: int) -> bool:
        """True if the generation's child exists, but has lost its Secret or has expired.

        If that generation is not live yet, `kept` leaves it out, so it is deleted and made again.
        """
        if generation not in self.credentials or self.has_failed(generation):
            return False
        return not self.has_secret(generation) or self.has_expired(generation)

    def deserves_grace(self, generation: int) -> bool:
        """True if the generation stays for a grace period when it is replaced."""
        return generation in self.credentials

    def awaits_confirmation(self, generation: int) -> bool:
        """True if the generation's child is gone, but its revocation is not confirmed yet."""
        return False

    def with_recovered_status(self) -> Self:
        """Returns a copy whose status is corrected by the children and the delivered Secret."""
        if self.delivered > max(self.live, self.previous):
            # The delivered Secret is ahead of the status, so the status must be lost or out of date.
            return self._with_delivered_as_live()
        if self.previous not in self.credentials:
            # Keep reporting a credential that may still work, unless that would hold up a rotation.
            is_kept = not (self.in_grace or self.is_due) and self.awaits_confirmation(self.previous)
            return self if is_kept else self._with_previous_generation(0, self.observed.now)
        # Apply a shortened `gracePeriod` to the grace period in progress too, so that a leaked credential can be
        # revoked sooner.
        latest = self._end_of_grace(self.previous, self.observed.now)
        return self._with(previous_delete_at=min(self.status.previous_delete_at or latest, latest))

    def _with_delivered_as_live(self) -> Self:
        """Returns a copy in which the delivered generation is live, for a status that has missed that rotation.

        The newest older generation that still works gets a grace period.
        """
        older = [
            generation
            for generation in self.credentials
            if generation < self.delivered and not self.end_reason(generation)
        ]
        switched_at = self.observed.now
        if not self.live:
            # The time of the last rotation was lost with the status, so use the credential's creation time.
            switched_at = self.credentials[self.delivered].metadata.creation_timestamp or self.observed.now
        former = max(older, default=0)
        missed = self._with(generation=former, id=self.id_of(former) if former else None)
        return missed.with_live_generation(self.delivered, switched_at)

    def with_live_generation(self, generation: int, at: datetime) -> Self:
        """Returns a copy in which `generation` is live since `at`. With 0, no generation is live."""
        # If clients never received the live generation, they still use the previous one, so keep its grace period
        # running.
        keeps_previous = bool(self.previous) and (self.delivered == self.previous or not self.live)
        base = self if keeps_previous else self._with_previous_generation(self.live, at)
        if not generation:
            return base._with(generation=None, id=None, expires_at=None, last_rotation=None)
        return base._with(
            generation=generation, id=self.id_of(generation), expires_at=self.expiry_of(generation), last_rotation=at
        )

    def with_revocation_confirmed(self) -> Self:
        """Returns a copy whose status confirms a `rotate --now`, if all generations that it has ended are gone.

        Call it only while no removal is under way.
        """
        remain = any(generation <= self.revoked for generation in self.credentials)
        if remain or not 0 < self.revoked < self.live:
            return self
        return self._with(revoked_generation=self.revoked)

    def status_to_report(self) -> CredentialStatus:
        """Returns the status to write, with the time of the next scheduled rotation."""
        return self._with(next_rotation=self.replace_at if self.terms.schedule.interval else None).status

    def _end_of_grace(self, generation: int, start: datetime) -> datetime:
        """A grace period ends at the latest when its credential expires, because the next rotation waits for it."""
        if generation <= self.revoked:
            return start
        end = start + self.terms.schedule.grace_period
        return min(end, self.expiry_of(generation) or end)

    def _with_previous_generation(self, generation: int, at: datetime) -> Self:
        """Returns a copy in which the grace period of `generation` begins at `at`.

        With 0, none is running.
        """
        if not self.deserves_grace(generation):
            return self._with(previous_generation=None, previous_id=None, previous_delete_at=None)
        end = self._end_of_grace(generation, at)
        return self._with(previous_generation=generation, previous_id=self.id_of(generation), previous_delete_at=end)

    def _with(self, **fields: object) -> Self:
        return replace(self, status=CredentialStatus.model_validate(dict(self.status) | fields, by_name=True))
