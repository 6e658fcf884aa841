"""The choice of the Python for the virtual environment."""

import sys

import pytest

from deploy.local.interpreter import VERSION, choose

SCRIPTS = {"broken": "exit 127", "slow": '[ "$2" = pass ]', "fast": "exit 0", "later": "exit 0"}


@pytest.mark.parametrize(
    ("path", "chosen"),
    [("missing broken slow fast later", "fast"), ("broken slow", "slow"), ("broken", None)],
    ids=["an optimized one", "else one that runs", "else the running one"],
)
def test_python_of_the_pinned_version_is_chosen(tmp_path, monkeypatch, path, chosen):
    program = f"python{VERSION}"
    for name, script in SCRIPTS.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / program).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name / program).chmod(0o755)
    monkeypatch.setenv("PATH", ":".join(str(tmp_path / name) for name in path.split()))
    assert choose() == (str(tmp_path / chosen / program) if chosen else sys.executable)
