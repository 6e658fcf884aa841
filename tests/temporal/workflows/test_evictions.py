"""When the workflow of a database runs `evict_pods`, over a day of skipped time."""

from datetime import UTC, datetime, timedelta
from typing import override

from activities.api.orders.verdict import Outcome
from activities.api.steps.payloads import StepInput
from activities.api.text.times import rfc3339
from activities.workloads import replacements
from activities.workloads.replacements import EvictionResult, Progress
from tests.support.flows.databases import DatabaseWorld, FakeDatabase, delivered
from tests.support.waiting import until


class RefreshedWorld(DatabaseWorld):
    steps = (*DatabaseWorld.steps, "evict_pods")
    refreshed_at: datetime

    @override
    def kind(self):
        return RefreshedDatabase(self)


class RefreshedDatabase(FakeDatabase):
    @override
    async def deliver_database(self, inputs: StepInput) -> Outcome:
        fields = {"secretName": "x-credentials", "credentialsRefreshedAt": rfc3339(self._world.refreshed_at)}
        return Outcome(verdicts=(delivered(),), fields=fields)

    async def evict_pods(self, inputs: StepInput) -> EvictionResult:
        progress = Progress.read(inputs.order.status)
        return EvictionResult(
            progress=progress.finished(), verdict=progress.verdict(replacements.CURRENT, "None uses {}.")
        )


async def test_pods_are_checked_once_and_without_a_signal_twelve_hours_after_the_daily_refresh(serve):
    world, now = RefreshedWorld("daily"), datetime.now(UTC).replace(microsecond=0)
    world.refreshed_at = now - timedelta(hours=23)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        assert world.count("evict_pods") == 1

        await flow.pass_time(hours=1)
        world.refreshed_at = now + timedelta(hours=1)
        await flow.send_signal()
        await flow.idle(2)
        await flow.pass_time(hours=11, minutes=50)
        assert world.count("evict_pods") == 1

        await flow.pass_time(minutes=20)
        await until(lambda: world.count("evict_pods") == 2)
        await flow.pass_time(hours=11)
        assert world.count("evict_pods") == 2
