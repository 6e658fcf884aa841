"""How `report` prints its rows."""

import csv

import pytest

from worker.cli.report.printing import print_csv, print_table
from worker.cli.report.rows import Row, Usage


def project(**fields):
    place = {"control_plane": "openstack/cp", "namespace": "team-a", "cluster": "management"}
    return Row(**place, type="project", state="active", ownership="children", **fields)


def as_csv(capsys, row):
    print_csv([row])
    (parsed,) = csv.DictReader(capsys.readouterr().out.splitlines())
    return parsed


@pytest.mark.parametrize(
    ("name", "cell"),
    [("=1+1", "'=1+1"), (" @SUM(A1)", "'@SUM(A1)"), ("-2", "'-2"), ("a;=1", "a;'=1"), ('a,"b"', 'a,"b"')],
)
def test_name_stays_text_in_a_spreadsheet(capsys, name, cell):
    assert as_csv(capsys, project(name=name))["name"] == cell


def test_unread_service_is_unknown_and_a_service_without_an_endpoint_is_empty(capsys):
    row = as_csv(capsys, project(quotas={"compute": None, "volume": {"gigabytes": Usage(used=0, limit=5)}}))
    assert [row[f"{column}_used"] for column in ("cores", "gigabytes", "routers")] == ["unknown", "0", ""]


def test_default_table_fits_120_columns_and_marks_usage_above_a_limit(capsys):
    quotas = {"compute": {"cores": Usage(used=3, limit=2)}}
    print_table([project(name="n" * 200, quotas=quotas, exceeded=("compute.cores",))], is_wide=False)
    lines = capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= 120
    assert "3/2!" in lines[1]
