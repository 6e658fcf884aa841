"""Decides on the users of a vhost."""

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, Self

from activities.api.children.manifests import read_requested_generation, read_revoked_generation
from activities.api.children.model import Child
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import BROKER_PERMISSION, BROKER_USER, BROKER_VHOST
from activities.api.orders.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready
from activities.api.steps.decision import Body, Observed, Write, annotate, patch, reference_to
from activities.api.text.times import parse_rfc3339, rfc3339
from activities.delivery.overlap import RESTORED, OverlappingRotation, RotationTerms
from activities.kinds.rabbitmqvhost import reasons
from activities.kinds.rabbitmqvhost.bus import BrokerCluster, BrokerReport, LoginState
from activities.kinds.rabbitmqvhost.removal import describe_open_connections
from activities.kinds.rabbitmqvhost.topology import MADE_FOR, PASSWORD, PERMISSION, STRAY, USER, Topology, state_of

# -- generations -------------------------------------------------------------------------------------------------------
# The generations of a vhost's user. `activities.delivery.overlap` has the rules of their rotation.
#
# Deleting a user closes its connections, and oslo.messaging never reads a new URL. So after its grace period a user
# stays while it has a connection, and no longer counts as one of the two generations. A declared generation above it
# ends that.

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


# -- management access -------------------------------------------------------------------------------------------------
# Gives the users of a vhost access to RabbitMQ's management API, and removes that access again.
#
# The access is the user tag `management`. The topology operator declares a changed User again with the same password,
# which leaves its connections open, and sets `observedGeneration` only after the broker has accepted the change.
#
# An annotation marks the Users whose tags follow `spec.managementAccess`. The tags of other Users are left alone, so
# that an upgrade does not undo an administrator's edit.

_TAGS = ["management"]
_MANAGED_TAGS = "c5c3.io/managed-tags"
"""Annotation of a User that has had management access. It stays after the access is removed."""


def new_user(users: UserGenerations, generation: int) -> dict[str, Any]:
    """Returns the manifest for creating a generation's User."""
    user = users.terms.topology.user(generation)
    user["metadata"]["annotations"] = {MADE_FOR: users.observed.uid}
    if users.terms.management_access:
        user["metadata"]["annotations"][_MANAGED_TAGS] = "true"
        user["spec"]["tags"] = list(_TAGS)
    return user


def pending_changes(users: UserGenerations, kept_generations: set[int]) -> list[ChildState]:
    """Returns the state of each User in `kept_generations` whose access in the broker may differ from the spec."""
    states = [
        _check_user(users, generation, user)
        for generation, user in sorted(users.credentials.items())
        if generation in kept_generations
    ]
    return [state for state in states if state is not None]


def _check_user(users: UserGenerations, generation: int, user: Child) -> ChildState | None:
    wants_access = users.terms.management_access
    is_managed = _MANAGED_TAGS in user.metadata.annotations
    if not wants_access and not is_managed:
        return None

    tags = _TAGS if wants_access else None
    needs_patch = not is_managed or (user.spec.get("tags") or None) != tags
    # A new generation is not waited for, because it becomes live only after its User is ready.
    is_pending = generation <= users.live and user.status.observed_generation != user.metadata.generation
    if not needs_patch and not is_pending:
        return None

    name = users.id_of(generation)
    if not users.has_secret(generation):
        # The topology operator rejects every change of a User whose password Secret is missing.
        if wants_access:
            return None
        message = (
            f"Management access cannot be removed from user {name!r}, because its password is missing. Run"
            " `c5c3-orders rotate --now` on this order to delete the user."
        )
        return ChildState(phase=Phase.WAITING, message=message)

    # A paused order keeps this message, so it must not promise progress.
    message = f"Management access has not been {'granted to' if wants_access else 'removed from'} user {name!r} yet."
    if needs_patch:
        # Use a merge patch, because an apply cannot remove a field that was set when the object was created.
        change = {"metadata": {"annotations": {_MANAGED_TAGS: "true"}}, "spec": {"tags": tags}}
        return ChildState(phase=Phase.WAITING, message=message, writes=(patch(reference_to(user), change),))
    state = state_of(user)
    return replace(state, message=f"{message} {state.message}")


# -- repair ------------------------------------------------------------------------------------------------------------
# Checks that the users of a vhost can log in, and has the topology operator declare again what the broker has lost.
#
# A Ready child shows only that the operator's last request succeeded, and the broker may have lost its data since. So a
# generation counts only if its login opens the vhost. After a refused login, an annotation makes the operator declare
# the missing part again, with the same password.

_REDECLARED = "c5c3.io/redeclared"
"""Annotation of a child: when the operator was last made to declare it again."""
_LOST = "c5c3.io/vhost-lost"
"""Annotation of the Vhost: when the broker was found without it."""

_REDECLARE_PAUSE = timedelta(seconds=30)


@dataclass(frozen=True)
class Obstacle:
    """Describes what keeps the vhost or a user from working: a reason, a message, and the writes that may help."""

    reason: str
    message: str
    writes: tuple[Write, ...] = ()

    @property
    def verdict(self) -> Verdict:
        """Returns the False condition. A foreign child is polled rarely, because only a person can remove it."""
        requeue_after = REFRESH_SECONDS if self.reason == reasons.ERROR else WAIT_SECONDS
        return not_ready(reasons.VHOST_READY, self.reason, self.message, requeue_after)


def check_login(users: UserGenerations, generation: int) -> Obstacle | None:
    """Returns None if this generation's login has opened the vhost, and its permission is complete."""
    topology = users.terms.topology
    report = users.terms.report
    name = topology.user_name(generation)
    login = report.logins.get(generation)
    if login is None:
        return Obstacle(reasons.WAITING_FOR_BROKER, f"The password of user {name!r} has not been verified yet.")

    match login.state:
        case LoginState.OPEN if generation in report.narrowed_users:
            message = (
                f"The permissions of user {name!r} in vhost {topology.vhost_name!r} were reduced in the broker and are"
                " being restored."
            )
            return Obstacle(reasons.LOGIN_REFUSED, message, _redeclare(topology.permission(generation), users.observed))
        case LoginState.OPEN:
            return None
        case LoginState.UNKNOWN:
            return Obstacle(reasons.WAITING_FOR_BROKER, login.message)
        case LoginState.UNSUPPORTED:
            return Obstacle(reasons.NOT_SUPPORTED, login.message)
        case LoginState.NO_USER:
            lost = topology.user(generation)
        case LoginState.NO_VHOST:
            lost = topology.vhost()
        case LoginState.NO_PERMISSION:
            lost = topology.permission(generation)
    message = (
        f"User {name!r} cannot connect to vhost {topology.vhost_name!r}, so its access is being restored. RabbitMQ:"
        f" {login.message}"
    )
    return Obstacle(reasons.LOGIN_REFUSED, message, _redeclare(lost, users.observed))


def broken_older_users(users: UserGenerations, kept_generations: set[int]) -> list[int]:
    """Returns the older generations that clients may still use, and whose permission the broker has lost or narrowed.

    The list of permissions decides, because a login would count as a connection and keep the user.
    """
    report = users.terms.report
    if report.error:
        return []
    intact = report.permitted_users - report.narrowed_users
    older = [generation for generation in sorted(kept_generations - intact) if generation < users.live]
    return [generation for generation in older if not users.end_reason(generation) and users.has_secret(generation)]


def redeclare_user(users: UserGenerations, generation: int) -> tuple[Write, ...]:
    topology = users.terms.topology
    return (
        *_redeclare(topology.user(generation), users.observed),
        *_redeclare(topology.permission(generation), users.observed),
    )


def lost_at(vhost: Child | None) -> datetime | None:
    """Returns when the broker was last found without this vhost, or None if that has never happened."""
    return parse_rfc3339(vhost.metadata.annotations.get(_LOST, "")) if vhost else None


def _redeclare(body: Body, observed: Observed) -> tuple[Write, ...]:
    """Returns the patch that makes the topology operator declare this child in the broker again.

    It returns nothing if the child is missing, or was patched for that purpose within `_REDECLARE_PAUSE`.
    """
    live = observed.get(body)
    if live is None:
        return ()
    last = parse_rfc3339(live.metadata.annotations.get(_REDECLARED, ""))
    if last is not None and observed.now - last < _REDECLARE_PAUSE:
        return ()
    annotations = {_REDECLARED: rfc3339(observed.now)}
    if live.kind == BROKER_VHOST:
        annotations[_LOST] = rfc3339(observed.now)
    change = {"metadata": {"annotations": annotations}}
    return (patch(reference_to(live), change, log="missing or changed in the broker; restoring it"),)
