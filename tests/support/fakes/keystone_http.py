"""The GET requests of Keystone 30's API over the fake Keystone, in the place of a keystoneauth session.

Lists are cut as the real ones are. `tests/e2e/outages/test_audit.py` shows the same on the real Keystone.
"""

import json
from dataclasses import dataclass, field
from typing import Any

import requests

from tests.support.fakes.keystone import FakeKeystone

Row = dict[str, Any]
_PAGED = ("projects", "users", "groups")
_KINDS = {"projects": "Project", "users": "User", "groups": "Group", "roles": "Role", "services": "Service",
          "endpoints": "Endpoint", "domains": "Domain"}  # fmt: skip


@dataclass
class KeystoneSession:
    """pages     the release honours `limit` and `marker`
    delegated  the login is an application credential
    failing    the status for requests whose path ends so
    members    the users' ids by group
    """

    keystone: FakeKeystone
    list_limit: int | None = None
    max_db_limit: int = 1000
    pages: bool = True
    delegated: bool = False
    failing: dict[str, int] = field(default_factory=dict)
    members: dict[str, list[str]] = field(default_factory=dict)
    trusts: list[Row] = field(default_factory=list)
    credentials: list[Row] = field(default_factory=list)
    requested: list[str] = field(default_factory=list)
    session: requests.Session = field(default_factory=requests.Session)

    def get(self, url: str, params: dict[str, str], **_: object) -> requests.Response:
        path = url.partition("/v3")[2]
        self.requested.append(path)
        failure = next((status for end, status in self.failing.items() if path.endswith(end)), None)
        answer = failure or self._answer(path.strip("/").split("/"), params)
        response = requests.Response()
        response.status_code = answer if isinstance(answer, int) else 200
        if isinstance(answer, str):
            response.status_code = 404
            answer = {"error": {"message": f"Could not find {answer}."}}
        response._content = json.dumps(answer).encode()
        return response

    def _answer(self, path: list[str], query: dict[str, str]) -> Row | int | str:
        """Returns a body, a status, or the resource that a 404 names."""
        match path:
            case ["role_assignments"]:
                return {"role_assignments": [_grant(row) for row in self._rows("RoleAssignment")]}
            case ["OS-TRUST", "trusts"]:
                return 403 if self.delegated else {"trusts": self.trusts}
            case ["users", _, "credentials", "OS-EC2"]:
                return 403 if self.delegated else {"credentials": []}
            case ["credentials"]:
                rows = [row for row in self.credentials if query.get("user_id", row["user_id"]) == row["user_id"]]
                return self._cut("credentials", [] if self.delegated else rows, query)
            case [collection]:
                return self._cut(collection, self._rows(_KINDS[collection]), query, has_pages=collection in _PAGED)
            case [_, id_, *_] if id_ not in self.keystone.rows:
                return 404
            case [collection, id_]:
                return {collection[:-1]: self._row(id_)}
            case ["users", id_, "application_credentials"]:
                rows = [row for row in self._rows("ApplicationCredential") if row["userID"] == id_]
                return self._deleted_role(rows) or {path[2]: rows}
            case ["users", _, "application_credentials", id_]:
                if id_ not in self.keystone.rows:
                    return f"Application Credential: {id_}"
                return self._deleted_role([self._row(id_)]) or {"application_credential": self._row(id_)}
            case ["users", id_, "groups"]:
                groups = [self._row(group) for group, users in self.members.items() if id_ in users]
                return self._cut("groups", groups, query)
            case ["groups", id_, "users"]:
                return self._cut("users", [self._row(user) for user in self.members.get(id_, ())], query)
        raise AssertionError(path)

    def _deleted_role(self, credentials: list[Row]) -> str:
        ids = (role["id"] for row in credentials for role in row.get("roles", ()))
        return next((f"role: {id_}" for id_ in ids if id_ not in self.keystone.rows), "")

    def _cut(self, key: str, rows: list[Row], query: dict[str, str], *, has_pages: bool = False) -> Row:
        limit = self.list_limit
        if self.pages and "limit" in query:
            limit = min(int(query["limit"]), self.max_db_limit)
        if self.pages and has_pages:
            rows = [row for row in rows if row["id"] > query.get("marker", "")]
            if limit is None:
                return {key: rows[: self.max_db_limit]}  # without any sign
        if limit is None or len(rows) <= limit:
            return {key: rows}
        link = "https://public.example.org/v3/next" if self.pages else None
        return {key: rows[:limit], "truncated": True, "links": {"next": link}}

    def _rows(self, kind: str) -> list[Row]:
        return [self._row(id_) for id_ in sorted(self.keystone.list(kind, {}))]

    def _row(self, id_: str) -> Row:
        fields = self.keystone.rows[id_].fields
        renamed = {f"{noun}_id": fields.get(f"{noun}ID") for noun in ("domain", "service", "region")}
        return {**fields, **renamed, "id": id_}


def _grant(row: Row) -> Row:
    actor = "group" if row.get("groupID") else "user"
    scope = {"project": {"id": row["projectID"]}}
    return {"role": {"id": row["roleID"]}, actor: {"id": row[f"{actor}ID"]}, "scope": scope}
