"""When each kind's pods are evicted. The statuses are those that the kinds' own steps report in a story."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.orders.conditions import false_condition_types
from activities.api.text.times import rfc3339
from activities.workloads import replacements
from activities.workloads.replacements import Progress, track
from tests.support.registry import REGISTRY
from tests.support.stories.database_access import rotate_now
from tests.support.stories.databases import Databases
from tests.support.stories.known import in_memory
from tests.support.stories.ready_vhost import served
from tests.support.stories.revoke_command import revoked, undone
from tests.support.stories.rotation import account, holder, rotate
from tests.support.stories.tenants import story_test
from tests.support.stories.vhosts import Vhosts
from tests.support.world import run

HALF_A_MINUTE, HOUR = timedelta(seconds=30), timedelta(hours=1)


def step_fields(status):
    return {name: value for name, value in status.items() if name not in ("conditions", "workloads")}


class Tracked:
    """Keeps an order's record as its workflow does, between the turns of a story."""

    def __init__(self, story, ref):
        self.story, self.ref, self.kind = story, ref, REGISTRY[ref.kind]
        self.before = None

    async def order(self):
        return (await run(self.story.world.orders.admit, self.ref)).order

    async def record(self, progress):
        await self.story.admin.patch(
            self.kind.resource, self.ref.namespace, self.ref.name, {"status": {"workloads": None}}, sub="status"
        )
        await self.story.admin.patch(
            self.kind.resource, self.ref.namespace, self.ref.name, {"status": progress.fields}, sub="status"
        )

    async def begin(self):
        """Records the current credential as one that all pods have."""
        await asyncio.sleep(600)
        progress = track(self.kind, await self.order(), {}, datetime.now(UTC))
        assert progress.evict_at is None, "a Ready order without a record has no pending check"
        await self.record(progress)
        self.before = await self.order()
        return self

    async def progress(self):
        order = await self.order()
        assert not false_condition_types(order.status, self.kind.credential_conditions)
        fields = step_fields(dict.fromkeys(self.before.status) | order.status)
        progress = track(self.kind, order.model_copy(update={"status": self.before.status}), fields, datetime.now(UTC))
        await self.record(progress)
        self.before = await self.order()
        return progress

    async def delay(self):
        progress = await self.progress()
        return progress.evict_at and progress.evict_at - progress.delivered_at


def about(delay):
    return pytest.approx(delay, abs=timedelta(minutes=3))


@pytest.mark.parametrize("kind", ["credential", "service"])
@story_test
async def test_application_credential_has_half_of_its_grace_period(story, kind):
    ref, _ = await holder(story, kind, gracePeriod="10h")
    tracked = await Tracked(story, ref).begin()
    assert await tracked.delay() is None
    await rotate(story, ref)
    await story.turns(12, 1)
    assert await tracked.delay() == about(5 * HOUR)
    await story.turns(1, 3600)
    assert await tracked.delay() == about(5 * HOUR)


@story_test
async def test_password_and_a_lifted_cut_leave_30_seconds(story):
    user, credential = [await Tracked(story, story.part("one", part)).begin() for part in ("user", "credential")]
    await rotate(story, user.ref, 1)
    await story.turns(8, 1)
    assert await user.delay() == HALF_A_MINUTE
    await revoked(story)
    await undone(story)
    await story.turns(8, 1)
    for tracked in (user, credential):
        progress = await tracked.progress()
        assert (progress.evict_at, progress.stale_before) == about_now(HALF_A_MINUTE)


def about_now(delay):
    now = datetime.now(UTC).replace(microsecond=0)
    return now + delay, now


@story_test
async def test_service_that_changes_its_credential_type_has_its_grace_period_both_ways(story):
    await story.order(story.service, account=account(gracePeriod="10h"))
    await story.turns(20, 1)
    tracked = await Tracked(story, story.service).begin()
    for type_ in ("ApplicationCredential", "Password"):
        await story.edit(story.service, account={"credentialType": type_})
        await story.turns(20, 1)
        assert await tracked.delay() == about(5 * HOUR)
        await tracked.record((await tracked.progress()).finished())
        await story.turns(1, 11 * 3600)
        await story.turns(20, 1)
        tracked.before = await tracked.order()
        assert await tracked.delay() is None


@in_memory(Vhosts)
async def test_vhost_has_its_grace_period(story):
    await served(story)
    await story.edit(story.one, rotation={"gracePeriod": "10h"})
    await story.turns(2, 1)
    tracked = await Tracked(story, story.one).begin()
    await story.is_rotated()
    await story.turns(8, 1)
    assert await tracked.delay() == about(5 * HOUR)


@in_memory(Databases)
async def test_database_has_half_a_day_unless_its_previous_credential_is_revoked(story):
    await story.is_placed("one")
    await story.turns(8)
    tracked = await Tracked(story, story.ref("one")).begin()
    await story.is_refreshed("one")
    await story.turns(4)
    assert await tracked.delay() == about(12 * HOUR)
    await rotate_now(story, "one")
    assert await tracked.delay() == HALF_A_MINUTE


@in_memory(Databases)
async def test_database_credential_is_replaced_before_an_older_one_expires(story):
    await story.is_placed("one")
    await story.turns(8)
    tracked = await Tracked(story, story.ref("one")).begin()
    # The refresh comes 44 hours after the previous credential was issued, and another follows an hour later.
    late = rfc3339(datetime.now(UTC) - 44 * HOUR)
    await tracked.record((await tracked.progress()).changed(credential=late))
    await story.admin.patch(story.kind, story.tenant, "one", {"status": {"credentialsRefreshedAt": late}}, sub="status")
    tracked.before = await tracked.order()
    for expected in (2 * HOUR, HOUR):
        await story.is_refreshed("one")
        await story.turns(4)
        assert await tracked.delay() == about(expected)
        await asyncio.sleep(3600)


async def first_record(story, ref, **changes):
    """The record of an order whose status is empty until its steps have delivered the credential."""
    order = await Tracked(story, ref).order()
    new = order.model_copy(update={"status": {}, **changes})
    return new, track(REGISTRY[ref.kind], new, step_fields(order.status), datetime.now(UTC))


@pytest.mark.parametrize("part", ["user", "credential"])
@story_test
async def test_first_credential_is_checked_at_once_for_containers_older_than_the_order(story, part):
    order, progress = await first_record(story, story.part("one", part))
    assert (progress.stale_before, progress.is_due(datetime.now(UTC))) == (order.created, True)
    assert progress.evict_at == about_now(HALF_A_MINUTE)[0]


@in_memory(Databases)
async def test_first_database_credential_is_checked_for_containers_older_than_the_order(story):
    await story.is_placed("one")
    await story.turns(8, 60)
    order, progress = await first_record(story, story.ref("one"))
    assert (progress.stale_before, progress.evict_at) == (order.created, about_now(HALF_A_MINUTE)[0])


@story_test
async def test_restored_order_leaves_pods_that_started_after_its_credential_was_issued(story):
    ref = story.part("one", "user")
    await rotate(story, ref, 1)
    await story.turns(8, 1)
    await asyncio.sleep(3600)
    _, progress = await first_record(story, ref, created=datetime.now(UTC))
    assert rfc3339(progress.stale_before) == (await story.world.live(ref))["status"]["lastPasswordRotation"]


@pytest.mark.parametrize(
    ("reason", "age", "delay"),
    [
        (None, 0, 12 * HOUR),
        (replacements.CURRENT, 720, 12 * HOUR),
        (replacements.NOT_EVICTED, 720, 12 * HOUR),
        (replacements.EVICTING, 0, timedelta()),
        (replacements.CURRENT, 0, None),
    ],
)
@story_test
async def test_upgrade_continues_only_a_check_that_was_pending(story, reason, age, delay):
    """0.10.0 has reported this reason for a credential that was issued `age` hours before the current one."""
    ref = story.part("one", "credential")
    await rotate(story, ref)
    await story.turns(12, 1)
    order, now = await Tracked(story, ref).order(), datetime.now(UTC)
    issued = datetime.fromisoformat(order.status["lastRotation"])
    message = f"No running pod uses a credential from before {rfc3339(issued - age * HOUR)}."
    status = str(reason == replacements.CURRENT)
    stored = {"type": "WorkloadsCurrent", "status": status, "reason": reason, "message": message}
    order.status["conditions"] += [{**stored, "lastTransitionTime": rfc3339(now)}] if reason else []
    progress = track(REGISTRY[ref.kind], order, {}, now)
    assert (progress.evict_at and progress.evict_at - now) == (None if delay is None else about(delay))
    assert issued <= progress.stale_before < issued + HALF_A_MINUTE

    # After a rollback, 0.10.0 leaves the record of an earlier credential in the status.
    order.status.update(Progress(credential="older", delivered_at=now - HOUR, stale_before=now - HOUR).fields)
    assert track(REGISTRY[ref.kind], order, {}, now) == progress
