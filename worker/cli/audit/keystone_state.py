"""What the audit asks Keystone for, and what it has read."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from worker.cli.keystone.lists import KeystoneRequestError, Row

NOUNS = ("project", "user", "service", "endpoint")
CREDENTIALS = "application credentials"


class AcceptedAccess(NamedTuple):
    """The access that needs no order: roles by their names, and trusts by the names or ids of their trustees."""

    roles: Collection[str] = ()
    trustees: Collection[str] = ()


class Item(NamedTuple):
    """A resource in Keystone, or with `part` one of its lists, such as a user's groups."""

    resource_type: str
    id: str
    part: str = ""


class CredentialState(Enum):
    """UNUSABLE is a credential that lists a deleted role. Keystone answers 404 for it, and for any list with it."""

    PRESENT = auto()
    MISSING = auto()
    UNUSABLE = auto()


class Grant(NamedTuple):
    """A role assignment.

    actor  user or group
    scope  project, domain or system
    """

    role_id: str
    actor: str
    actor_id: str
    scope: str
    scope_id: str
    inherited: bool = False

    @classmethod
    def of(cls, row: Row) -> Grant:
        actor = "user" if "user" in row else "group"
        scope = next(
            resource_type for resource_type in ("project", "domain", "system") if resource_type in row["scope"]
        )
        inherited = "OS-INHERIT:inherited_to" in row["scope"]
        return cls(row["role"]["id"], actor, row[actor]["id"], scope, row["scope"][scope].get("id", "all"), inherited)


@dataclass(frozen=True)
class ResourcesToRead:
    """What to read from Keystone: the resources, grants and users that belong to orders.

    ids                   the ids of the orders' resources, by resource type, such as "project"
    imported_project_ids  the ids of those projects that orders only use
    found_by_name         the resource types and ids of the roles, groups and domains that orders have found by name
    grants                the role assignments that orders have asked for
    users                 the ids of the users whose groups and credentials are read
    credential_ids        the ids of the ordered application credentials, by the id of their user
    accepted_access       the access that needs no order
    """

    ids: Mapping[str, Collection[str]]
    imported_project_ids: Collection[str]
    found_by_name: Collection[tuple[str, str]]
    grants: Collection[Grant]
    users: Collection[str]
    credential_ids: Mapping[str, Collection[str]]
    accepted_access: AcceptedAccess


@dataclass
class KeystoneState:
    """What was read from Keystone.

    url                Keystone's address
    rows               by resource type and id. An ordered resource that is neither here nor in `unread` is gone
    grants             all role assignments
    accepted_role_ids  the ids of the roles that may be granted without an order
    trustees           the ids of the users who may be given trusts
    names              by resource type and id, for whatever the comparison needs beyond `rows`; None if it is gone
    groups             by the id of an ordered user
    credentials        its application credentials, likewise. A user is absent if they were not read
    credentials_by_id  the ordered credentials of the users whose list an unusable credential breaks
    trusts             the trusts that an ordered user has given, by its id
    keys               the type and id of its EC2 and TOTP credentials, likewise
    unread             the single items that could not be read
    errors             the lists of the whole cloud that could not be read
    skipped            what the login is not able to read
    """

    url: str
    rows: Mapping[str, Mapping[str, Row]] = field(default_factory=dict)
    grants: list[Row] = field(default_factory=list)
    accepted_role_ids: Collection[str] = ()
    trustees: Collection[str] = ()
    names: Mapping[tuple[str, str], str | None] = field(default_factory=dict)
    groups: Mapping[str, list[Row]] = field(default_factory=dict)
    credentials: Mapping[str, list[Row]] = field(default_factory=dict)
    credentials_by_id: Mapping[str, CredentialState] = field(default_factory=dict)
    trusts: Mapping[str, list[Row]] = field(default_factory=dict)
    keys: Mapping[str, list[tuple[str, str]]] = field(default_factory=dict)
    unread: dict[Item, KeystoneRequestError] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)

    def name(self, resource_type: str, id_: str) -> str:
        """Returns the name of a project, user, group or role, or its id if the name is not known."""
        row = self.rows.get(resource_type, {}).get(id_, {})
        return row.get("name") or self.names.get((resource_type, id_)) or id_

    def is_gone(self, resource_type: str, id_: str) -> bool:
        return (resource_type, id_) in self.names and self.names[resource_type, id_] is None

    def lacks(self, resource_type: str, id_: str) -> bool:
        """True if Keystone has confirmed that this ordered resource does not exist."""
        return id_ not in self.rows[resource_type] and Item(resource_type, id_) not in self.unread

    def credential_state(self, user_id: str, id_: str) -> CredentialState | None:
        """Returns the state of an ordered credential. None if its user is missing, or if it was not read."""
        if user_id not in self.credentials:
            return self.credentials_by_id.get(id_)
        is_listed = any(row["id"] == id_ for row in self.credentials[user_id])
        return CredentialState.PRESENT if is_listed else CredentialState.MISSING

    def has_unusable_credential(self, user_id: str) -> bool:
        error = self.unread.get(Item("user", user_id, CREDENTIALS))
        return error is not None and error.not_found == "role"
