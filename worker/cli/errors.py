"""The errors that end a command, and messages on stderr."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Sequence

import click

from worker.cli.bodies import readable


class NotDone(click.ClickException):
    """The command failed. The message gives the reason, and `more` has further reasons."""

    def __init__(self, message: str, exit_code: int = 1, more: Sequence[str] = ()) -> None:
        self.lines = (message, *more)
        super().__init__("\n".join(self.lines))
        self.code = exit_code


def report(error: click.ClickException, *, as_json: bool) -> int:
    """Prints the error and returns the exit code. Stderr always gets the text, because scripts capture stdout."""
    code = error.code if isinstance(error, NotDone) else error.exit_code
    if as_json:
        print(json.dumps({"error": {"message": error.format_message(), "exitCode": code}}), flush=True)
    if isinstance(error, NotDone):
        for line in error.lines:
            complain(f"error: {line}")
    else:
        error.show()
    return code


def complain(text: str) -> None:
    print(plain(text), file=sys.stderr)


def plain(text: str) -> str:
    """Text for people. It has no control characters, so that text from a cluster cannot control the terminal."""
    return re.sub(r"[\x00-\x1f\x7f-\x9f]+", " ", readable(text)).strip()
