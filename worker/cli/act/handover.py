"""`c5c3-orders hand-over`: gives a namespace what earlier namespaces of its name have left.

It writes the namespace's current UID into their records, and then requests a reconciliation of the waiting orders. The
cluster's response supplies only that UID. The management cluster's Leases decide which records get it.
"""

from collections import defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime

from activities.api.kubernetes.meta import Model
from activities.api.orders import origin
from activities.api.orders.identity import OrderRef
from activities.api.orders.origin import NamespaceIdentity
from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import UnregisteredCluster
from activities.engine.cluster_names import ClusterNames
from worker.cli.act.annotations import ATTEMPTS, SelectedOrder
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.reads import Record, in_batches, plane_namespaces, read_records
from worker.cli.output import show
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.names import qualified_namespace
from worker.cli.output.suggestions import cli


class HandOverResult(Model):
    """The result of `hand-over`.

    orders  the workflow IDs of the order names whose resources were handed over
    unread  the namespaces that have left something, but do not exist or cannot be read
    """

    dry_run: bool
    orders: list[str]
    unread: list[str]


async def run(
    clients: CliClients, *, namespace: str, cluster: str, plane: str | None, dry_run: bool, output: str
) -> int:
    """An empty `namespace` selects all namespaces of the cluster."""
    clusters = await clients.clusters()
    try:
        home = await clusters.get(cluster)
    except UnregisteredCluster as error:
        raise CommandError(str(await orders.with_known_clusters(clusters, error))) from None
    result = HandOverResult(dry_run=dry_run, orders=[], unread=[])
    by_namespace = await _records_of_cluster(clients, namespace, cluster, plane or "")
    # Read a named namespace even if it has no records, so that a mistyped name is an error.
    for name in [namespace] if namespace else sorted(by_namespace):
        identity = await namespaces.identify(home, name)
        if not identity.uid:
            result.unread.append(qualified_namespace(name, cluster))
            continue
        records = [record for record in by_namespace[name] if _needs_hand_over(record, identity)]
        refs = dict.fromkeys(record.order.model_copy(update={"cluster": cluster}) for record in records)
        if not dry_run:
            annotations = origin.replacement(identity.uid, datetime.now(UTC))
            await in_batches(record.annotate(clusters.management, annotations) for record in records)
            await in_batches(_request_reconciliation(clients, home, ref) for ref in refs)
        result.orders.extend(sorted(ref.workflow_id for ref in refs))

    if namespace and result.unread:
        raise CommandError(
            f"nothing was handed over: namespace {namespace} does not exist on cluster {cluster or MANAGEMENT}, or"
            " cannot be read"
        )
    if output in show.DATA:
        show.print_data(result, output)
    else:
        _print_text(result)
    return 0


async def _records_of_cluster(clients: CliClients, namespace: str, cluster: str, plane: str) -> dict[str, list[Record]]:
    """Returns the records under any name of the cluster, by namespace."""
    clusters = await clients.clusters()
    selected = await plane_namespaces(clusters.management, plane)
    if not selected:
        raise CommandError(f"there is no ControlPlane {plane}".rstrip())
    cluster_names = ClusterNames(clusters, clients.registry)
    by_namespace: dict[str, list[Record]] = defaultdict(list)
    for plane_namespace in selected:
        for record in await read_records(clusters.management, clients.registry, plane_namespace):
            order = record.order
            if namespace not in ("", order.namespace):
                continue
            is_renamed = bool(cluster and order.cluster) and order.cluster != cluster
            if is_renamed:
                names = await cluster_names.of_order(order.model_copy(update={"cluster": cluster}), "")
                is_renamed = order.cluster in names.own
            if order.cluster == cluster or is_renamed:
                by_namespace[order.namespace].append(record)
    return by_namespace


def _needs_hand_over(record: Record, namespace: NamespaceIdentity) -> bool:
    # The Lease that a rejected order has created is newer than its namespace, although the resources are not.
    return bool(record.origin.rejected_uid) or not record.origin.is_from(namespace)


async def _request_reconciliation(clients: CliClients, home: Cluster, ref: OrderRef) -> None:
    try:
        raw = await home.get(clients.registry[ref.kind].resource, ref.namespace, ref.name)
        if raw is None:
            return
        order = SelectedOrder(clients, home, ref, raw)
        for _ in range(ATTEMPTS):
            if order.gone or await order.request({}):
                return
    except ClusterError as error:
        print_stderr(f"warning: {ref.workflow_id} continues only within ten minutes: {describe_error(error)}")


def _print_text(result: HandOverResult) -> None:
    if result.orders:
        verb = "Would hand over" if result.dry_run else "Handed over"
        _print_list(f"{verb} the resources of these orders:", result.orders)
        if not result.dry_run:
            show.console().print(
                "Credentials that the earlier namespace received can still work. To revoke them, run"
                f" `{cli()} rotate --now` for each order that has a Secret, once it is Ready."
            )
    else:
        show.console().print("There is nothing to hand over.")
    if result.unread:
        _print_list("Skipped these namespaces, because they do not exist or cannot be read:", result.unread)


def _print_list(title: str, lines: Sequence[str]) -> None:
    console = show.console()
    console.print(title)
    for line in lines:
        console.print(" ", show.styled(line))
