"""Reads the keys for `encryption`. The settings check them without importing the Temporal SDK."""

import codecs
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from . import text_files  # relative, because `c5c3_orders.client` loads this module under another name

NONE = "none"
"""A special key id that disables encryption but keeps decryption."""

_KEY_BYTES = 32


class BadKeys(ValueError):
    """The folder of payload keys cannot be used. The message is one sentence with the fix."""


def read_keys(folder: Path) -> Mapping[str, bytes]:
    """Returns every key of the folder by its id. Raises BadKeys."""
    try:
        # Skip names that start with a dot, because Kubernetes adds such folders and links to a mounted Secret.
        files = [file for file in sorted(folder.iterdir()) if not file.name.startswith(".") and file.is_file()]
        keys = {file.name: _key(file) for file in files}
    except OSError as error:
        raise BadKeys(f"{error.filename} cannot be read ({error.strerror}): mount the Secret with the keys") from None
    if not keys:
        raise BadKeys(
            f"{folder} has no key: create one, for example with `openssl rand -base64 32 > {folder / 'key-1'}`"
        )
    return keys


def active_key(keys: Mapping[str, bytes], wanted: str | None, folder: Path) -> str | None:
    """Returns the id of the key for new payloads, or None to disable encryption. Raises BadKeys."""
    if wanted == NONE:
        return None
    key_ids = ", ".join(keys)
    if wanted is None and len(keys) > 1:
        raise BadKeys(f"{folder} has the keys {key_ids}: set C5C3_PAYLOAD_KEY to the key for new payloads")
    if wanted is not None and wanted not in keys:
        raise BadKeys(f"{folder} has no key {wanted}, only {key_ids}: set C5C3_PAYLOAD_KEY to one of them or add it")
    return wanted or next(iter(keys))


def _key(file: Path) -> bytes:
    content = text_files.read(file)
    bare = content.removeprefix(codecs.BOM_UTF8)
    # Try the content with and without a line ending, because a raw key can itself end in a newline byte.
    forms = [content, bare, bare.removesuffix(b"\n"), bare.removesuffix(b"\r\n")]
    with suppress(text_files.UnreadableContent):
        forms.append(text_files.from_base64(content))
    key = next((form for form in forms if len(form) == _KEY_BYTES), None)
    if key is None or file.name == NONE:
        raise BadKeys(
            f"{file} is not a valid key: a key is 32 bytes, raw or in base64, in a file that is not named `{NONE}`;"
            " generate one with `openssl rand -base64 32`"
        )
    return key
