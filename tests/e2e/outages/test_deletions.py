"""The procedures of docs/how-to/deletions.md and of the runbook, beside a second tenant."""

import asyncio
import json
import time
from functools import partial

import pytest
import yaml

from activities.api.orders.requests import DELETION_PROTECTION
from activities.api.planes.openbao import tenant_store
from deploy.local import kube
from deploy.local.parts import mariadb, openbao
from tests import ROOT
from tests.support.command_line import found, run
from tests.support.deploy.installed import ASSIGNED, installed
from tests.support.pages import blocks_under, commands_under
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders, working_throughout
from tests.support.stack.databases import Database, sealed
from tests.support.stack.kinds import check_removal
from tests.support.stack.people import editor
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, condition, unique, until
from tests.support.stack.tenants import Ordered, Tenant

pytestmark = pytest.mark.timeout(1500)

DOCS = ROOT / "docs"
PAGE = DOCS / "how-to" / "deletions.md"
BOOKS = "books"


@pytest.fixture
async def admin(real_stack, tmp_path):
    """An administrator's shell. The namespace `books` exists and is assigned."""
    shell = Shell(real_stack, tmp_path)
    await shell.run(
        "kubectl create namespace books\n"
        "c5c3-orders plane assign openstack/cp books=member --catalog-entries --allow-services books"
    )
    yield shell
    await shell.run(
        "kubectl delete namespace books --ignore-not-found\n"
        "c5c3-orders plane unassign openstack/cp books --withdraw-services books"
    )


async def new_team(stage, shell):
    """Applies the output of `new team`, which is saved as ~/books.yaml. Returns the orders by kind."""
    printed = await shell.run(
        "c5c3-orders new team books -n books --plane openstack/cp --deletion-policy Delete | tee ~/books.yaml"
    )
    await shell.run("kubectl apply -f ~/books.yaml && c5c3-orders wait -f ~/books.yaml")
    orders = {}
    for body in yaml.safe_load_all(printed):
        orders[body["kind"]] = Ordered(stage, body["kind"], body["metadata"]["name"], BOOKS, "management", CP, {})
    return orders


async def ids_of(orders):
    statuses = [(await order.is_ready())["status"] for order in orders.values()]
    return [{key: value for key, value in status.items() if key.endswith("ID")} for status in statuses]


async def force_delete(shell, namespace):
    body = json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}, "spec": {}})
    await shell.run(f"kubectl replace --raw /api/v1/namespaces/{namespace}/finalize -f -", body)


async def test_namespace_that_is_force_deleted_during_a_keystone_outage_loses_all_access(
    real_stack, admin, other_tenant
):
    name = unique("forced")
    await kube.apply(real_stack.stack, "management", tenant_store(BOOKS, openbao.url(real_stack.stack)))
    service = Service(real_stack, f"{name}-api", BOOKS, CP, catalog("public"), account(f"{name}-api", "member"))
    orders = [*tenant_orders(real_stack, name, BOOKS), service]
    credentials = await credentials_when_ready(orders)

    async with real_stack.without("keystone"):
        await admin.run("kubectl delete namespace books --wait=false")
        for order in orders:
            await until(order.live, lambda live: live is None or "deletionTimestamp" in live["metadata"])
        await force_delete(admin, BOOKS)
        assert await kube.get(real_stack.stack, "management", "namespaces", None, BOOKS) is None
        # Newer versions of Kubernetes allow updates in a missing namespace. No policy matches a status update.
        patch = f"kubectl -n books patch keystoneservice/{service.name} --subresource=status --type=merge -p {{}}"
        allows_updates = "NotFound" not in await admin.run(f"{patch} --dry-run=server || true")

    async with working_throughout(other_tenant):
        await until(partial(accepted, credentials), lambda working: not working)
        for read in (real_stack.keystone.users, real_stack.keystone.projects):
            await until(partial(read, name=name), lambda rows: not rows)

        if not allows_updates:
            doctor = await run(real_stack.stack, "doctor", "-o", "json", "--stuck-after", "1")
            finding = found(doctor, "namespace books was force-deleted")
            assert [each for each in doctor.json["checks"] if each["state"] == "fail"] == [finding]
            (finish,) = commands_under(PAGE, "If the namespace was force-deleted")
            assert " ".join(finish.split()) in finding["remedy"]
            await admin.run(finish)
        await check_removal(real_stack, orders, credentials)


async def test_orders_that_a_forced_deletion_has_missed_are_reported_and_can_be_torn_down(
    real_stack, admin, other_tenant
):
    user = Tenant(real_stack, unique("missed"), BOOKS).user
    credentials = await credentials_when_ready([user])
    async with real_stack.without("controllers-management"):
        await admin.run("kubectl delete namespace books --wait=false")
        await force_delete(admin, BOOKS)
    finding = found(await run(real_stack.stack, "doctor", "-o", "json"), "namespace books was force-deleted")
    assert "credentials are still valid" in finding["text"]
    async with working_throughout(other_tenant):
        await admin.run(finding["remedy"].partition("run: ")[2])
        await check_removal(real_stack, [user], credentials)


async def test_namespace_with_a_paused_order_terminates_after_the_documented_steps(real_stack, admin, other_tenant):
    listing, unpause = commands_under(PAGE, "Namespace stuck in Terminating")
    orders = await new_team(real_stack, admin)
    user = orders["KeystoneUser"]
    password = await user.delivered()
    async with working_throughout(other_tenant):
        await admin.run("c5c3-orders pause ksuser/books-owner -n books && kubectl delete namespace books --wait=false")
        await user.wait_for_message("Ready", "Deletion waits")
        assert "Paused" in await admin.run(listing)
        await admin.run(unpause)
    assert await user.logs_in(password) is None


@pytest.mark.parametrize(
    ("kind", "blocked", "blocker"),
    [
        ("KeystoneUser", "ksuser/books-owner", "ksrole/books-owner-member"),
        ("KeystoneProject", "ksproj/books", "ksrole/books-owner-member"),
        ("KeystoneRoleAssignment", "ksrole/books-owner-member", "ksappcred/books"),
    ],
)
async def test_tenant_undoes_a_blocked_deletion_and_keeps_ids_and_credentials(
    real_stack, admin, other_tenant, tmp_path, kind, blocked, blocker
):
    steps = "\n".join(commands_under(PAGE, "Undo a blocked deletion"))
    steps = steps.replace("ksrole/books-owner-member", blocker).replace("ksuser/books-owner", blocked)
    async with editor(real_stack, BOOKS) as login:
        tenant = Shell(real_stack, tmp_path, **login)
        orders = await new_team(real_stack, tenant)
        before = await ids_of(orders)
        own = [
            (orders[each], await orders[each].delivered()) for each in orders if each.endswith(("User", "Credential"))
        ]
        async with working_throughout([*other_tenant, *own]):
            # Argo CD deletes in the foreground.
            await tenant.run(f"kubectl -n books delete {blocked} --cascade=foreground --wait=false")
            await orders[kind].wait_for_message("Ready", "you can undo it")
            for order in orders.values():
                await order.protect()
            assert "Warning" not in await tenant.run(f"cd\n{steps}")
            assert await ids_of(orders) == before
            for order, values in own:
                assert await order.delivered() == values


async def argo_sync(shell, previous, wanted):
    """Prunes, applies, and prunes what has `PruneLast`, as Argo CD does. Returns the error of a failed apply."""
    names = {(body["kind"], body["metadata"]["name"]) for body in wanted}
    pruned = [body for body in previous if (body["kind"], body["metadata"]["name"]) not in names]
    last = [body for body in pruned if "PruneLast=true" in str(body["metadata"].get("annotations"))]

    async def prune(bodies):
        if bodies:
            await shell.run("kubectl delete --cascade=foreground --timeout=60s -f -", yaml.safe_dump_all(bodies))

    await prune([body for body in pruned if body not in last])
    output = await shell.run("kubectl apply -f - || echo FAILED", yaml.safe_dump_all(wanted))
    if "FAILED" in output:
        return output
    await prune(last)
    return ""


async def test_renaming_the_user_in_argo_cds_order_and_reverting_it_keeps_the_users_id(real_stack, admin, tmp_path):
    orders = await new_team(real_stack, admin)
    before = await ids_of(orders)
    text = (tmp_path / "books.yaml").read_text()
    original = list(yaml.safe_load_all(text))
    renamed = list(yaml.safe_load_all(text.replace("name: books-owner\n", "name: books-admin\n")))
    credential = orders["KeystoneApplicationCredential"]
    async with working_throughout([(credential, await credential.delivered())]):
        assert "userRef is immutable" in await argo_sync(admin, original, renamed)
        await admin.run("c5c3-orders wait ksuser/books-admin -n books")
        assert await argo_sync(admin, [*original, *renamed], original) == ""
    assert await ids_of(orders) == before
    assert await real_stack.keystone.users(name="books-admin") == []


async def test_removed_finalizer_gives_a_warning_and_the_doctors_advice_revokes_the_password(
    real_stack, admin, other_tenant, tmp_path
):
    (database,) = [order for order in tenant_orders(real_stack, unique("left"), BOOKS) if isinstance(order, Database)]
    credentials = await credentials_when_ready([database])
    (tmp_path / "order.yaml").write_text(yaml.safe_dump(database.body))
    async with real_stack.without("worker"):
        strip = 'kubectl patch -f ~/order.yaml --type=merge -p \'{"metadata":{"finalizers":null}}\''
        output = await admin.run(f"kubectl delete -f ~/order.yaml --wait=false && {strip}")
    assert "Warning" in output
    assert "its credentials stay valid" in output
    protected = database.body
    protected["metadata"]["annotations"] = {DELETION_PROTECTION: "true"}
    (tmp_path / "order.yaml").write_text(yaml.safe_dump(protected))

    finding = found(await run(real_stack.stack, "doctor", "-o", "json"), database.workflow_id, "has left behind")
    assert "the schema and its data" in finding["remedy"]
    assert finding["remedy"].endswith("c5c3-orders revoke books")
    assert "kubectl" not in finding["remedy"]
    assert await accepted(credentials)
    async with working_throughout(other_tenant):
        await admin.run("\n".join(["cd", *commands_under(PAGE, "Clean up after a removed finalizer")]))
        await check_removal(real_stack, [database], credentials)


async def test_runbook_releases_a_database_without_openbao_and_locks_only_its_users(real_stack, admin, other_tenant):
    (database,) = [
        order for order in tenant_orders(real_stack, unique("lost"), "team-a") if isinstance(order, Database)
    ]
    ((_, values),) = await credentials_when_ready([database])
    query, lock = blocks_under(DOCS / "how-to" / "restore.md", "SQL users without a lease", "sql")
    (release,) = commands_under(DOCS / "runbook.md", "When a system is gone for good")

    async def sql(statement):
        return await asyncio.to_thread(mariadb.execute, real_stack.stack, (statement, ()))

    async with working_throughout(other_tenant), sealed(real_stack):
        await database.delete()
        await until(database.live, lambda live: "OpenBao" in condition(live, "Ready").get("message", ""))
        for (user,) in await sql(query.text.replace("invoices", database.effective)):
            await sql(lock.text.replace("v-kubernetes-order.open-AbCdEfGh", user))
        await admin.run(release.replace("invoices", database.name))
        assert (await database.live(), await database.children()) == (None, [])
        assert (await database.logs_in(values), await database.has_schema()) == (False, False)
    await asyncio.to_thread(database.estate.bao.delete, f"database/mariadb/roles/{database.role}")


async def test_target_namespace_without_the_operators_rolebinding_terminates_with_a_temporary_binding(
    real_stack, helm, other_tenant, tmp_path
):
    (bind,) = commands_under(PAGE, "On a target cluster")
    target = Shell(real_stack, tmp_path, KUBECONFIG=str(kube.kubeconfig(real_stack.stack, "target")))
    async with installed(real_stack, helm, tmp_path), working_throughout(other_tenant):
        orders = Tenant(real_stack, unique("edge"), ASSIGNED, "target").orders
        credentials = await credentials_when_ready(orders)
        began = time.time()
        await target.run(f"kubectl -n {ASSIGNED} delete rolebinding c5c3-operator")
        await target.run(f"kubectl delete namespace {ASSIGNED} --wait=false")
        await until(lambda: target.run(f"kubectl -n {ASSIGNED} get rolebindings -o name"), lambda names: not names)
        await until(orders[0].live, lambda live: "deletionTimestamp" in live["metadata"])
        assert await accepted(credentials)
        await target.run(bind.replace("books", ASSIGNED), seconds=900)
        real_stack.provoke(began, time.time())  # the operator had no RoleBinding
        await check_removal(real_stack, orders, credentials)


@pytest.mark.parametrize("first", ["namespace", "referring orders"])
async def test_policy_that_denies_updates_is_named_and_the_deletion_continues_without_it(real_stack, admin, first):
    listing, _ = commands_under(PAGE, "Namespace stuck in Terminating")
    orders = await new_team(real_stack, admin)
    user = orders["KeystoneUser"]
    password = await user.delivered()
    rule = {"apiGroups": ["c5c3.io"], "apiVersions": ["*"], "resources": ["*"], "operations": ["UPDATE"]}
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": "request.namespace != 'books'"}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": "change-freeze", "validationActions": ["Deny"]},
    }
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "change-freeze"}}
    policy = yaml.safe_dump_all({**head, "kind": kind, "spec": spec} for kind, spec in specs.items())
    await admin.run("kubectl apply -f -", policy)
    try:
        edit = "kubectl -n books label ksuser/books-owner a=b --dry-run=server || true"
        await until(partial(admin.run, edit), lambda output: "denied request" in output)
        if first == "referring orders":
            for kind in ("KeystoneApplicationCredential", "KeystoneRoleAssignment"):
                await admin.run(f"kubectl -n books delete {kind} --all --wait=false")
                await until(orders[kind].live, lambda live: "change-freeze" in str(live["status"]))
        assert await user.logs_in(password)
        await admin.run("kubectl delete namespace books --wait=false")
        await until(partial(admin.run, listing), lambda output: "change-freeze" in output, 60)
        # Referring orders that were deleted while Ready do not block the user's teardown. If the namespace goes first,
        # they may not be Ready, because Kubernetes deletes Secrets and orders in any order.
        if first == "referring orders":
            await until(partial(user.logs_in, password), lambda token: token is None)
        assert await user.live()
    finally:
        await admin.run("kubectl delete -f -", policy)
    await admin.run("kubectl wait --for=delete namespace/books --timeout=3m", seconds=200)
    assert await user.logs_in(password) is None
