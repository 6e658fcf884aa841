"""The only two values that go into SQL as text. The worker's SQL runs as root, so neither type can hold a quote."""

from __future__ import annotations

import re
from typing import ClassVar, Self

_SYSTEM_SCHEMAS = frozenset({"mysql", "information_schema", "performance_schema", "sys"})


class _Validated(str):
    """A string that has passed its class's check. The constructor raises ValueError for any other."""

    __slots__ = ()
    pattern: ClassVar[re.Pattern[str]]

    def __new__(cls, text: str) -> Self:
        if not cls.accepts(text):
            raise ValueError(f"{text[:80]!r} is not a valid {cls.__name__}")
        return super().__new__(cls, text)

    @classmethod
    def accepts(cls, text: str) -> bool:
        return cls.pattern.fullmatch(text) is not None

    @classmethod
    def parse(cls, text: str | None) -> Self | None:
        """Returns None if the text is missing or invalid."""
        return cls(text) if text and cls.accepts(text) else None


class SchemaName(_Validated):
    """The name of a schema that an order can have."""

    __slots__ = ()
    pattern = re.compile("[A-Za-z0-9_]{1,64}")

    @classmethod
    def accepts(cls, text: str) -> bool:
        return super().accepts(text) and not is_system_schema(text)


class SchemaKey(_Validated):
    """The comment that marks a schema as belonging to a claim. It is also the value of a label."""

    __slots__ = ()
    pattern = re.compile("[A-Za-z0-9._-]{1,63}")


def is_system_schema(name: str) -> bool:
    """True for the server's own schemas. Case is ignored, because MariaDB folds names on some systems."""
    return name.lower() in _SYSTEM_SCHEMAS
