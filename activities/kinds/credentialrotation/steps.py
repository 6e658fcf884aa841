"""The step of a CredentialRotation. `decide` makes its decisions."""

import logging
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from functools import partial
from typing import NamedTuple

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    CREDENTIAL_ROTATION,
    KEYSTONE_SERVICE,
    KORC_APPLICATION_CREDENTIAL,
    KORC_USER,
    Kind,
)
from activities.api.orders.identity import OrderRef, plane_of
from activities.api.orders.verdict import Verdict
from activities.api.planes.controlplane import parse_plane_without_entries
from activities.api.specs.credentialrotation import ACCOUNT, ADMIN, CredentialRotationSpec, CredentialRotationStatus
from activities.api.steps.decision import Decision, ObjectKey, Observed, parse_child
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.clients.errors import ClusterError, error_context
from activities.delivery.overlap import CREDENTIAL
from activities.engine.context import StepContext, record_event
from activities.engine.steps import step
from activities.kinds.credentialrotation import kind, reasons
from activities.kinds.credentialrotation.decide import (
    ADMIN_MARKS,
    RotationTarget,
    account_target,
    admin_credential_name,
    admin_credential_target,
    decide,
    delivers_password,
    false_verdict,
    only_plane,
)

_log = logging.getLogger(__name__)


class _RotatableCredential(NamedTuple):
    """A credential, and the function that requests its successor. Calling that function again changes nothing."""

    target: RotationTarget
    request: Callable[[], Awaitable[None]]


@step(kind.KIND, kind.READY, "rotate the credential that {order} names")
async def rotate_credential(ctx: StepContext) -> Decision:
    """Records the current credential, requests its replacement, and reports the result."""
    ref = ctx.inputs.ref
    order = ctx.inputs.order
    spec = CredentialRotationSpec.model_validate(order.spec)
    if spec.target not in (ADMIN, ACCOUNT):
        message = f"The target {spec.target!r} is neither {ADMIN} nor {ACCOUNT}."
        return Decision(verdict=false_verdict(reasons.UNSUPPORTED, message, final=True))
    # Read the status from the cluster, because an earlier attempt of this step may have written it.
    live = await ctx.order_cluster.get(CREDENTIAL_ROTATION, ref.namespace, ref.name) or {}
    status = CredentialRotationStatus.model_validate(live.get("status") or {})
    ignored_fields = (spec.interval_days, spec.pre_rotation_days, spec.grace_period_days)
    if any(days is not None for days in ignored_fields) and status.observed_generation != order.generation:
        message = "intervalDays, preRotationDays and gracePeriodDays have no effect."
        await _record_event(ctx, "ScheduledRotationDeferred", message)

    if spec.target == ADMIN:
        credential = await _admin_credential(ctx)
    else:
        credential = await _read_account_credential(ctx, spec.keystone_service)
    if isinstance(credential, Verdict):
        return Decision(verdict=credential)

    decision = decide(spec, order.generation, status, credential.target)
    if decision.should_request and not ctx.read_only:
        # Record the start only once per spec generation, so that a retry does not mistake the new
        # credential for the one to replace.
        if status.last_triggered_generation != order.generation:
            await _record_start(ctx, live["metadata"]["resourceVersion"], decision.replaces, credential.target)
        await _record_event(ctx, "RotationNudged", f"{credential.target.title} will be replaced.")
        await credential.request()
    if decision.replaces:
        return Decision(verdict=decision.verdict)
    # No replacement is under way, so the fields that `_record_start` has written are cleared.
    return Decision(verdict=decision.verdict, fields={"replaces": None, "targetState": None})


async def _record_start(ctx: StepContext, resource_version: str, replaces: str, target: RotationTarget) -> None:
    """Writes into the status which credential is to be replaced. It precedes the request, so no retry rotates twice."""
    ref = ctx.inputs.ref
    order = ctx.inputs.order
    change = {
        "metadata": {"uid": order.uid, "resourceVersion": resource_version},
        "status": {
            "lastTriggeredGeneration": order.generation,
            "replaces": replaces,
            "targetState": target.state or None,
        },
    }
    await ctx.writer.on(ctx.order_cluster).patch(CREDENTIAL_ROTATION, ref.namespace, ref.name, change, sub="status")


async def _admin_credential(ctx: StepContext) -> _RotatableCredential | Verdict:
    """Reads the admin credential of the plane in the rotation's namespace."""
    namespace = ctx.inputs.ref.namespace
    try:
        listed = (await ctx.management.list(CONTROL_PLANE, namespace))["items"]
    except ClusterError as error:
        if error.transient:
            raise
        return false_verdict(reasons.PLANE_LIST_ERROR, str(error))
    plane = only_plane(namespace, [parse_plane_without_entries(raw) for raw in listed])
    if isinstance(plane, Verdict):
        return plane
    registry = ctx.kinds.registry
    served = CONTROL_PLANE.kind in registry.resources and registry.manages(CONTROL_PLANE.kind, listed[0])
    live = await _read_child(ctx, KORC_APPLICATION_CREDENTIAL, namespace, admin_credential_name(plane))
    return _RotatableCredential(
        admin_credential_target(plane, live, served=served), partial(_request_admin_credential, ctx, live)
    )


async def _request_admin_credential(ctx: StepContext, live: Child | None) -> None:
    """Makes CobaltCore replace the admin credential, by emptying its annotation with the hash of the password."""
    if live is None:
        return
    meta = live.metadata
    emptied = {key: "" for key in ADMIN_MARKS if meta.annotations.get(key)}
    if emptied:
        change = {"metadata": {"resourceVersion": meta.resource_version, "annotations": emptied}}
        await ctx.writer.patch(KORC_APPLICATION_CREDENTIAL, meta.namespace, meta.name, change)


async def _read_account_credential(ctx: StepContext, name: str) -> _RotatableCredential | Verdict:
    """Reads the credential that the KeystoneService `name` delivers."""
    if not name:
        message = "spec.keystoneService is missing. Delete this rotation and create it again with that field."
        return false_verdict(reasons.MISSING_SERVICE, message, final=True)
    ref = OrderRef(kind=KEYSTONE_SERVICE.kind, cluster="", namespace=ctx.inputs.ref.namespace, name=name)
    with error_context("fetching KeystoneService"):
        service = await ctx.management.get(KEYSTONE_SERVICE, ref.namespace, name)
    if service is None:
        return false_verdict(reasons.SERVICE_NOT_FOUND, f"KeystoneService {ref.key} does not exist.")
    if not service["spec"].get("account"):
        return false_verdict(reasons.NO_ACCOUNT, f"KeystoneService {ref.key} declares no account.")
    with error_context("fetching ControlPlane"):
        raw = await ctx.management.get(CONTROL_PLANE, *plane_of(service))

    services = ctx.kinds.registry[ref.kind]
    plane_key = "/".join(plane_of(service))
    order = ObservedOrder(
        uid=service["metadata"]["uid"], plane_key=plane_key, spec=service["spec"], status=service.get("status") or {}
    )
    inputs = StepInput(ref=ref, order=order, plane=parse_plane_without_entries(raw) if raw else None)
    if gate := services.check_assignment(ref, plane_key, inputs.plane):
        return false_verdict(gate.reason, gate.message)

    plane = inputs.admitted_plane
    marks = services.marks(ref, order.uid)
    user = await _read_child(ctx, KORC_USER, plane.namespace, f"{marks.prefix}user")
    credentials = (
        {} if delivers_password(service) else await _read_application_credentials(ctx, ChildManifests(marks, plane))
    )
    target = account_target(service, plane, marks, user, credentials)
    if isinstance(target, Verdict):
        return target
    return _RotatableCredential(target, partial(ctx.kinds.request_rotation, ctx, inputs, int(target.current or 0)))


async def _read_application_credentials(ctx: StepContext, children: ChildManifests) -> dict[int, Child]:
    """Reads an account's K-ORC ApplicationCredentials, and returns them by generation."""
    resource = KORC_APPLICATION_CREDENTIAL
    namespace = children.plane.namespace
    listed = await ctx.management.list(resource, namespace, labels=children.marks.labels)
    live = {
        ObjectKey(resource, namespace, raw["metadata"]["name"]): parse_child(resource, raw) for raw in listed["items"]
    }
    return children.generations(resource, CREDENTIAL, Observed(children=live, now=datetime.now(UTC)))


async def _read_child(ctx: StepContext, resource: Kind, namespace: str, name: str) -> Child | None:
    raw = await ctx.management.get(resource, namespace, name)
    return parse_child(resource, raw) if raw else None


async def _record_event(ctx: StepContext, reason: str, message: str) -> None:
    ref = ctx.inputs.ref
    about = {"apiVersion": CREDENTIAL_ROTATION.api_version, "kind": ref.kind, "uid": ctx.inputs.order.uid}
    if await record_event(ctx, {**about, "namespace": ref.namespace, "name": ref.name}, reason, message):
        _log.info("%s: %s", reason, message, extra=ctx.log)
