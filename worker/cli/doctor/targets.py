"""Checks each target cluster's registration, reachability, kinds and rights.

The checks log in with the registration's kubeconfig, so they review the caller's own rights.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress

from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import BadKubeconfig, Clusters, Unregistered
from worker.cli import orders
from worker.cli.doctor import management, rights, versions
from worker.cli.doctor.check import Check, asked, fail, ok
from worker.cli.doctor.planes import planes_of
from worker.cli.orders import Listed, Order
from workflows.api.controlplane import ControlPlane
from workflows.declaration.kind import Registry

AREA = "targets"
_WIDEN = "add it to the list under the key namespaces of the Secret {}: changes of Databases there are not watched"


async def checks(clusters: Clusters, registry: Registry) -> list[Check]:
    names = await clusters.registered()
    if not names:
        return [ok(AREA, "no target cluster is registered")]
    planes: list[ControlPlane] = []
    with suppress(ClusterError):  # reported by the checks of planes
        planes = await planes_of(clusters)
    found = await asyncio.gather(*(asked(AREA, _one(clusters, registry, name, planes), name) for name in names))
    return [check for one in found for check in one]


def served_once(found: Listed, names: Sequence[str]) -> tuple[Listed, list[Check]]:
    """Removes duplicate orders of clusters that are registered twice, and reports those clusters.

    names  the registered clusters, oldest first; an order is served under the oldest name
    """
    ages = {name: age for age, name in enumerate(names)}
    served: dict[str, Order] = {}
    for each in sorted(found.orders, key=lambda order: ages.get(order.cluster, -1)):
        served.setdefault(each.uid, each)
    twice = [each for each in found.orders if each is not served[each.uid]]
    checks = [
        fail(
            AREA,
            f"{name} and {older} are the same cluster; its orders are served as those of {older}",
            f"delete the Secret that registers {name}",
        )
        for name, older in dict.fromkeys((each.cluster, served[each.uid].cluster) for each in twice)
    ]
    orders = tuple(each for each in found.orders if each is served[each.uid])
    return found.model_copy(update={"orders": orders}), checks


async def _one(clusters: Clusters, registry: Registry, name: str, planes: list[ControlPlane]) -> list[Check]:
    try:
        cluster = await clusters.get(name)
        served = await orders.served_in(clusters, name)
        who = await rights.who(cluster)
    except (Unregistered, BadKubeconfig) as error:
        return [fail(AREA, f"{name} cannot be used: {error}", "correct the Secret that registers it")]
    except ClusterError as error:
        if error.status == 401:
            return [fail(AREA, f"{name} rejects its registration's login (401)", "put a valid token into the Secret")]
        remedy = f"see that its API server is reachable from here; or deregister it: delete the Secret {name}"
        return [fail(AREA, f"{name} does not answer: {error}", remedy)]
    found = [ok(AREA, f"{name} answers, to {who}"), *await versions.of_kubernetes(cluster)]
    found += await management.served(AREA, cluster, registry.definitions(on_target=True), served[0] or "default")
    keystones = {plane.keystone_namespace: plane.key for plane in planes if plane.keystone_cluster == name}
    found += [
        fail(AREA, f"{name} is not registered for {namespace}, where {plane} has its Keystone", _WIDEN.format(name))
        for namespace, plane in keystones.items()
        if None not in served and namespace not in served
    ]
    return [*found, *await rights.on_target(AREA, cluster, served, list(keystones))]
