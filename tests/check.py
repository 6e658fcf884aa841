"""`make check`: the fast checks that need no stack. A step's output is shown only if it fails."""

from __future__ import annotations

import subprocess
import sys
import time
from pathlib import Path

BIN = Path(sys.executable).parent
STEPS = {
    "lint": (str(BIN / "ruff"), "check", "--quiet", "."),
    "format": (str(BIN / "ruff"), "format", "--check", "--quiet", "."),
    "imports": (str(BIN / "lint-imports"),),
    "types": (sys.executable, "-m", "mypy", "--no-error-summary"),
    "pure tests": (
        *(sys.executable, "-m", "pytest", "-m", "not api and not real and not prove"),
        *("tests/workflows", "tests/kinds", "tests/docs"),
    ),
}


def run(*names: str) -> int:
    """Runs the named steps in order. Returns the number of failures."""
    failed = 0
    for name in names:
        command = STEPS[name]
        began = time.monotonic()
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        print(f"{name:12} {'ok' if done.returncode == 0 else 'FAILED':7} {time.monotonic() - began:5.1f} s", flush=True)
        if done.returncode:
            failed += 1
            print(done.stdout, done.stderr, sep="\n")
    return failed


if __name__ == "__main__":
    sys.exit(1 if run(*STEPS) else 0)
