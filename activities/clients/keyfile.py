"""Short-lived files for key material, because OpenSSL accepts it in no other form.

The file is anonymous and in memory, so even a killed process leaves nothing behind.
"""

import ctypes
import os
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

_MFD_CLOEXEC = 1


@contextmanager
def anonymous_file(content: bytes) -> Iterator[str]:
    """Yields the path of an in-memory file with this content. Outside Linux it is a private temporary file."""
    if sys.platform == "linux":
        number = _memfd()
        try:
            os.fchmod(number, 0o600)
            os.write(number, content)
            yield f"/proc/self/fd/{number}"
        finally:
            os.close(number)
        return
    # NamedTemporaryFile creates the file with mode 0600, so other users cannot read the key.
    with tempfile.NamedTemporaryFile(prefix="c5c3-") as file:
        file.write(content)
        file.flush()
        yield file.name


def _memfd() -> int:
    """Calls the C library, because a Python that was built for an old one, such as conda's, lacks `os.memfd_create`."""
    number: int = ctypes.CDLL(None, use_errno=True).memfd_create(b"c5c3", _MFD_CLOEXEC)
    if number < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return number
