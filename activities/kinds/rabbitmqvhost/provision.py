"""Decides on `VhostReady`: the vhost, the next generation of its user, and the removal of older ones.

The condition is about the live generation. It stays True while a successor is being made, unless that has failed.
"""

import re
from dataclasses import replace
from datetime import timedelta
from shlex import quote

from activities.api.children.removal import RemovalDecision
from activities.api.children.state import ChildState, Phase, foreign_or_deleting
from activities.api.orders.rotation import CredentialStatus
from activities.api.orders.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready
from activities.api.specs.rabbitmqvhost import CONNECTED_USERS, users_to_status_fields
from activities.api.steps.decision import Decision, Observed, Write, WriteOperation, write
from activities.api.text.times import earliest_future_time, rfc3339
from activities.kinds.rabbitmqvhost import reasons, removal
from activities.kinds.rabbitmqvhost import users as rabbitmqvhost_users
from activities.kinds.rabbitmqvhost.topology import KINDS, TAG, decide_child
from activities.kinds.rabbitmqvhost.users import Obstacle, UserGenerations, UserTerms

_LOSS_REPORTED = timedelta(hours=24)
"""How long the condition's message mentions that the broker had lost the vhost."""


def decide(terms: UserTerms, status: CredentialStatus, observed: Observed, *, retain: bool) -> Decision:
    """Returns the condition, the status and the next writes. `retain` is True if the deletion policy is Retain."""
    if unserved := [kind for kind in KINDS if kind in observed.missing_crds]:
        message = (
            f"The management cluster has no CRD for {unserved[0].kind} in API group {unserved[0].group}. Install the"
            " RabbitMQ Messaging Topology Operator, 1.20 or newer."
        )
        return Decision(verdict=not_ready(reasons.VHOST_READY, reasons.NO_OPERATOR, message, REFRESH_SECONDS))

    users = UserGenerations(terms, status, observed).with_recovered_status()
    vhost = _check_vhost(terms, observed, retain=retain)
    if vhost is not None:
        is_foreign = vhost.reason in (reasons.ERROR, reasons.COLLISION)
        # Stop only if the vhost is not ours or has no user yet. Otherwise, a test connection shows whether it works,
        # and old users must still be removed.
        if is_foreign or not users.live:
            return _not_ready(vhost, vhost.writes, {})
    return _decide_users(users, vhost)


def _decide_users(users: UserGenerations, vhost: Obstacle | None) -> Decision:
    """Makes the next generation, checks the live one, and removes or repairs the older ones."""
    terms = users.terms
    desired_generation = users.desired
    successor = None
    if desired_generation != users.live:
        successor = _check_successor(users, desired_generation, vhost)
        if successor is None:
            # Switch only after the new user has connected successfully, so that clients never receive a password that
            # fails.
            users = users.with_live_generation(desired_generation, users.observed.now).with_recovered_status()
    live = _check_current_user(users, successor)

    still_in_use = {generation for generation, old in users.old_users.items() if old.keep}
    kept_generations = users.kept(desired_generation) | users.newer_than_backup | still_in_use
    decision = RemovalDecision()
    # Delete users only while RabbitMQ is reachable. Otherwise, the topology operator could remove the User object and
    # leave the user in the broker.
    if _check_broker(terms) is None:
        decision = removal.decide_users(terms.topology, kept_generations, terms.report, users.observed)
    if not decision.remaining:
        users = users.with_revocation_confirmed()
        decision = replace(decision, remaining=users.unclosed)
    # Repair older users only after the current user works.
    broken_generations = rabbitmqvhost_users.broken_older_users(users, kept_generations) if live is None else []
    access = [
        _obstacle_of(state, reasons.WAITING_FOR_USER)
        for state in rabbitmqvhost_users.pending_changes(users, kept_generations)
    ]

    writes = _next_writes(users, [vhost, successor, live], broken_generations, decision, access)
    fields = {
        "vhost": terms.topology.vhost_name,
        **users_to_status_fields(users.status_to_report()),
        CONNECTED_USERS: _connected_old_users(users) or None,
        "managementURL": _management_url(terms),
    }
    if live is not None:
        return _not_ready(live, writes, fields)
    if successor is not None and successor.reason in (reasons.ERROR, reasons.FAILED):
        # The new user has failed permanently, so report that even though the current user still works.
        return _not_ready(successor, writes, fields)
    if pending := next(filter(None, access), None):
        return _not_ready(pending, writes, fields)
    verdict = _ready_verdict(users, successor, decision, is_repairing=bool(broken_generations))
    linger = decision.linger or _awaits_operator(successor)
    return Decision(verdict=verdict, writes=writes, fields=fields, linger=linger)


def _next_writes(
    users: UserGenerations,
    obstacles: list[Obstacle | None],
    broken_generations: list[int],
    removal: RemovalDecision,
    access: list[Obstacle | None],
) -> tuple[Write, ...]:
    writes: list[Write] = []
    for obstacle in filter(None, obstacles):
        writes += obstacle.writes
    for generation in broken_generations:
        writes += rabbitmqvhost_users.redeclare_user(users, generation)
    for old in users.old_users.values():
        writes += old.writes
    writes += removal.writes
    # Change tags last, so that a rejected change does not delay the removal of users.
    for obstacle in filter(None, access):
        writes += obstacle.writes
    # Remove duplicates, because two checks can request the same write.
    return tuple({(request.operation, request.key): request for request in writes}.values())


def _management_url(terms: UserTerms) -> str | None:
    """Returns the URL for the status. A target cluster gets none, because a ControlPlane publishes no such address."""
    if not terms.management_access or terms.topology.order.cluster:
        return None
    # The URL can come from an annotation, so remove any credentials from it.
    return re.sub("//[^/]*@", "//", terms.broker.management_url, count=1)


def _check_broker(terms: UserTerms) -> Obstacle | None:
    """Returns an obstacle while the broker cannot show what exists. Nothing is created or deleted then."""
    cause = terms.broker.unavailable or terms.report.error
    return Obstacle(reasons.WAITING_FOR_BROKER, cause) if cause else None


def _check_vhost(terms: UserTerms, observed: Observed, *, retain: bool) -> Obstacle | None:
    topology = terms.topology
    broker = _check_broker(terms)
    live = observed.get(topology.vhost())
    # `decide_child` reports a Vhost object that is not the order's.
    if terms.report.is_foreign and (live is None or topology.children.marks.owns(live.metadata)):
        message = (
            f"{terms.broker} already has a vhost {topology.vhost_name!r} that belongs to an order in another namespace"
            " or cluster, so it is left unchanged. Use a different order name."
        )
        return Obstacle(reasons.COLLISION, message)
    if live is None:
        # Check RabbitMQ for an existing vhost first, because the topology operator would take over any vhost with this
        # name.
        if broker is not None:
            return broker
        if collision := _check_foreign_vhost(terms):
            return collision

    # Set `retain` explicitly, because a Vhost that CobaltCore created may have the policy `delete`.
    desired = topology.vhost(deletionPolicy="retain") if retain else topology.vhost()
    state = decide_child(desired, topology.children.marks, observed, topology.new_vhost(terms.limits))
    if broker is not None and state.phase is Phase.WAITING and not state.writes:
        # Report the broker's outage, because it explains why the topology operator makes no progress.
        return broker
    return _obstacle_of(state, reasons.WAITING_FOR_VHOST)


def _check_foreign_vhost(terms: UserTerms) -> Obstacle | None:
    """Refuses a vhost in the broker that has neither our tag nor a user of this order."""
    report = terms.report
    if report.tags is None or TAG in report.tags or report.permitted_users:
        return None
    name = terms.topology.vhost_name
    # Include the existing tags in the suggested command, because `--tags` replaces all of them.
    tags = quote(",".join([*sorted(report.tags), *terms.topology.missing_tags(report.tags)]))
    message = (
        f"{terms.broker} already has a vhost {name!r} that was not created by an order, so it is left unchanged. Use a"
        " different order name, or ask the RabbitMQ administrator to assign the vhost to this order: `rabbitmqctl"
        f" update_vhost_metadata {name} --tags={tags}`. With deletionPolicy Delete, deleting the order then deletes"
        " the vhost and its messages."
    )
    return Obstacle(reasons.COLLISION, message)


def _check_successor(users: UserGenerations, generation: int, vhost: Obstacle | None) -> Obstacle | None:
    """Creates the next generation's Secret, User and Permission in turn. Returns None once its login works."""
    if broker := _check_broker(users.terms):
        return broker
    if vhost is not None:
        # The new user must wait for the vhost. Omit the vhost's writes, because the caller already has them.
        return replace(vhost, writes=())
    if users.is_unusable(generation):
        return Obstacle(
            reasons.WAITING_FOR_USER,
            f"The new RabbitMQ user (generation {generation}) is being recreated because its password is missing.",
        )
    if secret := _check_secret(users, generation):
        return secret

    topology = users.terms.topology
    for desired, new in (
        (topology.user(generation), rabbitmqvhost_users.new_user(users, generation)),
        (topology.permission(generation), None),
    ):
        state = decide_child(desired, topology.children.marks, users.observed, new)
        if not state.ready:
            return _obstacle_of(state, reasons.WAITING_FOR_USER)
    return rabbitmqvhost_users.check_login(users, generation)


def _check_secret(users: UserGenerations, generation: int) -> Obstacle | None:
    topology = users.terms.topology
    secret = topology.secret(generation)
    live = users.observed.get(secret)
    unwritable = foreign_or_deleting(live, topology.children.marks) if live else None
    if unwritable is not None:
        return _obstacle_of(unwritable, reasons.WAITING_FOR_USER)
    if users.has_secret(generation):
        return None
    message = f"A new RabbitMQ user (generation {generation}) is about to be created."
    if live is not None:
        # The Secret has no password and is immutable, so it must be recreated.
        return Obstacle(reasons.WAITING_FOR_USER, message, (write(WriteOperation.DELETE, secret),))
    return Obstacle(
        reasons.WAITING_FOR_USER, message, (write(WriteOperation.CREATE, secret, log=_describe_loss(users)),)
    )


def _describe_loss(users: UserGenerations) -> str:
    """Returns the log line for a rotation that a loss has caused. It is empty for any other rotation."""
    if not users.live:
        return ""
    if users.end_reason(users.live):
        return f"the User or Permission of generation {users.live} is lost; rotating"
    if not users.has_secret(users.live):
        return f"the password of generation {users.live} is lost; rotating"
    return ""


def _check_current_user(users: UserGenerations, successor: Obstacle | None) -> Obstacle | None:
    """Returns what keeps clients from using the live generation, or None if it works."""
    if not users.live:
        return successor
    loss = users.end_reason(users.live)
    if not loss and not users.has_secret(users.live):
        loss = "is missing its password"
    if loss:
        cause = successor or Obstacle(reasons.WAITING_FOR_USER, "")
        return Obstacle(
            cause.reason, f"The current RabbitMQ user (generation {users.live}) {loss}. {cause.message}".strip()
        )

    # Check only whether the User and the Permission need a write. Ignore their status, which turns False whenever
    # RabbitMQ restarts.
    topology = users.terms.topology
    for body in (topology.user(users.live), topology.permission(users.live)):
        state = decide_child(body, topology.children.marks, users.observed)
        if state.writes:
            return _obstacle_of(state, reasons.WAITING_FOR_USER)
    return rabbitmqvhost_users.check_login(users, users.live)


def _obstacle_of(state: ChildState, waiting_reason: str) -> Obstacle | None:
    """Turns a child's state into an obstacle. `waiting_reason` is the reason for a child that only needs time."""
    if state.ready:
        return None
    reason = {Phase.REFUSED: reasons.ERROR, Phase.FAILED: reasons.FAILED}.get(state.phase, waiting_reason)
    return Obstacle(reason, state.message, state.writes)


def _awaits_operator(obstacle: Obstacle | None) -> bool:
    return obstacle is not None and obstacle.reason in (reasons.WAITING_FOR_VHOST, reasons.WAITING_FOR_USER)


def _not_ready(obstacle: Obstacle, writes: tuple[Write, ...], fields: dict[str, object]) -> Decision:
    return Decision(verdict=obstacle.verdict, writes=writes, fields=fields, linger=_awaits_operator(obstacle))


def _ready_verdict(
    users: UserGenerations, successor: Obstacle | None, removal: RemovalDecision, *, is_repairing: bool
) -> Verdict:
    """Returns the True condition. Its message names the live user, and all work that is still under way."""
    terms = users.terms
    now = users.observed.now
    sentences = [
        f"User {users.id_of(users.live)!r} can connect to vhost {terms.topology.vhost_name!r} on {terms.broker}."
    ]
    if successor is not None:
        sentences.append(f"A new RabbitMQ user (generation {users.desired}) is being created. {successor.message}")
    sentences += _describe_older_users(users)

    dates = [users.next_date, *(old.until for old in users.old_users.values())]
    lost_at = rabbitmqvhost_users.lost_at(users.observed.get(terms.topology.vhost()))
    if lost_at is not None and now < lost_at + _LOSS_REPORTED:
        sentences.append(
            f"The vhost was missing from the broker and was recreated at {rfc3339(lost_at)}, without its messages."
        )
        dates.append(lost_at + _LOSS_REPORTED)
    if removal.remaining:
        sentences.append(f"Waiting for {'; '.join(removal.remaining)}.")

    has_work = successor is not None or is_repairing or bool(removal.remaining) or _has_user_to_remove(users)
    return Verdict(
        type=reasons.VHOST_READY,
        status=True,
        reason=reasons.PROVISIONED,
        message=" ".join(sentences),
        until=earliest_future_time(now, *dates),
        requeue_after=WAIT_SECONDS if has_work else None,
    )


def _describe_older_users(users: UserGenerations) -> list[str]:
    sentences = []
    if users.previous:
        end = users.status.previous_delete_at
        until = "the new password is delivered"
        if end is not None and users.in_grace:
            until = rfc3339(end)
        cut_off = ", and will then be deleted even if it is still connected" if users.previous < users.declared else ""
        sentences.append(f"User {users.id_of(users.previous)!r} stays valid until {until}{cut_off}.")
    if connected := _connected_old_users(users):
        sentences.append(
            "Clients have not reloaded the Secret, so these previous RabbitMQ users are kept:"
            f" {', '.join(connected)}. Restart the clients, or set spec.passwordGeneration to {users.live} to"
            " disconnect them."
        )
    for generation, old in sorted(users.old_users.items()):
        if old.keep and not users.was_connected(generation):
            sentences.append(f"User {users.id_of(generation)!r} will be deleted after two checks find no connections.")
    return sentences


def _has_user_to_remove(users: UserGenerations) -> bool:
    """True if an older user is no longer to be kept, so that a later reconciliation has to remove it."""
    if users.previous and not users.in_grace:
        return True
    if any(not old.keep for old in users.old_users.values()):
        return True
    # A delivered user without a grace period must be removed once its replacement has been delivered.
    return users.delivered not in (0, users.live, users.previous)


def _connected_old_users(users: UserGenerations) -> list[str]:
    """Returns the names of the old users that are kept because they had a connection after their grace period."""
    return [
        users.id_of(generation)
        for generation, old in sorted(users.old_users.items())
        if old.keep and users.was_connected(generation)
    ]
