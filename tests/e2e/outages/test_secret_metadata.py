"""`spec.secret.labels` and `spec.secret.annotations`, with an admission policy and a replicator."""

import asyncio
import json
import shlex
from contextlib import asynccontextmanager
from functools import partial

import pytest

from deploy.local import kube
from tests.support.stack.admission_policy import admission_policy
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders, working_throughout
from tests.support.stack.kinds import DELIVERING, delivered_to, kind_of
from tests.support.stack.people import editor
from tests.support.stack.services import Service, account
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, unique, until
from tests.support.stack.tenants import CHILD_RESOURCES, Tenant

pytestmark = pytest.mark.timeout(900)

INSTANCE = "app.kubernetes.io/instance"
OPTIONS = "argocd.argoproj.io/compare-options"
DENIAL = "this Secret needs an instance label"
TEMPLATE = "{{ .password }} {{"


@asynccontextmanager
async def label_policy(stage, tenant):
    """Within the block, Secrets in team-a need the instance label, except for the secret store's certificate."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["secrets"]}
    policy = {
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "team-a"}},
            "resourceRules": [rule],
            "excludeResourceRules": [{**rule, "resourceNames": ["eso-tenant-client-tls"]}],
        },
        "validations": [{"expression": f"'{INSTANCE}' in object.metadata.?labels.orValue({{}})", "message": DENIAL}],
    }
    async with admission_policy(stage, policy):
        attempt = partial(tenant.run, "kubectl -n team-a create secret generic trial --dry-run=server || true")
        await until(attempt, lambda output: DENIAL in output)
        yield


@pytest.fixture
async def tenant(real_stack, other_tenant, tmp_path):
    """The shell of a tenant in team-a."""
    async with editor(real_stack, "team-a", services=True) as variables, working_throughout(other_tenant):
        yield Shell(real_stack, tmp_path, **variables)


@pytest.fixture
async def orders():
    """A list for the test's orders, which are deleted afterward."""
    placed = []
    yield placed
    await asyncio.gather(*(order.delete() for order in placed))
    for order in placed:
        await order.gone(120)


def new_service(stage):
    name = unique("service")
    return Service(stage, name, "team-a", CP, None, account(name, "member"))


async def edit_secrets(tenant, orders, **secret):
    change = shlex.quote(json.dumps({"spec": {"secret": secret}}))
    names = " ".join(f"{order.resource}/{order.name}" for order in orders)
    await tenant.run(f"kubectl -n team-a patch {names} --type merge -p {change}")


async def secret_metadata(order):
    """Returns the labels and annotations of the order's Secret."""
    secret = await kube.get(order.stage.stack, "management", "secrets", "team-a", f"{order.name}-credentials")
    meta = secret["metadata"] if secret else {}
    return meta.get("labels", {}) | meta.get("annotations", {})


async def denied(order):
    """Waits until the order quotes the policy, and returns its status as text."""
    return str(await until(order.status, lambda status: DENIAL in str(status)))


async def test_every_kind_delivers_and_rotates_under_a_policy_that_requires_a_label(real_stack, tenant, orders):
    orders += [*tenant_orders(real_stack, unique("shop"), "team-a"), new_service(real_stack)]
    delivering = [order for order in orders if kind_of(order) in DELIVERING]
    instance = unique("instance")
    async with label_policy(real_stack, tenant):
        await tenant.run("kubectl apply -f -", "\n".join(json.dumps(order.body) for order in orders))
        for order in delivering:
            await denied(order)
            advice = await tenant.run(f"c5c3-orders explain {order.workflow_id} || true")
            assert "spec.secret.labels" in advice
            annotations = {OPTIONS: "IgnoreExtraneous", "note": TEMPLATE}
            await edit_secrets(
                tenant, [order], labels={INSTANCE: instance, "helm.sh/chart": "a"}, annotations=annotations
            )
        first = await credentials_when_ready(orders)
        assert len(await accepted(first)) == len(delivering)

        for order in delivering:
            assert (await secret_metadata(order)).items() >= annotations.items()
        for resource in set(CHILD_RESOURCES.values()):
            children = await kube.items(real_stack.stack, "management", resource, CP.namespace)
            metadata = str([child["metadata"] for child in children])
            assert instance not in metadata
            assert TEMPLATE not in metadata
        labelled = await kube.items(real_stack.stack, "management", "secrets", "team-a", f"{INSTANCE}={instance}")
        (source,) = (each["metadata"] for each in labelled if each["metadata"]["name"].endswith("-source"))
        assert "note" not in source.get("annotations", {})

        await edit_secrets(tenant, delivering, labels={"helm.sh/chart": None}, annotations={OPTIONS: None})
        for order, values in first:
            await until(partial(secret_metadata, order), lambda keys: not keys.keys() & {"helm.sh/chart", OPTIONS})
            is_unchanged = await delivered_to(order) == values
            assert is_unchanged, order.workflow_id

        for order, values in first:
            await tenant.run(f"c5c3-orders rotate {order.workflow_id}")
            rotated = await delivered_to(order)
            is_new = rotated != values
            assert is_new, order.workflow_id
            assert await accepted([(order, rotated)])


async def test_only_rotate_now_changes_a_password_that_a_policy_keeps_from_its_secret(real_stack, tenant, orders):
    for _ in range(2):
        orders += [Tenant(real_stack, unique("user")).user, new_service(real_stack)]
    credentials = await credentials_when_ready(orders)
    without_secret = orders[2:]

    async def rotate(chosen, options=""):
        commands = (f"c5c3-orders rotate {order.workflow_id} --timeout 15 {options} || true" for order in chosen)
        await asyncio.gather(*map(tenant.run, commands))

    async with label_policy(real_stack, tenant):
        for order in without_secret:
            await tenant.run(f"kubectl -n team-a delete secret {order.name}-credentials")
        await rotate(orders)
        assert await accepted(credentials) == [order.workflow_id for order in orders]
        for order in orders:
            assert "spec.secret.labels" in await denied(order)

        await rotate(orders[:2], "--now")
        await until(partial(accepted, credentials[:2]), lambda working: not working)

        # The plain requests are still pending, so the label alone completes them.
        await edit_secrets(tenant, orders, labels={INSTANCE: "shop"})
        await until(partial(accepted, credentials), lambda working: not working)

        async def working():
            return await accepted([(order, values) for order in orders if (values := await delivered_to(order))])

        await until(working, lambda names: len(names) == len(orders), pause=2)


async def test_doctor_does_not_take_a_replicated_secret_for_a_child(real_stack, tenant, orders, tmp_path):
    orders.append(service := new_service(real_stack))
    await credentials_when_ready(orders)
    name = f"{service.name}-credentials"
    original = await kube.get(real_stack.stack, "management", "secrets", "team-a", name)
    meta = {"name": name, "namespace": CP.namespace, "labels": original["metadata"]["labels"]}
    await kube.apply(real_stack.stack, "management", [{"apiVersion": "v1", "kind": "Secret", "metadata": meta}])
    try:
        await service.delete()
        await service.gone()
        report = await Shell(real_stack, tmp_path).run("c5c3-orders doctor -o wide || true")
        assert "c5c3-orders revoke" not in report
        assert "no orphaned child objects" in report
    finally:
        await real_stack.delete("management", "secrets", CP.namespace, name)
