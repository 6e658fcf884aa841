"""A year of skipped time for a story's orders, with seeded faults. No person touches an order.

Time jumps to the next date that an order has asked for, so an order that forgets its date is not served either.
For the first five weeks those timers are lost, and only the watcher's signal for an overdue date wakes the
orders. Then OpenBao is down for three days.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime, timedelta

from tests.support.registry import REGISTRY
from tests.support.stories.story import Story, ready
from watcher.index.statistics import OrderStatistics

_LONGEST_FAULT = timedelta(hours=6)
_LEAST_GAP = timedelta(days=2)
_POLL = timedelta(minutes=30)
"""Rarer than any poll of the product."""
_OVERDUE = timedelta(seconds=20)
_OPENBAO_OUTAGE = timedelta(days=3)

Fault = Callable[[timedelta], Awaitable[None]]
"""Begins a fault that is to last this long. The story's `heals` ends it."""


class Year:
    """A subclass has the story's faults, and tries its logins.

    outlasting  the orders whose delivered login works throughout the long outage of OpenBao
    """

    outlasting: tuple[str, ...] = ()

    def __init__(self, story: Story, seed: int) -> None:
        self.story = story
        self.random = random.Random(seed)
        self.logins: dict[str, set[str]] = {}
        self._most_objects = 0
        self._loses_timers = False
        self._watcher = OrderStatistics(REGISTRY)
        self._signaled = set()

    async def place(self) -> None:
        raise NotImplementedError

    def faults(self) -> Sequence[Fault]:
        raise NotImplementedError

    async def openbao_stops(self) -> None:
        raise NotImplementedError

    async def delivered(self) -> dict[str, tuple[str, bool]]:
        """By the order's name: its delivered login, and whether that works."""
        raise NotImplementedError

    def stored(self) -> int:
        """The number of logins and other resources outside Kubernetes."""
        raise NotImplementedError

    def dates(self) -> list[datetime]:
        timers = [each.until for verdicts in self.story.world.verdicts.values() for each in verdicts if each.until]
        return [*timers, *(date for _, date in self._unsignaled())]

    async def turn(self) -> None:
        story = self.story
        for ref, date in self._unsignaled():
            if date <= _now():
                self._signaled.add((ref, date))
                story.signal(ref)
        await story.turns(1, 1)
        if not self._loses_timers:
            return
        for ref, verdicts in story.world.verdicts.items():
            story.world.verdicts[ref] = tuple(verdict.model_copy(update={"until": None}) for verdict in verdicts)
            self._watcher.put(ref, await story.world.live(ref))

    def _unsignaled(self):
        """The times at which the watcher will signal each order, while its timers are lost."""
        if not self._loses_timers:
            return set()
        dates = self._watcher.dates_before(float("inf"))
        return {(ref, datetime.fromtimestamp(date, UTC) + _OVERDUE) for ref, date in dates} - self._signaled

    async def play(self, overlap: int) -> None:
        """`overlap` is the number of objects that older generations may add during a grace period."""
        await self.story.begins()
        await self.place()
        await self._settle()
        self._most_objects = self._objects() + overlap
        end = _now() + timedelta(days=365)
        await self._lose_timers(timedelta(days=35))
        await self._outlast_openbao()
        while _now() < end:
            await self._pass_until(_now() + _LEAST_GAP + timedelta(days=self.random.uniform(0, 10)), healthy=True)
            length = _LONGEST_FAULT * self.random.choice([0.007, self.random.random(), 1])
            await self._approach_a_date(length)
            await self.random.choice(self.faults())(length)
            await self._pass_until(_now() + length, healthy=False)
            await self._heal()
        await self._pass_until(_now() + _LEAST_GAP, healthy=True)
        orders = [await self.story.world.find(ref) for ref in self.story.all_refs()]
        assert all(ready(live) for live in orders if live)

    async def _lose_timers(self, length: timedelta) -> None:
        """Covers a rotation and the end of its grace period."""
        self._loses_timers = True
        await self._settle()
        await self._pass_until(_now() + length, healthy=True)
        self._loses_timers = False
        for ref in self.story.all_refs():
            self.story.signal(ref)
        await self._settle()

    async def _outlast_openbao(self) -> None:
        """The outage begins an hour before a rotation, and exceeds the grace period."""
        await self._pass_until(await self.next_rotation() - timedelta(hours=1), healthy=True)
        await self.openbao_stops()
        end = _now() + _OPENBAO_OUTAGE
        while _now() < end:
            await self._pass_until(_now() + timedelta(hours=2), healthy=False, poll=timedelta(hours=2))
            delivered = await self.delivered()
            assert [name for name in self.outlasting if not delivered[name][1]] == []
        await self._heal()

    async def next_rotation(self) -> datetime:
        return min(self.dates())

    async def _heal(self) -> None:
        await self.story.heals()
        await self.story.turns(4, 20)  # the orders wake a failing controller within a minute
        await self._settle()

    async def _approach_a_date(self, length: timedelta) -> None:
        """Most faults cover a rotation or the end of a grace period, because nothing else needs the systems."""
        for _ in range(self.random.choice([0, 1, 1, 2])):
            await self._pass_until(_now() + length, healthy=True)  # beyond the date of the round before
            await self._pass_until(min(self.dates()) - length / 2, healthy=True)

    async def _pass_until(self, end: datetime, *, healthy: bool, poll: timedelta = _POLL) -> None:
        while (now := _now()) < end:
            dates = [end, *(date for date in self.dates() if date > now)]
            if any(verdict.requeue_after for verdicts in self.story.world.verdicts.values() for verdict in verdicts):
                dates.append(now + poll)
            await asyncio.sleep((min(dates) - now).total_seconds())
            if healthy:
                await self._check()  # before the orders act, so that an expiry in the meantime shows
            await self._settle()

    async def _settle(self) -> None:
        for _ in range(30):
            before = self.story.admin.version
            await self.turn()
            has_missed_date = any(date <= _now() for date in self.dates())
            if self.story.admin.version == before and not has_missed_date:
                return

    async def _check(self) -> None:
        for name, (login, works) in (await self.delivered()).items():
            assert works, f"the login of {name!r} is refused at {_now()}: {self.story.world.verdicts}"
            self.logins.setdefault(name, set()).add(login)
        assert self._objects() <= self._most_objects, f"children pile up: {sorted(self.story.admin.objects)}"

    def _objects(self) -> int:
        return len(self.story.admin.objects) + self.stored()


def _now() -> datetime:
    return datetime.now(UTC)
