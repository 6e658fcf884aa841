"""A fake cert-manager for the client certificate with which the product logs in to OpenBao."""

from activities.api.kubernetes.kinds import CERTIFICATE, SECRET
from activities.clients.kube.cluster import Cluster


async def issue(cluster: Cluster, namespace: str, name: str, keys: tuple[str, ...]) -> None:
    """Creates the Secret of a Certificate that has none."""
    if await cluster.get(CERTIFICATE, namespace, name) and not await cluster.get(SECRET, namespace, name):
        meta = {"name": name, "namespace": namespace, "annotations": {"cert-manager.io/certificate-name": name}}
        await cluster.create(SECRET, {"metadata": meta, "data": dict.fromkeys(keys, "cGVt")})
