"""KeystoneRoleAssignment: one role of an ordered user, or of an existing group, on a KeystoneProject."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.meta import Model, NameRef
from workflows.api.plane_spec import Group


class KeystoneRoleAssignmentSpec(Model):
    """The order's spec. It has either `user_ref` or `group`."""

    control_plane_ref: ControlPlaneRef
    user_ref: NameRef | None = None
    group: Group | None = None
    project_ref: NameRef
    role: str
