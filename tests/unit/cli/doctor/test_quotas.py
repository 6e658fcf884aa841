"""The doctor's checks of quotas. tests/unit/cli/plane/test_quotas.py runs the command that it suggests."""

import pytest

from activities.api.planes.controlplane import ControlPlane, parse_plane
from tests.support.stories.known import in_memory
from tests.support.stories.projects import Projects
from worker.cli.doctor import assignments
from worker.cli.doctor.check import CheckState

EXTERNAL = {"keystone": {"mode": "External"}}
URLS = {"compute": "https://nova/v2.1", "volume": "https://cinder/v3"}


def examined(entries, urls, services=EXTERNAL):
    spec = {"services": services, "namespaceAssignments": entries, "quotaEndpoints": urls}
    raw = {"metadata": {"namespace": "cloud", "name": "cp"}, "spec": spec}
    return [
        *assignments.check_spelling(raw),
        *assignments.check_quotas(raw),
        *assignments.check_mistakes(parse_plane(raw)),
    ]


def many(limits):
    return [{"namespace": f"team-{number}", "quotas": limits} for number in range(2000)]


def test_quotas_with_their_urls_are_not_reported():
    assert examined(many({"compute": {"cores": 0}, "volume": {"volumes": 1}, "network": {}}), URLS) == []


@pytest.mark.parametrize(
    ("name", "value", "advice"),
    [
        ("volumes", {"gigabytes": 1}, "did you mean volume?"),
        ("Compute", {"cores": 1}, "did you mean compute?"),
        ("nova", {"cores": 1}, "did you mean compute?"),
        ("block-storage", {"gigabytes": 1}, "did you mean volume?"),
        ("octavia", {"pool": 1}, "supported services: compute, volume, network"),
        ("cores", 100, "under its service"),
        ("volumes", 10, "under its service"),
    ],
)
def test_unknown_service_is_reported_once_for_all_entries(name, value, advice):
    (check,) = examined(many({name: value}), {})
    assert f"team-0, team-1, team-2, team-3, team-4 and 1995 more has the unknown key quotas.{name}," in check.text
    assert advice in check.remedy


@pytest.mark.parametrize("services", [EXTERNAL, {"keystone": {"mode": "Managed"}}])
def test_url_of_an_unknown_service_is_reported_once(services):
    (check,) = examined([], {"networks": "https://neutron"}, services)
    assert check.text == "cloud/cp: the field spec.quotaEndpoints.networks is unknown, and has no effect"
    assert check.remedy == "did you mean network?"


def test_misspelled_quotas_field_is_reported_once():
    (check,) = examined([{"namespace": "books", "quota": {"compute": {"cores": 1}}}], {})
    assert check.remedy == "did you mean quotas?"


def test_each_service_without_a_url_fails_once_with_a_quoted_command():
    limits = {"compute": {"cores": 1}, "volume": {"gigabytes_fast ssd": 5}, "network": {"router": 2}}
    first = {"namespace": "pr-*", "targetClusterRef": {"name": "edge"}, "quotas": limits}
    volume, network = examined([first, *many(limits)[1:]], {"compute": "https://nova/v2.1"})
    assert (volume.state, network.state) == (CheckState.FAIL, CheckState.FAIL)
    assert volume.remedy.endswith("plane assign cloud/cp 'pr-*@edge' --quota 'volume.gigabytes_fast ssd=5'")
    assert network.remedy.endswith("--quota network.router=2")


def test_quotas_of_a_duplicate_entry_need_no_url():
    assert examined([{"namespace": "books"}, {"namespace": "books", "quotas": {"compute": {"cores": 1}}}], {}) == []


def test_misspelled_key_and_unknown_service_of_a_single_project_are_reported():
    entry = {"namespace": "books", "projectQuotas": {"prod": {"compute": {"CORES": 1, "ram": 1}, "cinder": {}}}}
    key, service = examined([entry], URLS)
    assert "projectQuotas.prod.compute.CORES of books looks misspelled" in key.text
    assert key.remedy == "did you mean compute.cores?"
    assert service.remedy.endswith("did you mean volume?")


def test_missing_url_of_a_single_projects_quota_is_reported():
    (check,) = examined([{"namespace": "books", "projectQuotas": {"a b": {"network": {"port": 1}}}}], URLS)
    assert check.remedy.endswith("books '--for-project=a b' --quota network.port=1")


@pytest.mark.parametrize(
    ("service", "url", "problem", "corrected"),
    [
        ("volume", f"https://cinder/v3/{'a' * 32}", "ends with a project ID", "https://cinder/v3"),
        ("volume", "https://cinder/v3/%(tenant_id)s", "contains a template", "https://cinder/v3"),
        ("compute", "https://nova/v2.1/$(project_id)s", "contains a template", "https://nova/v2.1"),
        ("compute", "https://cloud/compute/", "has no API version", "https://cloud/compute/v2.1"),
        ("compute", "https://v2", "has no API version", "https://v2/v2.1"),
    ],
)
def test_unusable_url_is_reported_with_the_corrected_one(service, url, problem, corrected):
    (check,) = examined([], {service: url, "network": "https://neutron"})
    assert problem in check.text
    assert check.remedy.endswith(f'{{"{service}":"{corrected}"}}}}}}\'')
    assert examined([], {service: corrected}) == []


@pytest.mark.parametrize(("cores", "is_reported"), [(10, False), (80, True)])
@pytest.mark.parametrize("other", ["creates it", "lists it too"])
@in_memory(Projects)
async def test_two_entries_that_give_one_project_different_values_are_reported(story, other, cores, is_reported):
    await story.is_placed("one")
    await story.turns(8, 1)
    project_id = (await story.find("one"))["status"]["projectID"]
    allowed = {"allowedProjects": [{"name": "atlas", "domainName": "Default", "id": project_id}]}
    first = {"namespace": story.tenant, "quotas": {"compute": {"cores": 10, "ram": 1}}}
    if other == "lists it too":
        first |= {"namespace": "maps", **allowed, "projectQuotas": {"atlas": {}}}
    second = {"namespace": "books", **allowed, "projectQuotas": {"atlas": {"compute": {"cores": cores}}}}
    raw = {"metadata": {"namespace": story.plane, "name": "cp"}, "spec": {"namespaceAssignments": [first, second]}}
    checks = await assignments.project_checks(story.admin, [ControlPlane.model_validate(raw)])
    expected = f"compute.cores is 10 in {first['namespace']} of openstack/cp and 80 in books of openstack/cp"
    assert [check.text.endswith(expected) for check in checks] == [True] * is_reported


@in_memory(Projects)
async def test_names_that_apply_to_no_project_are_reported(story):
    await story.is_placed("one")
    await story.turns(8, 1)
    name = (await story.find("one"))["status"]["projectName"]
    own = {"namespace": story.tenant, "projectQuotas": {name.upper(): {}, name: {}, "typo": {}}}
    other = {"namespace": "books", "projectQuotas": {name: {}}}
    raw = {"metadata": {"namespace": story.plane, "name": "cp"}, "spec": {"namespaceAssignments": [own, other]}}
    (check,) = await assignments.project_checks(story.admin, [ControlPlane.model_validate(raw)])
    assert check.text.endswith(f"yet: {name!r} of {story.tenant}, 'typo' of {story.tenant}, {name!r} of books")
