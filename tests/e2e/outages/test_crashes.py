"""kill -9 of the worker at many points, and of the watcher, Temporal and the API servers."""

import asyncio
import time
from collections.abc import Awaitable, Callable

import pytest

from tests.support.stack.denied_requests import REFUSES
from tests.support.stack.services import Service, full_service
from tests.support.stack.stage import Order, Stage, until

pytestmark = pytest.mark.timeout(1800)
Place = Callable[..., Order]

Register = Callable[..., Service]


async def one_project_each(orders: list[Order]) -> None:
    """In Keystone one project each, in the cluster one Project and one claim each, in Temporal one open run each."""
    for order in orders:
        (row,) = await order.rows()
        live = await order.live()
        assert live is not None
        assert live["status"]["projectID"] == row["id"]
        # K-ORC may take a moment to let a probe go that was deleted before its project was made.
        children = await until(order.children, lambda found: len(found) == 3)  # the Project and two claims
        assert children[0]["metadata"]["name"] == order.child
        assert len(await until(order.open_runs, lambda runs: len(runs) == 1)) == 1


@pytest.mark.row("T10")
async def test_orders_written_while_the_api_servers_die_are_served(real_stack: Stage, place: Place) -> None:
    """While either cluster's API server is down, an order is written on the other cluster."""
    kept = await place("before").place()
    await kept.is_ready()
    edge, home = place("edge", cluster="target"), place("home")
    began = time.time()
    await real_stack.kill("management")
    try:
        await edge.place()
    finally:
        await real_stack.start("management")
        real_stack.provoke(began, time.time() + REFUSES)
    await edge.is_ready(120)

    await real_stack.kill("target")
    try:
        await home.place()
        await home.is_ready(90)
    finally:
        await real_stack.start("target")
        real_stack.provoke(began, time.time() + REFUSES)
    late = await place("late", cluster="target").place()
    await late.is_ready(120)
    await one_project_each([kept, edge, home, late])
    await edge.delete()
    await edge.gone(90)
    await edge.left_nothing()


async def exactly_one_of_everything(service: Service, generation: int) -> None:
    """Checks Keystone, the cluster, OpenBao and Temporal, and that no error message remains."""
    live = await service.is_ready()
    (row,), (user,), (project,) = await asyncio.gather(
        service.service_rows(), service.user_rows(), service.project_rows()
    )
    said = live["status"]
    assert said["catalog"]["serviceID"] == row["id"]
    assert (said["account"]["userID"], said["account"]["projectID"]) == (user["id"], project["id"])
    assert said["account"]["passwordGeneration"] == generation
    assert len(await service.stage.keystone.endpoints(service=row["id"])) == 2
    assert await service.role_names() == {"member", "reader"}
    assert set(await until(service.passwords, lambda found: set(found) == {generation})) == {generation}
    children = await until(service.children, lambda found: not any("probe" in name for name in found))
    assert len(children) == 13, sorted(children)
    assert len(await until(service.open_runs, lambda runs: len(runs) == 1)) == 1
    assert await service.logs_in() is not None
    assert "rror" not in str(said), "an error is left in the conditions"


@pytest.mark.prove
@pytest.mark.row("T09", "A11")
async def test_a_worker_killed_at_any_step_loses_and_duplicates_nothing(real_stack: Stage, register: Register) -> None:
    """Four are made, four rotated and four deleted, one after the other, so that each kill finds them elsewhere."""
    made, rotated, deleted = (
        [full_service(register, stem) for _ in range(4)] for stem in ("made", "rotated", "deleted")
    )
    await asyncio.gather(*(service.place() for service in (*rotated, *deleted)))
    await asyncio.gather(*(service.is_ready() for service in (*rotated, *deleted)))

    async def spread(acts: list[Awaitable[object]]) -> None:
        for act in acts:
            await act
            await asyncio.sleep(0.5)

    async def murder(*moments: float) -> None:
        for pause in moments:
            await asyncio.sleep(pause)
            await real_stack.kill("worker")
            await real_stack.start("worker")

    await asyncio.gather(
        spread([service.place() for service in made]),
        spread([service.nudge() for service in rotated]),
        spread([service.delete() for service in deleted]),
        murder(0.8, 0.7, 1.0),
    )
    for service in rotated:
        await until(service.live, lambda live: (live or {})["status"]["account"]["passwordGeneration"] == 2, 120)
    await asyncio.gather(*(service.is_ready(120) for service in (*made, *rotated)))
    await asyncio.gather(*(exactly_one_of_everything(service, 1) for service in made))
    await asyncio.gather(*(exactly_one_of_everything(service, 2) for service in rotated))
    await asyncio.gather(*(service.gone(120) for service in deleted))
    await asyncio.gather(*(service.left_nothing() for service in deleted))


@pytest.mark.prove
@pytest.mark.row("T10")
async def test_keystoneservices_changed_while_watcher_and_temporal_are_down_are_served(
    real_stack: Stage, register: Register
) -> None:
    """One is made, one deleted, one edited and one rotated in the meantime."""
    deleted, edited, rotated = (full_service(register, "before") for _ in range(3))
    created = full_service(register, "meanwhile")
    await asyncio.gather(*(each.place() for each in (deleted, edited, rotated)))
    await asyncio.gather(*(each.is_ready() for each in (deleted, edited, rotated)))
    await real_stack.kill("watcher", "temporal")
    try:
        await asyncio.gather(created.place(), deleted.delete(), rotated.nudge(), edited.edit(catalog=None))
        assert (await created.live() or {}).get("status") == {"observedGeneration": -1}
    finally:
        await real_stack.start("temporal")
        await real_stack.start("watcher")
    await asyncio.gather(created.is_ready(90), edited.is_ready(90), deleted.gone(90))
    await deleted.left_nothing()
    await exactly_one_of_everything(created, 1)
    await until(rotated.live, lambda live: (live or {})["status"]["account"]["passwordGeneration"] == 2)
    await exactly_one_of_everything(rotated, 2)
    assert await edited.service_rows() == []
