"""Decides on the writes for an order's application credentials. `generations` has the rules.

While `CredentialTerms.creation_blocker` is set, no new credential may be made, and a live one keeps working. That takes
three measures: `_decide_successor` creates no child, the user's login is withdrawn so that K-ORC cannot finish a child
that exists, and `_condition` reports the blocker. `decide_credentials` does all three for an order without a
credential.
"""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import datetime

from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from workflows.api.rotation import CredentialStatus
from workflows.children.manifests import Manifests
from workflows.children.removal import RemovalDecision, decide_removal
from workflows.children.state import ChildState, Phase
from workflows.delivery.overlap import CREDENTIAL, VALUE
from workflows.keystone import korc
from workflows.keystone.child import blocked_decision, decide_child, switch_credentials_ref
from workflows.keystone.declared import CREDENTIALS, PROJECTS, SECRETS, USERS
from workflows.keystone.teardown.revocation import revocations
from workflows.keystone.teardown.users_login import LOGIN
from workflows.logins import condition, legacy, restriction_imports
from workflows.logins.condition import ConditionReasons
from workflows.logins.generations import CredentialTerms, GenerationOrigin, Generations, has_failed_permanently
from workflows.logins.login import Login, decide_login, needs_disabled_check, withdraw_user_password
from workflows.logins.rejected_password import forget_retries
from workflows.reconcile.decision import Decision, Write, WriteOperation, write
from workflows.reconcile.observed import Observed, reference_to
from workflows.reconcile.ownership import describe_foreign_child
from workflows.reconcile.times import earliest_future_time
from workflows.reconcile.verdict import REFRESH_SECONDS, not_ready

CHILDREN = (CREDENTIALS, PROJECTS, USERS, SECRETS)
"""The kinds of the children that application credentials need. The Projects and Users among them are probes."""

_NUMBERED = re.compile(f"({CREDENTIAL}|{VALUE})([0-9]+)((-[a-z]+)?-probe)?")


def generation_in(suffix: str) -> int:
    """Returns the generation in a child's suffix: 3 for `secret-v3` or `credential-v3-probe`, 0 for `user`."""
    match = _NUMBERED.fullmatch(suffix)
    return int(match[2]) if match else 0


def decide_credentials(
    series: CredentialTerms, status: CredentialStatus, login: Login, reporting: ConditionReasons, seen: Observed
) -> Decision:
    """Makes, switches and removes an order's application credentials, one step at a time.

    It returns the condition, the next writes, and the new fields of `CredentialStatus`.

    login      the user's password login, with which K-ORC makes and revokes the credentials
    reporting  the type and the reasons of the condition
    """
    generations = Generations(series, status, seen).recovered()
    if restriction_imports.was_restriction_pruned(generations):
        verdict = not_ready(
            reporting.type, reporting.reasons[Phase.FAILED], restriction_imports.DROPPED, REFRESH_SECONDS
        )
        series = replace(series, creation_blocker=verdict)
        generations = replace(generations, terms=series)
    if series.creation_blocker and not generations.live:
        # The order has no credential and must not get one. Take the user's password away from K-ORC, so that it cannot
        # finish creating a pending credential.
        writes = withdraw_user_password(series.children, seen)
        return Decision(verdict=series.creation_blocker, writes=writes, fields=_status_fields(generations))
    login_state = _decide_login(generations, login)
    if login_state.phase is Phase.REFUSED:
        # Stop, because the order does not own the Secret that K-ORC would authenticate with.
        decision = blocked_decision(reporting.type, series.children.plane, login_state, reporting.reasons)
        return replace(decision, fields=_status_fields(generations))

    wanted = generations.wanted
    if wanted == generations.live:
        # No rotation is in progress, so report the state of the live credential.
        state = _reported_state(generations, wanted, login_state)
    else:
        state = _decide_successor(generations, wanted, login_state)
        if state.ready and generations.successor_is_trial:
            state = restriction_imports.record_successful_trial(generations)
        elif state.ready:
            # The new credential works, so make it live and start the grace period of the old one.
            generations = generations.switched(wanted, seen.now)
            state = replace(state, writes=(*state.writes, *forget_retries(seen.of(login.secret))))

    removing = _decide_removal(generations, wanted)
    if not removing.left:
        # No revocation is pending, so the status can confirm that a `rotate --now` has finished.
        generations = generations.with_revocation_confirmed()

    decision = _condition(generations, wanted, state, login_state, removing, reporting)
    if refusal := login.refusal(seen):
        until = earliest_future_time(seen.now, decision.verdict.until, refusal.next_try)
        decision = replace(decision, verdict=decision.verdict.model_copy(update={"until": until}))
    # After a failed authentication, K-ORC checks whether the user or the project is disabled. That takes only seconds,
    # so the step waits (`linger`) and reports the cause right away.
    awaits_cause = login_state.phase is Phase.FAILED and condition.korc_is_busy(seen)
    unused = restriction_imports.remove_unused_imports(generations, wanted)
    records = (*legacy.record_roles(generations), *restriction_imports.update_annotations(generations))
    writes = (*login_state.writes, *state.writes, *removing.writes, *unused.writes, *records)
    return replace(decision, writes=writes, fields=_status_fields(generations), linger=decision.linger or awaits_cause)


def _condition(
    generations: Generations,
    wanted: int,
    state: ChildState,
    login_state: ChildState,
    removing: RemovalDecision,
    reporting: ConditionReasons,
) -> Decision:
    """Returns the order's condition, without writes. `state` is that of generation `wanted`."""
    series = generations.terms
    if series.creation_blocker and wanted != generations.live:
        # Set the condition to False only when the blocker prevents a rotation. Until then, the live credential works,
        # and the blocker is only mentioned in the message.
        return Decision(verdict=series.creation_blocker)
    if blocker := condition.blocking_state(generations, state, removing) or restriction_imports.check_paths(
        generations
    ):
        return blocked_decision(reporting.type, series.children.plane, blocker, reporting.reasons)
    unfinished = state.message or condition.describe_pending_work(generations, removing)
    return condition.ready_decision(
        generations, reporting, condition.ready_message(generations, login_state), unfinished
    )


def decide_retirement(
    series: CredentialTerms, status: CredentialStatus, reporting: ConditionReasons, seen: Observed
) -> Decision:
    """Removes the credentials of an order that no longer declares any. The delivered one gets its grace period."""
    generations = Generations(series, status, seen).recovered()
    if generations.live:
        # Start the grace period of the live credential without creating a replacement.
        generations = generations.switched(0, seen.now)
    removing = _decide_removal(generations, 0)
    pending = condition.describe_pending_work(generations, removing)
    if removing.left and condition.revocation_is_overdue(generations):
        overdue = ChildState(
            phase=Phase.FAILED,
            message=f"An application credential that the order no longer requests has not been revoked. {pending}",
        )
        decision = blocked_decision(reporting.type, series.children.plane, overdue, reporting.reasons)
    else:
        decision = condition.ready_decision(
            generations,
            reporting,
            "The application credential will be revoked because the order no longer requests one.",
            pending,
        )
    # Return no fields once all credentials are gone. The caller then removes `applicationCredential` from the status,
    # and this step stops running.
    has_credentials = bool(generations.previous or removing.left)
    return replace(decision, writes=removing.writes, fields=_status_fields(generations) if has_credentials else {})


def decide_revocations(
    children: Manifests, login: Login | None, deleted: datetime | None, seen: Observed
) -> RemovalDecision:
    """Revokes all credentials of an order that is deleted or locked out.

    login    the user's password login, with which K-ORC revokes them. With None, the plane's admin revokes them
    deleted  when the order was deleted
    """

    def keeps(name: str) -> bool:
        return not name.removeprefix(children.marks.prefix).startswith(CREDENTIAL)

    removing = decide_removal((CREDENTIALS, PROJECTS), children.marks, children.plane, seen, keeps, deleted)
    if not removing.left:
        return removing

    if login is None or children.own(SECRET, LOGIN, seen) is None:
        # The ControlPlane's admin must revoke the credentials. Take the user's password away from K-ORC, so that it
        # does not try that first.
        login_state = ChildState(phase=Phase.WAITING, writes=withdraw_user_password(children, seen, revoking=True))
    else:
        login_state = decide_login(login, seen, needed_since=deleted, revoking=True)
    if login_state.phase is Phase.FAILED:
        removing = replace(removing, left=(*removing.left, f"K-ORC to log in as the user. {login_state.message}"))
    if login_state.writes or login_state.ready:
        # Update K-ORC's authentication Secret first, so that the deletions use its new content.
        return replace(removing, writes=(*login_state.writes, *removing.writes))

    # K-ORC cannot authenticate as the user. Switch the children to the admin credential before deleting them, because
    # K-ORC must authenticate even to add its finalizer to a restored child.
    to_admin: list[Write] = []
    for child in children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, seen).values():
        if not child.deleting:
            to_admin += switch_credentials_ref(child, children.plane.managed_cred_ref)
    return replace(removing, writes=tuple(to_admin)) if to_admin else removing


def _decide_login(generations: Generations, login: Login) -> ChildState:
    """Returns the state of the Secret with the user's login. It is ready if K-ORC may make a credential with it."""
    series = generations.terms
    wanted = generations.wanted
    if series.creation_blocker and wanted != generations.live:
        # A rotation is due but not allowed. Take the user's password away from K-ORC, so that it cannot finish creating
        # a pending credential.
        return ChildState(phase=Phase.WAITING, writes=withdraw_user_password(series.children, generations.seen))
    revoking = bool(_decide_removal(generations, wanted).left)
    needed_since = generations.wanted_since or condition.revoking_since(generations)
    return decide_login(login, generations.seen, needed_since=needed_since, revoking=revoking)


def _decide_successor(generations: Generations, number: int, login_state: ChildState) -> ChildState:
    """Returns the state of the new generation `number`, with the next write: its Secret, imports or credential.

    The Secret and the credential are only created, and never updated.
    """
    series = generations.terms
    seen = generations.seen
    secret = series.secret(number, generations.leftovers)
    credential = generations.manifest(number)
    for manifest in (secret, credential):
        live = seen.of(manifest)
        if live is not None and not series.children.marks.own(live.metadata):
            message = describe_foreign_child(live.kind, live.metadata.namespace, live.metadata.name)
            return ChildState(phase=Phase.REFUSED, message=message)

    if number in generations.credentials:
        return _existing_successor(generations, number, login_state)
    if series.creation_blocker:
        # Do not create the new credential or its Secret. `_condition` reports the reason.
        return ChildState(phase=Phase.WAITING)
    being_revoked = [revocation.name for revocation in revocations(series.children.marks, seen)]
    if credential["metadata"]["name"] in being_revoked:
        # Wait, because the unfinished revocation would also delete a new credential with the same name.
        return ChildState(
            phase=Phase.WAITING,
            message=(
                f"An earlier credential with generation {number} is still being revoked. The new one will be created"
                " afterward."
            ),
        )

    if not generations.has_secret(number):
        if seen.of(secret):
            # Recreate the empty Secret instead of refilling it. The credential's description in Keystone identifies its
            # value by the Secret's UID, so a new value needs a new UID.
            return _creation_pending_state(number, write(WriteOperation.DELETE, secret))
        warning = condition.leftovers_remark(generations, generations.leftovers)
        return _creation_pending_state(number, write(WriteOperation.CREATE, secret, log=warning))
    if importing := restriction_imports.await_imports(generations, number):
        return importing
    if not login_state.ready:
        return _blocked_by_authentication(number, login_state)
    log = ""
    if generations.live and not generations.has_secret(generations.live):
        log = f"the secret of credential generation {generations.live} is lost; rotating"
    return _creation_pending_state(number, write(WriteOperation.CREATE, credential, log=log))


def _creation_pending_state(number: int, next_write: Write) -> ChildState:
    return ChildState(
        phase=Phase.WAITING,
        message=f"A new credential (generation {number}) is about to be created.",
        writes=(next_write,),
    )


def _existing_successor(generations: Generations, number: int, login_state: ChildState) -> ChildState:
    """Returns the state of a successor whose child exists. It is ready once the status may switch to it."""
    if generations.is_unusable(number):
        return ChildState(
            phase=Phase.WAITING, message=f"The new credential (generation {number}) is unusable and will be recreated."
        )
    if refused := restriction_imports.check_missing_role(generations, number):
        return refused
    state = _reported_state(generations, number, login_state)
    unchecked = generations.with_origin(GenerationOrigin.UNCHECKED)
    if state.ready and unchecked:
        # Clients may be using a restored credential. It can get its grace period only once K-ORC has found it.
        child = generations.credentials[unchecked[0]]
        message = (
            f"Waiting for K-ORC to find the restored credential (generation {unchecked[0]}) in Keystone:"
            f" {korc.latest_message(child)}"
        )
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    return state


def _reported_state(generations: Generations, number: int, login_state: ChildState) -> ChildState:
    """Returns the state of a generation as K-ORC reports it."""
    child = generations.credentials.get(number)
    if child is None:
        return ChildState(phase=Phase.WAITING)
    state = decide_child(reference_to(child), generations.terms.children.marks, generations.seen)
    if state.ready and child.status.id:
        return state
    if has_failed_permanently(child):
        message = (
            f"Credential generation {number} has failed, and will not be retried. Fix the cause, and then rotate to a"
            f" higher generation. {state.message}"
        )
        return replace(state, message=message)
    if not login_state.ready:
        if number == generations.live:
            # K-ORC cannot check the live credential without the user's password, but the credential still works for
            # clients.
            return ChildState(phase=Phase.READY)
        return _blocked_by_authentication(number, login_state)
    # Report WAITING even if K-ORC has stopped after a network error, because `state.writes` makes it retry.
    message = f"Credential generation {number} is being created. {state.message}".strip()
    return replace(state, phase=Phase.WAITING, message=message)


def _blocked_by_authentication(number: int, login_state: ChildState) -> ChildState:
    return ChildState(
        phase=login_state.phase, message=f"Credential generation {number} cannot be created yet. {login_state.message}"
    )


def _decide_removal(generations: Generations, wanted: int) -> RemovalDecision:
    """Removes the generations that are neither live, wanted, delivered nor in their grace period.

    wanted  0 if the order no longer declares application credentials
    """
    children = generations.terms.children
    kept = generations.kept(wanted)

    def keeps(name: str) -> bool:
        suffix = name.removeprefix(children.marks.prefix)
        if suffix == LOGIN:
            # Keep K-ORC's authentication Secret until the last credential is revoked.
            return bool(wanted or generations.credentials)
        if suffix.startswith(f"{LOGIN}-"):
            # These imports check whether the user or the project is disabled. Keep them while that may explain a failed
            # authentication.
            return bool(wanted) and needs_disabled_check(children.own(SECRET, LOGIN, generations.seen))
        number = generation_in(suffix)
        if not number:
            # Keep children that are unrelated to application credentials.
            return True
        if suffix.endswith("-probe"):
            # Probes can be removed, because `decide_removal` keeps those that a revocation still needs.
            return False
        if suffix.startswith(VALUE) and number in generations.credentials:
            # Keep a credential's Secret until the credential itself is gone.
            return True
        return number in kept

    removing = decide_removal(CHILDREN, children.marks, children.plane, generations.seen, keeps)
    return replace(removing, writes=tuple(_with_deletion_log(planned, generations) for planned in removing.writes))


def _with_deletion_log(planned: Write, generations: Generations) -> Write:
    """Adds a log line to the deletion of a credential. Other writes stay as they are."""
    if planned.act is not WriteOperation.DELETE or planned.kind != KORC_APPLICATION_CREDENTIAL:
        return planned
    if planned.name == generations.terms.children.name(f"{CREDENTIAL}{generations.previous}"):
        log = f"deleted superseded credential generation {generations.previous} (id {generations.status.previous_id})"
        return replace(planned, log=log)
    log = "removing a stray credential generation"
    return replace(planned, log=log, context="deleting stray credential generation")


def _status_fields(generations: Generations) -> dict[str, object]:
    return generations.reported().model_dump(mode="json", by_alias=True)
