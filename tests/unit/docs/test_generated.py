"""The generated tables contain the definitions and settings in full."""

import re
from typing import Any

import pytest

from docs import generate
from tests import ROOT
from tests.support.pages import pages, rows
from watcher.settings import WatcherSettings
from worker.settings import ConnectionSettings, WorkerSettings

PLURALS = sorted(file.stem for file in (ROOT / "deploy" / "crds").glob("*s.yaml"))


def plain(markdown: str) -> str:
    return " ".join(re.sub(r"\\([\\`*_\[\]<>|$])", r"\1", markdown).split())


def with_common(table: str, common: str) -> str:
    """Returns a kind's table, followed by the common one if it links to that."""
    return table + common if "(common.md#" in table else table


def descriptions(schema: Any) -> list[str]:
    """Every description of a field below, wherever it is."""
    if isinstance(schema, list):
        return [each for item in schema for each in descriptions(item)]
    if not isinstance(schema, dict):
        return []
    own = [schema["description"]] if isinstance(schema.get("description"), str) else []
    return own + [each for value in schema.values() for each in descriptions(value)]


@pytest.mark.parametrize("plural", PLURALS)
def test_every_field_of_a_definition_is_described(plural: str) -> None:
    (version,) = generate.definition(plural)["spec"]["versions"]
    parts = version["schema"]["openAPIV3Schema"]["properties"]
    for part in ("spec", "status"):
        said = plain(with_common(generate.fields(plural, part), generate.common_fields(part))).lower()
        fields = parts[part]["properties"]
        fields.get("conditions", {}).pop("items", None)  # they are Kubernetes' usual ones
        flat = [" ".join(each.split()) for each in descriptions(list(fields.values()))]
        # The description of a list item is covered by those of the list and of the item's fields.
        sentences = [sentence for each in flat if not each.startswith("One ") for sentence in each.split(". ")]
        assert [sentence for sentence in sentences if sentence.lower() not in said] == []


@pytest.mark.parametrize("plural", PLURALS)
def test_every_rule_of_a_definition_is_shown(plural: str) -> None:
    """Rules are counted in the file's text, to detect any that the schema walk does not reach."""
    written = len(re.findall(r"^\s*- (?:rule|expression): ", "".join(
        file.read_text() for file in (ROOT / "deploy" / "crds").glob(f"{plural}*.yaml")), re.M))  # fmt: skip
    messages = [rule["message"] for _, rule in generate.validations(plural)]
    assert len(messages) == written
    kind = generate.definition(plural)["spec"]["names"]["kind"]
    shown = plain(with_common(generate.rules(plural), generate.common_rules().replace("KIND", kind)))
    described = {row[0].strip("`"): row[3] for row in rows(generate.fields(plural, "spec"))}
    for path, rule in generate.validations(plural):
        if rule["message"] not in shown:
            stated = generate.restatement(plural, path, rule["message"])
            assert stated, rule["message"]
            field, words = stated
            assert words in described[field]
    assert all(what and said for what, said in rows(generate.rules(plural)))


def test_validation_omits_a_rule_only_if_the_description_of_its_field_states_it() -> None:
    section = generate.rules("keystoneapplicationcredentials")
    assert [row[0] for row in rows(section)][2:] == ["`spec.accessRules`"]
    assert not generate.restatement("keystoneprojects", "spec.description", "description is immutable")
    assert not generate.restatement("keystoneusers", "spec.passwordGeneration", "passwordGeneration is at most 10")


def test_a_kind_keeps_only_the_fields_that_differ_from_the_common_ones() -> None:
    def secret_of(plural: str) -> list[str]:
        return [row[0].strip("`") for row in rows(generate.fields(plural, "spec")) if row[0].startswith("`secret")]

    assert secret_of("keystoneservices") == ["secret"]
    assert secret_of("keystoneusers") == ["secret", "secret.projectRef", "secret.projectRef.name"]
    assert secret_of("mariadbdatabases") == [
        "secret",
        "secret.formats",
        "secret.caFile",
        "secret.labels",
        "secret.annotations",
    ]


def test_the_row_of_a_list_has_the_bounds_of_its_entries() -> None:
    (row,) = [row for row in rows(generate.common_fields("spec")) if "formats" in row[0]]
    assert row[1] == "list of strings"
    assert row[3].endswith("<br>*Each entry: one of `Env`, `CloudConf`.*")


@pytest.mark.parametrize("plural", PLURALS)
def test_every_kind_has_a_page_with_its_generated_fields_and_rules(plural: str) -> None:
    text = "".join(page.read_text() for page in (ROOT / "docs" / "kinds").glob("*.md"))
    assert f"generated: fields {plural} spec" in text
    assert f"generated: rules {plural}" in text


def test_the_pages_of_the_control_plane_and_cobaltcore_have_every_field_once() -> None:
    """A sentence names the fields that repeat others, and their parents have no row."""
    page = (ROOT / "docs" / "kinds" / "controlplane.md").read_text() + (ROOT / "docs" / "cobaltcore.md").read_text()
    every = [row[0] for row in list(rows(generate.fields(generate.PLANES, "spec")))[2:]]
    parents = {"`services`", "`services.keystone`", "`services.keystone.dedicatedBackingServices`", "`korc`"}
    repeated = re.compile(
        r"`services\.(glance|placement|barbican|neutron|cinder|nova|keystone\.dedicated\w+\.database\.)"
    )
    expected = [field for field in every if field not in parents and not repeated.match(field)]
    assert sorted(row[0] for row in rows(page) if row[0] in every and len(row) == 4) == sorted(expected)


def test_every_setting_is_in_one_table() -> None:
    shown = [
        row[0].strip("`") for part in ("both", "worker", "watcher") for row in list(rows(generate.settings(part)))[2:]
    ]
    every = ConnectionSettings.model_fields | WorkerSettings.model_fields | WatcherSettings.model_fields
    assert sorted(set(shown)) == sorted("C5C3_" + name.upper() for name in every)
    page = (ROOT / "docs" / "settings.md").read_text()
    assert all(f"generated: settings {part}" in page for part in ("both", "worker", "watcher"))


def test_settings_row_shows_default_and_bounds() -> None:
    (row,) = [row for row in rows(generate.settings("worker")) if row[0] == "`C5C3_MAX_CONCURRENT_ACTIVITIES`"]
    assert row[1:] == ["`16`", "The maximum number of concurrent activities.", "At least 1, at most 10000"]


def test_the_pages_have_the_current_tables() -> None:
    stale = [page.name for page in pages() if generate.regenerated(page.read_text()) != page.read_text()]
    assert stale == [], "run python -m docs.generate"


def test_only_the_text_between_the_markers_is_replaced() -> None:
    begin, end = "Before.\n<!-- generated: settings watcher -->\n", "<!-- end generated -->\nAfter.\n"
    assert generate.regenerated(f"{begin}| old |\n{end}") == f"{begin}\n{generate.settings('watcher')}\n{end}"
    with pytest.raises(ValueError, match="not followed by"):
        generate.regenerated(begin + begin + end)
