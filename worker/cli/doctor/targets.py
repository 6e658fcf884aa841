"""Checks each target cluster's registration, reachability, kinds and rights.

The checks log in with the registration's kubeconfig, so they review the caller's own rights. The operator's pods may
have other network access than the caller, so the watcher lists the clusters that it cannot watch on its Lease.
"""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from itertools import combinations

from activities.api.orders.declaration import DeclaredKinds
from activities.api.planes.controlplane import ControlPlane
from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.engine.cluster_names import ClusterNames
from worker.cli.cluster import orders
from worker.cli.cluster.orders import Order, OrderList
from worker.cli.cluster.reads import in_batches, list_control_planes
from worker.cli.doctor import permissions, versions
from worker.cli.doctor.check import Check, catch_check_errors, fail, ok, warn
from worker.cli.doctor.installation import check_crds
from worker.runtime.installation import Installation

AREA = "targets"
_WIDEN = "add the namespace to the `namespaces` key of Secret {}. Until then, its Database objects are not watched"
_NETWORK_POLICY = (
    "The chart's NetworkPolicy blocks the operator's pods unless networkPolicy.apiServerPorts lists that server's port"
)


async def checks(clusters: Clusters, registry: DeclaredKinds, installation: Installation | None) -> list[Check]:
    names = await clusters.registered()
    if not names:
        return [ok(AREA, "no target cluster is registered")]
    planes: list[ControlPlane] = []
    # Ignore errors here, because the ControlPlane checks report them.
    with suppress(ClusterError):
        planes = await list_control_planes(clusters)
    silent_clusters = installation.silent_clusters.split(",") if installation else []
    results = await asyncio.gather(
        *(
            catch_check_errors(AREA, _check_cluster(clusters, registry, name, planes, silent_clusters), name)
            for name in names
        )
    )
    previous_names = await catch_check_errors(AREA, _check_previous_names(clusters, names))
    return [*(check for result in results for check in result), *previous_names]


async def deduplicate_orders(
    clusters: Clusters, registry: DeclaredKinds, order_list: OrderList
) -> tuple[OrderList, list[Check]]:
    """Removes duplicate orders of clusters that are registered twice, and reports those clusters.

    Without evidence, orders with the same UID all stay in the list, because one may be another tenant's copy.
    """
    cluster_names = ClusterNames(clusters, registry)
    by_uid = defaultdict[tuple[str, str, str], list[Order]](list)
    for order in order_list.orders:
        if order.ref.cluster:
            by_uid[order.kind, order.ref.key, order.uid].append(order)
    copies = set()
    checks: dict[frozenset[str], Check] = {}
    for same_uid in (listed for listed in by_uid.values() if len(listed) > 1):
        served = []
        for order in same_uid:
            older = (await cluster_names.names(order.ref, order.uid))[0]
            if older == order.cluster:
                served.append(order)
            else:
                copies.add(order.ref)
                # `_check_previous_names` reports a rename that is in progress.
                if not (await clusters.target(older)).is_declared_same(await clusters.target(order.cluster)):
                    checks[frozenset({older, order.cluster})] = _report_registered_twice(order.cluster, older)
        for one, other in combinations(served, 2):
            checks.setdefault(frozenset({one.cluster, other.cluster}), _report_same_uid(one, other))
    originals = tuple(order for order in order_list.orders if order.ref not in copies)
    return order_list.model_copy(update={"orders": originals}), list(checks.values())


def _report_registered_twice(name: str, older: str) -> Check:
    text = f"{name} and {older} are the same cluster; its orders are reconciled under the name {older}"
    remedy = (
        "keep the name that the namespace assignments use, check that its registration covers all namespaces, add the"
        " other name to its key previousNames, and then delete the Secret that registers the other name"
    )
    return fail(AREA, text, remedy)


def _report_same_uid(one: Order, other: Order) -> Check:
    first, second = sorted((one.cluster, other.cluster))
    text = (
        f"{first} and {second} seem to be the same cluster, because both have {one.kind} {one.ref.key} with the same"
        " UID, but their registrations do not prove it"
    )
    remedy = (
        "check in your own records whether they are one cluster. If so, add one name to the key previousNames of the"
        " Secret that you keep, and then delete the other Secret. If not, leave both Secrets unchanged, because"
        " previousNames would give one cluster the other's data, and ask the clusters' administrators about the copy"
    )
    return fail(AREA, text, remedy)


async def _check_previous_names(clusters: Clusters, names: Sequence[str]) -> list[Check]:
    """Reports each previous name that is still registered, or that different clusters list."""
    targets = []
    for name in names:
        with suppress(UnregisteredCluster):
            targets.append(await clusters.target(name))
    checks = []
    for target in targets:
        for previous in sorted(target.previous_names.intersection(names)):
            text = f"{previous} is still registered, although {target.name} lists it under previousNames"
            remedy = (
                f"if they are the same cluster, finish the rename by deleting the Secret that registers {previous}."
                f" If not, first remove {previous} from previousNames, because each can get the other's resources"
            )
            checks.append(warn(AREA, text, remedy))
    for one, other in combinations(targets, 2):
        overlap = one.namespaces is None or any(map(other.covers, one.namespaces))
        if not overlap or one.is_declared_same(other) or one.has_same_server(other):
            continue
        for previous in sorted(one.previous_names & other.previous_names):
            text = f"{one.name} and {other.name} both list {previous} under previousNames, so neither inherits from it"
            remedy = f"remove {previous} from the registration Secret of the cluster that never had this name"
            checks.append(fail(AREA, text, remedy))
    return checks


async def _check_cluster(
    clusters: Clusters, registry: DeclaredKinds, name: str, planes: list[ControlPlane], silent_clusters: Sequence[str]
) -> list[Check]:
    try:
        cluster = await clusters.get(name)
        served = await orders.registered_namespaces(clusters, name)
        caller = await cluster.user_name()
    except (UnregisteredCluster, BadKubeconfig) as error:
        return [fail(AREA, f"{name} cannot be used: {error}", "correct the Secret that registers the cluster")]
    except ClusterError as error:
        if error.status == 401:
            return [
                fail(
                    AREA,
                    f"{name} rejected the credentials in its registration Secret (401)",
                    "put a valid token into the cluster's registration Secret",
                )
            ]
        remedy = (
            f"check that its API server is reachable from here. {_NETWORK_POLICY}. If the cluster is permanently gone,"
            ' see "Retire a cluster" in docs/how-to/target-clusters.md'
        )
        return [fail(AREA, f"{name} is unreachable: {error}", remedy)]
    checks = [ok(AREA, f"connected to {name} as {caller}"), *await versions.check_kubernetes(cluster)]
    if name in silent_clusters:
        text = f"{name} responds to this command, but the operator cannot watch it, so its orders are not reconciled"
        remedy = f"check that the operator can reach its API server. {_NETWORK_POLICY}. The watcher's log has the error"
        checks.append(fail(AREA, text, remedy))
    gone = await _missing_namespaces(cluster, served)
    checks += [_report_missing_namespaces(name, namespace) for namespace in gone]
    live = [namespace for namespace in served if namespace not in gone]
    if live:
        checks += await check_crds(AREA, cluster, registry.definitions(on_target=True), live[0] or "default")
    keystones = {plane.keystone_namespace: plane.key for plane in planes if plane.keystone_cluster == name}
    checks += [
        fail(
            AREA,
            f"{name} is not registered for namespace {namespace}, which contains the Keystone of ControlPlane {plane}",
            _WIDEN.format(name),
        )
        for namespace, plane in keystones.items()
        if None not in served and namespace not in served
    ]
    if live or keystones:
        checks += await permissions.on_target(AREA, cluster, live, list(keystones))
    return checks


async def _missing_namespaces(cluster: Cluster, served_namespaces: Sequence[str | None]) -> list[str]:
    """Returns the registered namespaces that do not exist."""
    names = [name for name in served_namespaces if name]
    answers = await in_batches(namespaces.is_gone(cluster, name) for name in names)
    return [name for name, is_gone in zip(names, answers, strict=True) if is_gone]


def _report_missing_namespaces(cluster: str, namespace: str) -> Check:
    remedy = (
        f"remove {namespace} from the registration Secret {cluster}. Then remove it from the values of the chart"
        " target-cluster-access, because the next `helm upgrade` fails otherwise. See"
        ' "Remove a namespace" in docs/how-to/target-clusters.md'
    )
    return warn(AREA, f"{cluster} is registered for namespace {namespace}, which does not exist", remedy)
