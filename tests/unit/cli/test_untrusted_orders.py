"""Whole commands on orders that a tenant has written past the rules of their CRDs."""

import json
import os
from copy import deepcopy

import pytest
from click.testing import CliRunner

from activities.api.orders.requests import ROTATE
from activities.api.planes.plane_spec import describe_quotas
from activities.api.specs.on_targets import SPECS
from activities.api.validation.objects import STATUS, well_formed_status
from activities.kinds.registry import ORDER_KINDS
from tests.support.fakes.static_apiserver import serving
from worker.cli import credentials
from worker.cli.__main__ import main
from worker.cli.cluster.orders import order_of
from worker.cli.doctor import orders
from worker.cli.explain.report import delivered_credential
from worker.cli.output.errors import CommandError

CONTROLS = "\x1b[2J\x9b\x7f\u202e"
FAILING = {"type": "DatabaseReady", "status": "False", "reason": "ControlPlaneNotFound", "message": f"a{CONTROLS}b"}
FORGERIES = {
    "types": {
        "spec": {"controlPlaneRef": [], "passwordGeneration": "2", "rotation": 1, "serviceType": None},
        "status": {"conditions": [1, {"type": []}], "account": 1, "quotas": [1], "serviceID": "s", "connectedUsers": 1},
    },
    "dates": {
        "spec": {"controlPlaneRef": {"name": "cp"}, "passwordGeneration": 2, "rotation": {"interval": "9" * 30 + "h"}},
        "status": {
            "passwordGeneration": -1,
            "lastRotation": "0001-01-01T00:00:00+01:00",
            "credentialExpiresAt": "0001-01-01T00:00:00Z",
            "credentialsRefreshedAt": "9999-12-31T23:59:59Z",
        },
    },
    "name of the plane": {"spec": {"controlPlaneRef": {"name": "../$(evil)"}}, "status": {"conditions": [FAILING]}},
    "namespace of the plane": {
        "spec": {"controlPlaneRef": {"name": "cp", "namespace": "../$(evil)"}},
        "status": {"conditions": [FAILING]},
    },
}
ABOUT_ONE_ORDER = ("explain", "wait --timeout 0", "resync --no-wait", "rotate --timeout 0", "pause", "unpause")


@pytest.fixture
def server(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith(("C5C3_", "TEMPORAL_", "BAO_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.setattr("worker.cli.cluster.clients.CliClients.temporal", None)
    with serving(tmp_path / "config") as server:
        server.add_database("honest")
        server.paths = []
        respond = server.respond
        server.respond = lambda path, body: server.paths.append(path) or respond(path, body)
        yield server


def run(command):
    return CliRunner().invoke(main, command, catch_exceptions=False)


def test_cli_validates_every_kind_that_can_live_on_a_target_cluster():
    assert {kind.resource: kind.spec for kind in ORDER_KINDS if kind.on_targets} == SPECS


@pytest.mark.parametrize("forgery", FORGERIES)
def test_forged_order_breaks_no_command_and_reaches_no_request_or_terminal(server, forgery):
    for kind in SPECS:
        server.add_order(kind.plural, "forged")
        server.objects[kind.plural, "forged"] |= deepcopy(FORGERIES[forgery])
    outputs = [run(f"list -o {form}") for form in ("wide", "json", "yaml")]
    assert len(json.loads(outputs[1].stdout)["orders"]) == len(SPECS) + 1
    outputs += [run(f"{command} {kind}/forged") for command in ABOUT_ONE_ORDER for kind in ("mdbdb", "rmqvhost")]
    outputs += [run("audit")]
    assert outputs[-1].exit_code == 0, outputs[-1].output

    printed = "".join(result.output for result in outputs)
    assert [text for text in ("Error", "evil", *"\x1b\x9b\x7f\u202e") if text in printed] == []
    assert [path for path in server.paths if "evil" in path] == []
    assert server.objects["mariadbdatabases", "forged"]["spec"] == FORGERIES[forgery]["spec"]


@pytest.mark.parametrize("time", ["1001-01-01T00:00:00+23:59", "8999-12-31T23:59:59-23:59"])
def test_well_formed_status_with_every_kinds_fields_breaks_no_check_of_the_doctor(time):
    values = ("text", 2**63 - 1, time, ["text"], {"unknown": {"unknown": 1}}, [{"interface": "public"}])
    status = {}
    for value in values:
        status = well_formed_status(dict.fromkeys(STATUS.fields, value)) | status
    status["conditions"] = [{**FAILING, "type": type_, "lastTransitionTime": time} for type_ in ("Ready", "Other")]
    meta = {"namespace": "a", "name": "forged", "uid": [], "annotations": {ROTATE: "x"}}
    for resource in SPECS:
        order = order_of(resource, "edge-1", {"metadata": meta, "spec": None, "status": status})
        orders.check_waits([order], ORDER_KINDS)
        assert orders.connected_users([order])
        assert delivered_credential(order, ORDER_KINDS[order.kind])
        assert describe_quotas(order.status["quotas"])


def test_order_with_an_impossible_name_is_skipped_with_a_warning(server):
    server.add_order("mariadbdatabases", "x; evil")
    result = run("list mdbdb -o name")
    assert (result.exit_code, result.stdout) == (0, "mariadbdatabase.c5c3.io/a/honest\n")
    assert "without a valid namespace and name" in result.stderr


def test_credential_with_control_characters_is_not_printed_to_a_terminal():
    assert credentials._for_terminal("a:\r\n\tÉ".encode()) == "a:\r\n\tÉ\n".encode()
    for value in (b"\x1b]0;title\x07", b"\x9b2J", b"shown\rhidden"):
        with pytest.raises(CommandError, match="Redirect"):
            credentials._for_terminal(value)
