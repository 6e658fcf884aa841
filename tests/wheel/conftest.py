"""Builds the wheel once, from the source distribution, as a release does."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.archives import unpack
from tests.docs.pages import ROOT


@pytest.fixture(scope="session")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("dist")
    build = [sys.executable, "-m", "hatchling", "build", "--directory", str(folder), "--target"]
    subprocess.run([*build, "sdist"], cwd=ROOT, check=True)
    (source,) = folder.glob("*.tar.gz")
    unpack(source, folder)
    subprocess.run([*build, "wheel"], cwd=folder / source.name.removesuffix(".tar.gz"), check=True)
    (built,) = folder.glob("*.whl")
    return built
