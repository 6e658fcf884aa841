"""The search attributes by which people list and filter the workflows of orders.

They must be registered before the first start. Worker and watcher check that and print the command.
"""

import json

from temporalio.common import SearchAttributeKey

KIND = SearchAttributeKey.for_keyword("OrderKind")
NAMESPACE = SearchAttributeKey.for_keyword("OrderNamespace")
CLUSTER = SearchAttributeKey.for_keyword("OrderCluster")
PLANE = SearchAttributeKey.for_keyword("ControlPlane")
READY = SearchAttributeKey.for_keyword("OrderReady")
REASON = SearchAttributeKey.for_keyword("OrderReason")

ALL = (KIND, NAMESPACE, CLUSTER, PLANE, READY, REASON)

MANAGEMENT = "management"
"""`OrderCluster` of an order on the management cluster: an empty keyword cannot be searched for."""


def open_query(kind: str = "") -> str:
    """Returns Temporal's list filter for the open runs of one kind of order, or of all kinds."""
    comparison = f'= "{kind}"' if kind else "IS NOT NULL"
    return f'{KIND.name} {comparison} AND ExecutionStatus = "Running"'


def stranded_query(task_queue: str) -> str:
    """Returns the list filter for the orders' runs that are open on another task queue than this one."""
    return f"{open_query()} AND TaskQueue != {json.dumps(task_queue, ensure_ascii=False)}"
