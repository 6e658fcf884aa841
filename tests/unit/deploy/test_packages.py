"""The charts as `make dist` packages them and as Flux hands them to Helm, and their labels."""

import re
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from deploy import dist
from tests.support.deploy import argo
from tests.support.deploy.chart_values import EVERYTHING, PLANES, SOME
from tests.support.deploy.helm import ACCESS, NEEDED, PRODUCT, STANDALONE, Helm, Object, merged, named
from tests.support.pages import documented_reasons

pytestmark = pytest.mark.timeout(2400)

NAMES = {PRODUCT: "c5c3-orders", ACCESS: "target-cluster-access"}
FULL = {PRODUCT: merged(EVERYTHING, PLANES, {"worker": {"settings": {"serveBesideReference": False}}}), ACCESS: SOME}
"""Values that render every file of the chart."""
LABEL_VALUE = re.compile(r"[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?")
both_charts = pytest.mark.parametrize("chart", NAMES, ids=NAMES.values())


def package(release: Path, chart: Path) -> Path:
    (file,) = release.glob(f"{NAMES[chart]}-*.tgz")
    return file


def values_of(key: str, tree: Any) -> Iterator[Any]:
    """Every value of this key, at any depth."""
    if isinstance(tree, list):
        for each in tree:
            yield from values_of(key, each)
    elif isinstance(tree, dict):
        if key in tree:
            yield tree[key]
        yield from values_of(key, list(tree.values()))


def metadata(objects: list[Object]) -> list[Object]:
    """Of the objects and their pods."""
    pods = values_of("template", [one for one in objects if one["kind"] != "CustomResourceDefinition"])
    return [one["metadata"] for one in (*objects, *pods)]


@both_charts
def test_a_packaged_chart_has_no_link_and_renders_the_same(helm: Helm, release: Path, chart: Path) -> None:
    with tarfile.open(package(release, chart)) as archive:
        assert all(member.isfile() for member in archive)
        assert f"{NAMES[chart]}/README.md" in archive.getnames()
    assert helm.render(package(release, chart), FULL[chart]) == helm.render(chart, FULL[chart])


@both_charts
@pytest.mark.parametrize("version", ["0.1.0+20eb5010550b", "0.1.0+" + "a." * 40 + "b"], ids=["digest", "long"])
def test_a_version_with_build_metadata_gives_valid_labels(
    helm: Helm, chart: Path, version: str, tmp_path: Path
) -> None:
    helm.run("package", chart, "--version", version, "--app-version", version, "--destination", tmp_path)
    for meta in metadata(helm.render(package(tmp_path, chart), FULL[chart])):
        assert all(LABEL_VALUE.fullmatch(value) for value in meta["labels"].values()), meta


@both_charts
@pytest.mark.parametrize("as_text", [False, True], ids=["dropped as by Flux", "written as by Git on Windows"])
def test_chart_with_broken_symlinks_is_refused_with_a_remedy(
    helm: Helm, chart: Path, as_text: bool, tmp_path: Path
) -> None:
    copy = shutil.copytree(chart, tmp_path / "chart", symlinks=True)
    for link in [each for each in copy.rglob("*") if each.is_symlink()]:
        target = link.readlink()
        link.unlink()
        if as_text:
            link.write_text(str(target))
    error = helm.refusal("template", copy, values=FULL[chart])
    assert "Install the packaged chart instead. To build it, run `make dist`" in error


@pytest.mark.parametrize("missing", ["files/alerts.yaml", "files/dashboard.json", "files/rights.yaml", "files/crds"])
def test_a_chart_that_lacks_a_file_names_it(helm: Helm, release: Path, missing: str, tmp_path: Path) -> None:
    left_out = f"--exclude=c5c3-orders/{missing}"
    subprocess.run(["tar", left_out, "-xzf", package(release, PRODUCT), "-C", tmp_path], check=True)
    assert f"the chart has no {missing}," in helm.refusal("template", tmp_path / "c5c3-orders", values=EVERYTHING)


@pytest.mark.parametrize(
    ("chart", "values"), [*FULL.items(), (PRODUCT, merged(NEEDED, STANDALONE))], ids=["product", "access", "one pod"]
)
def test_common_labels_are_on_every_object_and_pod_and_in_no_selector(helm: Helm, chart: Path, values: Object) -> None:
    common = {"team": "007", "app.kubernetes.io/part-of": "cloud"}
    rendered = helm.render(chart, {**values, "commonLabels": common})
    assert [meta for meta in metadata(rendered) if not common.items() <= meta["labels"].items()] == []
    selectors = [*values_of("matchLabels", rendered), *values_of("selector", rendered)]
    assert [each for each in selectors if common.keys() & each.keys()] == []


def test_an_objects_own_label_replaces_the_common_one(helm: Helm) -> None:
    """Flux refuses a key that appears twice, and Python's parser would hide that."""
    own = {"release": "own"}
    monitoring = {"serviceMonitor": {"enabled": True, "labels": own}}
    values = {**NEEDED, "commonLabels": {"release": "common"}, "monitoring": monitoring, "worker": {"podLabels": own}}
    text = helm.run("template", PRODUCT, values=values)
    assert text.count("release: own") == 2
    assert text.count("release: ") == len(metadata(helm.render(PRODUCT, values)))


def test_topology_spread_constraint_without_a_selector_gets_that_of_its_deployment(helm: Helm) -> None:
    zones = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
    racks = {**zones, "topologyKey": "rack", "labelSelector": {"matchLabels": {"team": "a"}}}
    rendered = named(helm.render(PRODUCT, {**NEEDED, "worker": {"topologySpreadConstraints": [zones, racks]}}))
    worker = rendered["Deployment", "c5c3-orders-worker"]["spec"]
    assert worker["template"]["spec"]["topologySpreadConstraints"] == [
        {**zones, "labelSelector": worker["selector"]},
        racks,
    ]
    watcher = rendered["Deployment", "c5c3-orders-watcher"]["spec"]
    (default,) = watcher["template"]["spec"]["topologySpreadConstraints"]
    assert (default["topologyKey"], default["labelSelector"]) == ("kubernetes.io/hostname", watcher["selector"])


def test_gitops_docs_page_uses_valid_chart_values_and_documented_reasons(helm: Helm, release: Path) -> None:
    examples = {one.get("kind"): one.get("spec") for one in argo.examples()}
    source = examples["Application"]["source"]
    assert examples["HelmRelease"]["values"] == source["helm"]["valuesObject"]
    assert examples["OCIRepository"]["ref"]["tag"] == source["targetRevision"]
    chart = release / f"{source['chart']}-{source['targetRevision']}.tgz"
    assert ("Deployment", "c5c3-orders") in named(helm.render(chart, source["helm"]["valuesObject"]))

    assert set(re.findall(r"(\w+) = true", argo.script())) < set(documented_reasons())


def test_chart_that_is_packaged_with_an_image_repository_needs_no_values(helm, tmp_path):
    dist.package_charts(helm.program, tmp_path, "registry.example:5000/orders")
    (chart,) = tmp_path.glob("c5c3-orders-*.tgz")
    assert "image: registry.example:5000/orders:" in helm.run("template", chart)
