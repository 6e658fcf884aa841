"""Encrypted histories contain no plaintext, and adding or removing a key loses no order."""

import base64
import json
import os
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from google.protobuf.json_format import MessageToJson
from temporalio.client import Client
from temporalio.testing import WorkflowEnvironment

from activities.api.orders.identity import CHANGED, OrderRef
from activities.kinds.keystoneproject import reasons
from deploy.local.part import Stack
from tests.support.command_line import run
from tests.support.programs import alone
from tests.support.upgrades.rollout import Rollout, rolling
from tests.support.upgrades.states import all_come_out, in_every_state, touched
from tests.support.waiting import until
from tests.support.world import made
from worker.encryption import NONE
from worker.runtime.temporal import data_converter
from worker.settings import ConnectionSettings

pytestmark = pytest.mark.timeout(420)


@pytest.fixture
def keys(tmp_path: Path) -> Path:
    folder = tmp_path / "keys"
    folder.mkdir()
    (folder / "key-1").write_bytes(os.urandom(32))
    return folder


def reader(env: WorkflowEnvironment, folder: Path) -> Client:
    """A client with the keys, like the command line's."""
    config = env.client.config()
    config["data_converter"] = data_converter(ConnectionSettings(payload_keys_dir=folder, payload_key=NONE))
    return Client(**config)


@pytest_asyncio.fixture
async def rollout(
    api_stack: Stack, temporal_env: WorkflowEnvironment, tmp_path: Path, keys: Path
) -> AsyncIterator[Rollout]:  # fmt: skip
    await alone(api_stack)
    client = reader(temporal_env, keys)
    async with made(api_stack) as world, rolling(world, client, tmp_path) as one:
        yield one


async def written(rollout: Rollout, ref: OrderRef) -> str:
    """All stored data of an order's runs, except search attributes and trace headers."""
    kept = []
    run_id: str | None = (await rollout.client.get_workflow_handle(ref.workflow_id).describe()).run_id
    while run_id:
        handle = rollout.client.get_workflow_handle(ref.workflow_id, run_id=run_id)
        kept.append(readable(json.loads(MessageToJson((await handle.describe()).raw_description))))
        history = json.loads((await handle.fetch_history()).to_json())
        kept.append(readable(history))
        run_id = history["events"][0]["workflowExecutionStartedEventAttributes"].get("continuedExecutionRunId")
    return json.dumps(kept)


def readable(value: Any) -> Any:
    """Decodes every payload's base64, except the SDK's patch markers and the server's note on a cancelled step."""
    if isinstance(value, list):
        return [readable(each) for each in value]
    if not isinstance(value, dict):
        return value
    if value.get("markerName") == "core_patch":
        return []
    if "metadata" in value and value.keys() <= {"metadata", "data"}:
        parts = (*value["metadata"].values(), value.get("data", ""))
        said = [base64.b64decode(each).decode("latin-1") for each in parts]
        return [] if said[-1] == '"ACTIVITY_ID_NOT_STARTED"' else said
    return {key: readable(each) for key, each in value.items() if key not in ("searchAttributes", "header")}


async def task_failures(rollout: Rollout, *refs: OrderRef) -> int:
    """The number of failed and retried workflow tasks in the current runs."""
    histories = [await rollout.recorded(ref) for ref in refs]
    return sum(event.HasField("workflow_task_failed_event_attributes") for each in histories for event in each)


PROJECT, WORDS = "undertaking", "but got 403: the quota of that domain is used up"
PLAIN = (PROJECT, WORDS, "json/plain", "read order and ControlPlane", "KeystoneProject orders-", "ProjectFailed")


async def troubled(rollout: Rollout, name: str) -> OrderRef:
    """An order with much text in its history: its project's name, K-ORC's message and its wait."""
    world = rollout.world
    ref = await world.order(name, f"{PROJECT}-{name}")
    await world.korc.projects.absent(world.probe_of(ref))
    await world.korc.projects.terminal(world.project_of(ref), WORDS)
    await rollout.reads(ref, reasons.FAILED)
    await rollout.quiet(ref)
    return ref


async def test_encryption_can_be_enabled_rotated_and_disabled_under_running_orders(
    rollout: Rollout, temporal_env: WorkflowEnvironment, keys: Path
) -> None:
    """Follows docs/how-to/temporal.md: all readers get a key before any writer uses it."""
    world = rollout.world
    await world.plane()
    plain = await rollout.worker()
    orders = await in_every_state(rollout)
    open_ = await troubled(rollout, "open")
    seen = await written(rollout, open_)
    for word in PLAIN:
        assert word in seen, f"the search would not find {word!r}"

    on = {"C5C3_PAYLOAD_KEYS_DIR": str(keys)}
    reading = await rollout.worker(**on, C5C3_PAYLOAD_KEY=NONE)
    await rollout.leave(plain)
    sealing = await rollout.worker(**on)
    await rollout.leave(reading)
    await rollout.programs[0].kill()
    await rollout.launch("watcher", C5C3_LEADER_ELECTION="false", **on)
    sealed = await troubled(rollout, "sealed")
    seen = await written(rollout, sealed)
    assert "binary/encrypted" in seen
    for word in PLAIN:
        assert word not in seen, f"{word!r} is in what Temporal keeps"
    asked = "__temporal_workflow_metadata"  # what the UI shows as current details
    told = await rollout.client.get_workflow_handle(sealed.workflow_id).query(asked)
    assert WORDS in told.current_details
    with pytest.raises(Exception, match="binary/encrypted"):
        await temporal_env.client.get_workflow_handle(sealed.workflow_id).query(asked)
    words = ("resync", "KeystoneProject", f"{sealed.namespace}/{sealed.name}")
    where: dict[str, Any] = {"TEMPORAL_ADDRESS": temporal_env.client.service_client.config.target_host}
    assert WORDS in (await run(world.stack, *words, **where)).out, "the status is not encrypted"
    without_cluster = {**where, "KUBECONFIG": str(keys / "no-kubeconfig")}
    said = await run(world.stack, *words, **without_cluster)
    assert (said.code, "Temporal's response is encrypted" in said.err) == (1, True), said
    assert WORDS in (await run(world.stack, *words, **{**without_cluster, **on})).out
    said = await run(world.stack, "explain", *words[1:], **where)
    assert reasons.FAILED in said.out, "what the clusters say is shown all the same"
    assert "Temporal's response is encrypted" in said.out + said.err
    await all_come_out(rollout, orders)

    (keys / "key-2").write_bytes(os.urandom(32))
    rotated = await rollout.worker(**on, C5C3_PAYLOAD_KEY="key-2")
    await rollout.leave(sealing)
    await touched(rollout, *orders.living, open_, sealed)
    seen = await written(rollout, sealed)
    assert "key-1" in seen
    assert "key-2" in seen
    off = await rollout.worker(**on, C5C3_PAYLOAD_KEY=NONE)
    await rollout.leave(rotated)
    await touched(rollout, *orders.living, open_, sealed)
    late = await troubled(rollout, "late")
    assert PROJECT in await written(rollout, late)
    assert await rollout.failures() == []
    assert await task_failures(rollout, *orders.living, open_, sealed, late) == 0
    await rollout.leave(off)


async def test_missing_key_stalls_its_orders_without_destroying_them(rollout: Rollout, keys: Path) -> None:
    world = rollout.world
    await world.plane()
    on = {"C5C3_PAYLOAD_KEYS_DIR": str(keys)}
    first = await rollout.worker(**on)
    async with world.korc.playing():
        kept, lost, dying = [await world.order(name) for name in ("kept", "lost", "dying")]
        await rollout.becomes_ready(kept, lost, dying)
        for ref in (kept, lost, dying):
            await rollout.quiet(ref)
    await rollout.leave(first)
    former = (keys / "key-1").read_bytes()
    (keys / "key-1").unlink()
    (keys / "key-2").write_bytes(os.urandom(32))
    second = await rollout.worker(**on)
    before = [await world.live(ref) for ref in (kept, lost)]
    names = await world.names()
    await world.delete(dying)
    for ref in (kept, lost):
        await rollout.client.get_workflow_handle(ref.workflow_id).signal(CHANGED)
    await second.logs(
        f"a payload is encrypted with key 'key-1', but {keys} has no file with that name: restore the key file"
    )

    async def all_held() -> bool:
        return await task_failures(rollout, kept) + await task_failures(rollout, lost) >= 2

    await until(all_held)
    assert [await world.live(ref) for ref in (kept, lost)] == before
    assert await world.names() == names
    assert (await world.live(dying))["metadata"]["finalizers"]
    assert await rollout.is_open(kept)

    # The order whose key is abandoned restarts from the cluster's state.
    await rollout.temporal(
        "workflow", "terminate", "--workflow-id", lost.workflow_id, "--reason", "its payload key is lost",
        "--address", rollout.client.service_client.config.target_host,
    )  # fmt: skip
    await world.annotate(lost, "example.org/rung", "now")

    async def begun_anew() -> bool:
        return await rollout.is_open(lost) and "key-2" in await written(rollout, lost)

    await until(begun_anew)
    assert await world.reason(lost) == reasons.PROVISIONED

    # The others go on as soon as the key is back, without a restart.
    (keys / "key-1").write_bytes(former)
    async with world.korc.playing():
        await rollout.gone(dying, 120)
        await touched(rollout, kept)
    assert await world.reason(kept) == reasons.PROVISIONED
    assert await rollout.failures() == []
