"""Arguments, usage errors, completion and the cost of a start. These tests need no stack."""

import json
import os
import pkgutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from activities.kinds.registry import ALL_KINDS
from tests.support.registry import with_planes
from worker.cli import FILES, arguments, commands
from worker.cli.__main__ import main
from worker.cli.arguments import Selection
from worker.cli.cluster.clients import CliClients, settings
from worker.cli.verbs import ClusterCommand

VERBS = ("explain", "describe", "wait", "credentials", "resync", "rotate", "refresh")


@pytest.fixture(autouse=True)
def kubeconfig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in [each for each in os.environ if each.startswith("C5C3_")]:
        monkeypatch.delenv(name)
    path = tmp_path / "config"
    path.write_text("contexts: [{name: mine, context: {namespace: a}}]")
    monkeypatch.setenv("KUBECONFIG", str(path))
    return path


def parsed(verb: str, words: str) -> object:
    params = main.commands[verb].make_context(verb, words.split()).params
    return next(params[key] for key in ("order", "named", "selection") if key in params)


@pytest.mark.parametrize(
    ("words", "cluster"),
    [
        ("KeystoneProject a/b", ""),
        ("keystoneprojects a/b@edge", "edge"),
        ("keystoneprojects.c5c3.io a/b@management -n a", ""),
        ("keystoneproject.c5c3.io/b -n a", ""),
        ("-n a keystoneproject b --cluster edge", "edge"),
        ("ksproj/b@edge --context mine", "edge"),
        ("ksproj/a/b", ""),
        ("KeystoneProject:a/b@edge", "edge"),
    ],
)
def test_every_command_accepts_every_way_of_naming_an_order(words: str, cluster: str) -> None:
    assert {parsed(verb, words) for verb in VERBS} == {("KeystoneProject", "a", "b", cluster)}
    assert parsed("pause", words) == parsed("unpause", words) == [("KeystoneProject", "a", "b", cluster)]


def test_rotate_and_refresh_need_no_kind() -> None:
    for words in ("a/b", "b -n a", "a/b -n a", "a/b --context mine", "b --context mine"):
        assert parsed("rotate", words) == ("KeystoneService", "a", "b", "")
    assert parsed("rotate", "keystoneservices/b") == ("KeystoneService", "keystoneservices", "b", "")
    assert parsed("refresh", "a/b@edge") == ("MariaDBDatabase", "a", "b", "edge")


def test_wait_takes_several_orders_or_a_selection() -> None:
    both = [("KeystoneProject", "a", "b", ""), ("KeystoneProject", "a", "c", "")]
    for words in ("ksproj b c -n a", "ksproj/b keystoneproject.c5c3.io/c -n a", "KeystoneProject:a/b ksproj/a/c"):
        assert parsed("wait", words) == both
    assert parsed("wait", "--all --context mine") == Selection(namespace="a", cluster="management")
    assert parsed("wait", "-n a") == Selection(namespace="a", cluster="management")
    selection = parsed("wait", "ksproj,ksuser -A -l x=y -l z --cluster all")
    assert selection == Selection(kinds=frozenset({"KeystoneProject", "KeystoneUser"}), labels="x=y,z")


def test_get_command_defaults_to_the_contexts_namespace_and_list_to_all_namespaces() -> None:
    assert parsed("get", "c5c3 --context mine") == Selection(namespace="a")
    assert parsed("get", "all -A --context mine") == parsed("list", "--context mine") == Selection()
    assert parsed("get", "planes").kinds == {"ControlPlane"}
    for words in ("ksproj b c", "ksproj/b ksproj/c"):
        assert parsed("get", words).names == {("KeystoneProject", "b"), ("KeystoneProject", "c")}


@pytest.mark.parametrize("words", ["ksuser/a/b password", "ksuser a/b password", "KeystoneUser:a/b password"])
def test_credentials_accepts_a_key_after_any_way_of_naming_an_order(words: str) -> None:
    params = main.commands["credentials"].make_context("credentials", words.split()).params
    assert (params["order"], params["key"]) == (("KeystoneUser", "a", "b", ""), "password")


MANIFESTS = """---
# a tenant
apiVersion: v1
kind: Secret
metadata: {name: other}
---
---
apiVersion: c5c3.io/v1alpha1
kind: KeystoneProject
metadata: {name: b, namespace: x}
---
kind: List
items: [{apiVersion: c5c3.io/v1alpha1, kind: KeystoneUser, metadata: {name: c}}]
"""


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_wait_finds_the_orders_of_a_file_or_a_folder(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "more").mkdir()
    (tmp_path / "tenant.yml").write_text(MANIFESTS, encoding, newline="\r\n")
    role = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneRoleAssignment", "metadata": {"name": "d"}}
    (tmp_path / "more" / "role.json").write_text(json.dumps(role, indent="\t"), encoding)
    tenant = [("KeystoneProject", "x", "b", ""), ("KeystoneUser", "a", "c", "")]
    for path in (tmp_path, tmp_path / "tenant.yml"):
        assert parsed("wait", f"-f {path} --context mine") == tenant
    assert parsed("get", f"-f {tmp_path} -n x").names == {("KeystoneProject", "b"), ("KeystoneUser", "c")}
    assert parsed("wait", f"-Rf {tmp_path} --context mine") == [("KeystoneRoleAssignment", "a", "d", ""), *tenant]


@pytest.mark.parametrize(
    ("content", "text"),
    [
        ("", "no order in the standard input"),
        ("a: b\ntoken: s3cret: [", "not valid YAML (line 2)"),
        ("- " * 15_000, "more than 100 levels"),
        ("{apiVersion: c5c3.io/v1alpha1, kind: KeystoneUser}", "without metadata.name"),
        (MANIFESTS, "given twice"),
    ],
    ids=["empty", "broken", "deep", "nameless", "another namespace"],
)
def test_bad_manifest_is_reported_without_quoting_its_content(content: str, text: str) -> None:
    result = CliRunner().invoke(main, "wait -f - -n a", input=content)
    assert (result.exit_code, text in result.stderr, "s3cret" in result.stderr) == (2, True, False), result.stderr


def test_version_and_help_are_commands_too() -> None:
    for command, option in (
        ("version", "--version"),
        ("version --client", "--version"),
        ("help wait", "wait --help"),
        ("help", "-h"),
    ):
        result = CliRunner().invoke(main, command)
        assert (result.exit_code, result.stdout) == (0, CliRunner().invoke(main, option).stdout)


def test_openbao_command_passes_on_its_arguments_and_exit_code() -> None:
    assert "c5c3-orders openbao setup-auth" in CliRunner().invoke(main, "openbao setup-auth --help").stdout
    result = CliRunner().invoke(
        main, "openbao all --url=https://b --ca=/no --cert=/no --key=/no --token-file=/no/token"
    )
    assert (result.exit_code, "/no" in result.stderr) == (1, True)


def test_command_lines_kinds_and_short_names_match_the_registry_and_the_crds() -> None:
    assert set(arguments.KINDS) == set(with_planes(()).resources.values())
    objects = (each for file in FILES.glob("deploy/crds/*.yaml") for each in yaml.safe_load_all(file.read_text()))
    names = [each["spec"]["names"] for each in objects if each["kind"] == "CustomResourceDefinition"]
    assert {short: each["kind"] for each in names for short in each.get("shortNames", ())} == arguments.SHORT_NAMES
    assert all(each["categories"] == ["c5c3"] for each in names)


def test_durations_are_parsed_as_seconds_or_with_units() -> None:
    assert [arguments.duration(each) for each in ("0", "2.5", "1e2", "500ms", "1h1m1s")] == [0, 2.5, 100, 0.5, 3661]


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        ("explian", 2, "explain"),
        ("-n a delete ksproj/b", 2, "kubectl delete"),
        ("resume ksproj/b", 2, "Did you mean 'unpause'?"),
        ("renew ksuser/b", 2, "Did you mean 'rotate'?"),
        ("-n a status ksuser/b", 2, "Did you mean 'explain'?"),
        ("check", 2, "Did you mean 'doctor'?"),
        ("suspend ksuser/b", 2, "Did you mean 'pause'?"),
        ("reconcile ksuser/b", 2, "Did you mean 'resync'?"),
        ("protect ksproj/b", 2, "annotation c5c3.io/deletion-protection"),
        ("unprotect ksproj/b", 2, "annotation c5c3.io/deletion-protection"),
        ("remove ksproj/b", 2, "kubectl delete"),
        ("plane list", 2, "c5c3-orders list controlplanes"),
        ("plane describe a/b", 2, "c5c3-orders explain ControlPlane"),
        ("plane create a/b", 2, "Did you mean 'init'?"),
        ("plane asign a/b", 2, "'assign'"),
        ("plane xyz", 2, "Available commands: init, update, assign, unassign."),
        ("new database b", 2, "docs/kinds/mariadbdatabase.md"),
        ("new vhost b", 2, "docs/kinds/rabbitmqvhost.md"),
        ("new project b", 2, "c5c3-orders new team"),
        ("uninstall", 2, "To uninstall c5c3-orders, see"),
        ("get ksproj a/b c/d", 2, "different namespaces"),
        ("wait", 2, "-n NAMESPACE or --all"),
        ("wait --all", 2, "-n NAMESPACE"),
        ("wait ksproj/b --all -n a", 2, "not names"),
        ("wait ksproj/b -f x.yaml", 2, "cannot be used with ORDER"),
        ("wait -f no-such.yaml", 2, "no-such.yaml cannot be read"),
        ("explain", 2, "ORDER"),
        ("explain ksproj", 2, "does not identify a single order"),
        ("explain ksproj a/b c", 2, "does not identify a single order"),
        ("explain team-a/b", 2, "No kind specified"),
        ("explain ksproj/b", 2, "-n NAMESPACE"),
        ("explain project/b -n a", 2, "Did you mean KeystoneProject?"),
        ("rotate keystonservice/b -n a", 2, "Did you mean KeystoneService?"),
        ("pause ksproj a/b -n c", 2, "given twice"),
        ("pause ksproj Team_A/b", 2, "'Team_A' is not a valid namespace"),
        ("-n a list -A", 2, "mutually exclusive"),
        ("wait ksproj a/b --timeout soon", 2, "'soon' is not a duration"),
        ("wait ksproj a/b --timeout nan", 2, "not a duration"),
        ("wait ksproj a/b --for ever", 2, "'ever' is not"),
        ("wait ksproj a/b --for condition=Redy", 2, "only Ready, ProjectReady"),
        ("rotate ksproj a/b", 2, "has no credential"),
        ("refresh kssvc a/b", 2, "c5c3-orders rotate"),
        ("list --temporal-address nonsense", 2, "HOST:PORT"),
        ("list", 1, "no current context"),
        ("list --context mien", 1, "no context 'mien' (its contexts: mine)"),
    ],
)
def test_error_is_one_sentence_or_json_if_requested(words: str, code: int, text: str) -> None:
    result = CliRunner().invoke(main, words)
    assert (result.exit_code, result.stdout, text in result.stderr) == (code, "", True), result.stderr
    for form in ("{} -o json", "-ojson {}", "{} --output=json", "{} -o=json"):
        result = CliRunner().invoke(main, form.format(words))
        error = json.loads(result.stdout)["error"]
        assert (result.exit_code, error["exitCode"], text in error["message"]) == (code, code, True)


@pytest.mark.parametrize(
    ("content", "text"),
    [("", "is empty"), ("a: b\ntoken: s3cret: [", "not valid YAML (line 2"), ("s3cret", "no clusters")],
)
def test_broken_kubeconfig_is_reported_without_quoting_its_content(kubeconfig: Path, content: str, text: str) -> None:
    kubeconfig.write_text(content)
    result = CliRunner().invoke(main, "list")
    assert (result.exit_code, text in result.stderr, "s3cret" in result.stderr) == (1, True, False)


def test_keyboard_interrupt_exits_with_130_and_prints_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(**_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(commands, "settings", interrupted)
    result = CliRunner().invoke(main, "list")
    assert (result.exit_code, result.output) == (130, "")


def test_every_help_fits_eighty_columns_and_has_the_same_headings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    names = ["", "openbao setup-auth", *main.commands]
    names += [f"{group} {name}" for group in ("plane", "new") for name in main.commands[group].commands]
    for name in names:
        text = CliRunner().invoke(main, f"{name} --help", terminal_width=78).stdout
        assert text.startswith("Usage: "), name
        assert "\nOptions:\n" in text, name
        assert [line for line in text.splitlines() if len(line) > 80] == [], name


@pytest.mark.parametrize("name", ["worker", "watcher"])
def test_program_commands_pass_their_arguments_to_the_program(name: str) -> None:
    result = CliRunner().invoke(main, [name, "--help"])
    assert result.exit_code == 0
    assert f"c5c3-orders {name}" in result.stdout
    assert "C5C3_TEMPORAL_ADDRESS" in result.stdout


def test_help_version_completion_and_usage_errors_import_no_client() -> None:
    program = """if True:
        import contextlib, os, sys
        from worker.cli.__main__ import main
        for words in ("--help", "--version", "wait -h", "completion zsh", "files", "list x", "explain a/b", ""):
            if not words:
                os.environ.update(_C5C3_ORDERS_COMPLETE="bash_complete", COMP_WORDS="c wait keystonep", COMP_CWORD="2")
            with contextlib.suppress(SystemExit):
                main(words.split(), prog_name="c5c3-orders")
        print({"temporalio", "kubernetes", "pydantic", "aiohttp", "rich", "asyncio"} & set(sys.modules))
    """
    out = subprocess.run([sys.executable, "-c", program], cwd=FILES, capture_output=True, text=True, check=True).stdout
    assert out.splitlines()[-3:] == [str(FILES), "plain,keystoneproject", "set()"]
    assert "#compdef c5c3-orders" in out


def test_list_and_wait_import_neither_temporal_nor_the_workflows(tmp_path: Path) -> None:
    """They run against an API server that has one Ready order of every kind."""
    program = """if True:
        import contextlib, sys
        from activities.clients.kube.cluster import Cluster
        from worker.cli.__main__ import main

        ready = {"type": "Ready", "status": "True", "reason": "AllReady"}
        order = {"metadata": {"namespace": "a", "name": "b", "uid": "u"}, "status": {"conditions": [ready]}}

        async def get(*_, **__):
            return order

        async def list_(_, kind, *__, **___):
            return {"items": [order] if kind.group else []}

        Cluster.get = get
        Cluster.list = list_
        for words in ("list", "wait ksproj a/b", "wait ksuser --all -n a"):
            with contextlib.suppress(SystemExit):
                main(words.split(), prog_name="c5c3-orders")
        slow = {"temporalio", "activities.api.orders.declaration", "hvac", "openstack", "keystoneauth1"}
        print(slow & set(sys.modules))
    """
    (tmp_path / "config").write_text(
        "{current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],"
        " clusters: [{name: c, cluster: {server: 'https://unused.invalid'}}], users: [{name: u, user: {token: t}}]}"
    )
    out = subprocess.run([sys.executable, "-c", program], cwd=FILES, capture_output=True, text=True, check=True).stdout
    assert "KeystoneProject  " in out
    assert out.splitlines()[-3:] == ["KeystoneProject:a/b: Ready=True", "KeystoneUser:a/b: Ready=True", "set()"]


def test_the_command_line_has_the_kinds_of_the_registry_and_a_function_for_each_command() -> None:
    assert set(arguments.KINDS) == set(with_planes(()).resources.values())
    assert list(ALL_KINDS) == list(with_planes(()))
    clients = CliClients(None, settings(), None, None)
    assert all(clients.declaration(kind.name) is kind for kind in ALL_KINDS)
    verbs = {name for name, command in main.commands.items() if isinstance(command, ClusterCommand)}
    assert set(commands._FUNCTIONS) == verbs | {"names"}
    assert all(callable(pkgutil.resolve_name(f"worker.cli.{name}")) for name in commands._FUNCTIONS.values())
