"""Stand-in for K-ORC's RoleAssignment, a kind that came after the K-ORC that is served here, over the real Keystone.

It does what K-ORC's commit c22784ca does (`internal/controllers`), its mistakes included:

- A failed list counts as an empty one, also after a gateway's 404. An assignment that was made may be given up, and one
  that was to be removed may stay.
- A list also matches an inherited grant, which is then adopted, and cannot be deleted.
- The pause after an error doubles up to 1,000 s. After a terminal error only an event causes another attempt.
- Only the login's Secret and the references of `spec.resource` are guarded against deletion. The references get the
  finalizer before a grant is created, and not when it is adopted. An import's role, actor and scope can go at any time.

It differs from that commit in these points:

- It retries a grant after a transport error, as v3.0.0-pre2 does. That commit gives up.
- It ignores `spec.resyncPeriod`, and writes no `status.lastSyncTime`.
- A Secret wakes its assignments only when it gets new data. In K-ORC, every event of the Secret does.
- An Available dependency also wakes them when its id changes.
"""

import base64
import contextlib
import datetime
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

import kopf

from deploy.local.standins.cloud import Cloud, Refused, Unauthorized, Unreachable, Unusable
from deploy.local.standins.loop import GONE, Cluster, ClusterError, Key, Object, Rings, key_of

GROUP, VERSION = "openstack.k-orc.cloud", "v1alpha1"
API = f"{GROUP}/{VERSION}"
RESOURCE = f"{API}/roleassignments"
FINALIZER = f"{GROUP}/roleassignment"
MANAGER = f"{GROUP}/roleassignmentcontroller"
"""The field manager on dependencies. On an assignment, finalizer and status each have their own."""
# Field of the assignment -> kind, resource, and the field of status.resource that holds its id. In K-ORC's order.
REFS = {
    "roleRef": ("Role", f"{API}/roles", "roleID"),
    "userRef": ("User", f"{API}/users", "userID"),
    "groupRef": ("Group", f"{API}/groups", "groupID"),
    "projectRef": ("Project", f"{API}/projects", "projectID"),
    "domainRef": ("Domain", f"{API}/domains", "domainID"),
}
KINDS = {kind: resource for kind, resource, _ in REFS.values()} | {"Secret": "v1/secrets"}
# The same ids as filters of Keystone's list.
FILTERS = {
    "roleID": "role.id",
    "userID": "user.id",
    "groupID": "group.id",
    "projectID": "scope.project.id",
    "domainID": "scope.domain.id",
}

# K-ORC's reason and message if a list has several rows, by the purpose of the list.
READ = ("UnrecoverableError", "found more than one matching role assignment for the same (role, actor, scope) tuple")
IMPORT = ("InvalidConfiguration", "found more than one matching OpenStack resource during import")
ADOPT = ("InvalidConfiguration", "found more than one matching OpenStack resource during adoption")
VERIFY = ("UnrecoverableError", "found more than one matching role assignment after creation")

cluster = Cluster()
# Both caches are filled by the watches, so a reconciliation reads nothing from the API server.
known: dict[Key, Object] = {}
used: dict[tuple[str, str, str], Object] = {}
"""Possible dependencies of assignments, by kind, namespace and name."""
synced: set[str] = set()
"""The namespaces whose assignments are all in `known`."""
clouds: dict[tuple[str, ...], Cloud] = {}


class Waiting(Exception):
    """A prerequisite is missing, which is not an error. `pause` is the requeue delay."""

    def __init__(self, message: str, pause: float | None = None) -> None:
        super().__init__(message)
        self.pause = pause


class Terminal(Exception):
    """K-ORC stops here until the spec changes; `reason` is the conditions'."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


class NotDeleted(Exception):
    """The assignment was listed, and its deletion has failed. K-ORC then still reports it as Available."""

    def __init__(self, ids: Object, cause: Exception) -> None:
        super().__init__(str(cause))
        self.ids = ids


async def reconcile(key: Key) -> float | None:
    seen = known.get(key)
    if seen is None:
        return GONE
    if "deletionTimestamp" in seen["metadata"]:
        return await _reported(seen, _removed)
    progressing = _condition(seen, "Progressing")
    current = progressing.get("observedGeneration") == seen["metadata"]["generation"]
    if progressing.get("status") == "False" and current:
        return None
    return await _reported(seen, _made)


async def _reported(seen: Object, work: Callable[[Object], Awaitable[Object | None]]) -> float | None:
    """Runs `work` and writes the status. `work` returns the assignment's ids, or None to report nothing."""
    try:
        if ids := await work(seen):
            await _report(seen, ids, ("False", "Success", "OpenStack resource is up to date"))
    except Waiting as wait:
        await _report(seen, None, ("True", "Progressing", str(wait)))
        return wait.pause
    except Terminal as end:
        await _report(seen, None, ("False", end.reason, str(end)))
    except NotDeleted as error:
        await _report(seen, error.ids, ("True", "TransientError", str(error)))
        raise
    except (Unusable, Unreachable, Unauthorized, Refused, ClusterError) as error:
        await _report(seen, None, ("True", "TransientError", str(error)))
        raise
    return None


async def _made(seen: Object) -> Object:
    """The ids of the assignment, which is found, imported or made."""
    await _with_finalizer(RESOURCE, seen, f"{MANAGER}/finalizer")
    cloud = await _cloud(seen)
    old = (seen.get("status") or {}).get("resource") or {}
    vanished = _whole(old) and not await _listed(cloud, old, READ)
    if seen["spec"].get("managementPolicy", "managed") == "unmanaged":
        if vanished:
            raise Terminal("UnrecoverableError", "role assignment has been deleted from OpenStack")
        ids = await _dependencies(seen)
        if not (found := await _listed(cloud, ids, IMPORT)):
            raise Waiting("Waiting for OpenStack resource to be created externally", 15)
        return found
    try:
        if found := await _listed(cloud, await _dependencies(seen), ADOPT):
            return found
    except Waiting:
        pass  # the same wait is reported below, after the ready dependencies are guarded
    ids = await _dependencies(seen, guard=True)
    try:
        await cloud.request("PUT", _path(ids), 204)
    except Refused as error:
        if error.status not in (409, 501):
            raise
        raise _stopped(error) from None
    except Unauthorized as error:
        raise _stopped(error) from None
    if not (found := await _listed(cloud, ids, VERIFY)):
        raise Terminal("UnrecoverableError", "role assignment succeeded but could not be found in OpenStack")
    return found


def _stopped(error: Exception) -> Terminal:
    return Terminal("InvalidConfiguration", f"invalid configuration creating role assignment: {error}")


async def _removed(seen: Object) -> None:
    """Revokes the assignment if Keystone lists it."""
    finalizers = seen["metadata"].get("finalizers", [])
    if FINALIZER not in finalizers:
        return
    if others := [each for each in finalizers if each != FINALIZER]:
        raise Waiting("\n".join(f"Waiting for finalizer {each} to be removed" for each in others))
    spec, old = seen["spec"], (seen.get("status") or {}).get("resource")
    detached = spec.get("managedOptions", {}).get("onDelete") == "detach"
    if spec.get("managementPolicy", "managed") == "managed" and not detached:
        cloud, found = await _cloud(seen), None
        if old is None:
            with contextlib.suppress(Waiting):
                found = await _listed(cloud, await _dependencies(seen), ADOPT)
        elif _whole(old):
            found = await _listed(cloud, old, READ)
        if found:
            try:
                await cloud.request("DELETE", _path(found), 204)
            except (Unreachable, Unauthorized, Refused) as error:
                raise NotDeleted(found, error) from None
    # Removed by server-side apply, as in K-ORC, so the finalizer stays if another field manager also owns it.
    await cluster.apply(RESOURCE, seen, f"{MANAGER}/finalizer", {})


def _whole(ids: Object) -> bool:
    """Whether they name a role, an actor and a scope."""
    return "roleID" in ids and bool({"userID", "groupID"} & set(ids)) and bool({"projectID", "domainID"} & set(ids))


async def _listed(cloud: Cloud, ids: Object, if_several: tuple[str, str]) -> Object | None:
    """The ids of the assignment that Keystone lists for these."""
    found = await cloud.items("role_assignments", {FILTERS[field]: str(value) for field, value in ids.items()})
    if not found:
        return None
    if len(found) > 1:
        raise Terminal(*if_several)
    one = found[0]
    values = {
        "roleID": one["role"],
        "userID": one.get("user"),
        "groupID": one.get("group"),
        "projectID": one["scope"].get("project"),
        "domainID": one["scope"].get("domain"),
    }
    return {field: value["id"] for field, value in values.items() if value}


async def _cloud(seen: Object) -> Cloud:
    """The client for the assignment's credentials, whose Secret is guarded for an import too."""
    ref, namespace = seen["spec"]["cloudCredentialsRef"], seen["metadata"]["namespace"]
    secret = used.get(("Secret", namespace, ref["secretName"]))
    if secret is None:
        raise Waiting(f"Waiting for Secret/{ref['secretName']} to be created")
    await _with_finalizer(KINDS["Secret"], secret, MANAGER)
    data = {name: base64.b64decode(value).decode() for name, value in (secret.get("data") or {}).items()}
    values = (data.get("clouds.yaml", ""), data.get("cacert", ""), ref["cloudName"])
    if values not in clouds:
        clouds[values] = Cloud(values[0], values[1] or None, values[2])
    await clouds[values].connect()
    return clouds[values]


async def _dependencies(seen: Object, *, guard: bool = False) -> Object:
    """The Keystone ids of the dependencies.

    Raises one Waiting for all unready ones. With `guard`, adds the finalizer to the ready ones.
    """
    ids, waits = {}, []
    namespace = seen["metadata"]["namespace"]
    for field, name in _references(seen):
        kind, resource, id_field = REFS[field]
        there = used.get((kind, namespace, name))
        if there is None:
            waits.append(f"Waiting for {kind}/{name} to be created")
        elif (id_ := _ready_id(there)) is None:
            waits.append(f"Waiting for {kind}/{name} to be ready")
        else:
            ids[id_field] = id_
            if guard:
                await _with_finalizer(resource, there, MANAGER)
    if waits:
        raise Waiting("\n".join(waits))
    return ids


def _ready_id(there: Object) -> str | None:
    """The id of something that is Available."""
    return (there.get("status") or {}).get("id") if _condition(there, "Available").get("status") == "True" else None


async def _with_finalizer(resource: str, seen: Object, manager: str) -> None:
    """Adds the finalizer and updates the cache ahead of the watch event."""
    if FINALIZER in seen["metadata"].get("finalizers", []):
        return
    live = await cluster.apply(resource, seen, manager, {"metadata": {"finalizers": [FINALIZER]}})
    if live is None:
        return
    meta = live["metadata"]
    if resource == RESOURCE:
        known[meta["namespace"], meta["name"]] = live
    else:
        used[live["kind"], meta["namespace"], meta["name"]] = live


def _references(seen: Object) -> Iterator[tuple[str, str]]:
    spec = seen["spec"]
    joined = spec.get("resource") or (spec.get("import") or {}).get("filter") or {}
    return ((field, str(joined[field])) for field in REFS if field in joined)


def _path(ids: Object) -> str:
    scope = f"/projects/{ids['projectID']}" if "projectID" in ids else f"/domains/{ids['domainID']}"
    actor = f"/users/{ids['userID']}" if "userID" in ids else f"/groups/{ids['groupID']}"
    return f"{scope}{actor}/roles/{ids['roleID']}"


def _condition(seen: Object, type_: str) -> Object:
    conditions = (seen.get("status") or {}).get("conditions") or []
    return next((dict(c) for c in conditions if c["type"] == type_), {})


async def _report(seen: Object, ids: Object | None, progressing: tuple[str, str, str]) -> None:
    """Both conditions. Their time moves with any change of theirs, observedGeneration included, as K-ORC's does.

    Without ids the apply takes those away that an earlier one wrote.
    """
    if ids:
        available = ("True", "Success", "OpenStack resource is available")
    else:
        unknown = bool((seen.get("status") or {}).get("resource")) and progressing[0] == "True"
        available = ("Unknown" if unknown else "False", *progressing[1:])
    generation = seen["metadata"]["generation"]
    now = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    wanted = []
    for type_, (status, reason, message) in (("Available", available), ("Progressing", progressing)):
        fresh = {"type": type_, "status": status, "reason": reason, "message": message}
        fresh["observedGeneration"] = generation
        old = _condition(seen, type_)
        since = old.pop("lastTransitionTime", now)
        wanted.append({**fresh, "lastTransitionTime": since if old == fresh else now})
    body = {"status": {"conditions": wanted} | ({"resource": ids} if ids else {})}
    await cluster.apply(RESOURCE, seen, f"{MANAGER}/status", body, "status")


queue = Rings(reconcile)


async def release(key: Key) -> float | None:
    """Removes the finalizer from a deleted dependency (kind/namespace, name) once no assignment guards it.

    Like K-ORC, it decides from its cache. One list checks that the cache is complete, because after a restart a
    dependency's event can arrive before those of its assignments.
    """
    (kind, _, namespace), name = key[0].partition("/"), key[1]
    there = used.get((kind, namespace, name))
    if there is None or "deletionTimestamp" not in there["metadata"]:
        return GONE
    if namespace not in synced:
        if any((namespace, each["metadata"]["name"]) not in known for each in await cluster.items(RESOURCE, namespace)):
            return 0.2
        synced.add(namespace)
    if not any(other == namespace and _is_guarding(seen, there) for (other, _), seen in known.items()):
        await cluster.apply(KINDS[kind], there, MANAGER, {})
    return GONE


guards = Rings(release)


@kopf.on.event(GROUP, VERSION, "roleassignments")
async def assignment_moved(body: kopf.Body, type: str | None, **_: Any) -> None:
    """Enqueues the assignment and, once it is deleted, the release of its dependencies."""
    key = key_of(body)
    queue.ring(key)
    if type != "DELETED":
        known[key] = dict(body)
        return
    for kind, name in _uses(known.pop(key, dict(body))):
        guards.ring((f"{kind}/{key[0]}", name))


@kopf.on.event(GROUP, VERSION, "roles")
@kopf.on.event(GROUP, VERSION, "users")
@kopf.on.event(GROUP, VERSION, "groups")
@kopf.on.event(GROUP, VERSION, "projects")
@kopf.on.event(GROUP, VERSION, "domains")
@kopf.on.event("v1", "secrets")
async def used_moved(body: kopf.Body, type: str | None, **_: Any) -> None:
    """Enqueues the assignments that this change may unblock, and the object's release if it is being deleted."""
    (namespace, name), kind = key_of(body), str(body["kind"])
    before, now = used.pop((kind, namespace, name), None), None
    if type != "DELETED":
        now = used[kind, namespace, name] = dict(body)
    if now is not None and _usable(now) and (before is None or _usable(before) != _usable(now)):
        for other, seen in list(known.items()):
            if other[0] == namespace and (kind, name) in set(_uses(seen)):
                queue.ring(other)
    meta = body["metadata"]
    if type != "DELETED" and "deletionTimestamp" in meta and FINALIZER in meta.get("finalizers", []):
        guards.ring((f"{kind}/{namespace}", name))


def _usable(there: Object) -> object:
    """The value that an assignment waits for: a Secret's data, or the id of an Available object."""
    return there.get("data") if there["kind"] == "Secret" else _ready_id(there)


def _is_guarding(seen: Object, dependency: Object) -> bool:
    """True if the assignment delays the deletion of this object in its namespace."""
    kind, meta = dependency["kind"], dependency["metadata"]
    if kind != "Secret" and "resource" not in seen["spec"]:
        return False  # an import guards only its login
    if any(owner["uid"] == meta["uid"] for owner in seen["metadata"].get("ownerReferences", [])):
        return False  # the garbage collector deletes the assignment only after its owner
    return (kind, meta["name"]) in _uses(seen)


def _uses(seen: Object) -> Iterator[tuple[str, str]]:
    for field, name in _references(seen):
        yield REFS[field][0], name
    yield "Secret", str(seen["spec"]["cloudCredentialsRef"]["secretName"])
