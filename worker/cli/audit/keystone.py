"""Reads what Keystone holds: a few lists, and the application credentials of each ordered user.

Role assignments are listed without names. With them, Keystone needs a minute for 5,000 rows, and answers 404 if one row
names a deleted project. The few names that a finding needs are read one by one.

If the request for one item fails, `KeystoneState.unread` records that, and the other items are still read.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial

from activities.api.children.naming import keystone_name_key
from worker.cli.audit.keystone_state import (
    CREDENTIALS,
    NOUNS,
    CredentialState,
    Grant,
    Item,
    KeystoneState,
    ResourcesToRead,
)
from worker.cli.keystone import login
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.lists import KeystoneLister, KeystoneRequestError, ListTruncated, Row, for_each
from worker.cli.output.errors import CommandError

_KEYS = "EC2 and TOTP credentials"
_LOGIN_TYPES = ("ec2", "totp")
"""The types of Keystone's `credentials` with which a user can log in without its password."""
_SECONDS = 120
"""For one request. All role assignments come in one response."""


def read(cloud: AdminCloud, to_read: ResourcesToRead, keystone_id: str = "") -> KeystoneState:
    """Logs in and reads the resources in `to_read`. Raises CommandError.

    keystone_id  the id of a role by which the plane recognizes its Keystone. Empty if it has recorded none
    """
    session, _ = login.connect(cloud)
    session.timeout = _SECONDS
    lister = KeystoneLister(session, cloud.auth_url)
    try:
        if keystone_id and lister.get("role", keystone_id) is None:
            # Stop here, because an audit of the wrong Keystone would report every resource as missing.
            raise CommandError(
                f"{cloud.auth_url} is not the ControlPlane's Keystone, or a gateway responded instead: the role"
                f" {keystone_id} that identifies that Keystone was not found. Nothing was audited"
            )
        return read_state(lister, to_read, has_password=cloud.has_password)
    except KeystoneRequestError as error:
        raise CommandError(f"Keystone at {cloud.auth_url} cannot be read: {error}") from None
    finally:
        session.session.close()


def read_state(lister: KeystoneLister, to_read: ResourcesToRead, *, has_password: bool) -> KeystoneState:
    """Reads Keystone.

    Raises KeystoneRequestError if resources or role assignments cannot be listed, and records other failures.
    """
    state = KeystoneState(url=lister.url)
    state.rows = {resource_type: _read_resources(lister, resource_type, to_read, state) for resource_type in NOUNS}
    state.grants = lister.list_all("/role_assignments")
    grants = [Grant.of(row) for row in state.grants]
    state.accepted_role_ids = _role_ids(lister, to_read.accepted_access.roles, state.skipped)
    state.trustees = _trustee_ids(lister, to_read.accepted_access.trustees, state)
    state.names = _read_names(lister, grants, to_read, state)

    users = sorted(id_ for id_ in to_read.users if id_ in state.rows["user"])
    if not users:
        return state
    state.groups = _groups_by_user(lister, users, grants, state)
    # Send one request per user, because Keystone cannot list the application credentials of all users.
    list_credentials = partial(lister.list_related, "user", collection="application_credentials")
    state.credentials = _read_each(users, list_credentials, state, "user", CREDENTIALS)
    state.credentials_by_id = _read_credentials_by_id(lister, to_read, state)
    with _record_failure(state, "trusts", needs_password=not has_password):
        state.trusts = _trusts_by_user(lister)
    with _record_failure(state, _KEYS, needs_password=not has_password):
        state.keys = _ec2_and_totp_by_user(lister, users, state)
    return state


def _read_each[T](
    ids: Collection[str], read_one: Callable[[str], T], state: KeystoneState, resource_type: str, part: str = ""
) -> dict[str, T]:
    """Returns the results of `read_one` by id. An id whose request fails is left out, and added to `state.unread`."""
    results = {}

    def attempt(id_: str) -> None:
        with _record_unread(state, Item(resource_type, id_, part)):
            results[id_] = read_one(id_)

    for_each(ids, attempt)
    return results


@contextmanager
def _record_unread(state: KeystoneState, item: Item) -> Iterator[None]:
    try:
        yield
    except KeystoneRequestError as error:
        state.unread[item] = error


@contextmanager
def _record_failure(state: KeystoneState, what: str, *, needs_password: bool) -> Iterator[None]:
    """Records a failure of the block in `state`. With `needs_password`, a 403 counts as skipped, not as an error."""
    try:
        yield
    except KeystoneRequestError as error:
        if needs_password and error.status == 403:
            remedy = "use --os-cloud to select a cloud with password authentication"
            state.skipped.append(f"{what} were not read, because Keystone denies this credential access: {remedy}")
        else:
            state.errors.append(f"{what} could not be read: {error}")


def _read_resources(
    lister: KeystoneLister, resource_type: str, to_read: ResourcesToRead, state: KeystoneState
) -> dict[str, Row]:
    rows = _list_by_id(lister, resource_type, state.errors)
    domains = {row.get("domain_id") for row in rows.values()}
    for id_ in to_read.ids[resource_type]:
        # The list may be incomplete, so request a resource by its ID before treating it as missing.
        row = None
        if id_ not in rows:
            with _record_unread(state, Item(resource_type, id_)):
                row = lister.get(resource_type, id_)
        if row is None:
            continue
        rows[id_] = row
        if resource_type == "user" and row["domain_id"] not in domains:
            # List this user's domain too. With domain-specific drivers, Keystone lists only the caller's domain by
            # default.
            domains.add(row["domain_id"])
            with _record_unread(state, Item("domain", row["domain_id"], "users")):
                rows.update(_list_by_id(lister, resource_type, state.errors, domain_id=row["domain_id"]))
    return rows


def _list_by_id(lister: KeystoneLister, resource_type: str, errors: list[str], **filters: str) -> dict[str, Row]:
    """Returns the rows of a list by id. If Keystone cuts the list, returns its first rows and adds to `errors`."""
    try:
        rows = lister.list_all(f"/{resource_type}s", **filters)
    except ListTruncated as cut:
        rows = cut.rows
        in_ldap = resource_type == "user" and not any(login.is_in_database(row["id"]) for row in rows)
        # A truncated list of LDAP users is not an error, because orders never create users in LDAP.
        if not in_ldap:
            errors.append(str(cut))
    return {row["id"]: row for row in rows}


def _role_ids(lister: KeystoneLister, names: Collection[str], skipped: list[str]) -> set[str]:
    """Returns the ids of the roles. A domain's own role of such a name is not among them, because it may imply any."""
    ids = set()
    for name in names:
        found = {row["id"] for row in lister.list_all("/roles", name=name) if row["name"].lower() == name.lower()}
        if not found:
            skipped.append(f"--accept-role has no effect for {name!r}, because Keystone has no such role")
        ids |= found
    return ids


def _trustee_ids(lister: KeystoneLister, users: Collection[str], state: KeystoneState) -> set[str]:
    """Returns the ids of these users. A name has to be unique, because a domain's manager can create a namesake."""
    ids = set()
    for user in users:
        namesakes = [id_ for id_, row in state.rows["user"].items() if row["name"].lower() == user.lower()]
        # Try the value as an ID first, because a tenant could name its own user after another user's ID.
        if user and lister.get("user", user):
            ids.add(user)
        elif len(namesakes) == 1:
            ids.update(namesakes)
        else:
            cause = "several users with that name" if namesakes else "no such user"
            state.skipped.append(
                f"--accept-trustee has no effect for {user!r}, because Keystone lists {cause}: use the user's ID"
            )
    return ids


def _may_be_reported(grant: Grant, to_read: ResourcesToRead, state: KeystoneState) -> bool:
    """True if a finding may mention this grant, which is either missing in Keystone or not ordered."""
    if grant.actor_id in to_read.ids["user"]:
        return True
    if grant.scope_id not in to_read.ids["project"]:
        return False
    if grant in to_read.grants or grant.inherited:
        return True
    return grant.scope_id not in to_read.imported_project_ids and grant.role_id not in state.accepted_role_ids


def _read_names(
    lister: KeystoneLister, grants: Collection[Grant], to_read: ResourcesToRead, state: KeystoneState
) -> dict[tuple[str, str], str | None]:
    """Returns the names that the comparison checks or mentions, by type and id. None if a resource is missing."""
    needed = set(to_read.found_by_name)
    projects = state.rows["project"]
    needed |= {("domain", projects[id_]["domain_id"]) for id_ in to_read.imported_project_ids if id_ in projects}
    for grant in set(grants).symmetric_difference(to_read.grants):
        if _may_be_reported(grant, to_read, state):
            needed |= {("role", grant.role_id), (grant.actor, grant.actor_id), (grant.scope, grant.scope_id)}

    unknown = defaultdict[str, set[str]](set)
    for resource_type, id_ in needed:
        if resource_type != "system" and id_ not in state.rows.get(resource_type, ()):
            unknown[resource_type].add(id_)
    return {
        (resource_type, id_): row["name"] if row else None
        for resource_type, ids in unknown.items()
        for id_, row in _read_each(ids, partial(lister.get, resource_type), state, resource_type).items()
    }


def _read_credentials_by_id(
    lister: KeystoneLister, to_read: ResourcesToRead, state: KeystoneState
) -> dict[str, CredentialState]:
    """Reads each ordered credential of the users who have an unusable one."""
    user_of = {
        id_: user for user, ids in to_read.credential_ids.items() if state.has_unusable_credential(user) for id_ in ids
    }

    def read_one(id_: str) -> CredentialState:
        try:
            lister.get_application_credential(user_of[id_], id_)
        except KeystoneRequestError as error:
            if error.not_found == "role":
                return CredentialState.UNUSABLE
            if error.not_found == "application credential":
                return CredentialState.MISSING
            raise
        return CredentialState.PRESENT

    return _read_each(user_of, read_one, state, "application credential")


def _groups_by_user(
    lister: KeystoneLister, users: Sequence[str], grants: Sequence[Grant], state: KeystoneState
) -> dict[str, list[Row]]:
    """Returns each user's groups, by the user's id.

    It lists the members of each group or the groups of each user, whichever needs fewer requests.
    """
    try:
        groups = {row["id"]: row for row in lister.list_all("/groups")}
        # Add the groups that have a role, because with domain-specific drivers, Keystone omits other domains' groups
        # from the list.
        ids = groups.keys() | {grant.actor_id for grant in grants if grant.actor == "group"}
        # Skip LDAP groups, because they contain only LDAP users, which orders never create.
        ids = set(filter(login.is_in_database, ids))
        if len(ids) < len(users):
            return _groups_from_member_lists(lister, ids, groups)
    except KeystoneRequestError:
        # Fall back to listing each user's groups, because those lists are shorter, and omit a group that fails.
        pass
    return _read_each(users, partial(lister.list_related, "user", collection="groups"), state, "user", "groups")


def _groups_from_member_lists(
    lister: KeystoneLister, ids: Collection[str], groups: Mapping[str, Row]
) -> dict[str, list[Row]]:
    by_user = defaultdict[str, list[Row]](list)
    for id_, members in for_each(ids, partial(lister.list_related, "group", collection="users")).items():
        group = groups.get(id_) or lister.get("group", id_)
        if group is None:
            # The group was deleted after its members were listed.
            continue
        for member in members:
            by_user[member["id"]].append(group)
    return by_user


def _trusts_by_user(lister: KeystoneLister) -> dict[str, list[Row]]:
    """Returns the trusts that have not expired, by the id of the user who gave them."""
    by_user = defaultdict[str, list[Row]](list)
    for row in lister.list_all("/OS-TRUST/trusts"):
        if not row.get("expires_at") or datetime.fromisoformat(row["expires_at"]) > datetime.now(UTC):
            by_user[row["trustor_user_id"]].append(row)
    return by_user


def _require_access_to_keys(lister: KeystoneLister, users: Sequence[str]) -> None:
    """Raises a 403 if reading EC2 credentials is denied. `/credentials` would hide that behind an empty list."""
    for user in users:
        try:
            lister.list_all(f"/users/{user}/credentials/OS-EC2", key="credentials")
        except KeystoneRequestError as error:
            # Any other error may concern only this user, so try the next one.
            if error.status == 403 or user == users[-1]:
                raise
        else:
            return


def _ec2_and_totp_by_user(
    lister: KeystoneLister, users: Sequence[str], state: KeystoneState
) -> dict[str, list[tuple[str, str]]]:
    """Returns type and id of EC2 and TOTP credentials by user. The secrets in the responses are dropped."""
    _require_access_to_keys(lister, users)
    try:
        rows = lister.list_all("/credentials")
    except KeystoneRequestError:
        # The list is cut, or contains a credential that Keystone cannot decrypt.
        of_users = _read_each(users, lambda id_: lister.list_all("/credentials", user_id=id_), state, "user", _KEYS)
        rows = [row for listed in of_users.values() for row in listed]
    by_user = defaultdict[str, list[tuple[str, str]]](list)
    for row in rows:
        # Normalize the type, because Keystone's database also matches variants such as `EC2` during authentication.
        type_ = keystone_name_key(row["type"])
        if type_ in _LOGIN_TYPES:
            by_user[row["user_id"]].append((type_, row["id"]))
    return by_user
