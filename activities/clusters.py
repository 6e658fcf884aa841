"""Clients for the management cluster and for the target clusters that kubeconfig Secrets register.

A target's kubeconfig must embed its credentials. Fields that run a program, read a local file or fetch a token are
rejected, because the Secret's author must not gain access to this machine.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
import copy
import os
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit
from urllib.request import getproxies, proxy_bypass

import yaml
from kubernetes.aio.client import ApiClient, Configuration
from kubernetes.aio.config import ConfigException, kube_config, load_incluster_config

from activities.cluster import Cluster, Object
from activities.keyfile import nameless
from workflows.api.kinds import SECRET
from workflows.reconcile.steps import POLL_START_TO_CLOSE

REGISTRATION_LABEL = {"sigs.k8s.io/multicluster-runtime-kubeconfig": "true"}
"""Label of a registration Secret. The Secret is named after the cluster and has the key `kubeconfig`."""

_MEMORY = "/dev/shm" if os.path.isdir("/dev/shm") else None  # noqa: S108  mkstemp makes private files

_RECHECK_SECONDS = 30.0
_LEFT_SECONDS = POLL_START_TO_CLOSE.total_seconds()
"""How long a replaced client stays open for the steps that still use it."""
_USER_FIELDS = frozenset({"token", "client-certificate-data", "client-key-data", "username", "password"})
_CLUSTER_FIELDS = frozenset(
    {"server", "certificate-authority-data", "insecure-skip-tls-verify", "tls-server-name", "disable-compression"}
)


class BadKubeconfig(Exception):
    """An unusable kubeconfig. The message gives the reason and never quotes the content."""


class Unregistered(Exception):
    """No registration Secret names this target cluster."""


async def connect_management(kubeconfig: Path | None) -> Cluster:
    """Connects to the management cluster with a kubeconfig file, or else with the pod's ServiceAccount."""
    if kubeconfig is None:
        configuration = Configuration()
        try:
            load_incluster_config(client_configuration=configuration)
        except ConfigException as error:
            raise BadKubeconfig(
                f"not running in a pod ({error}) and no kubeconfig given: set C5C3_KUBECONFIG to one"
            ) from None
        return Cluster("", _client(configuration))

    async def log_in() -> ApiClient:
        try:
            content = yaml.safe_load(await asyncio.to_thread(kubeconfig.read_text))
        except (OSError, UnicodeDecodeError, yaml.YAMLError) as error:
            raise BadKubeconfig(f"the kubeconfig {kubeconfig} cannot be read: {type(error).__name__}") from None
        return await _load(content, Configuration(), kubeconfig.parent)

    return Cluster("", await log_in(), log_in)


async def connect_person(kubeconfig: dict[str, Any], context: str | None) -> Cluster:
    """Connects with a user's own kubeconfig. Any login method is allowed, and paths must be absolute."""
    return Cluster("", await _load(kubeconfig, Configuration(), None, context))


async def connect_target(name: str, kubeconfig: bytes) -> Cluster:
    """A target cluster, from the bytes under `kubeconfig` of its registration Secret."""
    try:
        content = yaml.safe_load(kubeconfig)
    except (yaml.YAMLError, UnicodeDecodeError):
        raise BadKubeconfig(f"the kubeconfig of cluster {name} is not YAML") from None
    _refuse_foreign_means(name, content)
    return Cluster(name, await _load(content, Configuration(), None))


def kubeconfig_of(secret: Object) -> bytes:
    """The kubeconfig that a registration Secret holds."""
    name = secret["metadata"]["name"]
    try:
        return base64.b64decode(secret["data"]["kubeconfig"], validate=True)
    except (KeyError, TypeError, binascii.Error):
        raise BadKubeconfig(f"the Secret {name} that registers a cluster has no readable key 'kubeconfig'") from None


class Registration(NamedTuple):
    """The metadata of a registration Secret. Registrations sort by age, oldest first."""

    created: str
    name: str
    version: str = ""

    @classmethod
    def of(cls, secret: Object) -> Registration:
        meta = secret["metadata"]
        return cls(str(meta.get("creationTimestamp") or ""), meta["name"], str(meta.get("resourceVersion") or ""))


def namespaces_of(secret: Object) -> list[str] | None:
    """The namespaces a registration is limited to (a comma list under the key `namespaces`); None for all."""
    try:
        text = base64.b64decode((secret.get("data") or {}).get("namespaces") or "").decode()
    except (binascii.Error, UnicodeDecodeError):
        return None
    return sorted({part.strip() for part in text.split(",")} - {""}) or None


class Clusters:
    """The clusters by name; a target's client is made on first use and again when its Secret changed."""

    def __init__(self, management: Cluster, namespace: str) -> None:
        self.management = management
        self._namespace = namespace
        self._known: dict[str, tuple[str, float, Cluster]] = {}
        self._lock = asyncio.Lock()
        self._left: set[asyncio.Task[None]] = set()

    async def get(self, name: str) -> Cluster:
        """Raises `Unregistered`, `BadKubeconfig`, or `ClusterError` if the Secret cannot be read."""
        if not name:
            return self.management
        async with self._lock:
            version, checked, cluster = self._known.get(name, ("", 0.0, self.management))
            if version and time.monotonic() - checked < _RECHECK_SECONDS:
                return cluster
            try:
                secret = await self.registration(name)
            except Unregistered:
                self._leave(name)
                raise
            if version != (now := secret["metadata"]["resourceVersion"]):
                cluster = await connect_target(name, kubeconfig_of(secret))
                self._leave(name)
            self._known[name] = (now, time.monotonic(), cluster)
            return cluster

    def _leave(self, name: str) -> None:
        """Forgets the cluster's client, and closes it once no step can still be using it."""

        async def close(cluster: Cluster) -> None:
            try:
                await asyncio.sleep(_LEFT_SECONDS)
            finally:
                await cluster.close()

        if known := self._known.pop(name, None):
            task = asyncio.create_task(close(known[2]))
            self._left.add(task)
            task.add_done_callback(self._left.discard)

    async def registration(self, name: str) -> Object:
        """The Secret that registers a target cluster. Raises `Unregistered` or `ClusterError`."""
        secret = await self.management.get(SECRET, self._namespace, name)
        if secret is None or not _registers(secret):
            raise Unregistered(f"no Secret {self._namespace}/{name} registers a cluster of this name")
        return secret

    async def registrations(self) -> list[Registration]:
        """All registrations of target clusters, the oldest first."""
        found = await self.management.list(SECRET, self._namespace, labels=REGISTRATION_LABEL, metadata_only=True)
        return sorted(Registration.of(each) for each in found["items"])

    async def registered(self) -> list[str]:
        """The names of all target clusters."""
        return sorted(each.name for each in await self.registrations())

    async def close(self) -> None:
        for name in list(self._known):
            self._leave(name)
        await asyncio.sleep(0)  # a task that has not begun would not close anything
        for task in list(self._left):
            task.cancel()
        await asyncio.gather(*self._left, return_exceptions=True)
        await self.management.close()


def _registers(secret: Object) -> bool:
    return REGISTRATION_LABEL.items() <= (secret["metadata"].get("labels") or {}).items()


def _refuse_foreign_means(name: str, content: Any) -> None:
    if not isinstance(content, dict):
        raise BadKubeconfig(f"the kubeconfig of cluster {name} is not a kubeconfig")
    for section, key, allowed in (("users", "user", _USER_FIELDS), ("clusters", "cluster", _CLUSTER_FIELDS)):
        for entry in content.get(section) or []:
            fields = entry.get(key) if isinstance(entry, dict) else None
            foreign = sorted(set(fields or {}) - allowed)
            if foreign:
                raise BadKubeconfig(
                    f"the kubeconfig of cluster {name} uses {', '.join(foreign)}: only credentials inside it are"
                    f" accepted ({', '.join(sorted(allowed))})"
                )


async def _load(content: Any, configuration: Configuration, base: Path | None, context: str | None = None) -> ApiClient:
    """Builds a client. Embedded keys are passed as anonymous files, or the loader would write them to disk."""
    with ExitStack() as files:
        try:
            # The loader can store a login plugin's output only in a named file, so it gets a directory in memory.
            loader = kube_config.KubeConfigLoader(
                config_dict=_without_data(content, files),
                config_base_path=base and str(base),
                temp_file_path=_MEMORY,
                active_context=context,
            )
            await loader.load_and_set(configuration)
            return _client(configuration)
        except (ConfigException, OSError, ValueError, TypeError, KeyError, AttributeError) as error:
            text = str(error) if isinstance(error, ConfigException) else type(error).__name__
            raise BadKubeconfig(f"the kubeconfig cannot be used: {text}") from None
        finally:
            # The loader remembers its files by content and would hand out the name of a removed one the next time.
            kube_config._cleanup_temp_files()


def _without_data(content: Any, files: ExitStack) -> Any:
    """A copy of the kubeconfig with its embedded certificates and keys moved into anonymous files."""
    content = copy.deepcopy(content)
    for section, key, names in (
        ("clusters", "cluster", ("certificate-authority",)),
        ("users", "user", ("client-certificate", "client-key")),
    ):
        for entry in content.get(section) or []:
            fields = entry.get(key) or {}
            for name in names:
                if data := fields.pop(f"{name}-data", None):
                    fields[name] = files.enter_context(nameless(base64.b64decode(data)))
    return content


def _proxy_for(server: str) -> str | None:
    """The proxy that the environment names for this server (HTTPS_PROXY, NO_PROXY), if any."""
    url = urlsplit(server)
    return None if proxy_bypass(url.netloc) else getproxies().get(url.scheme)


def _client(configuration: Configuration) -> ApiClient:
    configuration.connection_pool_maxsize = 500  # every watch and every request in flight holds a connection
    # By default aiohttp looks up the proxy and ~/.netrc in threads on every request. That is three quarters of
    # a request's cost, and could pick up unrelated credentials.
    configuration.proxy = configuration.proxy or _proxy_for(configuration.host)
    configuration.client_session_kwargs = {"trust_env": False}
    api = ApiClient(configuration=configuration)
    api.user_agent = "c5c3-orders"
    return api
