"""Fills an instance with the tenants of a large cloud, without running the product.

A tenant is a project, a user and a role assignment. Its rows go directly into Keystone's database. An ordered tenant
also has three Ready orders and their children, which go directly into etcd, because the API server would take minutes.
One tenant's objects pass the API server first, so that they are validated and have the size of real ones.
"""

import asyncio
import hashlib
import json
import uuid
from base64 import b64encode
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

import requests

from activities.api.children.manifests import ChildManifests
from activities.api.children.naming import claim_name
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.api.orders.identity import OrderRef, finalizer
from activities.api.planes.controlplane import ControlPlane
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.delivery.backup import push_spec
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from deploy.local import stack as stacks
from deploy.local.part import Stack
from deploy.local.parts import mariadb
from tests.bench.desk import PATIENCE, eventually
from tests.support.registry import REGISTRY

NAMESPACE = "team-a"
_GROUPS = 50
_PER_TRANSACTION = 128
"""etcd's limit."""
_TIME = "2026-01-01T00:00:00Z"


class Tenant(NamedTuple):
    name: str

    def id_of(self, noun: str) -> str:
        return hashlib.sha256(f"{noun}/{self.name}".encode()).hexdigest()[:32]


def tenants(stem: str, count: int) -> list[Tenant]:
    return [Tenant(f"{stem}-{number:05}") for number in range(count)]


def member_role(stack: Stack) -> str:
    return str(mariadb.execute(stack, ("SELECT id FROM keystone.role WHERE name = 'member'", ()))[0][0])


def fill_keystone(stack: Stack, added: Sequence[Tenant], *, in_groups: bool) -> None:
    """Each user has a password and the role `member`. With `in_groups`, it is also in one of some groups."""
    role = member_role(stack)
    statements: dict[str, list[tuple[object, ...]]] = {
        "project (id, name, extra, description, enabled, domain_id, parent_id, is_domain)": [
            (each.id_of("project"), each.name, "{}", "", 1, "default", "default", 0) for each in added
        ],
        "user (id, extra, enabled, domain_id)": [(each.id_of("user"), "{}", 1, "default") for each in added],
        "local_user (user_id, domain_id, name)": [(each.id_of("user"), "default", each.name) for each in added],
        "assignment (type, actor_id, target_id, role_id, inherited)": [
            ("UserProject", each.id_of("user"), each.id_of("project"), role, 0) for each in added
        ],
    }
    if in_groups:
        groups = tenants("group", _GROUPS)
        statements["`group` (id, domain_id, name, extra)"] = [
            (each.id_of("group"), "default", each.name, "{}") for each in groups
        ]
        statements["user_group_membership (user_id, group_id)"] = [
            (each.id_of("user"), groups[number % _GROUPS].id_of("group")) for number, each in enumerate(added)
        ]
    with mariadb.connect(stack, timeout=60) as connection, connection.cursor() as cursor:
        for table, rows in statements.items():
            marks = ", ".join(["%s"] * len(rows[0]))
            cursor.executemany(f"INSERT INTO keystone.{table} VALUES ({marks})", rows)
        cursor.execute(
            "INSERT INTO keystone.password (local_user_id, password_hash, created_at, created_at_int)"
            " SELECT id, 'unusable', NOW(), UNIX_TIMESTAMP() * 1000000 FROM keystone.local_user"
            " WHERE id NOT IN (SELECT local_user_id FROM keystone.password)"
        )
        connection.commit()


async def fill_cluster(stack: Stack, cluster: Cluster, plane: ControlPlane, added: Sequence[Tenant]) -> None:
    role = await asyncio.to_thread(member_role, stack)
    stored = [await _created(cluster, kind, body) for kind, body in _objects(added[0], plane, role)]
    puts = []
    for tenant in added[1:]:
        for (kind, body), first in zip(_objects(tenant, plane, role), stored, strict=True):
            meta = {**first["metadata"], **body["metadata"], "uid": str(uuid.uuid4())}
            del meta["resourceVersion"]
            value = {**body, "apiVersion": first["apiVersion"], "kind": kind.kind, "metadata": meta}
            puts.append({"requestPut": {"key": _encoded(_key(kind, meta)), "value": _encoded(json.dumps(value))}})
    # The API server's cache does not follow transactions with several objects.
    await stacks.kill_part(stack, "management")
    await asyncio.to_thread(_put, stack, puts)
    await stacks.start_part(stack, "management")
    for kind in dict(_objects(added[0], plane, role)):
        await eventually(partial(_is_cached, cluster, kind), PATIENCE)


async def _is_cached(cluster: Cluster, kind: Kind) -> bool:
    """Where the product runs, its watches have filled the cache. Until then, the server refuses a filtered list."""
    with suppress(ClusterError):
        await cluster.list(kind, labels={"absent": None})
        return True
    return False


async def _created(cluster: Cluster, kind: Kind, body: Object) -> Object:
    made = await cluster.create(kind, {key: value for key, value in body.items() if key not in ("kind", "status")})
    if "status" not in body:
        return made
    meta = made["metadata"]
    return await cluster.patch(kind, meta["namespace"], meta["name"], {"status": body["status"]}, sub="status")


def _put(stack: Stack, puts: Sequence[Object]) -> None:
    with requests.Session() as session:
        session.trust_env = False  # no proxy
        for start in range(0, len(puts), _PER_TRANSACTION):
            transaction = {"success": puts[start : start + _PER_TRANSACTION]}
            url = f"http://127.0.0.1:{stack.ports['etcd']}/v3/kv/txn"
            session.post(url, json=transaction, timeout=60).raise_for_status()


def _key(kind: Kind, meta: Object) -> str:
    resource = kind.plural if kind in (kinds.LEASE, kinds.SECRET) else f"{kind.group}/{kind.plural}"
    return f"/management/{resource}/{meta['namespace']}/{meta['name']}"


def _encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def _objects(tenant: Tenant, plane: ControlPlane, role: str) -> Iterator[tuple[Kind, Object]]:
    """The orders, and their children beside the plane."""
    name = tenant.name
    ids = {"userID": tenant.id_of("user"), "projectID": tenant.id_of("project"), "roleID": role}
    children = {}
    for kind, spec, reported in (
        (kinds.KEYSTONE_PROJECT, {}, ("projectID",)),
        (kinds.KEYSTONE_USER, {}, ("userID",)),
        (
            kinds.KEYSTONE_ROLE_ASSIGNMENT,
            {"userRef": {"name": name}, "projectRef": {"name": name}, "role": "member"},
            ids,
        ),
    ):
        declared = REGISTRY[kind.kind]
        ref = OrderRef(kind=kind.kind, cluster="", namespace=NAMESPACE, name=name)
        children[kind] = ChildManifests(declared.marks(ref, ""), plane)
        conditions = [_condition(each, "True") for each in ("Ready", *declared.condition_types_of({}))]
        order = {
            "metadata": {"namespace": NAMESPACE, "name": name, "finalizers": [finalizer(kind.kind)]},
            "spec": {"controlPlaneRef": {"namespace": plane.namespace, "name": plane.metadata.name}, **spec},
            "status": {"conditions": conditions, **{field: ids[field] for field in reported}},
        }
        yield kind, order

    project, user, grant = children.values()
    named = {"name": name, "domainRef": plane.domain_handle}
    with_password = {**named, "passwordRef": user.name("password-v1")}
    joins = {"roleRef": grant.name("role"), "userRef": user.name("user"), "projectRef": project.name("project")}
    for body, status in (
        (
            managed_manifest(project, kinds.KORC_PROJECT, "project", named),
            {"id": ids["projectID"], "resource": {"name": name}},
        ),
        (
            managed_manifest(user, kinds.KORC_USER, "user", with_password),
            {"id": ids["userID"], "resource": {"name": name}},
        ),
        (
            import_manifest(grant, kinds.KORC_ROLE, "role", {"name": "member"}),
            {"id": role, "resource": {"name": "member"}},
        ),
        (managed_manifest(grant, kinds.KORC_ROLE_ASSIGNMENT, "assignment", joins), {"resource": ids}),
    ):
        conditions = [_condition("Available", "True"), _condition("Progressing", "False")]
        yield body["kind"], {**body, "status": {**status, "conditions": conditions}}

    for suffix in ("password-v1", "source"):
        yield kinds.SECRET, {**user.child(kinds.SECRET, suffix), "data": {"password": _encoded("unusable")}}
    key = f"openstack/keystone/{plane.namespace}/{user.marks.prefix}/service-accounts/credentials"
    backup = {**user.child(kinds.PUSH_SECRET, "backup"), "spec": push_spec(plane, user.name("source"), key)}
    yield kinds.PUSH_SECRET, backup
    for owner, claimed in ((project, "Project"), (user, "User")):
        meta = {**owner.child(kinds.LEASE, "")["metadata"], "name": claim_name(plane.key, claimed, "Default", name)}
        yield kinds.LEASE, {"metadata": meta}


def _condition(type_: str, status: str) -> Object:
    words = {"reason": "Success", "message": "Set by the benchmark in place of a controller."}
    return {"type": type_, "status": status, **words, "observedGeneration": 1, "lastTransitionTime": _TIME}
