"""Tenants of a plane that the product serves, in an installation without a backup."""

from __future__ import annotations

import inspect
from base64 import b64decode, b64encode

from activities.clients.kube.cluster import Object
from tests.support import clock
from tests.support.fakes.keystone import ADMIN_PASSWORD
from tests.support.fakes.rules import V2_6
from tests.support.runner import Runner
from tests.support.stories.tenants import Tenants, reported
from workflows.api.kinds import CONTROL_PLANE, SECRET
from workflows.reconcile.order import OrderRef

URL = "https://keystone.example.org/v3"


class ServedPlane(Tenants):
    """Nothing exists at first. The plane `cp` is reconciled in every turn."""

    def __init__(self) -> None:
        super().__init__(V2_6)
        self.cp = OrderRef(kind="ControlPlane", cluster="", namespace=self.plane, name="cp")
        self.serve(backup=False)

    def serve(self, **options: object) -> None:
        self.world.use(Runner(self.world.clusters, planes=self.plane, **options))

    async def begins(self) -> None:
        await self.write("keystone-admin", password=ADMIN_PASSWORD["password"])
        await self.apply_plane()
        await self.turns(4, 1)
        assert await self.reason() == "AdminCredentialReady"

    async def apply_plane(self, name: str = "cp", external: Object | None = None, **spec: object) -> None:
        whole = {
            "services": {"keystone": {"mode": "External", "external": {"authURL": URL, **(external or {})}}},
            "namespaceAssignments": [{"namespace": self.tenant, "allowedRoles": ["member"]}],
            **spec,
        }
        await self.admin.create(CONTROL_PLANE, {"metadata": {"name": name, "namespace": self.plane}, "spec": whole})

    async def write(self, name: str, **values: str) -> None:
        """Creates or changes a Secret beside the plane. Keys are given with a `_` for their dot."""
        data = {key.replace("_", "."): b64encode(value.encode()).decode() for key, value in values.items()}
        if await self.admin.get(SECRET, self.plane, name) is None:
            await self.admin.create(SECRET, {"metadata": {"name": name, "namespace": self.plane}, "data": data})
        else:
            await self.admin.patch(SECRET, self.plane, name, {"data": data})

    async def read(self, name: str, namespace: str = "") -> dict[str, str]:
        secret = await self.admin.get(SECRET, namespace or self.plane, name) or {}
        return {key: b64decode(value).decode() for key, value in secret.get("data", {}).items()}

    async def delivered_to(self, part: str) -> dict[str, str]:
        return await self.read(f"one-{part}-credentials", self.tenant)

    async def reason(self) -> str:
        return (await reported(self, self.cp))[0].replace("AllReady", "AdminCredentialReady")

    async def message(self) -> str:
        return (await reported(self, self.cp))[1]

    async def others_act(self) -> None:
        if await self.world.find(self.cp) is not None:
            await self.world.reconcile(self.cp)
        await super().others_act()


def plane_test(test):
    """Runs the test on the virtual clock."""

    async def run(story, **parameters):
        await test(story, **parameters)
        await story.admin.close()

    def wrapper(**parameters):
        clock.run(run(ServedPlane(), **parameters))

    signature = inspect.signature(test)
    wrapper.__signature__ = signature.replace(parameters=list(signature.parameters.values())[1:])
    return wrapper
