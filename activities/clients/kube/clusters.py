"""Clients for the management cluster and for the target clusters that kubeconfig Secrets register.

A registration may have two lists: `namespaces`, where services are placed, and `assignedNamespaces`, those of tenants.
Orders are served in both. Only a registration without lists covers the whole cluster. An invalid list is refused.
A third list, `previousNames`, has the names under which the same cluster was registered before.
"""

import asyncio
import re
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple, Protocol

from activities.api.kubernetes.kinds import SECRET
from activities.clients import text_files
from activities.clients.kube import kubeconfig as kubeconfigs
from activities.clients.kube.cluster import Cluster, ClusterReader, Object
from activities.clients.kube.connection import Renew
from activities.clients.kube.kubeconfig import BadKubeconfig as BadKubeconfig
from activities.clients.kube.target import TargetCluster
from activities.clients.kube.transport import Transport

REGISTRATION_LABEL = {"sigs.k8s.io/multicluster-runtime-kubeconfig": "true"}
"""Label of a registration Secret. The Secret is named after the cluster and has the key `kubeconfig`."""

_PLACED = "namespaces"
_ASSIGNED = "assignedNamespaces"
_PREVIOUS = "previousNames"
_CLUSTER_NAME = re.compile(r"(?=.{1,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
"""The name of a Secret."""

_RECHECK_SECONDS = 30.0
_LEFT_SECONDS = 30.0
"""How long a replaced client stays open for the steps that still use it. No activity's attempt takes longer."""


class UnregisteredCluster(Exception):
    """No registration Secret names this target cluster."""


async def connect_management(kubeconfig: Path | None) -> Cluster:
    """Connects to the management cluster with a kubeconfig file, or else with the pod's ServiceAccount."""
    if kubeconfig is None:
        return Cluster(
            "", kubeconfigs.in_cluster_transport(), partial(asyncio.to_thread, kubeconfigs.in_cluster_transport)
        )
    read = partial(kubeconfigs.read, kubeconfig)
    return await connect_trusted(read, None, f"the kubeconfig {kubeconfig}", kubeconfig.parent, interactive=False)


async def connect_trusted(
    read: Callable[[], kubeconfigs.Fields], context: str | None, description: str, folder: Path, *, interactive: bool
) -> Cluster:
    """Connects with the operator's or a person's kubeconfig, which may use any login method.

    read         returns the kubeconfig, again for each renewal
    folder       where its relative paths start
    interactive  a person waits for the requests and reads standard error
    """
    first = await asyncio.to_thread(read)
    first_context = str(first.get("current-context") or "")

    async def renew() -> Transport:
        content = await asyncio.to_thread(read)
        chosen = context
        # Keep the initial context, so that `kubectl config use-context` in another terminal does not change the
        # identity of this process.
        if not chosen and kubeconfigs.has_context(content, first_context):
            chosen = first_context
        return await kubeconfigs.trusted_transport(content, description, folder, chosen, interactive=interactive)

    return Cluster(
        "",
        await kubeconfigs.trusted_transport(first, description, folder, context, interactive=interactive),
        renew,
        interactive=interactive,
    )


async def connect_target(name: str, kubeconfig: bytes, renew: Renew | None = None) -> TargetCluster:
    """Connects to a target cluster with the kubeconfig from its registration Secret."""
    return TargetCluster(name, kubeconfigs.target_transport(name, kubeconfig), renew)


def kubeconfig_of(secret: Object) -> bytes:
    """The kubeconfig of a registration Secret. Raises `BadKubeconfig` if it is missing or a list is invalid."""
    namespaces_of(secret)
    previous_names_of(secret)
    data = secret.get("data") or {}
    try:
        return text_files.from_base64(data["kubeconfig"] or "")
    except KeyError, text_files.UnreadableContent:
        raise _invalid_registration(
            secret, f"it has no readable key 'kubeconfig' (its keys: {', '.join(data) or 'none'})"
        ) from None


class Registration(NamedTuple):
    """The metadata of a registration Secret. Registrations sort by age, oldest first."""

    created: str
    name: str
    version: str = ""

    @classmethod
    def from_secret(cls, secret: Object) -> Registration:
        meta = secret["metadata"]
        return cls(str(meta.get("creationTimestamp") or ""), meta["name"], str(meta.get("resourceVersion") or ""))


class Target(NamedTuple):
    """What a registration Secret says about its cluster.

    server          see `Transport.verified_server`
    namespaces      None for all
    previous_names  the platform team's statement that these names were the same cluster
    """

    name: str
    server: str = ""
    namespaces: frozenset[str] | None = None
    previous_names: frozenset[str] = frozenset()
    version: str = ""

    @classmethod
    def from_secret(cls, secret: Object) -> Target:
        """Leaves out what is invalid, because one registration must not stop the orders of other clusters."""
        meta = secret["metadata"]
        target = cls(meta["name"], version=str(meta.get("resourceVersion") or ""))
        with suppress(BadKubeconfig):
            target = target._replace(previous_names=frozenset(previous_names_of(secret)))
        # Catch every error, because a tenant may have written the kubeconfig.
        with suppress(Exception):
            limits = namespaces_of(secret)
            target = target._replace(namespaces=None if limits is None else frozenset(limits))
            transport = kubeconfigs.target_transport(target.name, kubeconfig_of(secret))
            target = target._replace(server=transport.verified_server)
        return target

    def covers(self, namespace: str) -> bool:
        return self.namespaces is None or namespace in self.namespaces

    def is_declared_same(self, other: Target) -> bool:
        """True if one of the two registrations lists the other under `previousNames`."""
        return self.name in other.previous_names or other.name in self.previous_names

    def has_same_server(self, other: Target) -> bool:
        """True if both name one server. That alone proves nothing, because its address and CA are public."""
        return bool(self.server) and self.server == other.server


def namespaces_of(secret: Object) -> list[str] | None:
    """Returns the namespaces in which the registration has orders served, or None for all. Raises `BadKubeconfig`."""
    placed = placed_namespaces_of(secret)
    assigned = _parse_namespace_list(secret, _ASSIGNED) or []
    if placed is None:
        if assigned:
            raise _invalid_registration(
                secret,
                f"it has {_ASSIGNED} without {_PLACED}; add the missing key, or remove {_ASSIGNED} to manage all"
                " namespaces",
            )
        return None
    if both := sorted(set(placed) & set(assigned)):
        raise _invalid_registration(
            secret, f"{both[0]!r} is under both {_PLACED} and {_ASSIGNED}; remove it from one list"
        )
    return sorted(placed + assigned)


def placed_namespaces_of(secret: Object) -> list[str] | None:
    """The namespaces in which a plane's services may be placed; None for all. Raises `BadKubeconfig`."""
    return _parse_namespace_list(secret, _PLACED)


def previous_names_of(secret: Object) -> list[str]:
    """The names under which the cluster was registered before. Raises `BadKubeconfig`."""
    names = _parse_list(secret, _PREVIOUS, "cluster", _CLUSTER_NAME, "edge-1,edge-2") or []
    # The list has the current name too if the cluster has been renamed back.
    return [name for name in names if name != secret["metadata"]["name"]]


def _parse_namespace_list(secret: Object, key: str) -> list[str] | None:
    return _parse_list(secret, key, "namespace", text_files.NAMESPACE, "team-a,team-b")


def _parse_list(secret: Object, key: str, noun: str, pattern: re.Pattern[str], example: str) -> list[str] | None:
    """The entries under a key, separated by commas or line ends. None if the key is absent."""
    data = secret.get("data") or {}
    if key not in data:
        # Reject a misspelled key such as `Namespace` or `namespaces.txt`. Ignoring it would make
        # the registration cover all namespaces, or leave a renamed cluster without its resources.
        for other in data:
            if re.sub(r"[-_]|s?(\.txt)?$", "", other.lower()) + "s" == key.lower():
                raise _invalid_registration(secret, f"its key {other!r} has no effect; rename it to {key}")
        return None
    try:
        lines = [line.strip() for line in text_files.text(text_files.from_base64(data[key] or "")).splitlines()]
    except text_files.UnreadableContent as error:
        raise _invalid_registration(secret, f"{key} {error}") from None
    entries = [entry.strip() for line in lines if line for entry in line.removesuffix(",").split(",")]
    if not entries:
        raise _invalid_registration(secret, f"{key} key present but empty; list the {noun}s, or remove the key")
    for entry in entries:
        if not pattern.fullmatch(entry):
            raise _invalid_registration(
                secret, f"{key} entry {entry[:70]!r} is not a {noun} name; write them as {example}"
            )
    return sorted(set(entries))


def _invalid_registration(secret: Object, reason: str) -> BadKubeconfig:
    return BadKubeconfig(f"the Secret that registers cluster {secret['metadata']['name']} is invalid: {reason}")


class _CachedClient(NamedTuple):
    """A target's client, the version of the Secret that it was made from, and when that Secret was last read."""

    cluster: Cluster
    version: str
    checked_at: float


class ClusterReaders(Protocol):
    """The part of `Clusters` that steps receive."""

    @property
    def management(self) -> ClusterReader: ...

    async def get(self, name: str) -> ClusterReader: ...


class Clusters:
    """Provides the client of each cluster. A target's is created on first use, and again when its Secret changes."""

    def __init__(self, management: Cluster, namespace: str) -> None:
        self.management = management
        self._namespace = namespace
        self._known: dict[str, _CachedClient] = {}
        self._lock = asyncio.Lock()
        self._left: set[asyncio.Task[None]] = set()

    async def get(self, name: str) -> Cluster:
        """Returns the target cluster with this name, or the management cluster for an empty name.

        Raises `UnregisteredCluster`, `BadKubeconfig`, or `ClusterError` if the registration cannot be read.
        """
        if not name:
            return self.management
        async with self._lock:
            known = self._known.get(name)
            if known is not None and time.monotonic() - known.checked_at < _RECHECK_SECONDS:
                return known.cluster
            try:
                secret = await self.registration(name)
            except UnregisteredCluster:
                self._retire_client(name)
                raise
            version = secret["metadata"]["resourceVersion"]
            if known is not None and known.version == version:
                cluster = known.cluster
            else:
                cluster = await connect_target(name, kubeconfig_of(secret), partial(self._renew, name))
                self._retire_client(name)
            self._known[name] = _CachedClient(cluster, version, time.monotonic())
            return cluster

    async def _renew(self, name: str) -> Transport:
        """Reads the Secret again after a failed request, so that a new token or CA takes effect at once."""
        return kubeconfigs.target_transport(name, kubeconfig_of(await self.registration(name)))

    def _retire_client(self, name: str) -> None:
        """Forgets the cluster's client, and closes it once no step can still be using it."""

        async def close(cluster: Cluster) -> None:
            try:
                await asyncio.sleep(_LEFT_SECONDS)
            finally:
                await cluster.close()

        if known := self._known.pop(name, None):
            task = asyncio.create_task(close(known.cluster))
            self._left.add(task)
            task.add_done_callback(self._left.discard)

    async def registration(self, name: str) -> Object:
        """The Secret that registers a target cluster. Raises `UnregisteredCluster` or `ClusterError`."""
        secret = await self.management.get(SECRET, self._namespace, name)
        if secret is None or not _has_registration_label(secret):
            raise UnregisteredCluster(f"no Secret {self._namespace}/{name} registers a cluster with this name")
        return secret

    async def target(self, name: str) -> Target:
        """The content of a registration. Raises `UnregisteredCluster` or `ClusterError`."""
        return Target.from_secret(await self.registration(name))

    async def registrations(self) -> list[Registration]:
        """All registrations of target clusters, the oldest first."""
        secrets = await self.management.list(SECRET, self._namespace, labels=REGISTRATION_LABEL, metadata_only=True)
        return sorted(Registration.from_secret(secret) for secret in secrets["items"])

    async def registered(self) -> list[str]:
        """The names of all target clusters."""
        return sorted(registration.name for registration in await self.registrations())

    async def close(self) -> None:
        for name in list(self._known):
            self._retire_client(name)
        # Let the new tasks start, because a task that is canceled before it starts would never close its client.
        await asyncio.sleep(0)
        for task in list(self._left):
            task.cancel()
        await asyncio.gather(*self._left, return_exceptions=True)
        await self.management.close()


def _has_registration_label(secret: Object) -> bool:
    return REGISTRATION_LABEL.items() <= (secret["metadata"].get("labels") or {}).items()
