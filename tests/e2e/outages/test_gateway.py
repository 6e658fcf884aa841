"""Deletions and `revoke` while a gateway answers in Keystone's place, and K-ORC has a token."""

import asyncio
import json
import re
from functools import partial

import pytest

from activities.api.kubernetes.kinds import KORC_GROUP
from deploy.local import kube
from tests.support.stack.admission_policy import admission_policy
from tests.support.stack.gateway import NO_RESPONSE, gateway_before_keystone
from tests.support.stack.services import account, catalog
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CHILDREN, CP, ORDERS, until

pytestmark = pytest.mark.timeout(900)

# K-ORC's words for a 404, to a search and to an import by id.
WAITS_AFTER_404 = re.compile(r"until Keystone responds \(K-ORC: [^)]*(created externally|does not exist|but got 404)")


async def has_judged_the_404(order):
    """Waits until the order is gone, or quotes K-ORC's report of the 404 and still waits for Keystone."""
    await until(order.live, lambda live: live is None or bool(WAITS_AFTER_404.search(json.dumps(live["status"]))))


async def test_gateways_404_does_not_count_as_a_finished_deletion_or_revocation(real_stack, tenants, entries):
    tenant, entry = tenants(), entries("public")
    credential = tenant.order("KeystoneApplicationCredential", f"{tenant.name}-leaving", **tenant.pair)
    role = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-reader", **tenant.pair, role="reader")
    user, project = (tenant.order(kind, f"{tenant.name}-leaving-alone") for kind in ("KeystoneUser", "KeystoneProject"))
    leaving, replaced = (credential, role, user, project, entry), tenant.credential

    async with gateway_before_keystone(real_stack) as gateway:
        await asyncio.gather(tenant.ready(), entry.place())
        await entry.is_ready()
        logins = {order.name: await order.delivered() for order in (credential, user, replaced)}
        generation = (await replaced.status())["credentialGeneration"] + 1
        await replaced.edit(credentialGeneration=generation)
        await replaced.ready_with(credentialGeneration=generation, previousCredentialGeneration=generation - 1)

        with gateway.answering(404) as fault:
            await role.delete()  # it comes first, because it would wait for the deleted credential
            await has_judged_the_404(role)
            others = (credential, user, project, entry)
            await asyncio.gather(replaced.backdate("previousCredentialDeleteAt"), *(each.delete() for each in others))
            await asyncio.gather(*(has_judged_the_404(each) for each in (*others, replaced)))
            await fault.answered(count=2 * len(leaving))
            gone_early = [each.kind for each in leaving if await each.live() is None]
            forgotten = "previousCredentialID" not in await replaced.status()

        await asyncio.gather(*(each.gone(120) for each in leaving))
        # The removed role causes one more rotation, after which the order has another previous credential.
        await until(replaced.status, lambda status: status.get("previousCredentialGeneration") != generation - 1, 120)
        await replaced.is_ready()
        left = {
            "logins": [name for name, values in logins.items() if await user.logs_in(values)],
            "roles": await tenant.roles() - {"member"},
            "projects": [row["name"] for row in await real_stack.keystone.projects(name=project.name)],
            "services": [row["name"] for row in await entry.rows()],
        }
    assert (gone_early, forgotten, {what: rows for what, rows in left.items() if rows}) == ([], False, {})


async def test_revoke_finishes_after_an_outage_has_interrupted_creations(real_stack, entries, place, tmp_path):
    entry, project, shell = entries("public"), place(), Shell(real_stack, tmp_path)
    revoke = "c5c3-orders revoke team-a --yes"

    def creations(request):
        return request.method == "POST" and request.path in ("/v3/endpoints", "/v3/projects")

    async def enabled():
        (service,) = await entry.rows()
        endpoints = await real_stack.keystone.endpoints(service["id"])
        return [row["enabled"] for row in (*endpoints, *await real_stack.keystone.projects(name=project.name))]

    async with gateway_before_keystone(real_stack) as gateway:
        try:
            with gateway.answering(NO_RESPONSE, to=creations) as fault:
                await asyncio.gather(entry.place(), project.place())
                await asyncio.gather(fault.answered("endpoints"), fault.answered("projects"))
                assert "Timed out" in await shell.run(f"! {revoke} --disable-projects --timeout 10s")
            await shell.run(f"{revoke} --disable-projects --timeout 90s")
            assert await enabled() == [False, False]
            created = [json.loads(request.body) for request in gateway.relayed if creations(request)]
            assert [body["endpoint"]["enabled"] for body in created if "endpoint" in body] == [False]
        finally:
            await shell.run(f"{revoke} --undo")
        await asyncio.gather(entry.is_ready(), project.is_ready())
        assert await enabled() == [True, True]


async def test_import_that_korc_has_read_during_a_404_recovers_by_itself(real_stack, register):
    service = register(account=lambda _: account("admin", create=False))
    async with gateway_before_keystone(real_stack) as gateway:
        await (await service.place()).is_ready()
        with gateway.answering(404):
            place = ("management", CHILDREN, service.plane.namespace, f"{service.prefix}project")
            await kube.patch(real_stack.stack, *place, {"status": {"conditions": None}}, "status")  # wakes K-ORC
            await service.reads("account", "ServiceAccountsFailed")
        await service.is_ready(60)


async def test_korcs_receipt_confirms_each_deletion_that_keystone_has_accepted(real_stack, register):
    """This fails if K-ORC rewords its receipt, because the operator then looks each resource up again."""
    service = register(
        catalog=catalog("public"), account=lambda name: account(name, "member", credentialType="ApplicationCredential")
    )
    lookups = set()

    async def note_lookups():
        for plural in ("users", "projects", "services", "endpoints", "applicationcredentials"):
            for child in await kube.items(real_stack.stack, "management", f"{plural}.{KORC_GROUP}", CP.namespace):
                name = child["metadata"]["name"]
                if name.startswith(service.name) and re.search(r"(deleted|credential-v1)-search-probe", name):
                    lookups.add(name)
        return await service.live()

    await (await service.place()).is_ready()
    await service.delete()
    await until(note_lookups, lambda live: live is None, pause=0)
    assert lookups == set()
    assert [await read() for read in (service.service_rows, service.user_rows, service.project_rows)] == [[]] * 3


@pytest.mark.parametrize("collection", ["users", "projects", "services", "endpoints"])
async def test_404s_that_begin_with_the_delete_request_leave_nothing(real_stack, register, collection):
    service = register(catalog=catalog("public"), account=lambda name: account(name, "member"))
    deletions = []

    def from_the_deletion_on(request):
        if request.method == "DELETE" and re.fullmatch(rf"/v3/{collection}/\w+", request.path):
            deletions.append(request)
        return bool(deletions)

    async with gateway_before_keystone(real_stack) as gateway:
        await (await service.place()).is_ready()
        with gateway.answering(404, to=from_the_deletion_on) as fault:
            await service.delete()
            await fault.answered(count=4)
            assert await service.live()
        await service.gone(120)
        assert deletions[0].path in [request.path for request in gateway.relayed if request.method == "DELETE"]
        assert [await read() for read in (service.service_rows, service.user_rows, service.project_rows)] == [[]] * 3
        await service.left_nothing()


@pytest.mark.parametrize("collection", ["roles", "application_credentials"])
async def test_404_for_the_user_does_not_confirm_a_revocation(real_stack, tenants, collection):
    """K-ORC gives up the user's child during the outage, and the paused order does not repair it."""
    tenant = tenants()
    role = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-reader", **tenant.pair, role="reader")
    leaving, user = role if collection == "roles" else tenant.credential, tenant.user
    deletions = []

    def from_the_deletion_on(request):
        if request.method == "DELETE" and f"/{collection}/" in request.path:
            deletions.append(request)
        return bool(deletions)

    async def set_pause(value):
        where = ("management", user.resource, user.namespace, user.name)
        await kube.patch(real_stack.stack, *where, {"metadata": {"annotations": {"c5c3.io/paused": value}}})

    async with gateway_before_keystone(real_stack) as gateway:
        await tenant.ready(tenant.user, tenant.project, tenant.role, leaving)
        await set_pause("true")
        try:
            with gateway.answering(404, to=from_the_deletion_on) as fault:
                await leaving.delete()
                await fault.answered(count=3)
                await user.patch_child("User", "user", {"status": {"conditions": None}}, "status")  # wakes K-ORC
                await until(
                    lambda: user.child("User", "user"), lambda child: re.search("has been deleted|got 404", str(child))
                )
            await leaving.gone(120)
            assert (await tenant.roles(), await tenant.credentials()) == ({"member"}, [])
            assert await leaving.children() == {}
        finally:
            await set_pause(None)


@pytest.mark.parametrize("collection", ["users", "services", "endpoints"])
async def test_404s_that_begin_with_a_rename_or_a_new_url_create_no_second_resource(real_stack, register, collection):
    """K-ORC 3 drops the ID after the 404, and would then search by the new name or URL."""
    service = register(catalog=catalog("public"), account=lambda name: account(name, "member"))
    updates = []

    def from_the_update_on(request):
        if request.method == "PATCH" and request.path.startswith(f"/v3/{collection}/"):
            updates.append(request)
        return bool(updates)

    async with gateway_before_keystone(real_stack) as gateway:
        with gateway.answering(404, to=from_the_update_on) as fault:
            await service.place()
            if collection == "endpoints":
                await service.is_ready()
                await service.edit(catalog={"endpoints": [{"interface": "public", "url": "https://moved.example.com"}]})
            await fault.answered(collection, count=2)
            await until(service.live, lambda live: re.search("404|has been deleted", json.dumps(live["status"])))
            await asyncio.sleep(3)  # the outage outlasts the order's reaction
        await service.is_ready(180)
        assert sum(each.method == "POST" and each.path == f"/v3/{collection}" for each in gateway.relayed) == 1


async def test_update_recovers_after_korc_has_failed_to_write_its_error_to_the_status(real_stack, place, tmp_path):
    """K-ORC 2.6 stops for good after a broken connection, even if the API server has rejected its report of that."""
    order, shell = place(), Shell(real_stack, tmp_path)
    rule = {"apiGroups": [KORC_GROUP], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": ["projects/status"]}
    policy = {
        "matchConstraints": {"resourceRules": [{**rule, "resourceNames": [order.child]}]},
        "validations": [{"expression": "false"}],
    }
    trial = f"kubectl patch {CHILDREN} {order.child} -n {CP.namespace} --subresource=status --type=merge -p {{}}"

    async with gateway_before_keystone(real_stack) as gateway:
        await (await order.place()).is_ready()
        async with admission_policy(real_stack, policy):
            await until(partial(shell.run, f"{trial} --dry-run=server || true"), lambda output: "denied" in output)
            with gateway.answering(NO_RESPONSE, to=lambda request: request.method == "PATCH") as fault:
                edit = {"spec": {"description": "edited"}}
                await kube.patch(real_stack.stack, "management", ORDERS, order.namespace, order.name, edit)
                await fault.answered()
                await asyncio.sleep(2)  # K-ORC's status write follows
        await until(order.rows, lambda rows: rows[0]["description"] == "edited", 400)
        await order.is_ready()
