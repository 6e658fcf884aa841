"""Establishes whether a managed child's resource in Keystone belongs to the order.

Before K-ORC creates a resource it searches for one: a Project by name, domain and tags, a User by name and domain, a
Service by name and type. It adopts a match, and later deletes it together with the object. So the search must match
only the order's own resource:

- A Project is created with a tag that has the order's uid.
- A User or Service is created without a name. K-ORC then uses the object's name, which carries the order's hash. The
  child gets its name once it has an id, and in the same write an annotation with that id.

Children of an earlier release, and of the reference operator, have neither tag nor annotation. They are compared with
the id in the order's status, and a different id may be a foreign resource. An order with `adopt` accepts any resource
of the name, so its children are named from the start.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.api.korc import KorcObject
from workflows.reconcile import korc

BY_NAME = {"Project": ("name", "domainRef"), "User": ("name", "domainRef"), "Service": ("type", "name")}
"""The kinds that K-ORC adopts and deletes by name, with the fields by which it searches."""

KEYSTONE_ID = "c5c3.io/keystone-id"
"""Annotation of a User or Service: the id in Keystone of the resource that got the child's name."""

_TAG = "c5c3-order-"

Ids = Mapping[str, str]
"""The Keystone ids in the order's status, by the kind of their child."""


def declared(wanted: Mapping[str, Any], live: KorcObject | None, uid: str, *, adopt: bool) -> dict[str, Any]:
    """The manifest for the child's current stage. Existing tags stay, and so does a name without an annotation.

    uid    the order's uid
    adopt  the order adopts an existing resource of the name
    """
    resource, meta = dict(wanted["spec"]["resource"]), wanted["metadata"]
    if wanted["kind"] == "Project":
        tags = _resource(live).get("tags") if live else [f"{_TAG}{uid}"]
        resource |= {"tags": tags} if tags else {}
    elif not adopt and (live is None or (_unnamed(live) and not (live.status.id and korc.available(live)))):
        del resource["name"]
    elif live is not None and (_unnamed(live) or KEYSTONE_ID in live.metadata.annotations):
        id_ = live.status.id or live.metadata.annotations.get(KEYSTONE_ID)
        meta = {**meta, "annotations": {**meta.get("annotations", {}), **({KEYSTONE_ID: id_} if id_ else {})}}
    return {**wanted, "metadata": meta, "spec": {**wanted["spec"], "resource": resource}}


def only_ours(kind: str, child: KorcObject) -> bool:
    """True if K-ORC can find nothing but the order's own resource for the child."""
    if kind == "Project":
        return any(str(tag).startswith(_TAG) for tag in _resource(child).get("tags") or ())
    return kind in BY_NAME and _unnamed(child)


def gets_name(kind: str, child: KorcObject) -> bool:
    """True if the child's resource exists and has yet to get its name."""
    return kind != "Project" and _unnamed(child) and bool(child.status.id)


def never_named(kind: str, child: KorcObject) -> bool:
    """True if the child cannot be in use: it has no resource, or the resource still has the object's name."""
    if not child.status.id:
        return only_ours(kind, child)
    return kind != "Project" and str(child.status.resource.get("name")) == child.metadata.name


def known_id(kind: str, child: KorcObject, ids: Ids) -> str:
    """The id in Keystone of the resource that the order made, as far as it is known."""
    return child.metadata.annotations.get(KEYSTONE_ID) or ids.get(kind, "")


def is_anothers(kind: str, child: KorcObject, ids: Ids) -> bool:
    """True if K-ORC has adopted a resource other than the one that the order created."""
    if kind not in BY_NAME or not _managed(child) or not child.status.id or only_ours(kind, child):
        return False
    known = known_id(kind, child, ids)
    return bool(known) and known != child.status.id


def reported_id(kind: str, child: KorcObject | None, ids: Ids) -> str:
    """The id for the order's status. The previous id stays while K-ORC reports no id or a foreign one."""
    if child is None:
        return ""
    kept = _managed(child) and (not child.status.id or is_anothers(kind, child, ids))
    return ids.get(kind, "") if kept else child.status.id


def deletable(kind: str, child: KorcObject, ids: Ids) -> bool:
    """True if K-ORC deletes nothing but the order's own resource together with the child."""
    if kind not in BY_NAME or not _managed(child) or only_ours(kind, child):
        return True
    return bool(child.status.id) and not is_anothers(kind, child, ids)


def _managed(child: KorcObject) -> bool:
    return bool(child.spec.get("managementPolicy", "managed") == "managed")


def _unnamed(child: KorcObject) -> bool:
    return "name" not in _resource(child)


def _resource(child: KorcObject | None) -> dict[str, Any]:
    return (child.spec.get("resource") or {}) if child else {}
