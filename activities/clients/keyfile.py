"""Short-lived files for key material, because OpenSSL accepts it in no other form.

The file is anonymous and in memory, so even a killed process leaves nothing behind.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def nameless(content: bytes) -> Iterator[str]:
    """Yields the path of an in-memory file with this content. Outside Linux it is a private temporary file."""
    if hasattr(os, "memfd_create"):
        number = os.memfd_create("c5c3", os.MFD_CLOEXEC)
        try:
            os.fchmod(number, 0o600)
            os.write(number, content)
            yield f"/proc/self/fd/{number}"
        finally:
            os.close(number)
        return
    with tempfile.NamedTemporaryFile(prefix="c5c3-") as file:  # mode 0600
        file.write(content)
        file.flush()
        yield file.name
