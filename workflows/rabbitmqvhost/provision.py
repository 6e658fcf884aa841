"""Decides on `VhostReady`: the vhost, the next generation of its user, and the removal of older ones.

A Ready child shows only that the operator's last request succeeded, and the broker may have lost its data since. So a
generation counts only if its login opens the vhost. After a refused login, an annotation makes the operator declare the
missing part again, with the same password.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from workflows.api.child import Child
from workflows.api.kinds import BROKER_VHOST
from workflows.api.orders.rabbitmqvhost import CONNECTED_USERS, as_fields
from workflows.api.rotation import CredentialStatus
from workflows.children.removal import Removing
from workflows.children.state import ChildState, Phase, foreign_or_deleting
from workflows.rabbitmqvhost import reasons, removal, topology
from workflows.rabbitmqvhost.bus import Access
from workflows.rabbitmqvhost.topology import MADE_FOR, TAG, decide_child
from workflows.rabbitmqvhost.users import Users, UserTerms
from workflows.reconcile.decision import Act, Decision, Write, patch, write
from workflows.reconcile.observed import Body, Seen, reference_to
from workflows.reconcile.times import nearest, parsed, rfc3339
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready

_REDECLARED = "c5c3.io/redeclared"
"""Annotation of a child: when the operator was last made to declare it again."""
_LOST = "c5c3.io/vhost-lost"
"""Annotation of the Vhost: when the broker was found without it."""

_REDECLARE_PAUSE = timedelta(seconds=30)
_LOSS_REPORTED = timedelta(hours=24)


@dataclass(frozen=True)
class _Stop:
    """An obstacle, with the reason under which it is reported and the writes that may remove it."""

    reason: str
    message: str
    writes: tuple[Write, ...] = ()

    @property
    def is_final(self) -> bool:
        return self.reason in (reasons.ERROR, reasons.FAILED)


def decide(terms: UserTerms, status: CredentialStatus, seen: Seen, *, retains: bool) -> Decision:
    """The condition, the status and the next writes. `retains` is the order's deletion policy."""
    if missing := [kind for kind in topology.KINDS if kind in seen.unserved]:
        message = (
            f"The management cluster does not serve {missing[0].kind} of {missing[0].group}. Install the RabbitMQ"
            " Messaging Topology Operator, 1.20 or newer."
        )
        return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.NO_OPERATOR, message, REFRESH_SECONDS))
    users = Users(terms, status, seen).recovered()
    vhost = _vhost(terms, seen, retains=retains)
    if vhost is not None and (not users.live or vhost.reason in (reasons.ERROR, reasons.COLLISION)):
        return _stopped(vhost, vhost.writes, {})
    wanted, successor = users.wanted, None
    if wanted != users.live:
        successor = _broker(terms) or (vhost and replace(vhost, writes=())) or _generation(users, wanted)
        if successor is None:
            users = users.switched(wanted, seen.now).recovered()
    current = _current(users, successor)
    kept = users.kept(wanted) | users.spared | {number for number, old in users.replaced.items() if old.keep}
    removing = Removing() if _broker(terms) else removal.decide_users(terms.topology, kept, terms.answers, seen)
    if not removing.left:
        users = users.with_revocation_confirmed()
    older = None if current else _older(users, kept)
    stops = [each for each in (vhost, successor, current, older) if each is not None]
    writes = [each for stop in stops for each in stop.writes]
    writes += [each for old in users.replaced.values() for each in old.writes]
    writes += removing.writes
    unique = tuple({(each.act, each.key): each for each in writes}.values())
    fields = {
        "vhost": terms.topology.vhost_name,
        **as_fields(users.reported()),
        CONNECTED_USERS: _connected(users) or None,
    }
    if blocker := current or (successor if successor and successor.is_final else None):
        return _stopped(blocker, unique, fields)
    verdict = _working(users, successor, removing, repairs=older is not None)
    return Decision(
        verdict=verdict, writes=unique, fields=fields, linger=removing.linger or _awaits_operator(successor)
    )


def _stopped(stop: _Stop, writes: tuple[Write, ...], fields: dict[str, object]) -> Decision:
    requeue = REFRESH_SECONDS if stop.reason == reasons.ERROR else WAIT_SECONDS
    verdict = not_ready(reasons.VHOST_READY, stop.reason, stop.message, requeue)
    return Decision(verdict=verdict, writes=writes, fields=fields, linger=_awaits_operator(stop))


def _awaits_operator(stop: _Stop | None) -> bool:
    return stop is not None and stop.reason in (reasons.WAITING_FOR_VHOST, reasons.WAITING_FOR_USER)


def _of_child(state: ChildState, waiting: str) -> _Stop | None:
    if state.ready:
        return None
    reason = {Phase.REFUSED: reasons.ERROR, Phase.FAILED: reasons.FAILED}.get(state.phase, waiting)
    return _Stop(reason, state.message, state.writes)


def _broker(terms: UserTerms) -> _Stop | None:
    """Nothing is made or deleted while the broker cannot show what exists."""
    cause = terms.bus.unavailable or terms.answers.silence
    return _Stop(reasons.WAITING_FOR_BROKER, cause) if cause else None


def _vhost(terms: UserTerms, seen: Seen, *, retains: bool) -> _Stop | None:
    made, answers = terms.topology, terms.answers
    live = seen.of(made.vhost())
    if live is None and (waiting := _broker(terms)):
        return waiting
    if live is None and answers.tags is not None and TAG not in answers.tags and not answers.permitted:
        message = (
            f"{terms.bus} has a vhost {made.vhost_name!r} that no order has made, and it is left alone. Order under"
            " another name, or let the broker's administrator hand it over: rabbitmqctl update_vhost_metadata"
            f" {made.vhost_name} --tags {TAG}"
        )
        return _Stop(reasons.COLLISION, message)
    # CobaltCore writes the order's policy at once, so a stored child may say delete.
    wanted = made.vhost(deletionPolicy="retain") if retains else made.vhost()
    state = decide_child(wanted, made.children.marks, seen, made.new_vhost(terms.limits))
    if state.phase is Phase.WAITING and not state.writes and (waiting := _broker(terms)):
        return waiting
    return _of_child(state, reasons.WAITING_FOR_VHOST)


def _generation(users: Users, number: int) -> _Stop | None:
    """Makes a generation: its Secret, its User, and its Permission once the broker has the user."""
    made, seen = users.terms.topology, users.seen
    marks, secret = made.children.marks, made.secret(number)
    if users.is_unusable(number):
        return _Stop(reasons.WAITING_FOR_USER, f"Generation {number} has lost its password, and is made again.")
    live = seen.of(secret)
    if live is not None and (obstacle := foreign_or_deleting(live, marks)):
        return _of_child(obstacle, reasons.WAITING_FOR_USER)
    if not users.has_secret(number):
        writes = write(Act.DELETE, secret) if live else write(Act.CREATE, secret, log=_cause(users))
        return _Stop(reasons.WAITING_FOR_USER, f"Generation {number} is about to be made.", (writes,))
    user = made.user(number)
    new = {**user, "metadata": {**user["metadata"], "annotations": {MADE_FOR: seen.uid}}}
    return (
        _of_child(decide_child(user, marks, seen, new), reasons.WAITING_FOR_USER)
        or _of_child(decide_child(made.permission(number), marks, seen), reasons.WAITING_FOR_USER)
        or _login(users, number)
    )


def _cause(users: Users) -> str:
    if users.live and users.ended(users.live):
        return f"the User or Permission of generation {users.live} is lost; rotating"
    return (
        f"the password of generation {users.live} is lost; rotating"
        if users.live and not users.has_secret(users.live)
        else ""
    )


def _current(users: Users, successor: _Stop | None) -> _Stop | None:
    """What is wrong with the live generation. A child's status does not count, because a restart turns it False."""
    if not users.live:
        return successor
    lost = users.ended(users.live) or ("" if users.has_secret(users.live) else "has lost its password")
    if lost:
        cause = successor or _Stop(reasons.WAITING_FOR_USER, "")
        return _Stop(cause.reason, f"Generation {users.live} {lost}. {cause.message}".strip())
    made = users.terms.topology
    states = [
        decide_child(body, made.children.marks, users.seen)
        for body in (made.user(users.live), made.permission(users.live))
    ]
    edited = next((state for state in states if state.writes), None)
    return _of_child(edited, reasons.WAITING_FOR_USER) if edited else _login(users, users.live)


def _login(users: Users, number: int) -> _Stop | None:
    made, seen = users.terms.topology, users.seen
    login, name = users.terms.answers.logins.get(number), made.user_name(number)
    if login is None:
        return _Stop(reasons.WAITING_FOR_BROKER, f"The login of user {name!r} is about to be tried.")
    if login.access is Access.OPEN and number in users.terms.answers.narrowed:
        message = (
            f"The permission of user {name!r} in vhost {made.vhost_name!r} was narrowed in the broker, and is being"
            " declared again."
        )
        return _Stop(reasons.LOGIN_REFUSED, message, _redeclare(made.permission(number), seen))
    if login.access is Access.OPEN:
        return None
    if login.access is Access.UNKNOWN:
        return _Stop(reasons.WAITING_FOR_BROKER, login.words)
    if login.access is Access.UNSUPPORTED:
        return _Stop(reasons.NOT_SUPPORTED, login.words)
    missing = {Access.NO_USER: made.user(number), Access.NO_VHOST: made.vhost()}.get(
        login.access, made.permission(number)
    )
    message = (
        f"User {name!r} cannot open vhost {made.vhost_name!r}, and is being declared again. RabbitMQ: {login.words}"
    )
    return _Stop(reasons.LOGIN_REFUSED, message, _redeclare(missing, seen))


def _older(users: Users, kept: set[int]) -> _Stop | None:
    """Repairs the older users that clients may still use. A login would count as a connection, so the list decides."""
    made, answers = users.terms.topology, users.terms.answers
    lost = [
        number
        for number in sorted(kept - (answers.permitted - answers.narrowed))
        if number < users.live and not (answers.silence or users.ended(number)) and users.has_secret(number)
    ]
    bodies = [body for number in lost for body in (made.user(number), made.permission(number))]
    writes = tuple(each for body in bodies for each in _redeclare(body, users.seen))
    return _Stop(reasons.LOGIN_REFUSED, "", writes) if lost else None


def _redeclare(body: Body, seen: Seen) -> tuple[Write, ...]:
    live = seen.of(body)
    last = parsed(live.metadata.annotations.get(_REDECLARED, "")) if live else None
    if live is None or (last is not None and seen.now - last < _REDECLARE_PAUSE):
        return ()
    keys = (_REDECLARED, _LOST) if live.kind == BROKER_VHOST else (_REDECLARED,)
    change = {"metadata": {"annotations": dict.fromkeys(keys, rfc3339(seen.now))}}
    return (patch(reference_to(live), change, log="the broker has lost it, so it is declared again"),)


def _connected(users: Users) -> list[str]:
    """The replaced users that have had a connection after their grace period."""
    return [
        users.id_of(number)
        for number, old in sorted(users.replaced.items())
        if old.keep and users.was_connected(number)
    ]


def _working(users: Users, successor: _Stop | None, removing: Removing, *, repairs: bool) -> Verdict:
    terms, now = users.terms, users.seen.now
    sentences = [f"User {users.id_of(users.live)!r} opens vhost {terms.topology.vhost_name!r} on {terms.bus}."]
    if successor is not None:
        sentences.append(f"Generation {users.wanted} is being made. {successor.message}")
    if users.previous:
        end = users.status.previous_delete_at
        until = rfc3339(end) if end and users.in_grace else "the new password is delivered"
        cut_off = ", and is then cut off even if it is connected" if users.previous < users.declared else ""
        sentences.append(f"User {users.id_of(users.previous)!r} works until {until}{cut_off}.")
    if connected := _connected(users):
        sentences.append(
            f"Clients have not reloaded the Secret, so these users are kept: {', '.join(connected)}. Restart the"
            f" clients, or set spec.passwordGeneration to {users.live} to cut them off."
        )
    for number, old in sorted(users.replaced.items()):
        if old.keep and not users.was_connected(number):
            sentences.append(f"User {users.id_of(number)!r} ends once two checks have found no connection.")
    lost = _lost(users.seen.of(terms.topology.vhost()))
    if lost is not None and now < lost + _LOSS_REPORTED:
        sentences.append(f"The broker had lost the vhost. It was made again at {rfc3339(lost)}, without its messages.")
    if removing.left:
        sentences.append(f"Waiting for {'; '.join(removing.left)}.")
    overdue = (users.previous and not users.in_grace) or any(not old.keep for old in users.replaced.values())
    # An older user without a grace period goes in the reconciliation after the delivery.
    overdue = overdue or users.delivered not in (0, users.live, users.previous)
    dates = (users.next_date, lost and lost + _LOSS_REPORTED, *(old.until for old in users.replaced.values()))
    return Verdict(
        type=reasons.VHOST_READY,
        status=True,
        reason=reasons.PROVISIONED,
        message=" ".join(sentences),
        until=nearest(now, *dates),
        requeue_after=WAIT_SECONDS if successor or overdue or repairs or removing.left else None,
    )


def _lost(vhost: Child | None) -> datetime | None:
    return parsed(vhost.metadata.annotations.get(_LOST, "")) if vhost else None
