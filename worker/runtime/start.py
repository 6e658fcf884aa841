"""The start and end of a program: its arguments, its settings, its imports and its exit.

A program's code is imported after arguments and settings are checked, so that help and errors appear at once.
"""

import logging
import os
import sys
from collections.abc import Sequence
from typing import Any, NoReturn

import click
from pydantic_settings import BaseSettings

from worker.runtime.imports import importing as importing
from worker.runtime.release import version
from worker.settings import BadSettings, describe, load

_KEEP_UNKNOWN = {"ignore_unknown_options": True, "allow_extra_args": True}


def configure[S: BaseSettings](settings: type[S], argv: Sequence[str] | None, prog: str, purpose: str) -> S:
    """Returns the settings. Exits with 0 after --help or --version, 1 for bad settings, and 2 for other arguments."""
    # `\b` keeps click from rewrapping the list.
    parse_options(argv, prog, purpose, f"\b\nSettings (environment variables):\n{describe(settings)}")
    return load_settings_or_exit(settings)


def parse_options(
    argv: Sequence[str] | None, prog: str, purpose: str, epilog: str, options: Sequence[click.Option] = ()
) -> dict[str, Any]:
    """Returns the values of a program's options, by name."""

    @click.version_option(version(), message="c5c3-orders %(version)s", help="Show the version.")
    @click.command(params=list(options), help=purpose, epilog=epilog, context_settings=_KEEP_UNKNOWN)
    @click.pass_context
    def command(ctx: click.Context, /, **values: Any) -> dict[str, Any]:
        if ctx.args:
            ctx.fail(
                f"unknown argument {ctx.args[0].partition('=')[0]}: settings are environment variables, see --help"
            )
        return values

    return dict(parse(command, argv, prog))


def parse(command: click.Command, argv: Sequence[str] | None, prog: str) -> Any:
    """Returns the result of the command's callback. Exits with 0 after --help, and with 2 after a usage error."""
    try:
        result = command.main(argv, prog, standalone_mode=False, help_option_names=("-h", "--help"))
    except click.exceptions.NoArgsIsHelpError as error:
        error.show()
        sys.exit(error.exit_code)
    except click.ClickException as error:
        print(f"error: {error.format_message()}", file=sys.stderr)
        sys.exit(error.exit_code)
    if isinstance(result, int):
        sys.exit(result)
    return result


def load_settings_or_exit[S: BaseSettings](settings: type[S], **given: Any) -> S:
    try:
        return load(settings, **given)
    except BadSettings as error:
        print(error, file=sys.stderr)
        sys.exit(1)


def exit_process(code: int) -> NoReturn:
    """Ends the process without the interpreter's shutdown, during which the Temporal SDK's threads may abort it."""
    logging.shutdown()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)
