"""Prints the Python for the virtual environment: the first suitable and optimized `python3` on the PATH, or this one.

pyenv builds Python without profile-guided optimization by default. Such a build is slower.
"""

import os
import shlex
import shutil
import subprocess
import sys

_SUITS = """
import ensurepip, sys, sysconfig
options = sysconfig.get_config_var("CONFIG_ARGS") or ""
# Debian optimizes its build without that option.
sys.exit(sys.version_info < (3, 11) or not ("--enable-optimizations" in options or sys.base_prefix == "/usr"))
"""


def choose() -> str:
    for folder in os.get_exec_path():
        python = shutil.which("python3", path=folder)
        if python and subprocess.run([python, "-c", _SUITS], capture_output=True, check=False).returncode == 0:
            return python
    return sys.executable


if __name__ == "__main__":
    print(shlex.quote(choose()))
