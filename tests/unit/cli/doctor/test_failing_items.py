"""An error for one item is a result of its own, and the doctor still checks the other items."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from temporalio.service import RPCError, RPCStatusCode

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.clients.errors import ClusterError
from tests.support.registry import REGISTRY
from tests.support.stories.tenants import story_test
from worker.cli.cluster.orders import Order, OrderList
from worker.cli.doctor import leftovers, planes
from worker.cli.doctor.check import CheckState
from worker.cli.doctor.temporal import check_order_workflows
from worker.cli.revoke.plan import plan_revocation


def fail_requests(story, applies):
    request = story.admin._request

    async def failing(method, kind, namespace, name=None, **options):
        if applies(kind, namespace, name):
            raise ClusterError(f"reading {kind.plural}", 500, "InternalError", "")
        return await request(method, kind, namespace, name, **options)

    story.admin._request = failing


async def add_plane(story, **spec):
    await story.admin.create(CONTROL_PLANE, {"metadata": {"namespace": "other", "name": "broken"}, "spec": spec})


@story_test
async def test_invalid_control_plane_is_named_with_its_field_and_the_others_are_checked(story):
    before = await planes.checks(story.world.clusters, [])
    await add_plane(story, secretStoreRef="openbao")
    invalid, *others = await planes.checks(story.world.clusters, [])
    assert (invalid.state, others) == (CheckState.FAIL, before)
    assert "other/broken is invalid: secretStoreRef" in invalid.text.replace("spec.", "")
    assert await planes.check_served_planes(story.admin, None, datetime.now(UTC)) == []
    (orphans,) = await leftovers.check_orphaned_children(story.world.clusters, REGISTRY)
    assert orphans.state is CheckState.OK


@story_test
async def test_revoke_does_not_stop_at_an_invalid_control_plane(story):
    await add_plane(story, secretStoreRef="openbao")
    arguments = (story.world.clusters, REGISTRY, story.tenant, "")
    (plan,) = await plan_revocation(*arguments, "", undo=False, disable_projects=False)
    assert plan.orders


@story_test
async def test_unreadable_secret_store_of_one_control_plane_hides_no_other(story):
    await add_plane(story)
    fail_requests(story, lambda _, namespace, __: namespace == "other")
    checks = await planes.checks(story.world.clusters, [])
    assert any(check.text.startswith("other/broken: reading secretstores") for check in checks)
    assert any(check.text.startswith(f"{story.plane}/cp: SecretStore") for check in checks)


@story_test
async def test_order_that_cannot_be_read_is_neither_orphaned_nor_fine_and_hides_no_orphan(story):
    project, user = story.part("one", "project"), story.part("one", "user")
    for ref in (project, user):
        await story.strip(ref)
    fail_requests(story, lambda kind, _, name: (kind.kind, name) == (user.kind, user.name))
    orphan, unread = await leftovers.check_orphaned_children(story.world.clusters, REGISTRY)
    assert orphan.text.startswith(f"{project.workflow_id} no longer exists")
    assert (unread.state, user.workflow_id in unread.text) == (CheckState.WARN, True)


class Temporal:
    """Has no workflows, and fails with `status` to describe the one named `broken`."""

    namespace = "default"
    service_client = SimpleNamespace(config=SimpleNamespace(target_host="temporal:7233"))

    def __init__(self, status):
        self.status = status

    async def list_workflows(self, query):
        for run in ():
            yield run

    def get_workflow_handle(self, workflow_id):
        async def describe():
            raise RPCError("failed", self.status if workflow_id.endswith("broken") else RPCStatusCode.NOT_FOUND, b"")

        return SimpleNamespace(describe=describe)


async def test_workflow_that_cannot_be_described_hides_no_other_unless_temporal_is_down():
    place = {"kind": "KeystoneProject", "cluster": "management", "namespace": "team-a", "control_plane": "a/b"}
    state = {"ready": True, "reason": "", "message": "", "created": datetime.now(UTC) - timedelta(days=1)}
    listed = OrderList(orders=[Order(name=name, **place, **state) for name in ("broken", "other")])
    broken, other = await check_order_workflows(Temporal(RPCStatusCode.INTERNAL), "queue", listed)
    assert "team-a/broken was not checked" in broken.text
    assert "team-a/other has no running workflow" in other.text
    with pytest.raises(RPCError):
        await check_order_workflows(Temporal(RPCStatusCode.UNAVAILABLE), "queue", listed)
