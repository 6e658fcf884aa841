"""Narrows a plane's two lists of namespaces, which grow with the installation."""

from __future__ import annotations

from collections.abc import Iterable

from workflows.api.controlplane import ControlPlane, NamespaceAssignment


def narrowed(plane: ControlPlane, entries: Iterable[NamespaceAssignment], allowed: Iterable[str]) -> ControlPlane:
    """The plane with only these `namespaceAssignments` and `allowedNamespaces`."""
    registrations = plane.spec.korc.service_registrations.model_copy(update={"allowed_namespaces": tuple(allowed)})
    korc = plane.spec.korc.model_copy(update={"service_registrations": registrations})
    spec = plane.spec.model_copy(update={"korc": korc, "namespace_assignments": tuple(entries)})
    return plane.model_copy(update={"spec": spec})
