"""Catalog entries while Keystone is away or refuses."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest

from tests.support.stack.entries import endpoints

pytestmark = pytest.mark.timeout(900)


@pytest.mark.row("CE07")
async def test_entry_is_not_ready_while_keystone_refuses_its_url(real_stack, entries, tmp_path):
    """Admission refuses every URL that Keystone's own checks would, so a policy refuses this one."""
    entry = await entries("public").place()
    await entry.is_ready()
    (tmp_path / "policy.yaml").write_text('"identity:update_endpoint": "!"\n')
    async with real_stack.keystone_rules(oslo_policy={"policy_file": str(tmp_path / "policy.yaml")}):
        await entry.edit(endpoints=endpoints("public", host="moved.example.com"))
        await entry.says("CatalogReady", "identity:update_endpoint")
        await entry.reads("Ready", "NotAllReady")
        assert await entry.urls() == {"public": "https://dns.example.com/public"}


@pytest.mark.row("CE12", "CE14")
async def test_entries_recover_from_an_outage_and_a_deletion_during_it_spares_a_foreign_service(real_stack, entries):
    """K-ORC has a token when Keystone stops, so it takes a failed list for an empty one. Nothing is created."""
    heals, leaves, new_endpoint = (entries("public") for _ in range(3))
    await (await new_endpoint.place()).is_ready()
    idle = AsyncExitStack()
    async with real_stack.without("keystone"):
        await asyncio.gather(heals.place(), leaves.place(), new_endpoint.edit(endpoints=endpoints("public", "admin")))
        await new_endpoint.says("CatalogReady", "has an endpoint with that interface and URL (K-ORC: ")
        assert await new_endpoint.child("Endpoint", "endpoint-admin-plain") is None
        for each in (heals, leaves):
            await each.reads("CatalogReady", "ProbingForCollision")
            assert await each.child("Service", "service") is None
        await idle.enter_async_context(real_stack.without("worker"))
    async with idle:
        theirs = await real_stack.keystone.create("services", name=leaves.name, type=leaves.spec["serviceType"])
        await leaves.delete()
    try:
        await leaves.gone(120)
        assert await leaves.rows() == [theirs]
        await asyncio.gather(heals.is_ready(150), new_endpoint.is_ready(150))
        assert sorted(await new_endpoint.urls()) == ["admin", "public"]
    finally:
        await real_stack.keystone.delete("services", theirs["id"])
