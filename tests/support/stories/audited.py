"""A tenant and a KeystoneService in memory, and `c5c3-orders audit` on them."""

import asyncio
from types import SimpleNamespace
from unittest import mock

from hvac.exceptions import Forbidden

from activities.api.kubernetes.kinds import MARIADB, SECRET_STORE
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import RESYNC_REQUESTED
from activities.api.planes.openbao import TENANT_STORE
from activities.mariadb.database_engine import DatabaseTenant
from tests.support.fakes.keystone_http import KeystoneSession
from tests.support.registry import with_planes
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants
from worker.cli.audit import audit, openbao
from worker.cli.audit.inventory import AuditReport, Problem
from worker.cli.audit.keystone_state import AcceptedAccess
from worker.cli.cluster.clients import CliClients, settings
from worker.cli.keystone import config, login

ACCOUNT = {"project": {"name": "billing", "create": True}, "roles": ["member"]}


class AuditedTenant(Tenants):
    """The tenant `one`, and a KeystoneService of the type `volumev3` with an account."""

    async def begins(self) -> None:
        await super().begins()
        self.api = KeystoneSession(self.keystone)
        self.mount = "kv-v2"
        self.shared_types = ""
        self.denied_in_openbao: set[str] = set()
        await self.order(self.service, catalog={"serviceType": "volumev3"}, account=ACCOUNT)
        await self.turns(20, 1)
        assert ready(await self.world.live(self.service))
        await self.stores_name(self.mount)
        await self.admin.create(MARIADB, {"metadata": {"namespace": self.plane, "name": "mariadb"}, "spec": {}})
        self.connection = DatabaseTenant(self.plane, self.plane, f"mariadb.{self.plane}.svc:3306").connection("")

    async def serve(self, ref: OrderRef) -> None:
        """Reconciles an order that the story does not know, until it is Ready."""
        for _ in range(20):
            await self.others_act()
            await self.world.reconcile(ref, raising=False)
            if ready(await self.world.live(ref)):
                return
            await asyncio.sleep(1)
        raise AssertionError(f"{ref.workflow_id} is not Ready")

    async def stores_name(self, mount: str) -> None:
        for namespace in (self.plane, self.tenant):
            spec = {"provider": {"vault": {"path": mount, "version": "v2"}}}
            body = {"metadata": {"namespace": namespace, "name": TENANT_STORE}, "spec": spec}
            await self.admin.apply(SECRET_STORE, body, force=True)

    async def audit(
        self, *, resync: bool = False, accepted: tuple[str, ...] = (), trustees: tuple[str, ...] = ()
    ) -> AuditReport:
        reach = CliClients(with_planes(()), settings(shared_service_types=self.shared_types), None, None)
        reach._clusters = self.world.clusters

        auth = {"application_credential_secret" if self.api.delegated else "password": "any"}
        cloud = config.AdminCloud("https://keystone/v3", auth, "RegionOne", "public", "")
        adapter = SimpleNamespace(namespace=None)
        bao = SimpleNamespace(
            list=self._listed_in_openbao, read=self._read_in_openbao, url="https://openbao", adapter=adapter
        )
        with (
            mock.patch.object(config, "cloud_from_entry", return_value=cloud),
            mock.patch.object(login, "connect", return_value=(self.api, None)),
            mock.patch.object(openbao, "client", return_value=bao),
        ):
            return await audit.run_audit(
                reach, None, None, with_resync=resync, accepted_access=AcceptedAccess(accepted, trustees)
            )

    async def problems(self) -> list[tuple[Problem, str]]:
        """The findings of a complete audit, with their orders."""
        found = await self.audit()
        assert found.errors == ()
        return [(each.problem, each.order) for each in found.findings]

    def annotated(self) -> set[str]:
        """The workflow ids of all objects with a request for a resync."""
        return {
            OrderRef(kind=live["kind"], cluster=server.name, namespace=namespace, name=name).workflow_id
            for server in (self.admin, self.world.target)
            for (_, namespace, name), live in server.objects.items()
            if RESYNC_REQUESTED in (live["metadata"].get("annotations") or {})
        }

    def _read_in_openbao(self, path: str) -> dict:
        return {"data": {"connection_details": self.connection, "allowed_roles": self.connection["allowed_roles"]}}

    def _listed_in_openbao(self, path: str) -> dict | None:
        if path.rstrip("/") in self.denied_in_openbao:
            raise Forbidden("permission denied")
        stored = [f"{self.mount}/metadata/{key}" for key in (*self.backups.bao, *self.registered.eso.bao)]
        folder = path.rstrip("/") + "/"
        below = {"".join(key.removeprefix(folder).partition("/")[:2]) for key in stored if key.startswith(folder)}
        return {"data": {"keys": sorted(below)}} if below else None
