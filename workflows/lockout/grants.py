"""Revokes an order's Keystone role assignments and application credentials during a lockout.

Both are deleted as in a teardown, with Keystone's confirmation (`workflows.keystone.teardown.revocation`). An undo
writes nothing, because the order creates them again like any lost child.
"""

from __future__ import annotations

from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, KORC_ROLE, KORC_ROLE_ASSIGNMENT, KORC_USER, SECRET
from workflows.children.manifests import ChildManifests, revoke_all_generations
from workflows.children.progress import (
    LockoutProgress,
    access_done,
    access_pending,
    nothing_to_do,
    progress_from_removal,
)
from workflows.children.removal import RemovalDecision, decide_removal
from workflows.delivery.overlap import CREDENTIAL, VALUE
from workflows.keystone import korc
from workflows.keystone.declared import ASSIGNMENTS, PROOFS, SECRETS
from workflows.keystone.provision import adoption
from workflows.keystone.teardown import revocation, users_login
from workflows.lockout import disabling
from workflows.logins.credentials import decide_revocations
from workflows.reconcile.observed import Observed

_ASSIGNMENT = "assign"
"""What follows the order's prefix in the names of a RoleAssignment and of its probes."""

_CREDENTIALS = "application credentials"
_IN_DOUBT = "Waiting for Keystone to confirm whether the user still exists."
_RESTRICTED = (
    "Keystone rejects these application credentials while their user is disabled. The ControlPlane's admin credential"
    " is a restricted application credential and cannot delete them, so the operator deletes them after access is"
    " restored."
)


def decide_roles(
    children: ChildManifests, observed: Observed, earlier_stage: RemovalDecision | None = None
) -> LockoutProgress:
    """Deletes the order's role assignments on projects. `earlier_stage` is a stage that has to be complete before."""
    if earlier_stage is not None and earlier_stage.remaining:
        return progress_from_removal(_describe_roles(observed), earlier_stage)
    if _user_has_unconfirmed_404(observed):
        return access_pending(_describe_roles(observed), _IN_DOUBT)

    # Keep roles on domains and on the system, because the order could not grant them again. Disabling the user blocks
    # that access anyway.
    on_other_scopes = tuple(
        child.metadata.name for child in observed.of_kind(KORC_ROLE_ASSIGNMENT) if korc.grants_outside_projects(child)
    )

    def keeps(name: str) -> bool:
        return not name.startswith(children.name(_ASSIGNMENT)) or name.startswith(on_other_scopes)

    removal = decide_removal((ASSIGNMENTS, *PROOFS), children.marks, children.plane, observed, keeps)
    if not _role_names(observed) and not removal.remaining:
        # The order has no roles, so add no entry to the report.
        return LockoutProgress(writes=removal.writes)
    return progress_from_removal(_describe_roles(observed), removal)


def _user_has_unconfirmed_404(observed: Observed) -> bool:
    """True if K-ORC reports the order's user as gone, and that is not proved yet.

    The report may be a gateway's 404 to the write that disables the user. Role assignments and credentials are not
    revoked meanwhile, because a revocation takes a missing user for proof that the access is gone.
    """
    users = (user for user in observed.of_kind(KORC_USER) if not adoption.keeps_resource_on_delete(user))
    return any(map(disabling.has_unconfirmed_404, users))


def _describe_roles(observed: Observed) -> str:
    names = _role_names(observed)
    if len(names) == 1:
        return f"role {names[0]}"
    return f"roles {', '.join(names)}".strip()


def _role_names(observed: Observed) -> list[str]:
    """Returns the names of the order's Keystone roles, from their imports, which stay during a lockout."""
    filters = map(korc.import_filter, observed.of_kind(KORC_ROLE))
    # Skip probes, which import a role by ID and have no name in their filter.
    return sorted(filter_["name"] for filter_ in filters if "name" in filter_)


def mark_credentials_revoked(children: ChildManifests, observed: Observed) -> LockoutProgress:
    """Marks all existing application credentials as revoked, on K-ORC's Secret, and requests the next generation.

    The lockout does this before it deletes them, so that the order does not report them as lost.
    """
    login = children.find_owned(SECRET, users_login.LOGIN, observed)
    return LockoutProgress(
        writes=revoke_all_generations(login, children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, observed))
    )


def decide_credentials(children: ChildManifests, observed: Observed) -> LockoutProgress:
    """Deletes the order's application credentials. Reports nothing for an order that has never had one."""
    login = children.find_owned(SECRET, users_login.LOGIN, observed)
    credentials = children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, observed)
    if login is None and not credentials and not revocation.revocations(children.marks, observed):
        return nothing_to_do()
    if _user_has_unconfirmed_404(observed):
        return access_pending(_CREDENTIALS, _IN_DOUBT)

    removal = decide_revocations(children, None, None, observed)
    if credentials and all(map(users_login.was_admin_denied, credentials.values())):
        return access_done(_CREDENTIALS, _RESTRICTED)
    return progress_from_removal(_CREDENTIALS, removal)


def decide_secrets(children: ChildManifests, observed: Observed) -> RemovalDecision:
    """Deletes the Secrets of the application credentials. Call it once the credentials are gone.

    If they stayed, an order that has lost its status would create generation 1 again with the revoked value.
    """

    def keeps(name: str) -> bool:
        return not name.startswith(children.name(VALUE))

    return decide_removal((SECRETS,), children.marks, children.plane, observed, keeps)
