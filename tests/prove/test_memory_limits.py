"""Whatever a tenant stores or its cluster sends, the worker and the watcher stay small and serve other teams.

Each test starts both processes anew, and reads their peak memory from the kernel. `-s` shows the figures.
"""

import asyncio
import itertools
import json
import math
import os
import re
import sys
import time
import uuid
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
from temporalio.service import RPCError

from activities.api.kubernetes.kinds import LEASE, SECRET
from activities.api.revoke import request as revoke_request
from activities.clients.kube.clusters import REGISTRATION_LABEL, connect_management
from deploy.local import kube, processes
from deploy.local.parts import operator
from tests.support.fakes.misbehaving_apiserver import (
    MIB,
    by_request,
    endless_line,
    event,
    gzip_bomb,
    misbehaving,
    one_byte_a_second,
    page,
    paging,
    sending,
    streaming,
)
from tests.support.stack.previews import namespaces
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, unique, until

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux records the peak memory of a process"),
]

LIMITS = {"worker": 1024, "watcher": 512}
"""The chart's memory limits, in MiB."""
ORDERS = 40
"""More orders on the misbehaving cluster than the worker has slots."""
SECONDS = float(os.environ.get("C5C3_PROVE_SECONDS", "30"))
PADDING = "\N{GRINNING FACE}" + "<" * 255_000
DENSE = b"[" + b",".join([b"[" * 50 + b"]" * 50] * 20_000) + b"]"
"""Just below the limit on the memory of one response."""


async def check_bystander_and_memory(stage, place, seconds=0, warning=""):
    """Restarts the operator, and places another team's order once the watcher has warned and `seconds` have passed."""
    async with stage.without(*LIMITS):
        earlier = len(stage.log("watcher"))

    async def logs(text):
        await until(lambda: text in stage.log("watcher")[earlier:], bool, 120)

    await logs(warning)
    await asyncio.sleep(seconds)
    began = time.monotonic()
    waited = math.inf
    try:
        await (await place("bystander").place()).is_ready(60)
        waited = time.monotonic() - began
        await logs("watching the management cluster")
    finally:
        peaks = {part: peak_mebibytes(stage, part) for part in LIMITS}
        print(f"\nwaited {waited:.1f} s for the other team's order; peak MiB: {peaks}")
    assert {part: peak for part, peak in peaks.items() if peak >= LIMITS[part]} == {}


def peak_mebibytes(stage, part):
    status = Path(f"/proc/{processes.running(stage.stack, part).pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+) kB", status)[1]) // 1024


@asynccontextmanager
async def stored(stage, kind, count, metadata):
    """Creates objects in a new namespace of the management cluster. `metadata` takes the namespace and a number."""
    namespace = unique("padded")
    admin = await connect_management(kube.kubeconfig(stage.stack, "management"))
    try:
        async with namespaces(stage, namespace):
            for number in range(count):
                await admin.create(kind, {"metadata": {"namespace": namespace, **metadata(namespace, number)}})
            yield admin, namespace
    finally:
        await admin.close()


@pytest.mark.parametrize("count", [80, 800])
async def test_padded_secrets(real_stack, place, count):
    def metadata(_, number):
        return {"name": f"s{number}", "annotations": {"padding": PADDING}}

    async with stored(real_stack, SECRET, count, metadata):
        await check_bystander_and_memory(real_stack, place)


async def test_secret_that_is_nested_thousands_of_levels_deep(real_stack, place, tmp_path):
    fields = '{"f:a":' * 3000 + "{}" + "}" * 3000
    entry = {"manager": "x", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": "HERE"}
    body = json.dumps({"metadata": {"managedFields": [entry]}}).replace('"HERE"', fields)
    async with stored(real_stack, SECRET, 1, lambda *_: {"name": "deep"}) as (admin, namespace):
        kubeconfig = str(kube.kubeconfig(real_stack.stack, "management"))
        await Shell(real_stack, tmp_path, KUBECONFIG=kubeconfig).run(
            f"kubectl -n {namespace} patch secret deep --type=merge --patch-file=/dev/stdin", body
        )
        assert (await admin.get(SECRET, namespace, "deep"))["metadata"]["managedFields"][0]["manager"] == "x"
        await check_bystander_and_memory(real_stack, place)


async def test_padded_leases_that_imitate_revocations(real_stack, place):
    def metadata(namespace, number):
        now = "2026-01-01T00:00:00Z"
        forged = revoke_request.RevokeRequest(
            plane_namespace=namespace, namespace=f"n{number}", since=now, requested=now
        )
        annotations = {
            revoke_request.REQUEST: forged.model_dump_json(),
            revoke_request.INTACT: " ".join(map(str, range(44_000))),
        }
        return {"name": forged.name, "labels": revoke_request.LABELS, "annotations": annotations}

    async with stored(real_stack, LEASE, 150, metadata):
        await check_bystander_and_memory(real_stack, place, seconds=5)


def project(number):
    meta = {"name": f"p{number}", "namespace": f"n{number // 50}", "uid": str(uuid.UUID(int=number)), "generation": 1}
    return {
        "metadata": {**meta, "resourceVersion": str(number + 1)},
        "spec": {"controlPlaneRef": {"name": CP.name, "namespace": CP.namespace}},
    }


def dense_project(number):
    return json.dumps({**project(number), "padding": "HERE"}).encode().replace(b'"HERE"', DENSE)


def number_in(request):
    return int(request.path.rpartition("/p")[2].removesuffix("/status"))


async def dense_order(request):
    return await sending(dense_project(number_in(request)))(request)


def with_orders(get):
    """Lists some projects, and answers the worker's requests for them with `get`."""

    async def lists(request):
        is_projects = request.path.endswith("/v1alpha1/keystoneprojects")
        return await sending(page([project(number) for number in range(ORDERS if is_projects else 0)]))(request)

    async def send(request):
        is_order = "/keystoneprojects/" in request.path
        return await by_request(lists=lists, get=get if is_order else None)(request)

    return send


def endless_events(*types):
    def chunks():
        for start in itertools.count(0, 100):
            yield b"".join(event(project(number), type_) for number in range(start, start + 100) for type_ in types)

    return by_request(watch=streaming(chunks))


BEHAVIORS = {
    "gzip": lambda: with_orders(gzip_bomb(project(0), 500)),
    "gzip-tenfold": lambda: with_orders(gzip_bomb(project(0), 5000)),
    "endless-line": lambda: by_request(watch=endless_line()),
    "endless-list": lambda: by_request(lists=paging(project)),
    "endless-orders": lambda: endless_events("ADDED"),
    "endless-deletions": lambda: endless_events("ADDED", "DELETED"),
    "dense-orders": lambda: with_orders(dense_order),
    "dense-events": lambda: by_request(
        watch=streaming(lambda: itertools.repeat(b'{"type": "ADDED", "object": %s}\n' % dense_project(0)))
    ),
    "unfinished-lines": lambda: by_request(watch=streaming(lambda: [b"a" * 15 * MIB], pause=60)),
    "slow-orders": lambda: with_orders(one_byte_a_second()),
    "slow-everything": one_byte_a_second,
}
WARNINGS = {
    "endless-line": "not from a Kubernetes API server",
    "endless-list": "further ones there are ignored",
    "endless-orders": "further ones there are ignored",
}


@asynccontextmanager
async def registered(stage, behavior):
    """Registers a server as a target cluster. Afterward, it ends the runs of that cluster's orders."""
    name = unique("odd")
    async with misbehaving(behavior) as server:
        meta = {"name": name, "namespace": operator.CLUSTERS, "labels": REGISTRATION_LABEL}
        data = {"kubeconfig": server.kubeconfig}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": meta, "stringData": data}
        await kube.apply(stage.stack, "management", [secret])
        try:
            yield server
        finally:
            await stage.delete("management", "secrets", operator.CLUSTERS, name)
            async for run in stage.temporal.list_workflows("ExecutionStatus = 'Running'"):
                if run.id.endswith(f"@{name}"):
                    with suppress(RPCError):  # it has ended by itself
                        await stage.temporal.get_workflow_handle(run.id).terminate()


@pytest.mark.parametrize("behavior", BEHAVIORS)
async def test_misbehaving_target_cluster(real_stack, place, behavior):
    async with registered(real_stack, BEHAVIORS[behavior]()) as server:
        await check_bystander_and_memory(real_stack, place, seconds=SECONDS, warning=WARNINGS.get(behavior, ""))
        assert server.requests


async def test_worker_does_not_follow_the_redirect_of_a_write(real_stack):
    async with misbehaving(sending({})) as other:

        async def order(request):
            if request.method == "GET":
                return await sending(project(number_in(request)))(request)
            return await sending(b"", 307, Location=f"{other.url}/chosen")(request)

        async with registered(real_stack, with_orders(order)) as server:
            await until(lambda: sum(request.method != "GET" for request in server.requests), lambda writes: writes > 10)
        assert [request.method for request in other.requests] == []
