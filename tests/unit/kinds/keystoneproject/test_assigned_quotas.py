"""Which project gets an entry of `projectQuotas`."""

import pytest

from activities.api.planes.plane_spec import NamespaceAssignment
from activities.keystone.projects import quotas_of_project

ENTRY = {
    "namespace": "maps",
    "quotas": {"compute": {"cores": 10, "ram": 1}},
    "allowedProjects": [
        {"name": name, "domainName": "corp", "id": f"{name}-id"} for name in ("old", "bare", "unlisted")
    ],
    "projectQuotas": {"Prod": {"compute": {"cores": 80}}, "OLD": {"compute": {"cores": 70}}, "bare": {}},
}


@pytest.mark.parametrize(
    ("name", "project_id", "existing", "cores"),
    [
        ("dev", "new-id", False, 10),
        ("Prod", "new-id", False, 80),
        ("pröd", "new-id", False, 80),
        pytest.param("prod\u0301", "new-id", False, 10, id="combining mark"),
        ("prod-2", "new-id", False, 10),
        ("old", "old-id", True, 70),
        ("bare", "bare-id", True, 10),
        ("unlisted", "unlisted-id", True, None),
        pytest.param("old", "new-id", False, 10, id="new project with the name of an allowed one"),
        pytest.param("Öld", "", False, 10, id="the same before it has an ID"),
        pytest.param("old", "unlisted-id", True, None, id="allowed project under the name of another"),
        pytest.param("Prod", "foreign-id", True, None, id="existing project that is not allowed"),
        pytest.param("previous", "old-id", False, 70, id="created project that is allowed under its new name"),
    ],
)
def test_project_gets_only_its_own_override(name, project_id, existing, cores):
    quotas = quotas_of_project(NamespaceAssignment.model_validate(ENTRY), name, project_id, existing=existing)
    assert quotas == ({"compute": {"cores": cores, "ram": 1}} if cores else {})


def test_prefix_has_no_overrides_even_if_an_older_crd_has_stored_some():
    entry = NamespaceAssignment.model_validate({**ENTRY, "namespace": "pr-*"})
    assert quotas_of_project(entry, "Prod", "new-id", existing=False) == ENTRY["quotas"]


def test_name_that_two_allowed_projects_have_stands_for_the_first():
    namesake = {"name": "old", "domainName": "other", "id": "second-id"}
    entry = NamespaceAssignment.model_validate({**ENTRY, "allowedProjects": [*ENTRY["allowedProjects"], namesake]})
    assert quotas_of_project(entry, "old", "old-id", existing=True)["compute"]["cores"] == 70
    assert quotas_of_project(entry, "old", "second-id", existing=True) == {}
