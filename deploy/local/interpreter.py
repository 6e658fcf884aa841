"""Prints the Python for the virtual environment: one of the version in `.python-version`, or else the running one.

An optimized build is preferred. By default, pyenv builds Python without profile-guided optimization, which is slower.
"""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

VERSION = (Path(__file__).parents[2] / ".python-version").read_text().strip()
_OPTIMIZED = """
import ensurepip, sys, sysconfig
options = sysconfig.get_config_var("CONFIG_ARGS") or ""
# Debian optimizes its build without that option.
sys.exit(not ("--enable-optimizations" in options or sys.base_prefix == "/usr"))
"""


def choose() -> str:
    found = [python for folder in os.get_exec_path() if (python := shutil.which(f"python{VERSION}", path=folder))]
    # pyenv's shim is on the PATH even if it cannot run.
    for check in (_OPTIMIZED, "pass"):
        for python in found:
            if subprocess.run([python, "-c", check], capture_output=True, check=False).returncode == 0:
                return python
    return sys.executable


if __name__ == "__main__":
    print(shlex.quote(choose()))
