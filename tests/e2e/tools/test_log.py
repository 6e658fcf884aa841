"""The worker's log of an order has one line per effect and nothing else."""

from collections.abc import Callable

import pytest

from tests.support.stack.databases import Estate
from tests.support.stack.logs import Log, complete
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import Order, Stage, unique, until

pytestmark = pytest.mark.timeout(900)


async def test_each_effect_of_a_project_is_logged_once(real_stack: Stage, place: Callable[..., Order]) -> None:
    log, order = Log(real_stack, "worker"), place("told")
    await order.place()
    await order.is_ready()
    status = await order.status()
    await order.delete()
    await order.gone()
    assert await log.effects(order.workflow_id) == {
        "finalizer set": 1,
        "child created Project": 3,  # the probe, the managed one, and the deletion's record
        "identity claimed Lease": 1,
        "child changed Project": 1,  # its id is recorded
        "child deleted Project": 3,
        f"deleting project {status['projectName']!r} ({status['projectID']}) in Keystone Project": 1,
        "finalizer released": 1,
    }
    complete(log.lines(order.workflow_id))
    written = [line["says"] for line in log.lines(order.workflow_id) if line["message"] == "status written"]
    assert "ProjectReady True ProjectProvisioned, Ready True AllReady" in written


async def test_each_effect_of_a_keystoneservice_is_logged_once(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    service = register("told", catalog=catalog("public"), account=lambda name: account(f"{name}-project", "member"))
    log = Log(real_stack, "worker")
    await service.place()
    await service.is_ready()
    handle = real_stack.temporal.get_workflow_handle(service.workflow_id)
    await handle.execute_update("rotate", result_type=dict)
    await until(service.passwords, lambda found: set(found) == {2})
    await service.is_ready()
    await service.delete()
    await service.gone()
    done = await log.effects(service.workflow_id)
    once = ("requested a new password", "finalizer set", "finalizer released",
            "child created PushSecret", "child created ExternalSecret", "child created RoleAssignment")  # fmt: skip
    assert {what: done[what] for what in once} == dict.fromkeys(once, 1)
    assert done["child created Endpoint"] == 3  # the order's, its deletion's record, and the search for others
    assert done["identity claimed Lease"] == 3  # service, user and project
    passwords = [
        line["child"]
        for line in log.lines(service.workflow_id)
        if line["message"] == "child created" and "-password-" in line.get("child", "")
    ]
    assert [name.rpartition("-password-")[2] for name in passwords] == ["v1", "v2"]
    complete(log.lines(service.workflow_id))


async def test_each_effect_of_a_database_is_logged_once(ground: Estate) -> None:
    log, order = Log(ground.stage, "worker"), ground.database(unique("told"))
    await order.place()
    await order.is_ready()
    await order.delete()
    await order.gone()
    done = await log.effects(order.workflow_id)
    once = ("finalizer set", "role written", "credential delivered Secret", "leases revoked and role deleted",
            "child created Database", "child deleted Database", "finalizer released")  # fmt: skip
    assert {what: done[what] for what in once} == dict.fromkeys(once, 1)
    complete(log.lines(order.workflow_id))
