"""Connecting waits for an absent server, and reports a remedy for an unusable one."""

import asyncio
import logging
import shlex
import socket

import pytest
from temporalio.testing import WorkflowEnvironment

from tests.support.temporal import temporal_program
from tests.support.worker.connecting import first_hint
from tests.support.worker.settings import settings_for
from worker.runtime.temporal import TemporalUnusable, check_search_attributes, connect
from worker.settings import ConnectionSettings


async def test_client_connects_to_temporal_and_the_search_attribute_check_passes(
    temporal_env: WorkflowEnvironment,
) -> None:
    client = await connect(settings_for(temporal_env), identity="test")
    assert client.identity == "test"
    await check_search_attributes(client)


async def test_missing_namespace_and_search_attributes_are_reported_with_working_commands(
    temporal_env: WorkflowEnvironment,
) -> None:
    with pytest.raises(TemporalUnusable, match="has no namespace 'nowhere'") as error:
        await connect(settings_for(temporal_env, "nowhere"), identity="test")
    await _run(str(error.value).split("`")[1])
    client = await connect(settings_for(temporal_env, "nowhere"), identity="test")
    with pytest.raises(TemporalUnusable, match="lacks search attributes") as error:
        await check_search_attributes(client)
    await _run(str(error.value).split("`")[1])
    await check_search_attributes(client)


async def test_search_attribute_of_the_wrong_type_is_reported(temporal_env: WorkflowEnvironment) -> None:
    where = f"--address {temporal_env.client.service_client.config.target_host} --namespace other"
    await _run(f"temporal operator namespace create {where}")
    await _run(f"temporal operator search-attribute create {where} --name OrderReady --type Int")
    client = await connect(settings_for(temporal_env, "other"), identity="test")
    with pytest.raises(TemporalUnusable, match="attributes OrderReady of Temporal namespace other are not of type Key"):
        await check_search_attributes(client)


async def test_waiting_for_an_unreachable_server_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.WARNING):
        hint = await first_hint(ConnectionSettings(temporal_address="127.0.0.1:9"), caplog)
    assert "waiting for Temporal at 127.0.0.1:9, retrying in 1 s" in hint


async def test_failed_connection_is_reported_with_a_readable_cause() -> None:
    async def cause(listener: socket.socket) -> str:
        settings = ConnectionSettings(temporal_address=f"127.0.0.1:{listener.getsockname()[1]}")
        with pytest.raises(TemporalUnusable) as error:
            await connect(settings, identity="test", wait=False)
        return str(error.value).rpartition(" (")[2].removesuffix("): check the address")

    async def web_page(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readline()
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    with socket.socket() as ours:
        ours.bind(("127.0.0.1", 0))
        assert await cause(ours) == "Connection refused"
        async with await asyncio.start_server(web_page, sock=ours):
            assert await cause(ours) in ("the response is not gRPC", "the connection was closed")


async def _run(command: str) -> None:
    """Runs the command that an error message recommends."""
    program, *arguments = shlex.split(command)
    assert program == "temporal"
    process = await asyncio.create_subprocess_exec(temporal_program(), *arguments)
    assert await process.wait() == 0
