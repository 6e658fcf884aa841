"""`revoke`, `audit` and `doctor` while the API server fails to list one kind of children."""

from contextlib import contextmanager
from unittest import mock

import pytest

from activities.api.kubernetes import kinds
from activities.api.planes.openbao import ENGINE
from activities.api.revoke.request import RevokePhase
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from activities.keystone.children.adoption import INTERIM
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.stories.audited import AuditedTenant
from tests.support.stories.known import in_memory
from worker.cli.audit.inventory import _RESOURCES, Problem
from worker.cli.doctor import installation, leftovers
from worker.cli.doctor.check import CheckState
from worker.cli.doctor.installation import check_crds
from worker.cli.output.errors import CommandError
from worker.cli.revoke.plan import plan_revocation

story_test = in_memory(AuditedTenant)


@contextmanager
def unlistable(kind):
    async def pages(self, listed, *arguments, **options):
        if listed == kind:
            raise ClusterError(f"reading {kind.kind}", 500, "InternalError", "conversion webhook failed")
        async for page in Cluster.pages(self, listed, *arguments, **options):
            yield page

    with mock.patch.object(FakeApiServer, "pages", pages):
        yield


@pytest.mark.parametrize("kind", [kinds.BROKER_USER, kinds.BROKER_VHOST], ids=str)
@story_test
async def test_revoke_ends_all_other_access_and_is_finished_only_once_the_kind_is_back(story, kind):
    with unlistable(kind):
        await story.is_revoked()
        await story.turns(15)
        report = (await story.revocations.recorded()).report
    assert report.phase is RevokePhase.TAKING
    pending = [access for access in report.accesses if not access.done]
    assert f"its {kind.kind} objects" in {access.what for access in pending}
    assert all(f"reading {kind.kind}: 500" in access.message for access in pending)
    assert not story.keystone.rows[story.keystone.id_of("User", "one-user")].fields["enabled"]
    await story.turns(3)
    assert (await story.revocations.recorded()).phase is RevokePhase.TAKEN


@pytest.mark.parametrize("kind", [kinds.BROKER_VHOST, kinds.KORC_PROJECT], ids=str)
@story_test
async def test_plan_of_revoke_has_the_other_orders_and_names_the_kind(story, kind):
    with unlistable(kind):
        (plan,) = await plan_revocation(
            story.world.clusters, REGISTRY, story.tenant, "", "", undo=False, disable_projects=True
        )
    assert (list(plan.unlisted), story.part("one", "user") in plan.orders) == ([kind], True)


@story_test
async def test_revoke_still_rejects_a_mistyped_namespace(story):
    with unlistable(kinds.BROKER_VHOST), pytest.raises(CommandError, match=r"nothing was changed.*be listed: Vhost"):
        await plan_revocation(story.world.clusters, REGISTRY, "typo", "", "", undo=False, disable_projects=False)


@story_test
async def test_audit_reports_the_rest_and_nothing_false(story):
    catalog = {"endpoints": [{"interface": "public", "url": "https://volumes.example.org"}]}
    await story.admin.patch(
        kinds.KEYSTONE_SERVICE, story.service.namespace, story.service.name, {"spec": {"catalog": catalog}}
    )
    await story.turns(20, 1)
    story.keystone.rows[story.keystone.id_of("Project", "billing")].fields["enabled"] = False
    story.keystone.rows[story.keystone.id_of("User", "one-user")].fields["name"] = f"{INTERIM}user"
    usual = {finding.problem: finding for finding in (await story.audit()).findings}
    assert usual.keys() == {Problem.DISABLED, Problem.RENAMED}
    hidden = {kinds.KORC_PROJECT: Problem.DISABLED, kinds.KORC_USER: Problem.RENAMED}
    for kind in (*_RESOURCES, kinds.BROKER_PERMISSION, kinds.SECRET_STORE):
        with unlistable(kind):
            report = await story.audit()
        found = {finding for finding in report.findings if finding.problem is not Problem.NOT_CHECKED}
        assert found == {finding for problem, finding in usual.items() if problem != hidden.get(kind)}, kind
        assert Problem.NO_ORDER not in {note.problem for note in report.notes}, kind
        assert (report.complete, any(kind.kind in error for error in report.errors)) == (False, True), kind


@story_test
async def test_audit_takes_no_database_role_for_a_leftover_without_the_generators(story):
    listed = story._listed_in_openbao
    roles = {"data": {"keys": [f"order.{story.plane}.db-1a2b3c4d-database"]}}
    story._listed_in_openbao = lambda path: roles if path == f"{ENGINE}/roles" else listed(path)
    assert await story.problems() == [(Problem.LEFT_OVER, "")]
    with unlistable(kinds.VAULT_DYNAMIC_SECRET):
        assert [finding.problem for finding in (await story.audit()).findings] == [Problem.NOT_CHECKED]


@story_test
async def test_doctor_names_the_kind_and_checks_the_others(story):
    # The fake API server has no OpenAPI schemas.
    with unlistable(kinds.BROKER_PERMISSION), mock.patch.object(installation, "outdated_crd_warnings", return_value=[]):
        checks = await check_crds("management", story.admin, REGISTRY.child_kinds, "c5c3-system")
        (incomplete,) = await leftovers.check_orphaned_children(story.world.clusters, REGISTRY)
    (failure,) = (check for check in checks if check.state is CheckState.FAIL)
    assert "kubectl get crd permissions.rabbitmq.com" in failure.remedy
    assert "Permission objects (permissions.rabbitmq.com) cannot be listed" in incomplete.text
