"""The orders that `make demo` places, their expected conditions, and the progress table."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml
from rich.console import Group

from activities.api.children.naming import child_prefix, order_from_labels
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import DELETION_PROTECTION
from deploy.local import kube
from deploy.local.api import ApiError
from deploy.local.part import PartError, Stack
from deploy.local.parts.operator import TARGET
from worker.cli.listing.table import Table

SAMPLES = Path(__file__).parents[2] / "samples"


@dataclass(frozen=True)
class Sample:
    """An order from deploy/samples, its cluster, and the expected reason of each condition.

    refusal  explains an order that is refused on purpose. The order's own message would advise a remedy
    """

    cluster: str
    file: str
    reasons: tuple[tuple[str, str], ...]
    document: int = 0
    refusal: str = ""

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

    @property
    def ref(self) -> OrderRef:
        cluster = TARGET if self.cluster == "target" else ""
        return OrderRef(kind=self.kind, cluster=cluster, namespace=self.namespace, name=self.name)

    @property
    def stem(self) -> str:
        """The name with its hash, as in the names of the order's entries in OpenBao and RabbitMQ."""
        return child_prefix(self.ref, "").rstrip("-")

    @property
    def project_name(self) -> str:
        """The project of a KeystoneProject or a KeystoneService."""
        spec = self.body["spec"]
        if "account" in spec:
            return str(spec["account"]["project"]["name"])
        return str(spec.get("projectName", self.name))

    @property
    def schema(self) -> str:
        return str(self.body["spec"].get("databaseName", self.name.replace("-", "_")))

    def owns(self, child: dict[str, Any]) -> bool:
        labels = child["metadata"].get("labels") or {}
        return order_from_labels(self.kind, labels, management_only=self.kind == "KeystoneService") == self.ref

    async def place(self, here: Stack, body: dict[str, Any] | None = None) -> None:
        """Applies the sample, or `body` in its place."""
        body = body or self.body
        if await self.read(here):  # an apply would keep the fields that a user has added
            change = [{"op": "replace", "path": "/spec", "value": body["spec"]}]
            await self._request(here, "PATCH", change, "application/json-patch+json")
        await kube.apply(here, self.cluster, [body])

    async def read(self, here: Stack) -> dict[str, Any]:
        return await kube.get(here, self.cluster, f"{self.plural}.c5c3.io", self.namespace, self.name) or {}

    async def delete(self, here: Stack) -> None:
        """Deletes the order with everything that it has made, so that the sample can be placed again."""
        change: dict[str, Any] = {"metadata": {"annotations": {DELETION_PROTECTION: None}}}
        if "deletionPolicy" in self.body["spec"]:
            change["spec"] = {"deletionPolicy": "Delete"}
        await self._request(here, "PATCH", change, "application/merge-patch+json")
        await self._request(here, "DELETE", None, "application/json")

    async def _request(self, here: Stack, method: str, body: Any, content_type: str) -> None:
        """Does nothing if the order does not exist."""
        path = f"/apis/c5c3.io/v1alpha1/namespaces/{self.namespace}/{self.plural}/{self.name}"
        try:
            await kube.call(here, self.cluster, method, path, body, content=content_type)
        except ApiError as error:
            if error.code != 404:
                raise PartError(f"{self.ref.workflow_id} cannot be changed: {error}") from None

    def settled(self, live: dict[str, Any]) -> bool:
        """True if the status is about the present spec, and has the expected reasons."""
        ready = condition(live, "Ready")
        if not ready or ready.get("observedGeneration") != live["metadata"]["generation"]:
            return False
        if ready["status"] != "True" and not self.refusal:
            return False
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
    Sample(
        "management",
        "keystoneproject-refused.yaml",
        (("ProjectReady", "ProjectCollision"),),
        refusal="Rejected as expected: the ControlPlane reserves this name.",
    ),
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
PERSON = Sample("management", "keystoneroleassignment-person.yaml", ROLE.reasons)

_DELIVERED = (("DatabaseReady", "DatabaseProvisioned"), ("DeliveryReady", "Delivered"))
DATABASES = (
    Sample("management", "mariadbdatabase.yaml", _DELIVERED),
    Sample("target", "mariadbdatabase-target.yaml", _DELIVERED),
)

ACCOUNT = Sample("management", "openstack-service.yaml", SERVICE.reasons, 0)
DATABASE = Sample("management", "openstack-service.yaml", _DELIVERED, 1)
VHOST = Sample("management", "openstack-service.yaml", (("VhostReady", "VhostProvisioned"), _DELIVERED[1]), 2)
WHOLE_SERVICE = (ACCOUNT, DATABASE, VHOST)
ALL = (*PROJECTS, *TENANT, PEOPLE, PERSON, SERVICE, *DATABASES, *WHOLE_SERVICE)


async def orders_that_refer_to(here: Stack, samples: Sequence[Sample]) -> list[OrderRef]:
    """Returns the roles and credentials that would hold the deletion of these samples, including other samples."""
    holders = []
    for sample in samples:
        kinds = ["KeystoneApplicationCredential", "KeystoneRoleAssignment"]
        if sample.kind == "KeystoneUser":
            references = {"userRef": {"name": sample.name}}
        elif sample.kind == "KeystoneProject":
            references = {"projectRef": {"name": sample.name}}
        elif sample is ROLE:
            references = {field: sample.body["spec"][field] for field in ("userRef", "projectRef")}
            kinds.remove(sample.kind)
        else:
            continue
        for kind in kinds:
            for order in await kube.items(here, sample.cluster, f"{kind}s.c5c3.io", sample.namespace):
                if references.items() <= order["spec"].items():
                    holders.append(sample.ref.model_copy(update={"kind": kind, "name": order["metadata"]["name"]}))
    return list(dict.fromkeys(holders))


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
        if sample.settled(live):
            message = sample.refusal
        rows.append(
            {
                "KIND": sample.kind,
                "ORDER": place,
                "READY": ready,
                "REASON": shown.get("reason", "-") if live else "(deleted)",
                "MESSAGE": message,
            }
        )
    if not any(row["MESSAGE"] for row in rows):
        for row in rows:
            del row["MESSAGE"]
    layout = Table(rows, width)
    return Group(layout.header(), *(line for row in rows for line in layout.render(row)))
