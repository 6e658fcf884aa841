"""Reads which orders an event has signaled."""

from tests.support.watcher.handlers import House


def signalled(house: House) -> str:
    return " ".join(sorted(ref.name for ref in house.changed()))
