"""Follows the pages on the whole real stack: runs their commands, and compares the output that they show.

A page's `sh` blocks run in one shell, on a stack that has the demonstration's orders. tests/support/shown.py describes
the comparison, and prints a page's real output for pasting. The tenants' pages run with only the role `edit` and
without Temporal.

To exclude an `sh` block, give the reason above it (`<!-- not run: … -->`). To exclude a page, give it in the first line
(`<!-- commands not run: … -->`). The page on taking access away edits a plane, so
tests/e2e/outages/test_taking_access.py runs it. test_placement.py runs the services' tutorial.
"""

import asyncio
import json
import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
import yaml

from deploy.local.demo import orders
from tests import ROOT
from tests.support.pages import Block, blocks, blocks_under, commands_under, pages, steps
from tests.support.stack.kind_pages import CHECKED_COMMANDS, life_cycle
from tests.support.stack.people import editor
from tests.support.stack.samples import placed
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Stage, until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900), needs_broker]

README = ROOT / "README.md"
KINDS = ROOT / "docs" / "kinds"
HOW_TO = ROOT / "docs" / "how-to"
TUTORIAL = ROOT / "docs" / "tutorials" / "tenant.md"
ORDER_KINDS = sorted(set(KINDS.glob("*.md")) - {KINDS / "controlplane.md", KINDS / "common.md"})
FOR_TENANTS = {
    ROOT / "docs" / "concepts.md",
    *ORDER_KINDS,
    *(HOW_TO / f"{name}.md" for name in ("rotate", "troubleshoot", "consumers", "deletion-protection")),
}
FOR_SERVICES = {KINDS / "keystoneservice.md", KINDS / "credentialrotation.md"}
"""The pages whose reader also has the role `c5c3-orders-services-edit`."""
TENANTS_TERMINAL = {"OS_CLIENT_CONFIG_FILE": "", "COLUMNS": "88"}
"""A tenant has no administrator's clouds.yaml. The site shows 88 columns without scrolling."""
RUN_BY_OTHER_TESTS = {README, TUTORIAL, TUTORIAL.with_name("service.md"), *ORDER_KINDS, HOW_TO / "take-access-away.md"}
PAGES = [page for page in pages() if steps(page) and page not in RUN_BY_OTHER_TESTS]
ALSO_PRINTED = {
    HOW_TO / "planes.md": (
        "maps: assigned, with the roles member,reader warning: there is no namespace maps yet",
        "maps: now has the groups 'developers'; the rest is unchanged",
        "maps: unassigned; it had the roles member,reader and the groups 'developers'",
        "No orders are affected",
    ),
    HOW_TO / "rotate.md": ("Tokens of the old credential may work until the caches",),
    HOW_TO / "troubleshoot.md": ("KeystoneProject:team-ext/shop is Ready ProjectReady True",),
}
"""Output that a page's commands must print, although the page does not show it."""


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


def manifest(kind: str, name: str, **spec: object) -> str:
    """Returns an order for the demo's external ControlPlane."""
    spec["controlPlaneRef"] = {"name": "cp-ext", "namespace": "openstack-ext"}
    return yaml.safe_dump({"apiVersion": "c5c3.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})


async def wait_for_reason(reader: Shell, order: str, condition: str, reason: str) -> None:
    path = f'{{.status.conditions[?(@.type=="{condition}")].reason}}'
    await reader.run(f"kubectl wait {order} --timeout=2m --for=jsonpath='{path}'={reason}")


async def follow_and_leave_nothing(reader: Shell, page: Path) -> str:
    """Follows a page that orders examples of its own, and checks that it has deleted them."""
    examples = "---\n".join(block.text for block in manifests(page))
    try:
        output = await reader.follow(life_cycle(page) if page in ORDER_KINDS else steps(page))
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
    output = " ".join((await reader.follow(steps(page))).split())
    for text in ALSO_PRINTED.get(page, ()):
        assert text in output


async def test_readmes_first_order_gets_a_token_for_its_project(real_stack, tenant, demonstration):
    order = yaml.safe_load(manifests(README)[0].text)
    (project,) = await real_stack.keystone.projects(name=order["spec"]["projectRef"]["name"])
    output = await follow_and_leave_nothing(tenant, README)
    assert f"{order['kind']}:team-ext/{order['metadata']['name']}: Ready=True" in output
    assert project["id"] in output.splitlines(), "`openstack token issue` does not print the project's ID"


async def test_commands_in_each_kinds_docs_page_print_the_expected_output(
    tenant: Shell, service_owner: Shell, demonstration: None
) -> None:
    """Each page has its own example, so they can run side by side."""
    runs = [follow_and_leave_nothing(service_owner if page in FOR_SERVICES else tenant, page) for page in ORDER_KINDS]
    results = await asyncio.gather(*runs, return_exceptions=True)
    failures = [str(result) for result in results if isinstance(result, BaseException)]
    assert not failures, "\n\n".join(failures)


async def test_explain_finds_a_misspelled_reference_and_waiting_orders_recover(tenant, demonstration):
    def orders_with(role_project):
        owner = {"userRef": {"name": "shop-owner"}}
        return "---\n".join(
            [
                manifest("KeystoneProject", "stats"),
                manifest(
                    "KeystoneRoleAssignment", "stats-member", **owner, projectRef={"name": role_project}, role="member"
                ),
                manifest("KeystoneApplicationCredential", "stats-app", **owner, projectRef={"name": "stats"}),
            ]
        )

    faulty, fixed = orders_with("stast"), orders_with("stats")
    try:
        await tenant.run("kubectl -n team-ext apply -f -", faulty)
        await wait_for_reason(tenant, "-n team-ext ksrole/stats-member", "AssignmentReady", "ProjectNotFound")
        await wait_for_reason(tenant, "-n team-ext ksappcred/stats-app", "CredentialReady", "NoRoleOnProject")
        table = await tenant.run("kubectl get c5c3 -n team-ext -o wide")
        assert re.search("ProjectNotFound +KeystoneProject team-ext/stast does not exist", table)
        assert re.search("NoRoleOnProject +No KeystoneRoleAssignment", table)
        await tenant.follow(blocks_under(HOW_TO / "troubleshoot.md", "Find the root cause", "sh"))

        await tenant.run("kubectl -n team-ext delete ksrole/stats-member && kubectl -n team-ext apply -f -", fixed)
        await tenant.run("c5c3-orders wait -n team-ext -f -", fixed)
    finally:
        await tenant.run("kubectl -n team-ext delete --ignore-not-found -f -", fixed)


async def test_order_for_a_deployment_delivers_the_openstack_variables(tenant, demonstration):
    order, _ = blocks_under(HOW_TO / "consumers.md", "Use the Secret in a Deployment", "yaml")
    try:
        await tenant.run("kubectl apply -f - && c5c3-orders wait ksappcred/shop-web -n team-ext", order.text)
        secret = yaml.safe_load(await tenant.run("kubectl -n team-ext get secret shop-web-credentials -o yaml"))
        assert set(secret["data"]) == {
            *("OS_APPLICATION_CREDENTIAL_ID", "OS_APPLICATION_CREDENTIAL_SECRET", "OS_AUTH_TYPE", "OS_AUTH_URL"),
            *("OS_CACERT", "OS_IDENTITY_API_VERSION", "OS_INTERFACE", "OS_REGION_NAME"),
            *("application_credential_id", "application_credential_secret", "cacert", "clouds.yaml"),
        }
    finally:
        await tenant.run("kubectl delete --ignore-not-found -f -", order.text)


async def test_audit_fails_for_a_disabled_project_and_prints_the_fix(shell, demonstration):
    await shell.run("openstack --os-cloud admin project set --disable reporting")
    try:
        output = await shell.run('c5c3-orders audit --plane openstack/cp || echo "exit code $?"')
    finally:
        await shell.run("openstack --os-cloud admin project set --enable reporting")
    assert "disabled: KeystoneProject:team-a/reporting" in output
    assert "openstack project set --enable" in output
    assert output.endswith("exit code 1\n")


async def test_ordered_project_accepts_a_unified_limit(shell, demonstration):
    await shell.run("""
        export OS_CLOUD=admin
        project=$(kubectl -n team-ext get ksproj/shop -o jsonpath='{.status.projectID}')
        default=$(openstack registered limit create pages --service reports --default-limit 10 -f value -c id)
        limit=$(openstack limit create pages --service reports --project "$project" --resource-limit 20 -f value -c id)
        openstack limit delete "$limit"
        openstack registered limit delete "$default"
    """)


async def test_list_shows_the_orders_of_a_target_cluster(shell, demonstration):
    _, *rows = (await shell.run("c5c3-orders list --cluster edge-1")).splitlines()
    assert [row.split()[1:3] for row in rows] == [
        ["team-a/edge-reporting@edge-1", "True"],
        ["team-a/edge-db@edge-1", "True"],
    ]


@pytest.fixture
async def existing_project(shell):
    """Creates the namespaces and the project of existing-projects.md, with two members. Yields the project's ID."""
    await shell.run("kubectl create namespace books && kubectl create namespace library")
    yield await shell.run("""
        export OS_CLOUD=admin
        openstack domain create corp >/dev/null
        project=$(openstack project create books --domain corp --tag production -f value -c id)
        openstack role add member --project "$project" --user "$(openstack user create alice --domain corp \\
            --password "$(openssl rand -hex 16)" -f value -c id)"
        editors=$(openstack group create editors --domain corp -f value -c id)
        openstack role add reader --project "$project" --group "$editors"
        printf %s "$project"
    """)
    await shell.run("""
        export OS_CLOUD=admin
        c5c3-orders plane unassign cp-ext -n openstack-ext books library
        kubectl delete namespace books library --wait=false
        openstack domain set corp --disable
        openstack domain delete corp
    """)


async def test_existing_projects_can_be_used_moved_renamed_and_recovered(real_stack, shell, existing_project):
    async def follow(heading):
        return await shell.run("cd\n" + "".join(commands_under(HOW_TO / "existing-projects.md", heading)))

    members = await real_stack.keystone.assignments(project=existing_project)
    assert existing_project in await follow("Use an existing project")
    credentials = "c5c3-orders credentials ksappcred/books -n books"
    await shell.run(f"{credentials} > ~/login.yaml && {credentials} cacert > ~/cacert")
    log_in = "OS_CLIENT_CONFIG_FILE=~/login.yaml OS_CACERT=~/cacert openstack --os-cloud books token issue"
    assert existing_project in await shell.run(log_in)

    moved = await follow("Move a project")
    assert "is also assigned to books" in moved
    assert "The order for a removed project is frozen" in moved
    await shell.run(f"! {log_in}")

    await shell.run(f"openstack --os-cloud admin project set {existing_project} --name novels")
    drift = await shell.run("! c5c3-orders resync ksproj/books -n library")
    assert "ChangedInKeystone" in drift
    assert f"openstack project set --name=books {existing_project}" in drift
    await follow("Accept a rename")
    await shell.run("""
        kubectl delete -f ~/books.yaml
        c5c3-orders new team books -n library --plane openstack-ext/cp-ext \\
            --existing --project-domain corp --project novels | kubectl apply -f -
        kubectl -n library wait ksappcred/books --for=condition=Ready --timeout=2m
    """)

    atlas = manifest("KeystoneProject", "atlas", deletionPolicy="Retain")
    await shell.run("kubectl -n library apply -f - && c5c3-orders wait ksproj/atlas -n library", atlas)
    await shell.run("kubectl -n library delete ksproj/atlas && kubectl -n library apply -f -", atlas)
    await wait_for_reason(shell, "-n library ksproj/atlas", "ProjectReady", "ProjectCollision")
    assert "was created by an order" in await follow("Recover a retained project")

    await shell.run("kubectl -n library delete c5c3 --all && openstack --os-cloud admin project delete atlas")
    assert len(members) == 2
    assert await real_stack.keystone.assignments(project=existing_project) == members


@pytest.fixture
async def sixty_projects(real_stack, shell):
    """Creates sixty namespaces, and a project in the domain `corp` for each. Yields the projects by namespace."""
    keystone = real_stack.keystone
    domain = await keystone.create("domains", name="corp")
    projects = {
        f"dept-{number}": await keystone.create("projects", name=f"Department {number}", domain_id=domain["id"])
        for number in range(60)
    }
    namespaces = " ".join(projects)
    await shell.run(f"for namespace in {namespaces}; do kubectl create namespace $namespace; done")
    yield projects
    clean_up = f"""
        kubectl delete namespace {namespaces}
        c5c3-orders plane unassign openstack-ext/cp-ext {namespaces}
        openstack --os-cloud admin domain set corp --disable
        openstack --os-cloud admin domain delete corp
    """
    await shell.run(clean_up, seconds=1200)


@pytest.mark.prove
@pytest.mark.timeout(2400)
async def test_loop_brings_in_sixty_projects_and_skips_a_misspelled_one(real_stack, shell, sixty_projects, tmp_path):
    _, loop = commands_under(HOW_TO / "existing-projects.md", "Bring in many projects")
    lines = [f"{namespace} {project['name']}\n" for namespace, project in sixty_projects.items()]
    (tmp_path / "projects.txt").write_text("".join(["typo Depratment\n", *lines]))

    output = await shell.run(f"cd {tmp_path}\n{loop}", seconds=1800)

    assert "Keystone has no project" in output
    assert output.count(": Ready=True") == 4 * len(sixty_projects)
    for namespace, project in sixty_projects.items():
        secret = f"kubectl -n {namespace} get secret {namespace}-credentials"
        clouds = await shell.run(rf"{secret} -o jsonpath='{{.data.clouds\.yaml}}' | base64 -d")
        assert (await real_stack.keystone.login_with(clouds, namespace))["project"]["id"] == project["id"]


async def test_resource_quota_limits_every_kind_of_order(shell):
    """The stack runs no quota controller, so the test reports the usage in its place."""
    page, heading = HOW_TO / "quotas.md", "Limit the number of orders"
    (file,), (commands,) = blocks_under(page, heading, "yaml"), blocks_under(page, heading, "sh")
    limits = yaml.safe_load(file.text)["spec"]["hard"]
    examples = {order["kind"]: order for block in manifests(*ORDER_KINDS) for order in yaml.safe_load_all(block.text)}
    assert len(examples) == len(limits) == len(ORDER_KINDS)
    for order in examples.values():
        order["metadata"]["namespace"] = "shop"

    await shell.run("kubectl create namespace shop")
    try:
        await shell.run(f"cd\ncat > orders-quota.yaml\n{commands.text}", file.text)
        used_up = json.dumps({"status": {"hard": limits, "used": limits}})
        await shell.run(f"kubectl -n shop patch quota orders --subresource=status --type=merge -p '{used_up}'")
        await until(
            lambda: shell.run("kubectl create --dry-run=server -f - || true", yaml.safe_dump_all(examples.values())),
            lambda output: output.count("exceeded quota: orders") == len(examples),
        )
    finally:
        await shell.run("kubectl delete namespace shop --wait=false")


async def test_the_tenants_tutorial_runs_in_one_shell(tenant: Shell) -> None:
    output = await follow_and_leave_nothing(tenant, TUTORIAL)
    assert output.count("| project_id |") >= 2
    assert "RoleNotAllowed" in output
    assert "no access" not in output
    assert output.endswith("the credential is revoked\n")


def test_docs_page_of_each_kind_applies_an_example_and_has_the_checked_commands() -> None:
    for page in ORDER_KINDS:
        kinds = {order["kind"].lower() for block in manifests(page) for order in yaml.safe_load_all(block.text)}
        assert page.stem in kinds
        assert "kubectl apply" in steps(page)[0].text, page.name
    script = "".join(block.text for page in ORDER_KINDS for block in steps(page))
    assert [command for command in CHECKED_COMMANDS if command not in script] == []
