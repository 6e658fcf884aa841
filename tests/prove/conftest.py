"""The benchmarks' smaller stack with the product on it, which is stopped after each file that uses it.

C5C3_PROVE_ORDERS    how many orders at once (200); a rehearsal takes 20
C5C3_PROVE_SECONDS   how long "left alone" is (600)
C5C3_PROVE_KEEP      set: the instance stays up
"""

import asyncio
import os
import secrets
from collections.abc import Iterator

import pytest

from deploy.local import stack
from deploy.local.part import Stack
from tests.bench.__main__ import PARTS
from tests.support.stack.fixtures import instance

ORDERS = int(os.environ.get("C5C3_PROVE_ORDERS", "200"))
SECONDS = float(os.environ.get("C5C3_PROVE_SECONDS", "600"))
INSTANCE = f"{instance()}-own"


@pytest.fixture(scope="module")
def here() -> Iterator[Stack]:
    """The stack, up."""
    yield asyncio.run(stack.up(INSTANCE, PARTS))
    if not os.environ.get("C5C3_PROVE_KEEP"):
        asyncio.run(stack.down(INSTANCE))


@pytest.fixture
def batch() -> str:
    """A name that no run had before."""
    return f"p{secrets.token_hex(3)}"
