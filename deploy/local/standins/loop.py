"""The Kubernetes client and work queue of the stand-ins.

kopf is used only to watch (`on.event`). Its stateful handlers would add annotations and finalizers that the real
controllers do not write.
"""

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable
from typing import Any

import kopf
from kubernetes.aio import client, config

Object = dict[str, Any]
Key = tuple[str, str]
GONE = -1.0
FIRST_PAUSE = 0.005
LONGEST_PAUSE = 1000.0
"""First and longest backoff after failures, as in controller-runtime."""
_log = logging.getLogger("standin")


class ClusterError(Exception):
    """The API server refused; `status` is its HTTP status."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(f"{status}: {text[:300]}")
        self.status = status


class Cluster:
    """Namespaced objects as plain dicts. `resource` is "group/version/plural", or "v1/plural" for the core group."""

    def __init__(self) -> None:
        self._client: client.ApiClient | None = None

    async def get(self, resource: str, namespace: str, name: str) -> Object | None:
        """The object as it is now, or None."""
        try:
            return await self._send("GET", resource, namespace, name)
        except ClusterError as error:
            if error.status == 404:
                return None
            raise

    async def items(self, resource: str, namespace: str) -> list[Object]:
        """All of a kind in a namespace."""
        return list((await self._send("GET", resource, namespace, ""))["items"] or ())

    async def create(self, resource: str, body: Object) -> bool:
        """Makes an object; False when there is one of its name."""
        try:
            await self._send("POST", resource, body["metadata"]["namespace"], "", body)
        except ClusterError as error:
            if error.status == 409:
                return False
            raise
        return True

    async def patch(self, resource: str, namespace: str, name: str, body: Object, part: str = "") -> Object | None:
        """A JSON merge patch; None when the object is gone."""
        try:
            return await self._send("PATCH", resource, namespace, name + (f"/{part}" if part else ""), body)
        except ClusterError as error:
            if error.status == 404:
                return None
            raise

    async def apply(self, resource: str, seen: Object, manager: str, body: Object, part: str = "") -> Object | None:
        """A forced server-side apply onto an object that was read, or None when that is gone.

        Fields that this manager no longer declares are removed, unless another manager also owns them.
        """
        meta = {key: seen["metadata"][key] for key in ("name", "namespace", "uid")} | body.get("metadata", {})
        whole = {"apiVersion": seen["apiVersion"], "kind": seen["kind"], **body, "metadata": meta}
        path = f"{meta['name']}{f'/{part}' if part else ''}?fieldManager={manager}&force=true"
        namespace, content = meta["namespace"], "application/apply-patch+yaml"
        try:
            return await self._send("PATCH", resource, namespace, path, whole, content)
        except ClusterError as error:
            if error.status in (404, 409):  # 409: another object has the name now
                return None
            raise

    async def _send(
        self,
        method: str,
        resource: str,
        namespace: str,
        path: str,
        body: Object | None = None,
        content: str = "application/merge-patch+json",
    ) -> Object:
        if self._client is None:
            settings = client.Configuration()
            settings.client_session_kwargs = {"trust_env": False}  # see activities/clients/kube/clusters.py
            load: Any = config.load_kube_config  # not typed
            await load(client_configuration=settings, persist_config=False)
            self._client = client.ApiClient(settings)
        api, _, plural = resource.rpartition("/")
        root = f"api/{api}" if "/" not in api else f"apis/{api}"
        url = f"{self._client.configuration.host}/{root}/namespaces/{namespace}/{plural}/{path}".rstrip("/")
        headers = {"Content-Type": content} if method == "PATCH" else {}
        answer = await self._client.call_api(method, url, headers, body, _request_timeout=20)
        text: bytes = await answer.response.read()
        parsed = json.loads(text or b"{}")
        if answer.status >= 400:
            raise ClusterError(answer.status, str(parsed.get("message", "")))
        return dict(parsed)


class Rings:
    """Runs one task per object, with exponential backoff after errors.

    `reconcile` returns the requeue delay in seconds, None to wait for an event, or GONE to forget the object.
    """

    def __init__(self, reconcile: Callable[[Key], Awaitable[float | None]]) -> None:
        self._reconcile = reconcile
        self._wakeups: dict[Key, asyncio.Event] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def ring(self, key: Key) -> None:
        if key in self._wakeups:
            self._wakeups[key].set()
            return
        self._wakeups[key] = asyncio.Event()
        task = asyncio.create_task(self._run(key))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _run(self, key: Key) -> None:
        wakeup, failures = self._wakeups[key], 0
        while True:
            wakeup.clear()
            try:
                pause = await self._reconcile(key)
                failures = 0
            except Exception as error:
                _log.warning("%s/%s: %s", *key, error)
                pause = min(LONGEST_PAUSE, FIRST_PAUSE * 2 ** min(failures, 30))
                failures += 1
            if pause == GONE and not wakeup.is_set():
                del self._wakeups[key]
                return
            try:
                async with asyncio.timeout(pause):
                    await wakeup.wait()
            except TimeoutError:
                pass


def key_of(body: kopf.Body) -> Key:
    """Namespace and name."""
    return str(body["metadata"]["namespace"]), str(body["metadata"]["name"])


@kopf.on.startup()
async def _quiet(settings: kopf.OperatorSettings, **_: Any) -> None:
    """Keeps kopf from posting Events about its own work, and bounds the watches that may fall silent."""
    settings.posting.enabled = False
    settings.watching.server_timeout = 300
    settings.watching.client_timeout = 330
    # An API server can take minutes to restart on a busy machine, and kopf stalls after the last backoff.
    settings.networking.error_backoffs = [0.2, 0.5, 1, 2, *[5] * 120]


@kopf.on.login()
def _login(**kwargs: Any) -> kopf.ConnectionInfo | None:
    """The kubeconfig that this process was given, nothing else."""
    return kopf.login_with_kubeconfig(**kwargs)
