"""`python -m watcher.standalone`, which is `c5c3-orders run`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NoReturn

from watcher.standalone.settings import HTTP_PORT, UNUSED, RunOptions, RunSettings, add_options, drop_unused
from worker.runtime import start

_PURPOSE = f"""\
Serves the orders of a cluster: runs the worker, the watcher, and a Temporal of
their own, which is the program `temporal` on the PATH. Temporal listens on
127.0.0.1 without a login, and keeps its histories in memory.

Without C5C3_HTTP_ADDRESS, health and metrics are on 127.0.0.1:{HTTP_PORT}, or on a
free port."""


def main(argv: Sequence[str] | None = None, *, prog: str = "python -m watcher.standalone") -> NoReturn:
    """Runs all parts and exits: 0 after a requested stop, 1 with a message after a failure."""
    parser = start.parser_for(RunSettings, prog, _PURPOSE, without=UNUSED)
    add_options(parser)
    options = RunOptions(**vars(start.arguments(parser, argv)), ignored=drop_unused())
    settings = start.loaded(RunSettings, parser)
    with start.importing():
        from watcher.standalone.program import run
    run(settings, options)


if __name__ == "__main__":
    main()
