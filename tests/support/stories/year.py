"""A year of skipped time for a story's orders, with seeded faults. No person touches an order.

Time jumps to the next date that an order has asked for, so an order that forgets its date is not served either.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime, timedelta

from tests.support.stories.story import Story, ready

_LONGEST_FAULT = timedelta(hours=6)
_LEAST_GAP = timedelta(days=2)
_POLL = timedelta(minutes=30)
"""Rarer than any poll of the product."""

Fault = Callable[[timedelta], Awaitable[None]]
"""Begins a fault that is to last this long. The story's `heals` ends it."""


class Year:
    """A subclass has the story's faults, and tries its logins."""

    def __init__(self, story: Story, seed: int) -> None:
        self.story = story
        self.random = random.Random(seed)
        self.logins: dict[str, set[str]] = {}
        self._most_objects = 0

    async def place(self) -> None:
        raise NotImplementedError

    def faults(self) -> Sequence[Fault]:
        raise NotImplementedError

    async def delivered(self) -> dict[str, tuple[str, bool]]:
        """By the order's name: its delivered login, and whether that works."""
        raise NotImplementedError

    def stored(self) -> int:
        """The number of logins and other resources outside Kubernetes."""
        raise NotImplementedError

    def dates(self) -> list[datetime]:
        return [
            verdict.until for verdicts in self.story.world.verdicts.values() for verdict in verdicts if verdict.until
        ]

    async def turn(self) -> None:
        await self.story.turns(1, 1)

    async def play(self, overlap: int) -> None:
        """`overlap` is the number of objects that older generations may add during a grace period."""
        await self.story.begins()
        await self.place()
        await self._settle()
        self._most_objects = self._objects() + overlap
        end = _now() + timedelta(days=365)
        while _now() < end:
            await self._pass_until(_now() + _LEAST_GAP + timedelta(days=self.random.uniform(0, 10)), healthy=True)
            length = _LONGEST_FAULT * self.random.choice([0.007, self.random.random(), 1])
            await self._approach_a_date(length)
            await self.random.choice(self.faults())(length)
            await self._pass_until(_now() + length, healthy=False)
            await self.story.heals()
            await self.story.turns(4, 20)  # the orders wake a failing controller within a minute
            await self._settle()
        await self._pass_until(_now() + _LEAST_GAP, healthy=True)
        orders = [await self.story.world.find(ref) for ref in self.story.all_refs()]
        assert all(ready(live) for live in orders if live)

    async def _approach_a_date(self, length: timedelta) -> None:
        """Most faults cover a rotation or the end of a grace period, because nothing else needs the systems."""
        for _ in range(self.random.choice([0, 1, 1, 2])):
            await self._pass_until(_now() + length, healthy=True)  # beyond the date of the round before
            await self._pass_until(min(self.dates()) - length / 2, healthy=True)

    async def _pass_until(self, end: datetime, *, healthy: bool) -> None:
        while (now := _now()) < end:
            dates = [end, *(date for date in self.dates() if date > now)]
            if any(verdict.requeue_after for verdicts in self.story.world.verdicts.values() for verdict in verdicts):
                dates.append(now + _POLL)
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
