"""When the write guard starts and what ends it. These tests need no server."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest
from temporalio.testing import ActivityEnvironment

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_SERVICE, Kind
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import PAUSED, ControlPlane
from activities.api.steps.payloads import STEP_DEADLINE, ObservedOrder, PrefixState, StepInput
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import Clusters
from activities.clients.kube.reads import SharedReads
from activities.clients.openbao.sessions import OpenBao
from activities.engine.errors import StepObsolete
from activities.engine.guard import WriteGuard
from tests.support import clock
from tests.support.runner import Runner
from tests.support.world import run

SLOW = 0.3

PLANE = ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack", "uid": "p"}, "spec": {}})


class SlowCluster:
    async def get(self, *_: Any) -> None:
        await asyncio.sleep(SLOW)


class SlowClusters:
    """A target cluster whose registration takes a while to be read."""

    management = SlowCluster()

    async def get(self, name: str) -> SlowCluster:
        await asyncio.sleep(SLOW)
        return self.management


def inputs(kind: str) -> StepInput:
    ref = OrderRef(kind=kind, cluster="" if kind == "KeystoneService" else "edge", namespace="team-a", name="o")
    spec = {"account": {"userName": "u"}}
    order = ObservedOrder(uid="u", generation=1, plane_key="openstack/cp", prefix=PrefixState.OWN, spec=spec)
    return StepInput(ref=ref, order=order, plane=PLANE)


class OrderAndPlane:
    """One order and its current plane."""

    def __init__(self, plane: dict[str, Any] | None, *, deleting: bool) -> None:
        self._plane = plane
        self.reads = SharedReads(self.get)
        self._order = {"metadata": {"uid": "u", **({"deletionTimestamp": "now"} if deleting else {})}}

    async def get(self, kind: Kind, *_: Any) -> dict[str, Any] | None:
        return self._plane if kind is CONTROL_PLANE else self._order


class Lent(Exception):
    """Ends the step once it has its write guard."""


_CLUSTERS = cast(Clusters, SlowClusters())
_DATABASES = Runner(_CLUSTERS, cast(OpenBao, SimpleNamespace()))
_PROJECTS = Runner(_CLUSTERS)


@pytest.mark.row("T14")
@pytest.mark.parametrize(
    ("kind", "step"),
    [
        ("MariaDBDatabase", _DATABASES.provision_database),
        ("MariaDBDatabase", _DATABASES.deliver_database),
        ("MariaDBDatabase", _DATABASES.remove_database),
        ("KeystoneProject", _PROJECTS.provision_project),
        ("KeystoneProject", _PROJECTS.remove_project),
    ],
    ids=lambda each: getattr(each, "__name__", each),
)
@clock.virtual
async def test_write_deadline_counts_from_the_start_of_the_step(
    monkeypatch: pytest.MonkeyPatch, kind: str, step: Callable[[StepInput], Awaitable[Any]]
) -> None:
    """Temporal's timeout counts from the step's start, and the last write must end before it."""
    left: list[float] = []

    def guard(*given: Any, **how: Any) -> WriteGuard:
        left.append(WriteGuard(*given, **how).seconds_left)
        raise Lent

    monkeypatch.setattr("activities.engine.runner.WriteGuard", guard)
    with pytest.raises(Lent):
        await ActivityEnvironment().run(step, inputs(kind))
    assert left[0] < STEP_DEADLINE.total_seconds() - SLOW / 2


def plane_with(**spec: Any) -> dict[str, Any]:
    return {"metadata": {"name": "cp", "namespace": "openstack", "uid": "p"}, "spec": spec}


_ASSIGNED = plane_with(namespaceAssignments=[{"namespace": "team-a", "targetClusterRef": {"name": "edge"}}])
_ALLOWED = plane_with(korc={"serviceRegistrations": {"allowedNamespaces": ["team-a"]}})


async def lifted(made: str, plane: dict[str, Any] | None, *, deleting: bool = False) -> None:
    """Uses a step's second attempt, because a removal's first attempt does not read the plane."""
    cluster = cast(Cluster, OrderAndPlane(plane, deleting=deleting))
    clusters = SimpleNamespace(management=cluster, get=AsyncMock(return_value=cluster))
    environment = ActivityEnvironment()
    environment.info = replace(environment.info, attempt=2)

    async def step() -> None:
        guard = (await Runner(cast(Clusters, clusters)).writing(inputs(made), deleting=deleting)).guard
        assert guard is not None
        await guard.check()

    await environment.run(step)


@pytest.mark.row("S07", "M03")
@pytest.mark.parametrize(
    ("made", "consents"), [("KeystoneService", _ALLOWED), ("MariaDBDatabase", _ASSIGNED)], ids=["service", "other"]
)
@pytest.mark.parametrize("now", [plane_with(), None], ids=["consents no more", "is gone"])
async def test_guard_blocks_writes_after_consent_is_withdrawn_except_in_teardown(
    made: str, consents: dict[str, Any], now: dict[str, Any] | None
) -> None:
    """A retry may run minutes after the reconciliation was admitted."""
    await lifted(made, consents)
    with pytest.raises(StepObsolete, match="can no longer be reconciled"):
        await lifted(made, now)
    await lifted(made, now, deleting=True)


async def test_nothing_is_written_for_a_spec_that_was_edited_while_the_step_waited() -> None:
    cluster = OrderAndPlane(None, deleting=False)
    cast(Any, cluster._order["metadata"])["generation"] = 2
    guard = partial(
        WriteGuard, cast(Cluster, cluster), KEYSTONE_SERVICE, inputs("KeystoneService").ref, "u", deleting=False
    )
    await guard(generation=2, started_at=time.monotonic()).check()
    with pytest.raises(StepObsolete, match="has changed"):
        await guard(generation=1, started_at=time.monotonic()).check()


@pytest.mark.parametrize(("request_now", "is_obsolete"), [("u/1", False), ("", False), ("u/2", True)])
async def test_step_for_an_earlier_rotate_now_writes_nothing(request_now, is_obsolete):
    cluster = OrderAndPlane(_ASSIGNED, deleting=False)
    cluster._order["metadata"]["annotations"] = {"c5c3.io/rotate-now": request_now}
    runner = Runner(SimpleNamespace(management=cluster, get=AsyncMock(return_value=cluster)))
    usual = inputs("MariaDBDatabase")
    revoking = usual.model_copy(update={"order": usual.order.model_copy(update={"replaces": "u/1", "revokes": True})})
    with pytest.raises(StepObsolete, match="newer rotation request") if is_obsolete else nullcontext():
        await (await run(runner.writing, revoking)).guard.check()
    await (await run(runner.writing, usual)).guard.check()


@pytest.mark.parametrize("is_deleted", [True, False])
async def test_step_writes_nothing_for_a_deleted_order_and_a_removal_nothing_for_a_live_one(is_deleted: bool) -> None:
    cluster = OrderAndPlane(None, deleting=is_deleted)
    generation = cluster._order["metadata"]["generation"] = 2 if is_deleted else 1
    ref = inputs("KeystoneService").ref
    guard = partial(WriteGuard, cluster, KEYSTONE_SERVICE, ref, "u", generation=generation, started_at=time.monotonic())
    await guard(deleting=is_deleted).check()
    with pytest.raises(StepObsolete):
        await guard(deleting=not is_deleted).check()


async def test_retried_removal_writes_nothing_once_the_plane_is_paused() -> None:
    paused = {**_ASSIGNED, "metadata": {**_ASSIGNED["metadata"], "annotations": {PAUSED: "true"}}}
    with pytest.raises(StepObsolete, match="paused"):
        await lifted("MariaDBDatabase", paused, deleting=True)
