"""Decides on an order's project during a lockout with `--disable-projects`.

Keystone issues no token for a disabled project, whoever has a role on it. Only a project that the order has created is
disabled, also if it is retained. An existing project is never changed.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.api.kinds import KORC_PROJECT
from workflows.api.lockout import Lockout
from workflows.children.manifests import ChildManifests
from workflows.children.progress import LockoutProgress, access_unchangeable, nothing_to_do
from workflows.keystone import korc
from workflows.keystone.child import has_no_login
from workflows.keystone.provision import adoption
from workflows.lockout import disabling
from workflows.lockout.disabling import StateBeforeLockout
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Observed

SUFFIX = "project"
"""The end of the child's name, in both kinds of orders that have a project."""


def decide_project(children: ChildManifests, lockout: Lockout, observed: Observed) -> LockoutProgress:
    """Disables the project that the order has created, or enables it again for an undo."""
    return disabling.with_probe_cleanup(_decide(children, lockout, observed), children, observed)


def _decide(children: ChildManifests, lockout: Lockout, observed: Observed) -> LockoutProgress:
    project = children.find_owned(KORC_PROJECT, SUFFIX, observed)
    if project is None or not is_created_by_order(project):
        return nothing_to_do()
    access_name = title(adoption.name_of(project))

    if lockout.undo:
        # Check the lockout's list too, so that the project stays in the report after it is enabled and its annotation
        # is removed.
        is_recorded = (
            disabling.state_before_lockout(project) is not None or project.status.id in lockout.disabled_projects
        )
        if project.deleting or not (is_recorded or adoption.declares_disabled(project)):
            return nothing_to_do()
        return _with_id(disabling.decide_enabled(access_name, project, children, observed), project)

    if keystone_name_key(adoption.name_of(project)) == keystone_name_key(children.plane.admin_project):
        return access_unchangeable(
            access_name, "This is the ControlPlane's admin project, so disabling it would lock out the ControlPlane."
        )
    progress = disabling.decide_disabled(access_name, project, children, lockout, observed)
    return (
        _with_id(progress, project)
        if disabling.state_before_lockout(project) is StateBeforeLockout.ENABLED
        else progress
    )


def is_created_by_order(project: Child) -> bool:
    """True if the child manages a project that its order has created, or that K-ORC may still create."""
    if not adoption.is_managed(project):
        return False
    if has_no_login(project):
        # A teardown has detached this Project, so its Keystone project may belong to someone else.
        return False
    return bool(project.status.id) or korc.may_recover(project)


def title(name: str) -> str:
    """Returns the `what` of a project's entry in a report."""
    return f"project {name}"


def _with_id(progress: LockoutProgress, project: Child) -> LockoutProgress:
    accesses = tuple(access.model_copy(update={"project_id": project.status.id}) for access in progress.accesses)
    return replace(progress, accesses=accesses)
