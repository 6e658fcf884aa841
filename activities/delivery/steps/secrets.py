"""Delivers Secrets. Decisions receive only the fingerprints of their values."""

import logging
from base64 import b64encode
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from datetime import datetime
from types import MappingProxyType

from temporalio.exceptions import ApplicationError

from activities.api.children.manifests import REQUESTED, REVOKED, ChildManifests
from activities.api.children.manifests import parse_generation as number_in
from activities.api.children.ownership import OwnershipMarks
from activities.api.kubernetes.kinds import SECRET, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.kubernetes.secret import decode_value
from activities.api.steps.decision import Body, Decision, ObjectKey, Observed, fingerprint, mention, parse_child
from activities.clients.errors import ClusterError, error_context
from activities.clients.kube.cluster import ClusterReader, Object
from activities.delivery import backup, external_secrets
from activities.delivery.passwords import generate
from activities.delivery.steps import stores
from activities.engine.context import StepContext

_log = logging.getLogger(__name__)


# -- delivery ----------------------------------------------------------------------------------------------------------
# Reads the values of Secrets, and delivers them with a backup. Decisions receive only their fingerprints.

Values = Mapping[str, str]
_NONE: Values = MappingProxyType({})


def fingerprints(values: Values) -> dict[str, str]:
    return {key: fingerprint(value.encode()) for key, value in values.items()}


def with_values(body: Object, values: Values) -> Object:
    return {**body, "data": {key: b64encode(value.encode()).decode() for key, value in values.items()}}


def with_password(body: Object) -> Object:
    """Adds a new password to the manifest of a Secret, just before the write. Other manifests stay as they are."""
    return with_values(body, {"password": generate()}) if body["kind"] == SECRET else body


async def read_value(ctx: StepContext, children: ChildManifests, suffix: str, key: str) -> str:
    """Reads one value of a child Secret. Returns an empty string if the Secret is missing or foreign."""
    raw = await ctx.management.get(SECRET, children.plane.namespace, children.name(suffix))
    if raw is None or not children.marks.owns(Meta.model_validate(raw["metadata"])):
        return ""
    return decode_value(raw, key)


def delivered_values(layout: backup.SecretLayout, values: Values, additional_values: Values) -> Values:
    """Returns the values of the delivered Secret. `values` are those of the source Secret."""
    return {**{key: values[key] for key in layout.keys}, **additional_values}


def delivery_of(
    ctx: StepContext, layout: backup.SecretLayout, values: Values, additional_values: Values
) -> backup.Delivery:
    return backup.Delivery(
        layout, ctx.inputs, ctx.children, fingerprints(values), fingerprints(additional_values), ctx.options.backup
    )


async def deliver(
    ctx: StepContext,
    layout: backup.SecretLayout,
    values: Values,
    additional_values: Values = _NONE,
    deadline: datetime | None = None,
) -> Decision:
    """Backs up `values` in OpenBao, then writes them and `additional_values` to the Secret in the order's namespace.

    deadline  from this time on, the Secret does not wait for the backup
    """
    delivery = replace(delivery_of(ctx, layout, values, additional_values), deadline=deadline)

    def fill(body: Object) -> Object:
        if body["kind"] != SECRET:
            return body
        if body == delivery.source_secret:
            return with_values(body, values)
        return with_values(body, delivered_values(layout, values, additional_values))

    async with await ctx.projection(fill=fill) as projection:
        await projection.get_before_creating(*delivery.objects)
        is_released = external_secrets.is_released(projection.observed.get(delivery.push_secret()))
        # Report a secret store that is being deleted as an obstacle. Otherwise the delivery would make the PushSecret
        # block that deletion again.
        if is_released and await stores.is_being_deleted(ctx, ctx.plane.namespace):
            delivery = replace(delivery, obstacle=await stores.store_fault(ctx, ctx.plane.namespace))
        return await projection.drive(lambda observed: backup.decide_delivery(delivery, observed))


# -- dry run -----------------------------------------------------------------------------------------------------------
# Finds out whether a Secret could take a new password, before a rotation ends the current one.
#
# The write is sent as a dry run, so the API server checks permissions, quotas and admission policies, but stores
# nothing. `apply` and `patch` return why the write would fail, or an empty string.


def with_next_password(values: Values) -> Values:
    """Returns the values with another password, because a policy may deny only changes."""
    return {**values, "password": generate()}


async def apply(
    cluster: ClusterReader, secret: Object, marks: OwnershipMarks, observed: Observed, denial_hint: str = ""
) -> str:
    """Tries to apply the manifest of an order's Secret, which may be missing."""
    live = observed.get(secret)
    if live is not None and not marks.owns(live.metadata):
        return describe_foreign(secret)
    return await _attempt(
        lambda: cluster.apply(SECRET, secret, force=True, dry_run=True), secret, observed, denial_hint
    )


async def patch(cluster: ClusterReader, secret: Object, observed: Observed, denial_hint: str) -> str:
    """Tries to merge the manifest into an existing Secret. Unlike an apply, that can remove another manager's keys."""
    change = {"metadata": secret["metadata"], "data": secret["data"]}
    return await _attempt(
        lambda: cluster.patch(*ObjectKey.of(secret), change, dry_run=True), secret, observed, denial_hint
    )


def describe_foreign(secret: Body) -> str:
    return f"{mention(secret)} is not owned by this order"


async def _attempt(request: Callable[[], Awaitable[Object]], secret: Body, observed: Observed, denial_hint: str) -> str:
    live = observed.get(secret)
    if live is not None and live.immutable:
        return f"{mention(secret)} is immutable; delete it, and the operator will recreate it"
    try:
        with error_context(f"A dry-run write of {mention(secret)} failed", denial_hint):
            await request()
    except ClusterError as error:
        if error.transient:
            raise
        return str(error)
    return ""


# -- rotation requests -------------------------------------------------------------------------------------------------
# Records a rotation request as an annotation on a child.


async def request_generation(
    ctx: StepContext, kind: Kind, suffix: str, generation: int, revoked_generation: int = 0
) -> None:
    """Annotates the child with this `kind` and `suffix` with the wanted generation. A repeated request changes nothing.

    revoked_generation  the generations up to this one get no grace period
    """
    namespace = ctx.plane.namespace
    name = ctx.children.name(suffix)
    raw = await ctx.management.get(kind, namespace, name)
    live = parse_child(kind, raw) if raw else None
    if live is None or not ctx.marks.owns(live.metadata):
        raise ApplicationError(f"the order has no {kind.kind} {namespace}/{name}", type="NoChild", non_retryable=True)
    # The annotations only increase, so a late retry cannot undo a newer request.
    raised = {
        key: str(number)
        for key, number in ((REQUESTED, generation), (REVOKED, revoked_generation))
        if number_in(live.metadata.annotations.get(key, "")) < number
    }
    if not ctx.read_only and raised:
        metadata = {"uid": live.metadata.uid, "annotations": raised}
        await ctx.writer.patch(kind, namespace, name, {"metadata": metadata})
        _log.info("generation %d requested", generation, extra={**ctx.log, "revokedGeneration": revoked_generation})
