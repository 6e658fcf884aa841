"""Decides whether a project that a KeystoneProject or a KeystoneService has created stays when its child is deleted.

Keystone deletes a project without its resources, and cannot restore it. So a project stays while another order uses it,
and under `retainProjects`. Without a `deletionPolicy`, it also stays if Nova, Cinder or Neutron reports resources in
it, or if its usage stays unknown.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from difflib import get_close_matches

from activities.api.children.model import Child
from activities.api.children.state import ChildState, Phase
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import SERVICE_NAMES, ServiceQuotas
from activities.api.steps.decision import (
    Fate,
    Observed,
    Write,
    WriteOperation,
    annotate,
    mention,
    patch,
    reference_to,
    write,
)
from activities.api.text.times import parse_rfc3339, rfc3339
from activities.keystone import projects
from activities.keystone.children import adoption
from activities.keystone.children.lifecycle import detach, detach_without_login
from activities.keystone.projects import RETENTION_RECORD

PATIENCE = timedelta(minutes=2)
_UNKNOWN_SINCE = "c5c3.io/usage-unknown-since"
"""Annotation of a K-ORC Project: when its teardown first failed to read the usage."""

_RESOURCES = {
    "compute": {"instances": "servers"},
    "volume": {"volumes": "volumes", "snapshots": "snapshots", "backups": "backups"},
    "network": {"network": "networks", "router": "routers", "floatingip": "floating IPs", "port": "ports"},
}
"""The quota keys that count, with their names in messages. Every project gets a security group, so that does not."""


def why_kept(project: Child, plane: ControlPlane | None, observed: Observed) -> str:
    """Returns why the project of a child, or of a deletion's record, stays whatever its order says. Empty if not."""
    order = observed.order
    if importers := projects.importers(project, observed):
        return f"{mention(reference_to(importers[0]))} imports it"
    if order and is_retained_by_assignment(order, plane, project):
        return "its namespace assignment has retainProjects"
    entry = plane.assignment(order.namespace, order.cluster) if plane and order else None
    keys = [key.lower() for key in entry.unknown_keys] if entry else []
    if any("retain" in key for key in keys) or get_close_matches("retainprojects", keys, cutoff=0.75):
        return "its namespace assignment has a key that resembles retainProjects"
    return ""


def is_retained_by_assignment(order: OrderRef, plane: ControlPlane | None, project: Child | None) -> bool:
    """True if the assignment has `retainProjects`, or had it before the assignment was removed."""
    entry = plane.assignment(order.namespace, order.cluster) if plane else None
    if entry is not None:
        return entry.retain_projects
    return project is not None and RETENTION_RECORD in project.metadata.annotations


def record_writes(order: OrderRef, plane: ControlPlane, project: Child | None) -> tuple[Write, ...]:
    """Returns the write, if any, that updates the record. It needs no drift check, because it does not wake K-ORC."""
    retained = is_retained_by_assignment(order, plane, project)
    if project is None or projects.is_import(project) or retained == (RETENTION_RECORD in project.metadata.annotations):
        return ()
    annotations = {RETENTION_RECORD: "true" if retained else None}
    return (patch(reference_to(project), {"metadata": {"annotations": annotations}}),)


def _kept(project: Child, cause: str) -> Fate:
    name = project.status.resource.get("name", "") if projects.is_import(project) else adoption.name_of(project)
    return Fate(f"project {name!r} ({project.status.id})", is_kept=True, cause=cause)


def fate_of_kept(project: Child, plane: ControlPlane | None, observed: Observed) -> Fate:
    """Returns the fate of a project whose child is deleted without it."""
    if projects.is_import(project):
        return _kept(project, "the order did not create it")
    if observed.deletion_policy == "Retain":
        return _kept(project, "its order has deletionPolicy: Retain")
    return _kept(project, why_kept(project, plane, observed) or "it was marked as retained earlier")


def keep_in_keystone(project: Child, plane: ControlPlane | None, cause: str) -> tuple[Write, ...]:
    """Returns the writes that detach a project during a removal. K-ORC sends no update for them, so a rename stays.

    Without the ControlPlane, the child is also deleted and gets its `cloudCredentialsRef` back, which could not be
    looked up later.
    """
    fate = _kept(project, cause)
    log = f"{fate.resource} stays in Keystone, because {cause}"
    if project.deleting:
        return (replace(detach(project), operation=WriteOperation.PATCH, log=log, fate=fate),)
    # Patch without a resourceVersion check, because a conflict would not be retried once the ControlPlane is gone.
    detaching = replace(detach_without_login(project, log), operation=WriteOperation.PATCH, fate=fate)
    if plane is not None:
        return (detaching,)
    body = reference_to(project)
    login = patch(body, {"spec": {"cloudCredentialsRef": project.spec["cloudCredentialsRef"]}})
    return detaching, write(WriteOperation.DELETE, body), login


def announced_deletion(project: Child, id_: str, observed: Observed) -> Write:
    """Returns the child's deletion, which names the ID, because nothing else leads to what was left in the project."""
    title = f"project {adoption.name_of(project)!r} ({id_})"
    message = f"Deleting {title}{_of_order(observed)}. Any servers, volumes and networks in it remain in OpenStack."
    deletion = write(WriteOperation.DELETE, reference_to(project), log=f"deleting {title} in Keystone")
    cause = "its order has deletionPolicy: Delete" if observed.deletion_policy else "nothing showed that it is in use"
    return replace(deletion, event=("DeletingProject", message), fate=Fate(title, is_kept=False, cause=cause))


def check_usage(
    project: Child, id_: str, plane: ControlPlane | None, observed: Observed, cancellation: Write | None = None
) -> ChildState | None:
    """Returns None if the project may be deleted now, or else the writes that read its usage, wait, or keep it.

    project       the child. With a `cancellation`, the record of a deletion that Keystone has not carried out
    cancellation  the write that keeps such a project
    """
    if observed.deletion_policy or plane is None or not plane.spec.quota_endpoints.by_service:
        return None
    if id_ not in observed.usage:
        reading = replace(write(WriteOperation.READ_USAGE, reference_to(project)), body={"id": id_})
        return ChildState(phase=Phase.WAITING, message="the project's usage is being read", writes=(reading,))
    usage = ProjectUsage(observed.usage[id_])
    if not (cause := usage.why_kept(project, observed.now)):
        return usage.wait(project, observed.now)
    (keeping,) = (cancellation,) if cancellation else keep_in_keystone(project, plane, cause)
    name = adoption.name_of(project) if cancellation is None else project.status.resource.get("name", "")
    fate = Fate(f"project {name!r} ({id_})", is_kept=True, cause=cause)
    message = f"Retaining {fate.resource}{_of_order(observed)}, because {cause}."
    keeping = replace(keeping, event=("RetainingProject", message), fate=fate)
    return ChildState(phase=Phase.WAITING, message=message, writes=(keeping,))


def _of_order(observed: Observed) -> str:
    return f" of {observed.order.workflow_id}" if observed.order else ""


@dataclass(frozen=True)
class ProjectUsage:
    """What the services have reported. `responses` has the quotas of each, or the error that replaced them."""

    responses: ServiceQuotas

    def why_kept(self, project: Child, now: datetime) -> str:
        """Returns why the project must not be deleted, or an empty string."""
        if counts := [f"{name}: {used}" for _, name, used in self._counts if used > 0]:
            return f"it is in use ({', '.join(counts)})"
        since = parse_rfc3339(project.metadata.annotations.get(_UNKNOWN_SINCE, ""))
        if self._errors and since and now - since >= PATIENCE:
            return f"it may be in use, which could not be checked for two minutes ({self._errors})"
        return ""

    @property
    def summary(self) -> str:
        """Lists what is in use, and what is unknown. Empty if nothing is."""
        counts = [f"{name}: {used}" for _, name, used in self._counts if used > 0]
        return ", ".join([*counts, f"unknown ({self._errors})"] if self._errors else counts)

    def wait(self, project: Child, now: datetime) -> ChildState | None:
        """Delays the deletion while a service has not reported the usage. Returns None once all have."""
        if not self._errors:
            return None
        since = parse_rfc3339(project.metadata.annotations.get(_UNKNOWN_SINCE, ""))
        message = (
            f"the project's usage is unknown ({self._errors}). The project is retained if it is still unknown at"
            f" {rfc3339((since or now) + PATIENCE)}"
        )
        writes = () if since else (annotate(reference_to(project), _UNKNOWN_SINCE, rfc3339(now)),)
        return ChildState(phase=Phase.WAITING, message=message, writes=writes)

    @property
    def _counts(self) -> list[tuple[str, str, int]]:
        """Lists service, name and number of each type of resource."""
        return [
            (service, name, quotas[key].used)
            for service, quotas in self.responses.items()
            for key, name in _RESOURCES[service].items()
            if not isinstance(quotas, str) and key in quotas
        ]

    @property
    def _errors(self) -> str:
        errors = {service: error for service, error in self.responses.items() if isinstance(error, str)}
        # A service whose quotas are turned off reports -1, or nothing at all.
        counting = {service for service, _, used in self._counts if used >= 0}
        errors |= dict.fromkeys(self.responses.keys() - errors.keys() - counting, "it does not count resources")
        return "; ".join(f"{SERVICE_NAMES[service]}: {error}" for service, error in sorted(errors.items()))
