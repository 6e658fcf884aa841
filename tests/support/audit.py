"""Reads requests from an API server's audit log, so that counts do not depend on the product.

A watch is logged at its start and at its end. It counts as one request, with its last status code.
"""

import asyncio
import json
import uuid
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from deploy.local import kube
from deploy.local.part import Stack
from deploy.local.parts.operator import ACCOUNT, SYSTEM
from tests.support.waiting import until

OPERATOR = f"system:serviceaccount:{SYSTEM}:{ACCOUNT}"
"""Watcher and worker."""
WRITES = frozenset({"create", "update", "patch", "delete", "deletecollection"})


@dataclass(frozen=True)
class Request:
    """One request. `at` is in epoch seconds, `resource` includes the subresource, `name` is set for creates too."""

    at: float
    user: str
    verb: str
    resource: str
    group: str
    namespace: str
    name: str
    uri: str
    code: int
    authorized: bool
    """True if RBAC allowed it. Admission may still have answered 403."""

    @property
    def kind(self) -> str:
        """As RBAC names it: `projects.openstack.k-orc.cloud`, `keystoneprojects/status.c5c3.io`, `secrets`."""
        return f"{self.resource}.{self.group}" if self.group else self.resource

    def __str__(self) -> str:
        return f"{self.verb} {self.resource} {self.namespace}/{self.name} -> {self.code}"


class Audit:
    """One cluster's log from now on. Requests are told apart by their namespaces: each test has its own."""

    def __init__(self, stack: Stack, cluster: str = "management") -> None:
        self.path: Path = stack.folder / "logs" / f"audit-{cluster}.jsonl"
        self._stack, self._cluster = stack, cluster
        self._from = self.mark()

    def mark(self) -> int:
        """The current position in the log."""
        return self.path.stat().st_size if self.path.exists() else 0

    def since(self, mark: int, user: str = "") -> list[Request]:
        """The requests (of one user) logged after the mark, in order of arrival."""
        return [request for request in self._containing(mark, user) if user in ("", request.user)]

    def creations(self) -> list[Request]:
        """The requests of all users that created an object since the log was opened."""
        return self._containing(self._from, '"code":201')

    def _containing(self, mark: int, text: str) -> list[Request]:
        if self.mark() < mark:
            raise RuntimeError("the audit log was begun anew meanwhile: measure again")
        found: dict[str, Request] = {}
        with self.path.open("rb") as log:
            log.seek(mark)
            for line in log:
                if text.encode() not in line:
                    continue
                try:
                    entry = json.loads(line)
                except ValueError:
                    continue  # a partial line: the server was killed or is still writing
                found[entry["auditID"]] = _request(entry)
        return sorted(found.values(), key=lambda request: request.at)

    async def flush(self) -> None:
        """Waits for a later request to appear, because a request is logged after its response is sent."""
        mark, name = self.mark(), f"flush-{uuid.uuid4().hex}"
        await kube.get(self._stack, self._cluster, "namespaces", None, name)
        await until(lambda: asyncio.to_thread(self._containing, mark, name))

    async def asked(self, *namespaces: str) -> list[Request]:
        """Every request of the operator in these namespaces since the log was opened."""
        await self.flush()
        return [request for request in self.since(self._from, OPERATOR) if request.namespace in namespaces]


def requests(stack: Stack, cluster: str, since: float = 0) -> list[Request]:
    """Every request of the operator since a moment, however long the log has been written."""
    return [request for request in Audit(stack, cluster).since(0, OPERATOR) if request.at >= since]


def writes(asked: Iterable[Request]) -> list[str]:
    """The write requests, as text."""
    return [str(one) for one in asked if one.verb in WRITES]


def naming(requests: Iterable[Request], names: Collection[str], token: str | None = None) -> list[Request]:
    """The requests that name one of the objects, selectors included.

    `token` is a substring of all our names. A create request has the name only in its body.
    """
    known = frozenset(names)
    return [
        request
        for request in requests
        if request.name in known
        or (token and token in request.uri + request.name)
        or (not token and any(name in request.uri for name in known))
    ]


def of(requests: Iterable[Request], *users: str) -> list[Request]:
    return [request for request in requests if request.user in users]


def _request(entry: dict[str, Any]) -> Request:
    target = entry.get("objectRef") or {}
    uri = unquote(entry["requestURI"])
    sub = f"/{target['subresource']}" if target.get("subresource") else ""
    return Request(
        at=datetime.fromisoformat(entry["requestReceivedTimestamp"]).timestamp(),
        user=entry["user"].get("username", ""),
        verb=entry["verb"],
        resource=target.get("resource", uri) + sub,
        group=target.get("apiGroup", ""),
        namespace=target.get("namespace", ""),
        name=target.get("name", ""),
        uri=uri,
        code=(entry.get("responseStatus") or {}).get("code", 0),
        authorized=(entry.get("annotations") or {}).get("authorization.k8s.io/decision") == "allow",
    )
