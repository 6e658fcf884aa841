"""The ways in which editors and shells save the same text."""

import textwrap
from collections.abc import Callable

SAVED: dict[str, Callable[[str], bytes]] = {
    "plain": str.encode,
    "no-last-newline": lambda text: text.rstrip("\n").encode(),
    "blank-lines": lambda text: f"\n{text}\n\n".encode(),
    "trailing-blanks": lambda text: text.replace("\n", "\t \n").encode(),
    "indented": lambda text: textwrap.indent(text, "  ").encode(),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "notepad": lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
    "powershell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
}
