"""The identity of an order: kind, cluster, namespace and name, and the workflow id that people type.

It has no uid, so a recreated order continues under the same workflow id.
"""

from collections.abc import Mapping
from typing import Any

from ..kubernetes.kinds import CONTROL_PLANE
from ..kubernetes.meta import Model


class OrderRef(Model):
    """Identifies an order by kind, cluster, namespace and name.

    cluster  the registered target cluster's name, empty for the management cluster
    made_on  the name that the cluster had when the order's children were made; empty if it has the same now
    """

    kind: str
    cluster: str
    namespace: str
    name: str
    made_on: str = ""

    @property
    def labelled_cluster(self) -> str:
        """The cluster name in the labels of the order's children. It differs from `cluster` after a rename."""
        return self.made_on or self.cluster

    def under(self, cluster: str) -> OrderRef:
        """Returns the same order with `made_on` set, so that it finds the children labelled with this cluster name."""
        return self.model_copy(update={"made_on": "" if cluster == self.cluster else cluster})

    @property
    def workflow_id(self) -> str:
        """The id of the order's workflow, such as `KeystoneProject:team-a/reporting`, or `...@edge-1`."""
        return f"{self.kind}:{self.key}" + (f"@{self.cluster}" if self.cluster else "")

    @property
    def key(self) -> str:
        """The order as `namespace/name`."""
        return f"{self.namespace}/{self.name}"

    @property
    def location(self) -> str:
        """The order's cluster as messages name it, such as `target cluster "edge-1"`."""
        return f'target cluster "{self.cluster}"' if self.cluster else "the management cluster"

    @classmethod
    def parse(cls, workflow_id: str) -> OrderRef:
        """Parses a workflow id. Raises ValueError, whose message shows the expected form."""
        kind, _, rest = workflow_id.partition(":")
        key, _, cluster = rest.partition("@")
        namespace, _, name = key.partition("/")
        if not (kind and namespace and name):
            raise ValueError(f"{workflow_id!r} is not an order's workflow ID: expected KIND:NAMESPACE/NAME[@CLUSTER]")
        return cls(kind=kind, cluster=cluster, namespace=namespace, name=name)


def finalizer(kind: str) -> str:
    """Returns the name of our finalizer on orders of this kind."""
    return f"c5c3.io/{kind.lower()}-teardown"


def plane_of(order: Mapping[str, Any]) -> tuple[str, str]:
    """Returns namespace and name of the order's ControlPlane. For a ControlPlane, these are its own."""
    namespace = order["metadata"].get("namespace") or ""
    if order.get("kind") == CONTROL_PLANE.kind:
        return str(namespace), str(order["metadata"]["name"])
    ref = (order.get("spec") or {}).get("controlPlaneRef") or {}
    return str(ref.get("namespace") or namespace), str(ref.get("name") or "")


def holder_identity(lease: Mapping[str, Any]) -> str:
    """Returns who holds the Lease. For a claim, that is an order's workflow id."""
    return str((lease.get("spec") or {}).get("holderIdentity") or "")


def holder_of(claim: Mapping[str, Any]) -> OrderRef | None:
    """Returns the order that holds a claim's Lease, or None if its holder is not an order's workflow id."""
    try:
        return OrderRef.parse(holder_identity(claim))
    except ValueError:
        return None


TURN_SECONDS = 600.0
"""How long the watcher lets an order wait for the orders that it needs, before the order reports that wait."""

CHANGED = "changed"
"""The signal by which the watcher requests a reconciliation. It has no payload."""

RESYNC = "resync"
"""The signal by which a person requests a reconciliation. It has no payload and resets the back-off."""
