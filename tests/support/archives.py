"""Unpacks the archives that tests have built."""

from __future__ import annotations

import subprocess
from pathlib import Path


def unpack(archive: Path, folder: Path, *, without: str = "") -> None:
    """Uses `tar`, because `tarfile` warns without a filter, and Debian 12's Python has no filters."""
    folder.mkdir(exist_ok=True)
    excluded = [f"--exclude={without}"] if without else []
    subprocess.run(["tar", *excluded, "-xzf", archive, "-C", folder], check=True)
