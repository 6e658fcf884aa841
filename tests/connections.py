"""Connections to the API servers that all tests of a process share.

A TLS handshake costs as much as several requests, and a step opens a connection for each of its parallel reads. Each
test still gets its own `Cluster`, so watches and remembered failures do not carry over.
"""

from __future__ import annotations

from pathlib import Path

from activities.cluster import Cluster
from activities.clusters import connect_management

_open: dict[Path, Cluster] = {}


class _Borrowed(Cluster):
    async def close(self) -> None:
        await self.watches.close()


async def borrow(kubeconfig: Path, name: str = "") -> Cluster:
    """A client whose connections stay open when it is closed."""
    if kubeconfig not in _open:
        _open[kubeconfig] = await connect_management(kubeconfig)
        if tls := _open[kubeconfig]._api.tls:
            tls.set_ecdh_curve("prime256v1")  # each watch needs a handshake, and larger curves cost several times more
    return _Borrowed(name, _open[kubeconfig]._api)


async def close() -> None:
    while _open:
        await _open.popitem()[1].close()
