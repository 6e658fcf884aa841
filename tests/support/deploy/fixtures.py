"""Helm and the files of a release, each provided once."""

from pathlib import Path

import pytest
import pytest_asyncio

from deploy import dist
from tests.support.deploy.application import Application
from tests.support.deploy.helm import Helm, built


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def helm(tmp_path_factory: pytest.TempPathFactory) -> Helm:
    return await built(tmp_path_factory.mktemp("helm"))


@pytest.fixture(scope="session")
def release(helm: Helm, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder that `make dist` fills."""
    folder = tmp_path_factory.mktemp("dist")
    dist.build(helm.program, folder)
    return folder


@pytest.fixture(scope="session")
def wheel(release: Path) -> Path:
    (built,) = release.glob("*.whl")
    return built


@pytest.fixture
def application(wheel: Path, tmp_path: Path) -> Application:
    return Application(wheel, tmp_path)
