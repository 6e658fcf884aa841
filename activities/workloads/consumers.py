"""Finds the containers that still have a replaced credential, for both the worker and the CLI.

A container keeps what a Secret contained at its start in environment variables and `subPath` mounts. The kubelet
updates the files of other mounts, but most applications read them only once. An init container may have copied the
credential into a volume, so it counts even after it has finished.
"""

import asyncio
import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from posixpath import normpath

from activities.api.kubernetes.kinds import POD
from activities.api.kubernetes.secret import secret_name
from activities.api.text.times import parse_rfc3339
from activities.clients.errors import ListTooLarge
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
_READ_ONLY_VOLUMES = {"secret", "configMap", "projected", "downwardAPI", "image"}

# A tenant writes its pods' specs, so these limit the work and the memory for one pod, and for one namespace.
_MOST_MOUNTS = 50
_MOST_FILES = 50
_MOST_CONSUMERS = 100
_LONGEST_PATH = 255
_MOST_PODS = 10_000


@dataclass(frozen=True)
class Owner:
    """An object that controls pods, or the pod itself if it has no controller."""

    api_version: str
    kind: str
    name: str

    @staticmethod
    def of(meta: Object) -> Owner | None:
        found = next((each for each in meta.get("ownerReferences", ()) if each.get("controller")), None)
        return Owner(found["apiVersion"], found["kind"], found["name"]) if found else None


@dataclass(frozen=True)
class Consumer:
    """A container that has started with a credential from the Secret `secret`.

    mounted_keys  the keys that it mounts, or none if the credential is in its environment
    """

    secret: str
    started: datetime
    mounted_keys: frozenset[str] = frozenset()


@dataclass(frozen=True, eq=False)
class Pod:
    """A pod that has not finished.

    owner        its controller, or that controller's Deployment
    revision     identifies the template of a StatefulSet or DaemonSet from which it was created
    deleted      the end of its termination grace period
    ready_since  None while it is not Ready
    """

    name: str
    uid: str
    controller: Owner
    owner: Owner
    revision: str | None
    created: datetime
    deleted: datetime | None
    has_opted_out: bool
    is_initializing: bool
    ready_since: datetime | None
    consumers: tuple[Consumer, ...]


@dataclass(frozen=True)
class ReplacedSecret:
    """A delivered Secret that has had its credential since `replaced`.

    keys  its keys, or empty if they are unknown. Any other mounted key is from another source of a projected volume
    """

    name: str
    keys: Collection[str]
    replaced: datetime

    def stale_consumer(self, pod: Pod) -> Consumer | None:
        """Returns the pod's oldest container that has a replaced credential."""
        stale = (
            consumer
            for consumer in pod.consumers
            if consumer.secret == self.name
            and consumer.started < self.replaced
            and not (consumer.mounted_keys and self.keys and consumer.mounted_keys.isdisjoint(self.keys))
        )
        return None if pod.deleted else min(stale, key=lambda consumer: consumer.started, default=None)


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
    meta, status = pod["metadata"], pod.get("status", {})
    labels = meta.get("labels", {})
    created = parse_rfc3339(meta.get("creationTimestamp", "")) or datetime.now(UTC)
    true = {each["type"]: each for each in status.get("conditions", ()) if each["status"] == "True"}
    has_opted_out = meta.get("annotations", {}).get(EVICT, "true").strip().lower() != "true"
    owner = controller = Owner.of(meta) or Owner(POD.api_version, POD.kind, meta["name"])
    # Derive the Deployment's name from the ReplicaSet's, which is `<deployment>-<pod-template-hash>`.
    deployment, _, suffix = controller.name.rpartition("-")
    if controller.kind == "ReplicaSet" and suffix == labels.get("pod-template-hash"):
        owner = Owner(controller.api_version, "Deployment", deployment)
    return Pod(
        name=meta["name"],
        uid=meta["uid"],
        controller=controller,
        owner=owner,
        revision=labels.get("pod-template-generation" if owner.kind == "DaemonSet" else "controller-revision-hash"),
        created=created,
        deleted=parse_rfc3339(meta.get("deletionTimestamp", "")),
        has_opted_out=has_opted_out,
        is_initializing=status.get("phase") == "Pending" and "Initialized" not in true,
        ready_since=(parse_rfc3339(true["Ready"].get("lastTransitionTime", "")) or created)
        if "Ready" in true
        else None,
        consumers=tuple(islice(_consumers(pod.get("spec", {}), status, reloads=has_opted_out), _MOST_CONSUMERS)),
    )


def _consumers(spec: Object, status: Object, *, reloads: bool) -> Iterator[Consumer]:
    """Yields the pod's consumers. With `reloads`, a running container that mounts a whole Secret is none."""
    statuses = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    states = {each["name"]: each.get("state", {}) for each in statuses}
    files = {each["name"]: list(islice(_credential_files(each), _MOST_FILES)) for each in spec.get("volumes", ())}
    containers = (*spec.get("initContainers", ()), *spec.get("containers", ()))
    copying = _init_containers_that_may_copy(spec, containers)
    mounts_left = _MOST_MOUNTS
    for container in containers:
        state = states.get(container["name"], {})
        run = state.get("running") or (state.get("terminated") if container["name"] in copying else None) or {}
        if not (start := parse_rfc3339(run.get("startedAt") or "")):
            continue
        yield from (Consumer(name, start) for name in _secrets_in_environment(container) if name.endswith(_DELIVERED))
        mounts = (each for each in container.get("volumeMounts", ()) if files.get(each["name"]))
        for mount in islice(mounts, mounts_left):
            mounts_left -= 1
            pattern = _sub_path_pattern(mount, container)
            if pattern == "." and reloads and "running" in state:
                continue
            mounted = [(secret, key) for secret, key, path in files[mount["name"]] if _is_within(path, pattern)]
            for name in dict(mounted):
                yield Consumer(name, start, frozenset(key for secret, key in mounted if secret == name))


def _init_containers_that_may_copy(spec: Object, containers: Collection[Object]) -> set[str]:
    """Returns the names of the init containers that share a writable volume with another container."""
    users = Counter(name for each in containers for name in {mount["name"] for mount in each.get("volumeMounts", ())})
    writable = (each["name"] for each in spec.get("volumes", ()) if _READ_ONLY_VOLUMES.isdisjoint(each))
    shared = {name for name in writable if users[name] > 1}
    return {
        container["name"]
        for container in spec.get("initContainers", ())
        if any(mount["name"] in shared and not mount.get("readOnly") for mount in container.get("volumeMounts", ()))
    }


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
    """Returns the mounted path, with `*` for each variable whose value is not in the pod's spec."""
    path: str = mount.get("subPath", "")
    if expression := mount.get("subPathExpr", "")[:_LONGEST_PATH]:
        values = {variable["name"]: variable.get("value", "*") for variable in container.get("env", ())}
        path = re.sub(r"\$\(([^)]+)\)", lambda match: values.get(match[1], "*")[:_LONGEST_PATH], expression)
    return normpath(path[:_LONGEST_PATH])


def _is_within(path: str, pattern: str) -> bool:
    """True if the pattern may match the file or one of its directories. Text between two `*` is not compared."""
    head, star, _ = pattern.partition("*")
    if not star:
        return pattern == "." or f"{path}/".startswith(f"{pattern}/")
    return path.startswith(head) and f"{pattern.rpartition('*')[2]}/" in f"{path.removeprefix(head)}/"
