"""The tests. They are in folders by what they need. docs/testing.md explains when to run which."""

import gc
import os
from pathlib import Path

ROOT = Path(__file__).parents[1]

# An older server cannot skip time. All tests and measurements use one version.
os.environ.setdefault("C5C3_STACK_TEMPORAL_SINCE", "1.32")

# Imports and tests allocate many objects and few cycles. This module runs before all of them.
gc.set_threshold(50_000)
