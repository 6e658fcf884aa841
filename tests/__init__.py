"""The tests: they mirror the tree; `tests/workflows` is pure, `tests/e2e` runs the whole real stack."""

import gc

# Imports and tests allocate many objects and few cycles. This module runs before all of them.
gc.set_threshold(50_000)
