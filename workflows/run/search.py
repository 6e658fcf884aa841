"""The search attributes by which people list and filter the workflows of orders.

They must be registered before the first start. Worker and watcher check that and print the command.
"""

from __future__ import annotations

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
