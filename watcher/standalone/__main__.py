"""`python -m watcher.standalone`, which is `c5c3-orders run`."""

from collections.abc import Sequence
from typing import NoReturn

from watcher.standalone.settings import OPTIONS, RunOptions, RunSettings, drop_unused, take_settings
from worker.runtime import start

_PURPOSE = """\
Run the operator: the worker, the watcher and a built-in Temporal server.
Requires the `temporal` CLI on the PATH. Temporal listens on 127.0.0.1 without
authentication, and keeps workflow histories in memory.

c5c3-orders run --serve my-cloud --no-backup"""
_SETTINGS = """\
The other settings are environment variables. `c5c3-orders worker --help` and
`c5c3-orders watcher --help` list them."""


def main(argv: Sequence[str] | None = None, *, prog: str = "python -m watcher.standalone") -> NoReturn:
    """Runs all parts and exits: 0 after a requested stop, 1 with a message after a failure."""
    given = start.parse_options(argv, prog, _PURPOSE, _SETTINGS, OPTIONS)
    values = take_settings(given)
    has_ui = not given.pop("no_ui")
    options = RunOptions(**given, ui=has_ui, ignored=drop_unused())
    settings = start.load_settings_or_exit(RunSettings, **values)
    with start.importing():
        from watcher.standalone.program import run
    run(settings, options)


if __name__ == "__main__":
    main()
