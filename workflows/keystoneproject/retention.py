"""Decides whether the namespace assignment retains a project, whatever the order's `deletionPolicy` is.

The assignment or its ControlPlane may be gone when the order is deleted, so the K-ORC Project records the setting.
"""

from __future__ import annotations

from difflib import get_close_matches

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.keystone import projects
from workflows.keystone.projects import RETENTION_RECORD
from workflows.reconcile.decision import Write, patch
from workflows.reconcile.observed import reference_to
from workflows.reconcile.order import OrderRef


def is_retained_by_assignment(order: OrderRef, plane: ControlPlane | None, project: Child | None) -> bool:
    """True if the assignment has `retainProjects`, or had it before the assignment was removed."""
    entry = plane.assignment(order.namespace, order.cluster) if plane else None
    if entry is not None:
        return entry.retain_projects
    return project is not None and RETENTION_RECORD in project.metadata.annotations


def may_be_misspelled(order: OrderRef, plane: ControlPlane | None) -> bool:
    """True if the assignment has an unknown key that resembles `retainProjects`. A deletion cannot be undone."""
    entry = plane.assignment(order.namespace, order.cluster) if plane else None
    keys = [key.lower() for key in entry.unknown_keys] if entry else []
    return any("retain" in key for key in keys) or bool(get_close_matches("retainprojects", keys, cutoff=0.75))


def record_writes(project: Child | None, *, retained: bool) -> tuple[Write, ...]:
    """Returns the write, if any, that updates the record. It needs no drift check, because it does not wake K-ORC."""
    if project is None or projects.is_import(project) or retained == (RETENTION_RECORD in project.metadata.annotations):
        return ()
    annotations = {RETENTION_RECORD: "true" if retained else None}
    return (patch(reference_to(project), {"metadata": {"annotations": annotations}}),)
