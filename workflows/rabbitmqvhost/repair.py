"""Checks that the users of a vhost can log in, and has the topology operator declare again what the broker has lost.

A Ready child shows only that the operator's last request succeeded, and the broker may have lost its data since. So a
generation counts only if its login opens the vhost. After a refused login, an annotation makes the operator declare the
missing part again, with the same password.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.api.kinds import BROKER_VHOST
from workflows.rabbitmqvhost import reasons
from workflows.rabbitmqvhost.bus import LoginState
from workflows.rabbitmqvhost.users import UserGenerations
from workflows.reconcile.decision import Write, patch
from workflows.reconcile.observed import Body, Observed, reference_to
from workflows.reconcile.times import parse_rfc3339, rfc3339
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready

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
