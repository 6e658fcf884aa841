"""Worker and watcher follow credentials for Temporal that are rotated on disk."""

import asyncio
import uuid
from pathlib import Path

from deploy.local import authority, kube
from deploy.local.authority import Pair
from deploy.local.part import Stack
from tests.support.worker.connecting import KEY, ca, client, front, other
from tests.support.worker.front import Front
from tests.support.worker.program import Program, free_port

__all__ = ["ca", "client", "front", "other"]  # fixtures


async def test_worker_and_watcher_pick_up_temporal_credentials_rotated_on_disk(
    api_stack: Stack, front: Front, ca: Pair, other: Pair, client: Pair, tmp_path: Path
) -> None:
    """First the API key, then the client certificate and its CA. The proxy stops accepting the old ones."""
    front.accepts, front.api_key = ca, KEY
    key = tmp_path / "api-key"
    key.write_text(KEY)
    programs = []
    for module in ("worker", "watcher"):
        (tmp_path / module).mkdir()
        programs.append(Program(tmp_path / module, {
            "C5C3_KUBECONFIG": str(kube.kubeconfig(api_stack, "management", "operator")),
            "C5C3_TEMPORAL_ADDRESS": front.address,
            "C5C3_TASK_QUEUE": f"rotation-{uuid.uuid4().hex[:8]}",
            "C5C3_HTTP_ADDRESS": f"127.0.0.1:{free_port()}",
            "C5C3_TEMPORAL_TLS_CA": str(ca.certificate),
            "C5C3_TEMPORAL_TLS_CERT": str(client.certificate),
            "C5C3_TEMPORAL_TLS_KEY": str(client.key),
            "C5C3_TEMPORAL_API_KEY_FILE": str(key),
        }))  # fmt: skip
    worker, watcher = programs
    try:
        async with front.up():
            await worker.start("worker")
            await watcher.start("watcher", C5C3_LEADER_ELECTION="false")
            for program in programs:
                await program.wait_for_readyz(200)
            front.api_key = "rotated"
            key.write_text("rotated\n")
            for program in programs:
                await program.logs("the API key has changed", 60)
            front.shown.clear()
            await worker.wait_for_readyz(200, "ready", 30)
            assert "Bearer rotated" in front.shown
            # Its certificate is replaced by another authority's, as is the server's.
            renewed = authority.issue(other, tmp_path, "renewed")
            client.key.write_bytes(renewed.key.read_bytes())
            client.certificate.write_bytes(renewed.certificate.read_bytes())
        front.accepts = other
        front.shown.clear()
        async with front.up():
            for program in programs:
                await program.logs("the TLS files have changed: connected to Temporal with the new ones", 90)
            await worker.wait_for_readyz(200, "ready", 60)
            await asyncio.sleep(6)  # readiness is checked again over the new connection
            await worker.wait_for_readyz(200, "ready", 30)
            assert set(front.shown) == {"Bearer rotated"}
    finally:
        for program in programs:
            await program.kill()
