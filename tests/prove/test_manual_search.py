"""The search of the manual's site, in a real browser."""

import subprocess
import sys
from urllib.parse import quote

import pytest

from tests import ROOT
from tests.support.pages import documented_reasons
from tests.support.stack import browser
from tests.support.stack.stage import until

pytestmark = pytest.mark.timeout(900)

HISTORY_PAGES = ("advisories.html", "changelog.html", "earlier-upgrades.html")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """Builds the site, and returns its URL."""
    folder = tmp_path_factory.mktemp("site")
    subprocess.run([sys.executable, "-m", "sphinx", "-q", "-b", "html", "docs", folder], cwd=ROOT, check=True)
    return folder.as_uri()


@pytest.fixture(scope="module")
async def window():
    async with browser.opened() as window:
        yield window


async def search(window, site, query):
    """Returns the links of the results, from the top."""
    url = f"{site}/search.html?q={quote(query)}"
    await window.call("Page.navigate", url=url)
    is_finished = f"location.href === '{url}' && document.querySelector('.search-summary')?.innerText > ''"
    await until(lambda: window.evaluate(is_finished), bool)
    return await window.evaluate("[...document.querySelectorAll('.search > li > a')].map(a => a.getAttribute('href'))")


async def test_search_for_each_reason_has_its_heading_in_the_first_three_results(window, site):
    reasons = documented_reasons()
    assert "ProjectCollision" in reasons
    missed = {}
    for reason in reasons:
        first_three = (await search(window, site, reason))[:3]
        if f"reasons.html#{reason.lower()}" not in first_three:
            missed[reason] = first_three
    assert missed == {}


@pytest.mark.parametrize(
    ("query", "link"),
    [
        ("Temporal down", "how-to/production.html"),
        ("rollback", "upgrades.html#roll-back"),
        ("C5C3OrderStuck", "runbook.html#c5c3orderstuck"),
    ],
)
async def test_search_has_the_answer_in_the_first_five_results(window, site, query, link):
    assert link in (await search(window, site, query))[:5]


@pytest.mark.parametrize(
    ("query", "page"),
    [
        ("increase quota", "how-to/quotas.html"),
        ("quota exceeded", "how-to/quotas.html"),
        ("onboard", "tutorials/team.html"),
        ("firewall", "how-to/network.html"),
        ("Horizon", "kinds/keystoneroleassignment.html"),
        ("SSO", "kinds/keystoneroleassignment.html"),
        ("encrypt", "how-to/temporal.html"),
    ],
)
async def test_search_for_a_common_task_has_its_page_in_the_first_three_results(window, site, query, page):
    assert page in [link.partition("#")[0] for link in (await search(window, site, query))[:3]]


@pytest.mark.parametrize("query", ["rollback", "upgrade", "database"])
async def test_pages_about_earlier_versions_rank_last(window, site, query):
    is_history = [link.startswith(HISTORY_PAGES) for link in await search(window, site, query)]
    assert any(is_history)
    assert is_history == sorted(is_history)
