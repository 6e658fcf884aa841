"""The faults of a run: parts are killed, halted or sealed, alone and in pairs.

Faults at random times rarely hit a teardown. So half of them wait for a chosen write of the product, which the API
server's audit log shows within milliseconds.
"""

import asyncio
import json
import random
import shutil
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress

import psutil

from deploy.local import processes, stack
from deploy.local.parts import openbao
from tests.support.audit import OPERATOR, Audit
from tests.support.stack.stage import Stage
from tests.support.stack.vhosts import HAS_BROKER

PARTS = (
    *("worker", "watcher", "temporal", "korc", "keystone", "openbao", "external-secrets") * 2,
    *("management", "target", "etcd", "mariadb", "cert-manager", "controllers-management", "controllers-target"),
    *("standin-roleassignment", "standin-database"),
    *(("rabbitmq", "topology-operator") if HAS_BROKER else ()),
)
"""The parts in the middle of the product's work are hit twice as often."""
WRITES = ("delete", "delete", "create", "patch")
_WRITE_SECONDS = 15


class Faults:
    """`done` counts the faults by their sort, and `log` has one line for each."""

    def __init__(self, stage: Stage, seed: int) -> None:
        self.done = Counter[str]()
        self.log: list[str] = []
        self._stage, self._here = stage, stage.stack
        self._dice = random.Random(f"faults {seed}")

    async def one(self) -> None:
        """One fault, or a pair. All parts run again afterwards."""
        dice = self._dice
        parts = list(dict.fromkeys(dice.sample(PARTS, dice.choice((1, 1, 2)))))
        sorts = [dice.choice(("killed", "killed", "halted", *_SPECIAL.get(part, ()))) for part in parts]
        verb, seconds = dice.choice((*WRITES, *[""] * len(WRITES))), dice.uniform(2, 15)
        write = await self._next_write(verb) if verb else ""
        self.done.update([*sorts, *["in pairs"] * (len(parts) - 1), *["at a write"] * bool(write)])
        hit = " and ".join(f"{part} {sort}" for part, sort in zip(parts, sorts, strict=True))
        self.log.append(f"{hit} for {seconds:.0f} s" + (f" at {write}" if write else ""))
        async with AsyncExitStack() as faults:
            # The last one ends first, and a part may need an earlier one to start.
            order = [part.name for part in stack.chosen(PARTS)]
            for part, sort in sorted(zip(parts, sorts, strict=True), key=lambda pair: -order.index(pair[0])):
                await faults.enter_async_context(self._fault(part, sort))
            await asyncio.sleep(seconds)
        await self.mend()

    async def mend(self) -> None:
        """Starts the parts that have ended because another was away, as Kubernetes would."""
        for part in stack.chosen(PARTS):
            if part.process(self._here) is not None and processes.running(self._here, part.name) is None:
                await self._stage.start(part.name)

    async def _next_write(self, verb: str) -> str:
        """Waits for a write of the product to a child. Empty if none comes."""
        audit = Audit(self._here)
        with suppress(TimeoutError), audit.path.open("rb") as log:
            log.seek(audit.mark())
            async with asyncio.timeout(_WRITE_SECONDS):
                while True:
                    for line in log:
                        if OPERATOR.encode() in line and f'"verb":"{verb}"'.encode() in line and b"/leases" not in line:
                            with suppress(ValueError):  # the server may still be writing the line
                                target = json.loads(line)["objectRef"]
                                return f"{verb} {target['resource']} {target.get('name', '')}"
                    await asyncio.sleep(0.005)
        return ""

    @asynccontextmanager
    async def _fault(self, part: str, sort: str) -> AsyncIterator[None]:
        here = self._here
        if sort == "halted":
            halted = processes.marked(here.folder, part)
            _send(halted, psutil.Process.suspend)
            try:
                yield
            finally:
                _send(halted, psutil.Process.resume)
        elif sort == "sealed":
            await asyncio.to_thread(openbao.connection(here).client().sys.seal)
            try:
                yield
            finally:
                await openbao.unseal(here)
        else:
            await stack.kill_part(here, part)
            if sort == "wiped":
                await asyncio.to_thread(shutil.rmtree, here.folder / "temporal")
            try:
                yield
            finally:
                await self._stage.start(part)


_SPECIAL = {"openbao": ("sealed", "sealed"), "temporal": ("wiped",)}


def _send(targets: list[psutil.Process], signal) -> None:
    for process in targets:
        with suppress(psutil.NoSuchProcess):
            signal(process)
