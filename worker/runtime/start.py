"""The start and end of a program: its arguments, its settings, its imports and its exit.

A program's code is imported after arguments and settings are checked, so that help and errors appear at once.
"""

from __future__ import annotations

import argparse
import logging
import os
import sys
from collections.abc import Sequence
from typing import Any, NoReturn

from worker.runtime.imports import importing as importing
from worker.runtime.release import version
from worker.settings import BadSettings, S, describe, load


def configure(settings: type[S], argv: Sequence[str] | None, prog: str, purpose: str) -> S:
    """Returns the settings. Exits with 0 after --help or --version, 1 for bad settings, and 2 for other arguments."""
    parser = parser_for(prog, purpose, f"Settings (environment variables):\n{describe(settings)}")
    parse_arguments(parser, argv)
    return load_settings_or_exit(settings, parser)


class Parser(argparse.ArgumentParser):
    """A parser whose help looks like that of the other commands, which use click."""

    def __init__(self, prog: str | None = None, **more: Any) -> None:
        super().__init__(prog, add_help=False, formatter_class=argparse.RawDescriptionHelpFormatter, **more)
        self._positionals.title = "Arguments"
        self._optionals.title = "Options"
        self.add_argument("-h", "--help", action="help", help="Show this message and exit.")

    def format_usage(self) -> str:
        return super().format_usage().replace("usage:", "Usage:", 1)

    def format_help(self) -> str:
        return super().format_help().replace("usage:", "Usage:", 1)


def parser_for(prog: str, purpose: str, epilog: str) -> argparse.ArgumentParser:
    parser = Parser(prog, usage="%(prog)s [OPTIONS]", description=purpose, epilog=epilog)
    parser.add_argument("--version", action="version", version=f"c5c3-orders {version()}", help="Show the version.")
    return parser


def parse_arguments(parser: argparse.ArgumentParser, argv: Sequence[str] | None) -> argparse.Namespace:
    arguments, unknown = parser.parse_known_args(argv)
    if unknown:
        parser.error(f"unknown argument {unknown[0].partition('=')[0]}: settings are environment variables, see --help")
    return arguments


def load_settings_or_exit(settings: type[S], parser: argparse.ArgumentParser, **given: Any) -> S:
    try:
        return load(settings, **given)
    except BadSettings as error:
        parser.exit(1, f"{error}\n")


def exit_process(code: int) -> NoReturn:
    """Ends the process without the interpreter's shutdown, during which the Temporal SDK's threads may abort it."""
    logging.shutdown()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)
