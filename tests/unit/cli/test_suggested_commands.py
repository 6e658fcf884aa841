"""The advice that depends on the installation or on the order. tests/e2e/outages runs the commands."""

import asyncio
import re
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.api.children.ownership import describe_foreign_child
from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_USER, KORC_PROJECT, SECRET
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.keystoneservice import KeystoneServiceSpec
from activities.clients.errors import ClusterError, NotServed
from activities.keystone import messages
from activities.kinds.controlplane import decide
from tests.support.command_line import given_options
from worker.cli import consumers
from worker.cli.cluster import assignments
from worker.cli.cluster.clients import settings
from worker.cli.cluster.orders import order_of
from worker.cli.doctor import installation, orders, permissions, stores
from worker.cli.explain.remedies import chapters
from worker.cli.output.suggestions import cli, kubectl, with_cluster_options
from worker.runtime.installation import Installation

FORBIDDEN = ClusterError("listing", 403, "Forbidden", "")
CATALOG = {"catalog": {"serviceType": "dns"}}
ACCOUNT = {"account": {"project": {"name": "billing", "create": True}}}


def service(**blocks):
    return KeystoneServiceSpec.model_validate({"controlPlaneRef": {"name": "cp"}, **blocks})


@pytest.mark.parametrize(
    ("blocks", "start"),
    [
        (ACCOUNT, "Delete the order"),
        (ACCOUNT | CATALOG, "Remove spec.account from"),
        (ACCOUNT | CATALOG | {"secret": {}}, "Remove spec.account and spec.secret from"),
    ],
)
def test_advice_to_recreate_an_account_is_a_valid_edit_and_names_the_deleted_project(blocks, start):
    advice = messages.account_instructions(service(**blocks), project_is_gone=False)
    assert advice.startswith(start)
    assert "also deletes project 'billing'" in advice
    assert "billing" not in messages.account_instructions(service(**blocks), project_is_gone=True)


def test_order_is_deleted_to_recreate_its_service_only_if_it_has_no_account():
    assert messages.catalog_instructions(service(**CATALOG)).startswith("Delete the order")
    assert messages.catalog_instructions(service(**CATALOG, **ACCOUNT)).startswith("Remove spec.catalog")
    assert messages.catalog_removal_instruction(service(**CATALOG, **ACCOUNT), "X") == "remove spec.catalog from X"


def empty_cluster(namespace="ops", account="c5c3-operator", name=""):
    """A cluster without CRDs and permissions, whose ClusterRoleBinding names this ServiceAccount."""

    async def get(*_):
        return {"subjects": [{"kind": "ServiceAccount", "namespace": namespace, "name": account}]}

    async def deny(*_):
        return {"status": {"allowed": False}}

    async def unserved(*_, **__):
        raise NotServed("list", 404, "NotFound", "no CRD")

    async def schemas(_):
        return {}

    return SimpleNamespace(name=name, get=get, create=deny, list=unserved, schemas=schemas)


async def remedy_for_crd(cluster, kind, given):
    return (await installation.check_crds("any", cluster, (kind,), "default", settings=given))[0].remedy


async def test_install_command_keeps_the_operators_namespace_and_the_cluster():
    given = settings(operator_namespace="ops")
    where = "'--kubeconfig=/my config' --context=prod"
    command = f"`c5c3-orders install --operator-namespace ops {where} | kubectl {where} apply --server-side"
    with given_options("--kubeconfig=/my config", "--context=prod"):
        assert command in (await permissions.checks(empty_cluster(), given, "", "admin"))[0].remedy
        assert command in await remedy_for_crd(empty_cluster(), KEYSTONE_USER, given)
    assert "--serve NAMESPACE --operator-namespace ops" in await remedy_for_crd(
        empty_cluster(), CONTROL_PLANE, settings()
    )


async def test_no_command_is_suggested_that_would_unbind_the_operator():
    in_wrong_namespace = await permissions.checks(empty_cluster(), settings(), "", "admin")
    assert "--operator-namespace ops --service-account c5c3-operator" in in_wrong_namespace[0].remedy
    renamed = empty_cluster("c5c3-system", "mine")
    remedies = [
        check.remedy for check in (*in_wrong_namespace, *await permissions.checks(renamed, settings(), "mine", "a"))
    ]
    remedies.append(await remedy_for_crd(renamed, KEYSTONE_USER, settings()))
    assert [remedy for remedy in remedies if "kubectl" in remedy] == []


async def test_target_cluster_without_a_crd_is_not_advised_to_install_the_operators_roles():
    remedy = await remedy_for_crd(empty_cluster(name="edge-1"), KEYSTONE_USER, None)
    assert remedy.endswith("upgrade the chart target-cluster-access on edge-1")


@pytest.mark.parametrize(("ref", "is_offered"), [({}, True), ({"name": "corp"}, False)])
def test_setup_eso_tenant_is_suggested_only_for_the_store_that_it_creates(ref, is_offered):
    plane = ControlPlane.model_validate({"metadata": {"namespace": "a", "name": "cp"}, "spec": {"secretStoreRef": ref}})
    for advice in (decide.store_missing(plane, "").message, stores._advice_to_create_stores([plane])):
        assert ("setup-eso-tenant" in advice, "spec.secretStoreRef" in advice) == (is_offered, not is_offered)


@pytest.mark.parametrize(
    ("kind", "is_import", "is_offered"),
    [(SECRET, False, True), (KORC_PROJECT, True, True), (KORC_PROJECT, False, False)],
)
def test_deleting_a_foreign_object_is_suggested_only_if_it_manages_nothing(kind, is_import, is_offered):
    advice = describe_foreign_child(kind, "a", "b", is_import=is_import)
    assert ("or delete the object" in advice, "including the data" in advice) == (is_offered, not is_offered)


def test_context_is_added_only_to_the_first_command_because_a_later_one_may_be_a_value():
    with given_options("--context=prod"):
        completed = with_cluster_options("Run `c5c3-orders plane assign a/b c --project 'kubectl get pods'`.")
    assert completed == "Run `c5c3-orders --context=prod plane assign a/b c --project 'kubectl get pods'`."


@pytest.mark.parametrize("cluster", ["", "edge"])
async def test_kubectl_commands_for_a_target_cluster_get_no_context(cluster):
    order = order_of(KEYSTONE_USER, cluster or "management", {"metadata": {"namespace": "a", "name": "b"}})
    clusters = SimpleNamespace(get=AsyncMock(side_effect=FORBIDDEN))
    with given_options("--context=prod"):
        (check,) = orders.force_deleted_orders({("a", cluster): [order]})
        hint = await assignments._existing_namespaces(clusters, None, "pr-*", cluster)
        printed = check.remedy, hint
    assert [text.count("kubectl --context=prod") for text in printed] == ([0, 0] if cluster else [3, 1])


async def test_commands_for_another_machine_or_kubeconfig_get_no_context():
    forbidding = SimpleNamespace(create=AsyncMock(side_effect=FORBIDDEN))
    with given_options("--context=prod"):
        (unchecked,) = await permissions.checks(forbidding, settings(), "", "admin")
        on_laptop = installation.report_unreachable(Installation(login="admin"), "ops")
        for text in (unchecked.remedy, on_laptop.text, consumers.skipped_on(["edge"])):
            assert re.search("`c5c3-orders (doctor|explain)`", text)
        in_pod = installation.report_unreachable(Installation(), "ops")
        assert "kubectl --context=prod -n ops exec" in in_pod.text


async def test_advice_to_start_the_operator_has_the_context(monkeypatch):
    monkeypatch.setattr(installation, "observe_lease_renewal", AsyncMock(return_value=("", False)))
    with given_options("--context=prod"):
        (check,) = await installation._check_watcher(SimpleNamespace(get=AsyncMock(return_value=None)), "ops")
        assert check.remedy.endswith("start `c5c3-orders --context=prod run`")


async def test_command_that_a_thread_builds_has_the_context():
    with given_options("--context=prod"):
        assert await asyncio.to_thread(cli) == "c5c3-orders --context=prod"
    assert cli() == "c5c3-orders"


def test_kubeconfig_from_the_environment_is_repeated_only_for_kubectl(monkeypatch):
    monkeypatch.setenv("C5C3_KUBECONFIG", "k")
    with given_options():
        assert (cli(), kubectl()) == ("c5c3-orders", "kubectl --kubeconfig=k")


def test_every_command_in_the_remedies_gets_the_context():
    ref = OrderRef.parse("KeystoneUser:a/b")
    rows = [row for part in chapters() for table in part.tables for row in table.reasons.values()]
    with given_options("--context=prod"):
        helps = [row.for_order(ref, "", "") for row in rows]
    assert set(re.findall(r"`(?:kubectl|c5c3-orders) ([-\w=]+`?)", " ".join(helps))) <= {
        "--context=prod",
        "run",
        "run`",
        "openbao",
        "openbao`",
    }
