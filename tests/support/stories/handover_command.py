"""Runs `hand-over` in a story."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

from tests.support.registry import REGISTRY
from worker.cli.act import handover


async def hand_over(story, namespace, cluster="", **options):
    clients = SimpleNamespace(registry=REGISTRY, clusters=AsyncMock(return_value=story.world.clusters))
    given = {"plane": None, "dry_run": False, "output": "json", **options}
    assert await handover.run(clients, namespace=namespace, cluster=cluster, **given) == 0
