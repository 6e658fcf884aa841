"""An invalid setting gives a helpful sentence that names it and contains no secret."""

import base64
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from activities.api.steps.payloads import START_TO_CLOSE
from tests import ROOT
from tests.support.encodings import SAVED
from watcher import __main__ as watcher
from watcher import uninstall
from watcher.settings import WatcherSettings
from worker import __main__ as worker
from worker.encryption import read_keys
from worker.runtime.release import version
from worker.settings import LONGEST_STEP_SECONDS, WATCHER_ONLY, BadSettings, ConnectionSettings, WorkerSettings, load


@pytest.fixture(autouse=True)
def _clean(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.upper().startswith("C5C3_")]:
        monkeypatch.delenv(name)


def test_defaults_apply_without_any_variable() -> None:
    settings = load(WorkerSettings)
    assert (settings.temporal_address, settings.temporal_namespace, settings.task_queue) == (
        "localhost:7233", "default", "c5c3-orders",
    )  # fmt: skip
    assert settings.otlp_endpoint is None
    assert settings.http_bind == (None, 8080)
    assert settings.api_key() is None


WRONG = [
    ({"C5C3_TEMPORAL_ADRESS": "t:7233"}, "C5C3_TEMPORAL_ADRESS is not a setting: did you mean C5C3_TEMPORAL_ADDRESS?"),
    ({"C5C3_XYZZY": "1"}, "C5C3_XYZZY is not a setting: use one of C5C3_TEMPORAL_ADDRESS,"),
    (
        {"C5C3_TEMPORAL_ADDRESS": "https://t:7233"},
        "C5C3_TEMPORAL_ADDRESS 'https://t:7233' is invalid (expected HOST:PORT, such as localhost:7233). It specifies"
        " the Temporal frontend, HOST:PORT.",
    ),
    ({"C5C3_HTTP_ADDRESS": "8080"}, "C5C3_HTTP_ADDRESS '8080' is invalid (expected HOST:PORT"),
    ({"C5C3_HTTP_ADDRESS": ":99999"}, "C5C3_HTTP_ADDRESS ':99999' is invalid (expected HOST:PORT"),
    (
        {"C5C3_MAX_CONCURRENT_ACTIVITIES": "many"},
        "C5C3_MAX_CONCURRENT_ACTIVITIES 'many' is invalid (input should be a valid integer",
    ),
    (
        {"C5C3_MAX_CONCURRENT_ACTIVITIES": "0"},
        "(input should be greater than or equal to 1). It specifies the maximum number of concurrent activities",
    ),
    ({"C5C3_GRACEFUL_SHUTDOWN_SECONDS": "5"}, "C5C3_GRACEFUL_SHUTDOWN_SECONDS '5' is invalid (input should be gr"),
    (
        {"C5C3_LOG_LEVEL": "loud"},
        "(input should be 'debug', 'info', 'warning' or 'error'). It specifies the minimum log level",
    ),
    ({"C5C3_OTLP_ENDPOINT": "collector:4318"}, "(expected an http:// or https:// URL, such as http://collector:4318)"),
    ({"C5C3_KUBECONFIG": "/nowhere/kubeconfig"}, "C5C3_KUBECONFIG '/nowhere/kubeconfig' is invalid (path does not"),
    ({"C5C3_TEMPORAL_TLS_CA": "/nowhere/ca"}, "C5C3_TEMPORAL_TLS_CA '/nowhere/ca' is invalid (path does not point"),
    ({"C5C3_TEMPORAL_TLS": "perhaps"}, "C5C3_TEMPORAL_TLS 'perhaps' is invalid (input should be a valid boolean"),
    ({"C5C3_TEMPORAL_TLS_CERT": __file__}, "C5C3_TEMPORAL_TLS_CERT and C5C3_TEMPORAL_TLS_KEY require each other"),
    ({"C5C3_OPERATOR_NAMESPACE": "Team A"}, "C5C3_OPERATOR_NAMESPACE 'Team A' is invalid (a namespace name has"),
    ({"\ufeffC5C3_TASK_QUEUE": "q"}, r"'\ufeffC5C3_TASK_QUEUE' is not a setting: did you mean C5C3_TASK_QUEUE?"),
    ({"C5C3_BUILD_ID": "1"}, "C5C3_DEPLOYMENT_NAME and C5C3_BUILD_ID require each other: set both or neither."),
]


@pytest.mark.parametrize(("environment", "sentence"), WRONG)
def test_wrong_setting_gives_a_one_line_error(
    environment: dict[str, str], sentence: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(BadSettings) as error:
        load(WorkerSettings)
    assert sentence in str(error.value)
    assert "\n" not in str(error.value)


def test_all_wrong_settings_are_reported_together(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("C5C3_LOG_LEVEL", "loud")
    monkeypatch.setenv("C5C3_TASK_QEUE", "x")
    monkeypatch.setenv("C5C3_OTLP_ENDPOINT", "x")
    with pytest.raises(BadSettings) as error:
        load(ConnectionSettings)
    assert [line.split()[0] for line in str(error.value).splitlines()] == [
        "C5C3_TASK_QEUE", "C5C3_LOG_LEVEL", "C5C3_OTLP_ENDPOINT",
    ]  # fmt: skip


def test_variables_of_the_local_stack_are_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("C5C3_STACK_HOME", "/somewhere")
    load(ConnectionSettings)


@pytest.mark.parametrize("form", ["{}", "{}\r", " {} \n", '"{}"\r', "'{}'", "\ufeff{}"])
def test_worker_and_watcher_share_an_env_file(form: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert WatcherSettings.model_fields.keys() - WorkerSettings.model_fields.keys() == WATCHER_ONLY
    lines = f"TASK_QUEUE=q,LOG_LEVEL=WARN,LEADER_ELECTION=false,MAX_CACHED_WORKFLOWS=7,BUILD_ID=,KUBECONFIG={__file__}"
    for name, value in (line.split("=") for line in lines.split(",")):
        monkeypatch.setenv(f"C5C3_{name}", form.format(value))
    one, other = load(WorkerSettings), load(WatcherSettings)
    assert (one.task_queue, one.log_level, one.max_cached_workflows, one.build_id) == ("q", "warning", 7, None)
    assert (other.task_queue, other.leader_election, other.kubeconfig) == ("q", False, Path(__file__))


def test_payload_key_files_work_however_an_editor_saved_them(tmp_path: Path) -> None:
    key = b" " + bytes(range(200, 230)) + b"\r"
    files = {name: save(base64.b64encode(key).decode() + "\n") for name, save in SAVED.items()}
    files |= {"raw": key, "raw-lf": key + b"\n", "raw-crlf": key + b"\r\n"}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    assert read_keys(tmp_path) == dict.fromkeys(files, key)


@pytest.mark.parametrize(
    ("main", "settings"),
    [(worker.main, WorkerSettings), (watcher.main, WatcherSettings), (uninstall.main, WatcherSettings)],
)
def test_help_version_and_unknown_arguments_exit_without_starting(
    main: Callable[[list[str]], object],
    settings: type[ConnectionSettings],
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("C5C3_LOG_LEVEL", "loud")
    for argument, code, words in (
        ("--help", 0, ["(default: localhost:7233)", *(f"C5C3_{name.upper()}" for name in settings.model_fields)]),
        ("--version", 0, [f"c5c3-orders {version()}"]),
        ("--task-queue=q", 2, ["unknown argument --task-queue: settings are environment variables"]),
    ):
        with pytest.raises(SystemExit) as ended:
            main([argument])
        printed = "".join(capsys.readouterr())
        assert (ended.value.code, [each for each in words if each not in printed]) == (code, [])


def test_slow_libraries_are_imported_on_first_use() -> None:
    script = """import sys, worker.__main__, watcher.__main__
print(sys.modules.keys() & {"temporalio", "aiohttp", "kubernetes"})
import worker.program, watcher.program
print(sys.modules.keys() & {"hvac"})"""
    printed = subprocess.check_output([sys.executable, "-c", script], cwd=ROOT, text=True)
    assert printed.split() == ["set()", "set()"]


def test_empty_variable_counts_as_unset(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("C5C3_KUBECONFIG", "")
    assert load(WorkerSettings).kubeconfig is None


def test_api_key_is_read_from_a_file_or_variable_and_never_printed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "key"
    file.write_text("s3cret-in-file\n")
    monkeypatch.setenv("C5C3_TEMPORAL_API_KEY_FILE", str(file))
    assert load(ConnectionSettings).api_key() == "s3cret-in-file"
    monkeypatch.setenv("C5C3_TEMPORAL_API_KEY", "s3cret")
    with pytest.raises(BadSettings, match="set only one of them") as error:
        load(ConnectionSettings)
    assert "s3cret" not in str(error.value)
    monkeypatch.delenv("C5C3_TEMPORAL_API_KEY_FILE")
    settings = load(ConnectionSettings)
    assert settings.api_key() == "s3cret"
    assert "s3cret" not in repr(settings)


def test_shortest_shutdown_is_the_time_limit_of_a_step() -> None:
    assert START_TO_CLOSE.total_seconds() == LONGEST_STEP_SECONDS
