"""Whole commands against a fake API server: failures, several orders, versions, completion and the help's examples."""

import asyncio
import json
import os
import re
from pathlib import Path
from unittest.mock import Mock

import click
import pytest
import yaml
from click.shell_completion import ShellComplete
from click.testing import CliRunner

from activities.api.children.naming import WATCHER_LEASE, ownership_labels
from activities.api.orders.identity import OrderRef
from activities.clients.errors import ClusterError
from tests.support.command_line import closed_port
from tests.support.fakes.static_apiserver import serving
from worker.cli import FILES
from worker.cli.__main__ import main
from worker.cli.cluster.clients import describe_error
from worker.runtime.installation import Installation

COMMANDS = (
    "list",
    "get",
    "explain ksuser/b",
    "wait ksuser/b --timeout 0",
    "wait --all --timeout 0",
    "credentials ksuser/b",
    "resync ksuser/b",
    "rotate b",
    "refresh b",
    "pause ksuser/b",
    "unpause ksuser/b",
    "install --serve a",
    "plane assign a/cp b",
    "plane unassign a/cp b",
    "plane update a/cp --auth-url https://127.0.0.1:1",
    "revoke b -y",
    "doctor",
    "selftest --plane a/cp --timeout 0.3",
    "audit",
    "report",
    "after-restore",
    "version",
)


@pytest.fixture(autouse=True)
def server(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith(("C5C3_", "OS_", "BAO_", "KUBERNETES_", "COLUMNS"))]:
        monkeypatch.delenv(name)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", "config")
    with serving(tmp_path / "config") as started, closed_port() as address:
        monkeypatch.setenv("TEMPORAL_ADDRESS", address)
        yield started


def run(command):
    return CliRunner().invoke(main, command, catch_exceptions=False)


def edit_kubeconfig(pattern, replacement):
    Path("config").write_text(re.sub(pattern, replacement, Path("config").read_text()))


@pytest.mark.parametrize("command", COMMANDS)
def test_unusable_cluster_is_reported_with_cause_and_next_step(server, command):
    server.refusal = 401, "Unauthorized"
    assert "expired or invalid. Log in again" in run(command).output
    with closed_port() as address:
        edit_kubeconfig(r"127.0.0.1:\d+", address)
        assert f"API server at http://{address}: Connection refused. Check your network" in run(command).output


@pytest.mark.parametrize(
    ("status", "reason", "advice"),
    [
        (401, "Unauthorized", "Renew them in the Secret that registers the cluster"),
        (0, "ClientConnectorCertificateError", "cannot establish TLS with the API server of cluster edge"),
        (0, "TimeoutError", "no response while reading Secret a/b"),
        (503, "ServiceUnavailable", "try again later"),
        (200, "Unreadable", "the server address"),
    ],
)
def test_failure_of_a_target_cluster_has_its_own_advice(status, reason, advice):
    assert advice in describe_error(ClusterError("reading Secret a/b on cluster edge", status, reason, "cause"))


def test_several_orders_are_paused_only_if_all_exist(server):
    server.add_order("keystoneprojects", "b")
    server.add_order("keystoneprojects", "c")
    assert run("pause ksproj/b ksproj/missing").exit_code == 1
    assert (
        run("pause ksproj/b ksproj/c ksproj/b").stdout == "KeystoneProject:a/b: paused\nKeystoneProject:a/c: paused\n"
    )
    assert [order["changed"] for order in json.loads(run("unpause ksproj b c -o json").stdout)["orders"]] == [
        True,
        True,
    ]
    assert json.loads(run("unpause ksproj b -o json").stdout)["changed"] is False


@pytest.mark.parametrize("verb", ["explain", "describe", "resync", "rotate", "refresh", "credentials"])
def test_command_for_one_order_says_so_when_given_several(verb):
    result = run(f"{verb} ksuser/b ksuser/c")
    assert result.exit_code == 2
    assert re.search("once for each order|Specify one order", result.stderr)


def test_command_in_an_error_repeats_the_context_and_can_be_run(server):
    server.add_order("keystoneusers", "b")
    command = re.findall("`c5c3-orders (.*?)`", run("resync ksuser/b --timeout 0 --context prod").stderr)[0]
    assert command == "--context=prod explain KeystoneUser:a/b"
    assert "is Ready" in run(command).stdout


@pytest.mark.parametrize(("reads_plane", "option"), [(True, "--context=prod "), (False, "")])
@pytest.mark.parametrize(("reason", "verb"), [("NamespaceNotAssigned", "plane assign"), ("Paused", "unpause")])
def test_context_that_cannot_read_the_plane_is_repeated_only_in_a_tenants_commands(
    server, reads_plane, option, reason, verb
):
    server.add_order("keystoneusers", "b")
    order = server.objects["keystoneusers", "b"]
    order["spec"]["controlPlaneRef"]["namespace"] = "openstack"
    order["status"]["conditions"][0] |= {"status": "False", "reason": reason}
    respond = server.respond
    if not reads_plane:
        forbidden = 403, {"kind": "Status", "reason": "Forbidden"}
        server.respond = lambda path, body: forbidden if "/openstack/" in path else respond(path, body)
    (condition, *_) = json.loads(run("explain ksuser/b --context prod -o json").stdout)["conditions"]
    assert f"`c5c3-orders {'--context=prod ' if verb == 'unpause' else option}{verb} " in condition["help"]


@pytest.mark.parametrize("option", ["", " --context prod"])
def test_command_in_a_status_gets_no_context_and_explain_says_so(server, option):
    server.add_order("keystoneusers", "b")
    message = "Run `c5c3-orders resync KeystoneUser:a/b`."
    server.objects["keystoneusers", "b"]["status"]["conditions"][0] |= {"status": "False", "message": message}
    printed = run(f"explain ksuser/b{option}").stdout
    assert message in printed
    assert ("use your default context" in printed) == bool(option)


def test_version_adds_the_operators_and_keeps_stdout_and_the_exit_code(server, monkeypatch):
    def note(command="version"):
        result = run(command)
        assert (result.exit_code, result.stdout) == (0, run("--version").output)
        return result.stderr

    assert "no operator has run in ops" in note("version --operator-namespace ops")
    server.objects["leases", WATCHER_LEASE] = {"metadata": {}}
    assert "do not report it" in note()
    server.objects["leases", WATCHER_LEASE] = Installation(operator_version="1.2.3").named_in({"metadata": {}})
    assert note() == "operator 1.2.3\n"
    for output in ("json", "yaml"):
        assert yaml.safe_load(run(f"version -o {output}").output)["operatorVersion"] == "1.2.3"
    assert note("version --client") == ""
    rolled_back = server.objects["leases", WATCHER_LEASE]
    rolled_back["spec"] = {"leaseTransitions": 1}
    rolled_back["metadata"]["annotations"]["c5c3.io/term"] = "1"
    assert "do not report it" in note()
    server.refusal = 403, "Forbidden"
    assert "do not have permission" in note()
    monkeypatch.setattr("worker.cli.cluster.operator_version._SECONDS", 0.01)
    monkeypatch.setattr("worker.runtime.installation.read", lambda *_: asyncio.sleep(5))
    assert "did not respond" in note()
    monkeypatch.delenv("KUBECONFIG")
    assert note() == ""


def all_commands(command=main, path=()):
    yield path, command
    for name, below in getattr(command, "commands", {}).items():
        yield from all_commands(below, (*path, name))


def test_every_file_option_completes_paths():
    typed = [["run", "--kubeconfig"], ["openbao", "all", "--token-file"]]
    for path, command in all_commands():
        files = [
            param for param in command.params if param.metavar in ("FILE", "PATH") or isinstance(param.type, click.Path)
        ]
        typed += [[*path, param.opts[0]] for param in files]
    for words in typed:
        assert [item.type for item in ShellComplete(main, {}, "", "").get_completions(words, "t")] == ["file"], words


def test_second_order_is_completed(server):
    server.add_order("keystoneusers", "b")
    (item,) = ShellComplete(main, {}, "", "").get_completions(["pause", "ksproj/c"], "ksuser/")
    assert item.value == "ksuser/b"


def help_examples():
    """Returns the arguments of each example, up to a pipe."""
    helps = "\n".join(run([*path, "--help"]).stdout for path, _ in all_commands()).replace("\\\n", "")
    return re.findall(rf"(?:^ *|<\(|:  )c5c3-orders ((?:{'|'.join(main.commands)}) [^|)\n]*)", helps, re.MULTILINE)


def test_every_example_in_the_help_succeeds(server, monkeypatch):
    """The functions that need Keystone or start the operator are replaced, so only their arguments are checked."""
    for function in ("worker.cli.plane.assign.run", "worker.cli.plane.update.run", "watcher.standalone.program.run"):
        monkeypatch.setattr(function, Mock())
    server.add_order("keystoneprojects", "reporting")
    Path("tenant.yaml").write_text("{apiVersion: c5c3.io/v1alpha1, kind: KeystoneProject, metadata: {name: reporting}}")
    examples = help_examples()
    assert len(examples) >= 15
    for example in examples:
        result = run(example)
        assert result.exit_code == 0, (example, result.output)


def test_service_example_orders_its_database_from_another_control_plane():
    (example,) = [example for example in help_examples() if example.startswith("new service")]
    planes = {order["kind"]: order["spec"]["controlPlaneRef"] for order in yaml.safe_load_all(run(example).stdout)}
    assert planes["MariaDBDatabase"] != planes["KeystoneService"]


def test_doctor_reads_only_the_orders_that_it_has_not_listed(server):
    server.add_order("keystoneusers", "listed")
    server.objects["selfsubjectreviews", ""] = {"status": {"userInfo": {"username": "admin"}}}
    server.objects["namespaces", "a"] = {"metadata": {"name": "a"}}
    children = []
    for name in ("listed", "missing"):
        labels = ownership_labels(OrderRef.parse(f"KeystoneUser:a/{name}"))
        children.append({"metadata": {"namespace": "cloud", "name": name, "uid": name, "labels": labels}})
    paths, respond = [], server.respond

    def with_children(path, body):
        paths.append(path.partition("?")[0])
        if paths[-1].endswith("/users") and ("keystoneuser-name" in path or "fieldSelector" in path):
            return 200, {"metadata": {}, "items": children}
        return respond(path, b"")

    server.respond = with_children
    assert "KeystoneUser:a/missing no longer exists" in run("doctor").stdout
    assert [path.rpartition("/")[2] for path in paths if "/keystoneusers/" in path] == ["missing"]


def test_yaml_keeps_letters_that_are_not_ascii_readable(server):
    printed = run("new team b --plane a/cp --description 'Équipe Zürich' --project 東京 --group Büro").stdout
    assert all(text in printed for text in ("description: Équipe Zürich", "projectName: 東京", "name: Büro"))
    server.add_order("keystoneusers", "b")
    server.objects["keystoneusers", "b"]["status"]["conditions"][0]["message"] = "Zürich"
    assert "message: Zürich" in run("list -o yaml").stdout


@pytest.mark.parametrize(
    ("description", "charset"),
    [("É\x85b", "utf-8"), ("É\u2028b", "utf-8"), ("É\u202eb", "utf-8"), ("É東", "latin-1")],
)
def test_yaml_is_escaped_if_it_has_an_invisible_character_or_stdout_is_not_utf8(description, charset):
    words = ["new", "team", "b", "--plane", "a/cp", "--description", description]
    printed = CliRunner(charset).invoke(main, words).stdout_bytes.decode("ascii")
    assert next(yaml.safe_load_all(printed))["spec"]["description"] == description


@pytest.mark.parametrize(("verb", "function"), [("init", "init.manifests"), ("update --credential", "update.run")])
def test_plane_commands_accept_the_same_forms_of_a_control_plane(monkeypatch, verb, function):
    monkeypatch.setattr(f"worker.cli.plane.{function}", called := Mock(return_value=""))
    for form in ("c/mine", "mine -n c", "c/mine -n c", "controlplane/mine -n c"):
        assert run(f"plane {verb} {form}").exit_code == 0
        assert (called.call_args.kwargs["namespace"], called.call_args.kwargs["name"]) == ("c", "mine")
    for form in ("c/mine -n d", "c/d/mine", "C/mine"):
        assert run(f"plane {verb} {form}").exit_code == 2


@pytest.mark.parametrize("plane", ["c/", "c/Mine", f"c/{'m' * 64}", f"{'c' * 64}/mine"])
def test_plane_init_rejects_an_invalid_name(plane):
    assert "is not a valid name" in run(f"plane init {plane}").stderr


def test_help_of_every_command_that_takes_an_order_has_the_form_in_which_messages_name_it():
    names = [name for name, command in main.commands.items() if "args" in [param.name for param in command.params]]
    assert {"list", "pause"} < set(names)
    assert [name for name in names if "KIND:NAMESPACE/NAME" not in run(f"{name} --help").stdout] == []


def test_help_says_that_a_database_has_no_default_key_without_the_url_format(server):
    server.add_database("b")
    server.objects["secrets", "b-credentials"]["data"] = {"password": "eA=="}
    assert "specify a key after MariaDBDatabase:a/b. Available keys: password" in run("credentials mdbdb/b").stderr
    assert "url only with secret.formats: [URL]" in " ".join(run("credentials --help").stdout.split())


def test_help_and_fixes_teach_rotate_instead_of_refresh():
    assert "Like rotate" in run("refresh --help").stdout
    assert "c5c3-orders refresh" not in (FILES / "worker/cli/explain/remedies.yaml").read_text()


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("placment", ["placement"]),
        ("blockstorage", ["block-storage"]),
        ("nuetron", ["network"]),
        ("object-storage", ["object-store"]),
        ("volumev3", []),
        ("dns", []),
        ("billing", []),
    ],
)
def test_misspelled_service_type_is_accepted_with_a_warning(typed, meant):
    result = run(f"new service s --type {typed} --url https://s.example.com --plane a/cp")
    assert (result.exit_code, re.findall(r"Did you mean --type (\S+)\?", result.stderr)) == (0, meant)


WITHOUT_JSON = ("credentials", "install", "plane update", "version")
"""These have no `-o json`, except for `version`, which succeeds without the cluster."""


@pytest.mark.parametrize("command", [command for command in COMMANDS if not command.startswith(WITHOUT_JSON)])
def test_json_has_an_error_if_the_cluster_is_unreachable(command):
    with closed_port() as address:
        edit_kubeconfig(r"127.0.0.1:\d+", address)
        result = run(f"{command} -o json")
    error = json.loads(result.stdout)["error"]
    assert result.exit_code == error["exitCode"] == 1
    assert "Connection refused" in error["message"]


@pytest.mark.parametrize(("verb", "field"), [("list", "orders"), ("explain", "conditions")])
def test_json_has_its_usual_fields_and_an_error_only_if_the_order_is_missing(server, verb, field):
    server.add_order("keystoneusers", "b")
    found, missing = (json.loads(run(f"{verb} ksuser/{name} -n a -o json").stdout) for name in ("b", "missing"))
    assert found[field]
    assert missing.keys() - found.keys() == {"error"}
    assert "missing" in missing["error"]["message"]


@pytest.mark.parametrize(
    ("command", "start"), [("list", "management: error: "), ("wait --all", "management: error: "), ("audit", "error: ")]
)
def test_unreadable_cluster_is_marked_as_an_error_on_stderr(server, command, start):
    server.refusal = 401, "Unauthorized"
    assert run(command).stderr.startswith(start)


@pytest.mark.parametrize("reason", ["RoleNotAllowed", "GroupNotAllowed"])
def test_fix_for_a_name_that_may_be_mistyped_addresses_the_tenant_first(server, reason):
    server.add_order("keystoneroleassignments", "b")
    refused = {"type": "AssignmentReady", "status": "False", "reason": reason, "message": "Not allowed."}
    server.objects["keystoneroleassignments", "b"]["status"]["conditions"] = [refused]
    assert re.search(
        r"What to do\nIf `spec.\w+` is misspelled, .* the platform team can", run("explain ksrole/b").stdout
    )


def test_help_for_another_tools_verb_suggests_our_command():
    assert "Did you mean 'rotate'?" in run("help renew").stderr


@pytest.mark.parametrize(
    ("command", "is_assumed"),
    [
        ("rotate b", True),
        ("rotate a/b", True),
        ("rotate b@edge", True),
        ("refresh b", True),
        ("rotate kssvc/b", False),
        ("rotate kssvc b", False),
    ],
)
def test_missing_order_of_an_assumed_kind_says_how_to_name_another(command, is_assumed):
    result = run(command)
    assert result.exit_code == 1
    assert ("c5c3-orders rotate KIND a/b" in result.stderr) == is_assumed
