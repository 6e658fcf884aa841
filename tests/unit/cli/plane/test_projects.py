"""`plane assign --project` accepts the names that an order can have, and no others."""

import asyncio
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest
import yaml
from click.testing import CliRunner

from activities.api.children.naming import keystone_name_key
from activities.api.kubernetes.kinds import CONTROL_PLANE
from tests.support.fakes.apiserver import FakeApiServer
from worker.cli.__main__ import main
from worker.cli.cluster import kubeconfig
from worker.cli.keystone import stored_credential
from worker.cli.keystone.lists import KeystoneLister

ID = "0123456789abcdef" * 2
WITH_COMMA = {"name": "Physics, Applied", "domainName": "Default", "id": "f" * 32}
KEYSTONE = {
    "/domains": [{"name": "Default", "id": "default"}],
    "/projects": [{"name": "Data Science", "id": ID}, WITH_COMMA],
}


@pytest.fixture
def api(monkeypatch):
    """A ControlPlane whose Keystone searches as it does on MariaDB. An earlier release has allowed a comma."""

    @asynccontextmanager
    async def admin_session(*_):
        yield None, "https://keystone.example.org/v3"

    def list_all(_lister, path, name, **_):
        return [row for row in KEYSTONE[path] if keystone_name_key(row["name"]) == keystone_name_key(name)]

    api = FakeApiServer()
    spec = {"namespaceAssignments": [{"namespace": "lab", "allowedProjects": [WITH_COMMA]}]}
    asyncio.run(api.create(CONTROL_PLANE, {"metadata": {"name": "cp", "namespace": "cloud"}, "spec": spec}))
    monkeypatch.setattr(kubeconfig, "connect", AsyncMock(return_value=api))
    monkeypatch.setattr(stored_credential, "admin_session", admin_session)
    monkeypatch.setattr(KeystoneLister, "list_all", list_all)
    return api


def run(command):
    return CliRunner().invoke(main, command, catch_exceptions=False)


def allowed(api):
    return api.objects["controlplanes", "cloud", "cp"]["spec"]["namespaceAssignments"][0]["allowedProjects"]


@pytest.mark.parametrize("options", ["'data science'", "'Data Sciénce'", "'Data Science' --project-domain default"])
def test_project_is_allowed_under_keystones_spelling(api, options):
    result = run(f"plane assign cloud/cp lab --project {options}")
    assert "'Data Science' in domain 'Default'" in result.stdout
    assert allowed(api) == [WITH_COMMA, {"name": "Data Science", "domainName": "Default", "id": ID}]


@pytest.mark.parametrize(
    "command",
    [
        "plane assign cloud/cp lab --project",
        "plane assign cloud/cp lab --quota compute.cores=1 --for-project",
        "new team lab --plane cloud/cp --existing --project",
    ],
)
def test_project_with_a_comma_is_rejected_because_no_order_can_name_it(api, command):
    result = run(f"{command} 'Physics, Applied'")
    assert (result.exit_code, "spec.projectName cannot contain a comma" in result.stderr) == (2, True)


def test_project_with_a_comma_can_still_be_unassigned(api):
    run("plane unassign cloud/cp lab --project 'Physics, Applied'")
    assert allowed(api) == []


def test_domain_with_a_comma_is_accepted_as_in_the_crd(api):
    printed = run("new team lab --plane cloud/cp --existing --project-domain 'Example, Inc.'").stdout
    assert next(yaml.safe_load_all(printed))["spec"]["domainName"] == "Example, Inc."
