"""Ten minutes in which nothing happens cost nothing: not a converged order, and no history of a waiting one.

Both orders are left alone in the same ten minutes. Counted by the API server's audit log and by Temporal, not by us.
"""

import asyncio
import secrets
from dataclasses import dataclass

import pytest
from temporalio.client import Client

from deploy.local import kube
from deploy.local.part import Stack
from deploy.local.parts import planes
from tests.bench import history
from tests.bench.desk import NAMESPACE, Desk, ready, reference
from tests.prove.conftest import SECONDS
from tests.support import audit

pytestmark = pytest.mark.timeout(SECONDS + 300)

FOREIGN = ("gated", "cp")
FOREIGN_NAMESPACE = "team-ext"
GATE = "AdminCredentialReady"
ORDERS = "keystoneprojects.c5c3.io"


@dataclass(frozen=True)
class LeftAlone:
    """What was counted. `ready_by_itself`: the waiting order, once what it waited for came."""

    requests: list[audit.Request]
    converged: tuple[int, int]
    waiting: tuple[int, int]
    attempts: tuple[int, int]
    words: str
    condition: str
    ready_by_itself: bool


@pytest.fixture(scope="module")
def alone(here: Stack) -> LeftAlone:
    return asyncio.run(_leave_alone(here))


async def _leave_alone(here: Stack) -> LeftAlone:
    batch = f"p{secrets.token_hex(3)}"
    converged, waiting = f"{batch}-converged", f"{batch}-waiting"
    log, client = audit.Audit(here), await history.connect(here)
    ids = [reference(converged).workflow_id, reference(waiting, FOREIGN_NAMESPACE).workflow_id]
    async with Desk(here) as desk:
        try:
            await _create_plane(here)
            await _gate(here, "False")
            await desk.order(waiting, batch, namespace=FOREIGN_NAMESPACE, plane=FOREIGN)
            await desk.ordered([converged], batch)
            refused = kube.condition("ProjectReady", "False")
            order = await kube.wait(here, "management", ORDERS, FOREIGN_NAMESPACE, waiting, refused, 30)
            before = [await history.quiet(client, id_, seconds=5) for id_ in ids]
            first, _ = await _pending(client, ids[1])
            mark = log.mark()
            await asyncio.sleep(SECONDS)
            seen = log.since(mark)
            after = [await history.count(client, id_) for id_ in ids]
            attempts, words = await _pending(client, ids[1])
            await _gate(here, "True")
            served = await kube.wait(here, "management", ORDERS, FOREIGN_NAMESPACE, waiting, ready_or_none, 60)
        finally:
            await _gate(here, "True")
            for namespace, name in ((NAMESPACE, converged), (FOREIGN_NAMESPACE, waiting)):
                await _delete(here, namespace, name)
        strangers = [request for request in seen if request.user != "korc"]
        said = (order or {})["status"]["conditions"]
        return LeftAlone(
            requests=audit.naming(strangers, desk.named([converged])),
            converged=(before[0], after[0]),
            waiting=(before[1], after[1]),
            attempts=(first, attempts),
            words=words,
            condition=next(c["reason"] for c in said if c["type"] == "ProjectReady"),
            ready_by_itself=served is not None,
        )


def ready_or_none(order: kube.Object | None) -> bool:
    return order is not None and ready(order)


async def _create_plane(here: Stack) -> None:
    """Creates a second plane that the product does not serve, so that its conditions stay as the test sets them."""
    namespace, name = FOREIGN
    spec = {**planes.managed(here).spec, "namespaceAssignments": [{"namespace": FOREIGN_NAMESPACE}]}
    home = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    await kube.apply(here, "management", [home, *planes.supplied(here, planes.Plane(name, namespace, spec))])


async def _gate(here: Stack, status: str) -> None:
    said = {GATE: (GATE if status == "True" else "CredentialsRejected", "Set by a test in place of the operator")}
    await planes.set_conditions(here, "ControlPlane", *FOREIGN, said, status)


async def _pending(client: Client, workflow_id: str) -> tuple[int, str]:
    """Attempt and last words of the one pending activity."""
    described = await client.get_workflow_handle(workflow_id).describe()
    (activity,) = described.raw_description.pending_activities
    return activity.attempt, activity.last_failure.message


async def _delete(here: Stack, namespace: str, name: str) -> None:
    path = f"/apis/c5c3.io/v1alpha1/namespaces/{namespace}/keystoneprojects/{name}"
    if await kube.get(here, "management", ORDERS, namespace, name):
        await kube.call(here, "management", "DELETE", path)
        await kube.wait(here, "management", ORDERS, namespace, name, lambda seen: seen is None, 60)


@pytest.mark.row("S22")
def test_idle_ready_order_causes_no_api_request(alone: LeftAlone) -> None:
    assert [str(request) for request in alone.requests] == []


@pytest.mark.row("S22")
def test_idle_ready_order_adds_no_history_event(alone: LeftAlone) -> None:
    assert alone.converged[1] == alone.converged[0]


@pytest.mark.row("T05")
def test_waiting_order_adds_no_history_event(alone: LeftAlone) -> None:
    assert alone.waiting[1] == alone.waiting[0]


@pytest.mark.row("T05")
def test_wait_shows_its_cause_and_the_time_of_the_next_poll(alone: LeftAlone) -> None:
    assert alone.attempts[1] > alone.attempts[0]
    assert alone.condition in alone.words
    assert "next check in" in alone.words


def test_waiting_order_becomes_ready_without_a_signal(alone: LeftAlone) -> None:
    assert alone.ready_by_itself
