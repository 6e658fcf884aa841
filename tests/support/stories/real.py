"""A real API server under a story: its schemas, admission, rights, field ownership and garbage collector.

Requests block, so the story's clock stands still while the server works. Every write, and every read of the product,
goes to the server. The modelled controllers and all watches read a cache, which is listed again after each write.
"""

import json
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, override
from urllib.parse import urlencode

from activities.api.kubernetes.kinds import Kind
from activities.clients.kube.bodies import parse
from activities.clients.kube.cluster import Object
from activities.clients.kube.transport import error_from_response
from deploy.local import kube
from deploy.local.api import Api
from deploy.local.part import Stack
from tests.support.fakes.apiserver import FakeApiServer, plural_of


class RealServer(FakeApiServer):
    """The management cluster of a stack, with the administrator's rights.

    product  the same cluster with the product's rights
    """

    def __init__(self, stack: Stack) -> None:
        super().__init__()
        self._admin = Api(kube.kubeconfig(stack, "management"))
        self._kinds: dict[str, Kind] = {}
        self._times: dict[tuple[str, str], str] = {}
        self.product = _Product(self, Api(kube.kubeconfig(stack, "management", "operator")))

    @override
    async def _request(self, method: str, *args: Any, **kwargs: Any) -> Object:
        if method == "GET":
            return await super()._request(method, *args, **kwargs)
        return self.send(self._admin, method, *args, **kwargs)

    def send(
        self,
        api: Api,
        method: str,
        kind: Kind,
        namespace: str | None,
        name: str | None = None,
        *,
        sub: str | None = None,
        body: Object | None = None,
        query: Mapping[str, str] | None = None,
        content_type: str | None = None,
        accept: str = "application/json",
    ) -> Object:
        """Sends one request. After a write it returns when the garbage collector has finished."""
        path = f"{kind.path(namespace, name, sub)}?{urlencode(query or {})}"
        headers = {**api.headers, "Accept": accept, "Content-Type": content_type or "application/json"}
        answer = api._pool.request(method, path, json.dumps(body) if body else None, headers=headers, timeout=60)
        # A story ignores failed steps, so a missing right would otherwise go unnoticed.
        assert answer.status != 403, answer.data
        if answer.status >= 400:
            raise error_from_response(f"{method} {path}", answer.status, parse(answer.data))
        if method != "GET":
            self._kinds[plural_of(kind)] = kind
            self._relist(plural_of(kind), namespace or "")
            self.collect()
        return dict(json.loads(answer.data, object_hook=self._in_story_time))

    def collect(self) -> None:
        """Waits for the real garbage collector."""
        deadline = time.perf_counter() + 120
        while due := {place[:2] for place, live in self.objects.items() if self._is_garbage(live["metadata"])}:
            assert time.perf_counter() < deadline, f"the garbage collector does not act on {due}"
            time.sleep(0.02)
            for plural, namespace in {place[:2] for place in self.objects}:
                self._relist(plural, namespace)

    @override
    async def close(self) -> None:
        """Removes what the story left, so that the next one can use the namespaces."""
        await super().close()
        while self.objects:
            (plural, namespace, name), live = next(iter(self.objects.items()))
            where = (self._kinds[plural], namespace, name)
            if live["metadata"].get("finalizers"):
                body = {"metadata": {"finalizers": None}}
                self.send(self._admin, "PATCH", *where, body=body, content_type="application/merge-patch+json")
            else:
                self.send(self._admin, "DELETE", *where)

    def _is_garbage(self, meta: Object) -> bool:
        every = [live["metadata"] for live in self.objects.values()]
        if "foregroundDeletion" in meta.get("finalizers", ()):
            references = [owner for other in every for owner in other.get("ownerReferences", ())]
            return not any(owner["uid"] == meta["uid"] and owner.get("blockOwnerDeletion") for owner in references)
        staying = {other["uid"] for other in every if "foregroundDeletion" not in other.get("finalizers", ())}
        owners = {owner["uid"] for owner in meta.get("ownerReferences", ()) if owner["kind"] != "Namespace"}
        return "deletionTimestamp" not in meta and not owners <= staying

    def _relist(self, plural: str, namespace: str) -> None:
        kind = self._kinds[plural]
        listed = self.send(self._admin, "GET", kind, namespace)
        typed = {"apiVersion": kind.api_version, "kind": kind.kind}
        found = {(plural, namespace, live["metadata"]["name"]): typed | live for live in listed["items"]}
        version = listed["metadata"]["resourceVersion"]
        for place, live in found.items():
            if (before := self.objects.get(place)) != live:
                self.objects[place], self.version = live, int(version)
                self._tell("MODIFIED" if before else "ADDED", place, live)
        for place in [place for place in self.objects if place[:2] == (plural, namespace) and place not in found]:
            live, self.version = self.objects.pop(place), int(version)
            self._tell("DELETED", place, {**live, "metadata": {**live["metadata"], "resourceVersion": version}})

    def _in_story_time(self, meta: Object) -> Object:
        """Replaces the server's timestamps by the story's time at which they first appeared."""
        for field in ("creationTimestamp", "deletionTimestamp"):
            if field in meta and "uid" in meta:
                now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
                meta[field] = self._times.setdefault((meta["uid"], field), now)
        return meta


class _Product(FakeApiServer):
    def __init__(self, server: RealServer, login: Api) -> None:
        super().__init__()
        self._server, self._login, self.watches = server, login, server.watches

    @override
    async def _request(self, *args: Any, **kwargs: Any) -> Object:
        return self._server.send(self._login, *args, **kwargs)

    @override
    def watch(self, *args: Any, **kwargs: Any) -> Any:
        return self._server.watch(*args, **kwargs)
