"""Decides on an order's Keystone resources during `revoke`."""

from dataclasses import replace
from functools import partial

from activities.api.children.manifests import ChildManifests, revoke_all_generations
from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.children.removal import ChildDeclaration, RemovalDecision, decide_removal
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    SECRET,
)
from activities.api.revoke.progress import (
    CutoffProgress,
    access_done,
    access_pending,
    access_unchangeable,
    merge_progress,
    nothing_to_do,
    progress_from_removal,
)
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Observed, Write, WriteOperation, patch, reference_to, write
from activities.delivery.overlap import CREDENTIAL, VALUE
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.children.lifecycle import has_no_login
from activities.keystone.declared import ASSIGNMENTS, ENDPOINTS, PROOFS, SECRETS, USERS
from activities.keystone.deletion import choice_of_login, confirmation, revocation
from activities.keystone.logins import passwords
from activities.keystone.logins.credentials import decide_revocations
from activities.revoke.cutoffs import disabling
from activities.revoke.cutoffs.disabling import StateBeforeRevoke

# -- users -------------------------------------------------------------------------------------------------------------
# Decides on an order's user during `revoke`.
#
# The user is disabled, so Keystone rejects its password, its tokens and its application credentials. An undo sets a new
# password before it enables the user, so the old one never works again, even if no order delivers the new one. The new
# password is an ordinary generation (`activities.keystone.logins.passwords`), which the order takes over like a
# finished rotation.


def decide_user(children: ChildManifests, revoke_request: RevokeRequest, observed: Observed) -> CutoffProgress:
    """Disables the order's user. For an undo, gives it a new password and enables it again."""
    user = children.find_owned(KORC_USER, "user", observed)
    if user is None or not _gives_access(user, observed):
        progress = nothing_to_do()
    elif revoke_request.undo:
        progress = _undo(user, children, revoke_request, observed)
    else:
        progress = _disable_user(user, children, revoke_request, observed)
    progress = merge_progress([progress, _confirm_deletions(USERS, children, observed)])
    return disabling.with_probe_cleanup(progress, children, observed)


def _confirm_deletions(declaration: ChildDeclaration, children: ChildManifests, observed: Observed) -> CutoffProgress:
    """Finishes the deletion of a user or endpoint whose child is gone, because its teardown may have stopped."""

    def keeps(name: str) -> bool:
        suffix, is_helper, _ = name.removeprefix(children.marks.prefix).partition(confirmation.HELPER)
        return not is_helper or children.find_owned(declaration.resource, suffix, observed) is not None

    removal = decide_removal((declaration,), children.marks, children.plane, observed, keeps)
    title = f"deleted {declaration.resource.kind.lower()}"
    return progress_from_removal(title, removal) if removal.remaining else nothing_to_do()


def _disable_user(
    user: Child, children: ChildManifests, revoke_request: RevokeRequest, observed: Observed
) -> CutoffProgress:
    title = f"user {adoption.name_of(user)}"
    if _is_admin(user, children, observed):
        return access_unchangeable(
            title, "This is the ControlPlane's admin user, so disabling it would lock out the ControlPlane."
        )
    return disabling.decide_disabled(title, user, children, revoke_request, observed)


def _undo(user: Child, children: ChildManifests, revoke_request: RevokeRequest, observed: Observed) -> CutoffProgress:
    if user.deleting:
        return nothing_to_do()
    title = f"user {adoption.name_of(user)}"
    # Only a user that the revoke request has disabled, and that still exists, needs a new password.
    was_disabled = disabling.state_before_revoke(user) not in (
        None,
        StateBeforeRevoke.GONE,
    ) and not korc.is_deleted_in_keystone(user)
    replacing = _replace_password(title, user, children, revoke_request, observed) if was_disabled else None
    return replacing or disabling.decide_enabled(title, user, children, observed)


def _gives_access(user: Child, observed: Observed) -> bool:
    """True if the tenant may be able to log in as this user, so that a revoke request has to disable it.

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
    title: str, user: Child, children: ChildManifests, revoke_request: RevokeRequest, observed: Observed
) -> CutoffProgress | None:
    """Takes the next step to give the user a password that was never delivered. Returns None once Keystone has it."""
    secrets = children.generations(SECRET, passwords.STEM, observed)
    current = passwords.generation_of(user)
    request = revoke_request.since.isoformat()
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


# -- endpoints ---------------------------------------------------------------------------------------------------------
# Decides on an order's endpoints during `revoke`. Keystone leaves a disabled endpoint out of the catalog.


def decide_endpoints(children: ChildManifests, revoke_request: RevokeRequest, observed: Observed) -> CutoffProgress:
    """Disables each of the order's endpoints, or enables it again for an undo."""
    parts = [_confirm_deletions(ENDPOINTS, children, observed)]
    for endpoint in sorted(observed.of_kind(KORC_ENDPOINT), key=lambda child: child.metadata.name):
        if not children.marks.may_sweep(KORC_ENDPOINT, endpoint.metadata) or not _has_resource(endpoint):
            continue
        resource = endpoint.spec["resource"]
        title = f"{resource['interface']} endpoint {resource['url']}"
        if not revoke_request.undo:
            parts.append(disabling.decide_disabled(title, endpoint, children, revoke_request, observed))
        elif not endpoint.deleting:
            parts.append(disabling.decide_enabled(title, endpoint, children, observed))
    return disabling.with_probe_cleanup(merge_progress(parts), children, observed)


def _has_resource(endpoint: Child) -> bool:
    """True for a managed child whose endpoint exists, or may still be made."""
    if adoption.keeps_resource_on_delete(endpoint) or endpoint.metadata.name.endswith(confirmation.ADOPTER):
        # Skip imports, adopters and detached Endpoints, because they do not manage one of the order's endpoints.
        return False
    return bool(endpoint.status.id) or korc.may_recover(endpoint)


# -- projects ----------------------------------------------------------------------------------------------------------
# Decides on an order's project during `revoke` with `--disable-projects`.
#
# Keystone issues no token for a disabled project, whoever has a role on it. Only a project that the order has created
# is disabled, also if it is retained. An existing project is never changed.

SUFFIX = "project"
"""The end of the child's name, in both kinds of orders that have a project."""


def decide_project(children: ChildManifests, revoke_request: RevokeRequest, observed: Observed) -> CutoffProgress:
    """Disables the project that the order has created, or enables it again for an undo."""
    return disabling.with_probe_cleanup(_decide(children, revoke_request, observed), children, observed)


def _decide(children: ChildManifests, revoke_request: RevokeRequest, observed: Observed) -> CutoffProgress:
    project = children.find_owned(KORC_PROJECT, SUFFIX, observed)
    if project is None or not is_created_by_order(project):
        return nothing_to_do()
    access_name = title(adoption.name_of(project))

    if revoke_request.undo:
        # Check the revoke request's list too, so that the project stays in the report after it is enabled and its
        # annotation is removed.
        is_recorded = (
            disabling.state_before_revoke(project) is not None or project.status.id in revoke_request.disabled_projects
        )
        if project.deleting or not (is_recorded or adoption.declares_disabled(project)):
            return nothing_to_do()
        return _with_id(disabling.decide_enabled(access_name, project, children, observed), project)

    if keystone_name_key(adoption.name_of(project)) == keystone_name_key(children.plane.admin_project):
        return access_unchangeable(
            access_name, "This is the ControlPlane's admin project, so disabling it would lock out the ControlPlane."
        )
    progress = disabling.decide_disabled(access_name, project, children, revoke_request, observed)
    return (
        _with_id(progress, project) if disabling.state_before_revoke(project) is StateBeforeRevoke.ENABLED else progress
    )


def is_created_by_order(project: Child) -> bool:
    """True if the child manages a project that its order has created, or that K-ORC may still create."""
    if not adoption.is_managed(project):
        return False
    if has_no_login(project):
        # A teardown has detached this Project, so its Keystone project may belong to someone else.
        return False
    return bool(project.status.id) or korc.may_recover(project)


def title(name: str) -> str:
    """Returns the `what` of a project's entry in a report."""
    return f"project {name}"


def _with_id(progress: CutoffProgress, project: Child) -> CutoffProgress:
    accesses = tuple(access.model_copy(update={"project_id": project.status.id}) for access in progress.accesses)
    return replace(progress, accesses=accesses)


# -- grants ------------------------------------------------------------------------------------------------------------
# Revokes an order's Keystone role assignments and application credentials during `revoke`.
#
# Both are deleted as in a teardown, with Keystone's confirmation (`activities.keystone.deletion.revocation`). An undo
# writes nothing, because the order creates them again like any lost child.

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
) -> CutoffProgress:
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
        return CutoffProgress(writes=removal.writes)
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
    """Returns the names of the order's Keystone roles, from their imports, which stay during `revoke`."""
    filters = map(korc.import_filter, observed.of_kind(KORC_ROLE))
    # Skip probes, which import a role by ID and have no name in their filter.
    return sorted(filter_["name"] for filter_ in filters if "name" in filter_)


def mark_credentials_revoked(children: ChildManifests, observed: Observed) -> CutoffProgress:
    """Marks all existing application credentials as revoked, on K-ORC's Secret, and requests the next generation.

    The revoke request does this before it deletes them, so that the order does not report them as lost.
    """
    login = children.find_owned(SECRET, choice_of_login.LOGIN, observed)
    return CutoffProgress(
        writes=revoke_all_generations(login, children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, observed))
    )


def decide_credentials(children: ChildManifests, observed: Observed) -> CutoffProgress:
    """Deletes the order's application credentials. Reports nothing for an order that has never had one."""
    login = children.find_owned(SECRET, choice_of_login.LOGIN, observed)
    credentials = children.generations(KORC_APPLICATION_CREDENTIAL, CREDENTIAL, observed)
    if login is None and not credentials and not revocation.revocations(children.marks, observed):
        return nothing_to_do()
    if _user_has_unconfirmed_404(observed):
        return access_pending(_CREDENTIALS, _IN_DOUBT)

    removal = decide_revocations(children, None, None, observed)
    if credentials and all(map(choice_of_login.was_admin_denied, credentials.values())):
        return access_done(_CREDENTIALS, _RESTRICTED)
    return progress_from_removal(_CREDENTIALS, removal)


def decide_secrets(children: ChildManifests, observed: Observed) -> RemovalDecision:
    """Deletes the Secrets of the application credentials. Call it once the credentials are gone.

    If they stayed, an order that has lost its status would create generation 1 again with the revoked value.
    """

    def keeps(name: str) -> bool:
        return not name.startswith(children.name(VALUE))

    return decide_removal((SECRETS,), children.marks, children.plane, observed, keeps)
