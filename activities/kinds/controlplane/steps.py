"""The steps of a served ControlPlane."""

import logging
import random
import time
from collections.abc import Sequence
from contextlib import aclosing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial

from activities.api.children.manifests import ChildManifests
from activities.api.children.naming import REFERENCE_LEASE
from activities.api.children.removal import RemovalDecision
from activities.api.children.state import decide_against_manifest, foreign_or_deleting, matches_manifest, writes_of
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT, KORC_SERVICE, KORC_USER, LEASE, MARIADB, SECRET
from activities.api.kubernetes.meta import Condition, Meta, find_condition, parse_conditions
from activities.api.kubernetes.secret import decode_value
from activities.api.orders.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ControlPlane, allowed_namespaces, with_namespace_lists
from activities.api.planes.openbao import CLIENT, CLIENT_KEYS, MISSING_STORES, OpenBaoAddress
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Body, Decision, ObjectKey, Observed, Write, WriteOperation, parse_child, write
from activities.clients.errors import ClusterError, OpenBaoError
from activities.clients.kube.cluster import Object
from activities.clients.openbao.stores import openbao_address_in_store
from activities.delivery.steps.secrets import fingerprints, with_values
from activities.engine import claims
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import step
from activities.keystone import korc
from activities.keystone.logins.clouds import CACERT, DOCUMENT
from activities.keystone.steps.logins import read_keystone_ca
from activities.kinds.controlplane import decide, eligibility, kind, logins, manifests, probe, reasons
from activities.kinds.controlplane.probe import AdminProbeInput
from activities.mariadb import database_engine

_log = logging.getLogger(__name__)


# -- secret stores -----------------------------------------------------------------------------------------------------
# Writes the secret stores for a ControlPlane that c5c3-orders manages, which may have thousands of namespaces.
#
# One list for each kind finds the namespaces that need a write. A step visits as many of them as its deadline allows,
# and leaves the others to the next reconciliation.

_AT_ONCE = 8
"""How many namespaces are written concurrently."""
_RESERVE_SECONDS = 5.0
"""The step starts on no further namespace this close to its deadline."""
_MOST_NAMED = 3
"""How many errors the message quotes."""


@dataclass(frozen=True)
class MissingStores:
    """Describes the stores that are still missing. Only the orders that need them become not Ready.

    writes  a write for each namespace that was not visited, so that a read-only check finds a reconciliation due
    """

    message: str = ""
    requeue_after: float | None = None
    writes: tuple[Write, ...] = ()

    def added_to(self, decision: Decision) -> Decision:
        """Returns the step's decision with these writes added, and with the earlier of both requeues."""
        delays = filter(None, (decision.verdict.requeue_after, self.requeue_after))
        verdict = decision.verdict.model_copy(update={"requeue_after": min(delays, default=None)})
        return replace(decision, verdict=verdict, writes=decision.writes + self.writes)


async def with_allowed_namespaces(ctx: StepContext) -> ControlPlane:
    """Reads the ControlPlane again for `allowedNamespaces`, which a step's input omits to keep histories small."""
    meta = ctx.plane.metadata
    raw = await ctx.management.reads.since_scheduled(CONTROL_PLANE, meta.namespace, meta.name)
    return with_namespace_lists(ctx.plane, (), allowed_namespaces(raw["spec"]) if raw else ())


async def write_stores(ctx: StepContext, desired: Sequence[Body]) -> MissingStores:
    """Writes the missing and the changed objects. A namespace that rejects them does not stop the others."""
    try:
        due = await _objects_to_write(ctx, desired)
    except ClusterError as error:
        if error.transient:
            raise
        return MissingStores(f"{MISSING_STORES} {error}.", REFRESH_SECONDS)

    pending_stores: dict[str, list[Body]] = {}
    for body in due:
        pending_stores.setdefault(body["metadata"]["namespace"], []).append(body)
    errors = {} if ctx.read_only else await _write_pending_stores(ctx, pending_stores)

    if not (pending_stores or errors):
        return MissingStores()
    requeue_after = WAIT_SECONDS if pending_stores else REFRESH_SECONDS
    writes = tuple(write(WriteOperation.APPLY, bodies[0]) for bodies in pending_stores.values())
    return MissingStores(_describe_missing_stores(len(pending_stores), errors), requeue_after, writes)


async def _objects_to_write(ctx: StepContext, desired: Sequence[Body]) -> list[Body]:
    """Returns the objects that are missing, or are the ControlPlane's own and differ from their manifest."""
    due = {ObjectKey.of(body): body for body in desired}
    marks = ctx.marks
    for resource, name in dict.fromkeys((key.kind, key.name) for key in due):
        async with aclosing(ctx.management.pages(resource, name=name)) as pages:
            async for page in pages:
                for raw in page["items"]:
                    key = ObjectKey(resource, raw["metadata"]["namespace"], name)
                    if key not in due:
                        continue
                    child = parse_child(resource, raw)
                    if foreign_or_deleting(child, marks) or matches_manifest(child, due[key]):
                        del due[key]
    return list(due.values())


async def _write_pending_stores(ctx: StepContext, pending_stores: dict[str, list[Body]]) -> dict[str, str]:
    """Writes the store of each namespace in `pending_stores`, until the step's deadline is near.

    It removes the namespaces that it has tried from `pending_stores`, and returns the errors by namespace.
    """
    errors = {}
    # Shuffle, because in a fixed order many failing namespaces could use up every step and starve the rest.
    queue = random.sample(list(pending_stores), len(pending_stores))
    # Put the ControlPlane's namespace last, so that it is popped first. All other namespaces depend on its store.
    queue.sort(key=lambda namespace: namespace == ctx.plane.namespace)

    async def work() -> None:
        while queue and ctx.seconds_left > _RESERVE_SECONDS:
            namespace = queue.pop()
            try:
                await _write_store(ctx, pending_stores.pop(namespace))
            except ClusterError as error:
                if error.transient:
                    raise
                errors[namespace] = str(error)

    await run_concurrently(*(work() for _ in range(_AT_ONCE)))
    return errors


async def _write_store(ctx: StepContext, bodies: Sequence[Body]) -> None:
    """Writes the objects of one namespace. It reads them first, because a foreign one may have appeared meanwhile."""
    async with await ctx.projection() as projection:
        await projection.get(*bodies)
        await projection.drive(partial(_decide_store, ctx, bodies))


def _decide_store(ctx: StepContext, bodies: Sequence[Body], observed: Observed) -> RemovalDecision:
    """Returns the writes that create or update a store's objects. Objects of another owner are left alone."""
    return RemovalDecision(writes=writes_of([decide_against_manifest(body, ctx.marks, observed) for body in bodies]))


def _describe_missing_stores(pending_count: int, errors: dict[str, str]) -> str:
    parts = [f"in namespace {namespace}: {errors[namespace]}" for namespace in sorted(errors)[:_MOST_NAMED]]
    if len(errors) > _MOST_NAMED:
        parts.append(f"{len(errors) - _MOST_NAMED} more could not be written")
    if pending_count:
        parts.append(f"{pending_count} still to be written")
    return f"{MISSING_STORES} {'; '.join(parts)}."


# -- steps -------------------------------------------------------------------------------------------------------------
# The steps of a served ControlPlane. `decide` makes their decisions.

_OPENBAO_SECONDS = 10.0
"""The time for the whole check in OpenBao, so that the step can report a server that hangs."""


# With `errors=()`, a failed step is reported only on `Ready`. Setting the step's own condition to False would stop all
# orders, although the admin credential still works.
@step(kind.KIND, kind.ADMIN_CREDENTIAL_READY, "write the stores of {order}", errors=())
async def provision_plane(ctx: StepContext) -> Decision:
    """Writes the secret stores, unless CobaltCore is running or an older plane is in the namespace."""
    if refused := await _check_conflicts(ctx):
        return Decision(verdict=refused)
    unwritten = await _write_stores(ctx)
    condition = reasons.ADMIN_CREDENTIAL_READY
    verdict = Verdict(type=condition, status=True, reason=condition, message=unwritten.message)
    return unwritten.added_to(Decision(verdict=verdict))


@step(kind.KIND, kind.ADMIN_CREDENTIAL_READY, "probe the admin login of {order}", errors=())
async def probe_plane(ctx: StepContext) -> Decision:
    """Probes the admin login, records it, gives it to K-ORC, and imports the admin domain."""
    children = ctx.children
    source = await _read_credential_source(ctx)
    bundle = await _read_ca_bundle(ctx)
    if fault := logins.check_source(ctx.plane, source, bundle):
        return await _report_unusable_credential(ctx, fault)
    values = logins.build_secret_values(ctx.plane, source, bundle)

    async with await ctx.projection(fill=partial(_fill_secret, children, values)) as projection:
        await projection.list(ctx.plane.namespace, (SECRET,), contents=True)
        await projection.get_missing(
            *manifests.korc_credential_secrets(children),
            manifests.probe_secret(children, values.digest),
            manifests.probe(children),
            manifests.probe_by_name(children),
            manifests.verified_credential_lease(children),
            manifests.rejected_credential_lease(children),
            manifests.domain(children),
        )
        probe_input = await _build_probe_input(ctx, source, values, projection.observed)
        await _clear_rejection_record(ctx, probe_input, projection)

        decision = await projection.drive(partial(decide.decide_plane, probe_input))
        if decision.verdict.status and probe.keystone_id(probe_input, projection.observed):
            cleanup = await projection.drive(partial(decide.decide_cleanup, probe_input))
            return replace(decision, writes=decision.writes + cleanup.writes)
    _warn_of_failed_probe(ctx, probe_input.previous_condition, decision.verdict)
    return decision


@step(kind.KIND, kind.DB_CREDENTIALS_READY, "check the database of {order}", errors=())
async def check_plane_database(ctx: StepContext) -> Decision:
    """Writes the stores of a plane without a Keystone, and checks that OpenBao reaches its MariaDB."""
    condition = reasons.DB_CREDENTIALS_READY
    before = _stored_condition(ctx, condition)
    by_hand = decide.manually_set_verdict(before)
    if running := await _check_cobaltcore_running(ctx, condition):
        return Decision(verdict=by_hand or running)

    unwritten = await _write_stores(ctx)
    verdict = by_hand or decide.verdict_without_check(ctx.plane, before)
    if verdict is None:
        return unwritten.added_to(await _check_database(ctx, unwritten.message))
    return unwritten.added_to(Decision(verdict=verdict))


def _warn_of_failed_probe(ctx: StepContext, before: Condition | None, verdict: Verdict) -> None:
    """Logs a failed probe once, when the status is about to report it. A read-only check logs nothing."""
    is_reported = before is not None and before.reason == verdict.reason
    if verdict.reason in korc.CLASSES and not is_reported and not ctx.read_only:
        text = "the admin credential does not work (%s), so the ControlPlane's Keystone orders wait: %s"
        _log.warning(text, verdict.reason, verdict.message, extra=ctx.log)


async def _check_database(ctx: StepContext, write_errors: str) -> Decision:
    """Checks that the plane's MariaDB exists, and that OpenBao can run a statement on it."""
    plane = ctx.plane
    assert plane.database is not None, "the plane issues credentials"
    neighbours = await ctx.management.list(CONTROL_PLANE, plane.namespace)
    if duplicate := eligibility.check_duplicate_database(plane, neighbours["items"]):
        return Decision(verdict=duplicate)

    server = plane.database.cluster_ref.name
    if await ctx.management.get(MARIADB, plane.namespace, server) is None:
        return Decision(verdict=decide.server_missing(plane, server))

    try:
        openbao_address = await openbao_address_in_store(ctx.management.get, plane.store_ref, plane.namespace)
        if openbao_address is None:
            return Decision(verdict=decide.store_missing(plane, write_errors))
        return await _run_statement(ctx, openbao_address)
    except OpenBaoError as error:
        return Decision(verdict=decide.not_onboarded_verdict(plane, str(error)))


async def _run_statement(ctx: StepContext, openbao_address: OpenBaoAddress) -> Decision:
    """Logs in to OpenBao as the plane's orders will, and has it run a statement on the MariaDB."""
    plane = ctx.plane
    async with await ctx.projection() as projection:
        await projection.get(database_engine.certificate(plane.namespace))
        projection.record(SECRET, await ctx.management.get(SECRET, plane.namespace, CLIENT))
        projection.follow_secret(plane.namespace, CLIENT)
        issued = await projection.drive(partial(decide.decide_certificate, plane))
    if not issued.verdict.status:
        return issued
    if ctx.inputs.order.paused:
        return Decision(verdict=decide.paused_verdict())

    secret = await ctx.management.get(SECRET, plane.namespace, CLIENT)
    pair = {key: decode_value(secret, key).encode() for key in CLIENT_KEYS}
    until = time.monotonic() + _OPENBAO_SECONDS
    async with ctx.openbao.session(openbao_address, pair, lambda: until) as session:
        await session.query(*decide.connection_test_role(plane))
    return Decision(verdict=decide.onboarded_verdict(plane))


async def _check_conflicts(ctx: StepContext) -> Verdict | None:
    if running := await _check_cobaltcore_running(ctx, reasons.ADMIN_CREDENTIAL_READY):
        return running
    neighbours = await ctx.management.list(CONTROL_PLANE, ctx.plane.namespace)
    return eligibility.check_duplicate_plane(ctx.plane, neighbours["items"])


async def _check_cobaltcore_running(ctx: StepContext, condition: str) -> Verdict | None:
    lease = await ctx.management.get(LEASE, ctx.options.reference_namespace, REFERENCE_LEASE)
    return eligibility.check_cobaltcore_running(condition, lease, datetime.now(UTC))


def _stored_condition(ctx: StepContext, type_: str) -> Condition | None:
    """Returns a condition of the plane with its message, which `ctx.plane` leaves out."""
    return find_condition(parse_conditions(ctx.inputs.order.status), type_)


async def _read_credential_source(ctx: StepContext) -> logins.LoginSource:
    """Reads the Secret that the login comes from, which is usually the one that `passwordSecretRef` names."""
    plane = ctx.plane
    if not logins.uses_clouds_yaml(plane):
        korcs = await ctx.management.get(SECRET, plane.namespace, plane.managed_cred_ref["secretName"])
        if korcs is not None and not ctx.marks.owns(Meta.model_validate(korcs["metadata"])):
            # K-ORC's Secret was not created by this operator, so it takes precedence over `passwordSecretRef`.
            uid = korcs["metadata"]["uid"]
            return logins.LoginSource(
                uid=uid, text=decode_value(korcs, DOCUMENT), ca_pem=decode_value(korcs, CACERT), is_korc_secret=True
            )

    name, key = logins.password_ref(plane)
    secret = await ctx.management.get(SECRET, plane.namespace, name)
    uid = secret["metadata"]["uid"] if secret else ""
    ca_pem = decode_value(secret, CACERT) if logins.uses_clouds_yaml(plane) else ""
    return logins.LoginSource(uid=uid, text=decode_value(secret, key), ca_pem=ca_pem)


async def _read_ca_bundle(ctx: StepContext) -> str:
    """Returns the CA certificate that the plane names, or an empty string if it names none or that is missing."""
    _, bundle = ctx.plane.keystone_bundle
    if not bundle.name:
        return ""
    ca_pem = await read_keystone_ca(ctx)
    return ca_pem or ""


async def _report_unusable_credential(ctx: StepContext, fault: Verdict) -> Decision:
    """Reports a missing or invalid admin login, and deletes the probes that K-ORC may still be retrying."""
    children = ctx.children
    async with await ctx.projection() as projection:
        await projection.get(manifests.probe(children), manifests.probe_by_name(children))
        return await projection.drive(
            lambda observed: Decision(verdict=fault, writes=probe.remove_probes(children, observed))
        )


async def _build_probe_input(
    ctx: StepContext, source: logins.LoginSource, values: logins.LoginValues, observed: Observed
) -> AdminProbeInput:
    """Gathers the input of the decisions on the admin login."""
    plane = ctx.plane
    probe_input = AdminProbeInput(
        children=ctx.children,
        digest=values.digest,
        has_password=values.has_password,
        korc_values=fingerprints(values.korc_values),
        probe_values=fingerprints(values.probe_values),
        is_korc_secret=source.is_korc_secret,
        previous_condition=_stored_condition(ctx, reasons.ADMIN_CREDENTIAL_READY),
        has_children=await _has_children(ctx),
        has_moved=False,
    )
    if probe_input.record(observed) is not None:
        return probe_input
    present = await ctx.management.get(SECRET, plane.namespace, plane.cred_ref["secretName"])
    return replace(probe_input, has_moved=logins.lacks_plane_url(plane, decode_value(present, DOCUMENT)))


async def _has_children(ctx: StepContext) -> bool:
    """True if the plane's namespace has a project, user or service. Every other resource depends on one of these."""
    for resource in (KORC_PROJECT, KORC_USER, KORC_SERVICE):
        async with aclosing(ctx.management.pages(resource, ctx.plane.namespace, metadata_only=True)) as pages:
            first_page = await anext(pages)
            if first_page["items"]:
                return True
    return False


async def _clear_rejection_record(ctx: StepContext, probe_input: AdminProbeInput, projection: Projection) -> None:
    """Deletes the record of a refused login once the login has changed, or after a `resync`, so that it is probed."""
    refusal = manifests.rejected_credential_lease(ctx.children)
    if ctx.read_only or projection.observed.get(refusal) is None:
        return
    if probe.is_credential_rejected(probe_input, projection.observed) and not ctx.inputs.resync:
        return
    await claims.drop(ctx.writer, ctx.plane.namespace, ctx.marks.labels, keep=(probed_login.lease_name(ctx.plane),))
    await projection.get(refusal)


def _fill_secret(children: ChildManifests, values: logins.LoginValues, body: Object) -> Object:
    """Puts the login into a Secret that is about to be written."""
    if body["kind"] != SECRET:
        return body
    if body == manifests.probe_secret(children, values.digest):
        return with_values(body, values.probe_values)
    return with_values(body, values.korc_values)


async def _write_stores(ctx: StepContext) -> MissingStores:
    if not ctx.options.openbao_url:
        return MissingStores()
    plane = await with_allowed_namespaces(ctx)
    return await write_stores(ctx, manifests.stores(plane, ctx.marks, ctx.options.openbao_url))
