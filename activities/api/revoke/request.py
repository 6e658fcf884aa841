"""A revoke request: `c5c3-orders revoke` has taken the access of one namespace on one cluster.

The watcher requests the same for a single order whose children have outlived it (`activities.revoke.orphans`).

It is recorded on a Lease beside the plane, which neither the tenant nor a GitOps tool manages. It covers all planes of
that namespace, because children do not name their plane.

A tenant may write Leases in its own namespace. So a Lease counts only in a namespace that has a ControlPlane, or that
the command's user names.

The command writes the request, and the worker writes the report, each into an annotation of its own. A report names the
request that it answers, so the report on an earlier request never counts.
"""

import hashlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Any, Self

from pydantic import AwareDatetime, Field, ValidationError

from activities.api.kubernetes.meta import Model
from activities.api.orders.identity import OrderRef
from activities.api.text.commands import shorten

LABELS = {"c5c3.io/lockout": "true"}
"""Selects the Leases."""
NAMESPACE_LABEL = "c5c3.io/lockout-namespace"
REQUEST = "c5c3.io/lockout-request"
REPORT = "c5c3.io/lockout-report"
INTACT = "c5c3.io/lockout-intact"
"""The worker's record of the paused orders that were fully provisioned before `revoke`. Requests keep it."""
UNREADY = "c5c3.io/lockout-unready"
"""The worker's record of the orders that were not Ready before `revoke`."""
PROJECTS = "c5c3.io/lockout-projects"
"""The worker's record of the projects that it has disabled. It outlasts their orders and children."""

WHOLE_ORDER = "the order"
"""The `what` of an `AccessEntry` that is about a whole order, and not about one of its credentials."""

_REQUESTED = {
    "plane_namespace", "namespace", "cluster", "order", "undo", "disable_projects", "since", "requested", "expired_at",
}  # fmt: skip
_LISTED = 200
_LISTED_BYTES = 96 * 1024
"""The report shares the 256 KiB that an object's annotations may have with the worker's other records."""
_LONGEST_MESSAGE = 500


class AccessEntry(Model):
    """One entry of a revoke request's report: a user or credential whose access is taken or given back.

    order       such as `KeystoneUser shop-owner`
    what        such as `user shop-owner`
    done        it has ended, or is given back
    final       it is not done, and waiting does not change that
    message     what it waits for, or a remark
    project_id  the id in Keystone, if it is a project that the revoke request has found enabled
    """

    order: str
    what: str
    done: bool = False
    final: bool = False
    message: str = ""
    project_id: str = ""

    @property
    def pending(self) -> bool:
        return not (self.done or self.final)


class RevokePhase(StrEnum):
    """How far the worker has come with taking a namespace's access, or with giving it back."""

    TAKING = "Taking"
    TAKEN = "Taken"
    GIVING_BACK = "GivingBack"
    RESTORING = "Restoring"
    """The gate is open, and the orders replace their credentials."""
    RESTORED = "Restored"


class RevokeReport(Model):
    """The worker's progress on one run of `c5c3-orders revoke`, as it is stored on the revoke request's Lease.

    requested  the request's time
    entered    when the phase began
    omitted    the number of further entries, for which the Lease has no room
    trouble    why the last pass failed
    """

    requested: AwareDatetime
    phase: RevokePhase
    entered: AwareDatetime
    accesses: tuple[AccessEntry, ...] = ()
    omitted: int = 0
    trouble: str = ""

    @property
    def text(self) -> str:
        """The report as JSON, for the Lease's annotation."""
        return self.model_dump_json(by_alias=True, exclude_defaults=True)

    def listing(self, accesses: Sequence[AccessEntry]) -> Self:
        """Returns the report with these entries. If there are too many, those that are done are omitted first.

        Entries about whole orders are omitted before the others, because a tenant can create any number of orders.
        """
        ranked = sorted(
            accesses,
            key=lambda access: (access.done, access.what == WHOLE_ORDER, access.final, access.order, access.what),
        )
        shortened = (
            access.model_copy(update={"message": truncate_report_message(access.message)})
            for access in ranked[:_LISTED]
        )
        listed = take_within(_LISTED_BYTES, shortened, lambda access: access.model_dump_json(exclude_defaults=True))
        return self.model_copy(update={"accesses": tuple(listed), "omitted": len(ranked) - len(listed)})


class RevokeRequest(Model):
    """The revoked access of one namespace on one cluster, as read from its Lease.

    plane_namespace   the namespace of the Lease and the planes
    plane_name        one of those planes, if the reader has set it; the Lease does not store it
    cluster           the target cluster's name, empty for the management cluster
    order             `kind/name` if the revoke request concerns only this order; its endpoints and project then stay
                      enabled
    other_names       earlier and later names of that cluster; the worker looks them up for each pass
    undo              the access is to be given back
    disable_projects  the revoke request includes the projects that the orders have made; later requests keep that
    since             when `undo` last changed; a repeated command keeps it
    requested         when the command ran last
    expired_at        the end date for which the watcher has made the request. None if a person has
    report            None until the worker has answered this request
    intact            `uid/generation` of each paused order that was fully provisioned before `revoke`
    unready           uid and reason of each order that lacked something before; None until they are recorded
    projects          `kind/name/id` of order and project, for each project that the revoke request has disabled
    """

    plane_namespace: str
    plane_name: str = Field("", exclude=True)
    namespace: str
    cluster: str = ""
    order: str = Field("", pattern="^([A-Za-z]+/[-a-z0-9.]+)?$", exclude_if=lambda order: not order)
    other_names: frozenset[str] = frozenset()
    undo: bool = False
    disable_projects: bool = False
    since: AwareDatetime
    requested: AwareDatetime
    expired_at: AwareDatetime | None = Field(None, exclude_if=lambda date: date is None)
    uid: str = ""
    resource_version: str = ""
    report: RevokeReport | None = None
    intact: frozenset[str] = frozenset()
    unready: frozenset[str] | None = None
    projects: frozenset[str] = frozenset()

    @classmethod
    def of_order(cls, plane_namespace: str, order: OrderRef, *, since: datetime, requested: datetime) -> Self:
        """Returns the request for a single order, which has been gone `since` then."""
        return cls(
            plane_namespace=plane_namespace,
            namespace=order.namespace,
            cluster=order.cluster,
            order=_order_key(order),
            since=since,
            requested=requested,
        )

    @classmethod
    def from_lease(cls, lease: Mapping[str, Any]) -> Self | None:
        """Like `parse`, but returns only the revoke request of a whole namespace."""
        revoke_request = cls.parse(lease)
        return revoke_request if revoke_request and not revoke_request.order else None

    @classmethod
    def parse(cls, lease: Mapping[str, Any]) -> Self | None:
        """Parses the Lease. None if its request is invalid, or implies a different Lease name or namespace."""
        meta = lease["metadata"]
        annotations = meta.get("annotations") or {}
        try:
            revoke_request = cls.model_validate_json(annotations.get(REQUEST, ""))
        except ValidationError:
            return None
        if (meta.get("namespace"), meta["name"]) != (revoke_request.plane_namespace, revoke_request.name):
            return None
        from_lease = {
            "other_names": frozenset(),
            "uid": meta.get("uid", ""),
            "resource_version": meta.get("resourceVersion", ""),
            "report": _parse_report(annotations.get(REPORT, ""), revoke_request.requested),
            "intact": frozenset(annotations.get(INTACT, "").split()),
            "unready": frozenset(annotations[UNREADY].split()) if UNREADY in annotations else None,
            "projects": frozenset(annotations.get(PROJECTS, "").split()),
        }
        return revoke_request.model_copy(update=from_lease)

    @property
    def cluster_names(self) -> frozenset[str]:
        """All names of the revoke request's cluster. The namespace's children and claims may be labelled with any."""
        return self.other_names | {self.cluster}

    @property
    def name(self) -> str:
        """The name of the Lease that records this revoke request."""
        return lease_name(self.plane_namespace, self.namespace, self.cluster, self.order)

    @property
    def order_ref(self) -> OrderRef | None:
        kind, _, name = self.order.partition("/")
        return OrderRef(kind=kind, cluster=self.cluster, namespace=self.namespace, name=name) if self.order else None

    @property
    def subject(self) -> str:
        return f"order {self.order_ref.workflow_id}" if self.order_ref else f"namespace {self.namespace}"

    def includes(self, order: OrderRef) -> bool:
        """True if the revoke request concerns this order of its namespace."""
        return self.order in ("", _order_key(order))

    @property
    def phase(self) -> RevokePhase:
        if self.report is not None:
            return self.report.phase
        return RevokePhase.GIVING_BACK if self.undo else RevokePhase.TAKING

    @property
    def is_closed(self) -> bool:
        """True while the namespace's orders are refused."""
        return self.phase not in (RevokePhase.RESTORING, RevokePhase.RESTORED)

    @property
    def is_settled(self) -> bool:
        """True once the worker has finished taking the access, or giving it back."""
        return self.phase in (RevokePhase.TAKEN, RevokePhase.RESTORED)

    @property
    def covers_projects(self) -> bool:
        """True if projects are to be disabled or, by an undo, enabled."""
        # A stored request can lack `disable_projects` although it has disabled projects.
        return self.disable_projects or bool(self.projects)

    @property
    def disabled_projects(self) -> dict[str, str]:
        """The order of each project that `revoke` has disabled, such as `KeystoneProject shop`, by project id."""
        parts = (entry.rpartition("/") for entry in sorted(self.projects))
        return {project_id: order.replace("/", " ") for order, _, project_id in parts}

    def of_plane(self, name: str) -> Self:
        """Returns the request with `plane_name` set, so that its commands leave other planes' namespaces alone."""
        return self.model_copy(update={"plane_name": name})

    @property
    def plane_option(self) -> str:
        """The option, after a space, that limits `revoke` to this revoke request. Empty without `plane_name`."""
        return f" --plane {self.plane_namespace}/{self.plane_name}" if self.plane_name else ""

    @property
    def undo_command(self) -> str:
        cluster = f" --cluster {self.cluster}" if self.cluster else ""
        return f"c5c3-orders revoke {self.namespace}{cluster} --undo{self.plane_option}"

    def revokes(self, plane_namespace: str, namespace: str, cluster: str) -> bool:
        """True if the access of an order in this place is revoked. A frozen order's status does not report that."""
        place = (self.plane_namespace, self.namespace, self.cluster)
        return self.is_closed and place == (plane_namespace, namespace, cluster)

    def lease(self) -> dict[str, Any]:
        """Returns the Lease with this request. As a merge patch, it replaces the request of an existing Lease."""
        request = self.model_dump_json(by_alias=True, include=_REQUESTED)
        labels = {**LABELS, NAMESPACE_LABEL: self.namespace}
        meta = {"name": self.name, "namespace": self.plane_namespace, "labels": labels}
        return {"metadata": {**meta, "annotations": {REQUEST: request}}}


def lease_name(plane_namespace: str, namespace: str, cluster: str, order: str = "") -> str:
    """Returns the name of a revoke request's Lease. The arguments are the fields of `RevokeRequest`."""
    subject = f"{plane_namespace}/{cluster}/{namespace}" + (f"/{order}" if order else "")
    return f"c5c3-lockout-{namespace}-{hashlib.sha256(subject.encode()).hexdigest()[:16]}"


def order_lease_name(plane_namespace: str, order: OrderRef) -> str:
    """Returns the name of the Lease for a revoke request of only this order."""
    return lease_name(plane_namespace, order.namespace, order.cluster, _order_key(order))


def _order_key(order: OrderRef) -> str:
    return f"{order.kind}/{order.name}"


def spec_version(uid: str, generation: int) -> str:
    """Returns `uid/generation`, which identifies one version of an order's spec."""
    return f"{uid}/{generation}"


def project_entry(access: AccessEntry) -> str:
    """Returns the entry of `RevokeRequest.projects` for a project that the revoke request disables."""
    return f"{access.order.replace(' ', '/')}/{access.project_id}"


def take_within[Item](limit: int, items: Iterable[Item], text_of: Callable[[Item], str]) -> list[Item]:
    """Returns the first items whose texts, each with a separator, have at most `limit` bytes in total."""
    taken = []
    for item in items:
        limit -= len(text_of(item).encode()) + 1
        if limit < 0:
            break
        taken.append(item)
    return taken


def truncate_report_message(message: str) -> str:
    return shorten(message, _LONGEST_MESSAGE)


def _parse_report(text: str, requested_at: datetime) -> RevokeReport | None:
    """Parses a report. Returns None if it is invalid, or answers an earlier request."""
    try:
        report = RevokeReport.model_validate_json(text)
    except ValidationError:
        return None
    return report if report.requested == requested_at else None
