"""Access to the clusters "management" and "target" for parts and tests: apply, get, wait, patch.

These functions always act as the admin, so a part's own rights are exercised only by that part.
"""

import asyncio
import base64
import http.client
import json
import ssl
import time
import urllib.request
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from deploy.local import pki
from deploy.local.api import Api, ApiError
from deploy.local.files import write_secret
from deploy.local.part import PartError, Stack, external, home
from deploy.local.provide import tools

Object = dict[str, Any]
FIELD_MANAGER = "c5c3-stack"
SOON = (0, 404, 409, 429, 500, 503)


def tool(program: str) -> Path:
    """The best `kubectl` or `temporal` that is already on this machine."""
    return tools.find(home(), program)


def kubeconfig(stack: Stack, cluster: str, user: str = "admin") -> Path:
    """Where a user's kubeconfig lies. "admin" and "operator" always exist once their parts are up."""
    if user == "operator":
        name = "operator" if cluster == "management" else f"{cluster}-operator"
    else:
        name = f"{cluster}-{user}"
    return stack.folder / "kube" / f"{name}.kubeconfig"


async def apply(stack: Stack, cluster: str, objects: Sequence[Object], seconds: float = 60) -> None:
    """Server-side apply of all objects in order; waits a little for kinds that are only just being served."""
    await asyncio.to_thread(_apply, stack, cluster, objects, seconds)


def _apply(stack: Stack, cluster: str, objects: Sequence[Object], seconds: float) -> None:
    deadline = time.monotonic() + seconds
    api = Api(kubeconfig(stack, cluster), seconds=seconds)
    for one in objects:
        while True:
            try:
                api.apply(one, FIELD_MANAGER)
                break
            except ApiError as error:
                # The server may not see a new object yet, or may be restarting.
                if error.code not in SOON or time.monotonic() > deadline:
                    raise PartError(f"the {cluster} cluster failed to apply {_title(one)}: {error}") from None
            time.sleep(0.1)


async def served(stack: Stack, cluster: str, resources: Sequence[str], seconds: float = 30) -> None:
    """Waits until discovery lists these kinds, which lags behind the creation of their CRDs."""

    def poll() -> None:
        deadline = time.monotonic() + seconds
        api = Api(kubeconfig(stack, cluster))
        for resource in resources:
            while api.path(resource, None) is None:
                if time.monotonic() > deadline:
                    raise PartError(f"the {cluster} cluster does not serve {resource} after {seconds:.0f} s")
                time.sleep(0.1)

    await asyncio.to_thread(poll)


def _title(one: Object) -> str:
    meta = one["metadata"]
    return f"{one['kind']} {meta['namespace'] + '/' if 'namespace' in meta else ''}{meta['name']}"


async def call(stack: Stack, cluster: str, method: str, path: str, body: Object | None = None, **more: str) -> Object:
    """Any one request, by path. A refusal is an ApiError with the server's code."""

    def ask() -> Object:
        api = Api(kubeconfig(stack, cluster))
        return api.call(method, path, body, **more)

    return await asyncio.to_thread(ask)


async def get(stack: Stack, cluster: str, resource: str, namespace: str | None, name: str) -> Object | None:
    """One object, or None when it or its kind is absent. `resource` as kubectl has it: users.openstack.k-orc.cloud."""
    return await asyncio.to_thread(_get, stack, cluster, resource, namespace, name)


async def items(
    stack: Stack, cluster: str, resource: str, namespace: str | None = None, selector: str = ""
) -> list[Object]:
    """All objects of a kind, in one namespace or in all."""
    found = await asyncio.to_thread(_get, stack, cluster, resource, namespace, "", selector)
    return list((found or {}).get("items") or ())


def _get(
    stack: Stack, cluster: str, resource: str, namespace: str | None, name: str, selector: str = ""
) -> Object | None:
    api = Api(kubeconfig(stack, cluster))
    try:
        if (path := api.path(resource, namespace, name)) is None:
            return None
        if not name and namespace is None:
            path = path.replace("/namespaces/default/", "/")
        return api.call("GET", path + (f"?{urlencode({'labelSelector': selector})}" if selector else ""))
    except ApiError as error:
        if error.code == 404:
            return None
        raise PartError(f"cannot read from the {cluster} cluster: {error}") from None


async def patch(
    stack: Stack, cluster: str, resource: str, namespace: str | None, name: str, change: Object, subresource: str = ""
) -> Object:
    """A JSON merge patch, of the object or of its "status"."""

    def send() -> Object:
        api = Api(kubeconfig(stack, cluster))
        try:
            path = api.path(resource, namespace, name)
            if path is None:
                raise ApiError(404, f"{resource} is not served")
            tail = f"/{subresource}" if subresource else ""
            return api.call("PATCH", path + tail, change, "application/merge-patch+json")
        except ApiError as error:
            raise PartError(f"the {cluster} cluster failed to patch {resource} {name}: {error}") from None

    return await asyncio.to_thread(send)


async def wait(
    stack: Stack,
    cluster: str,
    resource: str,
    namespace: str | None,
    name: str,
    predicate: Callable[[Object | None], bool],
    seconds: float,
) -> Object | None:
    """Polls until the predicate holds.

    It receives None for a missing object. Raises PartError with the object's status on timeout.
    """
    deadline = time.monotonic() + seconds
    while True:
        seen = await get(stack, cluster, resource, namespace, name)
        if predicate(seen):
            return seen
        if time.monotonic() > deadline:
            status = json.dumps((seen or {}).get("status", "no status")) if seen else "it does not exist"
            raise PartError(
                f"{resource} {namespace or ''}/{name} did not reach the expected state within {seconds:.0f} s:"
                f" {status[:800]}"
            )
        await asyncio.sleep(0.15)


def condition(name: str, status: str = "True") -> Callable[[Object | None], bool]:
    """A predicate for `wait`: the object has this condition with this status."""

    def holds(seen: Object | None) -> bool:
        conditions = ((seen or {}).get("status") or {}).get("conditions") or []
        return any(c.get("type") == name and c.get("status") == status for c in conditions)

    return holds


async def grant(
    stack: Stack, cluster: str, user: str, role: str = "cluster-admin", rules: Sequence[Object] | None = None
) -> Path:
    """A kubeconfig for a part's own user, bound to a ClusterRole, which is made when `rules` are given."""
    path = kubeconfig(stack, cluster, user)
    if external("KUBECONFIG" if cluster == "management" else "TARGET_KUBECONFIG"):
        # An external cluster's CA key is not available, so the part uses the given kubeconfig.
        write_secret(path, kubeconfig(stack, cluster).read_bytes())
        return path
    pki.client_kubeconfig(stack, cluster, user, path)
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": f"stack:{user}"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user}],
    }
    made: list[Object] = []
    if rules is not None:
        meta = {"name": role}
        made.append(
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "ClusterRole",
                "metadata": meta,
                "rules": list(rules),
            }
        )
    await apply(stack, cluster, [*made, binding])
    return path


def token_kubeconfig(server: str, ca: bytes, user: str, token: str) -> bytes:
    """A kubeconfig that holds a token and no files, so that it can travel in a Secret."""
    return json.dumps(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "default",
            "clusters": [
                {
                    "name": "default",
                    "cluster": {"server": server, "certificate-authority-data": base64.b64encode(ca).decode()},
                }
            ],
            "contexts": [{"name": "default", "context": {"cluster": "default", "user": user}}],
            "users": [{"name": user, "user": {"token": token}}],
        },
        indent=1,
    ).encode()


async def answers(url: str, context: ssl.SSLContext | None = None, seconds: float = 2) -> bool:
    """Whether a page answers with 200 within the limit. Certificates are checked against the context alone."""

    # No proxy of the environment: everything is on loopback.
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))

    def poll() -> bool:
        try:
            with opener.open(url, timeout=seconds) as page:
                return bool(page.status == 200)
        except OSError, http.client.HTTPException:
            return False

    return await asyncio.to_thread(poll)
