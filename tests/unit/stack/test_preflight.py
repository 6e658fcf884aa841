"""A first run lists its work, and names a missing requirement before any build."""

import os
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from deploy.local import preflight
from deploy.local.part import PartError
from deploy.local.provide import mariadb, programs, rabbitmq, venvs
from deploy.local.show import shown
from tests import run
from tests.phases import QUICK

GO = '[ "$1" = env ] && echo go1.99.0 || echo \'{"Dir": "."}\''


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """A machine with an empty home and PATH. Returns a function that gives it programs, as shell scripts."""
    for name in list(os.environ):
        if name.startswith("C5C3_STACK_"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(mariadb, "_SERVERS_FOLDERS", ())
    monkeypatch.setattr(venvs, "install", lambda lock, python: None)
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=100 * preflight.GB))

    def has(**scripts):
        for name, script in scripts.items():
            program = tmp_path / name.replace("_", "-")
            program.write_text(f"#!/bin/sh\n{script}\n")
            program.chmod(0o755)

    return has


async def check():
    with shown() as progress:
        await preflight.run(progress)


async def test_only_missing_programs_are_listed_and_a_missing_broker_is_named(machine, capsys):
    machine(go=GO, mariadbd="", etcd="echo 3.7.0")
    await check()
    first = " ".join(capsys.readouterr().out.split())
    assert "from PyPI: keystone, openstack, placement built with Go: kube-apiserver, controllers, korc," in first
    assert rabbitmq.SKIPPED in first
    await check()
    assert "PyPI" not in capsys.readouterr().out


@pytest.mark.parametrize(
    ("fetched", "measured_minutes"), [(("kube-apiserver", "controllers"), (4, 10)), ((), (9, 11))], ids=["conda", "go"]
)
def test_forecast_covers_the_measured_first_builds(
    tmp_path: Path, fetched: tuple[str, ...], measured_minutes: tuple[int, ...]
) -> None:
    missing = preflight.Missing(builds=[name for name in programs.OF_THE_STACK if name not in fetched])
    ((fast, slow),) = re.findall(r"takes (\d+) to (\d+) min", preflight._announcement(tmp_path, missing))
    assert all(int(fast) <= minutes <= int(slow) for minutes in measured_minutes)


async def test_another_python_is_named_before_anything_is_fetched(machine, monkeypatch, tmp_path):
    monkeypatch.setattr(preflight, "get_python_version", lambda: "3.99")
    with pytest.raises(PartError, match=r"Keystone needs Python 3\.\d+, and .venv has 3\.99"):
        await check()
    assert not (tmp_path / "home").exists()


async def test_make_test_names_a_missing_mariadb_before_anything_else_runs(machine, monkeypatch):
    monkeypatch.setattr(run, "run_checks", None)
    (failure,) = (await run.run_phases(QUICK, checks=True, keep_going=False)).failed
    assert "no MariaDB, and no apt to fetch it: install MariaDB" in failure


async def test_disk_must_have_room_for_all_builds(machine, monkeypatch):
    machine(go=GO, mariadbd="")
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=4 * preflight.GB))
    with pytest.raises(PartError, match="free some space"):
        await check()


async def test_unreachable_source_of_go_modules_is_named(machine):
    machine(go='[ "$1" = env ] && echo go1.99.0 || { echo "dial tcp: refused" >&2; exit 1; }', mariadbd="")
    with pytest.raises(PartError, match="GOPROXY"):
        await check()


async def test_unreachable_mirror_is_named_instead_of_an_unknown_package(machine):
    apt = 'case "$*" in *update) echo "E: Failed to fetch";; *) echo "E: Unable to locate package";; esac; exit 100'
    machine(go=GO, apt_get=apt, dpkg_deb="")
    with pytest.raises(PartError, match="Failed to fetch; check the network"):
        await check()
