"""Decides on the writes for an order's application credentials. `generations` has the rules."""

import re
from dataclasses import replace
from datetime import datetime

from activities.api.children.manifests import ChildManifests
from activities.api.children.ownership import describe_foreign_child
from activities.api.children.removal import RemovalDecision, decide_removal
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, SECRET
from activities.api.orders.rotation import CredentialStatus
from activities.api.orders.verdict import REFRESH_SECONDS, not_ready
from activities.api.steps.decision import Decision, Observed, Write, WriteOperation, annotate, reference_to, write
from activities.api.text.times import earliest_future_time
from activities.delivery.overlap import CREDENTIAL, VALUE
from activities.keystone import korc
from activities.keystone.children.lifecycle import blocked_decision, decide_child, switch_credentials_ref
from activities.keystone.declared import CREDENTIALS, PROJECTS, SECRETS, USERS
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.deletion.revocation import revocations
from activities.keystone.logins import condition, legacy, restriction_imports, unreadable
from activities.keystone.logins.condition import ConditionReasons
from activities.keystone.logins.generations import (
    CredentialTerms,
    GenerationOrigin,
    Generations,
    has_failed_permanently,
)
from activities.keystone.logins.login import Login, decide_login, needs_disabled_check, withdraw_user_password
from activities.keystone.logins.rejected_passwords import forget_retries
from activities.keystone.lookups.findings import request_inspection, withdraw_request

# -- role checks -------------------------------------------------------------------------------------------------------
# Requests a drift check of the live application credential when its user has lost a role.
#
# Deleting a role in Keystone deletes all credentials that its users have on the project, whichever roles they list.
# Only a drift check can distinguish that from an ordinary revocation, which leaves the credentials working.

SEEN_ROLES = "c5c3.io/seen-roles"
"""Annotation of the live credential: the user's roles and their findings, if they have changed since its creation."""


def request_checks(generations: Generations) -> tuple[Write, ...]:
    """Requests one drift check for each lost role and each new finding, and withdraws it after a rotation."""
    writes = _request_check_of_live(generations)
    for generation, child in generations.credentials.items():
        if generation < generations.live and not child.deleting:
            writes += withdraw_request(child)
    return writes


def _request_check_of_live(generations: Generations) -> tuple[Write, ...]:
    terms = generations.terms
    if not generations.live or generations.defect:
        return ()
    live = generations.credentials[generations.live]
    annotation = live.metadata.annotations.get(SEEN_ROLES)
    seen = generations.live_roles if annotation is None else frozenset(annotation.split(",")) - {""}
    findings = {f"{role}:{digest}" for role, digest in terms.missing_roles.items()}
    current = terms.roles | findings
    if current == seen:
        return ()
    if terms.role_is_pending and findings <= seen and seen - current:
        # Check once the roles have settled. If the whole team is being deleted, that saves the check.
        return ()
    # Request the check before recording the roles, so that an interruption cannot lose it.
    has_only_new_roles = (current ^ seen) <= terms.roles
    request = () if has_only_new_roles else request_inspection(live)
    return (*request, annotate(reference_to(live), SEEN_ROLES, ",".join(sorted(current))))


# -- writes ------------------------------------------------------------------------------------------------------------
# While `CredentialTerms.creation_blocker` is set, no new credential may be made, and a live one keeps working. That
# takes three measures: `_decide_successor` creates no child, the user's login is withdrawn so that K-ORC cannot finish
# a child that exists, and `_condition` reports the blocker. `decide_credentials` does all three for an order without a
# credential.

CHILDREN = (CREDENTIALS, PROJECTS, USERS, SECRETS)
"""The kinds of the children that application credentials need. The Projects and Users among them are probes."""

_NUMBERED = re.compile(f"({CREDENTIAL}|{VALUE})([0-9]+)((-[a-z]+)?-probe)?")


def generation_in(suffix: str) -> int:
    """Returns the generation in a child's suffix: 3 for `secret-v3` or `credential-v3-probe`, 0 for `user`."""
    match = _NUMBERED.fullmatch(suffix)
    return int(match[2]) if match else 0


def decide_credentials(
    terms: CredentialTerms,
    status: CredentialStatus,
    login: Login,
    condition_reasons: ConditionReasons,
    observed: Observed,
) -> Decision:
    """Makes, switches and removes an order's application credentials, one step at a time.

    It returns the condition, the next writes, and the new fields of `CredentialStatus`.

    login              the user's password login, with which K-ORC makes and revokes the credentials
    condition_reasons  the type and the reasons of the condition
    """
    generations = Generations(terms, status, observed).with_recovered_status()
    if restriction_imports.was_restriction_pruned(generations):
        verdict = not_ready(
            condition_reasons.type,
            condition_reasons.reasons[Phase.FAILED],
            restriction_imports.DROPPED,
            REFRESH_SECONDS,
        )
        terms = replace(terms, creation_blocker=verdict)
        generations = replace(generations, terms=terms)
    if terms.creation_blocker and not generations.live:
        # The order has no credential and must not get one. Take the user's password away from K-ORC, so that it cannot
        # finish creating a pending credential.
        writes = withdraw_user_password(terms.children, observed)
        return Decision(verdict=terms.creation_blocker, writes=writes, fields=_status_fields(generations))
    login_state = _decide_login(generations, login)
    if login_state.phase is Phase.REFUSED:
        # Stop, because the order does not own the Secret that K-ORC would authenticate with.
        decision = blocked_decision(
            condition_reasons.type, terms.children.plane, login_state, condition_reasons.reasons
        )
        return replace(decision, fields=_status_fields(generations))

    desired_generation = generations.desired
    if desired_generation == generations.live:
        # No rotation is in progress, so report the state of the live credential.
        state = _reported_state(generations, desired_generation, login_state)
    else:
        state = _decide_successor(generations, desired_generation, login_state)
        if state.ready and generations.successor_is_trial:
            state = restriction_imports.record_successful_trial(generations)
        elif state.ready and (record := generations.record_grace_period()):
            state = replace(state, writes=(*state.writes, *record))
        elif state.ready:
            # The new credential works, so make it live and start the grace period of the old one.
            generations = generations.with_live_generation(desired_generation, observed.now)
            state = replace(state, writes=(*state.writes, *forget_retries(observed.get(login.secret))))

    removal = unreadable.with_lookups(generations, _decide_removal(generations, desired_generation))
    if not removal.remaining:
        # No revocation is pending, so the status can confirm that a `rotate --now` has finished.
        generations = generations.with_revocation_confirmed()

    decision = _condition(generations, desired_generation, state, login_state, removal, condition_reasons)
    if refusal := login.rejection_retries(observed):
        until = earliest_future_time(observed.now, decision.verdict.until, refusal.next_try)
        decision = replace(decision, verdict=decision.verdict.model_copy(update={"until": until}))
    # After a failed authentication, K-ORC checks whether the user or the project is disabled. That takes only seconds,
    # so the step waits (`linger`) and reports the cause right away.
    awaits_cause = login_state.phase is Phase.FAILED and condition.korc_is_busy(observed)
    unused = restriction_imports.remove_unused_imports(generations, desired_generation)
    records = (
        *legacy.record_roles(generations),
        *restriction_imports.update_annotations(generations),
        *request_checks(generations),
    )
    writes = (*login_state.writes, *state.writes, *removal.writes, *unused.writes, *records)
    return replace(decision, writes=writes, fields=_status_fields(generations), linger=decision.linger or awaits_cause)


def _condition(
    generations: Generations,
    desired_generation: int,
    state: ChildState,
    login_state: ChildState,
    removal: RemovalDecision,
    condition_reasons: ConditionReasons,
) -> Decision:
    """Returns the order's condition, without writes. `state` is that of generation `desired_generation`."""
    terms = generations.terms
    if terms.creation_blocker and desired_generation != generations.live:
        # Set the condition to False only when the blocker prevents a rotation. Until then, the live credential works,
        # and the blocker is only mentioned in the message.
        return Decision(verdict=terms.creation_blocker)
    if blocker := condition.blocking_state(generations, state, removal) or restriction_imports.check_paths(generations):
        return blocked_decision(condition_reasons.type, terms.children.plane, blocker, condition_reasons.reasons)
    unfinished = state.message or condition.describe_pending_work(generations, removal)
    return condition.ready_decision(
        generations, condition_reasons, condition.ready_message(generations, login_state), unfinished
    )


def decide_retirement(
    terms: CredentialTerms, status: CredentialStatus, condition_reasons: ConditionReasons, observed: Observed
) -> Decision:
    """Removes the credentials of an order that no longer declares any. The delivered one gets its grace period."""
    generations = Generations(terms, status, observed).with_recovered_status()
    if generations.live:
        # Start the grace period of the live credential without creating a replacement.
        generations = generations.with_live_generation(0, observed.now)
    removal = _decide_removal(generations, 0)
    pending = condition.describe_pending_work(generations, removal)
    if removal.remaining and condition.revocation_is_overdue(generations):
        overdue = ChildState(
            phase=Phase.FAILED,
            message=f"An application credential that the order no longer requests has not been revoked. {pending}",
        )
        decision = blocked_decision(condition_reasons.type, terms.children.plane, overdue, condition_reasons.reasons)
    else:
        decision = condition.ready_decision(
            generations,
            condition_reasons,
            "The application credential will be revoked because the order no longer requests one.",
            pending,
        )
    # Return no fields once all credentials are gone. The caller then removes `applicationCredential` from the status,
    # and this step stops running.
    has_credentials = bool(generations.previous or removal.remaining)
    return replace(decision, writes=removal.writes, fields=_status_fields(generations) if has_credentials else {})


def decide_revocations(
    children: ChildManifests, login: Login | None, deleted_at: datetime | None, observed: Observed
) -> RemovalDecision:
    """Revokes all credentials of an order that is deleted or locked out.

    login       the user's password login, with which K-ORC revokes them. With None, the plane's admin revokes them
    deleted_at  when the order was deleted
    """

    def keeps(name: str) -> bool:
        return not name.removeprefix(children.marks.prefix).startswith(CREDENTIAL)

    removal = decide_removal((CREDENTIALS, PROJECTS), children.marks, children.plane, observed, keeps, deleted_at)
    if not removal.remaining:
        return removal

    if login is None or children.find_owned(SECRET, LOGIN, observed) is None:
        # The ControlPlane's admin must revoke the credentials. Take the user's password away from K-ORC, so that it
        # does not try that first.
        login_state = ChildState(phase=Phase.WAITING, writes=withdraw_user_password(children, observed, revoking=True))
    else:
        login_state = decide_login(login, observed, needed_since=deleted_at, revoking=True)
    if login_state.phase is Phase.FAILED:
        removal = replace(
            removal, remaining=(*removal.remaining, f"K-ORC to log in as the user. {login_state.message}")
        )
    if login_state.writes or login_state.ready:
        # Update K-ORC's authentication Secret first, so that the deletions use its new content.
        return replace(removal, writes=(*login_state.writes, *removal.writes))

    # K-ORC cannot authenticate as the user. Switch the children to the admin credential before deleting them, because
    # K-ORC must authenticate even to add its finalizer to a restored child.
    to_admin: list[Write] = []
    for child in children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, observed).values():
        if not child.deleting:
            to_admin += switch_credentials_ref(child, children.plane.managed_cred_ref)
    return replace(removal, writes=tuple(to_admin)) if to_admin else removal


def _decide_login(generations: Generations, login: Login) -> ChildState:
    """Returns the state of the Secret with the user's login. It is ready if K-ORC may make a credential with it."""
    terms = generations.terms
    desired_generation = generations.desired
    if terms.creation_blocker and desired_generation != generations.live:
        # A rotation is due but not allowed. Take the user's password away from K-ORC, so that it cannot finish creating
        # a pending credential.
        return ChildState(phase=Phase.WAITING, writes=withdraw_user_password(terms.children, generations.observed))
    revoking = bool(_decide_removal(generations, desired_generation).remaining)
    needed_since = generations.desired_since or condition.revoking_since(generations)
    return decide_login(login, generations.observed, needed_since=needed_since, revoking=revoking)


def _decide_successor(generations: Generations, generation: int, login_state: ChildState) -> ChildState:
    """Returns the state of the new `generation`, with the next write: its Secret, imports or credential.

    The Secret and the credential are only created, and never updated.
    """
    terms = generations.terms
    observed = generations.observed
    secret = terms.secret(generation, generations.leftovers)
    credential = generations.manifest(generation)
    for manifest in (secret, credential):
        live = observed.get(manifest)
        if live is not None and not terms.children.marks.owns(live.metadata):
            message = describe_foreign_child(live.kind, live.metadata.namespace, live.metadata.name)
            return ChildState(phase=Phase.REFUSED, message=message)

    if generation in generations.credentials:
        return _existing_successor(generations, generation, login_state)
    if terms.creation_blocker:
        # Do not create the new credential or its Secret. `_condition` reports the reason.
        return ChildState(phase=Phase.WAITING)
    being_revoked = [revocation.name for revocation in revocations(terms.children.marks, observed)]
    if credential["metadata"]["name"] in being_revoked:
        # Wait, because the unfinished revocation would also delete a new credential with the same name.
        return ChildState(
            phase=Phase.WAITING,
            message=(
                f"An earlier credential with generation {generation} is still being revoked. The new one will be"
                " created afterward."
            ),
        )

    if not generations.has_secret(generation):
        if observed.get(secret):
            # Recreate the empty Secret instead of refilling it. The credential's description in Keystone identifies its
            # value by the Secret's UID, so a new value needs a new UID.
            return _creation_pending_state(generation, write(WriteOperation.DELETE, secret))
        warning = condition.leftovers_remark(terms, generations.leftovers)
        return _creation_pending_state(generation, write(WriteOperation.CREATE, secret, log=warning))
    if importing := restriction_imports.await_imports(generations, generation):
        return importing
    if not login_state.ready:
        return _blocked_by_authentication(generation, login_state)
    log = ""
    if generations.live and not generations.has_secret(generations.live):
        log = f"the secret of credential generation {generations.live} is lost; rotating"
    return _creation_pending_state(generation, write(WriteOperation.CREATE, credential, log=log))


def _creation_pending_state(generation: int, next_write: Write) -> ChildState:
    return ChildState(
        phase=Phase.WAITING,
        message=f"A new credential (generation {generation}) is about to be created.",
        writes=(next_write,),
    )


def _existing_successor(generations: Generations, generation: int, login_state: ChildState) -> ChildState:
    """Returns the state of a successor whose child exists. It is ready once the status may switch to it."""
    if generations.is_unusable(generation):
        return ChildState(
            phase=Phase.WAITING,
            message=f"The new credential (generation {generation}) is unusable and will be recreated.",
        )
    if refused := restriction_imports.check_missing_role(generations, generation):
        return refused
    state = _reported_state(generations, generation, login_state)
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


def _reported_state(generations: Generations, generation: int, login_state: ChildState) -> ChildState:
    """Returns the state of a generation as K-ORC reports it."""
    child = generations.credentials.get(generation)
    if child is None:
        return ChildState(phase=Phase.WAITING)
    state = decide_child(reference_to(child), generations.terms.children.marks, generations.observed)
    if state.ready and child.status.id:
        return state
    if has_failed_permanently(child):
        message = (
            f"Credential generation {generation} has failed, and will not be retried. Fix the cause, and then rotate to"
            f" a higher generation. {state.message}"
        )
        return replace(state, message=message)
    if not login_state.ready:
        if generation == generations.live:
            # K-ORC cannot check the live credential without the user's password, but the credential still works for
            # clients.
            return ChildState(phase=Phase.READY)
        return _blocked_by_authentication(generation, login_state)
    # Report WAITING even if K-ORC has stopped after a network error, because `state.writes` makes it retry.
    message = f"Credential generation {generation} is being created. {state.message}".strip()
    return replace(state, phase=Phase.WAITING, message=message)


def _blocked_by_authentication(generation: int, login_state: ChildState) -> ChildState:
    return ChildState(
        phase=login_state.phase,
        message=f"Credential generation {generation} cannot be created yet. {login_state.message}",
    )


def _decide_removal(generations: Generations, desired_generation: int) -> RemovalDecision:
    """Removes the generations that are neither live, wanted, delivered nor in their grace period.

    desired_generation  0 if the order no longer declares application credentials
    """
    children = generations.terms.children
    kept = generations.kept(desired_generation)

    def keeps(name: str) -> bool:
        suffix = name.removeprefix(children.marks.prefix)
        if suffix == LOGIN:
            # Keep K-ORC's authentication Secret until the last credential is revoked.
            return bool(desired_generation or generations.credentials)
        if suffix.startswith(f"{LOGIN}-"):
            # These imports check whether the user or the project is disabled. Keep them while that may explain a failed
            # authentication.
            return bool(desired_generation) and needs_disabled_check(
                children.find_owned(SECRET, LOGIN, generations.observed)
            )
        generation = generation_in(suffix)
        if not generation:
            # Keep children that are unrelated to application credentials.
            return True
        if suffix.endswith("-probe"):
            # Other probes can be removed, because `decide_removal` keeps those that a revocation still needs.
            return bool(desired_generation) and unreadable.keeps_probe(generations, generation, suffix)
        if suffix.startswith(VALUE) and generation in generations.credentials:
            # Keep a credential's Secret until the credential itself is gone.
            return True
        return generation in kept

    removal = decide_removal(CHILDREN, children.marks, children.plane, generations.observed, keeps)
    return replace(
        removal, writes=tuple(_with_deletion_log(planned_write, generations) for planned_write in removal.writes)
    )


def _with_deletion_log(planned_write: Write, generations: Generations) -> Write:
    """Adds a log line to the deletion of a credential. Other writes stay as they are."""
    if planned_write.operation is not WriteOperation.DELETE or planned_write.kind != KORC_APPLICATION_CREDENTIAL:
        return planned_write
    if planned_write.name == generations.terms.children.name(f"{CREDENTIAL}{generations.previous}"):
        log = f"deleted superseded credential generation {generations.previous} (id {generations.status.previous_id})"
        return replace(planned_write, log=log)
    log = "removing a stray credential generation"
    return replace(planned_write, log=log, context="deleting stray credential generation")


def _status_fields(generations: Generations) -> dict[str, object]:
    return generations.status_to_report().model_dump(mode="json", by_alias=True)
