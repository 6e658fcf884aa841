"""Decides on an order's roles and application credentials during a lockout.

Both are deleted as in a teardown, with Keystone's confirmation (`workflows.keystone.revocation`). An undo writes
nothing, because the order makes them again like any lost child.
"""

from __future__ import annotations

from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, KORC_ROLE_ASSIGNMENT, SECRET
from workflows.children.manifests import Manifests, revoking_all
from workflows.children.progress import Progress, done, of_removal, pending
from workflows.children.removal import decide_removal
from workflows.delivery.overlap import CREDENTIAL, VALUE
from workflows.keystone import revocation
from workflows.keystone.declared import ASSIGNMENTS, PROOFS, SECRETS
from workflows.logins.credentials import decide_revocations
from workflows.reconcile.observed import Seen

_ASSIGNMENT = "assign"
"""The start of the suffix of an assignment and of its probes, in both kinds that have them."""

_CREDENTIALS = "application credentials"
_RESTRICTED = (
    "Keystone refuses them while their user is disabled. The plane's admin logs in with a restricted application"
    " credential and cannot delete them, so the order does that after an undo."
)


def decide_roles(children: Manifests, seen: Seen) -> Progress:
    # An order could not grant a role on another scope again. Its user is disabled, which ends that access too.
    on_other_scopes = tuple(
        child.metadata.name
        for child in seen.of_kind(KORC_ROLE_ASSIGNMENT)
        if "resource" in child.spec and "projectRef" not in child.spec["resource"]
    )

    def keeps(name: str) -> bool:
        return not name.startswith(children.name(_ASSIGNMENT)) or name.startswith(on_other_scopes)

    return of_removal("roles", decide_removal((ASSIGNMENTS, *PROOFS), children.marks, children.plane, seen, keeps))


def decide_credentials(children: Manifests, seen: Seen) -> Progress:
    """Nothing is reported for an order that has never had an application credential."""
    login = children.own(SECRET, revocation.LOGIN, seen)
    credentials = children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, seen)
    if login is None and not credentials and not revocation.revocations(children.marks, seen):
        return Progress()
    if request := revoking_all(login, credentials):
        return pending(_CREDENTIALS, "They are about to be deleted.", request)

    removing = decide_revocations(children, None, None, seen)
    if credentials and all(map(revocation.admin_refused, credentials.values())):
        return done(_CREDENTIALS, _RESTRICTED)
    if removing.left:
        return of_removal(_CREDENTIALS, removing)

    # An order that has lost its status would make generation 1 again, with the same name and the same secret.
    def keeps(name: str) -> bool:
        return not name.startswith(children.name(VALUE))

    return of_removal(_CREDENTIALS, decide_removal((SECRETS,), children.marks, children.plane, seen, keeps))
