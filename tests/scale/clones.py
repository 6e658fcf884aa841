"""Copies of served orders with their children, claims and status, written straight into etcd.

Creating an object through the API takes two requests, each with validation. A copy gets other names, uids and digests,
so that the product finds nothing to change in it. It keeps the original's SQL user and Keystone ids, except that of its
role, because a grant can have only one order.
"""

import hashlib
import json
import uuid
from base64 import b64decode, b64encode
from collections.abc import Iterable
from itertools import groupby

import aiohttp

from activities.api.children.naming import CLAIMS, GRANT, PREFIX, claim_name
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from activities.kinds.mariadbdatabase.manifests import schema_label
from deploy.local.part import Stack
from tests.support.registry import REGISTRY


def ref_of(order: Object) -> OrderRef:
    meta = order["metadata"]
    return OrderRef(kind=order["kind"], cluster="", namespace=meta["namespace"], name=meta["name"])


class Original:
    """Orders that have `stem` in all their names, and their objects."""

    def __init__(self, stem: str, objects: Iterable[Object]) -> None:
        self.stem = stem
        self.objects = sorted(objects, key=lambda live: int(live["metadata"]["resourceVersion"]))
        self._orders = [ref_of(live) for live in self.objects if live["kind"] in REGISTRY.resources]
        self._text = json.dumps(self.objects)

    def renamed(self, text: str, stem: str) -> str:
        """The text with the names of a copy, including the hashes in its children's names."""
        for ref in self._orders:
            other = ref.model_copy(update={"name": ref.name.replace(self.stem, stem)})
            old, new = (REGISTRY[ref.kind].marks(each, "").prefix.rstrip("-") for each in (ref, other))
            text = text.replace(old, new)
        return text.replace(self.stem, stem)

    def copy(self, stem: str) -> list[Object]:
        text = self.renamed(self._text, stem)
        for live in self.objects:
            text = text.replace(live["metadata"]["uid"], str(uuid.uuid4()))
            data = live.get("data") or {}
            for encoded in data.values():
                if self.stem.encode() in (old := b64decode(encoded)):
                    new, authority = self.renamed(old.decode(), stem).encode(), b64decode(data.get("cacert", ""))
                    before, after = (hashlib.sha256(each + authority).hexdigest() for each in (old, new))
                    text = text.replace(f'"{encoded}"', f'"{b64encode(new).decode()}"').replace(before, after)
        for order in (live for live in self.objects if live["kind"] == "KeystoneRoleAssignment"):
            text = _with_another_role(text, order["status"], stem)
        copies: list[Object] = json.loads(text)
        for live in copies:
            del live["metadata"]["resourceVersion"]
            if live["kind"] == "Lease" and live["metadata"]["labels"].get(CLAIMS) not in (GRANT, PREFIX):
                live["metadata"]["name"] += f"-{stem}"
            elif live["kind"] == "Database":
                live["metadata"]["labels"] |= schema_label(live["spec"]["name"])
        return copies

    async def store(self, stack: Stack, stems: Iterable[str]) -> None:
        """Stores one copy for each stem. An order stays newer than the children that were written before it."""
        async with aiohttp.ClientSession(f"http://127.0.0.1:{stack.ports['etcd']}", raise_for_status=True) as etcd:
            for stem in stems:
                for _, objects in groupby(self.copy(stem), key=lambda live: live["kind"] in REGISTRY.resources):
                    async with etcd.post("/v3/kv/txn", json={"success": [_put(live) for live in objects]}) as answer:
                        await answer.read()


def _with_another_role(text: str, status: Object, stem: str) -> str:
    """Replaces the id of the assignment's role, and the name of the Lease that claims its grant."""
    roles = (status["roleID"], uuid.uuid5(uuid.NAMESPACE_OID, status["roleID"] + stem).hex)
    old, new = (
        claim_name("", "RoleAssignment", status["projectID"], f"{status['userID']}/{role}", case_sensitive=True)
        for role in roles
    )
    return text.replace(old, new).replace(*roles)


def _put(live: Object) -> Object:
    kind, meta = live["kind"], live["metadata"]
    group = "" if kind in ("Secret", "Lease") else live["apiVersion"].partition("/")[0] + "/"
    put = {"key": f"/management/{group}{kind.lower()}s/{meta['namespace']}/{meta['name']}", "value": json.dumps(live)}
    return {"requestPut": {field: b64encode(value.encode()).decode() for field, value in put.items()}}
