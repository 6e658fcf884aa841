"""Reads text, tokens and PEM data as editors and shells save them.

A byte order mark, UTF-16 (the output of Windows PowerShell), the kind of line end and surrounding blanks make no
difference. Errors never quote the content, because it may be secret.
"""

import base64
import codecs
import errno
import re
from pathlib import Path
from typing import BinaryIO

MAX_MIB = 32
"""The size limit of a file that a user names. It is enough for the manifests of 10,000 orders."""
NAMESPACE = re.compile("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
"""The name of a namespace: an RFC 1123 label."""

_CHUNK_BYTES = 64 * 1024
_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----((?:(?!-----).)*)-----END \1-----", re.DOTALL)


class UnreadableContent(ValueError):
    """Content that cannot be used. The message, such as "is empty", follows the name of the file or field."""


class TooLarge(OSError):
    """A file or stream that exceeds `MAX_MIB`."""


def read(file: Path | str) -> bytes:
    """Returns the content of a file, pipe or device. Raises OSError, such as `TooLarge`."""
    with open(file, "rb") as stream:
        return read_stream(stream, str(file))


def read_stream(stream: BinaryIO, name: str) -> bytes:
    content = bytearray()
    while chunk := stream.read(_CHUNK_BYTES):
        content += chunk
        if len(content) > MAX_MIB * 2**20:
            raise TooLarge(errno.EFBIG, f"File is larger than {MAX_MIB} MiB", name)
        if len(chunk) < _CHUNK_BYTES:
            # A short read means end of input. On a terminal, another read would wait for a second Ctrl-D.
            break
    return bytes(content)


def text(content: bytes | str, errors: str = "strict") -> str:
    """The text without byte order marks, with `\\n` as line end."""
    if isinstance(content, bytes):
        wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        try:
            content = content.decode("utf-16" if wide else "utf-8", errors)
        except UnicodeDecodeError:
            raise UnreadableContent("is not UTF-8 text") from None
    return re.sub("\r\n?", "\n", content.replace("\ufeff", ""))


def token(content: bytes | str) -> str:
    """Returns the token without surrounding blanks. Raises `UnreadableContent` unless an HTTP header can carry it."""
    value = text(content).strip()
    if not value:
        raise UnreadableContent("is empty")
    if "\n" in value:
        raise UnreadableContent("has more than one line")
    if not (value.isascii() and value.isprintable()):
        raise UnreadableContent("has a character that is not printable ASCII")
    return value


def from_base64(content: bytes | str) -> bytes:
    """Decodes base64, which may be wrapped or lack its padding."""
    digits = "".join(text(content).split())
    try:
        return base64.b64decode(digits + "=" * (-len(digits) % 4), validate=True)
    except ValueError:
        raise UnreadableContent("is not base64") from None


def pem(content: bytes | str) -> bytes:
    """The PEM blocks in their standard form, without the text around them."""
    blocks = []
    for label, body in _BLOCK.findall(text(content, "replace")):
        # Reject an encrypted key, because OpenSSL would prompt for its passphrase on the terminal.
        if "ENCRYPTED" in label or "Proc-Type:" in body:
            raise UnreadableContent("is protected by a passphrase")
        lines = re.findall(".{1,64}", base64.b64encode(from_base64(body)).decode())
        blocks += [f"-----BEGIN {label}-----", *lines, f"-----END {label}-----"]
    if not blocks:
        raise UnreadableContent("is not in PEM format")
    return "\n".join([*blocks, ""]).encode()
