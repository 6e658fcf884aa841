"""The client for a target cluster, whose administrator controls every response.

It returns only the fields that `activities.api.validation` has rules for, and only values of the right shape. An object
must also have the namespace and the name that were requested, so that it cannot pose as another object in a cache. A
list or a watch skips any other object, and a request for one object fails.

The values still prove nothing.
"""

import logging
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Any

from activities.api.kubernetes.kinds import NAMESPACE, Kind
from activities.api.specs.on_targets import SPECS
from activities.api.validation import objects
from activities.api.validation.order import OrderBody, validate_order
from activities.api.validation.rules import Fields, Findings
from activities.clients.errors import ClusterError
from activities.clients.kube import transport
from activities.clients.kube.cluster import Cluster, Object

_REVIEW_GROUPS = ("authentication.k8s.io", "authorization.k8s.io")
_CHANGES = ("ADDED", "MODIFIED", "DELETED")

_log = logging.getLogger(__name__)


class TargetCluster(Cluster):
    """A target cluster's API server."""

    async def update_metadata(self, kind: Kind, live: Object, **fields: Any) -> Object:
        # Send the order as it is stored, because the update would otherwise remove its invalid and unknown values.
        assert isinstance(live, OrderBody), "only an order that this client has returned can be updated"
        return await super().update_metadata(kind, live.stored, **fields)

    async def watch(
        self, kind: Kind, namespace: str | None, resource_version: str, **options: Any
    ) -> AsyncGenerator[Object]:
        async with aclosing(super().watch(kind, namespace, resource_version, **options)) as events:
            async for event in events:
                type_, raw = event.get("type"), event.get("object")
                if type_ == "BOOKMARK":
                    yield {"type": type_, "object": {"metadata": self._list_metadata(kind, raw)}}
                elif type_ in _CHANGES and (valid := self._validated(kind, raw, namespace, options.get("name"))):
                    yield {"type": type_, "object": valid}
                    del valid
                else:
                    self._log_skipped(kind, 1)
                # Release the event's memory, because the next one may not come for minutes.
                del event, raw

    async def _request(
        self, method: str, kind: Kind, namespace: str | None, name: str | None = None, **options: Any
    ) -> Object:
        answer = await super()._request(method, kind, namespace, name, **options)
        if options.get("path"):
            return _read(objects.DISCOVERY, answer)
        if kind.group in _REVIEW_GROUPS:
            return _read(objects.REVIEW, answer)
        query: Mapping[str, str] = options.get("query") or {}
        if method == "GET" and name is None:
            return self._validated_list(kind, answer, namespace)
        if options.get("sub") == "eviction":
            return {}
        if method == "POST":
            name = options["body"]["metadata"].get("name")
        valid = self._validated(kind, answer, namespace, name)
        # A deletion may return a Status, and the result of a dry run has no resourceVersion.
        if valid is None and method != "DELETE" and "dryRun" not in query:
            raise self._malformed(kind)
        return valid or {}

    def _validated(self, kind: Kind, raw: Any, namespace: str | None, name: str | None) -> Object | None:
        with self.connection.bodies.processing():
            return validated_object(kind, raw, namespace, name)

    def _validated_list(self, kind: Kind, answer: Object, namespace: str | None) -> Object:
        items = answer.get("items") or []
        if not isinstance(items, list):
            raise self._malformed(kind)
        with self.connection.bodies.processing():
            valid = [body for raw in items if (body := validated_object(kind, raw, namespace))]
        if len(valid) < len(items):
            self._log_skipped(kind, len(items) - len(valid))
        return {"metadata": self._list_metadata(kind, answer), "items": valid}

    def _list_metadata(self, kind: Kind, answer: Any) -> Object:
        meta = _read(objects.LIST_METADATA, answer.get("metadata") if isinstance(answer, dict) else None)
        if "resourceVersion" not in meta:
            raise self._malformed(kind)
        return meta

    def _malformed(self, kind: Kind) -> ClusterError:
        return transport.unreadable_response_error(f"requesting {kind.plural} on cluster {self.name}", 200)

    def _log_skipped(self, kind: Kind, count: int) -> None:
        # Log at debug level, because a cluster can send any number of them.
        _log.debug("cluster %s returned %d %s with malformed metadata", self.name, count, kind.plural)


def validated_object(kind: Kind, raw: Any, namespace: str | None = None, name: str | None = None) -> Object | None:
    """Returns the valid part of an object, or None if it is not an object with this namespace and name.

    namespace, name  None for any
    """
    if not isinstance(raw, dict):
        return None
    body: Object
    if kind in SPECS:
        body = validate_order(SPECS[kind], raw, on_target=True).body
    else:
        body = _read(objects.OBJECTS.get(kind, objects.OBJECT), raw)
    meta = body.get("metadata", {})
    required = {"name", "uid", "resourceVersion"} | (set() if kind == NAMESPACE else {"namespace"})
    if (
        not required <= meta.keys()
        or namespace not in (None, meta.get("namespace"))
        or name not in (None, meta["name"])
    ):
        return None
    body.update(apiVersion=kind.api_version, kind=kind.kind)
    return body


def _read(rule: Fields, raw: Any) -> Object:
    return rule.read(raw, "", Findings()) or {}
