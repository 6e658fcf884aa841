"""The doctor's warning about ClusterRoles that let tenants write the objects of other operators."""

import re
import shlex
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.clients.errors import ClusterError
from tests import ROOT
from worker.cli.doctor import permissions
from worker.cli.doctor.check import CheckState

ESO, GENERATORS = "external-secrets.io", "generators.external-secrets.io"
KORC, MARIADB = "openstack.k-orc.cloud", "k8s.mariadb.com"
LABEL = "rbac.authorization.k8s.io/aggregate-to-"


def rule(group=ESO, resource="secretstores", verb="create", **more):
    return {"apiGroups": [group], "resources": [resource], "verbs": ["get", verb], **more}


def role(*rules, name="extra", **aggregates):
    labels = {LABEL + to: value for to, value in (aggregates or {"edit": "true"}).items()}
    return {"metadata": {"name": name, "labels": labels}, "rules": list(rules) or None}


async def warnings(*roles):
    checks = await permissions.check_aggregation(SimpleNamespace(list=AsyncMock(return_value={"items": roles})))
    return [check for check in checks if check.state is CheckState.WARN]


@pytest.mark.parametrize(
    ("granted", "named"),
    [
        *((rule(verb=verb), ["External Secrets"]) for verb in ("create", "update", "patch", "*")),
        (rule(verb="patch", resourceNames=["openbao-tenant-store"]), ["External Secrets"]),
        (rule(resource="*"), ["External Secrets"]),
        (rule(resource="clustersecretstores"), ["External Secrets"]),
        (rule(GENERATORS, "vaultdynamicsecrets"), ["External Secrets"]),
        (rule(GENERATORS, "webhooks"), ["External Secrets"]),
        (rule(KORC, "projects"), ["K-ORC"]),
        (rule(MARIADB, "grants"), ["mariadb-operator"]),
        (rule("*", "*", "*"), ["K-ORC", "External Secrets", "mariadb-operator"]),
    ],
)
async def test_role_that_writes_restricted_objects_gets_one_warning(granted, named):
    (warning,) = await warnings(role(rule("apps", "deployments"), granted))
    assert [name for name in ("K-ORC", "External Secrets", "mariadb-operator") if name in warning.text] == named


@pytest.mark.parametrize(
    "harmless",
    [
        role(rule(verb="list"), rule(verb="delete"), rule("*", "*", "watch")),
        role(rule(resource="externalsecrets"), rule(resource="pushsecrets"), rule(verb="list")),
        role(rule(resource="secretstores/status", verb="update")),
        role(rule("example.org"), rule("", "*", "*")),
        role({"nonResourceURLs": ["*"], "verbs": ["*"]}),
        role(),
        role(rule(), edit="false"),
        role(rule(), name="edit", admin="true"),
        {"metadata": {"name": "external-secrets-controller"}, "rules": [rule()]},
    ],
)
async def test_other_roles_get_no_warning(harmless):
    assert await warnings(harmless) == []


@pytest.mark.parametrize(
    ("labels", "reached"),
    [(["view"], "view, edit or admin"), (["edit", "admin"], "edit or admin"), (["admin"], "admin")],
)
async def test_warning_names_the_affected_roles_and_its_command_removes_their_labels(labels, reached):
    (warning,) = await warnings(role(rule(), name="a; b", **dict.fromkeys(labels, "true")))
    assert f"with the role {reached} write" in warning.text
    command = shlex.split(warning.remedy.partition("run: ")[2])
    assert command == ["kubectl", "label", "clusterrole", "a; b", *(f"{LABEL}{label}-" for label in labels)]


@pytest.mark.parametrize("granted", [rule(), rule(KORC, "*"), rule(MARIADB, "*")])
async def test_chart_values_are_those_of_the_manual_and_are_suggested_only_for_the_charts_role(granted):
    of_chart, of_site = await warnings(role(granted), role(granted, rule("apps", "deployments")))
    values = re.findall(r"[\w.]+=false", of_chart.remedy)
    assert values
    assert all(f"`{value}`" in (ROOT / "docs" / "how-to" / "install.md").read_text() for value in values)
    assert "=false" not in of_site.remedy
    assert "keep its other rules" in of_site.remedy


async def test_check_is_skipped_only_without_permission_to_list_roles():
    def failing(status):
        return SimpleNamespace(list=AsyncMock(side_effect=ClusterError("list", status, "", "")))

    (check,) = await permissions.check_aggregation(failing(403))
    assert check.skipped
    with pytest.raises(ClusterError):
        await permissions.check_aggregation(failing(500))
