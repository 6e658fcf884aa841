"""One run: people, clients and faults side by side, then the recovery, an audit, the deletion and a last audit."""

import asyncio
import json
import secrets
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from tests.chaos import auditor
from tests.chaos.administrator import Administrator
from tests.chaos.auditor import Violation
from tests.chaos.bundles import GRACE_SECONDS, Bundle, State, bundles
from tests.chaos.clients import Clients
from tests.chaos.faults import Faults
from tests.chaos.people import People
from tests.support.stack import leaks
from tests.support.stack.shell import Shell, for_openbao
from tests.support.stack.stage import Stage, condition, reason

PATIENCE = 420.0
"""How long the recovery is waited for. The goal is 180 s."""


@dataclass
class Result:
    """`recovery` is the seconds from the end of the last fault until all orders were Ready or gone."""

    counts: dict[str, Counter[str]] = field(default_factory=dict)
    recovery: float = 0.0
    violations: list[Violation] = field(default_factory=list)


class Run:
    """`say` receives a line for each fault."""

    def __init__(
        self, stage: Stage, seed: int, say: Callable[[str], None] = print, *, searches_for_leaks: bool = True
    ) -> None:
        self._searches_for_leaks = searches_for_leaks
        self.stage, self._say = stage, say
        self.bundles = bundles(stage, f"chaos{secrets.token_hex(2)}")
        self.people, self.clients = People(stage, self.bundles, seed), Clients(stage, self.bundles)
        self.administrator = Administrator(stage, self.bundles, seed, on_ban=self.people.revoked.append)
        self._faults = Faults(stage, seed)

    async def play(self, seconds: float) -> Result:
        """After a violation the orders stay, so that they can be inspected."""
        end = time.monotonic() + seconds

        async def repeat(action: Callable[[], Awaitable[None]], pause: float, until: Callable[[], bool]) -> None:
            while not until():
                await action()
                await asyncio.sleep(pause)

        faults = asyncio.create_task(repeat(self._fault, 4, lambda: time.monotonic() > end))
        await asyncio.gather(
            faults,
            repeat(self.people.act, 1, faults.done),
            repeat(self.administrator.act, 1, faults.done),
            repeat(self.clients.round, 2, faults.done),
        )
        result, began = Result(), time.monotonic()
        await self.people.relist(everybody=True)
        self.administrator.end_bans()
        result.violations += await self.settle() + self.administrator.violations
        result.recovery = time.monotonic() - began
        result.violations = result.violations or await self.audit()
        result.violations = result.violations or await self.clear()
        result.counts = {
            "faults": self._faults.done,
            "actions": self.people.done,
            "bans": self.administrator.done,
            "logins": self.clients.done,
        }
        return result

    async def _fault(self) -> None:
        await self._faults.one()
        self._say(f"{time.strftime('%H:%M:%S')} {self._faults.log[-1]}")

    async def settle(self) -> list[Violation]:
        """Finishes the actions that a fault has cut short, and waits."""
        for bundle in self.bundles:
            if bundle.state is State.PLACED:
                await self.people.place(bundle)
        end = time.monotonic() + PATIENCE
        while True:
            await self.administrator.follow()
            waiting = [text for each in self.bundles for text in await self._waits(each)]
            if not waiting or time.monotonic() > end:
                break
            await asyncio.sleep(1)
        return [Violation("not ready", text) for text in waiting]

    async def _waits(self, bundle: Bundle) -> list[str]:
        """A contested order only has to report a reason."""
        if bundle.state is State.LEAVING:
            await self.people.delete(bundle)
        waiting = []
        for order in bundle.orders if bundle.state is not State.ABSENT else ():
            live = await order.live()
            ready = condition(live, "Ready")
            is_current = live is not None and ready.get("observedGeneration") == live["metadata"]["generation"]
            if bundle.state is State.LEAVING or not (is_current and (bundle.contested or ready["status"] == "True")):
                messages = [each["message"] for each in (live or {}).get("status", {}).get("conditions", ())]
                waiting.append(f"{order.workflow_id} ({bundle.state.value}) reads {reason(live)}: {messages}")
        return waiting

    async def audit(self) -> list[Violation]:
        """Grace periods and rotations may still be running, so a violation counts once it has lasted a minute."""
        end = time.monotonic() + 60
        while True:
            await self.administrator.follow()
            found = await auditor.violations(self.stage, self.bundles, self.people.foreign, self.clients)
            if not found or time.monotonic() > end:
                break
            await asyncio.sleep(GRACE_SECONDS)
        if self._searches_for_leaks:
            places, values = await leaks.readable(self.stage), await leaks.secret_values(self.stage)
            found += [Violation("leaked", text) for text in leaks.leaks(places, values)]
        return found + await self._products_audit()

    async def _products_audit(self) -> list[Violation]:
        shell = Shell(self.stage, self.stage.stack.folder, **for_openbao(self.stage))
        found = json.loads(await shell.run("c5c3-orders audit --plane openstack/cp -o json || true"))
        findings = [each["text"] for each in found["findings"] if not self._is_about_a_service_made_by_hand(each)]
        return [Violation("audit", text) for text in (*findings, *found["errors"])]

    def _is_about_a_service_made_by_hand(self, finding: dict[str, str]) -> bool:
        """The audit rightly reports a service that people have added beside an ordered one of its type."""
        services = [made.id for made in self.people.foreign if made.collection == "services"]
        return finding["problem"] == "same type" and any(id_ in finding["text"] for id_ in services)

    async def clear(self) -> list[Violation]:
        for bundle in self.bundles:
            await self.people.delete(bundle)
        if found := await self.settle() or await self.audit():
            return found
        for made in list(self.people.foreign):
            await self.people.remove(made)
        for bundle in self.bundles:
            if bundle.lasting:
                await self.people.give_up_project(bundle)
        return []
