"""Decides on an order's user during a lockout.

The user is disabled, so Keystone rejects its password, its tokens and its application credentials. An undo sets a new
password before it enables the user, so the old one never works again, even if no order delivers the new one. The new
password is an ordinary generation (`workflows.logins.passwords`), which the order takes over like a finished rotation.
"""

from __future__ import annotations

from functools import partial

from workflows.api.child import Child
from workflows.api.kinds import KORC_DOMAIN, KORC_USER, SECRET
from workflows.api.lockout import Lockout
from workflows.children.manifests import ChildManifests
from workflows.children.progress import LockoutProgress, access_pending, access_unchangeable, nothing_to_do
from workflows.keystone import korc
from workflows.keystone.provision import adoption
from workflows.lockout import disabling
from workflows.lockout.disabling import StateBeforeLockout
from workflows.logins import passwords
from workflows.reconcile.decision import Write, WriteOperation, patch, write
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Observed, reference_to


def decide_user(children: ChildManifests, lockout: Lockout, observed: Observed) -> LockoutProgress:
    """Disables the order's user. For an undo, gives it a new password and enables it again."""
    user = children.find_owned(KORC_USER, "user", observed)
    if user is None or not _gives_access(user, observed):
        progress = nothing_to_do()
    elif lockout.undo:
        progress = _undo(user, children, lockout, observed)
    else:
        progress = _lock_out(user, children, lockout, observed)
    return disabling.with_probe_cleanup(progress, children, observed)


def _lock_out(user: Child, children: ChildManifests, lockout: Lockout, observed: Observed) -> LockoutProgress:
    title = f"user {adoption.name_of(user)}"
    if _is_admin(user, children, observed):
        return access_unchangeable(
            title, "This is the ControlPlane's admin user, so disabling it would lock out the ControlPlane."
        )
    return disabling.decide_disabled(title, user, children, lockout, observed)


def _undo(user: Child, children: ChildManifests, lockout: Lockout, observed: Observed) -> LockoutProgress:
    if user.deleting:
        return nothing_to_do()
    title = f"user {adoption.name_of(user)}"
    # Only a user that the lockout has disabled, and that still exists, needs a new password.
    was_locked_out = disabling.state_before_lockout(user) not in (
        None,
        StateBeforeLockout.GONE,
    ) and not korc.is_deleted_in_keystone(user)
    replacing = _replace_password(title, user, children, lockout, observed) if was_locked_out else None
    return replacing or disabling.decide_enabled(title, user, children, observed)


def _gives_access(user: Child, observed: Observed) -> bool:
    """True if the tenant may be able to log in as this user, so that a lockout has to disable it.

    That excludes a foreign or detached user, one that still has its interim name, and one that K-ORC cannot create.
    """
    if adoption.keeps_resource_on_delete(user) or adoption.has_adopted_foreign(user, observed.ids):
        return False
    if adoption.declares_temporary_name(user):
        return False
    # Count a User without an ID too, as long as K-ORC may still create it in Keystone.
    return bool(user.status.id) or korc.may_recover(user)


def _is_admin(user: Child, children: ChildManifests, observed: Observed) -> bool:
    """True if the order's user is the ControlPlane's admin, as after an edit of the ControlPlane to use that user."""
    plane = children.plane
    if keystone_name_key(adoption.name_of(user)) != keystone_name_key(plane.admin_user):
        return False
    domain = children.find_owned(KORC_DOMAIN, "domain", observed)
    if domain is None or user.spec["resource"].get("domainRef") != domain.metadata.name:
        # The User does not refer to a separate Domain, so it is in the admin's domain.
        return True
    return keystone_name_key(domain.spec["import"]["filter"]["name"]) == keystone_name_key(plane.admin_domain)


def _replace_password(
    title: str, user: Child, children: ChildManifests, lockout: Lockout, observed: Observed
) -> LockoutProgress | None:
    """Takes the next step to give the user a password that was never delivered. Returns None once Keystone has it."""
    secrets = children.generations(SECRET, passwords.STEM, observed)
    current = passwords.generation_of(user)
    request = lockout.since.isoformat()
    made_by_undo = [
        number
        for number, secret in secrets.items()
        if secret.metadata.annotations.get(passwords.MADE_BY_UNDO) == request
    ]
    message = "Waiting for the user's password to be replaced."

    if not made_by_undo:
        # Use a generation above all existing Secrets, because the tenant may know any of their passwords.
        number = max(current, *secrets, 0) + 1
        secret = children.child(SECRET, f"{passwords.STEM}{number}", {passwords.MADE_BY_UNDO: request})
        return access_pending(title, message, [write(WriteOperation.CREATE, secret)])

    number = max(made_by_undo)
    if not passwords.applied_password(user):
        # Wait for the first password to be reported. Until then, K-ORC would record a new password without setting it
        # in Keystone.
        return disabling.wait_for_korc(
            title, "K-ORC has not reported the status of the user's password yet", user, children, observed
        )
    if current < number:
        replacing = partial(_patch_password, user, number, children)
        return disabling.update_if_resource_exists(title, message, user, replacing, children, observed)
    if not passwords.is_current_applied(children, user):
        return disabling.wait_for_korc(
            title, "Keystone does not have the user's new password yet", user, children, observed
        )
    if superseded := passwords.delete_other_generations(children, current, observed):
        return access_pending(title, message, superseded)
    return None


def _patch_password(user: Child, number: int, children: ChildManifests, probe: Child | None) -> Write:
    """Returns the patch that sets this generation's password, and keeps the description that `probe` has read."""
    manual = adoption.manual_changes(user, probe) if probe else {}
    change = {
        "metadata": {"annotations": {passwords.GENERATION: str(number), disabling.MISSED: None}},
        "spec": {"resource": {**manual, "passwordRef": children.name(f"{passwords.STEM}{number}")}},
    }
    return patch(reference_to(user), change)
