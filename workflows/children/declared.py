"""The declaration of an order's children: their kind, their controller and their place."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from enum import Enum

from workflows.api.kinds import Kind
from workflows.children.controller import PLAIN, Controller
from workflows.reconcile.order import OrderRef


class Beside(Enum):
    """Where a child lives."""

    PLANE = "the plane's namespace on the management cluster"
    KEYSTONE = "Keystone's namespace on Keystone's cluster"
    ORDER = "the order's namespace on the order's cluster"


@dataclass(frozen=True)
class Children:
    """An order's children of one kind in one place. A change to any of them requests a reconciliation.

    controller  the policy for deleting them
    name        of a single child that is found by name; otherwise children are found by the order's labels
    optional    the cluster need not serve the kind, and then has no such children
    """

    resource: Kind
    beside: Beside = Beside.PLANE
    _: KW_ONLY
    controller: Controller = PLAIN
    name: Callable[[OrderRef], str] | None = None
    optional: bool = False
