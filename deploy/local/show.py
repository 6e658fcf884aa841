"""Shows the stack's progress: one line for each finished part, and one for the current work.

A terminal updates that last line in place. Elsewhere it is printed twice a minute, so that a log stays short.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from rich.console import Console
from rich.live import Live
from rich.text import Text

FINISHED = {"ready": "green", "fetched": "green", "skipped": "yellow", "stopped": "dim", "failed": "red"}
"""The final states of a part, and their colours."""
QUIET_SECONDS = 30


class Shown:
    """A `Progress`: call it with (part, state, detail). Lines are held back while it is not visible."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._began = self._printed_at = time.monotonic()
        self._busy: dict[str, tuple[str, str]] = {}
        self._finished: set[tuple[str, str]] = set()
        self._held: list[Text] = []
        self._is_visible = False

    def __call__(self, part: str, state: str, detail: str) -> None:
        if state in FINISHED:
            self._busy.pop(part, None)
            if (part, state) in self._finished:  # `up` may run twice
                return
            self._finished.add((part, state))
            self._held.append(self._line(part, Text.assemble((state, FINISHED[state]), detail and f": {detail}")))
        else:
            self._busy[part] = (state, detail)
            is_due = time.monotonic() - self._printed_at > QUIET_SECONDS
            if is_due and self._is_visible and not self._console.is_terminal:
                self._held.append(self.__rich__())
        self._print()

    def note(self, text: str) -> None:
        self._held.append(Text(text))
        self._print()

    @contextmanager
    def visible(self) -> Iterator[Shown]:
        """While the block runs, the progress is on the screen."""
        live = Live(self, console=self._console, refresh_per_second=4, transient=True)
        with live if self._console.is_terminal else nullcontext():
            self._is_visible = True
            try:
                self._print()
                yield self
            finally:
                self._is_visible = False

    def __rich__(self) -> Text:
        """The current work. A build comes first, because it takes longest."""
        working = [(part, detail or state) for part, (state, detail) in self._busy.items() if state != "waiting"]
        if not working:
            return Text()
        part, work = min(working, key=lambda each: (not each[1].startswith("building"), "is built after" in each[1]))
        line = self._line(part, Text(work.splitlines()[0], "yellow"))
        line.truncate(self._console.width, overflow="ellipsis")
        return line

    def _line(self, part: str, state: Text) -> Text:
        return Text.assemble(f"{time.monotonic() - self._began:4.0f} s  {part:23}", state)

    def _print(self) -> None:
        while self._is_visible and self._held:
            if line := self._held.pop(0):
                self._console.print(line, soft_wrap=True)
                self._printed_at = time.monotonic()


@contextmanager
def shown() -> Iterator[Shown]:
    """A progress that is visible while the block runs."""
    with Shown(Console()).visible() as progress:
        yield progress
