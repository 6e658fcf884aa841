"""Registrations and lockouts that admission reads."""

from __future__ import annotations

from typing import Any

from typing_extensions import override

from activities.clients.kube.clusters import Clusters, Registration
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.things import NOW, order
from workflows.api.lockout import Lockout
from workflows.reconcile.observed import Body

NEW, OLD = order(cluster="new"), order(cluster="old")


class Registered(Clusters):
    """Target clusters by their names, oldest first."""

    def __init__(self, **targets: FakeApiServer) -> None:
        super().__init__(FakeApiServer(), "clusters")
        self.targets = targets

    @override
    async def get(self, name: str) -> FakeApiServer:
        return self.targets[name] if name else self.management

    @override
    async def registrations(self) -> list[Registration]:
        return [Registration(str(age), name) for age, name in enumerate(self.targets)]

    @override
    async def registration(self, name: str) -> Body:
        return {"metadata": {"name": name}, "data": {}}


def lockout(cluster: str = "", **more: Any) -> Lockout:
    return Lockout(plane_namespace="openstack", namespace="team-a", cluster=cluster, since=NOW, requested=NOW, **more)
