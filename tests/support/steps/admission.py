"""Registrations and revoke requests that admission reads."""

from base64 import b64encode
from typing import Any, Self, override
from unittest.mock import AsyncMock

from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Body
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import Clusters, Registration, Target, UnregisteredCluster
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.hooks import Validated
from tests.support.things import NOW, order

NEW, OLD = order(cluster="new"), order(cluster="old")


class Registered(Clusters):
    """Target clusters by their names, oldest first. Two names of one fake have the same server.

    keys         further keys of each registration Secret, such as `{"new": {"previousNames": "old"}}`
    other_route  names whose kubeconfig has an address of its own, such as that of a load balancer
    """

    def __init__(self, **targets: FakeApiServer) -> None:
        super().__init__(FakeApiServer(), "clusters")
        self.targets = targets
        self.keys: dict[str, dict[str, str]] = {}
        self.other_route: set[str] = set()
        for server in targets.values():
            vars(server).setdefault("authenticated_server", AsyncMock(return_value=str(id(server))))

    def renamed(self, name: str, previous_names: str) -> Self:
        """Sets `previousNames` in a registration."""
        self.keys.setdefault(name, {})["previousNames"] = previous_names
        return self

    @override
    async def get(self, name: str) -> Cluster:
        if not name:
            return self.management
        if name not in self.targets:
            raise UnregisteredCluster(name)
        server = self.targets[name]
        if "client" not in vars(server):
            server.client = Validated(server)
        return server.client

    @override
    async def registrations(self) -> list[Registration]:
        return [Registration(str(age), name, str(self.keys.get(name))) for age, name in enumerate(self.targets)]

    @override
    async def registration(self, name: str) -> Body:
        data = {key: b64encode(value.encode()).decode() for key, value in self.keys.get(name, {}).items()}
        return {"metadata": {"name": name}, "data": data}

    @override
    async def target(self, name: str) -> Target:
        server = name if name in self.other_route else str(id(self.targets[name]))
        return (await super().target(name))._replace(server=server)


def revoke_request(cluster: str = "", **more: Any) -> RevokeRequest:
    return RevokeRequest(
        plane_namespace="openstack", namespace="team-a", cluster=cluster, since=NOW, requested=NOW, **more
    )
