"""promtool checks that every alert fires on a fault and is silent otherwise."""

import shutil
from collections import defaultdict
from pathlib import Path

import pytest
import yaml

from deploy.local.part import PartError
from tests.support.deploy.prometheus import promtool, shortened
from tests.support.deploy.telemetry_files import ALERTS, alerts

UNIT = Path(__file__).parent / "alerts.test.yaml"


async def test_promtool_accepts_the_alert_rules(tmp_path: Path) -> None:
    assert f"{len(alerts())} rules found" in await promtool("check", "rules", ALERTS)
    (tmp_path / "rules.yaml").write_text(shortened())
    assert f"{len(alerts())} rules found" in await promtool("check", "rules", tmp_path / "rules.yaml")


async def test_each_alert_passes_promtool_tests_for_firing_and_for_not_firing(tmp_path: Path) -> None:
    shutil.copy(UNIT, tmp_path)
    shutil.copy(ALERTS, tmp_path)
    assert "SUCCESS" in await promtool("test", "rules", tmp_path / UNIT.name)
    outcomes: dict[str, set[bool]] = defaultdict(set)
    for test in yaml.safe_load(UNIT.read_text())["tests"]:
        for case in test["alert_rule_test"]:
            outcomes[case["alertname"]].add(bool(case["exp_alerts"]))
    assert outcomes == {rule["alert"]: {True, False} for rule in alerts()}


async def test_promtool_test_fails_for_a_rule_that_never_fires(tmp_path: Path) -> None:
    shutil.copy(UNIT, tmp_path)
    (tmp_path / ALERTS.name).write_text(ALERTS.read_text().replace("> 1800", "> 18000"))
    with pytest.raises(PartError, match="failed with exit code 1"):
        await promtool("test", "rules", tmp_path / UNIT.name)
