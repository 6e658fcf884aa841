"""A service in Keystone's catalog and its endpoints, for the kinds that register one."""

from __future__ import annotations

from typing import Any, NamedTuple

from workflows.api.kinds import KORC_ENDPOINT, KORC_SERVICE
from workflows.api.orders.keystoneservice import Endpoint
from workflows.children.manifests import Manifests
from workflows.keystone.manifests import imported, managed
from workflows.keystone.probing import Probed, Wording
from workflows.reconcile.naming import claim_name


class Entry(NamedTuple):
    """The children of one service. Keystone admits duplicates, so type and name are claimed together."""

    children: Manifests
    type: str
    name: str

    @property
    def service(self) -> dict[str, Any]:
        return managed(self.children, KORC_SERVICE, "service", {"type": self.type, "name": self.name, "enabled": True})

    @property
    def probe(self) -> dict[str, Any]:
        return imported(self.children, KORC_SERVICE, "service-probe", {"type": self.type, "name": self.name})

    @property
    def claim(self) -> str:
        return claim_name(self.children.plane.key, "Service", self.type, self.name, exact=True)

    @property
    def folded_claim(self) -> str:
        """The Lease by which earlier releases claimed all spellings of the name."""
        return claim_name(self.children.plane.key, "Service", self.type, self.name)

    def endpoint(self, declared: Endpoint, ending: str = "", **more: str) -> dict[str, Any]:
        """`ending` extends the child's name, and `more` its resource."""
        service = self.children.name("service")
        resource = {"interface": declared.interface, "url": declared.url, "serviceRef": service, "enabled": True}
        return managed(self.children, KORC_ENDPOINT, f"endpoint-{declared.interface}{ending}", resource | more)

    def probed(self, *, remedy: str, recreate: str, adopt: bool = False) -> Probed:
        """The Service behind its probe. `Wording` describes the two sentences."""
        named = f"service {self.name!r} of type {self.type!r}"
        return Probed(
            child=self.service,
            probe=self.probe,
            claim=self.claim,
            folded_claim=self.folded_claim,
            marks=self.children.marks,
            wording=Wording(named=named, where="the catalog", remedy=remedy, recreate=recreate),
            adopt=adopt,
            same=lambda name, resource: (resource.get("type"), name) == (self.type, self.name),
        )
