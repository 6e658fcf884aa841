"""Generates passwords."""

import re
import secrets

_CHARACTER_CLASSES = ("[a-z]", "[A-Z]", "[0-9]", "[_-]")


def generate() -> str:
    """Returns 32 random bytes as URL-safe base64 without padding: 43 characters of `[A-Za-z0-9_-]`.

    Every character class occurs, because Keystone's `password_regex` may require that.
    """
    while True:
        password = secrets.token_urlsafe(32)
        if all(re.search(pattern, password) for pattern in _CHARACTER_CLASSES):
            return password
