"""The orders that `make demo` places, their expected conditions, and the progress table."""

from __future__ import annotations

import asyncio
import datetime as dt
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml
from rich.table import Table

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.part import Stack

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
        def send() -> None:
            api = Api(kube.kubeconfig(here, self.cluster))
            api.call("DELETE", f"/apis/c5c3.io/v1alpha1/namespaces/{self.namespace}/{self.plural}/{self.name}")

        await asyncio.to_thread(send)

    def settled(self, live: dict[str, Any]) -> bool:
        return all(condition(live, type_).get("reason") == reason for type_, reason in self.reasons)

    def said(self, live: dict[str, Any]) -> tuple[str, str]:
        """Reason and message of the first condition with an unexpected reason, or else of the last condition."""
        found = [condition(live, type_) for type_, _ in self.reasons]
        unsettled = (f for f, (_, reason) in zip(found, self.reasons, strict=True) if f.get("reason") != reason)
        chosen = next(unsettled, found[-1])
        return chosen.get("reason", "-"), chosen.get("message", "")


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

TENANT = USER, PROJECT, ROLE, CREDENTIAL = (
    Sample("management", "tenant.yaml", (("UserReady", "UserProvisioned"), ("DeliveryReady", "Delivered")), 0),
    Sample("management", "tenant.yaml", (("ProjectReady", "ProjectProvisioned"),), 1),
    Sample("management", "tenant.yaml", (("AssignmentReady", "RoleAssigned"),), 2),
    Sample("management", "tenant.yaml", (("CredentialReady", "CredentialMinted"), ("DeliveryReady", "Delivered")), 3),
)

_DELIVERED = (("DatabaseReady", "DatabaseProvisioned"), ("DeliveryReady", "Delivered"))
DATABASES = (
    Sample("management", "mariadbdatabase.yaml", _DELIVERED),
    Sample("target", "mariadbdatabase-target.yaml", _DELIVERED),
)

WHOLE_SERVICE = ACCOUNT, DATABASE, VHOST = (
    Sample("management", "openstack-service.yaml", SERVICE.reasons, 0),
    Sample("management", "openstack-service.yaml", _DELIVERED, 1),
    Sample("management", "openstack-service.yaml", (("VhostReady", "VhostProvisioned"), _DELIVERED[1]), 2),
)


def condition(live: dict[str, Any], type_: str) -> dict[str, Any]:
    conditions = (live.get("status") or {}).get("conditions") or []
    return next((each for each in conditions if each["type"] == type_), {})


def table(samples: list[Sample], found: list[dict[str, Any]]) -> Table:
    shown = Table(box=None, pad_edge=False, expand=True)
    for title in ("CLUSTER", "KIND", "ORDER", "READY", "REASON", "AGE"):
        shown.add_column(title, no_wrap=True)
    shown.add_column("MESSAGE", no_wrap=True, overflow="ellipsis", ratio=1)
    for sample, live in zip(samples, found, strict=True):
        ready = condition(live, "Ready").get("status", "-")
        made = (live.get("metadata") or {}).get("creationTimestamp")
        age = f"{(dt.datetime.now(dt.UTC) - dt.datetime.fromisoformat(made)).total_seconds():.0f}s" if made else "-"
        reason, message = sample.said(live)
        colour = "green" if ready == "True" else "yellow"
        place = f"{sample.namespace}/{sample.name}"
        shown.add_row(sample.cluster, sample.kind, place, f"[{colour}]{ready}[/]", reason, age, message)
    return shown
