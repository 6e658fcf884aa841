"""Fixtures and helpers for tests of the connection to Temporal."""

import asyncio
from pathlib import Path

import pytest
import pytest_asyncio
from temporalio.testing import WorkflowEnvironment

from deploy.local import authority
from deploy.local.authority import LOCAL_NAMES, Pair
from tests.support.waiting import until
from tests.support.worker.front import Front
from worker.runtime.temporal import connect
from worker.settings import ConnectionSettings

KEY = "s3cret-of-the-api"


@pytest.fixture
def ca(tmp_path: Path) -> Pair:
    return authority.authority(tmp_path, "ca")


@pytest.fixture
def other(tmp_path: Path) -> Pair:
    """An unrelated CA."""
    return authority.authority(tmp_path, "other")


@pytest.fixture
def client(ca: Pair, tmp_path: Path) -> Pair:
    return authority.issue(ca, tmp_path, "client")


@pytest_asyncio.fixture
async def front(temporal_env: WorkflowEnvironment, ca: Pair, tmp_path: Path) -> Front:
    """TLS alone, not up yet."""
    target = temporal_env.client.service_client.config.target_host
    return Front(target, authority.issue(ca, tmp_path, "server", LOCAL_NAMES))


async def first_hint(wanted: ConnectionSettings, caplog: pytest.LogCaptureFixture) -> str:
    """The first log line of a client that keeps waiting for Temporal."""
    caplog.clear()
    connecting = asyncio.create_task(connect(wanted, identity="test"))
    await until(lambda: caplog.messages or connecting.done())
    connecting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await connecting
    return caplog.messages[0]
