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
from workflows.children.manifests import read_requested_generation, read_revoked_generation
from workflows.children.state import Phase
from workflows.delivery.overlap import RESTORED, OverlappingRotation, RotationTerms
from workflows.rabbitmqvhost.bus import BrokerReport
from workflows.rabbitmqvhost.cluster import BrokerCluster
from workflows.rabbitmqvhost.removal import describe_open_connections
from workflows.rabbitmqvhost.topology import MADE_FOR, PASSWORD, PERMISSION, STRAY, USER, Topology, state_of
from workflows.reconcile.decision import Write, annotate
from workflows.reconcile.observed import reference_to
from workflows.reconcile.times import parse_rfc3339, rfc3339

UNUSED_SINCE = "c5c3.io/unused-since"
"""Annotation of an old user's Permission: since when the user has no connection. It is empty while there is one."""
_CHECKED = "c5c3.io/found-unused"
"""Like `UNUSED_SINCE`, for a user that has had no connection since its grace period. Such a user raises no alert."""

RECHECK = timedelta(minutes=10)
"""The time between the two empty lists after which a user is deleted. A client that reconnects is missing from one."""
_RECONNECT = timedelta(seconds=30)
"""The longest pause of oslo.messaging between two attempts to connect."""


@dataclass(frozen=True, kw_only=True)
class UserTerms(RotationTerms):
    """Adds the broker and its answers to what the order declares. `limits` are given to a new vhost."""

    topology: Topology
    broker: BrokerCluster
    report: BrokerReport = field(default_factory=BrokerReport)
    limits: dict[str, int] = field(default_factory=dict)
    management_access: bool = False


@dataclass(frozen=True)
class OldUser:
    """Says whether a user whose grace period is over is kept. `until` is the time of its next check."""

    keep: bool
    until: datetime | None = None
    writes: tuple[Write, ...] = ()


@dataclass(frozen=True)
class UserGenerations(OverlappingRotation):
    """Applies the rules of `OverlappingRotation` to the users in a broker.

    A generation is a Secret, a User and a Permission.
    """

    kind = BROKER_USER
    stems = (USER, PASSWORD)
    id_key = "username"
    value_key = "password"

    terms: UserTerms

    @cached_property
    def permissions(self) -> dict[int, Child]:
        return self.terms.children.generations(BROKER_PERMISSION, PERMISSION, self.observed)

    def id_of(self, generation: int) -> str:
        return self.terms.topology.user_name(generation)

    def has_failed(self, generation: int) -> bool:
        children = (self.credentials[generation], self.permissions.get(generation))
        return any(child is not None and state_of(child).phase is Phase.FAILED for child in children)

    def end_reason(self, generation: int) -> str:
        permission = self.permissions.get(generation)
        if super().end_reason(generation) or permission is None or permission.deleting:
            return "is missing its User or Permission object"
        return ""

    @property
    def declared(self) -> int:
        """Returns the generation that the spec or `rotate` asks for, whichever is higher.

        `rotate` records its request on the Vhost.
        """
        return max(self.terms.spec_generation, read_requested_generation(self._vhost))

    @property
    def revoked(self) -> int:
        return read_revoked_generation(self._vhost)

    @property
    def highest_restored(self) -> int:
        """Returns the highest generation whose User has come out of a backup, or 0."""
        restored = []
        for generation, child in self.credentials.items():
            annotations = child.metadata.annotations
            if RESTORED in annotations or annotations.get(MADE_FOR) not in (None, self.observed.uid):
                restored.append(generation)
        return max(restored, default=0)

    @property
    def is_due(self) -> bool:
        # A restored user may have been revoked since the backup, so it is replaced at once.
        return super().is_due or self.highest_restored >= self.live

    @property
    def desired(self) -> int:
        """Returns the generation to work towards. It skips the numbers whose user name is taken."""
        desired_generation = super().desired
        while desired_generation != self.live and self._is_taken(desired_generation):
            desired_generation += 1
        return desired_generation

    @property
    def logins_to_try(self) -> set[int]:
        """Returns the generations to log in with: the live one, and the next once the operator has declared it."""
        numbers = {self.live} if self.live else set()
        desired_generation = self.desired
        permission = self.permissions.get(desired_generation)
        if permission is not None and state_of(permission).ready:
            numbers.add(desired_generation)
        return numbers

    @property
    def newer_than_backup(self) -> frozenset[int]:
        """Returns the broker's users that were created after the backup from which the order was restored.

        They have no children, but clients may use them. So they stay until the next generation is delivered.
        """
        restored = self.highest_restored
        if not restored or self.delivered > restored:
            return frozenset()
        childless = self.terms.report.permitted_users - self.credentials.keys()
        return frozenset(generation for generation in childless if generation > restored)

    def deserves_grace(self, generation: int) -> bool:
        if generation <= self.highest_restored and self.newer_than_backup:
            # This user had already been replaced and is valid again only because of a restore, so it gets no grace
            # period.
            return False
        return super().deserves_grace(generation)

    def with_recovered_status(self) -> Self:
        """Restores a lost status from the children, and forgets a previous generation whose grace period is over.

        A user that is kept for its connections then no longer delays the next rotation.
        """
        users = super().with_recovered_status()
        if users.previous and not users.in_grace and users.delivered != users.previous:
            return users._with_previous_generation(0, self.observed.now)
        return users

    def with_revocation_confirmed(self) -> Self:
        """Returns a copy whose status confirms a `rotate --now`, once the broker reports none of the revoked users.

        Deleted children are no proof, because the operator may let a User go and leave its user in the broker.
        """
        report = self.terms.report
        if report.error or self.terms.broker.unavailable:
            return self
        if any(generation <= self.revoked for generation in report.permitted_users) or self.unclosed:
            return self
        return super().with_revocation_confirmed()

    @property
    def unclosed(self) -> tuple[str, ...]:
        """Returns why a user that `rotate --now` has ended may still be connected."""
        is_confirmed = self.revoked <= (self.status.revoked_generation or 0)
        return () if is_confirmed else describe_open_connections(self.terms.broker)

    @cached_property
    def old_users(self) -> dict[int, OldUser]:
        """Decides on each older generation that is neither in its grace period nor delivered."""
        return {
            generation: self._decide_old_user(generation)
            for generation, child in self.credentials.items()
            if generation < self.live and generation not in (self.previous, self.delivered) and not child.deleting
        }

    def was_connected(self, generation: int) -> bool:
        """True if an old user has had a connection after its grace period. The user must have a Permission."""
        return (
            generation in self.terms.report.connected_users
            or UNUSED_SINCE in self.permissions[generation].metadata.annotations
        )

    @property
    def _vhost(self) -> Child | None:
        return self.terms.children.find_owned(BROKER_VHOST, "vhost", self.observed)

    def _is_taken(self, generation: int) -> bool:
        """True if a new generation cannot have this number, because an earlier or a foreign user has its name."""
        if generation in self.credentials:
            # An existing User is the new generation itself, so it blocks the number only while it is being deleted.
            return self.credentials[generation].deleting
        report = self.terms.report
        if generation in report.permitted_users or generation in report.foreign_users:
            return True
        return generation in self.terms.children.generations(BROKER_USER, STRAY, self.observed)

    def _decide_old_user(self, generation: int) -> OldUser:
        permission = self.permissions.get(generation)
        if permission is None or permission.deleting:
            # Without a Permission, clients cannot reconnect anyway. Delete the user, which closes their open
            # connections.
            return OldUser(keep=False)
        # Explicitly requesting a higher generation disconnects older users, once that generation is live and the grace
        # period is over.
        is_cut_off_by_spec = generation < self.declared <= self.live and not self.in_grace
        if is_cut_off_by_spec or generation <= self.revoked:
            return OldUser(keep=False)

        now = self.observed.now
        if generation in self.terms.report.connected_users:
            is_marked = permission.metadata.annotations.get(UNUSED_SINCE) == ""
            writes = () if is_marked else (annotate(reference_to(permission), UNUSED_SINCE, ""),)
            return OldUser(keep=True, until=now + RECHECK, writes=writes)

        # Keep the user while a replica is down or has just restarted, because the list of connections may be
        # incomplete.
        all_ready_since = self.terms.broker.all_ready_since
        if self.terms.report.error or all_ready_since is None:
            return OldUser(keep=True, until=now + RECHECK)
        if now < all_ready_since + _RECONNECT:
            return OldUser(keep=True, until=all_ready_since + _RECONNECT)
        return self._decide_unused(generation, permission, all_ready_since)

    def _decide_unused(self, generation: int, permission: Child, all_ready_since: datetime) -> OldUser:
        """Decides on an old user that has no connection now. It is normally kept until a second check finds none."""
        now = self.observed.now
        if self.was_connected(generation):
            key = UNUSED_SINCE
            pause = RECHECK
        else:
            key = _CHECKED
            # Never wait longer than the grace period, because a short one means that old users should be deleted
            # quickly.
            pause = min(RECHECK, self.terms.schedule.grace_period)
            # Skip the second check for a user that was rotated manually or restored from a backup, because its password
            # may have leaked.
            if not pause or generation < self.declared or generation <= self.highest_restored:
                return OldUser(keep=False)

        first_check = parse_rfc3339(permission.metadata.annotations.get(key, ""))
        # A check from before a replica's restart does not count, because clients may still be reconnecting.
        if first_check is None or first_check < all_ready_since:
            record = annotate(reference_to(permission), key, rfc3339(now))
            return OldUser(keep=True, until=now + pause, writes=(record,))
        if now < first_check + pause:
            return OldUser(keep=True, until=first_check + pause)
        return OldUser(keep=False)
