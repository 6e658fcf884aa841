"""The orders that `make demo` places, their expected conditions, and the progress table."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml
from rich.table import Table
from rich.text import Text

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.part import Stack
from deploy.local.parts.operator import TARGET

SAMPLES = Path(__file__).parents[2] / "samples"
_SHORTEST_MESSAGE = 20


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
PEOPLE = Sample("management", "keystoneroleassignment-group.yaml", ROLE.reasons)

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


def table(samples: Sequence[Sample], found: Sequence[dict[str, Any]], width: int) -> Table:
    """One line for each order. Only the message is cut, and it is left out where it would be too short."""
    titles, rows = ("KIND", "ORDER", "READY", "REASON"), []
    for sample, live in zip(samples, found, strict=True):
        ready = condition(live, "Ready").get("status", "-")
        reason, message = sample.said(live)
        place = f"{sample.namespace}/{sample.name}" + (f"@{TARGET}" if sample.cluster == "target" else "")
        rows.append((sample.kind, place, ready, reason, "" if ready == "True" else message))
    room = width - sum(max(map(len, column)) + 2 for column in zip(titles, *rows, strict=False))
    has_messages = room >= _SHORTEST_MESSAGE and any(row[-1] for row in rows)
    shown = Table(box=None, pad_edge=False)
    for title in titles:
        shown.add_column(title, overflow="fold")
    if has_messages:
        shown.add_column("MESSAGE", no_wrap=True, overflow="ellipsis", max_width=room)
    for kind, place, ready, reason, message in rows:
        cells = [Text(kind), Text(place), Text(ready, "green" if ready == "True" else "yellow"), Text(reason)]
        shown.add_row(*cells, *([Text(message)] if has_messages else []))
    return shown
