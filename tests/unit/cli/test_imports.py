"""A command imports no slow library that it does not use."""

import subprocess
import sys

import pytest

from tests import ROOT
from tests.support.fakes.static_apiserver import serving
from worker.cli.__main__ import main

CONNECT_TO_TEMPORAL = {"explain", "describe", "doctor"}
OUTPUTS = {
    "--help": "Usage",
    "version": "c5c3-orders",
    "completion zsh": "compdef",
    "files": "/",
    "list": "MariaDBDatabase",
    "get mdbdb/b": "AllReady",
    "wait mdbdb/b": "Ready=True",
    "wait mdbdb/b --for condition=Unknown": "Unknown",
    "credentials mdbdb/b": "mysql:",
    "credentials mdbdb/a/b --context missing": "missing",
    "pause mdbdb/b": "paused",
    "unpause mdbdb/b": "unpaused",
    "resync mdbdb/b --no-wait": "requested",
    "rotate ksuser/b --timeout 0": "KeystoneUser:a/b",
    "refresh b --timeout 0": "MariaDBDatabase:a/b",
    "new team t --plane a/cp": "KeystoneProject",
    "new service nova --type compute --url https://nova.example.com --plane a/cp": "KeystoneService",
    "install --serve a": "CustomResourceDefinition",
    "plane init cp -n a": "clouds.yaml",
    "plane update a/cp --credential": "error",
    "plane assign a/cp b": "no ControlPlane",
    "plane unassign a/cp b": "no ControlPlane",
    "revoke c -y": "error",
    "selftest -n a --plane a/cp --timeout 1": "order",
    "hand-over c": "no ControlPlane",
    "audit": "orders",
    "offboard c --dry-run": "error",
    "report": "no namespace is assigned",
    "after-restore --dry-run": "no ControlPlane",
    "openbao all --url=https://127.0.0.1:1 --ca=/no --cert=/no --key=/no --token-file=/no": "/no",
    "run --help": "Usage",
    "worker --help": "Usage",
    "watcher --help": "Usage",
}
PROGRAM = """
import sys
from click.testing import CliRunner
from worker.cli.__main__ import main

for command, expected in {outputs}.items():
    output = CliRunner().invoke(main, command, catch_exceptions=False).output
    assert expected in output, (command, output)
    assert "temporalio" not in sys.modules, command
"""


def test_commands_that_do_not_connect_to_temporal_do_not_import_its_sdk(tmp_path):
    assert set(main.commands) - {command.split()[0] for command in OUTPUTS} == CONNECT_TO_TEMPORAL
    keys = tmp_path / "keys"
    keys.mkdir()
    (keys / "key-1").write_text("A" * 43 + "=")
    (tmp_path / "clouds.yaml").write_text("clouds: {}")
    env = {"HOME": tmp_path, "PYTHONPATH": ROOT, "KUBECONFIG": tmp_path / "config", "C5C3_PAYLOAD_KEYS_DIR": keys}
    with serving(tmp_path / "config") as server:
        server.add_database("b")
        server.add_order("keystoneusers", "b")
        subprocess.run([sys.executable, "-c", PROGRAM.format(outputs=OUTPUTS)], cwd=tmp_path, env=env, check=True)


@pytest.mark.parametrize("command", ["list", "get mdbdb/b", "wait mdbdb/b", "credentials mdbdb/b"])
def test_tenants_frequent_commands_do_not_import_the_unused_parts_of_the_kubernetes_client(tmp_path, command):
    env = {"HOME": tmp_path, "PYTHONPATH": ROOT, "KUBECONFIG": tmp_path / "config"}
    with serving(tmp_path / "config") as server:
        server.add_database("b")
        argv = [sys.executable, "-X", "importtime", "-m", "worker.cli", *command.split()]
        result = subprocess.run(argv, env=env, check=True, capture_output=True, text=True)
    assert OUTPUTS[command] in result.stdout
    assert [name in result.stderr for name in ("aiohttp", "oauthlib", "websocket._")] == [True, False, False]
