"""The errors that end a command, and messages on stderr."""

from __future__ import annotations

import json
import re
import sys

import click


class NotDone(click.ClickException):
    """The command failed. The message gives the reason."""

    def __init__(self, message: str, exit_code: int = 1) -> None:
        super().__init__(message)
        self.code = exit_code


def report(error: click.ClickException, *, as_json: bool) -> int:
    """Prints the error and returns the exit code. Stderr always gets the text, because scripts capture stdout."""
    code = error.code if isinstance(error, NotDone) else error.exit_code
    if as_json:
        print(json.dumps({"error": {"message": error.format_message(), "exitCode": code}}), flush=True)
    if isinstance(error, NotDone):
        complain(f"error: {error.message}")
    else:
        error.show()
    return code


def complain(text: str) -> None:
    print(plain(text), file=sys.stderr)


def plain(text: str) -> str:
    """Replaces control characters and line breaks, so that text from a cluster cannot control the terminal."""
    return re.sub(r"[\x00-\x1f\x7f-\x9f]+", " ", text).strip()
