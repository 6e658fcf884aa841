"""KeystoneRoleAssignment: one role of an ordered user on an ordered project (deploy/crds/)."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.meta import Model, NameRef


class KeystoneRoleAssignmentSpec(Model):
    """`spec`."""

    control_plane_ref: ControlPlaneRef
    user_ref: NameRef
    project_ref: NameRef
    role: str
