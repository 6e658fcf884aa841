"""The pages are consistent: links resolve, examples are marked, and the build has no warnings."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests import ROOT
from tests.support.pages import anchors, blocks, links, pages

SOURCE_SUFFIXES = (".py", ".yaml", ".json", ".txt", ".tpl")


@pytest.mark.parametrize("page", pages(), ids=lambda page: str(page.relative_to(ROOT)))
def test_every_internal_link_resolves(page: Path) -> None:
    """External links are not followed, because tests contact no outside servers."""
    lost = []
    for link in links(page):
        if link.startswith(("https://", "http://")):
            continue
        name, _, anchor = link.partition("#")
        target = (page.parent / name).resolve() if name else page
        if not target.exists() or not target.is_relative_to(ROOT) or (anchor and anchor not in anchors(target)):
            lost.append(link)
    assert lost == []


def test_every_anchor_that_a_message_an_alert_or_a_chart_cites_exists() -> None:
    folders = ("activities", "deploy", "watcher", "worker", "workflows")
    files = [file for folder in folders for file in (ROOT / folder).rglob("*") if file.suffix in SOURCE_SUFFIXES]
    cited = {found for file in files for found in re.findall(r"docs/([\w/-]+\.md)#([\w-]+)", file.read_text())}
    assert ("runbook.md", "c5c3orderstuck") in cited
    assert [(page, anchor) for page, anchor in cited if anchor not in anchors(ROOT / "docs" / page)] == []


def test_every_page_and_anchor_that_a_release_has_cited_still_exists() -> None:
    """cited.txt has the links in the alerts, messages, charts and changelogs of 0.9.0 and later releases."""
    lost = []
    for link in Path(__file__).with_name("cited.txt").read_text().split():
        name, _, anchor = link.partition("#")
        page = ROOT / "docs" / name
        if not page.exists() or (anchor and anchor not in anchors(page)):
            lost.append(link)
    assert lost == []


@pytest.mark.parametrize("page", pages(), ids=lambda page: str(page.relative_to(ROOT)))
def test_every_yaml_block_is_a_whole_manifest_or_marked_as_a_fragment(page: Path) -> None:
    for block in blocks(page, "yaml"):
        for body in yaml.safe_load_all(block.text):
            whole = isinstance(body, dict) and {"apiVersion", "kind", "metadata"} <= body.keys()
            assert whole or block.excused, f"{block}: write a whole object, or <!-- fragment --> above it"


@pytest.mark.parametrize("page", pages(), ids=lambda page: str(page.relative_to(ROOT)))
def test_shell_blocks_are_tagged_sh_and_exclusions_give_a_reason(page: Path) -> None:
    """A block with another language tag would never run. An exclusion needs a reason."""
    for language in ("bash", "shell", "console"):
        assert blocks(page, language) == [], f"{page.name}: write sh"
    assert all(block.excused is None or len(block.excused) > 15 for block in blocks(page, "sh"))


def test_the_index_links_every_page_of_the_manual() -> None:
    """In the repository, the site's menu has no links. The design pages have an index of their own."""
    docs = ROOT / "docs"
    manual = set(docs.rglob("*.md")) - set(docs.glob("design/*.md")) - {docs / "index.md"}
    assert manual - {docs / link.partition("#")[0] for link in links(docs / "index.md")} == set()


def test_sphinx_build_has_no_warning(tmp_path: Path) -> None:
    argv = [sys.executable, "-m", "sphinx", "-W", "--keep-going", "-q", "-b", "html", "docs", str(tmp_path / "html")]
    done = subprocess.run(
        [*argv, "-d", str(tmp_path / "doctrees")], cwd=ROOT, capture_output=True, text=True, timeout=240, check=False
    )
    assert done.returncode == 0, done.stderr
    kind = (tmp_path / "html" / "kinds" / "keystoneproject.html").read_text()
    assert "Immutable. Use at most 64 characters" in kind, "the tables of the definitions are not in the pages"
