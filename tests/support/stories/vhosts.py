"""Two RabbitMQVhosts, their clients, and an operator whose reports prove little."""

import hashlib
from base64 import b64decode
from datetime import UTC, datetime
from unittest import mock

from activities.api.kubernetes.kinds import RABBITMQ_CLUSTER, RABBITMQ_VHOST, SECRET
from activities.clients import rabbitmq
from activities.clients.kube.cluster import Object
from tests.support.fakes.external_secrets import FakeExternalSecrets
from tests.support.fakes.rabbitmq import ADMIN, FakeBroker, FakeTopologyOperator
from tests.support.kinds import KINDS
from tests.support.stories import left_out
from tests.support.stories.story import RESTORES, Story, event, ready
from tests.support.tenants import encoded
from tests.support.world import World

_SUFFIXES = {"Vhost": "vhost", "BrokerUser": "user-v{}", "Permission": "permission-v{}", "Secret": "password-v{}"}


class Vhosts(Story):
    """The first order deletes its vhost, the second retains it. Single events concern the first.

    clients    users whose client never reloads its Secret, and that nothing but the schedule has replaced
    delivered  every login that was ever delivered
    """

    kind = RABBITMQ_VHOST

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.broker = FakeBroker()
        self.operator = FakeTopologyOperator(self.admin, self.plane, self.broker)
        self.backups = FakeExternalSecrets(self.admin, self.plane)
        self.one = self.ref("one")
        self.clients: set[str] = set()
        self.delivered: list[tuple[str, dict[str, str]]] = []
        self._foreign: set[str] = set()
        self._replace_client()

    def _replace_client(self) -> None:
        self._client = mock.patch.multiple(rabbitmq, log_in=self.broker.log_in, management=self.broker.management)
        self._client.start()

    def __getstate__(self) -> dict[str, object]:
        """Omits the mock, so that the story can have a snapshot. A copy starts its own."""
        return {name: value for name, value in vars(self).items() if name != "_client"}

    def __setstate__(self, state: dict[str, object]) -> None:
        vars(self).update(state)
        self._replace_client()

    async def close(self) -> None:
        self._client.stop()
        await super().close()

    async def begins(self) -> None:
        await super().begins()
        await self.world.credential(False)
        await self.edit_plane(infrastructure={"messaging": {"clusterRef": {"name": "rabbitmq"}}})
        await self.admin_secret_returns()
        meta = {"name": "rabbitmq", "namespace": self.plane}
        await self.admin.create(RABBITMQ_CLUSTER, {"metadata": meta, "spec": {"replicas": 1}})
        await self.report(True)

    async def place(self, name: str) -> None:
        await self.order(
            self.ref(name), deletionPolicy="Delete" if name == "one" else "Retain", rotation={"gracePeriod": "5m"}
        )

    async def others_act(self) -> None:
        await self.operator.turn()
        await self.backups.turn()

    async def report(self, available: bool, whole: bool | None = None) -> None:
        """The status that the cluster operator writes."""
        now, whole = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}", available if whole is None else whole
        states = {"ClusterAvailable": available, "AllReplicasReady": whole}
        reference = {"name": "rabbitmq-default-user", "namespace": self.plane, "keys": {}}
        status = {
            "binding": {"name": reference["name"]},
            "defaultUser": {"secretReference": reference},
            "conditions": [
                {"type": each, "status": str(value), "lastTransitionTime": now} for each, value in states.items()
            ],
        }
        await self.admin.patch(RABBITMQ_CLUSTER, self.plane, "rabbitmq", {"status": status}, sub="status")

    def vhost(self, name: str = "one") -> str:
        return f"{name}-{hashlib.sha256(f'/{self.tenant}/{name}'.encode()).hexdigest()[:8]}"

    def users(self, name: str = "one") -> list[int]:
        """The generations in the broker."""
        return sorted(int(user.rpartition("-v")[2]) for user in self.broker.users if user.startswith(self.vhost(name)))

    def child_name(self, kind: str, number: int = 1) -> str:
        return f"{self.vhost()}-vhost-{_SUFFIXES[kind].format(number)}"

    async def child(self, kind: str, number: int = 1) -> Object | None:
        return await self.admin.get(KINDS[kind], self.plane, self.child_name(kind, number))

    async def status(self) -> Object:
        return ((await self.find("one")) or {}).get("status") or {}

    async def login(self, name: str = "one") -> dict[str, str]:
        secret = await self.admin.get(SECRET, self.tenant, f"{name}-credentials") or {}
        return {key: b64decode(value).decode() for key, value in secret.get("data", {}).items()}

    async def keystone_stops(self) -> None:
        """Not an event here, like the next five, because vhosts do not use Keystone."""

    async def keystone_answers(self) -> None: ...

    async def gateway_answers(self, status: str) -> None: ...

    async def korc_hesitates(self) -> None: ...

    async def korc_restarts(self) -> None: ...

    async def cloud_is_renamed(self) -> None: ...

    # -- the order and its clients ----------------------------------------------------------------------------------

    @event("the first order is placed, and a client connects a minute later", weight=4)
    async def client_connects(self) -> None:
        await self.is_placed("one")
        await self.turns(8)
        login, live = await self.login(), await self.find("one")
        if self.broker.up and login and self.broker.opens(login):
            self.broker.connected.add(login["username"])
            undisturbed = ready(live) and "deletionTimestamp" not in live["metadata"]
            if undisturbed and live["spec"].get("passwordGeneration", 1) <= live["status"]["passwordGeneration"]:
                self.clients.add(login["username"])

    @event("the clients disconnect")
    async def clients_disconnect(self) -> None:
        self.broker.connected.clear()
        self.clients.clear()

    @event("the schedule is due", weight=3)
    async def is_due(self) -> None:
        if (await self.status()).get("lastRotation"):
            change = {"status": {"lastRotation": "2020-01-01T00:00:00Z"}}
            await self.admin.patch(self.kind, self.tenant, "one", change, sub="status")

    @event("the next generation is declared")
    async def is_rotated(self) -> None:
        if live := (await self.status()).get("passwordGeneration"):
            self.clients.clear()
            await self.edit(self.one, passwordGeneration=live + 1)

    @event("the status is lost")
    async def status_is_lost(self) -> None:
        if status := await self.status():
            await self.admin.patch(self.kind, self.tenant, "one", {"status": dict.fromkeys(status)}, sub="status")

    @event("somebody deletes the live {}", *_SUFFIXES)
    async def child_is_deleted(self, kind: str) -> None:
        if live := await self.child(kind, (await self.status()).get("passwordGeneration", 1)):
            self.clients = self.clients if kind in ("Vhost", "Secret") else set()
            await self.admin.delete(KINDS[kind], self.plane, live["metadata"]["name"], live["metadata"]["uid"])

    @event("the first order is lost and restored {}", *RESTORES)
    async def is_restored(self, how: str) -> None:
        saved = any((kind, live["metadata"]["name"]) == (self.kind, "one") for kind, live in self._saved)
        if saved and await self.find("one") is not None:
            self.clients.clear()
            await self.is_restored_as([self.one], how)

    async def delete_order(self, ref, how: str = "Background") -> None:
        self.clients = set() if ref == self.one else self.clients
        await super().delete_order(ref, how)

    # -- the broker and its operators -------------------------------------------------------------------------------

    @event("the broker stops")
    async def broker_stops(self) -> None:
        self.broker.up = False
        await self.report(False)

    @event("the broker is scaled to zero")
    async def is_scaled_down(self) -> None:
        await self.admin.patch(RABBITMQ_CLUSTER, self.plane, "rabbitmq", {"spec": {"replicas": 0}})
        await self.broker_stops()

    @event("the broker is back", weight=3)
    async def broker_is_back(self) -> None:
        self.broker.up = True
        await self.admin.patch(RABBITMQ_CLUSTER, self.plane, "rabbitmq", {"spec": {"replicas": 1}})
        await self.report(True)

    @event("the broker comes back empty")
    async def broker_is_empty(self) -> None:
        for each in (self.broker.vhosts, self.broker.users, self.broker.permissions, self._foreign):
            each.clear()
        await self.clients_disconnect()
        await self.report(False)
        await self.broker_is_back()

    @event("the default user's Secret is lost")
    async def admin_secret_is_lost(self) -> None:
        if live := await self.admin.get(SECRET, self.plane, "rabbitmq-default-user"):
            await self.admin.delete(SECRET, self.plane, "rabbitmq-default-user", live["metadata"]["uid"])

    @event("the default user's Secret is back")
    async def admin_secret_returns(self) -> None:
        meta = {"name": "rabbitmq-default-user", "namespace": self.plane}
        if await self.admin.get(SECRET, self.plane, meta["name"]) is None:
            data = encoded({**ADMIN, "host": f"rabbitmq.{self.plane}.svc", "port": "5672"})
            await self.admin.create(SECRET, {"metadata": meta, "data": data})

    @event("the topology operator {}", "stops", "is back")
    async def operator_changes(self, state: str) -> None:
        self.operator.stalled = state == "stops"

    @event("OpenBao is {}", "sealed", "unsealed")
    async def openbao_changes(self, state: str) -> None:
        self.backups.sealed = "sealed" if state == "sealed" else ""

    @event("somebody makes a user with the name of a later generation")
    async def foreign_user_is_made(self) -> None:
        number = max([0, *self.users()]) + 1
        if left_out.USER_OVERWRITTEN in self.left_out:
            number = max([number, *self._numbers()]) + 1  # no child has or had that name
        user = f"{self.vhost()}-v{number}"
        self.broker.users[user] = "theirs"
        self._foreign.add(user)

    def _numbers(self) -> list[int]:
        names = [place[2] for place in self.admin.objects] + [live["metadata"]["name"] for _, live in self._saved]
        return [int(name.rpartition("-v")[2]) for name in names if name.rpartition("-v")[2].isdigit()]

    # -- invariants -------------------------------------------------------------------------------------------------

    async def heals(self) -> None:
        await super().heals()
        self.operator.stalled, self.backups.sealed = False, ""
        await self.admin_secret_returns()
        await self.broker_is_back()

    async def holds(self) -> None:
        assert all(self.broker.users.get(user) == "theirs" for user in self._foreign), "a foreign user was changed"
        assert self.clients <= self.broker.connected, "a client was cut off although nobody had asked for that"
        assert self.vhost("two") not in self.broker.dropped, "a retained vhost was dropped"
        first = await self.find("one")
        assert not self.broker.dropped or first is None or "deletionTimestamp" in first["metadata"], (
            "messages were lost"
        )
        self.broker.dropped.clear()
        for name in self.orders:
            if (login := await self.login(name)) and (name, login) not in self.delivered:
                self.delivered.append((name, login))
        for name, login in self.delivered:
            assert await self.find(name) or not self.broker.opens(login), f"a user of {name!r} outlives its order"

    async def holds_in_the_end(self) -> None:
        await super().holds_in_the_end()
        for name in self.orders:
            if (live := await self.find(name)) is not None:
                assert ready(live), f"{name!r} is not Ready: {live['status']['conditions']}"
                assert self.broker.opens(await self.login(name)), f"{name!r} is Ready, and its login is refused"

    def resources(self) -> object:
        return self.broker.vhosts, self.broker.users, self.broker.permissions

    def logins(self) -> set[str]:
        return {
            f"{login['username']} ({login['password'][:6]})" for _, login in self.delivered if self.broker.opens(login)
        }

    @event("the namespace is revoked", weight=2)
    async def is_revoked(self) -> None:
        self.clients.clear()
        await super().is_revoked()

    async def nothing_is_left(self) -> None:
        await super().nothing_is_left()
        assert not self.broker.permissions, f"permissions are left: {self.broker.permissions}"
        assert self.vhost("one") not in self.broker.vhosts, "the vhost of the first order is left"
        assert not self.backups.bao, "a backup is left"
