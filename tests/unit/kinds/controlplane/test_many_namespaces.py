"""A served plane with many namespaces: its inputs, its requests and its message do not grow with them."""

import asyncio

from activities.api.kubernetes.kinds import SECRET_STORE, SERVICE_ACCOUNT
from activities.api.planes.openbao import MISSING_STORES
from activities.clients.errors import ClusterError
from tests.support.stories.planes import plane_test
from tests.support.world import run

NAMES = [f"tenant-{number:03}" for number in range(100)]


async def allow(story, namespaces):
    await story.edit_plane(korc={"serviceRegistrations": {"allowedNamespaces": namespaces}})


async def with_store(story):
    return {each["metadata"]["namespace"] for each in (await story.admin.list(SECRET_STORE))["items"]} & set(NAMES)


async def message_of(story):
    (verdict,) = story.world.verdicts[story.cp]
    return verdict.message


def intercept(story, before):
    """Awaits `before` with the method and namespace of each request."""
    cluster = story.world.clusters.management
    send = cluster._request

    async def request(method, kind, namespace, *args, **options):
        await before(method, namespace)
        return await send(method, kind, namespace, *args, **options)

    cluster._request = request


@plane_test
async def test_step_input_of_a_plane_does_not_list_its_tenant_namespaces(story):
    await story.begins()
    await allow(story, NAMES)
    await story.edit_plane(namespaceAssignments=[{"namespace": each} for each in NAMES])
    admitted = await run(story.world.orders.admit, story.cp)
    assert "tenant-0" not in admitted.model_dump_json()


@plane_test
async def test_stores_that_do_not_fit_in_one_step_are_written_by_later_steps(story):
    refusing = set(NAMES[:60])

    async def slow(method, namespace):
        if namespace in NAMES:
            await asyncio.sleep(0.6)
        if namespace in refusing and method != "GET":
            raise ClusterError("applying", 404, "NotFound", "no such namespace")

    story.serve(openbao_url="https://openbao.example.org:8200")
    await story.begins()
    await allow(story, NAMES)
    intercept(story, slow)
    await story.world.reconcile(story.cp)
    assert "still to be written" in await message_of(story)
    for _ in range(20):
        await story.world.reconcile(story.cp)
    assert await with_store(story) == set(NAMES) - refusing
    assert await story.reason() == "AdminCredentialReady"
    message = await message_of(story)
    assert message.count("no such namespace") == 3
    assert "57 more" in message

    refusing.clear()
    for _ in range(3):
        await story.world.reconcile(story.cp)
    assert await with_store(story) == set(NAMES)
    assert MISSING_STORES not in await message_of(story)


@plane_test
async def test_only_a_namespace_with_an_incomplete_store_is_read_or_written(story):
    visited = set()

    async def note(_method, namespace):
        visited.add(namespace)

    story.serve(openbao_url="https://openbao.example.org:8200")
    await story.begins()
    await allow(story, NAMES)
    await story.turns(2)
    account = await story.admin.get(SERVICE_ACCOUNT, NAMES[7], "eso-tenant-auth")
    await story.admin.delete(SERVICE_ACCOUNT, NAMES[7], "eso-tenant-auth", account["metadata"]["uid"])
    intercept(story, note)
    await story.world.reconcile(story.cp)
    assert visited & set(NAMES) == {NAMES[7]}
    assert await story.admin.get(SERVICE_ACCOUNT, NAMES[7], "eso-tenant-auth")
