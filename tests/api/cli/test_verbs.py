"""The commands in this process, on real API servers and Temporal, with no worker or watcher."""

import asyncio
import base64
import json
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import pytest
import yaml
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, SECRET, Kind
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import REGISTRATION_LABEL
from deploy.local import kube, pki
from deploy.local.parts import temporal
from tests import ROOT
from tests.support.cli_runner import cli, environment
from tests.support.command_line import closed_port
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.world import REGISTRATIONS, TARGET, World
from worker.cli.cluster.clients import CliClients, CommandLineSettings
from worker.cli.explain import report as explain

RBAC = "rbac.authorization.k8s.io"


@asynccontextmanager
async def started(world: World, words: str) -> AsyncIterator[asyncio.StreamReader]:
    """The output of a command that keeps running."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "worker.cli", *words.split()),
        env=environment(world),
        cwd=ROOT,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    assert process.stdout
    try:
        yield process.stdout
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


async def report(world: World, ref: OrderRef, status: str, reason: str, generation: int = 1) -> None:
    condition = {"type": "Ready", "status": status, "reason": reason, "message": "words"}
    body = {
        "conditions": [{**condition, "observedGeneration": generation, "lastTransitionTime": "2026-01-01T00:00:00Z"}]
    }
    await world.home(ref.cluster).patch(KEYSTONE_PROJECT, ref.namespace, ref.name, {"status": body}, sub="status")


@pytest.mark.parametrize("cluster", ["", TARGET])
async def test_pause_and_unpause_change_only_their_annotation(world: World, cluster: str) -> None:
    ref = await world.order(cluster=cluster)
    await world.annotate(ref, "mine", "stays")
    for verb, added in (("pause", {"c5c3.io/paused": "true"}), ("unpause", {})):
        for changed in (True, False):
            said = await cli(world, f"{verb} {ref.workflow_id} -o json")
            assert said.json == {"order": ref.workflow_id, "paused": verb == "pause", "changed": changed}
            assert (await world.live(ref))["metadata"]["annotations"] == {"mine": "stays", **added}


async def test_wait_succeeds_only_on_a_current_ready_condition_or_on_the_deletion(world: World) -> None:
    ref = await world.order()
    wait = f"wait ksproj/{ref.name} -n {ref.namespace}"
    await report(world, ref, "True", "AllReady", generation=0)
    said = await cli(world, f"{wait} --timeout 0")
    assert (said.code, "has not been reconciled" in said.err) == (1, True)
    await report(world, ref, "False", "Slow")
    assert (await cli(world, f"{wait} --for condition=ready=false --timeout 0")).code == 0
    async with started(world, wait) as output:
        assert await output.readline() == b"waiting: Slow: words\n"
        await report(world, ref, "True", "AllReady")
        assert (await output.read()).decode() == f"{ref.workflow_id}: Ready=True\n"
    assert (await cli(world, f"{wait} --for delete --timeout 0")).code == 1
    await world.delete(ref)
    assert (await cli(world, f"{wait} --for=delete -o json")).json["state"] == "deleted"


async def test_wait_for_several_orders_names_each_order_that_is_not_ready_in_time(world: World) -> None:
    early, *late = [await world.order(f"order-{number:02}") for number in range(13)]
    await report(world, early, "True", "AllReady")
    wait = f"wait --all -n {world.order_ns}"
    said = await cli(world, f"{wait} --timeout 1")
    assert (said.code, said.out) == (1, f"{early.workflow_id}: Ready=True\n")
    errors = [line.split()[1] for line in said.err.splitlines() if line.startswith("error:")]
    assert errors == [each.workflow_id for each in late]
    lines = (await cli(world, f"{wait} --timeout 1 -o json")).json["error"]["message"].splitlines()
    reasons = [line.partition(" after 1 s: ")[2] for line in lines]
    assert reasons[0]
    assert reasons == [reasons[0]] * len(late)
    for ref in late:
        await report(world, ref, "True", "AllReady")
    assert len((await cli(world, f"{wait} -o json")).json["orders"]) == 13
    assert (await cli(world, f"{wait} -l no=such")).code == 1
    assert (await cli(world, f"{wait} -l no=such --for delete")).code == 0


async def test_a_list_is_filtered_by_label_plane_and_name(world: World) -> None:
    near, afar = await world.order("near"), await world.order("afar", cluster=TARGET)
    await world.admin.patch(KEYSTONE_PROJECT, near.namespace, near.name, {"metadata": {"labels": {"tier": "gold"}}})
    plane = (await world.live(near))["spec"]["controlPlaneRef"]

    async def names(words: str) -> list[str]:
        said = await cli(world, f"{words} -n {world.order_ns} -o name")
        assert said.code == 0, said
        return [each.removeprefix("keystoneproject.c5c3.io/") for each in said.out.split()]

    assert await names("list -l 'tier in (gold, silver)'") == await names("get ksproj near") == ["near"]
    assert await names("list -l '!tier'") == [f"afar@{TARGET}"]
    assert len(await names(f"list ksproj --plane {plane['namespace']}/{plane['name']}")) == 2
    assert await names("list --plane another") == []
    everywhere = (await cli(world, f"list ksproj --plane {plane['namespace']}/{plane['name']} -o name")).out.split()
    deleted = await cli(world, f"wait {' '.join(everywhere)} --for delete --timeout 0")
    assert all(ref.workflow_id in deleted.err for ref in (near, afar))
    as_json, as_yaml = [await cli(world, f"list -n {world.order_ns} -o {form}") for form in ("json", "yaml")]
    assert yaml.safe_load(as_yaml.out) == as_json.json
    said = await cli(world, f"get ksproj/naer -n {world.order_ns}")
    assert (said.code, f"Did you mean {near.workflow_id}" in said.err) == (1, True)
    said = await cli(world, "list -l 'a in ('")
    assert (said.code, "is not a label selector" in said.err) == (2, True)


async def test_a_watch_reports_each_change_of_a_matching_order_once(world: World) -> None:
    here = await world.order("here")
    async with started(world, f"list ksproj -w --not-ready -n {world.order_ns} -o json") as output:

        async def event() -> tuple[str, str, str]:
            found = json.loads(await output.readline())
            return found["type"], found["order"]["name"], found["order"]["reason"]

        assert await event() == ("ADDED", "here", "-")
        afar = await world.order("afar", cluster=TARGET)
        assert await event() == ("ADDED", "afar", "-")
        await world.annotate(here, "not", "shown")
        await report(world, here, "True", "AllReady")
        assert await event() == ("MODIFIED", "here", "AllReady")
        await world.delete(here)
        await world.delete(afar)
        assert await event() == ("DELETED", "afar", "-")


async def test_misspelled_names_get_suggestions_and_the_shell_completes_names(world: World) -> None:
    here, afar = await world.order("accounting"), await world.order("warehouse", cluster=TARGET)
    for words, meant in (
        ("explain ksproj/acounting", here),
        ("rotate accounting", here),
        ("wait ksproj/warehouse", afar),
    ):
        said = await cli(world, f"{words} -n {world.order_ns}")
        assert (said.code, f"Did you mean {meant.workflow_id}" in said.out + said.err) == (1, True), said
    assert f"management, {TARGET}" in (await cli(world, f"pause ksproj {afar.key}@egde-1")).err
    line = f"c5c3-orders wait -n {world.order_ns} ksproj/acc"
    said = await cli(world, "", _C5C3_ORDERS_COMPLETE="bash_complete", COMP_WORDS=line, COMP_CWORD="4")
    assert said.out == "plain,ksproj/accounting\n"


async def test_explain_suggests_a_remedy_for_an_order_whose_run_was_terminated(world: World) -> None:
    ref = await world.order()
    client = await Client.connect(temporal.address(world.stack))
    await (await client.start_workflow(ref.kind, id=ref.workflow_id, task_queue=world.order_ns)).terminate()
    assert "c5c3-orders pause" in (await cli(world, f"explain {ref.workflow_id}")).line("no running workflow")


async def test_explain_shows_a_step_that_no_worker_has_started_as_queued(world: World) -> None:
    ref = await world.order()
    client = await Client.connect(temporal.address(world.stack), data_converter=pydantic_data_converter)
    workflows, runner = list(REGISTRY.workflows), UnsandboxedWorkflowRunner()
    async with Worker(client, task_queue=world.order_ns, workflows=workflows, workflow_runner=runner):  # no activities
        run = await client.start_workflow(ref.kind, id=ref.workflow_id, task_queue=world.order_ns)
        try:
            await until(run.describe, lambda found: bool(found.raw_description.pending_activities))
            assert (await cli(world, f"explain {ref.workflow_id}")).line(
                "admit has been queued", "shared by all tenants"
            )
        finally:
            await run.terminate()


async def test_explain_gives_a_tenant_at_most_one_note_about_parts_that_it_cannot_read(
    world: World, tmp_path: Path
) -> None:
    ref, login = await world.order(), tmp_path / "owner"
    pki.client_kubeconfig(world.stack, "management", "owner", login)
    meta = {"metadata": {"name": "owner", "namespace": ref.namespace}}
    rule = {"apiGroups": ["c5c3.io"], "resources": ["keystoneprojects"], "verbs": ["*"]}
    binding = {"roleRef": {"kind": "Role", "name": "owner"}, "subjects": [{"kind": "User", "name": "owner"}]}
    await world.admin.create(Kind(RBAC, "v1", "roles", "Role"), {**meta, "rules": [rule]})
    await world.admin.create(Kind(RBAC, "v1", "rolebindings", "RoleBinding"), {**meta, **binding})

    said = await cli(world, "list", login)
    assert (said.code, said.out, said.err.count("\n"), "-n NAMESPACE" in said.err) == (1, "", 1, True)
    said = await cli(world, f"doctor -n {ref.namespace} -o json", login)
    assert (said.code, {each["state"] for each in said.json["checks"]}) == (0, {"ok"})
    assert "only the platform team can check" in said.out
    assert f"0 of 1 orders in {ref.namespace} are Ready" in said.out
    for words in (f"list -n {ref.namespace}", f"explain {ref.workflow_id}"):
        said = await cli(world, words, login)
        assert (said.code, ref.key in said.out) == (0, True)
        assert said.err.count("no access") == said.err.count("\n") == words.startswith("list")
    assert ref.workflow_id in (await cli(world, f"pause {ref.workflow_id}s", login)).err.partition("Did you mean")[2]
    with closed_port() as address:
        for given, notes in (({"temporal_address"}, 1), (set(), 0)):
            settings = CommandLineSettings.model_construct(given, temporal_address=address)
            async with CliClients(REGISTRY, settings, login, None) as reach:
                found = await explain.build_report(reach, ref)
            assert (found.failed, len(found.problems)) == ((), notes)


async def test_broken_cluster_registrations_are_reported_and_other_clusters_are_still_listed(world: World) -> None:
    async def other_service(request: web.BaseRequest) -> web.Response:
        return web.Response(text={"html": "<html>", "object": "{}", "array": "[]"}[request.path.split("/")[1]])

    def changed(token: object = "s3cret", **cluster: str) -> Object:
        config: Object = json.loads(kube.kubeconfig(world.stack, "target", "operator").read_text())
        config["users"][0]["user"] = {"token": token}
        config["clusters"][0]["cluster"] |= cluster
        return config

    ref = await world.order(cluster=TARGET)
    async with RawTestServer(other_service) as server, AsyncExitStack() as cleanup:
        bad = {f"bad-{each}": changed(server=str(server.make_url(f"/{each}"))) for each in ("html", "object", "array")}
        bad |= {"bad-token": changed("s3cret\nmore"), "bad-login": changed(), "bad-shape": {"users": 5}}
        for name, config in {**bad, "management": changed()}.items():
            meta = {"name": name, "namespace": REGISTRATIONS, "labels": REGISTRATION_LABEL}
            data = {"kubeconfig": base64.b64encode(json.dumps(config).encode()).decode()}
            made = await world.admin.create(SECRET, {"metadata": meta, "data": data})
            cleanup.push_async_callback(world.admin.delete, SECRET, REGISTRATIONS, name, made["metadata"]["uid"])
        listed, doctor = await cli(world, "list"), await cli(world, "doctor -o wide")
        for name in bad:
            said = await cli(world, f"explain ksproj {ref.key}@{name}")
            assert (said.code, "could not be read" in said.out) == (1, True), said
    assert (listed.code, f"{ref.key}@{TARGET}" in listed.out) == (1, True)
    assert sorted(line.partition(":")[0] for line in listed.err.splitlines()) == [*sorted(bad), "management"]
    assert {line.split(": ")[1] for line in listed.err.splitlines()} == {"error"}
    assert all(doctor.line("fail", "targets", name) for name in bad)
    assert doctor.line(f"the kubeconfig for {TARGET} has all")
    assert doctor.line("fail", "under another name")
    assert "s3cret" not in listed.err + doctor.out
