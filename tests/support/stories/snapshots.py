"""Plays a story's beginning once per process, and gives each test a copy of the result.

Hundreds of tests begin with the same Ready tenant. A copy has the time, the state of the simulators, and the product's
caches. A beginning that leaves a task or a timer behind cannot be copied, so it is played for each test.
A story must be picklable after its beginning, so mocks and closures belong in the test.
"""

import asyncio
import inspect
import io
import pickle
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from types import FunctionType
from typing import Any

import pytest

from activities.api.kubernetes.kinds import Kind
from activities.engine.steps import Registry
from tests.support import clock
from tests.support.fakes.rules import V2_6, VERSIONS
from tests.support.stories.left_out import LeftOut
from tests.support.stories.story import Story

_SHARED_TYPES = (Kind, Registry, LeftOut, ThreadPoolExecutor)
"""Declarations, which may be compared by identity, and thread pools, which the virtual clock's loop never uses."""
_shared: dict[int, object] = {}


def begun_test(kind: type[Story], test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    """Turns an async test whose first parameter is the story into a test for pytest."""

    def wrapper(**parameters: Any) -> None:
        run_begun(kind, partial(test, **parameters))

    _, *others = inspect.signature(test).parameters.values()
    wrapper.__signature__ = inspect.Signature(others)
    return wrapper


def begun_test_on_each_korc(kind: type[Story], test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    """Like `begun_test`, but the test runs once for each version of K-ORC."""

    async def on_version(story: Story, korc: str, **parameters: Any) -> None:
        story.korc.version = korc
        await test(story, **parameters)

    korc = inspect.Parameter("korc", inspect.Parameter.POSITIONAL_OR_KEYWORD)
    on_version.__signature__ = inspect.Signature([*inspect.signature(test).parameters.values(), korc])
    return pytest.mark.parametrize("korc", VERSIONS)(begun_test(kind, on_version))


def run_begun(kind: type[Story], test: Callable[[Any], Awaitable[None]]) -> None:
    """Runs the test on the virtual clock, with its own story that has begun."""
    snapshot = _snapshot(kind)

    async def run() -> None:
        if snapshot:
            story, seconds = pickle.loads(snapshot)
            clock.block(seconds - time.monotonic())
        else:
            story = kind(V2_6)
            await story.begins()
        try:
            await test(story)
        finally:
            await story.close()

    clock.run(run())


@cache
def _snapshot(kind: type[Story]) -> bytes | None:
    async def take() -> bytes | None:
        story = kind(V2_6)
        try:
            await story.begins()
            if not asyncio.get_running_loop().is_idle():
                return None
            file = io.BytesIO()
            _Pickler(file).dump((story, time.monotonic()))
            return file.getvalue()
        finally:
            await story.close()

    return clock.run(take())


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, asyncio.AbstractEventLoop):
            return asyncio.get_running_loop, ()
        is_plain_lambda = isinstance(value, FunctionType) and value.__name__ == "<lambda>" and not value.__closure__
        is_local_class = isinstance(value, type) and "<locals>" in value.__qualname__
        if isinstance(value, _SHARED_TYPES) or is_plain_lambda or is_local_class:
            _shared[id(value)] = value
            return _find_shared, (id(value),)
        return NotImplemented


def _find_shared(key: int) -> object:
    return _shared[key]
