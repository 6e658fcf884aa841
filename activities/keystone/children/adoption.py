"""Establishes whether a managed child's resource in Keystone belongs to the order.

Before K-ORC creates a resource it searches for one: a Project by name, domain and tags, a User by name and domain, a
Service by name and type. It adopts a match, and later deletes it together with the object. So the search must match
only the order's own resource:

- A Project is created with a tag that has the order's uid.
- A User or Service is created under an **interim name** with the order's uid, which no order may ask for. The child
  gets its real name once it has an id, and in the same write an annotation with that id.

The administrator of a target cluster can give an order any uid, so there a second uid follows it (`unique_marker`).

Children of the first release, and of CobaltCore, have no tag. Until `activities.keystone.children.ids` has annotated
them, they are compared with the id in the order's status, and a different id may be a foreign resource. A status on a
target cluster only stops such an order, and proves nothing (`trusted_ids`). An order with `adopt` accepts any resource
of the name, so its children are named from the start. `activities.keystone.children.legacy` handles the children that
declare no name.
"""

from collections.abc import Mapping
from typing import Any

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_PROJECT, KORC_SERVICE, KORC_USER, Kind
from activities.api.steps.decision import Observed
from activities.keystone import korc
from activities.keystone.korc import declared_resource

BY_NAME = {KORC_PROJECT: ("name", "domainRef"), KORC_USER: ("name", "domainRef"), KORC_SERVICE: ("type", "name")}
"""The kinds that K-ORC adopts and deletes by name, with the fields by which it searches."""

UPDATED = (*BY_NAME, KORC_ENDPOINT)
"""The kinds whose resource K-ORC updates to match the spec."""

ENDPOINT_FIELDS = ("serviceRef", "interface", "url")
"""The fields by which K-ORC searches for an Endpoint."""

KEYSTONE_ID = "c5c3.io/keystone-id"
"""Annotation of a managed Project, User, Service or Endpoint: the id of its resource in Keystone."""

INTERIM = "c5c3-new-"
"""The prefix of interim names. Code tests for the prefix alone, because a restore changes the uid that follows it."""

ADOPTS = "c5c3.io/adopts"
"""Annotation of a Service: the order's `adopt`. A removal needs it after the block has left the spec."""

SERVICE_TYPE = "c5c3.io/service-type"
"""Label of a managed Service: its type, so that a list can leave out the Services of other types.

Only a new child gets it, so that taking over an existing one needs no write.
"""

_TAG = "c5c3-order-"
MOST_TAGS = 80
"""The limit of Keystone and of K-ORC for the tags of a project."""
_LONGEST_USER_DESCRIPTION = 255
"""The limit in the spec of K-ORC's User. Its status can report a longer description."""

Ids = Mapping[Kind, str]
"""The Keystone ids in the order's status, by the kind of their child."""


# -- the manifest -----------------------------------------------------------------------------------------------------


def unique_marker(marks: OwnershipMarks, uid: str, own_object: Child | None) -> str:
    """Returns the end of a new tag or interim name, which no other order can have.

    own_object  the child, or its probe before that. The management cluster has chosen its uid
    """
    if marks.is_on_target and own_object is not None:
        return f"{uid}-{own_object.metadata.uid}"
    return uid


def next_manifest(desired: Mapping[str, Any], live: Child | None, marker: str, *, adopt: bool) -> dict[str, Any]:
    """Returns the manifest to write now, which is `desired` changed so that K-ORC cannot adopt a foreign resource.

    A Project gets the order's tag. A User or Service gets an interim name until K-ORC has created its resource.

    marker  from `unique_marker`
    adopt   the order adopts an existing resource of the name
    """
    resource = dict(desired["spec"]["resource"])
    annotations = {}

    if live is not None and declares_disabled(live):
        # Keep the resource disabled, because an order must never enable what an administrator has disabled.
        resource["enabled"] = False

    description = declared_resource(live).get("description") if live is not None else None
    if description and desired["kind"] in (KORC_PROJECT, KORC_USER):
        # Keep the current description if the order sets none, because K-ORC would otherwise erase it in Keystone.
        resource.setdefault("description", description)

    has_recorded_adopt = live is not None and ADOPTS in live.metadata.annotations
    if desired["kind"] == KORC_SERVICE and (adopt or has_recorded_adopt):
        # Record `adopt` for the teardown. An existing annotation is also updated when `adopt` changes to false.
        annotations[ADOPTS] = "true" if adopt else "false"

    if desired["kind"] == KORC_PROJECT:
        # A project needs no temporary name, because the order's tag keeps K-ORC from adopting someone else's project.
        first_tags = [order_tag(marker), *resource.pop("tags", ())]
        if tags := first_tags if live is None else declared_resource(live).get("tags"):
            resource["tags"] = tags
    elif adopt or _may_have_real_name(live):
        # Use the real name, and record the Keystone ID so that we can detect if K-ORC later adopts a different
        # resource.
        if keystone_id := _id_to_record(live):
            annotations[KEYSTONE_ID] = keystone_id
    else:
        # Create the resource under a temporary name, because K-ORC would adopt any existing resource that has the real
        # name.
        resource["name"] = _interim_name(live, marker)

    meta = desired["metadata"]
    if desired["kind"] == KORC_SERVICE and (live is None or SERVICE_TYPE in live.metadata.labels):
        meta = {**meta, "labels": {**meta["labels"], SERVICE_TYPE: resource["type"]}}
    if annotations:
        meta = {**meta, "annotations": {**meta.get("annotations", {}), **annotations}}
    return {**desired, "metadata": meta, "spec": {**desired["spec"], "resource": resource}}


def order_tag(marker: str) -> str:
    return f"{_TAG}{marker}"


def manual_changes(child: Child, probe: Child) -> dict[str, Any]:
    """Returns a user's description, or a project's description and tags, as `probe` has read them, if they differ.

    The result is a merge patch of `spec.resource`, because an apply cannot remove a tag that a restore has written.
    """
    if child.kind == KORC_PROJECT:
        return _manual_project_changes(child, probe)
    if child.kind == KORC_USER:
        return _manual_user_changes(child, probe)
    return {}


def _manual_user_changes(user: Child, probe: Child) -> dict[str, Any]:
    # Shorten a description that the spec cannot contain, because it must not block a rotation or a revocation.
    description = str(probe.status.resource.get("description") or "")[:_LONGEST_USER_DESCRIPTION] or None
    if description == declared_resource(user).get("description"):
        return {}
    return {"description": description}


def _manual_project_changes(project: Child, probe: Child) -> dict[str, Any]:
    """Keeps the order's tag even if it was removed in Keystone, because it keeps K-ORC from adopting by name."""
    declared = declared_resource(project)
    found = probe.status.resource
    change: dict[str, Any] = {}

    tags = set(found.get("tags") or ())
    if len(tags | order_tags(project)) <= MOST_TAGS:
        tags |= order_tags(project)
    if tags != set(declared.get("tags") or ()):
        change["tags"] = sorted(tags) or None
    if found.get("description") != declared.get("description"):
        change["description"] = found.get("description")
    return change


def order_tags(project: Child) -> set[str]:
    """Returns the order's tag among those that the child declares. A child of the first release has no such tag."""
    return set(filter(is_order_tag, declared_resource(project).get("tags") or ()))


def _may_have_real_name(live: Child | None) -> bool:
    """True if a User or Service may get its real name, because K-ORC has created the resource under the interim one.

    Before that, K-ORC would adopt a foreign resource that has the real name.
    """
    if live is None:
        return False
    if not declares_temporary_name(live):
        return True
    return bool(live.status.id) and korc.is_available(live)


def _interim_name(live: Child | None, marker: str) -> str:
    if live is not None and declares_name(live):
        # Keep the existing temporary name. K-ORC may have used it already, and a restore can change the order's UID.
        return name_of(live)
    return f"{INTERIM}{marker}"


def _id_to_record(live: Child | None) -> str:
    """Returns the Keystone id for the annotation `KEYSTONE_ID`, or an empty string if the child gets no annotation.

    The annotation is first set by the write that replaces the interim name with the real one.
    """
    if live is None:
        return ""
    if not declares_temporary_name(live) and KEYSTONE_ID not in live.metadata.annotations:
        # This child never had a temporary name, so `ids.with_id_recorded` adds the annotation in a separate patch.
        return ""
    return live.status.id or live.metadata.annotations.get(KEYSTONE_ID, "")


# -- the name ---------------------------------------------------------------------------------------------------------


def name_of(child: Child) -> str:
    """Returns the name that K-ORC gives to the resource of a managed child."""
    return str(declared_resource(child).get("name") or child.metadata.name)


def declares_name(child: Child) -> bool:
    return "name" in declared_resource(child)


def declares_temporary_name(child: Child) -> bool:
    """True if a User or Service does not declare its real name yet."""
    return not declares_name(child) or name_of(child).startswith(INTERIM)


def _is_interim_name(name: str, child: Child) -> bool:
    """True for a name that the child's resource can have in Keystone before it gets its real one."""
    return name.startswith(INTERIM) or name == child.metadata.name


def awaits_real_name(child: Child) -> bool:
    """True if the resource of a User or Service exists, and the child does not declare its real name yet."""
    return child.kind != KORC_PROJECT and declares_temporary_name(child) and bool(child.status.id)


def never_had_real_name(child: Child) -> bool:
    """True if the child's resource does not exist or still has its interim name, so that it cannot be in use."""
    if not child.status.id:
        return can_adopt_only_own(child) or not declares_name(child)
    if child.kind == KORC_PROJECT:
        # A project is created with its real name, so it may be in use as soon as it exists.
        return False
    return _is_interim_name(str(child.status.resource.get("name")), child)


def renamed_to(child: Child, desired: Mapping[str, Any], probe: Child) -> str:
    """Returns the resource's name in Keystone if it was renamed manually, and otherwise an empty string.

    `probe` has read that name. The child's present name, the name in `desired` and an interim name do not count as a
    rename.
    """
    name = str(probe.status.resource.get("name") or "")
    present_name = name_of(child)
    next_name = desired["spec"]["resource"].get("name", "")
    if name.strip() in (present_name.strip(), next_name.strip()) or _is_interim_name(name, child):
        return ""
    return name


def was_started_by_other_order(child: Child, uid: str) -> bool:
    """True if the child has the interim name of an order with another uid."""
    name = name_of(child)
    return name.startswith(INTERIM) and not name.startswith(f"{INTERIM}{uid}")


# -- the owner --------------------------------------------------------------------------------------------------------


def describe_other_identity(child: Child, desired: Mapping[str, Any], ids: Ids) -> str:
    """Describes the child's resource if an earlier order of this name created it with another name or type.

    An example is `the user 'nova'`. The result is empty if the child is for the wanted resource.
    """
    if child.status.id and child.status.id == ids.get(child.kind):
        # The ID matches the order's status, so the resource belongs to this order even if its name or type differs.
        return ""
    live_type = declared_resource(child).get("type")
    resource = desired["spec"]["resource"]
    if live_type != resource.get("type"):
        return f"a service of type {live_type!r}"
    if not declares_temporary_name(child) and name_of(child) != resource["name"]:
        return f"the {child.kind.kind.lower()} {name_of(child)!r}"
    return ""


def can_adopt_only_own(child: Child) -> bool:
    """True if the child has an order's tag or an interim name, so that K-ORC cannot adopt a foreign resource for it."""
    if child.kind == KORC_PROJECT:
        return bool(order_tags(child))
    return child.kind in BY_NAME and name_of(child).startswith(INTERIM)


def is_order_tag(tag: object) -> bool:
    """True for the tag with which an order creates its project."""
    return str(tag).startswith(_TAG)


def trusted_ids(marks: OwnershipMarks, observed: Observed) -> Ids:
    """Returns the ids in the order's status, unless a tenant can have written them."""
    return {} if marks.is_on_target else observed.ids


def known_id(child: Child, ids: Ids) -> str:
    """Returns the Keystone id of the resource that the order created, or an empty string if it is not recorded."""
    return child.metadata.annotations.get(KEYSTONE_ID) or ids.get(child.kind, "")


def has_adopted_foreign(child: Child, ids: Ids) -> bool:
    """True if K-ORC has adopted a resource other than the one that the order created."""
    if not child.status.id or not _can_adopt_foreign(child):
        return False
    own_id = known_id(child, ids)
    return bool(own_id) and own_id != child.status.id


def must_be_detached(child: Child, marks: OwnershipMarks, observed: Observed) -> bool:
    """True if the child has adopted a foreign resource, by evidence that suffices to leave that resource in Keystone.

    Any status suffices for a project, which a tenant may retain anyway. A user or service must not outlive its order.
    """
    return has_adopted_foreign(child, observed.ids if child.kind == KORC_PROJECT else trusted_ids(marks, observed))


def is_safe_to_delete(child: Child, ids: Ids) -> bool:
    """True if deleting the child cannot delete a foreign resource in Keystone."""
    if not _can_adopt_foreign(child):
        return True
    if not child.status.id:
        # Without an ID, K-ORC would delete any Keystone resource that has this name.
        return False
    return not has_adopted_foreign(child, ids)


def _can_adopt_foreign(child: Child) -> bool:
    return child.kind in BY_NAME and is_managed(child) and not can_adopt_only_own(child)


def reported_id(child: Child | None, desired: Mapping[str, Any], ids: Ids) -> str:
    """Returns the Keystone id for the order's status."""
    if child is None:
        return ""
    if not is_managed(child):
        return child.status.id
    if "resource" in desired["spec"] and describe_other_identity(child, desired, ids):
        return ""
    if not child.status.id or has_adopted_foreign(child, ids):
        # Keep reporting the previous ID, because it identifies the resource that this order created.
        return ids.get(child.kind, "")
    if child.kind == KORC_PROJECT:
        # Prefer the recorded ID, because K-ORC may have replaced the project with a new one.
        return child.metadata.annotations.get(KEYSTONE_ID) or child.status.id
    return child.status.id


# -- the policy -------------------------------------------------------------------------------------------------------


def is_managed(child: Child) -> bool:
    """True if K-ORC creates and updates the child's resource, and False for an import."""
    return bool(child.spec.get("managementPolicy", "managed") == "managed")


def keeps_resource_on_delete(child: Child) -> bool:
    """True if the resource stays in Keystone when the child is deleted."""
    options = child.spec.get("managedOptions") or {}
    return not is_managed(child) or options.get("onDelete") == "detach"


def declares_disabled(child: Child) -> bool:
    return declared_resource(child).get("enabled") is False
