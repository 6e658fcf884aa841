"""Speeds up large imports. This module has no dependencies, so that the command line can use it before any."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def importing() -> Iterator[None]:
    """Suspends garbage collection during a block of imports, and then exempts all existing objects from it.

    Imported objects are permanent, so scanning them would only cost time.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
