"""The orders that `make demo` places, their expected conditions, and the progress table."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml
from rich.console import Group

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.part import Stack
from deploy.local.parts.operator import TARGET
from worker.cli.listing.table import Table

SAMPLES = Path(__file__).parents[2] / "samples"


@dataclass(frozen=True)
class Sample:
    """An order from deploy/samples, its cluster, and the expected reason of each condition."""

    cluster: str
    file: str
    reasons: tuple[tuple[str, str], ...]
    document: int = 0

    @cached_property
    def body(self) -> dict[str, Any]:
        return dict(list(yaml.safe_load_all((SAMPLES / self.file).read_text()))[self.document])

    @property
    def kind(self) -> str:
        return str(self.body["kind"])

    @property
    def plural(self) -> str:
        return f"{self.kind.lower()}s"

    @property
    def namespace(self) -> str:
        return str(self.body["metadata"]["namespace"])

    @property
    def name(self) -> str:
        return str(self.body["metadata"]["name"])

    async def place(self, here: Stack) -> None:
        await kube.apply(here, self.cluster, [self.body])

    async def read(self, here: Stack) -> dict[str, Any]:
        return await kube.get(here, self.cluster, f"{self.plural}.c5c3.io", self.namespace, self.name) or {}

    async def delete(self, here: Stack) -> None:
        """Deletes the order with everything that it has made, so that the sample can be placed again."""
        if not await self.read(here):
            return
        if self.body["spec"].get("deletionPolicy") == "Retain":
            spec = {**self.body["spec"], "deletionPolicy": "Delete"}
            await kube.apply(here, self.cluster, [{**self.body, "spec": spec}])

        def send() -> None:
            api = Api(kube.kubeconfig(here, self.cluster))
            api.call("DELETE", f"/apis/c5c3.io/v1alpha1/namespaces/{self.namespace}/{self.plural}/{self.name}")

        await asyncio.to_thread(send)

    def settled(self, live: dict[str, Any]) -> bool:
        return all(condition(live, type_).get("reason") == reason for type_, reason in self.reasons)

    def shown_condition(self, live: dict[str, Any]) -> dict[str, Any]:
        """Returns the first condition with an unexpected reason, or else the last condition."""
        for type_, reason in self.reasons:
            if condition(live, type_).get("reason") != reason:
                return condition(live, type_)
        last_type, _ = self.reasons[-1]
        return condition(live, last_type)


PROJECTS = (
    Sample("management", "keystoneproject.yaml", (("ProjectReady", "ProjectProvisioned"),)),
    Sample("target", "keystoneproject-target.yaml", (("ProjectReady", "ProjectProvisioned"),)),
    Sample("management", "keystoneproject-refused.yaml", (("ProjectReady", "ProjectCollision"),)),
)
SERVICE = Sample(
    "management",
    "keystoneservice.yaml",
    (("CatalogReady", "CatalogRegistered"), ("AccountReady", "AccountProvisioned")),
)

USER = Sample("management", "tenant.yaml", (("UserReady", "UserProvisioned"), ("DeliveryReady", "Delivered")), 0)
PROJECT = Sample("management", "tenant.yaml", (("ProjectReady", "ProjectProvisioned"),), 1)
ROLE = Sample("management", "tenant.yaml", (("AssignmentReady", "RoleAssigned"),), 2)
CREDENTIAL = Sample(
    "management", "tenant.yaml", (("CredentialReady", "CredentialMinted"), ("DeliveryReady", "Delivered")), 3
)
TENANT = (USER, PROJECT, ROLE, CREDENTIAL)
PEOPLE = Sample("management", "keystoneroleassignment-group.yaml", ROLE.reasons)

_DELIVERED = (("DatabaseReady", "DatabaseProvisioned"), ("DeliveryReady", "Delivered"))
DATABASES = (
    Sample("management", "mariadbdatabase.yaml", _DELIVERED),
    Sample("target", "mariadbdatabase-target.yaml", _DELIVERED),
)

ACCOUNT = Sample("management", "openstack-service.yaml", SERVICE.reasons, 0)
DATABASE = Sample("management", "openstack-service.yaml", _DELIVERED, 1)
VHOST = Sample("management", "openstack-service.yaml", (("VhostReady", "VhostProvisioned"), _DELIVERED[1]), 2)
WHOLE_SERVICE = (ACCOUNT, DATABASE, VHOST)


def condition(live: dict[str, Any], type_: str) -> dict[str, Any]:
    conditions = (live.get("status") or {}).get("conditions") or []
    return next((fields for fields in conditions if fields["type"] == type_), {})


def table(samples: Sequence[Sample], objects: Sequence[dict[str, Any]], width: int) -> Group:
    """Returns the table that `c5c3-orders list` would print, with the reason that each sample is meant to show."""
    rows = []
    for sample, live in zip(samples, objects, strict=True):
        ready = condition(live, "Ready").get("status", "-")
        shown = sample.shown_condition(live)
        place = f"{sample.namespace}/{sample.name}"
        if sample.cluster == "target":
            place += f"@{TARGET}"
        message = "" if ready == "True" else shown.get("message", "")
        rows.append(
            {
                "KIND": sample.kind,
                "ORDER": place,
                "READY": ready,
                "REASON": shown.get("reason", "-"),
                "MESSAGE": message,
            }
        )
    if not any(row["MESSAGE"] for row in rows):
        for row in rows:
            del row["MESSAGE"]
    layout = Table(rows, width)
    return Group(layout.header(), *(line for row in rows for line in layout.render(row)))
