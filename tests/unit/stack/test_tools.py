"""Where the stack takes `temporal` and `kubectl` from."""

import hashlib
import os
from dataclasses import replace
from pathlib import Path

import pytest

from deploy.local.part import Stack
from deploy.local.parts.temporal import Temporal
from deploy.local.provide import published, tools

CONDA = """#!/bin/sh
echo fetched >> "${0%/*}/fetches"
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2/bin"; printf conda > "$2/bin/temporal"
"""


def script(file: Path, text: str) -> Path:
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    file.chmod(0o755)
    return file


def temporal(folder: Path, server: str) -> Path:
    return script(folder / "temporal", f"#!/bin/sh\necho 'temporal version 0.0.0-DEV (Server {server}, UI 2.49.1)'\n")


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Stack:
    """A machine with micromamba. The PATH has the copy from PyPI, and then the empty folders `one` and `two`."""
    monkeypatch.delenv("C5C3_STACK_TEMPORAL_SINCE")
    folders = (tools.fallback("temporal").parent, tmp_path / "one", tmp_path / "two", os.defpath)
    monkeypatch.setenv("PATH", os.pathsep.join(map(str, folders)))
    conda = script(tmp_path / "micromamba", CONDA)
    monkeypatch.setattr(published, "tool", lambda: str(conda))
    tool = tools.TOOLS["temporal"]
    pinned = replace(tool.published, sha256=hashlib.sha256(b"conda").hexdigest())
    monkeypatch.setitem(tools.TOOLS, "temporal", replace(tool, published=pinned))
    return Stack("t", tmp_path / "home", tmp_path / "home" / "t", {})


async def test_the_first_suitable_program_on_the_path_wins(here: Stack, tmp_path: Path) -> None:
    temporal(tmp_path / "one", "1.28.0")
    suitable = temporal(tmp_path / "two", "1.32.0")
    assert await tools.provide(here.home, "temporal") == suitable
    assert not (tmp_path / "fetches").exists()


@pytest.mark.parametrize("text", ["#!/absent\n", "#!/bin/sh\nexit 1\n", "#!/bin/sh\necho Server 1.40.0\n"])
async def test_conda_forge_is_preferred_to_an_unusable_program_and_to_pypi(
    here: Stack, tmp_path: Path, text: str
) -> None:
    script(tmp_path / "one" / "temporal", text)
    assert (await tools.provide(here.home, "temporal")).read_text() == "conda"


@pytest.mark.parametrize("conda", [CONDA + "exit 1", CONDA.replace("printf conda", "printf other")])
async def test_a_failed_fetch_falls_back_and_is_not_repeated_at_once(here: Stack, tmp_path: Path, conda: str) -> None:
    script(tmp_path / "micromamba", conda)
    for _ in range(2):
        assert await tools.provide(here.home, "temporal") == tools.fallback("temporal")
    assert (tmp_path / "fetches").read_text() == "fetched\n"


async def test_installed_temporal_older_than_the_required_version_is_not_used(
    here: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await tools.provide(here.home, "temporal")
    temporal(tmp_path / "one", "1.31.0")
    monkeypatch.setenv("C5C3_STACK_TEMPORAL_SINCE", "1.32")
    assert await tools.provide(here.home, "temporal") == tools.fallback("temporal")


async def test_instance_keeps_using_its_temporal_binary_until_that_file_is_gone(here: Stack, tmp_path: Path) -> None:
    first = temporal(tmp_path / "two", "1.32.0")
    await Temporal().prepare(here)
    second = temporal(tmp_path / "one", "1.31.0")
    await Temporal().prepare(here)
    assert tools.link(here, "temporal").readlink() == first
    first.unlink()
    await Temporal().prepare(here)
    assert tools.link(here, "temporal").readlink() == second


async def test_existing_temporal_database_keeps_using_the_binary_from_pypi(here: Stack) -> None:
    (here.folder / "temporal").mkdir(parents=True)
    (here.folder / "temporal" / "temporal.db").touch()
    await Temporal().prepare(here)
    assert tools.link(here, "temporal").readlink() == tools.fallback("temporal")


@pytest.mark.parametrize(("version", "taken"), [("v1.32.4-dispatcher", False), ("v1.34.3", True)])
def test_installed_kubectl_is_used_only_if_its_version_is_near_the_servers(
    here: Stack, tmp_path: Path, version: str, taken: bool
) -> None:
    own = script(tmp_path / "one" / "kubectl", f"#!/bin/sh\necho Client Version: {version}\n")
    assert (tools.find(here.home, "kubectl") == own) == taken
