"""`c5c3-orders revoke` and its undo in a story, with their invariants.

An event writes the request as the command does. The revoke request's passes then take turns with the orders and the
controllers, so every other event can fall into every phase.
"""

import asyncio
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from activities.api.kubernetes.kinds import LEASE
from activities.api.planes.plane_spec import NamespaceAssignment
from activities.api.revoke.request import RevokePhase, RevokeRequest, lease_name
from activities.revoke.contract import LeaseRef
from activities.revoke.end_dates import next_request
from activities.revoke.steps import RevokeEnforcer, RevokePassRunner
from tests.support.registry import REGISTRY
from tests.support.stories import left_out
from tests.support.world import run
from watcher.queue.revoke_requests import SETTLED_SECONDS

if TYPE_CHECKING:
    from tests.support.stories.story import Story


class Revocations:
    """The revoke requests of the story's tenant.

    requested  the story has had a request. Until then, a test may run a revoke request by itself
    is_active  a revocation was requested, and no undo has finished since
    ended      a revocation has reported that all access has ended, and no undo has followed
    """

    def __init__(self, story: Story) -> None:
        self.story = story
        self.requested = False
        self.is_active = False
        self.ended = False
        self._lease = LeaseRef(namespace=story.plane, name=lease_name(story.plane, story.tenant, ""))
        self._known: set[str] = set()
        self._dead: set[str] = set()
        self._due = 0.0
        self._seen = 0

    async def recorded(self) -> RevokeRequest | None:
        lease = await self.story.admin.get(LEASE, self._lease.namespace, self._lease.name)
        return RevokeRequest.from_lease(lease) if lease else None

    async def request(self, *, undo: bool) -> None:
        await asyncio.sleep(0.01)  # a report names its request by the time
        story, before, now = self.story, await self.recorded(), datetime.now(UTC)
        if undo and (before is None or before.undo):
            return  # the command has nothing to do
        since = before.since if before and before.undo == undo else now
        request = RevokeRequest(
            plane_namespace=story.plane, namespace=story.tenant, undo=undo, since=since, requested=now
        )
        await self._write(request, before)

    async def apply_end_date(self, entry: NamespaceAssignment) -> None:
        """Does what the watcher does for the tenant's entry."""
        await asyncio.sleep(0.01)
        before, now = await self.recorded(), datetime.now(UTC)
        blank = RevokeRequest(plane_namespace=self.story.plane, namespace=self.story.tenant, since=now, requested=now)
        if request := next_request(blank, [entry], before):
            await self._write(request, before)

    async def _write(self, request: RevokeRequest, before: RevokeRequest | None) -> None:
        story, undo = self.story, request.undo
        if before is None:
            await story.admin.create(LEASE, request.lease())
        else:
            await story.admin.patch(LEASE, story.plane, request.name, request.lease())
        self.requested = self.is_active = True
        self.ended = self.ended and not undo
        self._known |= story.logins()
        await self.turn()

    async def turn(self) -> None:
        """Runs a pass if the last one has asked for it, or if an object has changed."""
        story = self.story
        if not self.requested or (self._seen == story.admin.version and time.monotonic() < self._due):
            return
        if left_out.STATE_NOT_REPORTED in story.left_out and self._import_has_only_its_id():
            await story.korc.turn()
        self._seen = story.admin.version
        enforcer = RevokeEnforcer(story.world.clusters, REGISTRY, RevokePassRunner(story.world.steps))
        following = await run(enforcer.enforce, self._lease)
        self._due = time.monotonic() + (following.seconds or SETTLED_SECONDS)
        revoke_request = await self.recorded()
        self.is_active = revoke_request is not None and not (revoke_request.undo and revoke_request.is_settled)
        if (
            revoke_request is not None
            and revoke_request.report is not None
            and revoke_request.phase is RevokePhase.TAKEN
        ):
            self.ended |= all(access.done for access in revoke_request.report.accesses)

    def _import_has_only_its_id(self) -> bool:
        imports = (live for (_, _, name), live in self.story.admin.objects.items() if name.endswith("-lockout-probe"))
        return any(list(live.get("status") or ()) == ["id"] for live in imports)

    def holds(self) -> None:
        """No access remains or returns before the undo, and no login from before it ever works again."""
        if not self.requested:
            return
        logins = self.story.logins()
        self._known |= logins
        if self.ended:
            self._dead |= self._known
            access = logins | self.story.grants()
            assert not access, f"the revocation has finished, and this works: {', '.join(sorted(access))}"
        revived = logins & self._dead
        assert not revived, f"a revoked login works again: {', '.join(sorted(revived))}"

    async def finish(self) -> None:
        """Lets a revocation finish, and undoes it. Nothing may be broken any more."""
        if not self.requested:
            return
        await self.turn()
        revoke_request = await self.recorded()
        if revoke_request is not None and not revoke_request.undo:
            revoke_request = await self._settled()
            assert revoke_request.report is not None
            assert self.ended, f"the revocation has not ended all access: {revoke_request.report.text}"
            await self.request(undo=True)
        if revoke_request is not None:
            await self._settled()

    async def _settled(self) -> RevokeRequest:
        for turn in range(60):
            revoke_request = await self.recorded()
            assert revoke_request is not None
            if revoke_request.is_settled:
                return revoke_request
            # K-ORC may pause for 1000 s. The turns after that are short again, because a probe's answer expires.
            await self.story.turns(1, 1000 if turn % 20 == 19 else 10)
        raise AssertionError(f"`revoke` does not finish: {revoke_request.report and revoke_request.report.text}")
