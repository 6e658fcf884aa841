"""Chooses the login that deletes an application credential, and keeps the user's login until that is done.

K-ORC deletes a credential with the user's own login. The plane's admin takes its place if that login is refused, is
withdrawn, or has never made the credential. That is not the default, because K-ORC then searches all users. Keystone
refuses an admin who logs in with a restricted application credential. The user's login is then tried again, once each
time that `activities.keystone.logins.login` offers it.
"""

from datetime import datetime

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    SECRET,
)
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import ObjectKey, Observed, Write, annotate, patch, reference_to
from activities.keystone import korc
from activities.keystone.children.lifecycle import switch_credentials_ref
from activities.keystone.deletion.confirmation import ADOPTER
from activities.keystone.lookups.existence import PROBE

LOGIN = korc.USERS_LOGIN
"""The Secret with the user's password login. Keystone lets only the user create the user's credentials."""
RELEASE_REQUESTED = "c5c3.io/release-requested-at"
"""Annotation of that Secret: the minute in which K-ORC was last woken to release it."""
_RETURNED = "c5c3.io/returned-to-login"
"""Annotation of a credential or its record: the version of the user's login that was tried last."""


def choose_deletion_credential(
    credential: Child, marks: OwnershipMarks, plane: ControlPlane, observed: Observed
) -> tuple[Write, ...]:
    """Gives a credential that is being deleted the login that can finish the deletion."""
    users_login = {"secretName": marks.prefix + LOGIN, "cloudName": plane.cloud_name}
    if korc.authenticates_as_user(credential):
        login = users_login if _user_can_delete(credential) else plane.managed_cred_ref
        return switch_credentials_ref(credential, login)

    version = _version_of_users_login(credential, marks, observed)
    record = _record_of_adopter(credential, observed)
    tried = (record or credential).metadata.annotations.get(_RETURNED)
    if was_admin_denied(credential) and record and tried is None:
        # An adopter exists because a deletion has failed, so the present login counts as tried.
        return (annotate(reference_to(record), _RETURNED, version or "withdrawn"),)
    if was_admin_denied(credential) and version not in (None, tried):
        # Try each version of the user's password only once, because failed authentication attempts can lock the user
        # out. The record outlasts the adopter.
        meta = {"metadata": {"annotations": {_RETURNED: version}}}
        returning = patch(reference_to(credential), {**meta, "spec": {"cloudCredentialsRef": users_login}})
        return (returning, patch(reference_to(record), meta)) if record else (returning,)
    return switch_credentials_ref(credential, plane.managed_cred_ref)


def has_failed_unreported(login: Child, observed: Observed) -> bool:
    """True if this version of the user's login has not deleted a credential that the admin cannot delete either.

    K-ORC 2.6 takes a refused login for a deleted credential, so only the adopter of that credential shows the refusal.
    """
    denied = filter(was_admin_denied, observed.of_kind(KORC_APPLICATION_CREDENTIAL))
    records = filter(None, (_record_of_adopter(child, observed) for child in denied))
    return any(record.metadata.annotations.get(_RETURNED) == login.metadata.resource_version for record in records)


def _record_of_adopter(credential: Child, observed: Observed) -> Child | None:
    """Returns the probe that records the revocation, if the credential is its adopter."""
    meta = credential.metadata
    if not meta.name.endswith(ADOPTER):
        return None
    return observed.children.get(ObjectKey(KORC_PROJECT, meta.namespace, meta.name.removesuffix(ADOPTER) + PROBE))


def _user_can_delete(credential: Child) -> bool:
    if korc.has_current_status(credential) and login_is_unusable(credential):
        return False
    # If the credential has no ID, authenticating as the user has never worked. Try it only after Keystone has denied
    # the admin's request.
    return bool(credential.status.id) or _RETURNED in credential.metadata.annotations


def _version_of_users_login(credential: Child, marks: OwnershipMarks, observed: Observed) -> str | None:
    """Returns the resourceVersion of the Secret with the user's login, or None if that Secret has no login now."""
    secret = observed.children.get(ObjectKey(SECRET, credential.metadata.namespace, marks.prefix + LOGIN))
    if secret is None or secret.deleting or korc.CLOUDS_YAML not in secret.data:
        return None
    return secret.metadata.resource_version


def was_admin_denied(child: Child) -> bool:
    """True if Keystone has refused the admin's deletion of this credential."""
    if child.kind != KORC_APPLICATION_CREDENTIAL or korc.authenticates_as_user(child):
        return False
    return korc.has_current_status(child) and korc.http_status(korc.latest_message(child)) == 403


def describe_admin_denial(child: Child) -> str:
    """Returns a clause that explains Keystone's refusal of the admin, also until the user's login has a result."""
    is_retried = _RETURNED in child.metadata.annotations and not korc.has_current_status(child)
    if not (was_admin_denied(child) or is_retried):
        return ""
    return (
        "; the ControlPlane's admin credential is a restricted application credential, which cannot delete other"
        " application credentials. The deletion resumes once the user can log in again, or the ControlPlane has an"
        " unrestricted credential"
    )


def login_is_unusable(child: Child) -> bool:
    """True if Keystone has refused the child's login, or K-ORC cannot use the Secret with the user's login.

    A 401 for a token does not count. Keystone revokes all tokens from the second in which a password was changed, even
    those for the new password, and K-ORC's next attempt succeeds.
    """
    message = korc.latest_message(child)
    return korc.is_authentication_rejected(child) or korc.http_status(message) == 403 or f"-{LOGIN}" in message


def needs_current_password(credential: Child) -> bool:
    """True if K-ORC still has requests to send as the user for this credential."""
    return not korc.is_idle(credential) and korc.authenticates_as_user(credential) and not login_is_unusable(credential)


def is_needed_to_authenticate(child: Child) -> bool:
    """True if the user's login depends on this child, which therefore stays until the credentials are gone."""
    name = child.metadata.name
    if name.endswith(LOGIN):
        return True
    kinds = (KORC_ROLE_ASSIGNMENT, KORC_ROLE, KORC_USER, KORC_PROJECT, KORC_DOMAIN)
    return child.kind in kinds and not name.endswith(PROBE)


def request_secret_release(child: Child, now: datetime) -> tuple[Write, ...]:
    """Wakes K-ORC once a minute by an annotation, while its finalizer holds the deleted Secret of a user's login.

    K-ORC checks whether the Secret is still in use when an object that uses it is deleted. It does not when that object
    is switched to the admin's login, and would then hold the Secret forever.
    """
    meta = child.metadata
    if not meta.name.endswith(LOGIN) or meta.deletion_timestamp is None:
        return ()
    if now - meta.deletion_timestamp <= korc.RESPONSE_TIME:
        return ()
    minute = f"{now:%Y-%m-%dT%H:%MZ}"
    if meta.annotations.get(RELEASE_REQUESTED) == minute:
        return ()
    return (annotate(reference_to(child), RELEASE_REQUESTED, minute),)
