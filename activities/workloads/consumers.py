"""Finds the running containers that still have a replaced credential, for both the worker and the CLI.

A container keeps what a Secret contained at its start in environment variables and `subPath` mounts. Other mounts are
ignored, because the kubelet updates their files. A `subPath` mount is bound to one version of a file, and the kubelet
binds it again only when the container starts.
"""

import asyncio
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import islice
from posixpath import normpath

from activities.api.kinds import POD, SECRET
from activities.api.secret import secret_name
from activities.api.times import parse_rfc3339
from activities.clients.errors import ClusterError, ListTooLarge
from activities.clients.kube.cluster import ClusterReader, Object

EVICT = "c5c3.io/evict"
"""Annotation of a pod. With any value other than `true`, the pod is never evicted."""

CREDENTIAL_KEYS = frozenset(
    {
        *("username", "password", "url", "transport_url"),
        *("clouds.yaml", "cloud.conf", "application_credential_id", "application_credential_secret"),
        *("OS_PASSWORD", "OS_APPLICATION_CREDENTIAL_ID", "OS_APPLICATION_CREDENTIAL_SECRET"),
    }
)
"""The keys of delivered Secrets that a rotation changes. Other keys, such as `host`, keep their values."""

_DELIVERED = secret_name("")
_FINISHED = ("Succeeded", "Failed")

# A tenant writes its pods' specs, so these limit the work and the memory for one pod, and for one namespace.
_MOST_MOUNTS = 50
_MOST_FILES = 50
_MOST_CONSUMERS = 100
_LONGEST_PATH = 255
_MOST_PODS = 10_000


@dataclass(frozen=True)
class Owner:
    """The workload that a pod belongs to, or the pod itself if it has no controller."""

    api_version: str
    kind: str
    name: str


@dataclass(frozen=True)
class Consumer:
    """A running container with a credential from the Secret `secret`.

    mounted_key  the key in its `subPath` mount, or None if the credential is in its environment
    """

    secret: str
    started: datetime
    mounted_key: str | None = None


@dataclass(frozen=True)
class Pod:
    """A pod that has not finished. `ready_since` is None while it is not Ready."""

    name: str
    uid: str
    owner: Owner
    created: datetime
    deleted: datetime | None
    has_opted_out: bool
    ready_since: datetime | None
    consumers: tuple[Consumer, ...]

    def is_available(self, now: datetime, min_ready_seconds: int) -> bool:
        return self.ready_since is not None and (
            not min_ready_seconds or now - self.ready_since >= timedelta(seconds=min_ready_seconds)
        )


@dataclass(frozen=True)
class ReplacedSecret:
    """A delivered Secret whose credential has been replaced.

    keys     its keys, or empty if they are unknown. Any other mounted key is from another source of a projected volume
    written  when its data last changed. That is before `replaced` until the delivery, and after a restore
    """

    name: str
    keys: Collection[str]
    replaced: datetime
    written: datetime | None = None

    def stale_consumer(self, pod: Pod) -> Consumer | None:
        """Returns the pod's oldest container that has a replaced credential, and to which a restart gives a new one."""
        limit = min(self.replaced, self.written or self.replaced)
        stale = (
            consumer
            for consumer in pod.consumers
            if consumer.secret == self.name
            and consumer.started < limit
            and (consumer.mounted_key is None or not self.keys or consumer.mounted_key in self.keys)
        )
        return None if pod.deleted else min(stale, key=lambda consumer: consumer.started, default=None)


async def last_write(cluster: ClusterReader, namespace: str, secret: str) -> datetime | None:
    """Returns when an owner of the Secret's data last changed it. None if that is unknown, as with the role `view`."""
    with suppress(ClusterError):
        listed = await cluster.list(SECRET, namespace, name=secret, metadata_only=True)
        entries = [entry for each in listed["items"] for entry in each["metadata"].get("managedFields", ())]
        times = [entry["time"] for entry in entries if "time" in entry and "f:data" in entry.get("fieldsV1", {})]
        return max(map(datetime.fromisoformat, times), default=None)
    return None


async def pods_in(cluster: ClusterReader, namespace: str) -> list[Pod]:
    """Returns the pods in a namespace that have not finished. Raises ClusterError."""
    pods: list[Pod] = []
    async for page in cluster.pages(POD, namespace):
        pods += (_parse(pod) for pod in page["items"] if pod.get("status", {}).get("phase") not in _FINISHED)
        if len(pods) > _MOST_PODS:
            raise ListTooLarge(f"listing the pods in {namespace}", f"there are more than {_MOST_PODS}")
        # Let other activities run between two pages.
        await asyncio.sleep(0)
    return pods


def _parse(pod: Object) -> Pod:
    meta = pod["metadata"]
    created = parse_rfc3339(meta.get("creationTimestamp", "")) or datetime.now(UTC)
    conditions = pod.get("status", {}).get("conditions", ())
    ready = next((each for each in conditions if (each["type"], each["status"]) == ("Ready", "True")), None)
    return Pod(
        name=meta["name"],
        uid=meta["uid"],
        owner=_owner(meta),
        created=created,
        deleted=parse_rfc3339(meta.get("deletionTimestamp", "")),
        has_opted_out=meta.get("annotations", {}).get(EVICT, "true").strip().lower() != "true",
        ready_since=(parse_rfc3339(ready.get("lastTransitionTime") or "") or created) if ready else None,
        consumers=tuple(islice(_consumers(pod.get("spec", {}), pod.get("status", {})), _MOST_CONSUMERS)),
    )


def _owner(meta: Object) -> Owner:
    controller = next((each for each in meta.get("ownerReferences", ()) if each.get("controller")), None)
    if controller is None:
        return Owner(POD.api_version, POD.kind, meta["name"])
    # Derive the Deployment's name from the ReplicaSet's, which is `<deployment>-<pod-template-hash>`.
    deployment, _, suffix = controller["name"].rpartition("-")
    if controller["kind"] == "ReplicaSet" and suffix == meta.get("labels", {}).get("pod-template-hash"):
        return Owner(controller["apiVersion"], "Deployment", deployment)
    return Owner(controller["apiVersion"], controller["kind"], controller["name"])


def _consumers(spec: Object, status: Object) -> Iterator[Consumer]:
    # Init containers count too, because a sidecar is an init container that keeps running.
    statuses = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    started = {each["name"]: each.get("state", {}).get("running", {}).get("startedAt") for each in statuses}
    files = {each["name"]: list(islice(_credential_files(each), _MOST_FILES)) for each in spec.get("volumes", ())}
    mounts_left = _MOST_MOUNTS
    for container in (*spec.get("initContainers", ()), *spec.get("containers", ())):
        if not (start := parse_rfc3339(started.get(container["name"]) or "")):
            continue
        found: set[tuple[str, str | None]] = {(name, None) for name in _secrets_in_environment(container)}
        mounts = (each for each in container.get("volumeMounts", ()) if files.get(each["name"]))
        for mount in islice(mounts, mounts_left):
            mounts_left -= 1
            pattern = _sub_path_pattern(mount, container)
            found |= {(secret, key) for secret, key, path in files[mount["name"]] if _is_within(path, pattern)}
        for secret, key in sorted(found, key=str):
            if secret.endswith(_DELIVERED):
                yield Consumer(secret, start, key)


def _secrets_in_environment(container: Object) -> set[str]:
    whole = {source["secretRef"].get("name", "") for source in container.get("envFrom", ()) if "secretRef" in source}
    keys = (variable.get("valueFrom", {}).get("secretKeyRef", {}) for variable in container.get("env", ()))
    return whole | {reference.get("name", "") for reference in keys if reference.get("key") in CREDENTIAL_KEYS}


def _credential_files(volume: Object) -> Iterator[tuple[str, str, str]]:
    """Yields Secret, key and path of each file that may have a credential, in a secret or projected volume."""
    projected = (source.get("secret") for source in volume.get("projected", {}).get("sources") or ())
    for source in filter(None, (volume.get("secret"), *projected)):
        secret = source.get("secretName") or source.get("name", "")
        # Without `items`, each key is a file of the same name.
        files = [(item["key"], item["path"]) for item in source.get("items", ())] or [
            (key, key) for key in CREDENTIAL_KEYS
        ]
        if secret.endswith(_DELIVERED):
            yield from ((secret, key, normpath(path[:_LONGEST_PATH])) for key, path in files if key in CREDENTIAL_KEYS)


def _sub_path_pattern(mount: Object, container: Object) -> str:
    """Returns the mounted path, with `*` for each variable whose value is not in the pod's spec.

    For a mount of the whole volume, it returns `.`, which matches no file.
    """
    path: str = mount.get("subPath", "")
    if expression := mount.get("subPathExpr", "")[:_LONGEST_PATH]:
        values = {variable["name"]: variable.get("value", "*") for variable in container.get("env", ())}
        path = re.sub(r"\$\(([^)]+)\)", lambda match: values.get(match[1], "*")[:_LONGEST_PATH], expression)
    return normpath(path[:_LONGEST_PATH])


def _is_within(path: str, pattern: str) -> bool:
    """True if the pattern may match the file or one of its directories. Text between two `*` is not compared."""
    head, star, _ = pattern.partition("*")
    if not star:
        return f"{path}/".startswith(f"{pattern}/")
    return path.startswith(head) and f"{pattern.rpartition('*')[2]}/" in f"{path.removeprefix(head)}/"
