"""The choice of the Python for the virtual environment."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from deploy.local.interpreter import choose


def test_first_suitable_python_on_the_path_is_chosen_or_else_the_running_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, code in (("slow", 1), ("fast", 0), ("later", 0)):
        (tmp_path / name).mkdir()
        (tmp_path / name / "python3").write_text(f"#!/bin/sh\nexit {code}\n")
        (tmp_path / name / "python3").chmod(0o755)
    monkeypatch.setenv("PATH", ":".join(str(tmp_path / name) for name in ("missing", "slow", "fast", "later")))
    assert choose() == str(tmp_path / "fast" / "python3")
    monkeypatch.setenv("PATH", str(tmp_path / "slow"))
    assert choose() == sys.executable
