"""Helm and the wheel, each provided once. The wheel is built from the source distribution, as for a release."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
import pytest_asyncio

from tests import ROOT
from tests.support.archives import unpack
from tests.support.deploy.helm import Helm, built


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def helm(tmp_path_factory: pytest.TempPathFactory) -> Helm:
    return await built(tmp_path_factory.mktemp("helm"))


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
