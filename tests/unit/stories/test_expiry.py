"""The reported expiry follows the delivered Secret, and a healthy order never needs a warning."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.api.kubernetes.kinds import SECRET
from activities.api.orders.identity import OrderRef
from activities.delivery.expiry import Expiry, expiry_of
from tests.support.registry import REGISTRY
from tests.support.stories.rotation import KINDS, account, generation, holder, logs_in, rotate
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, story_test

DAY = 86400


async def expiry(story: Tenants, ref: OrderRef) -> Expiry:
    live = await story.world.live(ref)
    found = expiry_of(REGISTRY[ref.kind], live["spec"], live["status"], is_deleted=False)
    assert found is not None
    return found


async def needs_warning(story: Tenants, ref: OrderRef) -> bool:
    return (await expiry(story, ref)).needs_warning(datetime.now(UTC))


def seal_openbao(story: Tenants, error: str = "sealed") -> None:
    story.backups.sealed = story.registered.eso.sealed = error


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("grace", ["90s", "0s"])
@story_test
async def test_healthy_order_on_a_short_schedule_never_needs_a_warning(story: Tenants, kind: str, grace: str) -> None:
    ref, _ = await holder(story, kind, interval="2m", gracePeriod=grace)
    for _ in range(90):
        await story.turns(1, 3)
        assert not await needs_warning(story, ref)
    assert await generation(story, ref) >= 3


@story_test
async def test_frozen_order_needs_a_warning_while_its_credential_still_works(story: Tenants) -> None:
    ref = story.part("one", "credential")
    await story.edit_plane(namespaceAssignments=[])
    await story.turns(2, 14 * DAY)
    assert not await needs_warning(story, ref)
    await story.turns(2, 1.1 * DAY)
    assert await needs_warning(story, ref)
    assert await logs_in(story, ref)
    await story.turns(1, DAY)
    assert not await logs_in(story, ref)


@story_test
async def test_credential_that_blocks_the_deletion_of_its_user_needs_a_warning(story: Tenants) -> None:
    ref = story.part("one", "credential")
    await story.delete_order(story.part("one", "user"))
    await story.turns(2, 15.1 * DAY)
    await story.turns(10, 1)
    assert await needs_warning(story, ref)
    assert await logs_in(story, ref)


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_expiry_follows_the_secret_while_the_successor_is_not_delivered(story: Tenants, kind: str) -> None:
    ref, _ = await holder(story, kind)
    first = await expiry(story, ref)
    await story.turns(1, DAY)
    seal_openbao(story)
    await rotate(story, ref)
    await story.turns(20, 1)
    assert await generation(story, ref) == 2
    assert (await expiry(story, ref)).at == first.at

    seal_openbao(story, "")
    for _ in range(20):
        await story.turns(1, 20)
        if ready(await story.world.live(ref)):
            break
    assert (await expiry(story, ref)).at > first.at, "the status that reports the delivery has the new expiry"


@story_test
async def test_expired_credential_is_reported_until_its_successor_is_delivered(story: Tenants) -> None:
    ref = story.part("one", "credential")
    first = await expiry(story, ref)
    await story.edit(story.part("one", "user"), rotation={"interval": "0s"})  # a due password would come first
    await story.turns(2, 1)
    await story.admin.patch(SECRET, story.tenant, f"{ref.name}-credentials", {"immutable": True})
    await story.turns(1, 32 * DAY)
    await story.turns(40, 1)
    assert await generation(story, ref) == 2
    assert (await expiry(story, ref)).at == first.at


@story_test
async def test_undelivered_rotation_of_the_previous_release_gets_the_expiry_of_its_secret(story: Tenants) -> None:
    ref = story.part("one", "credential")
    first = await expiry(story, ref)
    seal_openbao(story)
    await rotate(story, ref)
    await story.turns(20, 1)
    without_field = {"status": {"deliveredCredentialExpiresAt": None}}
    await story.admin.patch(REGISTRY.resources[ref.kind], ref.namespace, ref.name, without_field, sub="status")
    await story.turns(2, 1)
    assert (await expiry(story, ref)).at == first.at


@story_test
async def test_service_that_returns_to_a_password_no_longer_reports_an_expiry(story: Tenants) -> None:
    ref, _ = await holder(story, "service")
    await story.edit(ref, account=account("Password"))
    await story.turns(20, 1)
    live = await story.world.live(ref)
    assert ready(live)
    assert expiry_of(REGISTRY[ref.kind], live["spec"], live["status"], is_deleted=False) is None


@story_test
async def test_user_reports_when_keystone_lets_its_password_expire(story: Tenants) -> None:
    story.keystone.password_life = timedelta(days=5)
    await story.order(ref := story.part("two", "user"))
    await story.turns(20, 1)
    user = story.keystone.rows[story.keystone.id_of("User", ref.name)]
    assert (await expiry(story, ref)).at == datetime.fromisoformat(user.fields["passwordExpiresAt"])
    for _ in range(12):
        await story.turns(1, DAY / 2)
        await story.turns(10, 1)
        assert not await needs_warning(story, ref)
