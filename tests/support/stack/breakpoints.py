"""Holds the stack's worker just before an activity of an order, so that a test can change something at that point.

A breakpoint is a file. This module runs as the worker, with an interceptor that waits while the file exists.
"""

import asyncio
import os
import sys
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest import mock
from urllib.parse import quote

from temporalio import activity
from temporalio.worker import ActivityInboundInterceptor, Interceptor, Worker

from deploy.local.part import Process
from deploy.local.parts import product

_FOLDER = "BREAKPOINTS"
_REACHED = "reached"


def _file(folder, workflow_id, activity_type):
    return Path(folder) / quote(f"{workflow_id} {activity_type}", safe="")


@dataclass
class Breakpoints:
    folder: Path

    def set(self, order, activity_type):
        _file(self.folder, order.workflow_id, activity_type).touch()

    async def are_reached(self):
        return all(file.read_text() == _REACHED for file in self.folder.iterdir())

    def clear(self):
        for file in self.folder.iterdir():
            file.unlink()


@asynccontextmanager
async def worker_with_breakpoints(stage, folder):
    """Every worker that the stack starts in this block stops at the breakpoints."""

    def process(argv, settings, tree):
        if argv[-1] != "worker":
            return Process(argv, settings, tree)
        # Each waiting activity takes one of the slots for writing, which are a quarter of all slots.
        more = {_FOLDER: str(folder), "C5C3_MAX_CONCURRENT_ACTIVITIES": "128"}
        return Process((sys.executable, "-m", __name__), settings | more, tree)

    folder.mkdir()
    breakpoints = Breakpoints(folder)
    try:
        with mock.patch.object(product, "Process", process):
            await stage.start("worker")
            yield breakpoints
    finally:
        breakpoints.clear()
        await stage.start("worker")


class _Waiting(ActivityInboundInterceptor):
    async def execute_activity(self, input):
        file = _file(os.environ[_FOLDER], activity.info().workflow_id, activity.info().activity_type)
        if file.exists():
            file.write_text(_REACHED)
        while file.exists():  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        return await super().execute_activity(input)


class _Stopping(Interceptor):
    def intercept_activity(self, next):
        return _Waiting(next)


def _worker(*arguments, interceptors=(), **options):
    return Worker(*arguments, interceptors=[_Stopping(), *interceptors], **options)


if __name__ == "__main__":
    from worker import __main__ as program
    from worker import assembly

    with mock.patch.object(assembly, "Worker", _worker):
        program.main()
