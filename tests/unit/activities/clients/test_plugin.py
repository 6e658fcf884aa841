"""Login plugins: their input, their output, and who sees their prompts."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.errors import ClusterError
from activities.clients.kube import connection
from activities.clients.kube import plugin as plugins
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import BadKubeconfig, connect_management
from tests import ROOT
from tests.support.fakes.scripted_openbao import ScriptedOpenBao, serving
from tests.support.kubeconfigs import TOKEN, config, encoded, logs_in
from tests.support.plugins import PROMPT, VERSION, Plugin, in_terminal

LOG_IN = """
import asyncio, json, pathlib, sys
from activities.clients.kube import plugin
person = sys.argv[2] == "person"
asyncio.run(plugin.log_in(json.loads(sys.argv[1])["exec"], None, pathlib.Path(), logs_to_terminal=person))
"""
ENVIRONMENT = {"PATH": os.defpath, "PYTHONPATH": str(ROOT)}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ScriptedOpenBao]:
    """An HTTPS server that requires a client certificate."""
    with serving(tmp_path_factory.mktemp("server")) as made:
        made.answer("GET /version", 200, {"gitVersion": "v1"})
        yield made


@pytest.fixture
def plugin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Plugin:
    """In this process it runs without the terminal that the tests may have."""
    monkeypatch.setattr(plugins, "_prompts", lambda logs_to_terminal: nullcontext(subprocess.DEVNULL))
    made = Plugin(tmp_path)
    made.returns(token="new")
    return made


def saved(plugin: Plugin, content: Object) -> Path:
    (plugin.folder / "config").write_text(json.dumps(content))
    return plugin.folder / "config"


async def test_plugin_gets_the_cluster_info_only_if_configured(server: ScriptedOpenBao, plugin: Plugin) -> None:
    (plugin.folder / "ca.crt").write_bytes(server.pair["ca.crt"])
    extensions = [
        {"name": "other", "extension": {"a": 1}},
        {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "b"}},
    ]
    cluster = {"certificate-authority-data": None, "certificate-authority": "ca.crt", "extensions": extensions}
    for provided in (False, True):
        content = config(server, cluster, plugin.user(provideClusterInfo=provided))
        await logs_in(server, await connect_management(saved(plugin, content)), "new")
    described = {
        "server": server.bao.server,
        "certificate-authority-data": encoded(server.pair["ca.crt"]),
        "config": {"audience": "b"},
    }
    assert plugin.runs == [{"interactive": False}, {"interactive": False, "cluster": described}]


@pytest.mark.parametrize("token", ["", "new"])
async def test_client_certificate_from_a_plugin_is_used_with_or_without_a_token(
    server: ScriptedOpenBao, plugin: Plugin, token: str
) -> None:
    _, certificate, key = (each.decode() for each in server.pair.values())
    plugin.returns(token=token, clientCertificateData=certificate, clientKeyData=key)
    user = {**plugin.user(), "client-certificate-data": None, "client-key-data": None}
    await logs_in(server, await connect_management(saved(plugin, config(server, user=user))), token or TOKEN)


async def test_clients_share_one_plugin_run_until_its_credentials_expire(
    server: ScriptedOpenBao, plugin: Plugin
) -> None:
    plugin.returns(token="first", expirationTimestamp="2999-01-01T00:00:00Z")
    file = saved(plugin, config(server, user=plugin.user()))
    clusters = await asyncio.gather(connect_management(file), connect_management(file))
    credentials = clusters[0].connection.transport.plugin_credentials
    assert credentials is not None
    assert credentials.expires_at == 32472144000
    credentials.expires_at = 1
    plugin.returns(token="second", expirationTimestamp="2001-01-01T00:00:00Z")  # its clock is behind
    for cluster in clusters:
        await logs_in(server, cluster, "second")
    assert len(plugin.runs) == 2


async def test_plugin_is_not_rerun_for_each_rejected_request(
    server: ScriptedOpenBao, plugin: Plugin, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "PAUSE_SECONDS", 0)
    monkeypatch.setattr(connection, "PLUGIN_PAUSE_SECONDS", 3600)
    server.answer(f"GET {KEYSTONE_PROJECT.path('a', 'b')}", 401, {"kind": "Status", "reason": "Unauthorized"})
    cluster = await connect_management(saved(plugin, config(server, user=plugin.user())))
    for _ in range(3):
        with pytest.raises(ClusterError, match="401 Unauthorized"):
            await cluster.get(KEYSTONE_PROJECT, "a", "b")
    await cluster.close()
    assert len(plugin.runs) == 2


def printing(**output: object) -> Object:
    return {"command": "echo", "args": [json.dumps({"apiVersion": VERSION, **output})]}


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        (
            {"args": ["-c", f"echo {TOKEN}; echo {TOKEN} >&2; exit 3"]},
            "authentication with sh failed (it exited with 3;",
        ),
        ({"command": "./absent", "installHint": "Install\nit."}, "/absent failed (it is not installed: Install it.)"),
        ({"interactiveMode": "Always"}, "standard input is not a terminal"),
        ({"interactiveMode": "Sometimes"}, "exec.interactiveMode is not valid"),
        ({"env": [{"value": TOKEN}]}, "exec.env.0.name is not valid"),
        ({"command": "echo", "args": [TOKEN]}, "its output is not an ExecCredential"),
        (printing(status={}), "it returned no credentials"),
        (printing(status={"clientKeyData": TOKEN}), "a certificate or a key, but not both"),
        (printing(status={"token": TOKEN}, apiVersion="v0"), f"does not have the apiVersion {VERSION}"),
    ],
)
async def test_plugin_failure_is_explained_without_quoting_its_output(
    server: ScriptedOpenBao, plugin: Plugin, fields: Object, words: str
) -> None:
    with pytest.raises(BadKubeconfig) as refused:
        await connect_management(saved(plugin, config(server, user=plugin.user(**fields))))
    assert words in str(refused.value)
    assert TOKEN not in str(refused.value)


async def test_login_plugin_times_out_if_no_person_is_there_to_answer_it(
    plugin: Plugin, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(plugins, "UNATTENDED_SECONDS", 0.05)
    with pytest.raises(plugins.PluginFailed, match="it did not exit within"):
        await plugins.log_in(plugin.user(command="sleep", args=["600"])["exec"], None, Path(), logs_to_terminal=False)


@pytest.mark.parametrize(("mode", "interactive"), [("IfAvailable", True), ("Never", False)])
async def test_plugin_prompts_on_the_terminal_and_not_in_the_programs_log(
    plugin: Plugin, mode: str, interactive: bool
) -> None:
    user = json.dumps(plugin.user(interactiveMode=mode))
    log = plugin.folder / "log"
    async with in_terminal("-c", LOG_IN, user, "program", env=ENVIRONMENT, log=log) as terminal:
        await terminal.shows(PROMPT)
        terminal.type("1234")
        assert await terminal.process.wait() == 0
    assert plugin.runs == [{"interactive": interactive}]
    assert not interactive or plugin.typed == "1234"
    assert PROMPT not in log.read_text()


@pytest.mark.parametrize("reader", ["person", "program"])
def test_without_a_terminal_a_plugins_prompt_reaches_stderr_for_a_person_but_not_a_program(
    plugin: Plugin, reader: str
) -> None:
    command = [sys.executable, "-c", LOG_IN, json.dumps(plugin.user()), reader]
    done = subprocess.run(command, env=ENVIRONMENT, input=b"", capture_output=True, start_new_session=True, check=True)
    assert (PROMPT in done.stderr.decode()) == (reader == "person")
    assert plugin.runs == [{"interactive": False}]
