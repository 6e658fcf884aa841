"""The errors that end a command, and messages on stderr."""

import json
import sys
from collections.abc import Sequence

import click

from activities.api.text.commands import on_one_line


class CommandError(click.ClickException):
    """The command has failed.

    `message` gives the reason, and `extra_lines` further reasons, each printed on its own line.
    """

    def __init__(self, message: str, exit_code: int = 1, extra_lines: Sequence[str] = ()) -> None:
        self.lines = (message, *extra_lines)
        super().__init__("\n".join(self.lines))
        self.code = exit_code


class OrderNotFound(CommandError):
    """The order that the arguments name does not exist."""


def report(error: click.ClickException, *, as_json: bool) -> int:
    """Prints the error and returns the exit code. Stderr always gets the text, because scripts capture stdout."""
    code = error.code if isinstance(error, CommandError) else error.exit_code
    if as_json:
        print(json.dumps(error_fields(error.format_message(), code)), flush=True)
    if isinstance(error, CommandError):
        for line in error.lines:
            print_stderr(f"error: {line}")
    else:
        error.show()
    return code


def error_fields(message: str, exit_code: int) -> dict[str, object]:
    """Returns the field `error`, which the JSON output of every failed command has."""
    return {"error": {"message": message, "exitCode": exit_code}}


def print_stderr(text: str) -> None:
    """Prints an error, a warning or a note on stderr."""
    print(on_one_line(text), file=sys.stderr)


def confirm() -> None:
    """Asks whether to continue. Raises CommandError unless the user agrees."""
    if not sys.stdin.isatty():
        raise CommandError("nothing was changed, because confirmation requires a terminal. Add --yes", 2)
    print("Continue? [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CommandError("nothing was changed")
