"""A Secret that the delivery refuses to write is not deleted with the order either."""

from typing import Any

import pytest

from activities.api.kubernetes.kinds import SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.orders.identity import OrderRef
from tests.support import clock, world
from tests.support.fakes.rules import V2_6
from tests.support.registry import REGISTRY
from tests.support.stories.databases import Databases

NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "name": "team-a", "uid": "n"}
CONTROLLER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "theirs", "uid": "c", "controller": True}


@pytest.mark.parametrize("kind", ["KeystoneUser", "KeystoneApplicationCredential", "MariaDBDatabase"])
@pytest.mark.parametrize(("labelled", "owner"), [(False, NAMESPACE), (True, CONTROLLER)])
def test_foreign_secret_is_neither_delivered_to_nor_deleted(kind: str, labelled: bool, owner: dict[str, Any]) -> None:
    marks = REGISTRY[kind].marks(OrderRef.parse(f"{kind}:team-a/f1"), "uid")
    meta = Meta(name="f1-credentials", labels=marks.labels if labelled else {}, owner_references=(owner,))
    assert (marks.owns_delivered_secret(meta), marks.may_sweep("Secret", meta)) == (False, False)


def test_secret_owned_by_its_namespace_outlives_the_order() -> None:
    async def play() -> None:
        story = Databases(V2_6)
        await story.begins()
        namespace = await story.admin.get(world.NAMESPACE, None, story.tenant)
        owner = {**NAMESPACE, "uid": namespace["metadata"]["uid"]}
        meta = {"name": "one-credentials", "namespace": story.tenant, "ownerReferences": [owner]}
        theirs = await story.admin.create(SECRET, {"metadata": meta, "data": {"a": "Yg=="}})
        await story.is_placed("one")
        await story.turns(6)
        assert (await story.ordering.reasons(story.ref("one")))["DeliveryReady"] == "DeliveryRefused"
        await story.delete("one")
        await story.rests()
        assert await story.find("one") is None
        assert await story.ordering.secret(story.ref("one")) == theirs

    clock.run(play())
