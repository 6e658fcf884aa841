"""Compares the chart's values with the programs' settings, the rights and the kinds."""

import json
import re
from typing import Any

import pytest
import yaml

from tests.support.deploy.helm import ACCESS, DEPLOY, PRODUCT
from watcher.settings import WatcherSettings
from worker.settings import ConnectionSettings, WorkerSettings

SCHEMAS = {chart: json.loads((chart / "values.schema.json").read_text()) for chart in (PRODUCT, ACCESS)}
OWN = {
    # Set for both programs, or by a value of its own.
    "worker": {
        "operator_namespace", "deployment_name", "build_id", "service_account_token_file", "backup",
        "evict_pods", "planes_openbao_url",
    },
    "watcher": {"operator_namespace", "leader_election", "backup", "evict_pods", "planes_openbao_url"},
}  # fmt: skip
FREE = {
    "global", "imagePullSecrets", "annotations", "labels", "resources", "metricsFrom", "extraEnv", "extraVolumes",
    "extraVolumeMounts", "podAnnotations", "podLabels", "nodeSelector", "tolerations", "affinity", "priorityClassName",
    "peopleRoles", "serveCredentialRotations", "commonLabels", "topologySpreadConstraints", "standalone", "ui",
    "resync", "acceptedRoles", "acceptedTrustees", "protectFinalizers", "evictPods",
}  # fmt: skip
"""Values that may be null, because they are only copied, have a default in their template, or serve one mode."""
LIMITS = {"minimum": "minimum", "maximum": "maximum", "exclusiveMinimum": "exclusiveMinimum"}


def snake(name: str) -> str:
    return re.sub(r"(?<=[a-z])([A-Z])", r"_\1", name).lower()


@pytest.mark.parametrize(("program", "settings"), [("worker", WorkerSettings), ("watcher", WatcherSettings)])
def test_each_program_specific_setting_is_a_chart_value_with_the_same_limits(
    program: str, settings: type[ConnectionSettings]
) -> None:
    fields = settings.model_fields.keys() - ConnectionSettings.model_fields.keys() - OWN[program]
    values = SCHEMAS[PRODUCT]["properties"][program]["properties"]["settings"]["properties"]
    assert {snake(name) for name in values} == fields
    wanted = settings.model_json_schema()["properties"]
    for name, value in values.items():
        field = wanted[snake(name)]
        assert value["type"] == [field["type"], "null"]
        assert {each: value.get(each) for each in LIMITS} == {each: field.get(each) for each in LIMITS}, name


@pytest.mark.parametrize("chart", [PRODUCT, ACCESS], ids=lambda chart: chart.name)
def test_values_schema_and_values_yaml_have_the_same_keys(chart: Any) -> None:
    """An object of the schema is closed, unless its keys are Kubernetes' own."""

    def compare(schema: dict[str, Any], values: dict[str, Any], where: str) -> None:
        assert schema["additionalProperties"] is False, where
        known = schema["properties"].keys() - {"global"}
        assert known == values.keys(), where
        assert set(schema.get("required", ())) == known - FREE, where
        for name, value in values.items():
            if "properties" in schema["properties"][name] and name not in ("settings", "resources"):
                compare(schema["properties"][name], value, f"{where}.{name}")

    compare(SCHEMAS[chart], yaml.safe_load((chart / "values.yaml").read_text()), chart.name)


def test_charts_link_to_the_crds_and_rbac_files_in_deploy() -> None:
    """They are links, and so are never older than what the local stack applies."""
    assert (PRODUCT / "files" / "crds").resolve() == DEPLOY / "crds"
    assert (PRODUCT / "files" / "rights.yaml").resolve() == DEPLOY / "rbac" / "management.yaml"
    assert (ACCESS / "files" / "rights.yaml").resolve() == DEPLOY / "rbac" / "target.yaml"
    linked = {file.resolve() for file in (ACCESS / "files" / "crds").iterdir()}
    at_home = ("keystoneservices", "credentialrotations")
    assert linked == {file for file in (DEPLOY / "crds").glob("*.yaml") if not file.name.startswith(at_home)}
