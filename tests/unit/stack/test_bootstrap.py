"""The Makefile's first step, on a Python without ensurepip and with a package index of the test's own."""

import ensurepip
import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path

import pytest

from deploy import install
from deploy.local.provide import debian
from tests import ROOT


@pytest.fixture
def python(tmp_path):
    """A copy of the interpreter, beside a standard library that has everything but ensurepip."""
    library = Path(os.__file__).parent
    copy = tmp_path / "python" / library.parent.name / library.name
    copy.mkdir(parents=True)
    for entry in library.iterdir():
        if entry.name not in ("ensurepip", "site-packages"):
            (copy / entry.name).symlink_to(entry)
    for shared in library.parent.glob("libpython*"):
        (copy.parent / shared.name).symlink_to(shared)
    program = tmp_path / "python" / "bin" / "python3"
    program.parent.mkdir()
    shutil.copy(sys.executable, program)
    assert "ModuleNotFoundError: Standard library module 'ensurepip'" in run(program, "-c", "import ensurepip").stderr
    return program


def run(*argv, cwd=ROOT, **variables):
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "PIP_", "UV_"))}
    return subprocess.run(argv, cwd=cwd, env=inherited | variables, capture_output=True, text=True, check=False)


def publish(index, name, version):
    """Adds a wheel to the index, and returns its line for a lock file."""
    file = index / name / f"{name}-{version}-py3-none-any.whl"
    file.parent.mkdir(parents=True)
    info = f"{name}-{version}.dist-info"
    with zipfile.ZipFile(file, "w") as wheel:
        wheel.writestr(f"{name}.py", f"print('{name} {version}')")
        wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr(f"{info}/RECORD", f"{name}.py,,\n")
    file.with_name("index.html").write_text(f'<a href="{file.name}">{file.name}</a>')
    return f"{name}=={version} --hash=sha256:{hashlib.sha256(file.read_bytes()).hexdigest()}\n"


def test_make_installs_the_lock_and_the_indexs_own_certifi_without_ensurepip(python, tmp_path):
    """The package python3-pip-whl suits only its distribution's Python, so this Python's wheel takes its place."""
    package = debian.path(tmp_path / "home", f"pip-{sys.implementation.cache_tag}")
    wheels = sysconfig.get_config_var("WHEEL_PKG_DIR") or Path(ensurepip.__file__).with_name("_bundled")
    shutil.copytree(wheels, package / "usr/share/python-wheels")
    checkout, index = tmp_path / "my checkout", tmp_path / "index"
    checkout.mkdir()
    for name in ("Makefile", ".python-version", "deploy"):
        (checkout / name).symlink_to(ROOT / name)
    (checkout / "requirements.lock").write_text(publish(index, "locked", "1.0"))
    publish(index, "certifi", "2099.1.1")
    run(python, "-m", "venv", checkout / ".venv")  # fails, and leaves half an environment

    variables = {"PIP_INDEX_URL": index.as_uri(), "C5C3_STACK_HOME": str(tmp_path / "home")}
    made = run("make", ".venv/ready", f"PYTHON={python}", cwd=checkout, **variables)
    assert made.returncode == 0, made.stdout + made.stderr
    assert run(checkout / ".venv/bin/python", "-c", "import locked, certifi").stdout == "locked 1.0\ncertifi 2099.1.1\n"


def test_machine_without_ensurepip_and_apt_gets_a_remedy(python, tmp_path):
    variables = {"PATH": str(tmp_path), "C5C3_STACK_HOME": str(tmp_path)}
    made = run(python, "-m", "deploy.local.bootstrap", tmp_path / "venv", **variables)
    assert made.returncode == 1
    assert made.stderr.startswith("error: this machine has no apt")
    assert "PYTHON=" in made.stderr


def test_make_install_does_not_replace_a_foreign_command(tmp_path, monkeypatch):
    monkeypatch.setattr(install, "environment", None)  # a fault must not install into the tests' own environment
    (tmp_path / "c5c3-orders").write_text("from pipx")
    with pytest.raises(OSError, match="c5c3-orders exists already"):
        install.install(tmp_path)


def test_folder_that_is_no_virtual_environment_is_not_emptied(tmp_path):
    (tmp_path / "README.md").touch()
    made = run(sys.executable, "-m", "deploy.local.bootstrap", tmp_path)
    assert os.listdir(tmp_path) == ["README.md"]
    assert made.returncode == 1
    assert "is not a virtual environment" in made.stderr


def test_environment_of_another_python_version_is_replaced(tmp_path):
    (tmp_path / "bin").mkdir()
    for name in ("pyvenv.cfg", "bin/python", "bin/pip", "bin/pip3.11"):
        (tmp_path / name).touch()
    assert run(sys.executable, "-m", "deploy.local.bootstrap", tmp_path).returncode == 0
    assert run(tmp_path / "bin/python", "--version").stdout == run(sys.executable, "--version").stdout

    (tmp_path / "kept").touch()
    assert run(sys.executable, "-m", "deploy.local.bootstrap", tmp_path).returncode == 0
    assert (tmp_path / "kept").exists()
