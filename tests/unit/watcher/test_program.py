"""`python -m watcher` as a process: it reports errors in one sentence and waits for its cluster."""

import signal
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from tests.support.watcher.program import Program, program
from watcher.settings import WatcherSettings
from worker.settings import BadSettings, load

__all__ = ["program"]  # a fixture


@pytest.mark.parametrize(
    ("name", "value", "sentence"),
    [
        ("C5C3_RINGS_PER_SECOND", "many", "C5C3_RINGS_PER_SECOND 'many' is invalid"),
        ("C5C3_RINGS_PER_SECOND", "0", "C5C3_RINGS_PER_SECOND '0' is invalid"),
        ("C5C3_LEADER_ELECTION", "perhaps", "C5C3_LEADER_ELECTION 'perhaps' is invalid"),
        ("C5C3_LEADER_ELECTIONS", "true", "did you mean C5C3_LEADER_ELECTION?"),
        ("C5C3_KUBECONFIG", "/nowhere/config", "C5C3_KUBECONFIG '/nowhere/config' is invalid"),
    ],
)
def test_wrong_setting_gives_a_one_line_error(
    monkeypatch: pytest.MonkeyPatch, name: str, value: str, sentence: str
) -> None:
    monkeypatch.setenv(name, value)
    with pytest.raises(BadSettings) as error:
        load(WatcherSettings)
    assert sentence in str(error.value)
    assert "\n" not in str(error.value)


async def test_unusable_configuration_exits_at_once_without_a_traceback(
    program: Callable[..., Program], tmp_path: Path
) -> None:
    (tmp_path / "broken").write_text("{")
    (tmp_path / "strange").write_text("[]")
    wrong: list[tuple[dict[str, str], str]] = [
        ({"C5C3_RING_CONCURRENCY": "0"}, "C5C3_RING_CONCURRENCY '0' is invalid"),
        ({}, "no kubeconfig given: set C5C3_KUBECONFIG"),
        ({"C5C3_HTTP_ADDRESS": "192.0.2.1:1"}, "set C5C3_HTTP_ADDRESS"),
        ({"C5C3_KUBECONFIG": str(tmp_path / "broken")}, "cannot be read: it is not valid YAML (line 1, column 2)"),
        ({"C5C3_KUBECONFIG": str(tmp_path / "strange")}, "strange cannot be read: it has no clusters"),
    ]
    for one, sentence in [(program(**given), sentence) for given, sentence in wrong]:
        assert await one.ended(120) == 1
        assert sentence in one.said()[-1]
        assert not any("Traceback" in line for line in one.said())


async def test_watcher_waits_for_an_unreachable_cluster_and_stops_on_sigterm(
    program: Callable[..., Program], tmp_path: Path
) -> None:
    config = {
        "apiVersion": "v1", "kind": "Config", "current-context": "x",
        "clusters": [{"name": "x", "cluster": {"server": "http://127.0.0.1:9"}}],
        "users": [{"name": "x", "user": {"token": "t"}}],
        "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
    }  # fmt: skip
    (tmp_path / "config").write_text(yaml.safe_dump(config))
    one = program(C5C3_KUBECONFIG=str(tmp_path / "config"))
    await one.wait_for_log("waiting for the management cluster")
    assert (await one.asked("/healthz"))[0] == 200
    status, text = await one.asked("/readyz")
    assert status == 503
    assert "waiting for the management cluster" in text
    one.process.send_signal(signal.SIGTERM)
    assert await one.ended() == 0
