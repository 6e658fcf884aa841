"""Builds the inputs for decisions on users, role assignments and application credentials."""

from datetime import timedelta
from typing import Any

from activities.api.children import ChildManifests
from activities.api.order import OrderRef
from activities.api.payloads import ObservedOrder, StepInput
from activities.keystone.membership import Membership
from activities.kinds.keystoneproject.spec import KeystoneProjectStatus
from activities.kinds.keystoneuser.spec import KeystoneUserStatus
from tests.support.registry import REGISTRY
from tests.support.tenants import PROJECT, USER
from tests.support.things import plane

HOUR = timedelta(hours=1)
MINIMAL = {"controlPlaneRef": {"name": "cp"}, "userRef": {"name": "shop"}, "projectRef": {"name": "shop"}}


def inputs(kind: str, cluster: str = "", **spec: Any) -> StepInput:
    ref = OrderRef(kind=kind, cluster=cluster, namespace="team-a", name="shop")
    return StepInput(ref=ref, order=ObservedOrder(uid="uid-1", spec=MINIMAL | spec), plane=plane())


def children(kind: str, cluster: str = "") -> ChildManifests:
    return ChildManifests(REGISTRY[kind].marks(inputs(kind, cluster).ref, "uid-1"), plane())


def membership(cluster: str = "") -> Membership:
    return Membership(
        "ann", KeystoneUserStatus(), children(USER, cluster), KeystoneProjectStatus(), children(PROJECT, cluster)
    )
