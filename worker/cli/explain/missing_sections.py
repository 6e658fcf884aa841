"""Collects the parts of a report that could not be read, so that the other parts are still shown."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from activities.clients.errors import NotServed
from worker.cli.cluster.clients import describe_error, is_forbidden


class MissingSections:
    """The parts that are missing from a report.

    failed  the first error of each part
    hidden  the parts that the user has no access to, or that the user's cluster does not have
    notes   why a part that only adds detail is missing
    """

    def __init__(self) -> None:
        self.failed: dict[str, str] = {}
        self.hidden: set[str] = set()
        self.notes: list[str] = []

    @contextmanager
    def reading(self, part: str, *, own_login: bool = True) -> Iterator[None]:
        """Records an error of the block under the name `part`, instead of raising it.

        own_login  the block uses the user's own login, so a 403 or a missing CRD only hides the part. With the
                   login of a target cluster's registration, they are failures
        """
        try:
            yield
        except Exception as error:
            if own_login and (is_forbidden(error) or isinstance(error, NotServed)):
                self.hidden.add(part)
            else:
                self.failed.setdefault(part, describe_error(error))

    @property
    def problems(self) -> tuple[str, ...]:
        """Returns the lines to print on stderr. Hidden parts are left out, because every tenant has some."""
        return (*(f"error: {line}" for line in self.errors), *self.notes)

    @property
    def errors(self) -> tuple[str, ...]:
        return tuple(f"{part} could not be read: {error}" for part, error in self.failed.items())

    @property
    def lines(self) -> tuple[str, ...]:
        """Returns the lines for the field `unread` of JSON and YAML, which also name the hidden parts."""
        hidden = [f"not shown, because you have no access: {', '.join(sorted(self.hidden))}"] if self.hidden else []
        return (*self.errors, *self.notes, *hidden)
