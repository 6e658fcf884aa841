"""Alerts, runbook, dashboard and metric list agree: every alert has an entry and every name is documented."""

import json
import re

from activities.revoke import contract
from tests.support.deploy.telemetry_files import DASHBOARD, RUNBOOK, alerts, dashboard, documented, named_in
from tests.support.registry import REGISTRY, with_planes
from watcher.index.statistics import reasons_of
from worker.cli.doctor.planes import PROBE_DEADLINE
from worker.cli.explain.remedies import chapters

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
        assert parts == ["Impact", "Diagnosis", "Fix"], entry


def test_every_metric_used_by_an_alert_or_the_dashboard_is_documented() -> None:
    known = documented().keys()
    for name, expression in [*((rule["alert"], rule["expr"]) for rule in alerts()), *dashboard()]:
        assert named_in(expression) <= known, name
        assert named_in(expression), f"{name} reads no metric"


def exempt_from_stuck_alert() -> set[str]:
    (stuck,) = [rule["expr"] for rule in alerts() if rule["alert"] == "C5C3OrderStuck"]
    (pattern,) = re.findall(r'reason!~"([^"]+)"', stuck)
    return {reason for reason in reasons_of(REGISTRY) if re.fullmatch(pattern, reason)}


def caused_by_tenants() -> set[str]:
    """Returns the reasons that a tenant can fix, or that an order has for lack of consent."""
    remedies = (entry for chapter in chapters() for table in chapter.tables for entry in table.reasons.items())
    return {reason for reason, remedy in remedies if remedy.frozen or remedy.who == "tenant"}


def test_reason_that_a_tenant_causes_raises_the_stuck_order_alert_only_on_purpose() -> None:
    # The alert's metric does not count deleted orders.
    of_deleted_orders = {"Deleting", "SecretInUse", *(reference.blocked_reason for reference in REGISTRY.references)}
    assert caused_by_tenants() - of_deleted_orders - exempt_from_stuck_alert() == {
        "AssignmentInvalid",  # only the platform team can correct it
        "ControlPlaneInvalid",
        "CredentialFailed",  # it also stands for Keystone's refusal, and for a stuck revocation
        "Paused",  # a forgotten pause lets credentials expire
    }


def test_other_exempt_reasons_are_those_of_what_the_platform_does_not_offer() -> None:
    assert exempt_from_stuck_alert() - caused_by_tenants() == {
        "AccessRevoked", "AmbiguousControlPlane", "ClusterNameTooLong", "DatabaseNotPublished", "KeystoneNotPublished",
        "MessagingNotDeclared", "MessagingNotManaged", "MessagingNotPublished", "MessagingNotSupported",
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


def test_doctor_gives_korc_as_long_as_the_alert_does() -> None:
    (expression,) = [rule["expr"] for rule in alerts() if rule["alert"] == "C5C3KORCNotResponding"]
    assert expression.endswith(f"> {PROBE_DEADLINE.total_seconds():.0f}")


def test_alert_on_korc_says_which_controller_it_covers() -> None:
    (text,) = [rule["annotations"]["description"] for rule in alerts() if rule["alert"] == "C5C3KORCNotResponding"]
    assert "covers only K-ORC's Role controller" in text
