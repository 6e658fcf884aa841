"""The tests. A folder's name says what its tests need; CONTRIBUTING.md says when to run which."""

import gc
from pathlib import Path

ROOT = Path(__file__).parents[1]

# Imports and tests allocate many objects and few cycles. This module runs before all of them.
gc.set_threshold(50_000)
