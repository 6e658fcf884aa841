"""Decides whether a request goes through Temporal. Only then is `updates` imported, which loads the Temporal SDK."""

from activities.clients.kube.clusters import BadKubeconfig
from worker.cli.act.annotations import SelectedOrder
from worker.cli.cluster.clients import CliClients, is_forbidden


async def can_replace(clients: CliClients, error: Exception) -> bool:
    """True if a request that failed with `error` can be sent through Temporal instead of as an annotation.

    That is so if the user has no kubeconfig or may not write the order, and has named a Temporal that answers.
    """
    lacks_access = isinstance(error, BadKubeconfig) or is_forbidden(error)
    return lacks_access and await clients.reaches_temporal()


async def is_needed(clients: CliClients, selected_order: SelectedOrder) -> bool:
    """True if the request must go through Temporal, because the order's CRD is too old for requests by annotation.

    It is False unless the user has named a Temporal that answers.
    """
    return clients.names_temporal and await selected_order.cannot_answer() and await clients.reaches_temporal()
