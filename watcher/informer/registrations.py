"""Runs one task per registration Secret of a target cluster, and notifies it when the Secret changes.

The stream carries only metadata, so each task fetches its own Secret.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from activities.clients.kube.cluster import Object
from watcher import changes

Engage = Callable[[str, asyncio.Event], Coroutine[Any, Any, None]]
"""Serves the named registration until it is cancelled. The event is set when the Secret changes."""


class Registrations:
    """Starts, notifies and cancels one task for each Secret that registers a target cluster."""

    def __init__(self, engage: Engage) -> None:
        self._engage = engage
        self._known: dict[str, bytes] = {}
        self._present: set[str] = set()
        self._tasks: dict[str, tuple[asyncio.Task[None], asyncio.Event]] = {}
        self._dirty: asyncio.Queue[str] = asyncio.Queue()

    def on_list_page(self, items: Sequence[Object], *, is_first_page: bool = True, is_last_page: bool = True) -> None:
        if is_first_page:
            self._present = set()
        for item in items:
            self._present.add(item["metadata"]["name"])
            self._handle_present(item)
        if is_last_page:
            for name in self._known.keys() - self._present:
                self._handle_deleted(name)

    def on_event(self, type_: str, body: Object) -> None:
        if type_ == "DELETED":
            self._handle_deleted(body["metadata"]["name"])
        else:
            self._handle_present(body)

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            while True:
                name = await self._dirty.get()
                task, changed = self._tasks.get(name, (None, asyncio.Event()))
                if name not in self._known:
                    if task is not None:
                        task.cancel()
                        await asyncio.wait([task])
                        self._tasks.pop(name)
                elif task is None or task.done():
                    self._tasks[name] = (group.create_task(self._engage(name, changed)), changed)
                else:
                    changed.set()

    def _handle_present(self, body: Object) -> None:
        name = body["metadata"]["name"]
        digest = changes.digest(changes.registration_facts(body))
        if self._known.get(name) != digest:
            self._known[name] = digest
            self._dirty.put_nowait(name)

    def _handle_deleted(self, name: str) -> None:
        if self._known.pop(name, None) is not None:
            self._dirty.put_nowait(name)
