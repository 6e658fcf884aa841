"""Decides on the status that a restored child gets, so that K-ORC has nothing to send to Keystone.

K-ORC skips an object whose `Progressing` is False at its current generation. A restore resets the generation to 1, so
even a restored status needs new conditions. Each result is a merge patch. An apply under K-ORC's field manager would
not do, because K-ORC's next apply would then drop the id.
"""

from __future__ import annotations

from activities.clients.kube.cluster import Object
from worker.cli.restore.inventory import RestoredObjects, order_of
from workflows.api import kinds
from workflows.api.child import Child
from workflows.api.meta import find_condition
from workflows.keystone import ids, korc, lookup
from workflows.keystone.provision import adoption
from workflows.lockout import disabling
from workflows.logins import passwords
from workflows.reconcile.ownership import includes
from workflows.reconcile.times import rfc3339

_GRANTED = (kinds.KORC_ROLE, kinds.KORC_KEYSTONE_GROUP, kinds.KORC_PROJECT)
"""The kinds that a RoleAssignment can import by a name. A new search would miss a resource that was renamed."""
_REPORTED_FIELDS = ("name", "type", "interface", "url", "description", "tags")

_RESTORED = "Restored from a backup, and not read from Keystone since"
_INTERRUPTED = "a backup was taken before K-ORC had finished an update"
_LOCKED_OUT = "restored from a backup of a revoked namespace"


def restored_status_patch(child: Child, inventory: RestoredObjects) -> Object | None:
    """Returns the patch of the child's status, or None if the status stays as it is."""
    if not _is_in_use(child):
        return None
    if child.kind == kinds.KORC_ROLE_ASSIGNMENT:
        status = _assignment_status(child, inventory)
    elif not inventory.id_of(child):
        return None
    elif _is_updated(child) and not ids.has_interim_name(child):
        status = _managed_status(child, inventory)
    elif child.kind in _GRANTED and korc.import_filter(child):
        status = _import_status(child, inventory)
    else:
        return None
    return {"status": status} if status else None


def lacks_id(child: Child, inventory: RestoredObjects) -> bool:
    """True if the backup has no id for a project, user, service or endpoint that needs one.

    K-ORC would then search by name or URL, and could adopt a foreign resource or create a second one. A child with an
    interim name needs no id, because that name matches only its own resource.
    """
    if not _is_in_use(child) or not _is_updated(child):
        return False
    return not ids.has_interim_name(child) and not inventory.id_of(child)


def is_unfinished(child: Child, inventory: RestoredObjects) -> bool:
    """True if the backup does not show that the child's user, service or grant was finished. K-ORC goes on with it."""
    if not _is_in_use(child) or not adoption.is_managed(child):
        return False
    if child.kind == kinds.KORC_ROLE_ASSIGNMENT:
        return inventory.grant_of(child) is None and not korc.is_up_to_date(child)
    return ids.has_interim_name(child)


def _is_in_use(child: Child) -> bool:
    """True for an order's child that is no probe and is not being deleted. A plane's imports just search again."""
    return order_of(child) is not None and not child.deleting and not child.metadata.name.endswith(lookup.PROBE)


def _is_updated(child: Child) -> bool:
    return child.kind in adoption.UPDATED and adoption.is_managed(child)


def _assignment_status(assignment: Child, inventory: RestoredObjects) -> Object | None:
    grant = inventory.grant_of(assignment)
    if grant is None or (korc.is_idle(assignment) and grant == ids.reported_grant(assignment)):
        return None
    actor = "groupID" if grant.to_group else "userID"
    resource = {"roleID": grant.role, actor: grant.actor, "projectID": grant.project}
    return {"resource": resource, "conditions": _conditions(assignment)}


def _import_status(child: Child, inventory: RestoredObjects) -> Object | None:
    if korc.is_idle(child) or not _had_succeeded(child):
        return None
    resource = child.status.resource or {"name": korc.import_filter(child).get("name")}
    return {"id": inventory.id_of(child), "resource": resource, "conditions": _conditions(child)}


def _managed_status(child: Child, inventory: RestoredObjects) -> Object | None:
    id_ = inventory.id_of(child)
    declared_fields = _declared_fields(child, inventory)
    is_skipped = korc.is_idle(child) and child.status.id == id_
    if adoption.declares_disabled(child) and disabling.state_before_lockout(child) is not None:
        return (
            None
            if is_skipped and korc.terminal_error(child) == _LOCKED_OUT
            else _lockout_status(child, id_, declared_fields)
        )
    if is_skipped and child.metadata.generation > 1:
        # Keep the status, because K-ORC wrote it in this cluster, so it does not come from the backup.
        return None
    if _has_unsent_disable(child):
        return _pending_disable_status(child, id_)
    if not child.status.conditions:
        return {"id": id_, "resource": declared_fields, "conditions": _conditions(child)}

    if _had_succeeded(child) and _status_matches(child, declared_fields):
        return None if is_skipped else {"id": id_, "conditions": _conditions(child)}
    if is_skipped and korc.terminal_error(child) is not None:
        return None
    # Set a terminal error, which stops K-ORC, so that the order checks Keystone before it lets K-ORC repeat the update.
    return {"id": id_, "conditions": _conditions(child, korc.INVALID_CONFIGURATION, _INTERRUPTED)}


def _lockout_status(child: Child, id_: str, declared_fields: Object) -> Object:
    """Returns a latched status, so that the lockout reads Keystone before K-ORC sends anything.

    The resource may be gone, and its name may belong to another by now.
    """
    conditions = _conditions(child, korc.INVALID_CONFIGURATION, _LOCKED_OUT)
    return {"id": id_, "resource": child.status.resource or declared_fields, "conditions": conditions}


def _has_unsent_disable(child: Child) -> bool:
    """True if a person has disabled the child, and K-ORC had yet to send that."""
    return adoption.declares_disabled(child) and child.status.resource.get("enabled") is True


def _pending_disable_status(child: Child, id_: str) -> Object | None:
    """Returns a status without conditions. After a latch, the order would take the resource for enabled by hand."""
    resource: Object = {}
    password = korc.declared_resource(child).get("passwordRef")
    if password and not passwords.applied_password(child):
        resource["appliedPasswordRef"] = password
    if child.status.id == id_ and not resource and not child.status.conditions:
        return None
    return {"id": id_, "resource": resource, "conditions": None}


def _declared_fields(child: Child, inventory: RestoredObjects) -> Object:
    """Returns the `status.resource` of a child whose resource matches its spec."""
    declared_fields = korc.declared_resource(child)
    resource = {field: declared_fields[field] for field in _REPORTED_FIELDS if declared_fields.get(field)}
    resource["enabled"] = not adoption.declares_disabled(child)
    if "passwordRef" in declared_fields:
        resource["appliedPasswordRef"] = declared_fields["passwordRef"]
    service = inventory.referred(child, kinds.KORC_SERVICE)
    if service is not None and inventory.id_of(service):
        resource["serviceID"] = inventory.id_of(service)
    return resource


def _status_matches(child: Child, declared_fields: Object) -> bool:
    """True if the child's status has these values. Tags are left out, because an order only copies them."""
    return includes(
        child.status.resource, {field: value for field, value in declared_fields.items() if field != "tags"}
    )


def _had_succeeded(child: Child) -> bool:
    """False if the status shows that K-ORC was at work or had failed."""
    if not child.status.conditions:
        return True
    progressing = find_condition(child.status.conditions, "Progressing")
    return progressing is not None and progressing.reason == "Success"


def _conditions(child: Child, reason: str = "Success", message: str = _RESTORED) -> list[Object]:
    """Returns the conditions of an Available child on which K-ORC has stopped for this reason."""
    meta = child.metadata
    assert meta.creation_timestamp is not None
    both = {"observedGeneration": meta.generation, "lastTransitionTime": rfc3339(meta.creation_timestamp)}
    return [
        {"type": "Available", "status": "True", "reason": "Success", "message": _RESTORED, **both},
        {"type": "Progressing", "status": "False", "reason": reason, "message": message, **both},
    ]
