"""A fake External Secrets that pushes, fetches and writes status. A dictionary stands in for OpenBao.

Like the real controller, it acts on a PushSecret when its generation, labels or annotations change, but not when the
source changes. `Ready` stays True while a push is due. A Secret gets the labels of its ExternalSecret.
With `paced` it follows version 2.9: a store is held for its PushSecrets, and a failed push is followed by a pause.
"""

import asyncio
import hashlib
import json
import time
from base64 import b64decode, b64encode
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from activities.api.kubernetes.kinds import (
    EXTERNAL_SECRET,
    PUSH_SECRET,
    SECRET,
    SECRET_STORE,
    VAULT_DYNAMIC_SECRET,
    Kind,
)
from activities.api.orders.inherited import is_own_key
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from tests.support.fakes.conditions import condition, now

FINALIZER = "pushsecret.externalsecrets.io/finalizer"
FETCH_FINALIZER = "externalsecrets.external-secrets.io/externalsecret-cleanup"
"""External Secrets 2 puts it on each ExternalSecret."""
STORE_FINALIZER = "secretstore.externalsecrets.io/finalizer"
_LONGEST_PAUSE = 420.0


def version(live: Object) -> str:
    meta = live["metadata"]
    marks = json.dumps([meta.get("labels") or {}, meta.get("annotations") or {}], sort_keys=True)
    return f"{meta['generation']}-{hashlib.sha256(marks.encode()).hexdigest()[:16]}"


@dataclass
class FakeExternalSecrets:
    """One namespace's External Secrets.

    bao    OpenBao's stored secrets by path
    issue  returns a new credential for a generator's path, or None if OpenBao refuses
    paced  PushSecrets need their SecretStore, and pause after a failure. It suits tests on the virtual clock
    """

    cluster: Cluster
    namespace: str
    bao: dict[str, dict[str, str]] = field(default_factory=dict)
    sealed: str = ""
    """If set, every push fails with this message."""
    issue: Callable[[str], dict[str, str] | None] = lambda _path: None
    paced: bool = False
    _attempts: dict[str, tuple[str, float, float]] = field(default_factory=dict)
    """By uid: the version of the last attempt that did not succeed, the time of the next, and that of the first."""

    # -- single actions ------------------------------------------------------------------------------------------

    async def push(self, name: str) -> Object:
        """Acts on the PushSecret of that name, whether or not it changed."""
        return await self._push(await self._there(PUSH_SECRET, name))

    async def _push(self, live: Object) -> Object:
        if _deletes(live) and FINALIZER not in (live["metadata"].get("finalizers") or []):
            meta = {**live["metadata"], "finalizers": [*(live["metadata"].get("finalizers") or []), FINALIZER]}
            live = await self.cluster.update(PUSH_SECRET, {**live, "metadata": meta})
        source = await self.cluster.get(SECRET, self.namespace, live["spec"]["selector"]["secret"]["name"])
        if self.sealed or source is None:
            return await self._say(PUSH_SECRET, live, "False", "Errored", self.sealed or "source not found")
        self.bao[_key(live)] = {k: b64decode(v).decode() for k, v in source["data"].items()}
        return await self._say(PUSH_SECRET, live, "True", "Synced", "PushSecret synced", version(live))

    async def fetch(self, name: str) -> Object:
        """Acts on the ExternalSecret of that name, whether or not it changed."""
        return await self._fetch(await self._there(EXTERNAL_SECRET, name))

    async def _fetch(self, live: Object) -> Object:
        if await self.write_secret(live) is None:
            return await self._say(EXTERNAL_SECRET, live, "False", "SecretSyncedError", "could not get secret data")
        return await self.report_fetch(live)

    async def write_secret(self, live: Object) -> dict[str, str] | None:
        """The first half of a fetch. Returns the values, or None if they could not be read."""
        meta, target, values = live["metadata"], live["spec"]["target"], await self._values(live["spec"])
        if values is None:
            return None
        data = {key: b64encode(value.encode()).decode() for key, value in values.items()}
        there = await self.cluster.get(SECRET, self.namespace, target["name"])
        owner = {"apiVersion": EXTERNAL_SECRET.api_version, "kind": "ExternalSecret", "name": meta["name"],
                 "uid": meta["uid"], "controller": True, "blockOwnerDeletion": True}  # fmt: skip
        if there is None:
            labels = ((target.get("template") or {}).get("metadata") or {}).get("labels") or meta.get("labels") or {}
            made = {"name": target["name"], "namespace": self.namespace, "labels": labels, "ownerReferences": [owner]}
            await self.cluster.create(SECRET, {"metadata": made, "data": data})
        elif not there["metadata"].get("ownerReferences"):  # as after a restore
            owned = {**there["metadata"], "ownerReferences": [owner]}
            await self.cluster.update(SECRET, {**there, "metadata": owned, "data": data})
        elif there.get("data") != data:
            await self.cluster.update(SECRET, {**there, "data": data})
        if "template" not in target:
            await self._copy_metadata(meta, target["name"])
        return values

    async def _copy_metadata(self, meta: Object, name: str) -> None:
        """Copies the keys that come from the order. Unlike the real controller, it never removes one."""
        copied = {
            part: {key: value for key, value in (meta.get(part) or {}).items() if not is_own_key(key)}
            for part in ("labels", "annotations")
        }
        if any(copied.values()):
            query = {"fieldManager": f"externalsecrets.external-secrets.io/{meta['name']}"}
            request: Object = {
                "body": {"metadata": copied},
                "query": query,
                "content_type": "application/merge-patch+json",
            }
            await self.cluster._request("PATCH", SECRET, self.namespace, name, **request)

    async def report_fetch(self, live: Object, at: str = "") -> Object:
        """The second half of a fetch."""
        return await self._say(EXTERNAL_SECRET, live, "True", "SecretSynced", "secret synced", version(live), at)

    async def _values(self, spec: Object) -> dict[str, str] | None:
        if "dataFrom" in spec:
            name = spec["dataFrom"][0]["sourceRef"]["generatorRef"]["name"]
            generator = await self.cluster.get(VAULT_DYNAMIC_SECRET, self.namespace, name)
            return generator and self.issue(generator["spec"]["path"])
        references = {each["secretKey"]: each["remoteRef"] for each in spec["data"]}
        values = {key: self.bao.get(ref["key"], {}).get(ref["property"]) for key, ref in references.items()}
        return None if None in values.values() else values

    async def _there(self, kind: Kind, name: str) -> Object:
        for _ in range(500):
            if (live := await self.cluster.get(kind, self.namespace, name)) is not None:
                return live
            await asyncio.sleep(0.02)
        raise AssertionError(f"there is no {kind.kind} {self.namespace}/{name}")

    async def _say(
        self, kind: Kind, live: Object, ready: str, reason: str, words: str, synced: str = "", at: str = ""
    ) -> Object:
        before = ((live.get("status") or {}).get("conditions") or [{}])[0]
        if ready == before.get("status") == "False" and before["message"] == words:
            return live
        status: dict[str, Any] = {"conditions": [condition(ready, reason, words)], "refreshTime": at or now()}
        if synced:
            status["syncedResourceVersion"] = synced
        return await self.cluster.patch(
            kind, self.namespace, live["metadata"]["name"], {"status": status}, sub="status"
        )  # fmt: skip

    # -- automatic reconciliation --------------------------------------------------------------------------------

    @asynccontextmanager
    async def playing(self) -> AsyncIterator[None]:
        """Reconciles every object in the namespace until the block ends."""
        changed = asyncio.Event()
        kinds = (PUSH_SECRET, EXTERNAL_SECRET, SECRET)
        tasks = [asyncio.create_task(self._subscribe(kind, changed)) for kind in kinds]
        tasks.append(asyncio.create_task(self._play(changed)))
        try:
            yield
            if tasks[-1].done():
                tasks[-1].result()
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _subscribe(self, kind: Kind, changed: asyncio.Event) -> None:
        while True:
            with suppress(ClusterError):
                async for event in self.cluster.watch(kind, self.namespace, "", seconds=300):
                    if event["type"] != "BOOKMARK":
                        changed.set()

    async def _play(self, changed: asyncio.Event) -> None:
        while True:
            await changed.wait()
            changed.clear()
            with suppress(ClusterError):
                await self.turn()

    async def turn(self) -> None:
        """Reconciles every object in the namespace once."""
        for live in (await self.cluster.list(PUSH_SECRET, self.namespace))["items"]:
            await (self._paced_push(live) if self.paced else self._answer_push(live))
        if self.paced:
            await self._guard_stores()
        for live in (await self.cluster.list(EXTERNAL_SECRET, self.namespace))["items"]:
            await self._answer_fetch(live)

    async def release_deleted(self) -> None:
        """Lets deleted ExternalSecrets go, and fetches nothing."""
        for live in (await self.cluster.list(EXTERNAL_SECRET, self.namespace))["items"]:
            if "deletionTimestamp" in live["metadata"]:
                await self._answer_fetch(live)

    async def _answer_push(self, live: Object) -> None:
        meta = live["metadata"]
        if meta.get("deletionTimestamp"):
            if _deletes(live) and FINALIZER in (meta.get("finalizers") or []):
                self.bao.pop(_key(live), None)
            kept = [each for each in meta.get("finalizers") or [] if each != FINALIZER]
            if kept != (meta.get("finalizers") or []):
                await self.cluster.update(PUSH_SECRET, {**live, "metadata": {**meta, "finalizers": kept}})
        elif (live.get("status") or {}).get("syncedResourceVersion") != version(live):
            await self._push(live)

    async def _guard_stores(self) -> None:
        pushes = (await self.cluster.list(PUSH_SECRET, self.namespace))["items"]
        for store in (await self.cluster.list(SECRET_STORE, self.namespace))["items"]:
            is_used = any(_deletes(push) and _store(push) == store["metadata"]["name"] for push in pushes)
            if not (is_used and "deletionTimestamp" in store["metadata"]):
                await self._hold(SECRET_STORE, store, STORE_FINALIZER, held=is_used)

    async def _hold(self, kind: Kind, live: Object, finalizer: str, *, held: bool) -> Object:
        meta = live["metadata"]
        finalizers = meta.get("finalizers") or []
        if held == (finalizer in finalizers):
            return live
        changed = [*finalizers, finalizer] if held else [each for each in finalizers if each != finalizer]
        return await self.cluster.update(kind, {**live, "metadata": {**meta, "finalizers": changed}})

    async def _paced_push(self, live: Object) -> None:
        """A pause that doubles from a second is about as long as the failure is old. A change of the object ends it."""
        uid, clock = live["metadata"]["uid"], time.monotonic()
        is_deleted = "deletionTimestamp" in live["metadata"]
        if not (is_deleted and _deletes(live)):
            live = await self._hold(PUSH_SECRET, live, FINALIZER, held=_deletes(live))
            if is_deleted or (live.get("status") or {}).get("syncedResourceVersion") == version(live):
                return
        tried, due, first = self._attempts.get(uid, ("", clock, clock))
        if tried == version(live) and clock < due:
            return
        store = await self.cluster.get(SECRET_STORE, self.namespace, _store(live))
        if store is not None and "deletionTimestamp" in store["metadata"] and not is_deleted:
            self._attempts[uid] = (version(live), float("inf"), first)  # no report, and no further attempt
        elif store is None or self.sealed:
            self._attempts[uid] = (version(live), clock + min(clock - first + 1, _LONGEST_PAUSE), first)
            await self._say(
                PUSH_SECRET, live, "False", "Errored", self.sealed or "could not get SecretStore: not found"
            )
        else:
            self._attempts.pop(uid, None)
            await self._answer_push(live)

    async def _answer_fetch(self, live: Object) -> None:
        is_deleted = "deletionTimestamp" in live["metadata"]
        live = await self._hold(EXTERNAL_SECRET, live, FETCH_FINALIZER, held=not is_deleted)
        if is_deleted or live["spec"].keys().isdisjoint(("data", "dataFrom")):
            return
        there = await self.cluster.get(SECRET, self.namespace, live["spec"]["target"]["name"])
        synced = (live.get("status") or {}).get("syncedResourceVersion")
        if there is None or synced != version(live):
            await self._fetch(live)


def _key(live: Object) -> str:
    return str(live["spec"]["data"][0]["match"]["remoteRef"]["remoteKey"])


def _deletes(push: Object) -> bool:
    return bool(push["spec"].get("deletionPolicy") == "Delete")


def _store(push: Object) -> str:
    return str(push["spec"]["secretStoreRefs"][0]["name"])
