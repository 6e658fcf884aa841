"""What the doctor and `after-restore` find out about the operators that run in a cluster."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest

from activities.api.kubernetes.kinds import LEASE
from tests.support.stories.databases import Databases
from tests.support.stories.known import in_memory
from worker.cli.cluster import reads
from worker.cli.doctor import doctor, installation, versions
from worker.cli.output.errors import CommandError
from worker.cli.restore import restore
from worker.runtime.installation import EXTERNAL, RUN, Installation

DEPLOYMENT = reads.KINDS[0]
story_test = in_memory(Databases)


async def deploy_korc(story, replicas=1, **container):
    container = {"image": "mirror.example/orc/openstack-resource-controller:v3.0.0", **container}
    spec = {"replicas": replicas, "template": {"spec": {"containers": [container]}}}
    await story.admin.create(DEPLOYMENT, {"metadata": {"namespace": "orc", "name": "manager"}, "spec": spec})


async def after_restore(story, *, dry_run=False):
    settings = SimpleNamespace(operator_namespace="c5c3-system")
    reach = SimpleNamespace(clusters=mock.AsyncMock(return_value=story.world.clusters), settings=settings)
    return await restore.run(reach, dry_run=dry_run, keep_passwords=False, os_cloud=None, output="json")


@pytest.mark.parametrize(
    ("container", "warns"),
    [
        ({"args": ["--leader-elect"]}, False),
        ({"args": ["--default-resync-period=10h"]}, True),
        ({"args": ["-default-resync-period", "0.5h"]}, True),
        ({"command": ["sh", "-c", "/manager --default-resync-period='$(PERIOD)'"]}, True),
        ({"args": ["--default-resync-period=1h", "--default-resync-period=0h0m0s"]}, False),
        ({"args": ["--default-resync-period", "0"]}, False),
        ({"args": ["--default-resync-period=1h"], "image": "another-operator"}, False),
    ],
)
@story_test
async def test_doctor_warns_of_korcs_drift_detection(story, container, warns):
    await deploy_korc(story, **container)
    assert (
        any("restores revoked access" in check.text for check in await versions.check_workloads(story.admin)) == warns
    )


@pytest.mark.parametrize(
    ("temporal", "deployment", "args", "names_it"),
    [
        (EXTERNAL, "c5c3-orders", ["run"], True),
        (EXTERNAL, "c5c3-orders", ["run", "--take-over"], False),
        (EXTERNAL, "c5c3-orders-worker", ["worker"], False),
        (RUN, "c5c3-orders", ["run"], False),
    ],
)
@story_test
async def test_doctor_names_take_over_after_a_rollback_to_the_single_pod(story, temporal, deployment, args, names_it):
    installed = Installation(temporal, "temporal.example:7233")
    lease = {"metadata": {"namespace": "c5c3-system", "name": "c5c3-orders-watcher"}, "spec": {"holderIdentity": ""}}
    await story.admin.create(LEASE, installed.named_in(lease))
    spec = {"template": {"spec": {"containers": [{"args": args}]}}}
    await story.admin.create(DEPLOYMENT, {"metadata": {"namespace": "c5c3-system", "name": deployment}, "spec": spec})
    settings = SimpleNamespace(operator_namespace="c5c3-system")
    clients = SimpleNamespace(clusters=mock.AsyncMock(return_value=story.world.clusters), settings=settings)

    (watcher,) = await installation._check_watcher(story.admin, "c5c3-system")
    skipped = await doctor._skip_temporal(clients, installed)

    assert ("standalone.takeOver=true" in watcher.remedy) == names_it
    assert ("deployment/c5c3-orders-worker" in skipped.text) != names_it


@pytest.mark.parametrize(("replicas", "pods"), [(1, 0), (0, 1)])
@story_test
async def test_after_restore_refuses_while_korc_has_replicas(story, replicas, pods):
    await deploy_korc(story, replicas)
    await story.admin.patch(DEPLOYMENT, "orc", "manager", {"status": {"replicas": pods}}, sub="status")
    with pytest.raises(CommandError, match="K-ORC is running: Deployment orc/manager"):
        await after_restore(story)
    assert await after_restore(story, dry_run=True) == 0


@story_test
async def test_after_restore_refuses_beside_an_installation_in_another_namespace(story):
    meta = {"namespace": "elsewhere", "name": "c5c3-orders-watcher"}
    await story.admin.create(LEASE, {"metadata": meta, "spec": {"holderIdentity": "pod"}})
    running = asyncio.create_task(after_restore(story))
    await asyncio.sleep(2)
    await story.admin.patch(LEASE, *meta.values(), {"spec": {"renewTime": "later"}})
    with pytest.raises(CommandError, match="is renewing the Lease elsewhere/"):
        await running


@story_test
async def test_after_restore_deletes_the_checkpoint_of_a_cluster_that_has_only_databases(story):
    await deploy_korc(story, replicas=0)
    meta = {"namespace": "elsewhere", "name": "c5c3-orders-watcher-checkpoint"}
    await story.admin.create(LEASE, {"metadata": meta})
    for dry_run in (True, False):
        assert await after_restore(story, dry_run=dry_run) == 0
        assert bool(await story.admin.get(LEASE, *meta.values())) == dry_run
