"""Builds the inputs for decisions on users, role assignments and application credentials."""

from datetime import timedelta
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.orders.identity import OrderRef
from activities.api.specs.keystoneproject import KeystoneProjectStatus
from activities.api.specs.keystoneuser import KeystoneUserStatus
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.keystone.membership import Membership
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
