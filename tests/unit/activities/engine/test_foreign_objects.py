"""A step reads an object before it writes under that name, so that a foreign object stays unchanged."""

import asyncio
from dataclasses import replace
from unittest import mock
from unittest.mock import Mock

import pytest

from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_ROLE, KORC_USER, LEASE, SECRET, Kind
from activities.api.orders.identity import OrderRef
from activities.api.steps.decision import Body, ObjectKey, Write, WriteOperation, reference, reference_to
from activities.clients.errors import ClusterError, NotServed
from activities.delivery.steps import secrets
from activities.engine import claims
from activities.keystone.logins.restriction import IMPORT, fingerprint
from activities.kinds.keystoneproject.teardown import remove_project
from activities.kinds.keystoneservice.steps.context import ACCOUNT
from tests.support import clock
from tests.support.decisions.objects import foreign, secret, seen
from tests.support.steps.contexts import context, put, with_order
from tests.support.steps.writes import PROJECT, perform, service_context
from tests.support.stories.first_order import provisioned
from tests.support.stories.groups import Groups
from tests.support.stories.story import Story
from tests.support.stories.tenants import Tenants, story_test
from tests.support.tenants import prefix


async def assert_left_alone(story: Story, ref: OrderRef, kind: Kind, suffix: str, name: str = "") -> None:
    """Creates a foreign object with the name of the order's next child, which must then block the order.

    It imports the same `name` as that child, so the API server would accept an apply without a conflict.
    """
    body = reference(kind, story.plane, prefix(ref) + suffix)
    if kind != SECRET:
        cloud = {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
        body["spec"] = {
            "cloudCredentialsRef": cloud,
            "managementPolicy": "unmanaged",
            "import": {"filter": {"name": name}},
        }
    await story.admin.create(kind, body)
    await story.turns(10)
    after = await story.admin.get(*ObjectKey.of(body))
    assert after is not None
    assert (after.get("spec"), after.get("data"), after["metadata"].get("labels")) == (body.get("spec"), None, None)
    assert body["metadata"]["name"] in str(await story.world.conditions(ref))


@pytest.mark.parametrize(
    ("kind", "suffix", "account"),
    [
        (KORC_PROJECT, "project-probe", {"project": {"name": "billing", "create": True}}),
        (KORC_DOMAIN, "domain", {"project": {"name": "billing"}, "domainName": "billing"}),
    ],
)
@story_test
async def test_account_leaves_a_foreign_import_alone(story: Tenants, kind: Kind, suffix: str, account: Body) -> None:
    await story.order(story.service, account=account)
    await assert_left_alone(story, story.service, kind, suffix, "billing")


@story_test
async def test_existing_project_leaves_a_foreign_domain_alone(story: Tenants) -> None:
    ref = story.part("two", "project")
    allowed = {
        "namespace": story.tenant,
        "allowedProjects": [{"name": "atlas", "domainName": "people", "id": "1" * 32}],
    }
    await story.edit_plane(namespaceAssignments=[allowed])
    await story.order(ref, existing=True, projectName="atlas", domainName="people")
    await assert_left_alone(story, ref, KORC_DOMAIN, "domain", "people")


@story_test
async def test_rotation_leaves_a_foreign_password_alone(story: Tenants) -> None:
    await story.is_rotated("user")
    await assert_left_alone(story, story.part("one", "user"), SECRET, "password-v2")


@pytest.mark.parametrize("is_read_only", [False, True])
@clock.virtual
async def test_only_the_first_provisioning_assumes_that_a_child_is_missing(is_read_only: bool) -> None:
    ctx = replace(context(), guard=None) if is_read_only else context(status={"conditions": [{"type": "Ready"}]})
    await put(ctx, PROJECT, labels={})
    async with await ctx.projection() as projection:
        await projection.expect_missing(PROJECT)
        assert projection.observed.get(PROJECT)


def claim(name: str, **body: str) -> Write:
    return Write(
        operation=WriteOperation.CLAIM, kind=LEASE, namespace="openstack", name=name, body={"metadata": {}, **body}
    )


@clock.virtual
async def test_read_only_check_finds_another_orders_claim_on_all_spellings() -> None:
    ctx = replace(context(), guard=None)
    await claims.claim(ctx.management, "openstack", "folded", "another", {})
    async with await ctx.projection() as projection:
        await projection.drive(lambda _seen: RemovalDecision(writes=(claim("exact", folded="folded"),)))
        assert projection.observed.claims == {"exact": "another"}


@clock.virtual
async def test_second_name_is_not_claimed_if_the_first_claim_fails() -> None:
    ctx = context()
    failure = ClusterError("creating", 503, "ServiceUnavailable", "")
    with mock.patch.object(ctx.management, "create", side_effect=failure) as create, pytest.raises(ClusterError):
        await perform(ctx, claim("first"), claim("second"))
    create.assert_awaited_once()


@clock.virtual
async def test_missing_crd_proves_that_a_project_is_gone_only_without_the_plane() -> None:
    with_plane, without_plane = context(), context(over=None)
    for ctx in (with_plane, without_plane):
        ctx.management.lacks.add(KORC_PROJECT)
    with pytest.raises(NotServed):
        await remove_project(with_plane)
    assert not (await remove_project(without_plane)).remaining


@clock.virtual
async def test_role_of_a_group_leaves_a_foreign_domain_alone() -> None:
    async with provisioned(Groups) as story:
        await story.second_is_placed("the name that the group may get")
        await assert_left_alone(story, story.ref("two"), KORC_DOMAIN, "domain", "corp")


@story_test
async def test_restricted_credential_leaves_a_foreign_role_alone(story: Tenants) -> None:
    await story.credential_is_restricted("member")
    suffix = f"{IMPORT}role-v2-{fingerprint(b'member')[:12]}"
    await assert_left_alone(story, story.part("one", "credential"), KORC_ROLE, suffix, "member")


@story_test
async def test_scheduled_rotation_leaves_a_foreign_password_alone(story: Tenants) -> None:
    user = story.part("one", "user")
    await story.edit(user, rotation={"interval": "24h"})
    await asyncio.sleep(2 * 86400)
    await assert_left_alone(story, user, SECRET, "password-v2")


@clock.virtual
async def test_foreign_probe_is_read_while_the_child_has_no_id() -> None:
    ctx = service_context()
    user, probe = (ctx.children.child(KORC_USER, suffix) for suffix in ("user", "user-probe"))
    ctx = with_order(ctx, status={"conditions": [{"type": "Ready"}]})
    await put(ctx, user)
    await put(ctx, probe, labels={})
    async with await ctx.projection() as projection:
        await ctx.read(projection, ACCOUNT, [(user, probe)])
        assert projection.observed.get(probe)


@clock.virtual
async def test_foreign_secret_is_not_checked_for_writability() -> None:
    own = secret("source").model_copy(update={"immutable": True})
    body = reference_to(own)
    ctx = context()
    assert "immutable" in await secrets.apply(Mock(), body, ctx.marks, seen(own))
    assert "is not owned by this order" in await secrets.apply(Mock(), body, ctx.marks, seen(foreign(own)))
