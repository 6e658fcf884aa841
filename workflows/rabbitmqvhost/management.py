"""Gives the users of a vhost access to RabbitMQ's management API, and removes that access again.

The access is the user tag `management`. The topology operator declares a changed User again with the same password,
which leaves its connections open, and sets `observedGeneration` only after the broker has accepted the change.

An annotation marks the Users whose tags follow `spec.managementAccess`. The tags of other Users are left alone, so
that an upgrade does not undo an administrator's edit.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from workflows.api.child import Child
from workflows.children.state import ChildState, Phase
from workflows.rabbitmqvhost.topology import MADE_FOR, state_of
from workflows.rabbitmqvhost.users import UserGenerations
from workflows.reconcile.decision import patch
from workflows.reconcile.observed import reference_to

_TAGS = ["management"]
_MANAGED_TAGS = "c5c3.io/managed-tags"
"""Annotation of a User that has had management access. It stays after the access is removed."""


def new_user(users: UserGenerations, generation: int) -> dict[str, Any]:
    """Returns the manifest for creating a generation's User."""
    user = users.terms.topology.user(generation)
    user["metadata"]["annotations"] = {MADE_FOR: users.observed.uid}
    if users.terms.management_access:
        user["metadata"]["annotations"][_MANAGED_TAGS] = "true"
        user["spec"]["tags"] = list(_TAGS)
    return user


def pending_changes(users: UserGenerations, kept_generations: set[int]) -> list[ChildState]:
    """Returns the state of each User in `kept_generations` whose access in the broker may differ from the spec."""
    states = [
        _check_user(users, generation, user)
        for generation, user in sorted(users.credentials.items())
        if generation in kept_generations
    ]
    return [state for state in states if state is not None]


def _check_user(users: UserGenerations, generation: int, user: Child) -> ChildState | None:
    wants_access = users.terms.management_access
    is_managed = _MANAGED_TAGS in user.metadata.annotations
    if not wants_access and not is_managed:
        return None

    tags = _TAGS if wants_access else None
    needs_patch = not is_managed or (user.spec.get("tags") or None) != tags
    # A new generation is not waited for, because it becomes live only after its User is ready.
    is_pending = generation <= users.live and user.status.observed_generation != user.metadata.generation
    if not needs_patch and not is_pending:
        return None

    name = users.id_of(generation)
    if not users.has_secret(generation):
        # The topology operator rejects every change of a User whose password Secret is missing.
        if wants_access:
            return None
        message = (
            f"Management access cannot be removed from user {name!r}, because its password is missing. Run"
            " `c5c3-orders rotate --now` on this order to delete the user."
        )
        return ChildState(phase=Phase.WAITING, message=message)

    # A paused order keeps this message, so it must not promise progress.
    message = f"Management access has not been {'granted to' if wants_access else 'removed from'} user {name!r} yet."
    if needs_patch:
        # Use a merge patch, because an apply cannot remove a field that was set when the object was created.
        change = {"metadata": {"annotations": {_MANAGED_TAGS: "true"}}, "spec": {"tags": tags}}
        return ChildState(phase=Phase.WAITING, message=message, writes=(patch(reference_to(user), change),))
    state = state_of(user)
    return replace(state, message=f"{message} {state.message}")
