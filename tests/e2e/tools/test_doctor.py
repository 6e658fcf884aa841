"""`doctor` on a healthy stack: as different users, and with a wrong address or namespace for Temporal."""

import time
from datetime import timedelta

import pytest
from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
from temporalio.api.workflowservice.v1 import RegisterNamespaceRequest
from temporalio.client import Client
from temporalio.service import RPCError, RPCStatusCode

from deploy.local import kube
from deploy.local.parts import temporal
from tests.support.command_line import closed_port, failed, found, run
from tests.support.stack.stage import Stage, unique, until
from worker.cli.doctor import permissions

pytestmark = [pytest.mark.alone, pytest.mark.timeout(600)]


async def test_doctor_reports_no_failure_on_a_healthy_stack(real_stack: Stage) -> None:
    order = await real_stack.order(unique("well")).place()
    try:
        await order.is_ready()
        said = await run(real_stack.stack, "doctor", "-o", "json", "--stuck-after", "3600", page="doctor-json")
        assert failed(said) == []
        assert {each["state"] for each in said.json["checks"] if each["area"] == "versions"} == {"ok"}
        assert found(said, "workers are polling")["text"].count("worker@") <= 1, "stopped workers are not listed"
        assert (said.code, said.json["healthy"]) == (0, True)
        for words in (
            ("search attributes",),
            ("workers are polling", "and responding"),
            ("CRDs are installed with the required API versions",),
            ("is renewing the Lease", "watcher"),
            ("no conflicting operator is running",),
            ("connected to edge-1",),
            ("ServiceAccount c5c3-system/c5c3-operator has all",),
            ("the kubeconfig for edge-1 has all",),
            ("no orphaned child objects or name claims",),
            ("OpenBao at",),
        ):
            assert [each for each in said.json["checks"] if all(word in each["text"] for word in words)], words
        for columns in (80, 160):
            shown = await run(real_stack.stack, "doctor", columns=columns)
            assert shown.code == 0
            assert shown.too_long(columns) == []
    finally:
        await order.delete()
        await order.gone()


async def test_doctor_checks_the_operators_rights_only_if_the_user_may_ask_about_them(real_stack: Stage) -> None:
    began = time.time()
    said = await run(real_stack.stack, "doctor", "-o", "json", user="operator")
    real_stack.provoke(began, time.time())  # it asks for more than the product does, and is refused
    assert found(said, "connected to the API server")["text"].endswith(
        "system:serviceaccount:c5c3-system:c5c3-operator"
    )
    assert found(said, "ServiceAccount c5c3-system/c5c3-operator has all")["state"] == "ok"
    assert found(said, "other CRDs are installed with the required API versions")["state"] == "ok"
    assert not [each for each in said.json["checks"] if "you are not allowed to list leases" in each["text"]]

    read = [{"apiGroups": ["c5c3.io"], "resources": ["*"], "verbs": ["get", "list"]}]
    await kube.grant(real_stack.stack, "management", "reader", role="stack:reader", rules=read)
    said = await run(real_stack.stack, "doctor", "-o", "json", user="reader")
    told = found(said, "you are not allowed to check the permissions of")
    assert (told["state"], "worker pod" in told["remedy"]) == ("warn", True)
    assert found(said, "not checked", "c5c3-orders-watcher")["state"] == "warn"


async def test_doctor_reports_an_unreachable_temporal_and_an_unprepared_namespace(real_stack: Stage) -> None:
    here = real_stack.stack
    with closed_port() as address:
        said = await run(here, "doctor", "-o", "json", "--temporal-address", address)
    assert said.code == 1
    assert found(said, f"Temporal at {address} is unreachable")["state"] == "fail"
    said = await run(here, "doctor", "-o", "json", "--temporal-namespace", "no-such-one")
    assert "temporal operator namespace create" in found(said, "has no namespace 'no-such-one'")["text"]

    name = await lacking(here_of(real_stack), "OrderReason")
    said = await run(here, "doctor", "-o", "json", "--temporal-namespace", name)
    told = found(said, "lacks search attributes")
    assert "search-attribute create" in told["remedy"]
    assert "--name OrderReason --type Keyword" in told["remedy"]
    assert "--name OrderReady" not in told["remedy"]
    assert found(said, "no worker is polling the task queue c5c3-orders")["state"] == "fail"


def here_of(stage: Stage) -> str:
    return temporal.address(stage.stack)


async def lacking(address: str, attribute: str) -> str:
    """A Temporal namespace with every search attribute but this one."""
    name, client = "cli-doctor", await Client.connect(address)
    request = RegisterNamespaceRequest(namespace=name)
    request.workflow_execution_retention_period.FromTimedelta(timedelta(days=1))
    try:
        await client.workflow_service.register_namespace(request)
    except RPCError as error:
        if error.status != RPCStatusCode.ALREADY_EXISTS:
            raise
    there = {each: 2 for each in temporal.SEARCH_ATTRIBUTES if each != attribute}  # 2: Keyword

    async def add() -> bool:
        try:
            await client.operator_service.add_search_attributes(
                AddSearchAttributesRequest(namespace=name, search_attributes=there)  # type: ignore[arg-type]
            )
        except RPCError as error:
            return error.status == RPCStatusCode.ALREADY_EXISTS
        return True

    await until(add, bool, pause=0.5)
    return name


def test_doctors_list_of_needed_rights_is_read_from_the_manifests() -> None:
    """The expected rights are counted independently from the files."""
    needed = permissions.needed_on_management("c5c3-system")
    assert permissions.Permission("openstack.k-orc.cloud", "users/status", "patch") in needed
    assert permissions.Permission("coordination.k8s.io", "leases", "update", "c5c3-system") in needed
    assert permissions.Permission("", "secrets", "patch") in permissions.needed_on_target([None], [])
