"""Finds the application credentials that are newer than the backup, and gives each to its order as a child.

Nothing in the backup leads to them, and K-ORC cannot list them, so they would outlive their order. The order replaces
them like any previous generation (`activities.keystone.logins.generations`).
"""

import asyncio
import re
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from typing import NamedTuple

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import (
    KEYSTONE_APPLICATION_CREDENTIAL,
    KEYSTONE_SERVICE,
    KORC_APPLICATION_CREDENTIAL,
    KORC_USER,
    SECRET,
)
from activities.api.orders.identity import OrderRef
from activities.api.text.times import rfc3339
from activities.clients.kube.cluster import Cluster, Object
from activities.delivery.overlap import CREDENTIAL, RESTORED
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.deletion.revocation import NEVER_CREATED
from activities.keystone.logins.generations import NEWER, is_newer_than_backup
from activities.kinds.registry import ORDER_KINDS
from worker.cli.keystone import login, stored_credential
from worker.cli.keystone.config import AdminCloud
from worker.cli.keystone.lists import KeystoneLister, KeystoneRequestError, Row, for_each
from worker.cli.output.errors import CommandError
from worker.cli.restore.inventory import RestoredObjects, order_of

_ORDER_NAME = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
_NAME = re.compile(f"(?P<prefix>(?P<order>{_ORDER_NAME})-[0-9a-f]{{8}}-[a-z]+-){CREDENTIAL}[1-9][0-9]{{0,9}}")
_LONGEST_DESCRIPTION = 255
_LONGEST_LABEL = 63

Listed = Mapping[str, Sequence[Row] | str]
"""By the ID of a user, its application credentials, or the error with which listing them has failed."""
ListCredentials = Callable[[Child, Sequence[str]], Awaitable[Listed]]
"""Lists them for these users, which are in the same Keystone as this K-ORC User."""


class NewerCredential(NamedTuple):
    """The child for a credential that is newer than the backup, and the `status` that makes K-ORC skip its creation."""

    manifest: Object
    status: Object


class SearchResult(NamedTuple):
    """`unlisted` has the error of each User whose credentials are unknown."""

    newer: list[NewerCredential]
    unlisted: list[tuple[Child, str]]


async def search(inventory: RestoredObjects, list_credentials: ListCredentials) -> SearchResult:
    """Compares the credentials of each ordered user with the restored children."""
    by_keystone = defaultdict[tuple[str, ...], list[Child]](list)
    for child in inventory.children:
        if _is_ordered_user(child) and inventory.id_of(child):
            by_keystone[child.metadata.namespace, *child.spec["cloudCredentialsRef"].values()].append(child)
    result = SearchResult([], [])
    for users in by_keystone.values():
        listed = await list_credentials(users[0], [inventory.id_of(user) for user in users])
        for user in users:
            rows = listed[inventory.id_of(user)]
            if isinstance(rows, str):
                result.unlisted.append((user, rows))
            else:
                result.newer.extend(_newer_credentials(user, rows, inventory))
    return result


def _is_ordered_user(child: Child) -> bool:
    is_live = child.kind == KORC_USER and not child.deleting and not adoption.keeps_resource_on_delete(child)
    return is_live and order_of(child) is not None and not adoption.declares_temporary_name(child)


def _newer_credentials(user: Child, rows: Sequence[Row], inventory: RestoredObjects) -> Iterator[NewerCredential]:
    namespace = user.metadata.namespace
    for row in rows:
        order = _order_of_credential(row["name"], user, inventory)
        child = inventory.get(KORC_APPLICATION_CREDENTIAL, namespace, row["name"])
        # An interrupted run may have left a child without its status.
        if order is None or (child is not None and (child.status.id or not is_newer_than_backup(child))):
            continue
        marks = ORDER_KINDS[order.kind].marks(order, "")
        resource = {"userRef": user.metadata.name, "secretRef": NEVER_CREATED}
        if description := row.get("description"):
            resource["description"] = description[:_LONGEST_DESCRIPTION]
        credential = {**user.spec["cloudCredentialsRef"], "secretName": marks.prefix + korc.USERS_LOGIN}
        meta = {"name": row["name"], "namespace": namespace, "labels": marks.labels, "annotations": {RESTORED: NEWER}}
        spec = {"cloudCredentialsRef": credential, "managementPolicy": "managed", "resource": resource}
        reported = {"name": row["name"], "projectID": row["project_id"]}
        if row.get("expires_at"):
            reported["expiresAt"] = rfc3339(datetime.fromisoformat(row["expires_at"]).replace(tzinfo=UTC))
        yield NewerCredential({"metadata": meta, "spec": spec}, {"id": row["id"], "resource": reported})


def _order_of_credential(name: str, user: Child, inventory: RestoredObjects) -> OrderRef | None:
    """Returns the order that creates credentials of this name for the user, even if the backup predates that order.

    A user can give its own credentials any name, so only an order in the namespace of the user's order counts.
    """
    match = _NAME.fullmatch(name)
    owner = order_of(user)
    if match is None or owner is None or len(match["order"]) > _LONGEST_LABEL:
        return None
    sibling = owner.model_copy(update={"kind": KEYSTONE_APPLICATION_CREDENTIAL.kind, "name": match["order"]})
    candidates = [owner, sibling] if owner.kind == KEYSTONE_SERVICE.kind else [sibling]
    # If the cluster was renamed, the children of these two orders can have different cluster names.
    candidates += [order for order in inventory.credential_orders(user) if order.namespace == owner.namespace]
    return next((each for each in candidates if ORDER_KINDS[each.kind].marks(each, "").prefix == match["prefix"]), None)


def from_keystone(management: Cluster, cloud: AdminCloud | None) -> ListCredentials:
    """Lists credentials as this admin, or else as the one with which K-ORC manages the users."""

    async def list_credentials(user: Child, ids: Sequence[str]) -> Listed:
        ref = user.spec["cloudCredentialsRef"]
        secret = await management.get(SECRET, user.metadata.namespace, ref["secretName"])
        try:
            with ExitStack() as files:
                data = (secret or {}).get("data") or {}
                admin = cloud or files.enter_context(stored_credential.cloud_in(data, ref["cloudName"]))
                return await asyncio.to_thread(_list_credentials, admin, ids)
        except CommandError as error:
            return dict.fromkeys(ids, error.message)

    return list_credentials


def _list_credentials(cloud: AdminCloud, ids: Sequence[str]) -> Listed:
    session, _ = login.connect(cloud)
    lister = KeystoneLister(session, cloud.auth_url)

    def of_user(id_: str) -> Sequence[Row] | str:
        try:
            return lister.list_related("user", id_, "application_credentials")
        except KeystoneRequestError as error:
            return str(error)

    with closing(session.session):
        return for_each(ids, of_user)
