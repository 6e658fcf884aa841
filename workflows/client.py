"""What a program needs to call the workflows of orders: docs/how-to/temporal-client.md shows how.

This module and the classes in `workflows.<kind>.workflow` and `.teardown` are stable. Other modules are internal.
"""

from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import Verdict
from workflows.run import search
from workflows.run.state import Described, Rotated

__all__ = ["Described", "OrderRef", "Rotated", "Verdict", "search"]
