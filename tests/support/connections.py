"""Connections to the API servers that all tests of a process share.

A TLS handshake costs as much as several requests, and a step opens a connection for each of its parallel reads. Each
test still gets its own `Cluster`, so watches and remembered failures do not carry over.
"""

from dataclasses import fields
from pathlib import Path
from typing import override

from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import connect_management
from activities.clients.kube.transport import Transport

_open: dict[Path, Transport] = {}


class _Shared(Transport):
    @override
    async def close(self) -> None:
        """Stays open for the next test."""


async def borrow(kubeconfig: Path, name: str = "") -> Cluster:
    """A client whose connections stay open when it, or a wrapper of it, is closed."""
    if kubeconfig not in _open:
        login = (await connect_management(kubeconfig)).connection.transport
        if login.tls:  # each watch needs a handshake, and larger curves cost several times more
            login.tls.set_ecdh_curve("prime256v1")
        _open[kubeconfig] = _Shared(**{each.name: getattr(login, each.name) for each in fields(login) if each.init})
    return Cluster(name, _open[kubeconfig])


async def close() -> None:
    while _open:
        await Transport.close(_open.popitem()[1])
