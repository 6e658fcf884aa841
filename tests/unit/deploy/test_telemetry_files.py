"""Alerts, runbook, dashboard and metric list agree: every alert has an entry and every name is documented."""

from __future__ import annotations

import json
import re

from tests.support.deploy.telemetry_files import DASHBOARD, RUNBOOK, alerts, dashboard, documented, named_in
from watcher.index.statistics import reasons_of
from workflows.lockout import contract
from workflows.registry import REGISTRY, with_planes

ENTRIES = re.findall(r"^## (\w+)$", RUNBOOK.read_text(), re.MULTILINE)


def test_alerts_and_runbook_entries_match_one_to_one() -> None:
    names = [rule["alert"] for rule in alerts()]
    assert len(names) == len(set(names)) > 0
    assert sorted(names) == sorted(ENTRIES)


def test_every_alert_has_a_severity_a_description_and_a_runbook_link() -> None:
    for rule in alerts():
        assert rule["labels"]["severity"] in ("critical", "warning"), rule["alert"]
        notes = rule["annotations"]
        assert set(notes) == {"summary", "description", "runbook_url"}, rule["alert"]
        assert notes["runbook_url"] == f"docs/runbook.md#{rule['alert'].lower()}"
        assert rule["for"]


def test_every_runbook_entry_has_its_three_sections() -> None:
    for entry in re.split(r"^## (?=\w+$)", RUNBOOK.read_text(), flags=re.MULTILINE)[1:]:
        parts: list[str] = re.findall(r"^\*\*(\w+):\*\*", entry, re.MULTILINE)
        assert parts == ["Means", "Look", "Helps"], entry


def test_every_metric_used_by_an_alert_or_the_dashboard_is_documented() -> None:
    known = documented().keys()
    for name, expression in [*((rule["alert"], rule["expr"]) for rule in alerts()), *dashboard()]:
        assert named_in(expression) <= known, name
        assert named_in(expression), f"{name} reads no metric"


def test_stuck_order_alert_excludes_exactly_the_expected_reasons() -> None:
    (stuck,) = [rule["expr"] for rule in alerts() if rule["alert"] == "C5C3OrderStuck"]
    (pattern,) = re.findall(r'reason!~"([^"]+)"', stuck)
    theirs = {reason for reason in reasons_of(REGISTRY) if re.fullmatch(pattern, reason)}
    assert theirs == {
        "ClusterNameTooLong", "ControlPlaneNotFound", "DatabaseCollision", "DatabaseNameInvalid",
        "DatabaseNameReserved", "DatabaseNotPublished", "DeliveryRefused", "DynamicCredentialsUnavailable",
        "NamespaceNotAllowed", "NamespaceNotAssigned", "ProjectCollision", "ServiceAccountCollision",
        "ServiceCollision", "UserNotFound", "ProjectNotFound", "ControlPlaneMismatch", "RoleNotAllowed",
        "DuplicateRoleAssignment", "NoRoleOnProject", "WaitingForUser", "KeystoneNotPublished",
        "CatalogNotAllowed", "VhostCollision", "MessagingNotDeclared", "MessagingNotManaged", "MessagingNotPublished",
        "NoControlPlane", "AmbiguousControlPlane", "MissingKeystoneService", "KeystoneServiceNotFound",
        "NoAccountDeclared", "MessagingNotSupported", "GroupNotAllowed", "GroupNameMismatch", "AccessRevoked",
    }  # fmt: skip


def test_the_alert_on_failing_runs_covers_every_workflow_type() -> None:
    (expression,) = [rule["expr"] for rule in alerts() if rule["alert"] == "C5C3RunsFailing"]
    types = [contract.WORKFLOW, *(workflow.__name__ for workflow in with_planes(()).workflows)]
    patterns = re.findall(r'workflow_type=~"([^"]+)"', expression)
    assert len(patterns) == 2
    for pattern in patterns:
        assert [type_ for type_ in types if not re.fullmatch(pattern, type_)] == []


def test_dashboard_has_unique_panel_ids_a_valid_grid_and_a_datasource() -> None:
    told = json.loads(DASHBOARD.read_text())
    ids = [panel["id"] for panel in told["panels"]]
    assert len(ids) == len(set(ids))
    for panel in told["panels"]:
        place = panel["gridPos"]
        assert 0 < place["w"] <= 24 - place["x"]
        if panel["type"] != "row":
            assert panel["datasource"] == {"type": "prometheus", "uid": "${datasource}"}
            assert panel["targets"]
