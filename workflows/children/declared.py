"""Lets a kind declare its children: their resource, their controller and their place."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from enum import Enum

from workflows.api.kinds import SECRET, Kind
from workflows.children.controller import PLAIN, ControllerPolicy
from workflows.reconcile.order import OrderRef


class ChildLocation(Enum):
    """The namespace and cluster in which a child is created."""

    PLANE = "the plane's namespace on the management cluster"
    KEYSTONE = "Keystone's namespace on Keystone's cluster"
    ORDER = "the order's namespace on the order's cluster"


@dataclass(frozen=True)
class ChildDeclaration:
    """Declares that an order has children of one kind in one place. The order is reconciled when one changes.

    controller  decides when they may be deleted, and when their controller is woken
    name        returns the name of the only child. Without it, children are found by the order's labels
    optional    the kind's CRD may be missing, in which case the order has no such children
    """

    resource: Kind
    location: ChildLocation = ChildLocation.PLANE
    _: KW_ONLY
    controller: ControllerPolicy = PLAIN
    name: Callable[[OrderRef], str] | None = None
    optional: bool = False

    @property
    def is_secret_beside_order(self) -> bool:
        return self.resource == SECRET and self.location is ChildLocation.ORDER
