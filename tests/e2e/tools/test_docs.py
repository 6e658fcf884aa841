"""Follows the pages on the whole real stack: runs their commands, and compares the output that they show.

A page's `sh` blocks run in one shell, on a stack that has the demonstration's orders. tests/support/shown.py describes
the comparison, and prints a page's real output for pasting. The tenants' pages run with only the role `edit` and
without Temporal.

To exclude an `sh` block, give the reason above it (`<!-- not run: … -->`). To exclude a page, give it in the first line
(`<!-- commands not run: … -->`). The page on taking access away edits a plane, so
tests/e2e/outages/test_taking_access.py runs it. test_placement.py runs the services' tutorial.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
import yaml

from deploy.local.demo import orders
from tests import ROOT
from tests.support.pages import Block, blocks, pages, steps
from tests.support.stack.people import editor
from tests.support.stack.samples import placed
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Stage
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900), needs_broker]

KINDS = ROOT / "docs" / "kinds"
HOW_TO = ROOT / "docs" / "how-to"
TUTORIAL = ROOT / "docs" / "tutorials" / "tenant.md"
ORDER_KINDS = sorted(set(KINDS.glob("*.md")) - {KINDS / "controlplane.md", KINDS / "common.md"})
FOR_TENANTS = {
    ROOT / "README.md",
    ROOT / "docs" / "concepts.md",
    *ORDER_KINDS,
    *(HOW_TO / f"{name}.md" for name in ("rotate", "troubleshoot", "consumers")),
}
FOR_SERVICES = {KINDS / "keystoneservice.md", KINDS / "credentialrotation.md"}
"""The pages whose reader also has the role `c5c3-orders-services-edit`."""
TENANTS_TERMINAL = {"OS_CLIENT_CONFIG_FILE": "", "COLUMNS": "88"}
"""A tenant has no administrator's clouds.yaml. The site shows 88 columns without scrolling."""
RUN_BY_OTHER_TESTS = {TUTORIAL, TUTORIAL.with_name("service.md"), *ORDER_KINDS, HOW_TO / "take-access-away.md"}
PAGES = [page for page in pages() if steps(page) and page not in RUN_BY_OTHER_TESTS]


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def shell(real_stack: Stage, tmp_path_factory: pytest.TempPathFactory) -> Shell:
    return Shell(real_stack, tmp_path_factory.mktemp("home"))


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def tenant(real_stack: Stage, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Shell]:
    async with editor(real_stack, "team-a", "team-b", "team-ext") as login:
        yield Shell(real_stack, tmp_path_factory.mktemp("tenant"), **TENANTS_TERMINAL, **login)


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def service_owner(real_stack: Stage, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Shell]:
    async with editor(real_stack, "team-b", services=True) as login:
        yield Shell(real_stack, tmp_path_factory.mktemp("owner"), **TENANTS_TERMINAL, **login)


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def demonstration(real_stack: Stage) -> AsyncIterator[None]:
    """Places the orders of `make demo`, and deletes them afterwards."""
    async with placed(real_stack, orders.ALL):
        yield


def manifests(*of_pages: Path) -> list[Block]:
    return [block for page in of_pages for block in blocks(page, "yaml") if not block.excused]


async def follow_and_leave_nothing(reader: Shell, page: Path) -> str:
    """Follows a page that orders examples of its own, and checks that it has deleted them."""
    examples = "---\n".join(block.text for block in manifests(page))
    try:
        output = await reader.follow(steps(page))
        assert not await reader.run("kubectl get --ignore-not-found -f -", examples), f"{page.name} leaves an order"
        return output
    finally:
        await reader.run("kubectl delete --ignore-not-found -f -", examples)


async def test_every_example_is_admitted_by_a_real_api_server(shell: Shell) -> None:
    assert all(manifests(page) for page in ORDER_KINDS)
    for block in manifests(*pages()):
        said = await shell.run("kubectl apply --dry-run=server -f -", block.text)
        assert "(server dry run)" in said, block


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
async def test_every_shell_command_in_a_docs_page_runs_successfully(
    page: Path, shell: Shell, tenant: Shell, demonstration: None
) -> None:
    reader = tenant if page in FOR_TENANTS else shell
    await reader.follow(steps(page))


async def test_commands_in_each_kinds_docs_page_print_the_output_shown_there(
    tenant: Shell, service_owner: Shell, demonstration: None
) -> None:
    """Each page orders and deletes its own example, so they can run side by side."""
    runs = [follow_and_leave_nothing(service_owner if page in FOR_SERVICES else tenant, page) for page in ORDER_KINDS]
    results = await asyncio.gather(*runs, return_exceptions=True)
    failures = [str(result) for result in results if isinstance(result, BaseException)]
    assert not failures, "\n\n".join(failures)


async def test_the_tenants_tutorial_runs_in_one_shell(tenant: Shell) -> None:
    output = await follow_and_leave_nothing(tenant, TUTORIAL)
    assert output.count("| project_id |") >= 2
    assert "RoleNotAllowed" in output
    assert "no access" not in output
    assert output.endswith("refused, as it should be\n")


def test_docs_page_of_each_kind_shows_a_kubectl_delete_with_its_output() -> None:
    for page in ORDER_KINDS:
        kinds = {order["kind"].lower() for block in manifests(page) for order in yaml.safe_load_all(block.text)}
        assert page.stem in kinds
        assert any("kubectl delete" in block.text and block.output for block in steps(page)), page.name
