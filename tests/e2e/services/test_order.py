"""KeystoneServices with special names, labels and owners, and the requests and events that one costs."""

import asyncio
from collections.abc import Callable

import pytest

from activities.engine import guard
from deploy.local import kube
from deploy.local.api import Api
from tests.support.audit import OPERATOR, Audit, Request
from tests.support.request_counts import EXPECTED
from tests.support.stack.databases import estate
from tests.support.stack.services import (
    Service,
    account,
    catalog,
    full_service,
    login_of,
)
from tests.support.stack.stage import Object, Stage, unique, until

pytestmark = pytest.mark.timeout(600)
Register = Callable[..., Service]

REQUESTS_TO_READY = EXPECTED["KeystoneService"].until_ready
REQUESTS_TO_DELETE = EXPECTED["KeystoneService"].until_deleted + 1  # the lookup of K-ORC's missing Region CRD
EVENTS = 150


@pytest.mark.prove
@pytest.mark.row("A18")
@pytest.mark.alone
async def test_provisioning_stays_within_its_budget_of_requests_and_history_events(
    real_stack: Stage, register: Register
) -> None:
    """Counted by the API server's audit log and by Temporal, for an order with everything in another namespace."""
    service, audit = full_service(register, "counted"), Audit(real_stack.stack)
    await _until_idle(audit)
    mark = audit.mark()
    await service.place()
    await service.is_ready()
    await service.quiet()
    every = await _all_asked(audit, mark)
    told = max(each.at for each in every if each.resource == "keystoneservices/status")
    asked = [each for each in every if each.at <= told]
    events = await service.events()
    print(f"to Ready: {len(asked)} requests, then {len(every) - len(asked)} more; {events} events")
    assert len(asked) <= REQUESTS_TO_READY, "\n".join(map(str, asked))
    assert events <= EVENTS


@pytest.mark.prove
@pytest.mark.row("S15")
@pytest.mark.alone
async def test_deletion_stays_within_its_budget_of_requests_and_history_events(
    real_stack: Stage, register: Register
) -> None:
    """Counts until the order is gone. That signals the run again, which may check for a re-created order."""
    service, audit = full_service(register, "counted"), Audit(real_stack.stack)
    await service.place()
    await service.is_ready()
    await service.quiet()
    mark, before = audit.mark(), await service.events()
    await service.delete()
    await service.gone()
    await until(service.open_runs, lambda runs: not runs)
    every = await _all_asked(audit, mark)
    released = max(each.at for each in every if each.verb == "update" and each.resource == "keystoneservices")
    asked = [each for each in every if each.at <= released]
    more = [str(each) for each in every if each.at > released]
    print(f"to be gone: {len(asked)} requests, then {more}; {await service.events() - before} events")
    assert len(more) <= 1, more
    assert await service.events() <= EVENTS
    # Two requests are repeated after each conflict with K-ORC, and whenever the write guard's reads have expired.
    conflicts = sum(each.code == 409 for each in asked)
    expiries = (released - asked[0].at) // guard._TEARDOWN_READ_SECONDS
    assert len(asked) <= REQUESTS_TO_DELETE + 2 * (conflicts + expiries), "\n".join(map(str, asked))


async def _until_idle(audit: Audit) -> None:
    """On a stack that has just started, the planes are still being reconciled."""
    while True:
        mark = audit.mark()
        await asyncio.sleep(3)
        if not await _all_asked(audit, mark):
            return


async def _all_asked(audit: Audit, mark: int) -> list[Request]:
    """All requests in the period except the watcher's. The stack is otherwise idle."""
    await asyncio.sleep(0.5)
    return [each for each in audit.since(mark, OPERATOR) if not _watchers(each)]


def _watchers(request: Request) -> bool:
    """The watcher's requests are its Lease and its cluster-wide streams without a selector.

    A namespaced watch without a selector is the steps' shared watch.
    """
    everybodys = "Selector" not in request.uri
    streams = everybodys and (request.verb == "watch" or (request.verb == "list" and not request.namespace))
    return streams or request.name == "c5c3-orders-watcher"


async def test_keystoneservice_owned_by_a_plane_is_served_like_any_other_order(
    real_stack: Stage, register: Register
) -> None:
    """As a plane writes it for Glance: in the service's namespace, labelled and owned by the plane."""
    await real_stack.keystone.ensure_role("service")
    service = register(
        name="cp-glance",
        namespace="openstack",
        catalog=catalog("internal", "public", type_="image", serviceName="glance"),
        account=account("service-glance", "service", userName="glance"),
    )
    plane = await kube.get(real_stack.stack, "management", "controlplanes.c5c3.io", "openstack", "cp")
    assert plane is not None
    owner = {
        "apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane", "name": "cp", "uid": plane["metadata"]["uid"],
        "controller": True, "blockOwnerDeletion": True,
    }  # fmt: skip
    service.meta = {"labels": {"c5c3.io/controlplane": "cp"}, "ownerReferences": [owner]}
    await service.place()
    live = await service.is_ready()
    assert live["metadata"]["ownerReferences"] == [owner]
    assert live["metadata"]["labels"] == {"c5c3.io/controlplane": "cp"}
    assert await service.role_names() == {"service"}
    token = await service.logs_in()
    assert token is not None
    assert (token["user"]["name"], token["project"]["name"]) == ("glance", "service-glance")
    assert login_of((await service.credentials())["clouds.yaml"])["username"] == "glance"
    (row,) = await service.service_rows()
    assert len(await real_stack.keystone.endpoints(service=row["id"])) == 2
    await service.delete()
    await service.gone()
    await service.left_nothing()


@pytest.mark.row("S10")
async def test_orders_of_one_name_in_two_namespaces_are_independent(register: Register) -> None:
    name = unique("twin")
    both = [
        register(
            name=name,
            namespace=namespace,
            catalog=catalog("public", serviceName=f"{name}-{namespace}"),
            account=account(f"{name}-{namespace}", "member", userName=f"{name}-{namespace}"),
        )
        for namespace in ("team-a", "team-b")
    ]
    await asyncio.gather(*(each.place() for each in both))
    await asyncio.gather(*(each.is_ready() for each in both))
    first, second = both
    assert first.prefix != second.prefix
    assert await first.logs_in() is not None
    await first.delete()
    await first.gone()
    await first.left_nothing()
    assert await second.logs_in() is not None


@pytest.mark.row("S09")
async def test_keystoneservice_with_a_name_of_63_characters_becomes_ready_and_can_log_in(
    real_stack: Stage, register: Register
) -> None:
    fits = register(
        name=f"{unique('a.b')}.".ljust(63, "x"), catalog=catalog("public"),
        account=account(unique("fits"), "member", userName=unique("fits")),
    )  # fmt: skip
    await fits.place()
    await fits.is_ready()
    assert await fits.logs_in() is not None


async def test_secrets_follow_the_labels_and_annotations_of_their_order(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    stack, service = real_stack.stack, register("labelled", account=account)
    tracked = {"app.kubernetes.io/instance": "shop", "kustomize.toolkit.fluxcd.io/name": "shop"}
    async with estate(real_stack) as ground:
        database = ground.database(unique("labelled"))

        async def metadata() -> list[Object]:
            source = await kube.get(stack, "management", "secrets", service.namespace, f"{service.prefix}source")
            return [(each or {})["metadata"] for each in (source, await service.consumer(), await database.secret())]

        async def values() -> set[str | None]:
            return {
                each.get(field, {}).get("cost-center")
                for each in await metadata()
                for field in ("labels", "annotations")
            }

        for order in (service, database):
            body = order.body
            body["metadata"] |= {"labels": {"cost-center": "7", **tracked}, "annotations": {"cost-center": "7"}}
            await kube.apply(stack, "management", [body])
            await order.is_ready()
        assert await values() == {"7"}
        assert not any(tracked.keys() & each["labels"].keys() for each in await metadata())
        await database.settles()
        users = await database.users()
        for value in ("8", None):
            change = {"metadata": {field: {"cost-center": value} for field in ("labels", "annotations")}}
            for order in (service, database):
                await kube.patch(stack, "management", order.resource, order.namespace, order.name, change)
            await until(values, {value}.issuperset)
        assert await database.users() == users


async def test_a_paused_order_keeps_its_secret_in_a_foreground_deletion(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    service = await register("kept", account=lambda name: account(name, "member")).place()
    await service.is_ready()
    stack, place = real_stack.stack, (service.resource, service.namespace, service.name)
    await kube.patch(stack, "management", *place, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
    try:
        api = Api(kube.kubeconfig(stack, "management"))
        await asyncio.to_thread(api.call, "DELETE", api.path(*place) or "", {"propagationPolicy": "Foreground"})
        # The garbage collector removes the order's reference from what it keeps.
        for read in (service.external_secret, service.push_secret):
            assert await until(read, lambda live: live is None or len(live["metadata"]["ownerReferences"]) == 1)
        assert await service.logs_in()
    finally:
        await kube.patch(stack, "management", *place, {"metadata": {"annotations": {"c5c3.io/paused": None}}})
    await service.gone()
    await until(service.consumer, lambda live: live is None)
