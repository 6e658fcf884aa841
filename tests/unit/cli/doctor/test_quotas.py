"""The doctor's checks of quotas. tests/unit/cli/plane/test_quotas.py runs the command that it suggests."""

from __future__ import annotations

import pytest

from worker.cli.doctor.check import CheckState
from worker.cli.doctor.plane import quotas, spelling

EXTERNAL = {"keystone": {"mode": "External"}}
URLS = {"compute": "https://nova", "volume": "https://cinder/v3"}


def examined(entries, urls, services=EXTERNAL):
    spec = {"services": services, "namespaceAssignments": entries, "quotaEndpoints": urls}
    raw = {"metadata": {"namespace": "cloud", "name": "cp"}, "spec": spec}
    return [*spelling.checks(raw), *quotas.checks(raw)]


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
    assert f"quotas.{name} of team-0, team-1, team-2, team-3, team-4 and 1995 more is unknown" in check.text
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
    volume, network = examined([first, *many(limits)[1:]], {"compute": "https://nova"})
    assert (volume.state, network.state) == (CheckState.FAIL, CheckState.FAIL)
    assert volume.remedy.endswith("plane assign cloud/cp 'pr-*@edge' --quota 'volume.gigabytes_fast ssd=5'")
    assert network.remedy.endswith("--quota network.router=2")


def test_quotas_of_a_duplicate_entry_need_no_url():
    assert examined([{"namespace": "books"}, {"namespace": "books", "quotas": {"compute": {"cores": 1}}}], {}) == []
