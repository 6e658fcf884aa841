"""The command and the variables of the stack's MariaDB."""

from pathlib import Path

import pytest

from deploy.local.part import Stack
from deploy.local.parts.mariadb import MariaDB


@pytest.mark.parametrize("folder", ["bin", "sbin", "libexec"])
def test_machines_server_is_started_where_it_was_found(tmp_path, monkeypatch, folder):
    server = tmp_path / folder / "mariadbd"
    server.parent.mkdir()
    server.touch(0o755)
    monkeypatch.setenv("PATH", str(server.parent))
    assert MariaDB().process(Stack("x", tmp_path, tmp_path, {"mariadb": 1})).argv[0] == str(server)


def test_each_server_has_its_own_folder_for_temporary_tables(tmp_path: Path) -> None:
    """With a shared folder, two of twelve concurrent installations failed."""
    stacks = [Stack(name, tmp_path, tmp_path / name, {"mariadb": 1}) for name in ("one", "two")]
    processes = [MariaDB().process(stack) for stack in stacks]
    folders = [Path((process.env if process else {})["TMPDIR"]) for process in processes]
    assert [folder.parent for folder in folders] == [stack.folder / "mariadb" for stack in stacks]
