"""Finds the orders of a `Selection`, for `list` and `wait`."""

from dataclasses import dataclass

from activities.api.kubernetes.kinds import CONTROL_PLANE, Kind
from activities.api.orders import gates
from worker.cli.arguments import MANAGEMENT, Selection
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, CommandLineSettings
from worker.cli.cluster.orders import TARGETS, FailedList, Order, OrderList, OrderSource
from worker.cli.output.errors import print_stderr
from worker.cli.output.suggestions import cli, cluster_options


@dataclass(frozen=True)
class Filter:
    """The part of a selection that the API server does not apply."""

    selection: Selection
    not_ready: bool = False
    reason: str = ""

    def matches(self, order: Order) -> bool:
        if order.foreign and not self.selection.kinds:
            # Hide another operator's ControlPlane unless the user names the kind.
            return False
        if self.selection.names and (order.kind, order.name) not in self.selection.names:
            return False
        if self.selection.plane and not _is_of_plane(order, self.selection.plane):
            return False
        if self.not_ready and order.ready:
            return False
        return not self.reason or self.reason.lower() in map(str.lower, (order.reason, *order.reasons))


def _is_of_plane(order: Order, plane: str) -> bool:
    """True if the order names this plane, or is that plane. `plane` is NAMESPACE/NAME, or a name in any namespace."""
    key = order.ref.key if order.kind == CONTROL_PLANE.kind else order.control_plane
    return plane in (key, key.partition("/")[2])


async def list_selected(clients: CliClients, selection: Selection) -> OrderList:
    """Lists the selected kinds, clusters, namespace and labels. The caller applies a `Filter` for the rest."""
    order_list = await orders.list_orders(await clients.clusters(), *_scope(clients, selection))
    if selection.kinds:
        return order_list
    unread = tuple(failure for failure in order_list.unread if not _is_expected(clients, failure))
    return order_list.model_copy(update={"unread": unread})


async def sources(clients: CliClients, selection: Selection) -> tuple[list[OrderSource], list[FailedList]]:
    return await orders.sources(await clients.clusters(), *_scope(clients, selection))


def report_unread(order_list: OrderList, selection: Selection, cli_settings: CommandLineSettings) -> None:
    """Prints a line for each failure, and one line each for the missing CRDs and for what the user may not list."""
    hidden = []
    undefined = []
    for failure in order_list.unread:
        if failure.forbidden:
            hidden.append("target clusters" if failure.what == TARGETS else failure.what)
        elif failure.unserved and failure.cluster == MANAGEMENT:
            undefined.append(failure.what)
        else:
            print_stderr(failure.error_line)
    if undefined and order_list.answered:
        # Some CRDs exist, so the operator is installed. Do not suggest `install`, which would replace its role bindings
        # if it runs in another namespace.
        print_stderr(f"error: the CRDs for {', '.join(undefined)} are not installed. `{cli()} doctor` shows the fix")
    elif undefined:
        serve = cli_settings.serve_planes or "NAMESPACE"
        command = gates.install_command(serve, cli_settings.operator_namespace, cluster_options())
        print_stderr(f"error: the order CRDs are not installed. Install the Helm chart, or run: {command}")
    if not hidden:
        return
    if not order_list.answered and selection.namespace:
        print_stderr(
            f"error: you do not have permission to list these orders{selection.in_namespace}. Check the namespace name,"
            " or ask for access"
        )
    elif not order_list.answered:
        print_stderr(
            "error: you do not have permission to list these orders. Use -n NAMESPACE with a namespace that you have"
            " access to"
        )
    elif hidden != ["target clusters"]:
        # Print nothing if only target clusters are hidden, because tenants never have access to their registrations.
        print_stderr(f"not shown, because you have no access: {', '.join(hidden)}")


def _is_expected(clients: CliClients, failed_list: FailedList) -> bool:
    """True if this failure is normal for a tenant, so that it is reported only if the user asked for that kind.

    A tenant may not list ControlPlanes, and a target cluster lacks the CRDs of some kinds.
    """
    if failed_list.forbidden:
        return failed_list.what == CONTROL_PLANE.plural
    # The kubeconfig may point to a target cluster, where the management-only CRDs are expected to be missing.
    only_on_management = [kind.plural for kind in clients.kinds.values() if not kind.on_targets]
    return failed_list.unserved and failed_list.what in only_on_management


def _scope(clients: CliClients, selection: Selection) -> tuple[list[Kind], str | None, str, str]:
    kinds = [kind for name, kind in clients.kinds.items() if not selection.kinds or name in selection.kinds]
    return kinds, selection.namespace or None, selection.cluster, selection.labels
