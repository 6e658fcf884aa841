"""Searches everything that people can read on a stack for secret values (row T07).

The values are those that the tests have seen, those of the stack's bootstrap, and those in the clusters now. Histories,
logs and traces cover the whole session. The histories include every status that a deleted order ever had.
"""

import asyncio
import base64
import json
import os
import re
import urllib.parse
import urllib.request
from contextlib import suppress

from deploy.local import kube
from deploy.local.files import write_secret
from deploy.local.parts import openbao
from tests.support.registry import REGISTRY
from tests.support.stack.services import decoded
from tests.support.stack.stage import Stage

FINDINGS = "leaks"
"""The instance's file of findings, one per line. It exists once a session has searched the instance."""
SEEN = "seen-secrets"
"""The instance's folder with the values that each test process has seen, as of the end of its latest test."""
TRACES = "traces"
_METRICS = "last-metrics"
CLUSTERS = ("management", "target")
SECRET_KEYS = ("password", "application_credential_secret", "clouds.yaml", "tls.key", "token")
SHORTEST = 9
"""Shorter values are words that tests wrote into Secrets. They also occur in messages."""
KEYSTONE_TOKEN = b"gAAAAA"
"""The prefix of every Keystone token."""


class LeakError(Exception):
    """A secret is in a place that people can read."""


async def readable(stage: Stage) -> dict[str, bytes]:
    """Everything that people can read, by place."""
    orders, events = [], []
    for cluster in CLUSTERS:
        events += await kube.items(stage.stack, cluster, "events")
        for kind in REGISTRY.definitions(on_target=cluster == "target"):
            orders += await kube.items(stage.stack, cluster, f"{kind.plural}.{kind.group}")
    runs = [run.raw_info.SerializeToString() async for run in stage.temporal.list_workflows()]
    return {
        "histories": b"\n".join((await stage.histories()).values()),
        "visibility": b"\n".join(runs),
        "worker's log": _logs(stage, "worker"),
        "watcher's log": _logs(stage, "watcher"),
        "traces": (stage.stack.folder / TRACES).read_bytes(),
        "metrics": await _scrape(stage) + b"".join(file.read_bytes() for file in stage.stack.folder.glob(_METRICS)),
        "orders": json.dumps(orders).encode(),
        "events": json.dumps(events).encode(),
    }


def _logs(stage: Stage, program: str) -> bytes:
    """The logs of all its replicas, including rotated logs."""
    return b"".join(file.read_bytes() for file in (stage.stack.folder / "logs").glob(f"*{program}*.log*"))


async def _scrape(stage: Stage) -> bytes:
    return await metrics(stage, "worker") + await metrics(stage, "watcher")


async def metrics(stage: Stage, program: str) -> bytes:
    """A program's response to a scrape."""

    def read() -> bytes:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{stage.stack.ports[program]}/metrics", timeout=60) as response:
            return bytes(response.read())

    return await asyncio.to_thread(read)


async def save_for_search(stage: Stage) -> None:
    """Saves the values that this process has seen and the metrics, which an interruption would lose."""
    write_secret(stage.stack.folder / SEEN / f"{os.getpid()}.json", json.dumps(list(stage.secrets)).encode())
    with suppress(OSError):  # a fixture of the file may keep the worker or the watcher stopped
        write_secret(stage.stack.folder / _METRICS, await _scrape(stage))


async def secret_values(stage: Stage) -> set[str]:
    """The values that tests have seen, OpenBao's root token, and the secret values in the Secrets of both clusters."""
    values = {*stage.secrets, openbao.connection(stage.stack).token}
    for file in (stage.stack.folder / SEEN).glob("*.json"):
        values.update(json.loads(file.read_text()))
    for cluster in CLUSTERS:
        for secret in await kube.items(stage.stack, cluster, "secrets"):
            data = decoded({"data": {key: secret.get("data", {}).get(key, "") for key in SECRET_KEYS}})
            values.update(data.values())
            values.update(re.findall(r'(?:password|_secret): "?([^"\n]+)', data["clouds.yaml"]))
    return {value for value in values if len(value) >= SHORTEST}


def leaks(places: dict[str, bytes], values: set[str]) -> list[str]:
    """One sentence for each place that holds a value or a Keystone token. The sentences contain no value."""
    forms = {form for value in values for form in _spellings(value)}
    found = [f"a token of Keystone is in the {place}" for place, text in places.items() if KEYSTONE_TOKEN in text]
    for place, text in places.items():
        if any(form in text for form in forms):
            found.append(f"a secret value is in the {place}")
    return found


def _spellings(value: str) -> set[bytes]:
    """The value verbatim, JSON-escaped, URL-encoded and base64-encoded."""
    raw = value.encode()
    return {raw, json.dumps(value)[1:-1].encode(), urllib.parse.quote(value).encode(), base64.b64encode(raw)}


async def search(stage: Stage) -> None:
    """Fails if a secret has leaked. The findings also go to a file, because a repeated test gets a new stack."""
    found = leaks(await readable(stage), await secret_values(stage))
    with (stage.stack.folder / FINDINGS).open("a") as file:
        file.writelines(f"{sentence}\n" for sentence in found)
    if found:
        raise LeakError("; ".join(found))
