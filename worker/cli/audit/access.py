"""Compares the ordered roles and application credentials with the access that Keystone grants."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.api.orders.rotation import application_credential_of
from activities.api.planes.controlplane import ControlPlane
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.messages import delete_credential
from worker.cli.audit.inventory import AuditFinding, Inventory, OwnedChild, Problem
from worker.cli.audit.keystone_state import CredentialState, Grant, KeystoneState
from worker.cli.keystone import login
from worker.cli.output.suggestions import cli

Ids = Mapping[tuple[Kind, str], str]
"""The Keystone ids of children, by kind and name."""
_DELETE = "If that is not intended, delete it permanently"


def findings(
    plane: ControlPlane,
    inventory: Inventory,
    own_resources: Mapping[str, Mapping[str, OwnedChild]],
    state: KeystoneState,
) -> Iterator[AuditFinding]:
    """Yields each role and credential that is missing, not revoked, or granted without an order.

    own_resources  the children of the plane's orders that manage a resource, by resource type and Keystone id
    """
    actual_grants = {Grant.of(row) for row in state.grants}
    children = inventory.of_plane(plane)
    yield from _check_ordered_roles(children, actual_grants, inventory, state)
    yield from _check_ordered_credentials(children, inventory, state)
    mistaken = _conflicting_inherited_grants(plane, inventory, actual_grants)
    yield from (_inherited_grant_finding(owned, grant, state) for grant, owned in mistaken.items())
    if inventory.has_all(kinds.KORC_ROLE_ASSIGNMENT):
        for grant in actual_grants - ordered_grants(inventory.children) - mistaken.keys():
            if grant.role_id not in state.accepted_role_ids:
                yield from _check_unexpected_role(grant, own_resources, state)
    yield from _check_unexpected_access(own_resources["user"], inventory, state)


def ordered_grants(children: Sequence[OwnedChild]) -> set[Grant]:
    """Returns the grants that orders keep. The probe of a refused order has found a grant that no order has made."""
    assignments = (owned for owned in children if owned.child.kind == kinds.KORC_ROLE_ASSIGNMENT)
    return {_grant_of(owned) for owned in assignments if not owned.child.spec.get("import")}


def users_of(owned_children: Sequence[OwnedChild], children: Sequence[OwnedChild]) -> set[str]:
    """Returns the Keystone ids of the users that the children in `owned_children` concern.

    A User concerns itself, and an ApplicationCredential concerns the user who owns it.

    children  all children, in which the user of a credential is looked up
    """
    ids = _keystone_ids(children)
    own = (owned.child for owned in owned_children if not korc.is_subject(owned.child))
    users = {child.status.id for child in own if child.kind == kinds.KORC_USER}
    return users | {
        _user_of(owned, ids) for owned in owned_children if owned.child.kind == kinds.KORC_APPLICATION_CREDENTIAL
    }


def credential_ids(children: Sequence[OwnedChild]) -> dict[str, set[str]]:
    """Returns the Keystone ids of the ordered application credentials, by the id of their user."""
    ids = _keystone_ids(children)
    by_user = defaultdict[str, set[str]](set)
    for owned in children:
        if owned.child.kind == kinds.KORC_APPLICATION_CREDENTIAL and owned.child.status.id:
            by_user[_user_of(owned, ids)].add(owned.child.status.id)
    return by_user


def not_revoked_finding(owned: OwnedChild, text: str, remedy: str) -> AuditFinding:
    return owned.finding(Problem.NOT_REVOKED, f"{text}, although the namespace's access is revoked", remedy)


def _keystone_ids(children: Sequence[OwnedChild]) -> Ids:
    return {(owned.child.kind, owned.child.metadata.name): owned.child.status.id for owned in children}


def _user_of(credential: OwnedChild, ids: Ids) -> str:
    declared = credential.child.spec.get("resource") or {}
    return ids.get((kinds.KORC_USER, declared.get("userRef", "")), "")


def _grant_of(assignment: OwnedChild) -> Grant:
    """Returns the grant that K-ORC reports for a RoleAssignment. One that CobaltCore made may be on a domain."""
    reported = assignment.child.status.resource
    actor = "group" if reported.get("groupID") else "user"
    scope = "domain" if reported.get("domainID") else "project"
    return Grant(
        reported.get("roleID", ""), actor, reported.get(f"{actor}ID", ""), scope, reported.get(f"{scope}ID", "")
    )


def _describe_role_and_scope(grant: Grant, state: KeystoneState) -> str:
    place = "the system" if grant.scope == "system" else f"{grant.scope} {state.name(grant.scope, grant.scope_id)!r}"
    return f"the role {state.name('role', grant.role_id)!r} on {place}"


def _describe_actor(grant: Grant, state: KeystoneState) -> str:
    return f"{grant.actor} {state.name(grant.actor, grant.actor_id)!r}"


def _role_command(verb: str, grant: Grant) -> str:
    options = f"--{grant.actor} {grant.actor_id} --{grant.scope} {grant.scope_id}"
    if grant.inherited:
        options += " --inherited"
    return f"openstack role {verb} {options} {grant.role_id}"


def _check_ordered_roles(
    children: Sequence[OwnedChild], actual_grants: set[Grant], inventory: Inventory, state: KeystoneState
) -> Iterator[AuditFinding]:
    for owned in children:
        if owned.child.kind != kinds.KORC_ROLE_ASSIGNMENT or owned.child.spec.get("import"):
            continue
        grant = _grant_of(owned)
        if revoke_request := inventory.revoke_request_of(owned.order):
            if grant in actual_grants and not revoke_request.undo:
                text = f"{_describe_actor(grant, state)} has {_describe_role_and_scope(grant, state)}"
                yield not_revoked_finding(owned, text, _role_command("remove", grant))
            continue
        # Do not report a grant that K-ORC is still working on, because the order's status already shows that.
        if grant in actual_grants or not korc.is_up_to_date(owned.child):
            continue
        lost_user = grant.actor == "user" and grant.actor_id not in state.rows["user"]
        if lost_user or grant.scope_id not in state.rows["project"]:
            # Skip the grant, because the audit already reports its missing user or project.
            continue
        if state.is_gone(grant.actor, grant.actor_id) or state.is_gone("role", grant.role_id):
            text = f"{_describe_actor(grant, state)} or {_describe_role_and_scope(grant, state)} is not in Keystone"
            remedy = f"To see which one is missing and what to do: {cli()} resync {owned.ref.workflow_id}"
        else:
            text = f"{_describe_actor(grant, state)} lacks {_describe_role_and_scope(grant, state)}"
            remedy = _role_command("add", grant)
        yield owned.finding(Problem.MISSING, text, remedy, confirmable=True)


def _check_ordered_credentials(
    children: Sequence[OwnedChild], inventory: Inventory, state: KeystoneState
) -> Iterator[AuditFinding]:
    ids = _keystone_ids(children)
    for owned in children:
        child = owned.child
        if child.kind != kinds.KORC_APPLICATION_CREDENTIAL or not child.status.id or owned.order is None:
            continue
        user = _user_of(owned, ids)
        found = state.credential_state(user, child.status.id)
        named = f"application credential {child.metadata.name!r} ({child.status.id})"
        revoke_request = inventory.revoke_request_of(owned.order)
        # Only the current credential needs a replacement, because previous ones are no longer needed.
        is_needed = not revoke_request and child.status.id == application_credential_of(owned.order.status).id
        rotation = f"{cli()} rotate --now {owned.ref.workflow_id}"
        if found is CredentialState.UNUSABLE:
            text = f"{named} lists a deleted role, so it no longer works, and K-ORC cannot delete it"
            deletion = delete_credential(state.url, user, child.status.id)
            if is_needed:
                remedy = f"Delete and replace it ({login.PRIVATE_CA}): {deletion} && {rotation}"
            else:
                remedy = f"Delete it ({login.PRIVATE_CA}): {deletion}"
            yield owned.finding(Problem.UNUSABLE, text, remedy, confirmable=is_needed)
        elif found is CredentialState.MISSING and is_needed:
            yield owned.finding(Problem.MISSING, f"{named} is not in Keystone", rotation, confirmable=True)
        elif found is CredentialState.PRESENT and revoke_request and not revoke_request.undo:
            remedy = f"Its deletion has not finished: {cli()} explain {owned.ref.workflow_id}"
            yield not_revoked_finding(owned, f"{named} still exists in Keystone", remedy)


def _conflicting_inherited_grants(
    plane: ControlPlane, inventory: Inventory, actual_grants: set[Grant]
) -> dict[Grant, OwnedChild]:
    """Returns the inherited grants that have the role, actor and project of an ordered one, each with that child.

    K-ORC mistakes such a grant for the ordered one. See `activities.keystone.korc`.
    """
    # Include children that are being deleted, because an inherited grant blocks their deletion.
    children = [owned for owned in inventory.children if owned.order and owned.order.control_plane == plane.key]
    ids = _keystone_ids(children)
    mistaken = {}
    for owned in children:
        declared = owned.child.spec.get("resource")
        if owned.child.kind != kinds.KORC_ROLE_ASSIGNMENT or not declared:
            continue
        actor = "group" if "groupRef" in declared else "user"
        kind = kinds.KORC_KEYSTONE_GROUP if actor == "group" else kinds.KORC_USER
        # Resolve the IDs from the spec's references, because K-ORC removes them from the status when two grants match.
        grant = Grant(
            role_id=ids.get((kinds.KORC_ROLE, declared.get("roleRef", "")), ""),
            actor=actor,
            actor_id=ids.get((kind, declared.get(f"{actor}Ref", "")), ""),
            scope="project",
            scope_id=ids.get((kinds.KORC_PROJECT, declared.get("projectRef", "")), ""),
            inherited=True,
        )
        if grant in actual_grants:
            mistaken[grant] = owned
    return mistaken


def _inherited_grant_finding(owned: OwnedChild, grant: Grant, state: KeystoneState) -> AuditFinding:
    text = (
        f"{_describe_actor(grant, state)} has {_describe_role_and_scope(grant, state)} as an inherited grant."
        " K-ORC mistakes it for the ordered role, and can neither grant nor revoke that role"
    )
    remedy = (
        f"Revoke the inherited grant, which also removes the role on all subprojects: {_role_command('remove', grant)}"
    )
    return owned.finding(Problem.INHERITED, text, remedy)


def _check_unexpected_role(
    grant: Grant, own_resources: Mapping[str, Mapping[str, OwnedChild]], state: KeystoneState
) -> Iterator[AuditFinding]:
    """Reports a grant that no order has asked for, but only if an order has made its user or its project."""
    owned = own_resources["user"].get(grant.actor_id) or own_resources["project"].get(grant.scope_id)
    # Also skip grants on a deleted project, which Keystone may still list.
    if owned is None or state.is_gone(grant.scope, grant.scope_id):
        return
    text = f"{_describe_actor(grant, state)} has {_describe_role_and_scope(grant, state)}"
    yield owned.finding(Problem.UNORDERED, text, f"If that is not intended: {_role_command('remove', grant)}")


def _check_unexpected_access(
    users: Mapping[str, OwnedChild], inventory: Inventory, state: KeystoneState
) -> Iterator[AuditFinding]:
    """Reports the group memberships, credentials and trusts that ordered users have, and that no order asked for.

    They matter because each is access that a rotation of the user's password does not end.
    """
    children = inventory.children
    knows_credentials = inventory.has_all(kinds.KORC_APPLICATION_CREDENTIAL)
    credentials = [owned for owned in children if owned.child.kind == kinds.KORC_APPLICATION_CREDENTIAL]
    ordered = {owned.child.status.id for owned in credentials}
    # Also match credentials by name, because a child that was restored from a backup has no ID until K-ORC can log in
    # as its user and find the credential.
    ids = _keystone_ids(children)
    sought = {(_user_of(each, ids), adoption.name_of(each.child)) for each in credentials if not each.child.status.id}
    for id_, owned in users.items():
        named = f"user {adoption.name_of(owned.child)!r}"
        for group in state.groups.get(id_, ()):
            text = f"{named} is a member of group {group['name']!r}"
            remedy = f"If that is not intended: openstack group remove user {group['id']} {id_}"
            yield owned.finding(Problem.UNORDERED, text, remedy)
        for row in state.credentials.get(id_, ()):
            if knows_credentials and row["id"] not in ordered and (id_, row["name"]) not in sought:
                text = f"{named} has the application credential {row['name']!r}"
                remedy = f"{_DELETE} ({login.PRIVATE_CA}): {delete_credential(state.url, id_, row['id'])}"
                yield owned.finding(Problem.UNORDERED, text, remedy)
        for row in state.trusts.get(id_, ()):
            trustee = row["trustee_user_id"]
            if trustee not in state.trustees:
                text = (
                    f"{named} has granted the trust {row['id']} to user {state.name('user', trustee)!r}. Do not delete"
                    " the trust of a Heat stack or a Magnum cluster, which breaks without it: run the audit with"
                    f" --accept-trustee {trustee} instead"
                )
                remedy = f"If that is not intended: openstack trust delete {row['id']}"
                yield owned.finding(Problem.UNORDERED, text, remedy)
        for type_, credential in state.keys.get(id_, ()):
            text = f"{named} has the {type_.upper()} credential {credential}"
            yield owned.finding(Problem.UNORDERED, text, f"{_DELETE}: openstack credential delete {credential}")
