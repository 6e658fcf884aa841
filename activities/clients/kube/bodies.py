"""Reads and parses the responses of an API server within limits on memory and CPU."""

import asyncio
import math
import re
import time
from array import array
from collections.abc import AsyncGenerator, Iterator
from contextlib import closing, contextmanager
from itertools import accumulate
from typing import Any

import aiohttp
from pydantic_core import from_json, to_json

# -- JSON --------------------------------------------------------------------------------------------------------------
# Parses the JSON of an API server within a fixed amount of memory.
#
# Parsed JSON can take fifty times the size of its text, so the memory is estimated before the text is parsed. The
# limits admit every object that etcd stores by default (1.5 MiB), because anyone who may create a Secret can write such
# an object, and it must not stop a list or a watch. Its padding is left out instead: `parse` empties the levels below
# `KEPT_LEVELS`, and `shrink` removes the largest fields.

MIB = 2**20

MOST_PARSED_BYTES = 96 * MIB
MOST_LEVELS = 10_010
"""An API server accepts objects with 10,000 levels, and a list or an event adds a few."""
KEPT_LEVELS = 100
KEPT_BYTES = 8 * MIB
"""No text that etcd stores takes this much memory. Only tens of thousands of tiny values do."""

_MOST_STRINGS = 1_000_000
_MOST_DIGITS = 32
_MOST_FIELDS = 100
_PARTS: dict[str, Any] = {"metadata": {"annotations": {}}, "spec": {}, "status": {}}
"""The parts of an object whose fields are removed one by one, unless they have more than `_MOST_FIELDS`."""
_LONG_NUMBER = re.compile(rb"[0-9][-+.0-9eE]{4,}")
_STRING_OR_BRACKET = re.compile(rb'"(?:[^"\\]++|\\.)*+"?|[][{}]', re.DOTALL)
_LEVEL_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_OTHER_THAN_BRACKETS = bytes(set(range(256)) - set(b"[{]}"))
_BYTES_PER_MARK = {b"{": 184, b"{}": -120, b"[": 80, b'"': 56, b":": 32, b",": 32}
"""What CPython needs for a dict, an empty dict, a list, a string, an entry, and an item such as a number."""


class Implausible(Exception):
    """No API server would send this response. The text says why, and quotes nothing of the response."""


class TooLarge(Implausible):
    """The response exceeds a size limit. For a list, that only means that it has too many objects."""


def parse(data: bytes, most_bytes: int = MOST_PARSED_BYTES) -> dict[str, Any] | None:
    """Returns the JSON object, or None if the data is anything else. Raises `Implausible`.

    most_bytes  the limit on the memory of the result
    """
    unescaped = _without_escaped_quotes(data)
    if unescaped.count(b'"') > 2 * _MOST_STRINGS:
        raise TooLarge(f"it has more than {_MOST_STRINGS:,} strings")
    structure = _without_strings(unescaped)
    if _estimate(data, structure) > most_bytes:
        raise TooLarge(f"it would take more than {most_bytes // MIB} MiB of memory")
    levels = max(accumulate(array("b", structure.translate(_LEVEL_STEPS, _OTHER_THAN_BRACKETS))), default=0)
    if levels > MOST_LEVELS:
        raise Implausible(f"it is nested more than {MOST_LEVELS:,} levels deep")
    try:
        # Unlike `json`, this parser rejects lone surrogates, and needs no decoded copy of the whole text.
        document = from_json(
            _without_deep_levels(data) if levels > KEPT_LEVELS else data, allow_inf_nan=False, cache_strings="keys"
        )
        numbers = (match[0] for match in _LONG_NUMBER.finditer(structure))
        if any(len(number) > _MOST_DIGITS or math.isinf(float(number)) for number in numbers):
            raise Implausible("it has a number that is out of range")
    except ValueError:
        return None
    return document if isinstance(document, dict) else None


def size_of(value: object) -> int:
    """Estimates the memory of a parsed value, in bytes."""
    data = to_json(value)
    return _estimate(data, _without_strings(_without_escaped_quotes(data)))


def shrink(body: Any, most_bytes: int = KEPT_BYTES) -> None:
    """Removes the largest annotations and fields of an object, until the rest takes about `most_bytes` at most."""
    if not isinstance(body, dict) or size_of(body) <= most_bytes:
        return
    if len(body) > _MOST_FIELDS:
        for key in body.keys() - {"apiVersion", "kind", *_PARTS}:
            del body[key]
    fields = [(size_of({key: part[key]}), part, key) for part, key in _fields(body, _PARTS)]
    for size, part, key in sorted(fields, key=lambda field: field[0]):
        most_bytes -= size
        if most_bytes < 0:
            del part[key]


def _fields(part: dict[str, Any], parts: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yields the fields that `shrink` may remove, each as its parent and its key."""
    for key, value in part.items():
        if key in parts and isinstance(value, dict) and len(value) <= _MOST_FIELDS:
            yield from _fields(value, parts[key])
        else:
            yield part, key


def _without_escaped_quotes(data: bytes) -> bytes:
    return data.replace(b"\\\\", b"").replace(b'\\"', b"")


def _without_strings(unescaped: bytes) -> bytes:
    """Replaces each string with one quote."""
    return b'"'.join(unescaped.split(b'"')[::2])


def _estimate(data: bytes, structure: bytes) -> int:
    # One emoji makes Python store every character of its string in four bytes.
    width = 1 if data.isascii() and b"\\u" not in data else 4
    return width * len(data) + sum(size * structure.count(mark) for mark, size in _BYTES_PER_MARK.items())


def _without_deep_levels(data: bytes) -> bytes:
    """Empties the objects and arrays at level `KEPT_LEVELS`."""
    kept = bytearray()
    level = start = 0
    for token in _STRING_OR_BRACKET.finditer(data):
        if token[0] in b"[{":
            level += 1
            if level == KEPT_LEVELS:
                kept += data[start : token.end()]
        elif token[0] in b"]}":
            if level == KEPT_LEVELS:
                start = token.start()
            level -= 1
    return bytes(kept + data[start:])


# -- bodies ------------------------------------------------------------------------------------------------------------
# Reads the bodies of one API server's responses, with limits on their size and on the memory and CPU of all together.
#
# aiohttp decompresses a body piece by piece, so the sizes are those after decompression. While the unfinished bodies
# take more than `SHARED_BYTES`, only one large body is read at a time, and TCP makes the server wait with the others.

MOST_BYTES = 16 * MIB
"""The limit of one response or watch event. An object has 1.5 MiB at most, but JSON needs six bytes for a `<`."""
SHARED_BYTES = 16 * MIB
EVENT_SECONDS = 30.0
"""The time from the first byte of a watch event to its last."""
CPU_SHARE = 0.5

_SMALL_BYTES = 64 * 1024
_BURST_SECONDS = 2.0
_LINE_ENDS = re.compile(rb"\n\s*")


class Bodies:
    """The bodies that are being read from one API server.

    is_paced  processing them may take only `CPU_SHARE` of the time, apart from a short burst
    """

    def __init__(self, *, is_paced: bool) -> None:
        self.buffered = 0
        self.overdraft = asyncio.Lock()
        self._is_paced = is_paced
        self._paused_until = 0.0

    async def read(self, content: aiohttp.StreamReader) -> bytes:
        """Returns a whole body. Raises `TooLarge`."""
        with closing(_Buffer(self)) as buffer:
            while chunk := await content.read(_SMALL_BYTES):
                await buffer.add(chunk)
            await self._wait_for_share()
            return buffer.take()

    async def lines(self, content: aiohttp.StreamReader, seconds: float) -> AsyncGenerator[bytes]:
        """Yields the lines of a watch, and ends after `seconds` even if the server does not. Raises `Implausible`."""
        ends_at = time.monotonic() + seconds
        with closing(_Buffer(self)) as buffer:
            while time.monotonic() < ends_at and (chunk := await buffer.read_in_time(content)):
                *ends, rest = _LINE_ENDS.split(chunk)
                for end in ends:
                    await buffer.add(end)
                    await self.wait_for_turn()
                    if buffer.data:
                        yield buffer.take()
                await buffer.add(rest)

    @contextmanager
    def processing(self) -> Iterator[None]:
        """Charges the CPU time of a block that processes a body to the server."""
        started_at = time.thread_time()
        try:
            yield
        finally:
            if self._is_paced:
                earned_at = max(self._paused_until, time.monotonic() - _BURST_SECONDS)
                self._paused_until = earned_at + (time.thread_time() - started_at) / CPU_SHARE

    async def wait_for_turn(self) -> None:
        """Lets other tasks run, and waits while the server has used more than its share of the CPU."""
        await asyncio.sleep(0)
        await self._wait_for_share()

    async def _wait_for_share(self) -> None:
        while (seconds := self._paused_until - time.monotonic()) > 0:  # noqa: ASYNC110
            await asyncio.sleep(seconds)


class _Buffer:
    """The received part of one body or line, which counts toward `SHARED_BYTES`."""

    def __init__(self, bodies: Bodies) -> None:
        self.data = bytearray()
        self._bodies = bodies
        self._has_overdraft = False
        self._waited = 0.0

    async def read_in_time(self, content: aiohttp.StreamReader) -> bytes:
        """Returns the next chunk of a watch. Only the time spent waiting for the server counts against a line."""
        if not self.data:
            return await content.read(_SMALL_BYTES)
        started_at = time.monotonic()
        try:
            async with asyncio.timeout(EVENT_SECONDS - self._waited) as limit:
                return await content.read(_SMALL_BYTES)
        except TimeoutError:
            if limit.expired():
                raise Implausible(f"a watch event took more than {EVENT_SECONDS:g} s to arrive") from None
            raise
        finally:
            self._waited += time.monotonic() - started_at

    async def add(self, chunk: bytes) -> None:
        size = len(self.data) + len(chunk)
        if size > MOST_BYTES:
            raise TooLarge(f"it is larger than {MOST_BYTES // MIB} MiB")
        if size > _SMALL_BYTES and self._bodies.buffered > SHARED_BYTES and not self._has_overdraft:
            self._has_overdraft = await self._bodies.overdraft.acquire()
        self.data += chunk
        self._bodies.buffered += len(chunk)

    def take(self) -> bytes:
        data = bytes(self.data)
        self.close()
        return data

    def close(self) -> None:
        self._bodies.buffered -= len(self.data)
        self.data = bytearray()
        self._waited = 0.0
        if self._has_overdraft:
            self._has_overdraft = False
            self._bodies.overdraft.release()
