"""The commands that annotate an order, on real API servers. The tests write the status in a worker's place."""

import asyncio
from collections.abc import Callable

from temporalio import activity
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from activities.api.kubernetes.kinds import KEYSTONE_APPLICATION_CREDENTIAL as CREDENTIAL
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import RESYNC_REQUESTED, ROTATE_NOW
from activities.api.steps.payloads import AdmissionResult, LifecycleState, ObservedOrder
from activities.clients.kube.cluster import Object
from deploy.local import kube
from deploy.local.parts import temporal
from tests.support.cli_runner import cli
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.world import World
from worker.cli.cluster.clients import CliClients, CommandLineSettings
from worker.cli.explain import report as explain
from worker.cli.explain import runs


async def credential(world: World) -> OrderRef:
    ref = OrderRef(kind=CREDENTIAL.kind, cluster="", namespace=world.order_ns, name="leaked")
    spec = {"controlPlaneRef": {"name": "cp"}, "userRef": {"name": "user"}, "projectRef": {"name": "project"}}
    await world.admin.create(CREDENTIAL, {"metadata": {"name": ref.name, "namespace": ref.namespace}, "spec": spec})
    await report(world, ref, "True", "Minted", credentialGeneration=1)
    return ref


async def report(world: World, ref: OrderRef, status: str, reason: str, **fields: object) -> None:
    shared = {"status": status, "reason": reason, "message": "Its words.", "lastTransitionTime": "2026-01-01T00:00:00Z"}
    body = {"conditions": [{"type": each, **shared} for each in ("CredentialReady", "Ready")], **fields}
    await world.admin.patch(CREDENTIAL, ref.namespace, ref.name, {"status": body}, sub="status")


async def annotations(world: World, ref: OrderRef, holds: Callable[[Object], bool]) -> Object:
    async def read() -> Object:
        return dict((await world.live(ref))["metadata"].get("annotations") or {})

    return await until(read, holds)


async def test_rotate_now_restores_a_removed_request_annotation_and_waits_for_the_confirmation(world: World) -> None:
    ref = await credential(world)
    command = asyncio.create_task(cli(world, f"rotate --now {ref.workflow_id} -o json"))
    first = await annotations(world, ref, lambda found: ROTATE_NOW in found)
    await world.annotate(ref, ROTATE_NOW, None)
    second = await annotations(world, ref, lambda found: ROTATE_NOW in found)
    assert second[ROTATE_NOW] == first[ROTATE_NOW]
    answer = {"lastHandledResyncAt": second[RESYNC_REQUESTED], "credentialGeneration": 2}
    await report(world, ref, "True", "Minted", **answer, revokedGeneration=1)
    said = await command
    assert (said.code, said.json["revoked"], said.json["rotated"]["generation"]) == (0, True, 2)


async def test_rotate_now_fails_with_the_cause_while_the_old_credential_may_still_work(world: World) -> None:
    ref = await credential(world)
    for status, reason, seconds in (("True", "Minted", 2), ("False", "NamespaceNotAssigned", 600)):
        await world.annotate(ref, RESYNC_REQUESTED, None)
        command = asyncio.create_task(cli(world, f"rotate --now {ref.workflow_id} --timeout {seconds}"))
        found = await annotations(world, ref, lambda found: RESYNC_REQUESTED in found)
        answer = {"lastHandledResyncAt": found[RESYNC_REQUESTED], "credentialGeneration": 2}
        await report(world, ref, status, reason, **answer)
        said = await command
        assert (said.code, "may still work" in said.err) == (1, True), said
    assert "NamespaceNotAssigned: Its words." in said.err
    await cli(world, f"pause {ref.workflow_id}")
    said = await cli(world, f"rotate --now {ref.workflow_id}")
    assert (said.code, "may still work: the order is paused" in said.err) == (1, True)


async def test_explain_shows_a_run_only_if_it_belongs_to_the_orders_uid(world: World) -> None:
    ref = await world.order()
    address = temporal.address(world.stack)
    client = await Client.connect(address, data_converter=pydantic_data_converter)
    login = kube.kubeconfig(world.stack, "management")
    uids = ["of-another-installation", (await world.live(ref))["metadata"]["uid"]]
    admitted: list[str] = []

    @activity.defn
    async def admit(_: OrderRef) -> AdmissionResult:
        return AdmissionResult(state=LifecycleState.PRESENT, order=ObservedOrder(uid=admitted[-1]))

    runner = UnsandboxedWorkflowRunner()
    queue = world.order_ns
    async with Worker(
        client, task_queue=queue, workflows=REGISTRY.workflows, activities=[admit], workflow_runner=runner
    ):
        for uid, is_shown in zip(uids, (False, True), strict=True):
            admitted.append(uid)
            run = await client.start_workflow(ref.kind, id=ref.workflow_id, task_queue=queue)
            await until(lambda: runs.run_of(client, ref.workflow_id), lambda found: bool(found and found.order_uids))
            for named in (set(), {"temporal_address"}):
                settings = CommandLineSettings.model_construct(named, temporal_address=address)
                async with CliClients(REGISTRY, settings, login, None) as reach:
                    found = await explain.build_report(reach, ref)
                assert (found.run is not None, found.unserved) == (is_shown, False)
                assert bool(found.problems) == (bool(named) and not is_shown)
            await run.terminate()
