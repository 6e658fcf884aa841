"""Warns about privileged roles in `allowedRoles`. `plane assign` rejects them, but the API server accepts them."""

from __future__ import annotations

from shlex import quote

from worker.cli.doctor.check import Check, warn
from worker.cli.doctor.plane.stores import AREA
from worker.cli.keystone.privileged_roles import is_privileged
from worker.cli.output.names import qualified_namespace
from workflows.api.controlplane import ControlPlane
from workflows.api.prefixes import is_prefix


def checks(plane: ControlPlane) -> list[Check]:
    warnings = []
    for entry in plane.spec.namespace_assignments:
        roles = [role for role in entry.allowed_roles if is_privileged(role)]
        if not roles:
            continue
        place = qualified_namespace(*entry.place)
        where = f"any namespace that matches {place}" if is_prefix(entry.namespace) else f"namespace {place}"
        text = (
            f"{plane.key}: allowedRoles includes {' and '.join(map(repr, roles))}, so anyone who can create orders in"
            f" {where} can get permissions in the whole cloud"
        )
        removal = quote(f"{place}={','.join(roles)}")
        remedy = (
            "unless this is intended, delete the KeystoneRoleAssignments that grant such a role, and remove it from the"
            f" ControlPlane's manifest or run: c5c3-orders plane unassign {plane.key} {removal}"
        )
        warnings.append(warn(AREA, text, remedy))
    return warnings
