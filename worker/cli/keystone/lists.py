"""Reads Keystone's lists so that a cut list is never taken for a whole one.

Keystone 30 treats its lists in two ways. Projects, users and groups have pages, but only if the request has a `limit`.
Without one they end at `max_db_limit` rows, and nothing shows that. Other lists have no pages. They are whole unless
`list_limit` is set, which a request's `limit` overrides up to `max_db_limit`. Once cut, they have a `next` link that
leads to the same rows again. Earlier releases ignore `limit`, and mark a cut list as `truncated`.

A caller may continue after a failed request. So that an outage does not cost a timeout for each of thousands of users,
no further request is sent after several in a row have failed like one.
"""

import re
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

from keystoneauth1.exceptions import ClientException
from keystoneauth1.session import Session

Row = dict[str, Any]

_PAGED = ("/projects", "/users", "/groups")
_LIMIT = "1000"
_AT_ONCE = 4
"""Concurrent requests. A Keystone has few workers, and logins need some of them."""
_OUTAGE_AFTER = 8
"""The number of consecutive failures that count as an outage."""
_NOT_FOUND = re.compile(r"Could not find ([A-Za-z ]+):")


class KeystoneRequestError(Exception):
    """A request has failed.

    status     0 without a response
    not_found  what Keystone's 404 names as missing, in lower case, such as "role". That need not be what was requested
    """

    def __init__(self, text: str, status: int = 0, not_found: str = "") -> None:
        super().__init__(text)
        self.status = status
        self.not_found = not_found

    @property
    def suggests_outage(self) -> bool:
        return self.status in (0, 401, 429) or self.status >= 500


class ListTruncated(KeystoneRequestError):
    """Keystone has returned only these `rows` of a longer list."""

    def __init__(self, path: str, rows: list[Row]) -> None:
        super().__init__(f"Keystone truncated {path} after {len(rows)} rows: raise its list_limit and max_db_limit")
        self.rows = rows


class KeystoneLister:
    """Keystone's API at `url`. All methods block, and raise KeystoneRequestError."""

    def __init__(self, session: Session, url: str) -> None:
        self._session = session
        self.url = url
        self._recent_failures: list[KeystoneRequestError] = []

    def get(self, noun: str, id_: str) -> Row | None:
        """Returns one project, user or other resource by its id. None if it does not exist."""
        try:
            return dict(self._get(f"/{noun}s/{quote(id_, safe='')}", {}, noun)[noun])
        except KeystoneRequestError as error:
            if error.status == 404:
                return None
            raise

    def get_application_credential(self, user_id: str, id_: str) -> Row:
        """Returns one credential. Every 404 is raised, because it does not prove that the credential is gone."""
        path = f"/users/{quote(user_id, safe='')}/application_credentials/{quote(id_, safe='')}"
        return dict(self._get(path, {}, "application_credential")["application_credential"])

    def list_all(self, path: str, *, key: str = "", **filters: str) -> list[Row]:
        """Returns a whole list, or raises ListTruncated.

        `key` is the field with the rows, if that is not the end of the path.
        """
        key = key or path.rpartition("/")[2]
        if path in _PAGED:
            return self._pages(path, key, filters)
        page = self._get(path, filters, key)
        if _has_more(page):
            page = self._get(path, {**filters, "limit": _LIMIT}, key)
        if _has_more(page):
            raise ListTruncated(path, page[key])
        return list(page[key])

    def list_related(self, noun: str, id_: str, collection: str) -> list[Row]:
        """Returns a list that belongs to one user or group, such as `/groups/ID/users`.

        The result is empty if the user or group has just been deleted.
        """
        try:
            return self.list_all(f"/{noun}s/{quote(id_, safe='')}/{collection}")
        except KeystoneRequestError as error:
            if error.status == 404 and self.get(noun, id_) is None:
                return []
            raise

    def _pages(self, path: str, key: str, filters: dict[str, str]) -> list[Row]:
        """Reads a list page by page. The `next` links are not followed, because they have Keystone's public address."""
        rows: dict[str, Row] = {}
        query = {**filters, "limit": _LIMIT}
        while True:
            page = self._get(path, query, key)
            new = {row["id"]: row for row in page[key] if row["id"] not in rows}
            rows.update(new)
            if not _has_more(page):
                return list(rows.values())
            # A page without new rows means that Keystone ignores the marker, so the rest cannot be read.
            if not new:
                raise ListTruncated(path, list(rows.values()))
            query["marker"] = page[key][-1]["id"]

    def _get(self, path: str, query: dict[str, str], key: str) -> Row:
        if len(failures := self._recent_failures) >= _OUTAGE_AFTER:
            raise KeystoneRequestError(f"Keystone has stopped responding properly ({failures[-1]})")
        try:
            body = self._send(path, query, key)
        except KeystoneRequestError as error:
            self._recent_failures = [*self._recent_failures, error] if error.suggests_outage else []
            raise
        self._recent_failures = []
        return body

    def _send(self, path: str, query: dict[str, str], key: str) -> Row:
        try:
            # Retry once, because the server may have closed an idle keep-alive connection.
            response = self._session.get(self.url + path, params=query, raise_exc=False, log=False, connect_retries=1)
        except ClientException as error:
            raise KeystoneRequestError(f"GET {path} failed: {error}") from None
        if response.status_code != 200:
            status = response.status_code
            named = _NOT_FOUND.search(response.text) if status == 404 else None
            raise KeystoneRequestError(f"GET {path} returned HTTP {status}", status, named[1].lower() if named else "")
        try:
            body = response.json()
        except ValueError:
            body = None
        if not isinstance(body, dict) or key not in body:
            raise KeystoneRequestError(f"the response to GET {path} has no {key} field")
        return body


def for_each[T](ids: Collection[str], read: Callable[[str], T]) -> dict[str, T]:
    """Calls `read` for each id, a few at a time, and returns the results by id. Raises the first error."""
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return dict(zip(ids, pool.map(read, ids), strict=True))


def _has_more(page: Row) -> bool:
    return bool(page.get("truncated") or (page.get("links") or {}).get("next"))
