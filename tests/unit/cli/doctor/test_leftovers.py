"""The doctor's finding for an order that is gone and has left its children behind."""

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import LEASE, SECRET
from activities.api.orders.identity import OrderRef
from activities.kinds.keystoneservice.manifests import labels, prefix
from tests.support.registry import REGISTRY
from tests.support.stories.tenants import story_test
from worker.cli.doctor import leftovers


@story_test
async def test_each_missing_order_has_one_finding_that_says_what_its_deletion_destroys(story):
    project, user = story.part("one", "project"), story.part("one", "user")
    for ref in (project, user):
        await story.strip(ref)
    checks = await leftovers.check_orphaned_children(story.world.clusters, REGISTRY)
    findings = {check.text.split()[0]: check for check in checks}
    assert (len(checks), findings.keys()) == (2, {project.workflow_id, user.workflow_id})
    assert all(f"{kind} openstack/" in findings[user.workflow_id].text for kind in ("User", "Secret", "Lease"))
    assert "That deletes the user" in findings[user.workflow_id].remedy
    assert "unless the order has deletionPolicy: Retain" in findings[project.workflow_id].remedy
    for check in checks:
        assert check.remedy.endswith("c5c3-orders revoke team-a")
        assert "kubectl" not in check.remedy


@story_test
async def test_order_of_an_unregistered_cluster_is_revoked_with_that_clusters_name(story):
    lost = OrderRef.parse("KeystoneUser:team-a/owner@edge-9")
    meta = {"name": "claim", "namespace": story.plane, "labels": ownership_labels(lost)}
    await story.admin.create(LEASE, {"metadata": meta, "spec": {"holderIdentity": lost.workflow_id}})
    (check,) = await leftovers.check_orphaned_children(story.world.clusters, REGISTRY)
    assert "Retire a cluster" in check.remedy
    assert check.remedy.endswith("c5c3-orders revoke team-a@edge-9")


@story_test
async def test_replicated_secrets_of_a_deleted_service_are_not_its_children(story):
    async def findings_with(name):
        meta = {"name": name, "namespace": story.plane, "labels": labels(story.service)}
        await story.admin.create(SECRET, {"metadata": meta})
        return (await leftovers.search(story.world.clusters, REGISTRY)).findings

    for copy in ("billing-credentials", "renamed", f"{prefix(story.service)}source"):
        assert not await findings_with(copy)
    assert await findings_with(f"{prefix(story.service)}password-v1")


def test_every_kind_with_a_teardown_says_what_it_deletes():
    assert [kind.name for kind in REGISTRY if kind.removal and kind.removal.deletes == "its resources"] == []
