"""A reconciliation that has run a step finishes before new ones start. A replay does not compare priorities."""

import pytest

from activities.api.steps.payloads import FINISHING
from tests.support.flows.databases import DatabaseWorld
from tests.support.flows.services import ACCOUNT_WITH_CREDENTIAL, ServiceWorld
from tests.support.flows.tenants import CredentialWorld, PlaneWorld, UserWorld, VhostWorld
from tests.support.flows.world import FakeWorld


def service_with_credential(name):
    world = ServiceWorld(name)
    world.account_spec = ACCOUNT_WITH_CREDENTIAL
    return world


def service_without_catalog(name):
    return ServiceWorld(name, "account")


@pytest.mark.parametrize(
    ("make_world", "later_steps"),
    [
        (FakeWorld, []),
        (UserWorld, ["deliver_password"]),
        (CredentialWorld, ["deliver_credential"]),
        (VhostWorld, ["deliver_vhost"]),
        (DatabaseWorld, ["deliver_database"]),
        (PlaneWorld, ["probe_plane"]),
        (service_without_catalog, ["publish_account"]),
        (service_with_credential, ["provision_account_credential", "publish_account"]),
    ],
)
async def test_only_later_steps_and_the_status_write_have_priority(serve, make_world, later_steps):
    world = make_world(f"priority-{make_world.__name__.lower().replace('_', '-')}")
    world.order(finalized=False)
    async with serve(world) as flow:
        for reconciliations in (1, 2):
            await flow.send_signal()
            await flow.idle(reconciliations)
        scheduled = [event.activity_task_scheduled_event_attributes for event in await flow.events()]
    preferred = [each.activity_type.name for each in scheduled if each.priority.priority_key == FINISHING]
    assert preferred == [*later_steps, "report", *later_steps]


async def test_steps_have_the_key_of_their_namespace_and_other_activities_inherit_that_of_the_run(serve):
    world = FakeWorld("fairness-keys")
    world.order(finalized=False)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        scheduled = [event.activity_task_scheduled_event_attributes for event in await flow.events()]
    keys = {each.activity_type.name: each.priority.fairness_key for each in scheduled if each.activity_type.name}
    assert (keys.pop("admit"), keys.pop("report"), set(keys.values())) == ("", "", {world.ref.namespace})
