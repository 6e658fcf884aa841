"""The orders of one self-test, and the test of their credentials."""

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace

from keystoneauth1.access import AccessInfoV3

from activities.api.kubernetes.kinds import KEYSTONE_APPLICATION_CREDENTIAL, KORC_ROLE_ASSIGNMENT
from activities.api.orders import gates
from activities.api.orders.identity import OrderRef
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone import projects, role_assignment
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.orders import Order
from worker.cli.explain.remedies import Remedy, remedy
from worker.cli.keystone import login, stored_credential
from worker.cli.manifests.team import orders_of
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.suggestions import with_cluster_options

# -- orders ------------------------------------------------------------------------------------------------------------
# The orders of one self-test. Each is known by its uid, so that no other order of the same name is deleted.

LABEL = "c5c3.io/selftest"
_POLL_SECONDS = 0.3
_QUIET_SECONDS = 10
_NO_WORKER = (
    "Run `c5c3-orders doctor` as an administrator. It checks that the worker and the watcher are running."
    " If they are just busy, increase --timeout."
)
_OPTIONS = {
    gates.CONTROL_PLANE_NOT_FOUND: "Check --plane, which becomes the orders' controlPlaneRef.",
    "RoleNotAllowed": "Specify an allowed role with --role, or allow this one with `c5c3-orders plane assign`.",
}
"""The usual remedies for these reasons are about manifests, which the user of this command has not written."""


class Team:
    """A project, a user, its roles and an application credential under a random name.

    uids                 the orders that may exist, each after those that it needs. A uid is empty if the creation had
                         no answer
    retained_project_id  the project's ID if the namespace assignment keeps it in Keystone
    """

    def __init__(
        self, clients: CliClients, cluster: Cluster, namespace: str, plane: tuple[str, str], roles: Sequence[str]
    ) -> None:
        self.name = f"selftest-{secrets.token_hex(4)}"
        self.credential = OrderRef(
            kind=KEYSTONE_APPLICATION_CREDENTIAL.kind, cluster="", namespace=namespace, name=self.name
        )
        self.uids: dict[OrderRef, str] = {}
        self.retained_project_id = ""
        self._manifests = orders_of(self.name, namespace, plane, {"deletionPolicy": "Delete"}, roles)
        self._kinds = clients.kinds
        self._cluster = cluster
        self._creation: asyncio.Task[None] | None = None

    async def order(self, seconds: float) -> None:
        """Creates the orders and waits until all are Ready. Raises CommandError or ClusterError."""
        for manifest in self._manifests:
            # Shield the request from Ctrl-C. The API server may still create the order, so `delete` must wait for the
            # response.
            self._creation = asyncio.create_task(self._create(manifest))
            await asyncio.shield(self._creation)
        async with _timeout_with_progress("Ready", seconds) as wait:
            while True:
                async with wait.attempt():
                    existing = await self._read_all()
                    if len(existing) < len(self._manifests):
                        raise CommandError(f"an order of {self.name} was deleted by someone else during the test")
                    unready_orders = [order for order in existing if not order.ready]
                    if not unready_orders:
                        return
                    if refused := next(filter(_is_rejected, unready_orders), None):
                        raise CommandError(_cause(refused), extra_lines=_advice(refused))
                    await self._check_korc(unready_orders)
                    wait.blame(unready_orders[0])

    async def delete(self, seconds: float) -> None:
        """Deletes the orders and waits until all are gone. Raises CommandError or ClusterError."""
        async with _timeout_with_progress("deleted", seconds) as wait:
            if self._creation is not None:
                await asyncio.gather(self._creation, return_exceptions=True)
            while self.uids:
                async with wait.attempt():
                    existing = await self._read_all()
                    if existing:
                        # Report the order that was created last, because it blocks the deletion of the others.
                        wait.blame(existing[-1])
                    for order in reversed(existing):
                        if not order.deleting:
                            await self._cluster.delete(self._kinds[order.kind], order.namespace, order.name, order.uid)

    async def _check_korc(self, unready_orders: Sequence[Order]) -> None:
        """Raises CommandError if K-ORC cannot grant roles.

        The reason alone is no proof, because an outage has it too.
        """
        for order in unready_orders:
            if order.reason == "RoleAssignmentError" and await self._cluster.group_lacks(KORC_ROLE_ASSIGNMENT):
                raise CommandError(
                    _cause(order),
                    extra_lines=[f"Install {role_assignment.NEEDED_KORC}. Until then, {role_assignment.NO_LOGINS}."],
                )

    async def _create(self, manifest: Object) -> None:
        ref = OrderRef(kind=manifest["kind"], cluster="", **manifest["metadata"])
        labelled = {**manifest, "metadata": {**manifest["metadata"], "labels": {LABEL: self.name}}}
        self.uids[ref] = ""
        try:
            created = await self._cluster.create(self._kinds[ref.kind], labelled)
        except ClusterError as error:
            # After a permanent error, the order was certainly not created, so it needs no cleanup.
            if not error.transient:
                del self.uids[ref]
            raise
        self.uids[ref] = created["metadata"]["uid"]

    async def _read_all(self) -> list[Order]:
        """Returns the orders that still exist, and removes the others from `uids`."""
        existing = []
        for ref, uid in list(self.uids.items()):
            kind = self._kinds[ref.kind]
            raw = await self._cluster.get(kind, ref.namespace, ref.name)
            if raw is not None and self._is_ours(raw["metadata"], uid):
                order = orders.order_of(kind, MANAGEMENT, raw)
                existing.append(order)
                if any(projects.RETAINED_BY_ASSIGNMENT in each.message for each in orders.conditions_of(order.raw)):
                    self.retained_project_id = order.status.get("projectID", "")
            else:
                del self.uids[ref]
        return existing

    def _is_ours(self, metadata: Object, uid: str) -> bool:
        if uid:
            return bool(metadata["uid"] == uid)
        return (metadata.get("labels") or {}).get(LABEL) == self.name


class _WaitProgress:
    """The current obstacle of a wait. Once the wait is long, each new obstacle is printed on stderr."""

    def __init__(self) -> None:
        self.cause = "the API server did not respond"
        self.advice: list[str] = []
        self._began = time.monotonic()
        self._printed = ""

    def blame(self, order: Order) -> None:
        self.cause = _cause(order)
        self.advice = _advice(order)

    @asynccontextmanager
    async def attempt(self) -> AsyncIterator[None]:
        """Pauses after the block. A transient error of the block becomes the obstacle."""
        try:
            yield
        except ClusterError as error:
            if not error.transient:
                raise
            self.cause = describe_error(error)
            self.advice = []
        if time.monotonic() - self._began > _QUIET_SECONDS and self.cause != self._printed:
            self._printed = self.cause
            print_stderr(f"waiting: {self.cause}")
        await asyncio.sleep(_POLL_SECONDS)


@asynccontextmanager
async def _timeout_with_progress(goal: str, seconds: float) -> AsyncIterator[_WaitProgress]:
    """Limits the block to `seconds`, and then raises CommandError with the last obstacle."""
    wait = _WaitProgress()
    try:
        async with asyncio.timeout(seconds):
            yield wait
    except TimeoutError:
        raise CommandError(f"not {goal} after {seconds:g} s. {wait.cause}", extra_lines=wait.advice) from None


def _cause(order: Order) -> str:
    return f"{order.ref.workflow_id}: {order.cause}"


def _remedy(order: Order) -> Remedy | None:
    for condition in orders.conditions_of(order.raw):
        if condition.reason == order.reason:
            return remedy(order.kind, condition.type, condition.reason, condition.message)
    return None


def _advice(order: Order) -> list[str]:
    if order.reason in _OPTIONS:
        return [with_cluster_options(_OPTIONS[order.reason])]
    entry = _remedy(order)
    # There is no entry if no worker has written a status for the order or for its deletion.
    if entry is None:
        return [with_cluster_options(_NO_WORKER)]
    if entry.in_message or not entry.help:
        return []
    return [entry.for_order(order.ref, order.control_plane, order.message)]


def _is_rejected(order: Order) -> bool:
    """True if waiting is useless, because the plane does not exist or does not consent."""
    if order.reason in (gates.CONTROL_PLANE_NOT_FOUND, gates.ACCESS_REVOKED):
        return True
    entry = _remedy(order)
    return entry is not None and entry.frozen


# -- credentials -------------------------------------------------------------------------------------------------------
# Tries a delivered credential at Keystone. Of its Secret, only the login and the CA are used.

_REQUEST_SECONDS = 10
_RETRY_SECONDS = 1
_OTHER_ADDRESS = "If that address works only inside the cluster, specify a different one with --auth-url."


@dataclass(frozen=True)
class TeamLogin:
    """One generation of the team's credential.

    data      of its Secret, in base64
    auth_url  replaces the Secret's address, unless it is empty
    """

    data: Mapping[str, str] = field(repr=False)
    cloud_name: str
    auth_url: str

    async def token(self) -> AccessInfoV3:
        """Logs in.

        Raises `login.LoginRejected` if Keystone rejects the credential, and CommandError for any other failure.
        """
        with stored_credential.cloud_in(self.data, self.cloud_name) as delivered:
            cloud = replace(delivered, auth_url=self.auth_url or delivered.auth_url)
            try:
                _, token = await asyncio.to_thread(login.connect, cloud, _REQUEST_SECONDS)
            except login.KeystoneUnreachable as error:
                raise CommandError(error.message, extra_lines=[] if self.auth_url else [_OTHER_ADDRESS]) from None
        return token

    async def wait_until_rejected(self, seconds: float) -> None:
        """Raises CommandError unless Keystone itself refuses the credential in time. Its cache may delay that."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                token = await self.token()
            except login.LoginRejected:
                return
            except CommandError as error:
                cause = f"revocation of the credential could not be confirmed: {error.lines[0]}"
            else:
                cause = f"Keystone still accepts the application credential {token.application_credential_id}"
            if time.monotonic() >= deadline:
                raise CommandError(f"after {seconds:g} s, {cause}")
            await asyncio.sleep(_RETRY_SECONDS)
