"""The reads of the clusters that several commands share."""

import asyncio
from collections.abc import Awaitable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from typing import NamedTuple

from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS, PREFIX, order_from_labels
from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, KORC_PROJECT, LEASE, Kind
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.identity import OrderRef, holder_of
from activities.api.orders.origin import Origin
from activities.api.planes.controlplane import ControlPlane, parse_plane
from activities.api.planes.plane_spec import NamespaceAssignment
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters
from activities.keystone import projects
from activities.keystone.children import adoption
from activities.keystone.projects import override_name

# -- shared reads ------------------------------------------------------------------------------------------------------
# Reads of the clusters that several commands share.

_AT_ONCE = 6


class InvalidPlane(NamedTuple):
    """A ControlPlane with an invalid value outside its lists of namespaces. An older CRD may have accepted it."""

    namespace: str
    name: str
    problem: str

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def sentence(self) -> str:
        return f"ControlPlane {self.key} is invalid: {self.problem}"

    @property
    def remedy(self) -> str:
        return f"correct or remove that field in the manifest of ControlPlane {self.key}"


async def in_batches[T](requests: Iterable[Awaitable[T]]) -> list[T]:
    """Awaits the requests a few at a time, and returns their results. Hundreds at once would time out."""
    results: list[T] = []
    pending = iter(requests)
    while batch := list(islice(pending, _AT_ONCE)):
        results += await asyncio.gather(*batch)
    return results


async def list_control_planes(clusters: Clusters) -> list[ControlPlane]:
    """Returns all ControlPlanes. An invalid one has its valid values."""
    return [parse_plane(raw) for raw in (await clusters.management.list(CONTROL_PLANE))["items"]]


def parse_control_planes(items: Iterable[Object]) -> tuple[list[ControlPlane], list[InvalidPlane]]:
    """Separates the valid ControlPlanes from the invalid ones, so that one of those does not hide the others."""
    parsed = [parse_plane(raw) for raw in items]
    invalid = [InvalidPlane(plane.namespace, plane.metadata.name, plane.invalid) for plane in parsed if plane.invalid]
    return [plane for plane in parsed if not plane.invalid], invalid


# -- created projects --------------------------------------------------------------------------------------------------
# Finds the projects that KeystoneProjects have created, by their K-ORC objects, which no tenant can write.


class CreatedProject(NamedTuple):
    entry: NamespaceAssignment
    child: Child

    @property
    def name(self) -> str:
        return adoption.name_of(self.child)


async def list_created_projects(management: Cluster, plane: ControlPlane) -> list[CreatedProject]:
    """Returns the created projects of the assigned namespaces, each with the entry that applies to it."""
    created = []
    for raw in (await management.list(KORC_PROJECT, plane.namespace))["items"]:
        child = parse_child(KORC_PROJECT, raw)
        order = order_from_labels(KEYSTONE_PROJECT.kind, child.metadata.labels)
        entry = plane.assignment(order.namespace, order.cluster) if order else None
        if entry and not projects.is_import(child):
            created.append(CreatedProject(entry, child))
    return created


def unused_overrides(entry: NamespaceAssignment, created: Iterable[CreatedProject]) -> list[str]:
    """Returns the names in the entry's `projectQuotas` that apply to no project."""
    used = {override_name(entry, project.name, project.id, existing=True) for project in entry.allowed_projects}
    for project in created:
        if project.entry.place == entry.place:
            used.add(override_name(entry, project.name, project.child.status.id, existing=False))
    return [name for name in entry.project_quotas if name not in used]


# -- namespace records -------------------------------------------------------------------------------------------------
# Lists and rewrites the Leases that record a namespace (`activities.api.orders.origin`).


class Record(NamedTuple):
    """A Lease that records the namespace of an order's children, or else of a retained schema or vhost."""

    plane_namespace: str
    name: str
    uid: str
    order: OrderRef
    origin: Origin
    is_for_children: bool

    async def annotate(self, management: Cluster, annotations: Mapping[str, str | None]) -> None:
        body = {"metadata": {"uid": self.uid, "annotations": dict(annotations)}}
        await management.patch(LEASE, self.plane_namespace, self.name, body)


async def plane_namespaces(management: Cluster, plane: str = "") -> list[str]:
    """Returns the namespaces of the ControlPlanes that match `[NAMESPACE/]NAME`. Tenants can forge Leases elsewhere."""
    listed = await management.list(CONTROL_PLANE, plane.rpartition("/")[0] or None, metadata_only=True)
    name = plane.rpartition("/")[2]
    return sorted({raw["metadata"]["namespace"] for raw in listed["items"] if name in ("", raw["metadata"]["name"])})


async def read_records(management: Cluster, registry: DeclaredKinds, plane_namespace: str) -> list[Record]:
    """Includes the Leases of earlier releases, whose record is still empty."""
    kinds = {kind.name for kind in registry if kind.identity.fixed_children}
    records = []
    async for page in management.pages(LEASE, plane_namespace):
        for lease in page["items"]:
            meta = lease["metadata"]
            labels = meta.get("labels") or {}
            order = holder_of(lease)
            is_for_children = labels.get(CLAIMS) == PREFIX
            # A Lease without an order's labels has outlasted its order.
            if order and order.kind in kinds and (is_for_children or not registry.labelled_order(labels)):
                records.append(
                    Record(plane_namespace, meta["name"], meta["uid"], order, Origin.of(lease), is_for_children)
                )
    return records


# -- workloads ---------------------------------------------------------------------------------------------------------
# The Deployments and StatefulSets of a cluster. An operator is recognised by its image.

KINDS = (Kind("apps", "v1", "deployments", "Deployment"), Kind("apps", "v1", "statefulsets", "StatefulSet"))
KORC_IMAGE = "openstack-resource-controller"


@dataclass(frozen=True)
class Workload:
    """Describes the first container, because a MariaDB server has a sidecar with the image of mariadb-operator.

    image     its name without registry, path and tag, so that it matches in a mirror too
    replicas  the wanted number of pods. `pods` is the present one
    """

    title: str
    image: str
    version: str
    command_line: str
    replicas: int
    pods: int


async def read(cluster: Cluster) -> list[Workload]:
    """Returns the workloads that the caller may list."""
    workloads = []
    for kind in KINDS:
        with suppress(ClusterError):
            async for page in cluster.pages(kind):
                workloads += [_workload(kind, raw) for raw in page["items"]]
    return workloads


def _workload(kind: Kind, raw: Object) -> Workload:
    meta = raw["metadata"]
    container = raw["spec"]["template"]["spec"]["containers"][0]
    image, _, tag = container.get("image", "").partition("@")[0].rpartition("/")[2].partition(":")
    return Workload(
        title=f"{kind.kind} {meta['namespace']}/{meta['name']}",
        image=image,
        version=tag or meta.get("labels", {}).get("app.kubernetes.io/version", ""),
        command_line=" ".join([*container.get("command", ()), *container.get("args", ())]),
        replicas=raw["spec"].get("replicas", 1),
        pods=raw.get("status", {}).get("replicas", 0),
    )
