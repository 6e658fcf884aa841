"""Concurrent MariaDB servers. A starting server deletes files that look like its own leftovers."""

from __future__ import annotations

from pathlib import Path

from deploy.local.part import Stack
from deploy.local.parts.mariadb import MariaDB


def test_each_server_has_its_own_folder_for_temporary_tables(tmp_path: Path) -> None:
    """With a shared folder, two of twelve concurrent installations failed."""
    stacks = [Stack(name, tmp_path, tmp_path / name, {"mariadb": 1}) for name in ("one", "two")]
    processes = [MariaDB().process(stack) for stack in stacks]
    folders = [Path((process.env if process else {})["TMPDIR"]) for process in processes]
    assert [folder.parent for folder in folders] == [stack.folder / "mariadb" for stack in stacks]
