"""The passes of `revoke` in a story. The orders rest meanwhile, as they do behind the gate."""

import asyncio
from datetime import UTC, datetime

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE
from activities.api.planes.controlplane import parse_plane_for_namespace
from activities.api.revoke.request import AccessEntry, RevokeRequest
from activities.revoke.steps import RevokePassRunner
from tests.support.stories.story import Story
from tests.support.world import run


class Revoked:
    def __init__(self, story: Story, cluster: str = "") -> None:
        self.story = story
        self.cluster = cluster

    async def take(self, turns: int = 30) -> list[AccessEntry]:
        return await self._request(turns, undo=False)

    async def give_back(self, turns: int = 30) -> list[AccessEntry]:
        return await self._request(turns, undo=True)

    async def undo(self) -> list[AccessEntry]:
        """Gives the access back, and lets the orders restore the rest."""
        accesses = await self.give_back()
        assert not any(access.pending for access in accesses), accesses
        await self.story.admin.delete(LEASE, self.story.plane, self.revoke_request.name, self.revoke_request.uid)
        await self.story.rests()
        return accesses

    async def passes(self, turns: int = 30) -> list[AccessEntry]:
        """Takes turns with the controllers until nothing is pending. Returns the last pass's result."""
        story = self.story
        for _ in range(turns):
            plane = parse_plane_for_namespace(
                await story.admin.get(CONTROL_PLANE, story.plane, "cp"), story.tenant, self.cluster
            )
            accesses = await run(RevokePassRunner(story.world.steps).run, self.revoke_request, [plane])
            await story.others_act()
            story.admin.collect()
            await story.holds()
            if not any(access.pending for access in accesses):
                break
            await asyncio.sleep(5)
        return accesses

    async def _request(self, turns: int, *, undo: bool) -> list[AccessEntry]:
        story, now = self.story, datetime.now(UTC)
        request = RevokeRequest(
            plane_namespace=story.plane,
            namespace=story.tenant,
            cluster=self.cluster,
            undo=undo,
            since=now,
            requested=now,
        )
        if await story.admin.get(LEASE, story.plane, request.name):
            lease = await story.admin.patch(LEASE, story.plane, request.name, request.lease())
        else:
            lease = await story.admin.create(LEASE, request.lease())
        self.revoke_request = RevokeRequest.from_lease(lease)
        return await self.passes(turns)
