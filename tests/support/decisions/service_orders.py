"""A KeystoneService's children as the API server would hold them, for pure tests of its decisions."""

from typing import Any

from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import EXTERNAL_SECRET, KORC_REGION, KORC_ROLE, KORC_ROLE_ASSIGNMENT, LEASE, Kind
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Body, Decision, ObjectKey, Observed, Write, WriteOperation
from activities.kinds.keystoneservice.delivery import consumer_name
from activities.kinds.keystoneservice.manifests import ServiceOrder
from tests.support.registration import registration
from tests.support.things import NOW, SUCCESS, condition, korc

DONE = (condition("Available", "True", "Success", "OpenStack resource is available", since=NOW), SUCCESS)
"""K-ORC has just read the resource in Keystone."""


class Live:
    """The existing children. `put` adds an applied child with its controller's status."""

    def __init__(self, over: ControlPlane | None = None) -> None:
        self.reg: ServiceOrder = registration(over=over)
        self.children: dict[ObjectKey, Child] = {}
        self.claims: dict[str, str] = {}
        self.unclaimed: set[str] = set()
        self.unserved: frozenset[Kind] = frozenset({KORC_REGION})
        self.ids: dict[Kind, str] = {}

    @property
    def me(self) -> str:
        return self.reg.ref.workflow_id

    def put(
        self,
        body: Body,
        *conditions: dict[str, Any],
        resource: dict[str, Any] | None = None,
        data: dict[str, str] | None = None,
        synced: str = "",
        annotations: dict[str, str | None] | None = None,
        **more: Any,
    ) -> Child:
        """`annotations` are merged into the body's. A value of None removes one."""
        said = {**(body["metadata"].get("annotations") or {}), **(annotations or {})}
        whole = {"spec": {}, **body}
        made = korc(*conditions, body=whole, annotations={k: v for k, v in said.items() if v is not None}, **more)
        status = made.status.model_copy(update={"resource": resource or {}, "synced_resource_version": synced})
        made = made.model_copy(update={"status": status, "data": data or {}})
        meta = body["metadata"]
        self.children[ObjectKey(body["kind"], meta["namespace"], meta["name"])] = made
        return made

    def done(self, *bodies: Body) -> None:
        """Children that are there and Available."""
        for number, body in enumerate(bodies):
            managed = body["kind"] != KORC_ROLE_ASSIGNMENT
            self.put(body, *DONE, id_=f"{body['kind'].kind.lower()}-{number}" if managed else "")

    def drop(self, body: Body) -> None:
        self.children.pop(ObjectKey(body["kind"], body["metadata"]["namespace"], body["metadata"]["name"]))

    @property
    def seen(self) -> Observed:
        fetch = ObjectKey(EXTERNAL_SECRET, self.reg.ref.namespace, consumer_name(self.reg.ref))
        leases = {ObjectKey(LEASE, "openstack", name) for name in self.unclaimed}
        return Observed(
            children=dict(self.children),
            absent=frozenset({fetch, *leases} - self.children.keys()),
            claims=dict(self.claims),
            missing_crds=self.unserved,
            ids=self.ids,
            now=NOW,
        )


NOTHING_SWEPT = RemovalDecision()
SWEEPING = RemovalDecision(
    writes=(Write(operation=WriteOperation.DELETE, kind=KORC_ROLE, name="old"),),
    remaining=("Role openstack/old to be removed",),
    linger=True,
)


def does(decision: Decision | ChildState | RemovalDecision) -> list[tuple[WriteOperation, str, str]]:
    return [(write.operation, write.kind.kind, write.name) for write in decision.writes]


def stands(found: ChildState, phase: Phase) -> str:
    assert found.phase is phase, found
    return found.message
