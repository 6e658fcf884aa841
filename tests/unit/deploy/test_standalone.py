"""Without `temporal.address` the chart renders one pod, which runs both programs and its own Temporal."""

from pathlib import Path

import pytest
import yaml

from tests import ROOT
from tests.support.deploy.chart_values import ENCRYPTED, EVERYTHING
from tests.support.deploy.helm import NEEDED, PRODUCT, STANDALONE, Helm, Object, merged, named, notes, variables
from tests.support.pages import blocks_under
from watcher.standalone.lease import UID_VARIABLE

pytestmark = pytest.mark.timeout(2400)

LEAST = merged(NEEDED, STANDALONE)
EXTERNAL = merged(
    {key: value for key, value in EVERYTHING.items() if key not in ("temporal", "leaderElection")},
    {"temporal": NEEDED["temporal"], "worker": {"versioning": {"deploymentName": "", "buildId": ""}}},
    ENCRYPTED,
)
"""All values that both modes accept."""
POD = ("Deployment", "c5c3-orders")


@pytest.fixture(scope="module")
def external(helm: Helm) -> dict[tuple[str, str], Object]:
    return named(helm.render(PRODUCT, EXTERNAL))


@pytest.fixture(scope="module")
def standalone(helm: Helm) -> dict[tuple[str, str], Object]:
    return named(helm.render(PRODUCT, merged(EXTERNAL, STANDALONE)))


def container(deployment: Object) -> Object:
    (only,) = deployment["spec"]["template"]["spec"]["containers"]
    return only


def test_standalone_mode_replaces_worker_and_watcher_with_one_pod_and_keeps_other_objects(external, standalone) -> None:
    assert standalone.keys() - external.keys() == {POD, ("Service", "c5c3-orders-metrics")}
    assert {kind for kind, _ in external.keys() - standalone.keys()} == {"Deployment", "Service", "PodDisruptionBudget"}
    changed = [key for key in standalone.keys() & external.keys() if standalone[key] != external[key]]
    assert sorted(changed) == [("NetworkPolicy", "c5c3-orders"), ("NetworkPolicy", "c5c3-orders-openstack")]
    assert standalone[POD]["spec"]["replicas"] == 1
    assert standalone[POD]["spec"]["strategy"] == {"type": "Recreate"}


def test_standalone_pod_has_the_environment_variables_of_worker_and_watcher(external, standalone) -> None:
    both = variables(external["Deployment", "c5c3-orders-worker"])
    for name, value in variables(external["Deployment", "c5c3-orders-watcher"]).items():
        if name.startswith("C5C3_"):
            both[name] = value
    del both["C5C3_TEMPORAL_ADDRESS"], both["C5C3_LEADER_ELECTION"]
    assert variables(standalone[POD]) == {**both, "TMPDIR": "/dev/shm"}


def test_standalone_pod_gets_its_uid_from_the_downward_api(standalone) -> None:
    uid = {"name": UID_VARIABLE, "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}}
    assert uid in container(standalone[POD])["env"]


def test_standalone_pod_has_the_workers_scheduling_and_security_settings(external, standalone) -> None:
    def shared(deployment: Object) -> tuple[Object, Object]:
        pod = deployment["spec"]["template"]["spec"]
        return (
            {key: pod[key] for key in pod.keys() - {"containers", "topologySpreadConstraints"}},
            {
                key: pod["containers"][0][key]
                for key in container(deployment).keys() - {"name", "args", "env", "resources"}
            },
        )

    assert shared(standalone[POD]) == shared(external["Deployment", "c5c3-orders-worker"])


def test_standalone_pod_exposes_only_its_metrics_port(standalone) -> None:
    labels = standalone[POD]["spec"]["template"]["metadata"]["labels"]
    assert container(standalone[POD])["ports"] == [{"name": "http", "containerPort": 9090}]
    service = standalone["Service", "c5c3-orders-metrics"]
    assert service["spec"]["selector"].items() <= labels.items()
    monitor = standalone["ServiceMonitor", "c5c3-orders"]["spec"]
    assert monitor["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()
    policy = standalone["NetworkPolicy", "c5c3-orders"]["spec"]
    assert policy["podSelector"]["matchLabels"].items() <= labels.items()
    assert [port["port"] for rule in policy["ingress"] for port in rule["ports"]] == ["http"]
    assert 7233 not in [port["port"] for rule in policy["egress"] for port in rule["ports"]]


def test_values_in_the_install_docs_render_the_standalone_and_the_external_temporal_mode(helm: Helm) -> None:
    page, temporal_page = ROOT / "docs/how-to/install.md", ROOT / "docs/how-to/temporal.md"
    values_file = page.read_text().partition("cat > values.yaml <<END\n")[2].partition("END\n")[0]
    one_pod = yaml.safe_load(values_file.replace("$REGISTRY", "registry.example.com"))
    (temporal,) = (yaml.safe_load(block.text) for block in blocks_under(temporal_page, "Connect the operator", "yaml"))
    assert POD in named(helm.render(PRODUCT, one_pod))
    assert ("Deployment", "c5c3-orders-worker") in named(helm.render(PRODUCT, merged(one_pod, temporal)))


def test_standalone_pod_gets_the_take_over_flag_only_if_the_chart_value_is_set(helm: Helm, standalone) -> None:
    assert container(standalone[POD])["args"] == ["run"]
    taking = named(helm.render(PRODUCT, {**LEAST, "standalone": {"takeOver": True}}))
    assert container(taking[POD])["args"] == ["run", "--take-over"]


def test_chart_value_turns_off_the_ui_of_the_standalone_pod(helm: Helm) -> None:
    without = named(helm.render(PRODUCT, {**LEAST, "standalone": {"ui": False}}))
    assert container(without[POD])["args"] == ["run", "--no-ui"]


@pytest.mark.parametrize("program", ["worker", "watcher"])
def test_zero_worker_or_watcher_replicas_scale_the_standalone_pod_to_zero(helm: Helm, program: str) -> None:
    assert named(helm.render(PRODUCT, {**LEAST, program: {"replicas": 0}}))[POD]["spec"]["replicas"] == 0


@pytest.mark.parametrize(
    ("temporal", "warns"),
    [
        ({}, True),
        ({"address": ""}, False),
        ({"tls": {"enabled": True}}, False),
        ({"tls": {"clientSecretName": "client"}}, False),
        ({"apiKey": {"secretName": "key"}}, False),
    ],
)
def test_notes_warn_about_an_external_temporal_without_tls(
    helm: Helm, temporal: Object, warns: bool, tmp_path: Path
) -> None:
    text = notes(helm, merged(NEEDED, {"temporal": temporal}), tmp_path / "chart")
    assert ("WARNING: Temporal at temporal:7233 is used without TLS" in text) == warns
    assert ("port-forward deployment/c5c3-orders 8233" in text) == (temporal.get("address") == "")
