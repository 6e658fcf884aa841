"""Establishes whether a managed child's resource in Keystone belongs to the order.

Before K-ORC creates a resource it searches for one: a Project by name, domain and tags, a User by name and domain, a
Service by name and type. It adopts a match, and later deletes it together with the object. So the search must match
only the order's own resource:

- A Project is created with a tag that has the order's uid.
- A User or Service is created under an interim name with the order's uid, which no order may ask for. The child gets
  its real name once it has an id, and in the same write an annotation with that id.

A nameless child was begun by an earlier release. K-ORC uses the object's name for it, which another order may have
asked for. It gets the interim name while it has no id, and its real name only if no other child reports that id.

Children of the first release, and of CobaltCore, have neither tag nor annotation. They are compared with
the id in the order's status, and a different id may be a foreign resource. An order with `adopt` accepts any resource
of the name, so its children are named from the start.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import KORC_PROJECT, KORC_SERVICE, KORC_USER, Kind
from workflows.keystone import korc
from workflows.reconcile.observed import Seen

BY_NAME = {KORC_PROJECT: ("name", "domainRef"), KORC_USER: ("name", "domainRef"), KORC_SERVICE: ("type", "name")}
"""The kinds that K-ORC adopts and deletes by name, with the fields by which it searches."""

ENDPOINT_FIELDS = ("serviceRef", "interface", "url")
"""The fields by which K-ORC searches for an Endpoint."""

KEYSTONE_ID = "c5c3.io/keystone-id"
"""Annotation of a User or Service: the id in Keystone of the resource that got the child's name."""

INTERIM = "c5c3-new-"
"""The prefix of interim names. The uid follows it, but a restore changes the order's uid."""

SHARED = "c5c3.io/shared-user"
"""Annotation of a User that was found to report the same id as another order's."""

ADOPTS = "c5c3.io/adopts"
"""Annotation of a Service: the order's `adopt`. A removal needs it after the block has left the spec."""

_TAG = "c5c3-order-"

Ids = Mapping[Kind, str]
"""The Keystone ids in the order's status, by the kind of their child."""


def declared(wanted: Mapping[str, Any], live: Child | None, uid: str, *, adopt: bool) -> dict[str, Any]:
    """The manifest to write now, which depends on how far K-ORC has got.

    uid    the order's uid
    adopt  the order adopts an existing resource of the name
    """
    resource = dict(wanted["spec"]["resource"])
    annotations = {}

    if live is not None and declares_disabled(live):
        resource["enabled"] = False  # an order never enables what an administrator has disabled

    has_recorded_adopt = live is not None and ADOPTS in live.metadata.annotations
    if wanted["kind"] == KORC_SERVICE and (adopt or has_recorded_adopt):
        annotations[ADOPTS] = "true" if adopt else "false"

    if wanted["kind"] == KORC_PROJECT:
        if tags := _project_tags(live, uid):
            resource["tags"] = tags
    elif adopt or _may_have_real_name(live):
        if keystone_id := _id_to_record(live):
            annotations[KEYSTONE_ID] = keystone_id
    elif interim_name := _interim_name(live, uid):
        resource["name"] = interim_name
    else:
        del resource["name"]

    meta = wanted["metadata"]
    if annotations:
        meta = {**meta, "annotations": {**meta.get("annotations", {}), **annotations}}
    return {**wanted, "metadata": meta, "spec": {**wanted["spec"], "resource": resource}}


def _project_tags(live: Child | None, uid: str) -> list[str]:
    """A new Project gets the order's tag. An existing one keeps its tags."""
    if live is None:
        return [f"{_TAG}{uid}"]
    return _resource(live).get("tags") or []


def _may_have_real_name(live: Child | None) -> bool:
    """True once K-ORC has made the resource. Before that, the real name could match a foreign resource."""
    if live is None:
        return False
    if not is_interim(live):
        return True
    return bool(live.status.id) and korc.available(live)


def _interim_name(live: Child | None, uid: str) -> str | None:
    """The name until the resource exists. None for a nameless child that has a resource, which stays nameless."""
    if live is not None and not is_nameless(live):
        return name_of(live)
    if live is not None and live.status.id:
        return None
    return f"{INTERIM}{uid}"


def _id_to_record(live: Child | None) -> str:
    """The write that gives the real name records the id, and later writes keep it."""
    if live is None:
        return ""
    if not is_interim(live) and KEYSTONE_ID not in live.metadata.annotations:
        return ""  # the child was named from the start
    return live.status.id or live.metadata.annotations.get(KEYSTONE_ID, "")


def declares_disabled(child: Child) -> bool:
    return _resource(child).get("enabled") is False


def renamed_to(child: Child, wanted: Mapping[str, Any], probe: Child) -> str:
    """The name that the probe has found, unless the product has given it or is about to."""
    name = str(probe.status.resource.get("name") or "")
    ours = (name_of(child), wanted["spec"]["resource"].get("name", ""))
    return "" if name.strip() in map(str.strip, ours) or is_interim_name(name, child) else name


def other_identity(child: Child, wanted: Mapping[str, Any], ids: Ids) -> str:
    """Describes the resource for which an earlier order of this name has made the child, if it is not the wanted one.

    A child whose id is in the order's status is this order's. A difference is then an edit of the child, or a change
    that the kind allows.
    """
    if child.status.id and child.status.id == ids.get(child.kind):
        return ""
    live = _resource(child)
    resource = wanted["spec"]["resource"]
    if live.get("type") != resource.get("type"):
        return f"a service of type {live.get('type')!r}"
    if not is_interim(child) and name_of(child) != resource["name"]:
        return f"the {child.kind.kind.lower()} {name_of(child)!r}"
    return ""


def begun_by_another(child: Child, uid: str) -> bool:
    """True if the child has the interim name of an order with another uid."""
    return name_of(child).startswith(INTERIM) and name_of(child) != f"{INTERIM}{uid}"


def only_ours(child: Child) -> bool:
    """True if K-ORC can find nothing but the order's own resource for the child."""
    if child.kind == KORC_PROJECT:
        return any(map(is_tag, _resource(child).get("tags") or ()))
    return child.kind in BY_NAME and name_of(child).startswith(INTERIM)


def is_tag(tag: object) -> bool:
    """True for the tag with which an order creates its project."""
    return str(tag).startswith(_TAG)


def gets_name(child: Child) -> bool:
    """True if the child's resource exists and has yet to get its name."""
    return child.kind != KORC_PROJECT and is_interim(child) and bool(child.status.id)


def never_named(child: Child) -> bool:
    """True if the child cannot be in use: it has no resource, or the resource still has its interim name."""
    if not child.status.id:
        return only_ours(child) or is_nameless(child)
    return child.kind != KORC_PROJECT and is_interim_name(str(child.status.resource.get("name")), child)


def is_shared(child: Child, seen: Seen) -> bool:
    """True if another managed child has the same resource. One that has only adopted it so far does not count."""
    others = (other for other in seen.of_kind(child.kind) if other.metadata.uid != child.metadata.uid)
    owners = (other for other in others if not (is_kept(other) or is_interim(other)))
    return bool(child.status.id) and any(other.status.id == child.status.id for other in owners)


def known_id(child: Child, ids: Ids) -> str:
    """The id in Keystone of the resource that the order made, as far as it is known."""
    return child.metadata.annotations.get(KEYSTONE_ID) or ids.get(child.kind, "")


def is_anothers(child: Child, ids: Ids) -> bool:
    """True if K-ORC has adopted a resource other than the one that the order created."""
    if child.kind not in BY_NAME or not _managed(child) or not child.status.id or only_ours(child):
        return False
    known = known_id(child, ids)
    return bool(known) and known != child.status.id


def reported_id(child: Child | None, wanted: Mapping[str, Any], ids: Ids) -> str:
    """The id for the order's status. The previous id stays while K-ORC reports no id or a foreign one."""
    if child is None:
        return ""
    if _managed(child) and "resource" in wanted["spec"] and other_identity(child, wanted, ids):
        return ""
    kept = _managed(child) and (not child.status.id or is_anothers(child, ids))
    return ids.get(child.kind, "") if kept else child.status.id


def deletable(child: Child, ids: Ids) -> bool:
    """True if K-ORC deletes nothing but the order's own resource together with the child."""
    if child.kind not in BY_NAME or not _managed(child) or only_ours(child):
        return True
    return bool(child.status.id) and not is_anothers(child, ids)


def _managed(child: Child) -> bool:
    return bool(child.spec.get("managementPolicy", "managed") == "managed")


def is_kept(child: Child) -> bool:
    """True if the resource stays in Keystone when the child is deleted."""
    return not _managed(child) or (child.spec.get("managedOptions") or {}).get("onDelete") == "detach"


def name_of(child: Child) -> str:
    """The name that K-ORC gives to the resource of a managed child."""
    return str(_resource(child).get("name") or child.metadata.name)


def is_nameless(child: Child) -> bool:
    return "name" not in _resource(child)


def is_interim(child: Child) -> bool:
    """True if a User or Service does not declare its real name yet."""
    return is_nameless(child) or name_of(child).startswith(INTERIM)


def is_interim_name(name: str, child: Child) -> bool:
    """True for a name that the child's resource can have in Keystone before it gets its real one."""
    return name.startswith(INTERIM) or name == child.metadata.name


def _resource(child: Child | None) -> dict[str, Any]:
    return (child.spec.get("resource") or {}) if child else {}
