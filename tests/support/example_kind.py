"""ExampleGroup: a Keystone group, whose id is delivered in a Secret. docs/adding-a-kind.md uses it as its example.

The group has the name of its K-ORC object, which carries the order's hash, so it needs no probe and no claim.
"""

from __future__ import annotations

import sys
from base64 import b64encode
from datetime import datetime
from functools import partial

from temporalio import workflow

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.kinds import SECRET, Kind
from workflows.api.meta import Model
from workflows.declaration.kind import Beside, Children, ConditionType, Delete, OrderKind, Reference, Registry, Step
from workflows.delivery.secret import delivered_name, delivered_secret, delivering_marks
from workflows.keystone.child import Body, Seen, decide_child, decide_declared
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import Decision, Verdict, false
from workflows.run.phases import Serving, Teardown
from workflows.run.state import RunState

RESOURCE = Kind("c5c3.io", "v1alpha1", "examplegroups", "ExampleGroup")
KORC_GROUP = Kind("openstack.k-orc.cloud", "v1alpha1", "groups", "Group")

PROVISIONED, DELIVERED = "GroupProvisioned", "Delivered"
WAITING, WAITING_FOR_PARENT, EXPIRED = "WaitingForGroup", "WaitingForParent", "Expired"
ERROR, REFERENCED = "GroupError", "ReferencedByGroups"

GROUP_READY = ConditionType("GroupReady", metric="ExampleGroupProvision", error=ERROR)
DELIVERY_READY = ConditionType("DeliveryReady", metric="ExampleGroupDelivery", error=ERROR)
GROUPS = Children(KORC_GROUP)
DELIVERED_SECRET = Children(SECRET, Beside.ORDER, name=delivered_name)
marks = partial(delivering_marks, "group")


class Spec(Model):
    """A higher `revision` replaces the group. After `expires` the order is no longer Ready."""

    control_plane_ref: ControlPlaneRef
    parent_ref: dict[str, str] | None = None
    revision: int = 1
    expires: datetime | None = None


def group(inputs: StepInput) -> Body:
    plane, ours = inputs.admitted_plane, marks(inputs.ref, inputs.order.uid)
    name = f"{ours.prefix}v{Spec.model_validate(inputs.order.spec).revision}"
    return {
        "kind": "Group",
        "metadata": {"name": name, "namespace": plane.namespace, "labels": ours.labels},
        "spec": {"cloudCredentialsRef": plane.managed_cred_ref, "resource": {"domainRef": plane.domain_handle}},
    }


def secret(inputs: StepInput) -> Body:
    data = {"group_id": b64encode(inputs.order.status["groupID"].encode()).decode()}
    return {
        **delivered_secret(inputs.ref, inputs.order.uid, inputs.order.namespace_uid, inputs.order.inherited),
        "data": data,
    }


def decide_group(inputs: StepInput, seen: Seen) -> Decision:
    spec = Spec.model_validate(inputs.order.spec)
    if spec.parent_ref and not any(each.get("status", {}).get("groupID") for each in seen.references["parent"]):
        # No poll is needed: the watcher signals every change of the parent's status.
        return Decision(verdict=false(GROUP_READY.type, WAITING_FOR_PARENT, "The parent has no group yet.", None))
    if spec.expires and spec.expires <= seen.now:
        return Decision(verdict=false(GROUP_READY.type, EXPIRED, "spec.expires has passed.", None))
    state = decide_child(group(inputs), marks(inputs.ref, inputs.order.uid), seen)
    if not state.ready or state.child is None:
        return Decision(verdict=false(GROUP_READY.type, WAITING, state.message), do=state.do, stays=True)
    verdict = Verdict(
        type=GROUP_READY.type, status=True, reason=PROVISIONED, message="The group exists.", until=spec.expires
    )
    return Decision(verdict=verdict, fields={"groupID": state.child.status.id})


def decide_secret(inputs: StepInput, seen: Seen) -> Decision:
    state = decide_declared(secret(inputs), marks(inputs.ref, inputs.order.uid), seen)
    if not state.ready:
        return Decision(verdict=false(DELIVERY_READY.type, WAITING, state.message), do=state.do)
    return Decision(verdict=Verdict(type=DELIVERY_READY.type, status=True, reason=DELIVERED, message="It has the id."))


PROVISION = Step(
    "provision_group",
    "provision the group of {order}",
    GROUP_READY,
    reads=lambda inputs, _: [GROUPS, group(inputs)],
    decide=decide_group,
)
DELIVER = Step(
    "deliver_group",
    "deliver the id of {order}",
    DELIVERY_READY,
    after=PROVISION,
    skipped=lambda before: false(DELIVERY_READY.type, WAITING, "There is no group to deliver.", before.requeue_after),
    reads=lambda inputs, _: [secret(inputs)],
    decide=decide_secret,
)
KIND = OrderKind(
    resource=RESOURCE,
    spec=Spec,
    reasons=sys.modules[__name__],
    references=(Reference(RESOURCE, ("parentRef",), RESOURCE, hold=REFERENCED, noun="parent"),),
    steps=(PROVISION, DELIVER),
    children=(GROUPS, DELIVERED_SECRET),
    marks=marks,
    keeps=lambda inputs, _: lambda name: name.endswith((f"-v{inputs.order.spec.get('revision', 1)}", "-credentials")),
    removal="remove_group",
    stages=(Delete((GROUPS,)), Delete((DELIVERED_SECRET,))),
)


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class ExampleGroup(Serving):
    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class ExampleGroupTeardown(Teardown):
    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()


REGISTRY = Registry(ExampleGroup, ExampleGroupTeardown)
