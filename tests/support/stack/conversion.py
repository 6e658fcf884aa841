"""Makes a kind unlistable on the real API server, as an outage of its operator's conversion webhook does."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from deploy.local import kube
from deploy.local.api import ApiError
from tests.support.stack.stage import Object, Stage, only_in_outages, unique, until

_CRDS = "customresourcedefinitions.apiextensions.k8s.io"
_OTHER_VERSION = "v1alpha9"


@asynccontextmanager
async def failing_conversion(stage: Stage, resource: str) -> AsyncIterator[None]:
    """Stores the objects of a CRD in another version, whose webhook closes each connection during the block."""
    only_in_outages("edits a CRD")
    cluster = (stage.stack, "management")
    definition = await kube.get(*cluster, _CRDS, None, resource)
    assert definition is not None
    versions = definition["spec"]["versions"]
    usual = next(version for version in versions if version["storage"])
    other = {**usual, "name": _OTHER_VERSION, "served": False}
    plural, _, group = resource.partition(".")
    path = f"/apis/{group}/{usual['name']}/{plural}"

    async def edit(spec: Object) -> None:
        await kube.patch(*cluster, _CRDS, None, resource, {"spec": spec})

    async def is_listable() -> bool:
        try:
            await kube.call(*cluster, "GET", path)
        except ApiError:
            return False
        return True

    async def store_in(stored: list[Object]) -> None:
        await edit({"versions": stored, "conversion": {"strategy": "None", "webhook": None}})
        # The API server applies a new storage version shortly after the edit, and reports that nowhere.
        await asyncio.sleep(3)
        await until(is_listable, bool)
        change = {"metadata": {"annotations": {"example.org/stored": unique("at")}}}
        for item in await kube.items(*cluster, resource):
            await kube.patch(*cluster, resource, item["metadata"]["namespace"], item["metadata"]["name"], change)

    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as webhook:
        client = {"url": f"https://127.0.0.1:{webhook.sockets[0].getsockname()[1]}/convert"}
        conversion = {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": client}}
        try:
            await store_in([*({**version, "storage": False} for version in versions), other])
            await edit({"conversion": conversion})
            await until(is_listable, lambda listable: not listable)
            yield
        finally:
            await store_in([*versions, {**other, "storage": False}])
            await kube.patch(*cluster, _CRDS, None, resource, {"status": {"storedVersions": [usual["name"]]}}, "status")
            await edit({"versions": versions})
