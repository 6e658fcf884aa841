"""The Helm values reference matches the values.yaml of each chart."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from docs import generate
from docs.chart_values import Value, parse_values
from tests import ROOT
from tests.support.pages import rows

CHARTS = sorted(file.parent.name for file in (ROOT / "deploy").glob("*/Chart.yaml"))


@pytest.mark.parametrize("chart", CHARTS)
def test_documented_defaults_add_up_to_the_values_file(chart: str) -> None:
    documented: dict[str, Any] = {}
    for path, default, _ in rows(generate.helm_values(chart)):
        if default.startswith("`"):
            *parents, key = path.strip("`").split(".")
            mapping = documented
            for parent in parents:
                mapping = mapping.setdefault(parent, {})
            mapping[key] = yaml.safe_load(default.strip("`"))
    assert documented == yaml.safe_load((ROOT / "deploy" / chart / "values.yaml").read_text())
    assert f"<!-- generated: helm_values {chart} -->" in (ROOT / "docs" / "helm-values.md").read_text()


@pytest.mark.parametrize("chart", CHARTS)
def test_every_comment_after_the_file_header_describes_a_value(chart: str) -> None:
    source = (ROOT / "deploy" / chart / "values.yaml").read_text()
    _, _, body = source.partition("\n\n")
    comments = " ".join(line.partition("# ")[2] for line in body.splitlines())
    descriptions = " ".join(value.description for value in parse_values(source))
    assert descriptions.split() == comments.split(), "put each comment directly above its key"


@pytest.mark.parametrize("chart", CHARTS)
def test_every_value_has_a_description(chart: str) -> None:
    values = parse_values((ROOT / "deploy" / chart / "values.yaml").read_text())
    undescribed = [value.path for value in values if value.default and not value.description]
    assert undescribed == [], "add a comment directly above each of these keys"


def test_a_comment_describes_only_the_key_below_it() -> None:
    source = '# Header.\n\nweb:\n  # Two\n  # lines.\n  tag: ""\n  ports:\n    - 80\n    - 443\n'
    assert parse_values(source) == [
        Value("web", "", ""),
        Value("web.tag", '""', "Two lines."),
        Value("web.ports", "[80, 443]", ""),
    ]


def test_descriptions_keep_inline_code_and_link_to_pages(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(generate, "DEPLOY", tmp_path)
    (tmp_path / "web").mkdir()
    (tmp_path / "web" / "values.yaml").write_text("# See extra*, `a_b | c` and docs/how-to/run.md#limits.\nport: 80\n")
    *_, row = rows(generate.helm_values("web"))
    assert row[2] == r"See extra\*, `a_b \| c` and [docs/how-to/run.md#limits](how-to/run.md#limits)."
