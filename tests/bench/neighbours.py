"""`python -m tests.bench.neighbours`: the Temporal actions of one change, among orders that it does not concern.

The neighbours are users with a role on one project, as in a course, and ten projects with a reserved name.
"""

import argparse
import asyncio
from contextlib import asynccontextmanager

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KEYSTONE_ROLE_ASSIGNMENT, KEYSTONE_USER
from deploy.local import stack
from deploy.local.parts.planes import GROUP
from tests.bench import history
from tests.bench.__main__ import up
from tests.bench.desk import LABEL, NAMESPACE, PLANE, ready
from tests.bench.teams import TeamDesk

INSTANCE = "bench-neighbours"
PROJECT = {"projectRef": {"name": "course"}}
QUIET_SECONDS = 7
"""Longer than the watcher folds the events of children."""


async def place(desk, kind, specs, batch, until=ready):
    """Creates an order for each name in `specs`, and waits for all of them."""
    plane = {"controlPlaneRef": {"namespace": PLANE[0], "name": PLANE[1]}}
    async with desk.orders(batch, kind) as snapshot:
        for name, spec in specs.items():
            metadata = {"name": name, "namespace": NAMESPACE, "labels": {LABEL: batch}}
            await desk.cluster.create(kind, {"metadata": metadata, "spec": plane | spec})
        for name in specs:
            await snapshot.until(name, until)


def role(user, name):
    return {**PROJECT, "userRef": {"name": user}, "role": name}


async def order_and_delete_groups_role(desk):
    people = {**PROJECT, "group": {"name": GROUP}, "role": "reader"}
    await place(desk, KEYSTONE_ROLE_ASSIGNMENT, {"people": people}, "group")
    await desk.clear("group")


def collides(order):
    return any(condition["reason"] == "ProjectCollision" for condition in order.get("status", {}).get("conditions", ()))


async def actions_once_quiet(here):
    before = None
    while (count := await history.actions(here.ports["temporal-metrics"])) != before:
        before = count
        await asyncio.sleep(QUIET_SECONDS)
    return count


@asynccontextmanager
async def counting(here, change):
    before = await actions_once_quiet(here)
    yield
    print(f"{await actions_once_quiet(here) - before:5} actions: {change}", flush=True)


async def measure(users):
    here = await up("team", INSTANCE)
    names = [f"student-{number}" for number in range(users)]
    async with TeamDesk(here) as desk:
        await place(desk, KEYSTONE_PROJECT, {"course": {}}, "course")
        # With its first Group, K-ORC puts a finalizer on the plane's Secret. That write signals all orders, once.
        await order_and_delete_groups_role(desk)
        await asyncio.gather(
            place(desk, KEYSTONE_USER, {name: {"secret": PROJECT} for name in names}, "course"),
            place(desk, KEYSTONE_ROLE_ASSIGNMENT, {name: role(name, "member") for name in names}, "course"),
        )
        async with counting(here, f"one more role among {users} users"):
            await place(desk, KEYSTONE_ROLE_ASSIGNMENT, {"more": role(names[0], "reader")}, "course")
        async with counting(here, "a group's role is ordered and deleted"):
            await order_and_delete_groups_role(desk)

        await desk.ordered(["unrelated"], "team")
        rivals = {f"rival-{number}": {"projectName": "admin"} for number in range(10)}
        await place(desk, KEYSTONE_PROJECT, rivals, "rivals", until=collides)
        async with counting(here, "a team is deleted beside ten collisions"):
            await desk.clear("team")


async def main(users):
    try:
        await measure(users)
    finally:
        await stack.down(INSTANCE, forget=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.bench.neighbours", description=__doc__)
    parser.add_argument("--users", type=int, default=20, help="on the one project (20)")
    asyncio.run(main(parser.parse_args().users))
