"""A fake RabbitMQ behind the product's two client functions, and the topology operator. `rules.py` has its habits."""

from base64 import b64decode
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from activities.api.kubernetes.kinds import BROKER_PERMISSION, BROKER_USER, BROKER_VHOST, RABBITMQ_CLUSTER, SECRET, Kind
from activities.clients import rabbitmq
from activities.clients.kube.cluster import Cluster, Object

ADMIN = {"username": "default-user", "password": "the default user's password"}


@dataclass
class FakeBroker:
    """vhosts       the tags of each vhost
    users        the password of each user
    user_tags    the tags of each user that the topology operator has declared
    permissions  pairs of vhost and user
    narrowed     the users whose permission an administrator has narrowed
    connected    the users that have a connection
    dropped      the vhosts that were deleted, in order
    refuses      the kind of object that it answers with a 400
    logins       the address and the TLS settings of each login
    """

    vhosts: dict[str, list[str]] = field(default_factory=dict)
    users: dict[str, str] = field(default_factory=dict)
    user_tags: dict[str, list[str]] = field(default_factory=dict)
    permissions: set[tuple[str, str]] = field(default_factory=set)
    narrowed: set[str] = field(default_factory=set)
    connected: set[str] = field(default_factory=set)
    dropped: list[str] = field(default_factory=list)
    refuses: str = ""
    up: bool = True
    logins: list[tuple[str, rabbitmq.TlsVerification | None]] = field(default_factory=list)

    def opens(self, values: dict[str, str]) -> bool:
        user = values["username"]
        return self.users.get(user) == values["password"] and (values["vhost"], user) in self.permissions

    def delete_user(self, user: str) -> None:
        self.users.pop(user, None)
        self.user_tags.pop(user, None)
        self.connected.discard(user)
        self.permissions = {pair for pair in self.permissions if pair[1] != user}

    def delete_vhost(self, vhost: str) -> None:
        self.dropped += [vhost] if self.vhosts.pop(vhost, None) is not None else []
        self.connected -= {user for where, user in self.permissions if where == vhost}
        self.permissions = {pair for pair in self.permissions if pair[0] != vhost}

    async def log_in(self, address, vhost, user, password, trust):
        self._answer()
        self.logins.append((str(address), trust))
        if self.users.get(user) != password:
            raise rabbitmq.BrokerLoginRejected(
                403, "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN."
            )
        if vhost not in self.vhosts:
            raise rabbitmq.BrokerLoginRejected(530, f"NOT_ALLOWED - vhost {vhost} not found")
        if (vhost, user) not in self.permissions:
            raise rabbitmq.BrokerLoginRejected(
                530, f"NOT_ALLOWED - access to vhost '{vhost}' refused for user '{user}'"
            )

    @asynccontextmanager
    async def management(self, _url, user, password, _trust):
        if {"username": user, "password": password} != ADMIN:
            raise rabbitmq.BrokerUnreachable("it answers with 401")
        yield self

    async def get(self, *path, columns):
        self._answer()
        match path:
            case ("vhosts", name) if name in self.vhosts:
                return {"tags": self.vhosts[name]}
            case ("vhosts", name, "permissions") if name in self.vhosts:
                return [self._permission(user) for vhost, user in self.permissions if vhost == name]
            case ("users", name) if name in self.users:
                return {"name": name}
            case ("users", name, "permissions") if name in self.users:
                return [{"vhost": vhost} for vhost, user in self.permissions if user == name]
            case ("connections", "username", name):
                return [{"name": "a client"}] if name in self.connected else []
        return None

    def _permission(self, user: str) -> dict[str, str]:
        return {"user": user, "configure": ".*", "write": "^$" if user in self.narrowed else ".*", "read": ".*"}

    def _answer(self) -> None:
        if not self.up:
            raise rabbitmq.BrokerUnreachable("Connection refused")


class FakeTopologyOperator:
    """It does nothing while it is `stalled`."""

    def __init__(self, cluster: Cluster, namespace: str, broker: FakeBroker) -> None:
        self.cluster, self.namespace, self.broker = cluster, namespace, broker
        self.stalled = False
        self._declared: dict[str, object] = {}

    async def turn(self) -> None:
        """Permissions come first, so they meet a missing user, as they may in the real one."""
        for kind in () if self.stalled else (BROKER_PERMISSION, BROKER_USER, BROKER_VHOST):
            for live in (await self.cluster.list(kind, self.namespace))["items"]:
                await self._reconcile(kind, live)

    async def _reconcile(self, kind: Kind, live: Object) -> None:
        meta, name = live["metadata"], live["spec"]["rabbitmqClusterReference"]["name"]
        cluster = await self.cluster.get(RABBITMQ_CLUSTER, self.namespace, name)
        binding = (cluster or {}).get("status", {}).get("binding")
        admin = await self.cluster.get(SECRET, self.namespace, binding["name"]) if binding else None
        usable = cluster is not None and cluster["spec"].get("replicas") != 0 and admin is not None
        where = (kind, self.namespace, meta["name"])
        if "deletionTimestamp" in meta:
            if usable and self.broker.up:
                self._delete(kind, live)
            if self.broker.up or not usable:
                await self.cluster.patch(*where, {"metadata": {"finalizers": None}})
            return
        subject = (meta["generation"], meta.get("annotations"), cluster and cluster.get("status"))
        if not usable or self._declared.get(meta["uid"]) == subject:
            return
        if not meta.get("finalizers"):
            await self.cluster.patch(
                *where, {"metadata": {"finalizers": [f"deletion.finalizers.{kind.plural}.rabbitmq.com"]}}
            )
        error, status = await self._declare(kind, live)
        if kind == BROKER_USER:  # the definition requires the field
            status.setdefault("username", live.get("status", {}).get("username", ""))
        condition = {"type": "Ready", "status": "False", "reason": "FailedCreateOrUpdate", "message": error}
        if not error:
            self._declared[meta["uid"]] = subject
            condition = {"type": "Ready", "status": "True", "reason": "SuccessfulCreateOrUpdate"}
            status["observedGeneration"] = meta["generation"]
        await self.cluster.patch(*where, {"status": {**status, "conditions": [condition]}}, sub="status")

    async def _declare(self, kind: Kind, live: Object) -> tuple[str, Object]:
        """The error, and further fields of the status."""
        broker, spec = self.broker, live["spec"]
        if not broker.up:
            return 'Put "http://rabbitmq:15672/api": dial tcp: connection refused', {}
        if broker.refuses == kind.kind:
            return "Error 400 (bad_request): the limit is reached", {}
        if kind == BROKER_VHOST:
            broker.vhosts[spec["name"]] = spec.get("tags", [])
        elif kind == BROKER_PERMISSION:
            if spec["vhost"] not in broker.vhosts or spec["user"] not in broker.users:
                return "Error 400 (bad_request): vhost_or_user_not_found", {}
            broker.permissions.add((spec["vhost"], spec["user"]))
            broker.narrowed.discard(spec["user"])
        else:
            secret = await self.cluster.get(SECRET, self.namespace, spec["importCredentialsSecret"]["name"])
            if secret is None or "rabbitmq.com/topology-operator" not in secret["metadata"]["labels"]:
                return "failed to retrieve the Secret", {}
            user, password = (b64decode(secret["data"][key]).decode() for key in ("username", "password"))
            broker.users[user] = password
            broker.user_tags[user] = spec.get("tags", [])
            return "", {"username": user}
        return "", {}

    def _delete(self, kind: Kind, live: Object) -> None:
        spec = live["spec"]
        if kind == BROKER_PERMISSION:
            self.broker.permissions.discard((spec["vhost"], spec["user"]))
        elif kind == BROKER_USER:
            self.broker.delete_user(live.get("status", {}).get("username", ""))
        elif spec.get("deletionPolicy") != "retain":
            self.broker.delete_vhost(spec["name"])
