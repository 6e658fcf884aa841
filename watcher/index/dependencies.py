"""Tracks the objects that ControlPlanes depend on, so that a change to one can be mapped to orders.

There are two levels. A ControlPlane refers to a secret store, to Secrets, and to *servers* such as a MariaDB or a
RabbitmqCluster. A server can refer to further Secrets, such as its TLS certificate.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from itertools import chain

from workflows.api.kinds import Kind

Plane = tuple[str, str]
"""Namespace and name of a ControlPlane, which is always on the management cluster."""

Place = tuple[str, str]
"""A cluster's name and a namespace there."""


Dependency = tuple[Kind, str, str, str]
"""Kind, cluster, namespace and name of an object that a ControlPlane or a server refers to."""


class Dependencies:
    """Stores what each ControlPlane and server refers to, and where each ControlPlane runs its Keystone."""

    def __init__(self) -> None:
        self.changed = asyncio.Event()
        """Is set when the result of `all` may have changed."""
        self._keystones: dict[Plane, Place] = {}
        self._of_plane: dict[Plane, frozenset[Dependency]] = {}
        self._of_server: dict[Dependency, frozenset[Dependency]] = {}

    def __contains__(self, dependency: Dependency) -> bool:
        return any(dependency in group for group in chain(self._of_plane.values(), self._of_server.values()))

    def all(self) -> frozenset[Dependency]:
        return frozenset[Dependency]().union(*self._of_plane.values(), *self._of_server.values())

    def of_plane(self, plane: Plane, *, skip: Collection[Kind]) -> Iterator[Dependency]:
        """Yields a ControlPlane's dependencies on both levels, without servers of the kinds `skip` or their Secrets."""
        for dependency in self._of_plane.get(plane, ()):
            kind, _, _, _ = dependency
            if kind not in skip:
                yield dependency
                yield from self._of_server.get(dependency, ())

    def planes_that_use(self, dependency: Dependency) -> list[Plane]:
        """Returns the ControlPlanes that refer to the object directly."""
        return [plane for plane, dependencies in self._of_plane.items() if dependency in dependencies]

    def servers_that_use(self, secret: Dependency) -> list[Dependency]:
        return [server for server, secrets in self._of_server.items() if secret in secrets]

    def planes_with_keystone_on(self, cluster: str) -> list[Plane]:
        return [plane for plane, (where, _) in self._keystones.items() if where == cluster]

    def keystone_cluster(self, plane: Plane) -> str:
        """Returns the cluster of a ControlPlane's Keystone. It is empty for the management cluster, or if unknown."""
        cluster, _ = self._keystones.get(plane, ("", ""))
        return cluster

    def has_keystone(self, cluster: str, namespace: str) -> bool:
        """True if some ControlPlane has its Keystone in this namespace.

        The MariaDB for that ControlPlane's orders is there too.
        """
        return (cluster, namespace) in self._keystones.values()

    def record_keystone(self, plane: Plane, keystone: Place | None) -> None:
        """Records cluster and namespace of a ControlPlane's Keystone. None removes the record."""
        self._keystones.pop(plane, None)
        if keystone is not None:
            self._keystones[plane] = keystone

    def record_plane(self, plane: Plane, references: frozenset[Dependency]) -> None:
        """Records the objects that a ControlPlane names."""
        self._of_plane[plane] = references
        if not references:
            del self._of_plane[plane]
        self.changed.set()

    def record_server(self, server: Dependency, secrets: frozenset[Dependency]) -> None:
        """Records the Secrets that the spec of a server, such as a MariaDB, names."""
        if secrets == self._of_server.get(server, frozenset()):
            return
        self._of_server[server] = secrets
        if not secrets:
            del self._of_server[server]
        self.changed.set()
