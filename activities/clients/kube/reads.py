"""Reads lists in pages, and shares the reads of single objects."""

import asyncio
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine
from contextlib import AsyncExitStack, aclosing
from typing import Any

from activities.api.kubernetes.kinds import Kind
from activities.api.validation.order import OrderBody
from activities.clients.errors import ListTooLarge
from activities.clients.kube import bodies
from activities.clients.kube.bodies import MIB, Implausible

# -- lists -------------------------------------------------------------------------------------------------------------
# Reads a list in pages, with limits on the pages, the objects and the time of the whole list.
#
# Valid objects can make a page exceed the size limits. It is then requested again with fewer objects, down to one, and
# the pages grow again once they are small.

Page = dict[str, Any]

PAGE_OBJECTS = 500
MOST_OBJECTS = 1_000_000
MOST_PAGES = 20_000
MOST_SHORT_PAGES = 100
"""An API server fills every page but the last, although its API would allow shorter ones."""
MOST_SECONDS = 600.0
"""An API server lets a list expire after five to ten minutes."""

WHOLE_BYTES = 16 * MIB
"""Beyond this size, a collected list keeps no `managedFields`, and `LONG_LIST_OBJECT_BYTES` of each further object."""
LONG_LIST_OBJECT_BYTES = 64 * 1024
MOST_COLLECTED_BYTES = 256 * MIB

_SMALL_PAGE_BYTES = MIB
_LONGEST_TOKEN = 4096


async def pages(fetch: Callable[[int, str], Awaitable[Page]], size: int) -> AsyncGenerator[Page]:
    """Yields the pages of a list, beginning with `size` objects. Raises `Implausible` if the list does not end.

    fetch  takes the number of objects and the token of the previous page, and returns the next page
    """
    ends_at = time.monotonic() + MOST_SECONDS
    token = ""
    objects = short_pages = 0
    for _ in range(MOST_PAGES):
        try:
            page = await fetch(size, token)
        except ListTooLarge:
            size = max(1, size // 8)
            continue
        items = page["items"] = page.get("items") or []
        token = page["metadata"].get("continue") or ""
        if not isinstance(items, list) or not isinstance(token, str) or len(token) > _LONGEST_TOKEN:
            raise Implausible("it is not a page of a list")
        objects += len(items)
        short_pages += len(items) < size
        if size < PAGE_OBJECTS and bodies.size_of(page) < _SMALL_PAGE_BYTES:
            size = min(PAGE_OBJECTS, 2 * size)
        yield page
        # Release this page's memory before waiting for the next page.
        del page, items
        if not token:
            return
        if objects > MOST_OBJECTS or short_pages > MOST_SHORT_PAGES or time.monotonic() > ends_at:
            break
    raise Implausible("the list does not end")


async def collect(
    context: str, pages: AsyncGenerator[Page], turn: Callable[[], asyncio.Lock], *, shrinks: bool
) -> Page:
    """Returns one list with the objects of all pages. Raises `ListTooLarge`.

    turn     returns the lock that a list holds beyond `WHOLE_BYTES`, so that long lists are read one after another
    shrinks  whether the objects' padding may be left out
    """
    items: list[Any] = []
    total = 0
    is_long = False
    async with aclosing(pages), AsyncExitStack() as held:
        async for page in pages:
            listed = {**page, "items": items}
            is_only_page = not items and not page["metadata"].get("continue")
            if is_only_page:
                return page
            for item in page["items"]:
                # A validated order also holds the form in which it is stored, and shares its texts with that.
                stored = item.stored if isinstance(item, OrderBody) else item
                if is_long and shrinks:
                    _shrink(stored)
                    if stored is not item:
                        _shrink(item)
                items.append(item)
                total += bodies.size_of(stored)
            del page
            if total > MOST_COLLECTED_BYTES:
                raise ListTooLarge(context, f"the objects would take more than {MOST_COLLECTED_BYTES // MIB} MiB")
            if total > WHOLE_BYTES and not is_long:
                is_long = True
                await held.enter_async_context(turn())
    return listed


def _shrink(item: Any) -> None:
    if isinstance(item, dict) and isinstance(item.get("metadata"), dict):
        item["metadata"].pop("managedFields", None)
    bodies.shrink(item, LONG_LIST_OBJECT_BYTES)


# -- shared reads ------------------------------------------------------------------------------------------------------
# Shares the read of an object between activities that need it at about the same time.
#
# An activity names a moment, and receives the response to a request that was sent after that moment. Its own request
# could have returned the same state. Callers must not modify the result.

KEPT_SECONDS = 5.0
KEPT_BYTES = 32 * bodies.MIB

_Found = dict[str, Any] | None


class SharedReads:
    """Remembers the recent reads of one cluster. `get` reads an object from that cluster."""

    def __init__(self, get: Callable[[Kind, str | None, str], Coroutine[Any, Any, _Found]]) -> None:
        self._get = get
        self._kept_bytes = 0
        self._sent: dict[tuple[Kind, str | None, str], tuple[float, asyncio.Task[_Found]]] = {}

    async def after(self, moment: float, kind: Kind, namespace: str | None, name: str) -> _Found:
        """Returns the object as it was at some time after `moment`, a value of `time.monotonic()`."""
        key = (kind, namespace, name)
        now = time.monotonic()
        if key in self._sent:
            sent_at, request = self._sent[key]
            if sent_at > max(moment, now - KEPT_SECONDS):
                return await asyncio.shield(request)
        request = asyncio.create_task(self._get(kind, namespace, name))
        self._sent[key] = now, request
        size = 0

        def forget() -> None:
            timer.cancel()
            self._kept_bytes -= size
            if self._sent.get(key) == (now, request):
                del self._sent[key]

        def keep_if_possible(_: object) -> None:
            nonlocal size
            if timer.cancelled():
                return
            if request.cancelled() or request.exception():
                forget()
                return
            size = bodies.size_of(request.result())
            self._kept_bytes += size
            if self._kept_bytes > KEPT_BYTES:
                forget()

        request.add_done_callback(keep_if_possible)
        timer = asyncio.get_running_loop().call_later(KEPT_SECONDS, forget)
        return await asyncio.shield(request)

    async def since_scheduled(self, kind: Kind, namespace: str | None, name: str) -> _Found:
        """Returns the object as it was at some time after this activity was scheduled.

        Only for objects that the watcher watches: a later change signals the order, which is then reconciled again.
        """
        # Import temporalio only here, because it is slow to import and the CLI does not need it.
        from temporalio import activity

        queued = 0.0
        if activity.in_activity():
            # Both timestamps come from the Temporal server, so clock skew does not affect their difference.
            info = activity.info()
            queued = (info.started_time - info.current_attempt_scheduled_time).total_seconds()
        return await self.after(time.monotonic() - queued, kind, namespace, name)
