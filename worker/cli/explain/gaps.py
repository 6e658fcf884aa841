"""Collects the parts of a report that could not be read, so that the other parts are still shown."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from worker.cli.reach import cause, forbidden


class Gaps:
    """`failed` has the first error of each part. `hidden` has the parts that the user has no access to."""

    def __init__(self) -> None:
        self.failed: dict[str, str] = {}
        self.hidden: set[str] = set()

    @contextmanager
    def reading(self, part: str, *, own_login: bool = True) -> Iterator[None]:
        """Records the block's error. A refusal of a registration's login is a failure."""
        try:
            yield
        except Exception as error:
            if own_login and forbidden(error):
                self.hidden.add(part)
            else:
                self.failed.setdefault(part, cause(error))

    @property
    def lines(self) -> tuple[str, ...]:
        hidden = [f"not shown, because you have no access: {', '.join(sorted(self.hidden))}"] if self.hidden else []
        return (*(f"{part} could not be read: {error}" for part, error in self.failed.items()), *hidden)
