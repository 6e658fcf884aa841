"""The installation that serves a cluster's orders, as the watcher's Lease names it.

Each holder writes its Temporal into the annotations, which stay when the Lease is released or expires. Earlier releases
write none and keep those that they find. So the annotations count only for the term in which they were written, and a
Lease without valid ones belongs to an installation with an external Temporal.
"""

from dataclasses import dataclass, fields, replace

from activities.api.children.naming import WATCHER_LEASE
from activities.api.kubernetes.kinds import LEASE
from activities.clients.kube.cluster import Cluster, Object

RUN = "run"
EXTERNAL = "external"

_TERM = "c5c3.io/term"
_VERSION_TERM = "c5c3.io/operator-version-term"
"""Release 0.6.0 renews `_TERM`, but keeps the annotations that it does not know. This term shows if those are stale."""
_PLANES_TERM = "c5c3.io/served-planes-term"
"""Release 0.7.0 renews both other terms, but keeps `served_planes`. This term shows if that is stale."""


@dataclass(frozen=True)
class Installation:
    """Describes which Temporal an installation of c5c3-orders uses, what it serves, and which clusters it cannot watch.

    Each field is stored as an annotation of the watcher's Lease, such as `c5c3.io/temporal-address`.

    temporal               RUN for the Temporal that `c5c3-orders run` starts, otherwise EXTERNAL
    temporal_namespace_id  tells the Temporal of a `run` from another at the same address
    login                  "kubeconfig" for a `run` outside a pod, which has a person's rights and no ServiceAccount
    silent_clusters        the target clusters from which the watcher receives nothing, separated by commas
    operator_version       the release of the Lease's holder
    served_planes          the namespaces of the served ControlPlanes, separated by commas. None if they are unknown
    """

    temporal: str = EXTERNAL
    temporal_address: str = ""
    temporal_namespace: str = ""
    temporal_namespace_id: str = ""
    login: str = ""
    silent_clusters: str = ""
    operator_version: str = ""
    served_planes: str | None = None

    @property
    def is_run(self) -> bool:
        return self.temporal == RUN

    @property
    def plane_namespaces(self) -> frozenset[str] | None:
        if self.served_planes is None:
            return None
        return frozenset(filter(None, self.served_planes.split(",")))

    @classmethod
    def from_lease(cls, lease: Object) -> Installation:
        annotations = lease["metadata"].get("annotations") or {}
        if annotations.get(_TERM) != _leadership_term(lease):
            return cls()
        read = cls(**{field.name: annotations.get(_annotation_key(field.name), field.default) for field in fields(cls)})
        has_planes = annotations.get(_PLANES_TERM) == annotations[_TERM]
        read = replace(read, served_planes=(read.served_planes or "") if has_planes else None)
        if annotations.get(_VERSION_TERM) != annotations[_TERM]:
            return replace(read, operator_version="", silent_clusters="")
        return read

    def named_in(self, lease: Object) -> Object:
        """Returns the Lease with this installation's annotations, marked as valid for the current holder's term."""
        ours = {_annotation_key(field.name): getattr(self, field.name) for field in fields(self)}
        # An empty list has no annotation, so its term is what tells it from an unknown list.
        ours[_PLANES_TERM] = "" if self.served_planes is None else _leadership_term(lease)
        terms = dict.fromkeys((_TERM, _VERSION_TERM), _leadership_term(lease))
        annotations = {**(lease["metadata"].get("annotations") or {}), **ours, **terms}
        kept = {key: value for key, value in annotations.items() if value or key not in ours}
        return {**lease, "metadata": {**lease["metadata"], "annotations": kept}}


async def read(cluster: Cluster, namespace: str) -> Installation | None:
    """Returns the installation that holds the watcher's Lease, or held it last. Raises ClusterError.

    Returns None if that Lease does not exist.
    """
    lease = await cluster.get(LEASE, namespace, WATCHER_LEASE)
    return Installation.from_lease(lease) if lease else None


def _annotation_key(field: str) -> str:
    return "c5c3.io/" + field.replace("_", "-")


def _leadership_term(lease: Object) -> str:
    """Returns how often the Lease has changed its holder, which identifies the current holder's term.

    An earlier release raises this number too but leaves our annotations alone, so the number shows if they are stale.
    """
    return str((lease.get("spec") or {}).get("leaseTransitions") or 0)
