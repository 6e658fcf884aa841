"""Ports of an instance: chosen once, kept, never another instance's."""

import socket
from pathlib import Path

import pytest

from deploy.local import ports
from deploy.local.part import PartError


def test_chosen_ports_are_kept_even_if_they_are_now_in_use(tmp_path: Path) -> None:
    first = ports.choose(tmp_path / "a", ["x", "y"])
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", first["x"]))
        taken.listen()
        assert not ports.is_free(first["x"])
        assert ports.choose(tmp_path / "a", ["x", "y"]) == first


def test_new_name_gets_a_port_in_the_same_range_and_existing_ports_are_kept(tmp_path: Path) -> None:
    first = ports.choose(tmp_path / "a", ["x", "y"])
    second = ports.choose(tmp_path / "a", ["new", "x", "y"])
    assert {name: second[name] for name in first} == first
    assert second["new"] // ports.SIZE == first["x"] // ports.SIZE
    assert len(set(second.values())) == 3


def test_instances_get_disjoint_ports_even_if_none_is_running(tmp_path: Path) -> None:
    seen: set[int] = set()
    for number in range(40):
        mine = set(ports.choose(tmp_path / f"i{number}", ["x", "y", "z"]).values())
        assert not mine & seen
        seen |= mine


def test_port_range_with_a_port_in_use_is_skipped(tmp_path: Path) -> None:
    block = next(b for b in ports.blocks("a") if ports.is_free(b + 1))
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", block + 1))
        taken.listen()
        assert block not in ports.choose(tmp_path / "a", ["x", "y"]).values()


def test_no_free_block_of_ports_gives_a_one_line_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "is_free", lambda _port: False)
    with pytest.raises(PartError, match="no block of"):
        ports.choose(tmp_path / "a", ["x"])


def test_truncated_ports_file_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    (tmp_path / "a" / "ports.json").write_text('{"x": 1')
    assert set(ports.choose(tmp_path / "a", ["x"])) == {"x"}


def test_port_ranges_stay_below_the_ephemeral_ports() -> None:
    every = list(ports.blocks("demo"))
    assert len(every) == len(set(every))
    assert min(every) >= ports.FIRST
    assert max(every) + ports.SIZE <= 32768


def test_instance_with_more_names_than_a_block_gets_a_second_block_of_its_own(tmp_path):
    first = ports.choose(tmp_path / "a", ["x"])
    names = [str(number) for number in range(ports.SIZE + 1)]
    grown, other = (ports.choose(tmp_path / instance, names) for instance in "ab")
    assert grown["x"] == first["x"]
    assert len({*grown.values(), *other.values()}) == 2 * len(names) + 1
