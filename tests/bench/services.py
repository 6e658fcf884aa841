"""The desk for services: a catalog entry with two endpoints, an account with its own project and two roles."""

import asyncio
import secrets
from collections.abc import Mapping, Sequence

from activities.api.kubernetes.kinds import (
    EXTERNAL_SECRET,
    KEYSTONE_SERVICE,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_SERVICE,
    KORC_USER,
    PUSH_SECRET,
    SECRET,
)
from activities.api.kubernetes.meta import is_condition_true
from activities.api.specs.keystoneservice import KeystoneServiceSpec
from activities.clients.kube.cluster import Object
from activities.delivery.steps.secrets import with_values
from activities.keystone.logins.clouds import Cloud
from activities.kinds.keystoneservice import delivery, manifests
from activities.kinds.keystoneservice.manifests import ServiceOrder
from tests.bench.desk import NAMESPACE, Desk, Snapshot, available, parsed


class ServiceDesk(Desk):
    """The manual method is as concurrent as dependencies allow: catalog and account run in parallel."""

    kind = KEYSTONE_SERVICE
    segment = "keystoneservice"
    made = (KORC_ROLE_ASSIGNMENT, KORC_ROLE, KORC_ENDPOINT, KORC_SERVICE, KORC_USER, KORC_PROJECT, SECRET)
    beside = (PUSH_SECRET, EXTERNAL_SECRET)

    @staticmethod
    def spec(name: str) -> Object:
        urls = (("public", f"https://{name}.example.com/v1"), ("internal", f"http://{name}.team-a.svc:8080/v1"))
        return {
            "catalog": {"serviceType": "bench", "endpoints": [{"interface": i, "url": url} for i, url in urls]},
            "account": {"project": {"name": name, "create": True}, "roles": ["member", "reader"]},
        }

    async def make(self, name: str, labels: Mapping[str, str], sights: Mapping[str, Snapshot]) -> None:
        reg = ServiceOrder(ref=self.reference(name), uid="", plane=self.plane)
        await asyncio.gather(self._catalog(reg, labels, sights), self._account(reg, labels, sights))

    async def _catalog(self, reg: ServiceOrder, labels: Mapping[str, str], sights: Mapping[str, Snapshot]) -> None:
        catalog = self._declared(reg).catalog
        assert catalog is not None
        probe, service = (
            manifests.catalog_manifests(reg, catalog).probe,
            manifests.catalog_manifests(reg, catalog).service,
        )
        await self.gated(probe, service, labels, sights)
        endpoints = (manifests.catalog_manifests(reg, catalog).endpoint(each) for each in catalog.endpoints)
        await asyncio.gather(*(self.wrote(body, labels, sights, available) for body in endpoints))

    async def _account(self, reg: ServiceOrder, labels: Mapping[str, str], sights: Mapping[str, Snapshot]) -> None:
        account = self._declared(reg).account
        assert account is not None
        password = secrets.token_urlsafe(32)
        kept = with_values(delivery.password_secret(reg, 1), {"password": password})
        roles = [manifests.role_import(reg, role) for role in account.roles]
        await asyncio.gather(
            self.gated(manifests.project_probe(reg, account), manifests.project(reg, account), labels, sights),
            *(self.wrote(role, labels, sights, available) for role in roles),
            self.wrote(kept, labels, sights, lambda _: True),
        )
        user = manifests.user(reg, account, 1, "1")
        await self.gated(manifests.user_probe(reg, account), user, labels, sights)
        bound = (manifests.assignment(reg, role) for role in account.roles)
        await asyncio.gather(*(self.wrote(body, labels, sights, available) for body in bound))
        await self._deliver(reg, password, labels, sights)

    async def _deliver(
        self, reg: ServiceOrder, password: str, labels: Mapping[str, str], sights: Mapping[str, Snapshot]
    ) -> None:
        account = self._declared(reg).account
        assert account is not None
        login = delivery.source_secret_values(reg, account, Cloud.from_plane(reg.plane), password)
        source = with_values(delivery.source_secret(reg), login)
        marks = {**source["metadata"], "labels": dict(labels)}
        marks.pop("ownerReferences", None)
        await self.cluster.create(SECRET, {**source, "metadata": marks})
        content = delivery.digest(login)
        pushed = await self.wrote(delivery.push_secret(reg, content), labels, sights, _ready)
        synced = pushed["status"]["syncedResourceVersion"]
        await self.wrote(delivery.external_secret(reg, content, synced), labels, sights, _ready)

    def named(self, names: Sequence[str], namespace: str = NAMESPACE) -> set[str]:
        """The names of the orders and their claims. All other names contain one of them."""
        found = set(names)
        for name in names:
            reg = ServiceOrder(ref=self.reference(name, namespace), uid="", plane=self.plane)
            catalog, account = self._declared(reg).catalog, self._declared(reg).account
            assert catalog is not None
            assert account is not None
            found |= {
                manifests.catalog_manifests(reg, catalog).claim,
                manifests.user_claim(reg, account),
                manifests.project_claim(reg, account),
            }
        return found

    def _declared(self, reg: ServiceOrder) -> KeystoneServiceSpec:
        plane = {"controlPlaneRef": {"name": self.plane.metadata.name}}
        return KeystoneServiceSpec.model_validate({**plane, **self.spec(reg.ref.name)})


def _ready(found: Object) -> bool:
    return is_condition_true(parsed(found).status.conditions, "Ready")
