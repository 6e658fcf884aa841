"""Decides on the account block up to a user that can log in: project, user, password and roles.

Independent children are probed and created side by side. The condition reports the first blocker in dependency order.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import Any, NamedTuple

from workflows.api.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_USER, SECRET
from workflows.api.orders.keystoneservice import Account, AccountStatus
from workflows.api.rotation import CredentialStatus
from workflows.children.removal import Removing
from workflows.children.state import ChildState, Phase, applies, blocking, writes_of
from workflows.keystone import adoption, korc, probing, provisioning
from workflows.keystone.child import blocked, decide_child
from workflows.keystone.revocation import LOGIN
from workflows.keystoneservice import delivery, manifests, reasons, rotation, unserved
from workflows.keystoneservice.blocks import held, left_out, replaced
from workflows.keystoneservice.identity import bound_to, resource_of
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.keystoneservice.password import Password, reported_password, wanted_password
from workflows.keystoneservice.roles import decide_roles
from workflows.logins import login, passwords
from workflows.reconcile import unknown
from workflows.reconcile.decision import Act, Decision
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Body, Key, Seen, mention
from workflows.reconcile.times import rfc3339
from workflows.reconcile.verdict import FROZEN_SECONDS, Verdict, not_ready

_REASONS = {
    Phase.REFUSED: reasons.ACCOUNT_ERROR,
    Phase.COLLISION: reasons.ACCOUNT_COLLISION,
    Phase.PROBING: reasons.PROBING,
    Phase.FAILED: reasons.ACCOUNT_FAILED,
    Phase.WAITING: reasons.WAITING_FOR_ACCOUNT,
}
_DELAYED = (
    " (A new password is due. It is made after that, because it could not be delivered now; the old one stays valid.)"
)
_RECREATE = "Take spec.account out of the order, wait until it reads AccountNotDeclared, and put it back."
_UNCERTAIN = (Phase.REFUSED, Phase.COLLISION, Phase.PROBING)


def names_admin(order: ServiceOrder, account: Account) -> bool:
    """True if the account's user is the plane's admin. Such an account is refused, even with `adopt`."""
    plane = order.plane
    same_user = keystone_name_key(account.effective_user(order.ref.name)) == keystone_name_key(plane.admin_user)
    return same_user and keystone_name_key(account.effective_domain(plane)) == keystone_name_key(plane.admin_domain)


def admin_refusal(order: ServiceOrder, account: Account, *, may_own: bool) -> Decision:
    """`may_own` is True if the order has a managed User, or if that could not be read."""
    name, domain, plane = account.effective_user(order.ref.name), account.effective_domain(order.plane), order.plane
    remedy = (
        "The order may own it already, and deleting the order would delete the plane's admin: give the plane's"
        " spec.korc.adminCredential an identity of its own again."
        if may_own
        else "Delete this order and create it under another name; both names are immutable."
    )
    message = (
        f"User {name!r} in domain {domain!r} is the admin of ControlPlane {plane.key} (userName and domainName of its"
        f" spec.korc.adminCredential): its password would be changed, and the plane locked out. {remedy}"
    )
    return Decision(verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_COLLISION, message, requeue_after=None))


def decide_account(
    order: ServiceOrder, account: Account | None, live: AccountStatus, seen: Seen, swept: Removing, was: str = ""
) -> Decision:
    """The account's condition, status and next writes.

    live   the order's current `status.account`
    swept  the removal of undeclared children
    was    describes a former identity whose children are still being removed
    """
    if account is None:
        undeclared = left_out("account", held(swept, reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT))
        return unknown.with_remarks(undeclared, unknown.describe(_unknown_children(order, seen)))
    if was:
        fields = {"account": AccountStatus(secret_name=delivery.consumer_name(order.ref)).serialized()}
        return replaced(swept, was, reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, fields)
    order = bound(order, account, seen)
    domain = _decide_domain(order, account, seen)
    if domain.phase is Phase.REFUSED:
        # Project and user would be created in the foreign domain.
        return Decision(
            verdict=not_ready(reasons.ACCOUNT_READY, reasons.ACCOUNT_ERROR, domain.message), writes=swept.writes
        )
    wanted = wanted_password(order, account, live, seen, sweeping=bool(swept.left))
    states = _states(order, account, wanted, domain, seen)
    decision = (
        _blocked(order, states, wanted, seen.now)
        or held(swept, reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT)
        or wanted.preflight
        or _provisioned(order, account, wanted.obstacle)
    )
    writes = (*writes_of([domain, states.secret, states.project, states.user, *states.roles]), *swept.writes)
    writes += wanted.preflight.writes if wanted.preflight else ()
    if not states.applied.ready:
        writes = (*login.withdraw(order.children, seen), *writes)
    if states.applied.ready or seen.of(manifests.user_reference(order)) is None:
        writes = (*writes, *passwords.superseded(order.children, wanted.generation, seen))
    if states.applied.ready and states.user.ready:
        writes += passwords.accepted(order.children, wanted.generation, delivery.consumer(order.ref), seen)
    reported = reported_password(order, account, live, wanted, states.user, seen)
    return replace(decision, writes=writes, fields={"account": _status(order, account, reported, live, seen)})


class _States(NamedTuple):
    """The states of an account's children. `applied` is ready once Keystone has the wanted password."""

    domain: ChildState
    project: ChildState
    user: ChildState
    secret: ChildState
    applied: ChildState
    roles: list[ChildState]


def _states(order: ServiceOrder, account: Account, wanted: Password, domain: ChildState, seen: Seen) -> _States:
    project = _created_after(domain, _decide_project(order, account, seen), manifests.project(order, account), seen)
    user = _claims_after(project, _decide_user(order, account, wanted, seen))
    ours = order.children.own(KORC_USER, "user", seen)
    applied = passwords.decide_applied(order.children, wanted.generation, ours, seen.now)
    secret = ChildState(phase=Phase.READY)
    if not _uncertain([project]) and (applies(user) or (ours is not None and not applied.ready)):
        secret = passwords.decide_secret(order.children, wanted.generation, ours, seen, adopt=account.adopt)
    user = _created_after(project, _written_after(project, secret, user), manifests.user_reference(order), seen)
    # No role is bound until user and project are known to be the order's.
    undecided = _claims(project) or _claims(user) or _uncertain([project, user])
    return _States(domain, project, user, secret, applied, [] if undecided else decide_roles(order, account, seen))


def _decide_domain(order: ServiceOrder, account: Account, seen: Seen) -> ChildState:
    wanted = manifests.domain(order, account)
    return decide_child(wanted, order.marks, seen) if wanted else ChildState(phase=Phase.READY)


def _claims_after(project: ChildState, user: ChildState) -> ChildState:
    """The user is claimed after the project. Otherwise two orders that want both could each get one."""
    waits = _claims(user) and (_claims(project) or _uncertain([project]))
    return replace(user, writes=()) if waits else user


def _written_after(project: ChildState, secret: ChildState, user: ChildState) -> ChildState:
    """The User is written after its project has passed the probe and its password exists."""
    waits = applies(user) and (_uncertain([project]) or not secret.ready)
    return replace(user, writes=()) if waits else user


def _blocked(order: ServiceOrder, states: _States, wanted: Password, now: datetime) -> Decision | None:
    chain = _with_domain([states.project, states.user, states.secret, states.applied], states.domain, now)
    blocker = _blocker(chain) or blocking(states.roles)
    if blocker is None:
        return None
    waited_on = [states.project, states.user] if blocker in chain else [each for each in states.roles if not each.ready]
    waited_on = [blocker] if blocker.phase is Phase.PROBING else waited_on
    return blocked(reasons.ACCOUNT_READY, order.plane, blocker, _REASONS, waited_on, _DELAYED if wanted.delayed else "")


def _provisioned(order: ServiceOrder, account: Account, obstacle: str) -> Decision:
    name, domain = account.effective_user(order.ref.name), account.effective_domain(order.plane)
    verdict = Verdict(
        type=reasons.ACCOUNT_READY,
        status=True,
        reason=reasons.ACCOUNT_PROVISIONED,
        message=obstacle or f"User {name!r} of domain {domain!r} can log in.",
        requeue_after=FROZEN_SECONDS if obstacle else None,
    )
    return Decision(verdict=verdict)


def bound(order: ServiceOrder, account: Account, seen: Seen) -> ServiceOrder:
    """Pins the registration to the Domain that its user and project refer to. K-ORC never changes a reference.

    Otherwise renaming the plane's admin domain could switch them between the plane's import and the order's own.
    """
    return order.model_copy(update={"bound": bound_to(order, account, seen)})


def _created_after(other: ChildState, state: ChildState, body: Body, seen: Seen) -> ChildState:
    """Delays the creation of a child until the child that it refers to is Available.

    K-ORC would wait by itself, but could then create the resource just as a removal detaches the child as never
    created.
    """
    if other.ready or seen.of(body) is not None or not applies(state):
        return state
    message = f"{mention(body)} has yet to be created: {other.message}"
    return replace(state, writes=(), message=message, child=other.child)


def _claims(state: ChildState) -> bool:
    return any(each.act is Act.CLAIM for each in state.writes)


def _uncertain(chain: list[ChildState]) -> bool:
    """True if a resource of the chain is not known to be the order's."""
    return any(state.phase in _UNCERTAIN for state in chain)


def _blocker(chain: list[ChildState]) -> ChildState | None:
    """The chain's blocker: refusals, collisions and probes first, then failures, then waits."""
    for phases in (_UNCERTAIN, (Phase.FAILED,), (Phase.WAITING,)):
        for state in chain:
            if state.phase in phases:
                return state
    return None


def _decide_project(order: ServiceOrder, account: Account, seen: Seen) -> ChildState:
    wanted, marks = manifests.project(order, account), order.marks
    if not account.project.create:
        return decide_child(wanted, marks, seen)
    domain = account.effective_domain(order.plane)
    probed = probing.Probed(
        child=wanted,
        probe=manifests.project_probe(order, account),
        claim=manifests.project_claim(order, account),
        marks=marks,
        wording=probing.Wording(
            named=f"project {account.project.name!r}",
            where=f"domain {domain!r}",
            remedy="It is never taken over: set project.create to false to work in it, in a new order.",
            recreate=_RECREATE,
        ),
    )
    return provisioning.decide_probed(order.ref, probed, seen)


def _decide_user(order: ServiceOrder, account: Account, wanted: Password, seen: Seen) -> ChildState:
    name, domain = account.effective_user(order.ref.name), account.effective_domain(order.plane)

    def same(other: str, fields: Body) -> bool:
        there = _domain_called(order, str(fields.get("domainRef")), seen)
        return keystone_name_key(other) == keystone_name_key(name) and there == keystone_name_key(domain)

    probed = probing.Probed(
        child=manifests.user(order, account, wanted.generation, wanted.mark),
        probe=manifests.user_probe(order, account),
        claim=manifests.user_claim(order, account),
        marks=order.marks,
        wording=probing.Wording(
            named=f"user {name!r}",
            where=f"domain {domain!r}",
            remedy="It is not taken over silently: set spec.account.adopt to true to take it over, or remove the"
            " block.",
            recreate=_RECREATE,
        ),
        adopt=account.adopt,
        same=same,
        blind=True,
        exact=True,
    )
    return provisioning.decide_probed(order.ref, probed, seen)


def _domain_called(order: ServiceOrder, handle: str, seen: Seen) -> str:
    """A Domain object's folded name in Keystone; empty if unknown."""
    if handle == order.plane.domain_handle:
        return keystone_name_key(order.plane.admin_domain)
    live = seen.children.get(Key(KORC_DOMAIN, order.plane.namespace, handle))
    return keystone_name_key(str(resource_of(live.spec).get("name") or "")) if live else ""


def _with_domain(chain: list[ChildState], domain: ChildState, now: datetime) -> list[ChildState]:
    """Appends the message of a failed or stalled domain import to every unready child of the chain."""
    if domain.ready:
        return chain
    stuck = domain.phase in (Phase.REFUSED, Phase.FAILED) or (
        domain.child is not None and korc.stalled(domain.child, now)
    )
    if not stuck:
        return chain
    return [each if each.ready else replace(each, message=f"{each.message} ({domain.message})") for each in chain]


def _unknown_children(order: ServiceOrder, seen: Seen) -> tuple[str, ...]:
    return unknown.mentions(unserved.children(order.marks, seen))


def _status(order: ServiceOrder, account: Account, wanted: Password, live: AccountStatus, seen: Seen) -> dict[str, Any]:
    """Builds `status.account`. The rotation time is the Secret's creation time, so every attempt reports the same."""
    user = order.children.own(KORC_USER, "user", seen)
    project = order.children.own(KORC_PROJECT, "project", seen)
    rotated = live.last_password_rotation
    if wanted.generation > 1 and live.password_generation != wanted.generation:
        made = seen.of(delivery.password_secret(order, wanted.generation))
        when = (made.metadata.creation_timestamp if made else None) or seen.now
        rotated = rfc3339(when)
    expiry = korc.password_expiry(user) if user else None
    status = AccountStatus(
        secret_name=delivery.consumer_name(order.ref),
        user_id=adoption.reported_id(user, manifests.user(order, account, 1, None), seen.ids),
        project_id=adoption.reported_id(project, manifests.project(order, account), seen.ids),
        password_generation=wanted.generation if user else None,
        last_password_rotation=rotated,
        password_expires_at=rfc3339(expiry) if expiry else None,
        scheduled_from=rotation.scheduled_from(order, account, live, seen.now)
        if user and live.password_generation == wanted.generation
        else None,
        # The login outlives a lost status, and stays until the last application credential is gone.
        application_credential=live.application_credential
        or (CredentialStatus() if order.children.own(SECRET, LOGIN, seen) else None),
        unknown_children=_unknown_children(order, seen) or None,  # the delivery's step composes the last message
    )
    upcoming = rotation.next_rotation(account, status, user) if user else None
    return status.model_copy(update={"next_password_rotation": upcoming}).serialized()
