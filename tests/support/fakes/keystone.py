"""A fake Keystone: resources by id, logins, and a record of who touched a resource that somebody else made.

A token is valid as long as its login would succeed, because Keystone revokes the tokens of a user whose password, state
or roles change.
"""

import time
import unicodedata
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

INSTALLATION = "the installation"
"""The maker of the resources that exist from the start."""
SOMEBODY = "somebody"
"""The maker of resources that a person has created by hand."""

DOMAIN = "default"
REGION = "RegionOne"
ADMIN_PASSWORD = {"username": "admin", "password": "the admin's password", "project_name": "admin",
                  "user_domain_name": "Default", "project_domain_name": "Default"}  # fmt: skip
ADMIN_CREDENTIAL = {"application_credential_id": "admins", "application_credential_secret": "the admin's secret"}

_UNIQUE = {
    "Domain": ("name",),
    "Role": ("name",),
    "Project": ("name", "domainID"),
    "User": ("name", "domainID"),
    "Group": ("name", "domainID"),
    "ApplicationCredential": ("name", "userID"),
}
_PARTS = ("RoleAssignment", "Endpoint", "ApplicationCredential")
"""The kinds that are deleted together with a resource that they refer to."""


class Unreachable(Exception):
    """No response."""

    def __init__(self) -> None:
        super().__init__('Post "http://127.0.0.1:5000/v3": dial tcp 127.0.0.1:5000: connect: connection refused')


class Refused(Exception):
    """A response with an error status, in the words of K-ORC's client."""

    def __init__(self, status: int, message: str) -> None:
        request = " when accessing [POST http://127.0.0.1:5000/v3/auth/tokens]" if status == 401 else ""
        super().__init__(f"Expected HTTP response code [200 201]{request}, but got {status} instead: {message}")
        self.status = status


class TokenRefused(Refused):
    """A 401 after a successful login: the token is revoked, or is from a node with other Fernet keys."""

    def __init__(self) -> None:
        request = "[GET https://keystone.example.org/v3/roles/0]"
        words = f"Expected HTTP response code [200] when accessing {request}, but got 401 instead"
        Exception.__init__(self, f"Successfully re-authenticated, but got error executing request: {words}")
        self.status = 401


class RoleNotFound(Refused):
    """The 404 for a list of application credentials, one of which lists a deleted role."""

    def __init__(self) -> None:
        request = "[GET https://keystone.example.org/v3/users/0/application_credentials?name=a]"
        body = '{"error":{"code":404,"message":"Could not find role: 0123.","title":"Not Found"}}'
        words = f"Expected HTTP response code [200 204 300] when accessing {request}, but got 404 instead: {body}\n"
        Exception.__init__(self, words)
        self.status = 404


@dataclass
class Resource:
    """maker   the K-ORC object that it was made for, or the person who made it
    secret  a user's password, or the secret of an application credential
    """

    kind: str
    maker: str
    fields: dict[str, Any]
    secret: str = ""


@dataclass(frozen=True)
class Token:
    user: str
    project: str
    roles: frozenset[str]
    restricted: bool = False


@dataclass
class FakeKeystone:
    """trespasses        changes and deletions that did not come from the resource's maker
    stops_after       the number of requests until an outage begins
    gateway           the status with which a gateway answers during an outage; without one nothing listens
    wrong_passwords   the number of logins with a wrong password, by user
    lockout_after     `lockout_failure_attempts`; a successful login and an update of the user reset the count
    locked_until      the monotonic time at which each user's lockout ends
    password_life     `password_expires_days`
    credential_limit  `[application_credential] user_limit`
    passwords_refused no new password matches `password_regex`
    """

    rows: dict[str, Resource] = field(default_factory=dict)
    up: bool = True
    trespasses: list[str] = field(default_factory=list)
    stops_after: int | None = None
    gateway: int | None = None
    wrong_passwords: Counter[str] = field(default_factory=Counter)
    lockout_after: int = 0
    locked_until: dict[str, float] = field(default_factory=dict)
    password_life: timedelta | None = None
    credential_limit: int | None = None
    passwords_refused: bool = False
    _failures: Counter[str] = field(default_factory=Counter)
    _new_passwords: set[str] = field(default_factory=set)
    _access_rules: dict[tuple[str, str], dict[str, str]] = field(default_factory=dict)
    _made: int = 0

    def __post_init__(self) -> None:
        domain = {"name": "Default", "description": "The default domain", "enabled": True}
        self.rows[DOMAIN] = Resource("Domain", INSTALLATION, domain)
        self.rows[REGION] = Resource("Region", INSTALLATION, {"name": REGION})  # a region's id is its name
        admin, *_ = (self.add("Role", name, maker=INSTALLATION) for name in ("admin", "member", "reader"))
        user, project = (self.add(kind, "admin", maker=INSTALLATION) for kind in ("User", "Project"))
        self.rows[user].secret = ADMIN_PASSWORD["password"]
        scope = {"userID": user, "projectID": project}
        self.create("RoleAssignment", {**scope, "roleID": admin}, INSTALLATION)
        id_, secret = ADMIN_CREDENTIAL.values()
        self.rows[id_] = Resource("ApplicationCredential", INSTALLATION, {"name": id_, **scope, "roles": [{"id": admin}]}, secret)  # noqa: E501  # fmt: skip

    # -- for tests, also during an outage ---------------------------------------------------------------------------

    def add(self, kind: str, name: str, *, maker: str = SOMEBODY, **fields: Any) -> str:
        """Creates a resource by hand, by default in the admin domain if its kind has one. Returns its id."""
        defaults = {"domainID": DOMAIN} if kind in ("User", "Group", "Project") else {}
        return self.create(kind, {"name": name, "enabled": True, **defaults, **fields}, maker)

    def id_of(self, kind: str, name: str, **fields: Any) -> str:
        (id_,) = self.list(kind, {"name": name, **fields})
        return id_

    def names(self, kind: str) -> list[str]:
        """Without the installation's own resources."""
        return sorted(row.fields["name"] for row in self.rows.values() if row.kind == kind and row.maker != INSTALLATION)  # noqa: E501  # fmt: skip

    def remove(self, id_: str) -> None:
        for grant in [self.rows[each].fields for each in self.list("RoleAssignment", {"roleID": id_})]:
            holder = {key: grant.get(key) for key in ("userID", "projectID")}
            for credential in self.list("ApplicationCredential", holder):
                del self.rows[credential]
        del self.rows[id_]
        for part in [each for each, row in self.rows.items() if row.kind in _PARTS]:
            if id_ in self.rows[part].fields.values():
                del self.rows[part]

    # -- Keystone's rules -------------------------------------------------------------------------------------------

    def list(self, kind: str, wanted: Mapping[str, Any]) -> list[str]:
        return [id_ for id_, row in self.rows.items() if row.kind == kind and _matches(row, wanted)]

    def is_readable(self, id_: str) -> bool:
        """Keystone answers 404 for an application credential that lists a deleted role, and for a list with it."""
        return id_ in self.rows and all(role["id"] in self.rows for role in self.rows[id_].fields.get("roles", ()))

    def create(self, kind: str, fields: Mapping[str, Any], maker: str, secret: str = "") -> str:
        stored = self._checked(kind, fields, "")
        if kind == "User":
            stored |= self._expiry()
        if kind == "ApplicationCredential":
            self._admit_credential(stored)
        if "groupID" in stored and stored["groupID"] not in self.rows:
            raise Refused(404, f"Could not find group: {stored['groupID']}.")
        self._made += 1
        id_ = f"{self._made:032x}"
        self.rows[id_] = Resource(kind, maker, stored, secret)
        return id_

    def access_rule(self, user: str, rule: dict[str, str]) -> dict[str, str]:
        """A user's rules outlast their credentials, and are used again regardless of case."""
        return self._access_rules.setdefault((user, str(rule).lower()), rule)

    def update(self, id_: str, fields: Mapping[str, Any], by: str, secret: str = "") -> None:
        row = self.rows[id_]
        if secret and self.passwords_refused:
            raise Refused(400, "The password does not match the requirements.")
        if row.fields.get("immutable"):
            raise Refused(403, "Cannot update immutable project. Set the `immutable` resource option to false first.")
        self._note("changes", id_, by)
        row.fields = self._checked(row.kind, {**row.fields, **fields}, id_)
        del self._failures[id_]
        if secret:
            row.secret = secret
            row.fields |= self._expiry()
            self._new_passwords.add(id_)

    def delete(self, id_: str, by: str) -> None:
        self._note("deletes", id_, by)
        for endpoint in self.list("Endpoint", {"serviceID": id_}):
            self._note("deletes", endpoint, by)
        self.remove(id_)

    def log_in(self, auth: Mapping[str, str]) -> Token:
        """Authenticates one request with the `auth` of a clouds.yaml."""
        if self.stops_after == 0:
            self.up, self.stops_after = False, None
        if not self.up:
            raise Refused(self.gateway, "<html>No route</html>") if self.gateway else Unreachable
        if self.stops_after:
            self.stops_after -= 1
        user = self._user_of(auth) if "password" in auth else ""
        if user in self.rows and not self._locked(user):
            wrong = self.rows[user].secret != auth["password"]
            self.wrong_passwords[user] += wrong
            self._failures[user] = self._failures[user] + 1 if wrong else 0
        return self.token_for(auth)

    def validate(self, token: Token) -> None:
        """A password change revokes the tokens of that whole second. Here, that always hits the next token."""
        if token.user in self._new_passwords:
            self._new_passwords.remove(token.user)
            raise TokenRefused

    def token_for(self, auth: Mapping[str, str]) -> Token:
        token = self._by_password(auth) if "password" in auth else self._by_credential(auth)
        if token is None or not all(self._enabled(id_) for id_ in (token.user, token.project) if id_):
            raise Refused(401, "The request you have made requires authentication.")
        if token.project and not token.roles:
            raise Refused(401, "The user has no access to the project.")
        return token

    def _by_password(self, auth: Mapping[str, str]) -> Token | None:
        user = self._user_of(auth)
        if user not in self.rows or self.rows[user].secret != auth["password"]:
            return None
        if self._locked(user) or _passed(self.rows[user].fields.get("passwordExpiresAt")):
            return None
        project = auth.get("project_id", "")
        if "project_name" in auth:
            project = self._named("Project", auth["project_name"], auth["project_domain_name"]) or "unknown"
        return Token(user, project, self._roles(user, project))

    def _by_credential(self, auth: Mapping[str, str]) -> Token | None:
        """The credential's roles count only while its user has them."""
        row = self.rows.get(auth["application_credential_id"])
        if row is None or row.secret != auth["application_credential_secret"]:
            return None
        if not self.is_readable(auth["application_credential_id"]):
            raise Refused(404, "Could not find role.")
        if _passed(row.fields.get("expiresAt")):
            return None
        user, project = row.fields["userID"], row.fields["projectID"]
        own = {self.rows[role["id"]].fields["name"] for role in row.fields["roles"]}
        return Token(user, project, self._roles(user, project) & own, restricted=not row.fields.get("unrestricted"))

    def _user_of(self, auth: Mapping[str, str]) -> str:
        return auth.get("user_id") or self._named("User", auth["username"], auth["user_domain_name"])

    def _locked(self, user: str) -> bool:
        if time.monotonic() < self.locked_until.get(user, 0):
            return True
        return 0 < self.lockout_after <= self._failures[user] and self.rows[user].maker != INSTALLATION

    def _expiry(self) -> dict[str, str]:
        if self.password_life is None:
            return {}
        return {"passwordExpiresAt": f"{datetime.now(UTC) + self.password_life:%Y-%m-%dT%H:%M:%SZ}"}

    def _admit_credential(self, fields: Mapping[str, Any]) -> None:
        if _passed(fields.get("expiresAt")):
            raise Refused(400, "The 'expires_at' must not be before now.")
        held = len(self.list("ApplicationCredential", {"userID": fields["userID"]}))
        if self.credential_limit is not None and held >= self.credential_limit:
            raise Refused(403, f"Maximum of {self.credential_limit} already exceeded for user.")

    def _roles(self, user: str, project: str) -> frozenset[str]:
        assignments = self.list("RoleAssignment", {"userID": user, "projectID": project})
        return frozenset(self.rows[self.rows[id_].fields["roleID"]].fields["name"] for id_ in assignments)

    def _named(self, kind: str, name: str, domain: str) -> str:
        domains = self.list("Domain", {"name": domain})
        return next((id_ for each in domains for id_ in self.list(kind, {"name": name, "domainID": each})), "")

    def _enabled(self, id_: str) -> bool:
        return id_ in self.rows and self.rows[id_].fields.get("enabled", True)

    def _checked(self, kind: str, fields: Mapping[str, Any], id_: str) -> dict[str, Any]:
        """The fields as they are stored. Names of users and projects lose their outer white space."""
        stored = {**fields, "name": fields["name"].strip()} if kind in ("User", "Project") else dict(fields)
        if kind in _UNIQUE and set(self.list(kind, {key: stored.get(key) for key in _UNIQUE[kind]})) - {id_}:
            raise Refused(409, f"Duplicate entry found with name {stored['name']}.")
        return stored

    def _note(self, action: str, id_: str, by: str) -> None:
        row = self.rows[id_]
        if by != row.maker:
            self.trespasses.append(f"{by} {action} {row.kind} {row.fields.get('name')!r}, made by {row.maker}")


def _passed(time: str | None) -> bool:
    return time is not None and datetime.fromisoformat(time) <= datetime.now(UTC)


def _matches(row: Resource, wanted: Mapping[str, Any]) -> bool:
    """The resource may have additional tags. The name of a service is compared exactly."""
    for key, value in wanted.items():
        stored = row.fields.get(key)
        if key == "tags":
            same = set(value) <= set(stored or ())
        elif key == "name" and row.kind != "Service":
            same = _collated(stored) == _collated(value)
        else:
            same = stored == value
        if not same:
            return False
    return True


def _collated(name: str) -> str:
    """As MariaDB compares it: without case, accents and trailing spaces."""
    letters = (each for each in unicodedata.normalize("NFD", name) if not unicodedata.combining(each))
    return "".join(letters).lower().rstrip(" ")
