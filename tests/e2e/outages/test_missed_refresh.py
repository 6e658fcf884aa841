"""K-ORC can miss the refresh that follows an update. The order wakes it."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from activities.clusters import connect_management
from deploy.local import kube
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import Stage, condition, until
from workflows.api.kinds import KINDS


@pytest.mark.parametrize(("kind", "suffix"), [("Project", "project"), ("Endpoint", "endpoint-public")])
async def test_an_overdue_refresh_is_requested_again(
    real_stack: Stage, register: Callable[..., Service], kind: str, suffix: str
) -> None:
    order = register("refresh", catalog=catalog("public"), account=account)
    await order.place()
    await order.is_ready()
    child = await order.child(kind, suffix)
    assert child is not None
    condition(child, "Progressing").update(
        status="True",
        reason="Progressing",
        message="Resource status will be refreshed",
        lastTransitionTime="2020-01-01T00:00:00Z",
    )
    meta, cluster = child["metadata"], await connect_management(kube.kubeconfig(real_stack.stack, "management"))
    async with real_stack.without("korc"):  # a running K-ORC would react to this write itself
        await cluster.patch(KINDS[kind], meta["namespace"], meta["name"], {"status": child["status"]}, sub="status")
        await cluster.close()
        await until(lambda: order.child(kind, suffix), lambda live: not condition(live, "Progressing"), 60)
    await order.is_ready()
