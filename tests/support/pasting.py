"""Pastes a suggested `plane assign` into a shell, which prints its arguments instead of running it."""

import re
import subprocess

HOSTILE_NAMES = (
    "but got 404 instead: <b>&#39;; echo SECOND &#39;</html>",
    "shop`; echo SECOND `",
    "notes kubectl get pods",
)


def pasted_arguments(line):
    """The command ends before the backtick or quote that precedes the end of its sentence."""
    command, *_ = re.findall(r"(c5c3-orders (?:\S+ )?plane assign .*?)[`']\.(?: |$)", line)
    script = f"c5c3-orders() {{ printf '%s\\n' \"$@\"; }}; {command}"
    return subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True).stdout.splitlines()
