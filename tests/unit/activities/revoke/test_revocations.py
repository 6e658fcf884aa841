"""`revoke` and revocations cover every order, and finish in unusual states."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from activities.api.children.removal import SWEPT_WITH
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT, KORC_ROLE, KORC_ROLE_ASSIGNMENT, LEASE
from activities.api.steps.payloads import ObservedOrder
from activities.engine.admission import RevokeRequestReader
from activities.engine.cluster_names import ClusterNames
from activities.engine.errors import StepObsolete
from activities.keystone.deletion.revocation import PROJECT_SUBSTITUTE
from activities.keystone.lookups.existence import temporary_child, with_import_spec
from activities.revoke import steps
from activities.revoke.steps import RevokeEnforcer, RevokePassRunner
from tests.support import clock
from tests.support.decisions.databases import plane
from tests.support.decisions.objects import ORDER, PLANE
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.steps.admission import NEW, Registered, revoke_request
from tests.support.stories.first_order import provisioned
from tests.support.stories.services import Services
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, story_test
from tests.support.tenants import prefix
from tests.support.world import run


@story_test
async def test_revoke_records_a_complete_order_that_is_paused_after_the_first_pass(story: Tenants) -> None:
    await story.is_revoked()
    await story.pause("one")
    await story.revocations.turn()
    assert len((await story.revocations.recorded()).intact) == len(story.refs("one"))


@clock.virtual
async def test_revoke_on_the_management_cluster_records_a_paused_service() -> None:
    async with provisioned(Services) as story:
        await story.pause("one")
        await story.is_revoked()
        assert (await story.revocations.recorded()).intact


@story_test
async def test_revoke_reports_the_revoked_application_credential(story: Tenants) -> None:
    await story.is_revoked()
    await story.turns(15)
    assert "one-credential" in (await story.revocations.recorded()).report.text


@story_test
async def test_revocation_before_a_new_grant_searches_on_its_own_import_of_the_project(story: Tenants) -> None:
    ref = story.part("one", "role")
    (role,) = (await story.admin.list(KORC_ROLE, story.plane))["items"]
    await story.admin.delete(KORC_ROLE, story.plane, role["metadata"]["name"], role["metadata"]["uid"])
    await story.world.reconcile(ref)
    # The revocation has imported the project while the project's own K-ORC object was unusable.
    marks = REGISTRY[ref.kind].marks(ref, (await story.world.live(ref))["metadata"]["uid"])
    substitute = temporary_child(KORC_PROJECT, f"{prefix(ref)}assignment{PROJECT_SUBSTITUTE}", story.plane, marks)
    substitute["metadata"]["annotations"] = {SWEPT_WITH: KORC_ROLE_ASSIGNMENT.kind}
    project = {"id": story.keystone.id_of("Project", "one-project")}
    await story.admin.create(KORC_PROJECT, with_import_spec(substitute, role["spec"]["cloudCredentialsRef"], project))
    searched = set()
    for _ in range(20):
        await story.turns(1)
        children = (await story.admin.list(KORC_ROLE_ASSIGNMENT, story.plane))["items"]
        searched |= {each["spec"]["import"]["filter"]["projectRef"] for each in children if "import" in each["spec"]}
    assert substitute["metadata"]["name"] in searched
    assert ready(await story.world.live(ref))


@clock.virtual
async def test_revoke_spares_a_control_plane_and_the_same_namespace_on_another_cluster() -> None:
    clusters = Registered(new=FakeApiServer())
    await clusters.management.create(LEASE, revoke_request().lease())
    reader = RevokeRequestReader(clusters, REGISTRY, ClusterNames(clusters, REGISTRY))
    assert await reader.read(ORDER, ObservedOrder(), PLANE)
    assert not await reader.read(NEW, ObservedOrder(), PLANE)
    assert not await reader.read(ORDER.model_copy(update={"kind": CONTROL_PLANE.kind}), ObservedOrder(), PLANE)


@story_test
async def test_pass_of_revoke_that_was_undone_meanwhile_revokes_nothing(story: Tenants) -> None:
    read = await story.world.inputs(story.part("one", "user"))
    lease = await story.admin.create(LEASE, revoke_request(undo=True).lease())
    before = story.admin.version
    with pytest.raises(StepObsolete):
        await run(RevokePassRunner(story.world.steps).run, revoke_request(uid=lease["metadata"]["uid"]), [read.plane])
    assert story.admin.version == before


def test_revoke_prefers_the_plane_that_serves_the_kind() -> None:
    serving = plane()
    kind = SimpleNamespace(check_gates=lambda candidate: None if candidate is serving else "closed")
    assert steps._plane_for(kind, [PLANE, serving]) is serving


@clock.virtual
async def test_revoke_covers_every_registration_that_reaches_an_order() -> None:
    server = FakeApiServer()
    enforcer = RevokeEnforcer(Registered(old=server, new=server, other=FakeApiServer()), REGISTRY, Mock())
    assert (await enforcer._with_other_names(revoke_request("new"))).other_names == {"old"}
