"""An instance's choice of its MariaDB."""

import pytest

from deploy.local import topology
from deploy.local.part import PartError, Stack


@pytest.fixture
def here(tmp_path):
    return Stack("mine", tmp_path, tmp_path, {"mariadb": 1, "galera": 2})


def test_instance_remembers_its_mariadb(here, monkeypatch):
    assert topology.port_of_plane(here) == 1
    for setting in ("galera", "galera", ""):
        monkeypatch.setenv("C5C3_STACK_MARIADB", setting)
        topology.remember(here)
        (here.folder / "mariadb").mkdir(exist_ok=True)
        assert topology.port_of_plane(here) == 2


@pytest.mark.parametrize(("setting", "remedy"), [("galera", "--forget INSTANCE=mine"), ("1", "replication or galera")])
def test_instance_that_has_run_refuses_another_mariadb(here, monkeypatch, setting, remedy):
    (here.folder / "mariadb").mkdir()
    monkeypatch.setenv("C5C3_STACK_MARIADB", setting)
    with pytest.raises(PartError, match=remedy):
        topology.remember(here)
