"""Compares the output that a page shows with what its commands print.

A `text` block that is the next block after an `sh` block is that block's output. Ids, times, ages and ports are
masked on both sides. Any run of blanks and line breaks matches any other, so a page may wrap a long line. A line
`...` stands for any number of lines, and `...` within a line for a part of that line.

To get output for pasting, point your shell at a stack and run

    COLUMNS=88 .venv/bin/python -m tests.support.shown docs/how-to/rotate.md [--write]

That runs the page's commands with your environment and prints the output of each block. With `--write`, it also
replaces the page's `text` blocks that differ.
"""

import argparse
import re
import subprocess
import tempfile
import textwrap
from collections.abc import Sequence
from pathlib import Path

from tests import ROOT
from tests.support.pages import Block, steps

_END_OF_BLOCK = "--- end of the block ---"
_ANY_LINES = "..."
_NOTES = (
    # A command prints this only if it takes longer than three seconds.
    r"waiting up to \d+ s for ",
    # `wait` reports each obstacle that it happens to see.
    r"waiting( for \S+)?: ",
    # No tenant gets this. `explain` prints it in the tests, because they name a closed port as Temporal's address.
    r"workflow steps are not shown: Temporal at \S+ (is unreachable|did not respond in time)",
)
_MASKS = (
    (r"\b[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}\b", "<id>"),
    (r"\b\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:?\d\d| UTC)?)?", "<time>"),
    (r"\b\d\d:\d\d:\d\d\b", "<time>"),
    (r"(?<=[\w\]]):\d{4,5}\b", ":<port>"),
    (r"(?<![\w.-])(\d+(\.\d+)?(ms|[smhd]))+(?![\w-])", "<age>"),
    (r"(?<![\w.-])\d+(\.\d+)? (ms|s|min|h|seconds?|minutes?)\b", "<age>"),
    # Only kubectl 1.34 and newer names the namespace of a deleted object.
    (r'" deleted from \S+ namespace', '" deleted'),
    # A table's border is as wide as its values, which may be masked.
    (r"-{4,}", "----"),
)


def masked(output: str) -> str:
    """Returns the output with a placeholder for each id, time, age and port."""
    for pattern, placeholder in _MASKS:
        output = re.sub(pattern, placeholder, output)
    return output


def matches(shown: str, printed: str) -> bool:
    """True if the output that a page shows stands for the printed output."""
    pattern = ""
    for line in masked(shown).splitlines():
        if line.strip() == _ANY_LINES:
            pattern += r"(?<=\n)(?:.*\n)*?"
        else:
            words = "".join(rf"{re.escape(word)}\s" for word in line.split())
            pattern += words.replace(re.escape(_ANY_LINES), r"(?<!\n).+")
    lines = [" ".join(line.split()) for line in masked(printed).splitlines() if line.strip()]
    # The first line break lets a `...` at the beginning look back at one.
    return re.fullmatch(rf"\n{pattern}", "".join(f"{line}\n" for line in ["", *lines])) is not None


def differences(blocks: Sequence[Block], outputs: Sequence[str]) -> list[str]:
    """Returns a report for each block whose shown output is wrong, with the real output for pasting."""
    return [
        f"{block} shows\n\n{block.output.text}\nbut its commands print\n\n{printed}"
        for block, printed in zip(blocks, outputs, strict=True)
        if block.output and not matches(block.output.text, printed)
    ]


def script(blocks: Sequence[Block]) -> str:
    """Returns one script for all blocks, so that a block can use the variables and functions of earlier ones."""
    return "".join(f"{block.text}echo '{_END_OF_BLOCK}'\n" for block in blocks)


def split(printed: str) -> list[str]:
    """Returns the output of each block of a `script` that has ended, without the lines in `_NOTES`."""
    for note in _NOTES:
        printed = re.sub(rf"^{note}.*\n", "", printed, flags=re.M)
    return printed.split(f"{_END_OF_BLOCK}\n")[:-1]


def paste(blocks: Sequence[Block], outputs: Sequence[str]) -> None:
    """Writes the real output into each `text` block that differs from it."""
    # The last block goes first, so that the line numbers of the others stay valid.
    for block, printed in reversed(list(zip(blocks, outputs, strict=False))):
        if block.output is None or matches(block.output.text, printed):
            continue
        lines = block.page.read_text().splitlines(keepends=True)
        first = block.output.line
        indent = lines[first - 1].partition("`")[0]
        trimmed = "".join(f"{line.rstrip()}\n" for line in printed.splitlines())
        lines[first : first + block.output.text.count("\n")] = [textwrap.indent(trimmed, indent)]
        block.page.write_text("".join(lines))


def main() -> int:
    parser = argparse.ArgumentParser(description="Runs a page's commands and prints the output of each block.")
    parser.add_argument("page", type=Path)
    parser.add_argument("--write", action="store_true", help="replace the page's text blocks that differ")
    arguments = parser.parse_args()
    blocks = steps(arguments.page.resolve())
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script(blocks)],
            cwd=workplace(Path(folder)),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
    outputs = split(done.stdout)
    for block, printed in zip(blocks, outputs, strict=False):
        print(f"== {block}{' differs' if differences([block], [printed]) else ''}\n{printed}")
    if done.returncode:
        unfinished = done.stdout.rpartition(_END_OF_BLOCK)[2]
        print(f"== {blocks[len(outputs)]} ended with {done.returncode}\n{unfinished}")
    if arguments.write:
        paste(blocks, outputs)
    return done.returncode


def workplace(folder: Path) -> Path:
    """Links `deploy` and `.venv` into an empty folder, so that a page finds them and saves no file in the checkout."""
    for name in ("deploy", ".venv"):
        (folder / name).symlink_to(ROOT / name)
    return folder


if __name__ == "__main__":
    raise SystemExit(main())
