"""Compares OpenBao's database roles and backups with the orders. It lists names, and reads no secret.

A namespace's backups are in the mount that its secret store names. A role is in use if the generator that fetches
from it belongs to an order. The order's status does not count, because a tenant can write it on a target cluster.
"""

import asyncio
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import PurePosixPath
from shlex import quote
from typing import NamedTuple

import hvac
from hvac.exceptions import Forbidden, InternalServerError, InvalidRequest, VaultError
from requests import RequestException

from activities.api.children.state import command_to_recreate
from activities.api.kubernetes.kinds import (
    CLUSTER_SECRET_STORE,
    MARIADB_DATABASE,
    PUSH_SECRET,
    STORE_KINDS,
    VAULT_DYNAMIC_SECRET,
)
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import ENGINE
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster
from activities.kinds.registry import ORDER_KINDS
from worker.cli.audit.inventory import AuditFinding, ComparisonResult, Inventory, Problem, not_checked
from worker.cli.cluster.orders import Order
from worker.cli.keystone.lists import for_each
from worker.cli.output.errors import CommandError
from worker.cli.output.suggestions import cli, with_cluster_options

_IF_OURS = "Unless it belongs to another management cluster"
_CHECK_POLICY = (
    "Check that the token is valid and may list this path (see the policy in docs/how-to/audit.md), that the secret"
    " stores name the right mount, and OpenBao's log"
)
_FOLDERS = {"openstack/keystone": "service-accounts/", "openstack/rabbitmq": ""}
"""A backup is at `KEY/NAMESPACE/ORDER/VALUE` + `credentials`, with a key of this table and its value."""


class KeyValueMount(NamedTuple):
    """A key-value engine in OpenBao. If `path` is empty, the first segment of each key is the engine's path."""

    path: str
    versioned: bool

    def listing(self, folder: str) -> str:
        path, below = self._split(folder)
        return f"{path}/metadata/{below}" if self.versioned else f"{path}/{below}"

    def deletion(self, key: str) -> str:
        path, below = self._split(key)
        return f"bao kv {'metadata delete' if self.versioned else 'delete'} -mount={quote(path)} {quote(below)}"

    def _split(self, key: str) -> tuple[str, str]:
        if self.path:
            return self.path, key
        path, _, below = key.partition("/")
        return path, below


Stores = Mapping[tuple[str, str, str], KeyValueMount]
"""The mounts of the secret stores, by kind, namespace and name."""


class _Lister:
    """Lists OpenBao's paths. `failures` has the cause for each path that OpenBao has rejected."""

    def __init__(self, client: hvac.Client) -> None:
        self._client = client
        self.failures: dict[str, str] = {}

    def keys(self, path: str) -> list[str]:
        """Returns no keys for a rejected path. Raises if OpenBao is sealed or unreachable."""
        try:
            answer = self._client.list(path)
        except (Forbidden, InvalidRequest, InternalServerError) as error:
            self.failures[path.rstrip("/")] = " ".join(str(error).split())
            return []
        return list(answer["data"]["keys"]) if isinstance(answer, dict) else []

    def failed_parent(self, path: str) -> str | None:
        """Returns the rejected path that contains this one, if there is any."""
        return next((str(parent) for parent in PurePosixPath(path).parents if str(parent) in self.failures), None)

    def unchecked(self, path: str, order: str = "") -> AuditFinding:
        return not_checked(f"{path} could not be listed in OpenBao: {self.failures[path]}", _CHECK_POLICY, order)


def client() -> hvac.Client | None:
    """Returns a client that is set up by the variables of the `bao` command. None without an address or a token."""

    def variable(name: str) -> str | None:
        return os.environ.get(f"BAO_{name}", "").strip() or None

    if not (url := variable("ADDR")):
        return None
    cert = variable("CLIENT_CERT")
    key = variable("CLIENT_KEY")
    pair = (cert, key) if cert and key else None
    bao = hvac.Client(url, variable("TOKEN"), pair, variable("CACERT") or True, namespace=variable("NAMESPACE"))
    return bao if bao.token else None


async def audit_openbao(
    client: hvac.Client, management: Cluster, planes: Sequence[ControlPlane], inventory: Inventory
) -> ComparisonResult:
    """Finds the database roles and backups that are missing or left over.

    Raises CommandError if OpenBao is sealed or unreachable.
    """
    errors = []
    try:
        stores = await _read_stores(management)
    except ClusterError as error:
        # Without stores, no namespace has a mount, so only the database roles are compared.
        stores = {}
        errors.append(f"the backups were not audited, because the secret stores could not be listed: {error}")

    def findings() -> list[AuditFinding]:
        return [
            *_check_database_roles(_Lister(client), planes, inventory),
            *_check_backups(_Lister(client), planes, inventory, stores),
        ]

    try:
        result = ComparisonResult.of(await asyncio.to_thread(findings))
    except (VaultError, RequestException, OSError) as error:
        raise CommandError(f"OpenBao at {client.url} cannot be read: {' '.join(str(error).split())}") from None
    result.errors += errors
    if inventory.failed_lists:
        # The role and the backup of an unread order would look orphaned.
        result.findings = [finding for finding in result.findings if finding.problem is not Problem.LEFT_OVER]
        result.errors.append("OpenBao was not searched for leftovers, because some orders could not be read")
    return result


async def _read_stores(management: Cluster) -> Stores:
    stores = {}
    for kind in STORE_KINDS.values():
        with suppress(NotServed):
            for store in (await management.list(kind))["items"]:
                meta = store["metadata"]
                # The CRDs accept a store without a spec.
                if vault := store.get("spec", {}).get("provider", {}).get("vault"):
                    path = (vault.get("path") or "").strip("/").removesuffix("/data")
                    stores[kind.kind, meta.get("namespace", ""), meta["name"]] = KeyValueMount(
                        path, vault.get("version") != "v1"
                    )
    return stores


def _check_database_roles(
    lister: _Lister, planes: Sequence[ControlPlane], inventory: Inventory
) -> Iterator[AuditFinding]:
    """Reports each MariaDBDatabase without its role in OpenBao, and each such role without an order."""
    roles = set(lister.keys(f"{ENGINE}/roles"))
    if lister.failures:
        yield lister.unchecked(f"{ENGINE}/roles")
        return
    by_key = {plane.key: plane for plane in planes}
    used, possible_owners = _roles_of_generators(inventory)
    for order in inventory.orders:
        plane = by_key.get(order.control_plane)
        if order.kind != MARIADB_DATABASE.kind or plane is None:
            continue
        role = _role_of(inventory.refs[order.ref], plane.namespace)
        if plane.assigns(order.namespace, order.ref.cluster):
            possible_owners[role] = order
        if inventory.is_serving(order) and role not in roles:
            yield AuditFinding(
                problem=Problem.MISSING,
                order=order.ref.workflow_id,
                text=f"the role {role} is not in OpenBao, so no new credential can be issued",
                remedy=f"{cli()} resync {order.ref.workflow_id}",
            )
    if not inventory.has_all(VAULT_DYNAMIC_SECRET):
        return
    prefixes = tuple(f"order.{plane.namespace}." for plane in planes)
    for role in sorted(roles - used):
        # The name of an order's short-lived role is that of its main role plus a suffix.
        main_role = role.rpartition("-")[0]
        if role.startswith(prefixes) and main_role not in used:
            yield _report_unused_role(role, possible_owners.get(role) or possible_owners.get(main_role))


def _role_of(ref: OrderRef, plane_namespace: str) -> str:
    return f"order.{plane_namespace}.{ORDER_KINDS[ref.kind].marks(ref, '').prefix.removesuffix('-')}"


def _roles_of_generators(inventory: Inventory) -> tuple[set[str], dict[str, Order]]:
    """Returns the roles whose generator has an order, and the possible order of each other generator's role.

    A possible order has the same namespace and name under another cluster name, as after a cluster's rename.
    """
    on_targets = {(order.kind, order.ref.key): order for order in inventory.orders if order.ref.cluster}
    used = set()
    possible_owners = {}
    for owned in inventory.children:
        if owned.child.kind != VAULT_DYNAMIC_SECRET or owned.ref.kind != MARIADB_DATABASE.kind:
            continue
        role = _role_of(owned.ref, owned.child.metadata.namespace)
        if owned.order or owned.ref in inventory.by_labels:
            used.add(role)
        elif owned.ref.cluster and (namesake := on_targets.get((owned.ref.kind, owned.ref.key))):
            possible_owners[role] = namesake
    return used, possible_owners


def _report_unused_role(role: str, possible_owner: Order | None) -> AuditFinding:
    if possible_owner is not None:
        name = possible_owner.ref.workflow_id
        return AuditFinding(
            problem=Problem.NO_ORDER,
            order=name,
            text=f"the role {role} in OpenBao is named after this order, but no child object links the two",
            remedy=f"{cli()} explain {name}",
            is_note=True,
        )
    # Without -sync, OpenBao only queues the revocation, so a failure would go unnoticed.
    revocation = f"bao lease revoke -sync -prefix {quote(f'{ENGINE}/creds/{role}/')}"
    return AuditFinding(
        problem=Problem.LEFT_OVER,
        text=f"the role {role} in OpenBao has no order",
        remedy=f"{_IF_OURS}: {revocation} && bao delete {quote(f'{ENGINE}/roles/{role}')}",
    )


def _mounts_by_namespace(
    planes: Sequence[ControlPlane], inventory: Inventory, stores: Stores
) -> dict[str, KeyValueMount]:
    """Returns the mount of each namespace that may have backups."""
    mounts = {}
    for plane in planes:
        namespaces = {plane.namespace, *plane.spec.korc.service_registrations.allowed_namespaces}
        namespaces |= {owned.child.metadata.namespace for owned in inventory.of_plane(plane)}
        kind = plane.store_ref["kind"]
        name = plane.store_ref["name"]
        of_plane = stores.get((kind, "" if kind == CLUSTER_SECRET_STORE.kind else plane.namespace, name))
        for namespace in namespaces:
            # Fall back to the ControlPlane's store, because a deleted namespace has no store but may have left backups.
            if mount := stores.get((kind, namespace, name), of_plane):
                mounts[namespace] = mount
    return mounts


def _list_backups(lister: _Lister, mounts: Mapping[str, KeyValueMount]) -> dict[str, KeyValueMount]:
    """Lists the keys of all backups, and returns the mount of each."""
    keys = cache(lister.keys)
    folders = {}
    for namespace, mount in mounts.items():
        for top, inner in _FOLDERS.items():
            # Check the cached list of the parent folder first, to avoid a request for each of thousands of namespaces.
            if f"{namespace}/" in keys(mount.listing(top)):
                for order in keys(mount.listing(f"{top}/{namespace}")):
                    folders[f"{top}/{namespace}/{order}{inner}"] = mount
    leaves = for_each(folders, lambda folder: lister.keys(folders[folder].listing(folder)))
    return {
        f"{folder}{leaf}": mount
        for folder, mount in folders.items()
        for leaf in leaves[folder]
        if leaf in ("credentials", "application-credential")
    }


def _check_backups(
    lister: _Lister, planes: Sequence[ControlPlane], inventory: Inventory, stores: Stores
) -> Iterator[AuditFinding]:
    """Reports each backup without a PushSecret, and each PushSecret of a Ready order without its backup."""
    if not inventory.has_all(PUSH_SECRET):
        return
    pushed = {
        entry["match"]["remoteRef"]["remoteKey"]: owned
        for owned in inventory.children
        if owned.child.kind == PUSH_SECRET
        for entry in owned.child.spec.get("data") or ()
    }
    mounts = _mounts_by_namespace(planes, inventory, stores)
    stored = _list_backups(lister, mounts)
    for key in sorted(stored.keys() - pushed.keys()):
        text = f"the backup {key} in OpenBao has no order"
        yield AuditFinding(problem=Problem.LEFT_OVER, text=text, remedy=f"{_IF_OURS}: {stored[key].deletion(key)}")
    plane_keys = {plane.key for plane in planes}
    without_order = set(lister.failures)
    for key, owned in pushed.items():
        meta = owned.child.metadata
        # A namespace has no mount if its store uses another provider, so its backups are not expected in OpenBao.
        if key in stored or meta.namespace not in mounts:
            continue
        if not (owned.order and owned.order.control_plane in plane_keys and inventory.is_serving(owned.order)):
            continue
        if failed := lister.failed_parent(mounts[meta.namespace].listing(key)):
            without_order.discard(failed)
            yield lister.unchecked(failed, owned.ref.workflow_id)
        else:
            remedy = with_cluster_options(command_to_recreate(owned.child))
            yield owned.finding(Problem.MISSING, f"the backup {key} is not in OpenBao", remedy)
    yield from map(lister.unchecked, without_order)
