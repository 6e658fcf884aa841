"""The activities that all kinds share: `admit`, `examine`, `report`, `release`, and the poll, whose type is `settle`.

They write orders, which `admission` reads. `activities.api.orders.gates` and the kinds make the decisions.
"""

import logging
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from temporalio import activity
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from activities.api.kubernetes.kinds import LEASE
from activities.api.orders import conditions, gates, origin
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import RevokeRequest
from activities.api.steps import poll_intervals
from activities.api.steps.payloads import (
    AdmissionResult,
    LifecycleState,
    ObservedOrder,
    PollInput,
    PrefixState,
    StatusPatch,
    StepInput,
    has_openbao_error,
)
from activities.clients.errors import ClusterError, Conflict, OpenBaoError, StepError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import Clusters
from activities.engine import status
from activities.engine.admission import AdmissionReader, with_refusal
from activities.engine.child_prefixes import ChildPrefix, PrefixOwner
from activities.engine.cluster_names import (
    ChildLocator,
    ClusterNames,
    ClusterUnreachable,
    Location,
    claim_held_failure,
    may_have_children,
)
from activities.engine.errors import as_application_errors, will_be_retried
from activities.engine.origins import OriginCheck, Origins
from activities.engine.runner import CheckResult, StepRunner, observe

_log = logging.getLogger(__name__)


class OrderActivities:
    """Implements the shared activities for all kinds and clusters."""

    def __init__(self, clusters: Clusters, runner: StepRunner) -> None:
        self._clusters = clusters
        cluster_names = ClusterNames(clusters, runner.registry)
        self._reader = AdmissionReader(clusters, runner.registry, cluster_names, runner.options)
        self._locator = ChildLocator(clusters, runner.registry, cluster_names)
        self._origins = Origins(clusters, runner.registry)
        self._runner = runner
        self._kinds = runner.registry

    @activity.defn(name="admit")
    async def admit(self, ref: OrderRef) -> AdmissionResult:
        """Reads order and plane, runs the gates, and adds the finalizer. A Ready order also gets a read-only check.

        For a deleted order it does the work of `examine`, so that the teardown can begin without that activity.
        """
        with as_application_errors():
            admission, raw, order_cluster, revoke_requests = await self._reader.read_with_gates(ref)
            if admission.state is LifecycleState.DELETING and admission.order.finalized:
                # The teardown examines the order itself if this fails.
                with suppress(StepError, ApplicationError):
                    examined = await self._examine(ref, await self._reader.with_plane(ref, admission))
                    if examined.state is LifecycleState.DELETING and not examined.trouble:
                        return examined.model_copy(update={"is_examined": True})
            if (
                admission.state is not LifecycleState.PRESENT
                or raw is None
                or order_cluster is None
                or admission.trouble
            ):
                return admission
            if not self._needs_finalizer(ref, admission):
                return await self._with_revoke_requests(ref, await self._with_outcome(ref, admission), revoke_requests)
            kind = self._kinds[ref.kind]
            finalizers = [*(raw["metadata"].get("finalizers") or []), kind.finalizer]
            try:
                live = await order_cluster.update_metadata(kind.resource, raw, finalizers=finalizers)
            except ClusterError as error:
                if error.absent:
                    return AdmissionResult(state=LifecycleState.GONE)
                if isinstance(error, Conflict) or will_be_retried(error):
                    raise
                # Report a persistent failure, such as a denial by an admission policy, in the order's status.
                return admission.model_copy(update={"trouble": str(error)})
            _log.info("finalizer set", extra={"order": ref.workflow_id})
            order = admission.order.model_copy(
                update={"finalized": True, "resource_version": live["metadata"]["resourceVersion"]}
            )
            admission = await self._with_children(ref, admission.model_copy(update={"order": order, "begun": True}))
            admission = await self._with_revoke_requests(ref, admission, revoke_requests)
            if admission.refused or admission.trouble:
                # No step runs. If the order vanishes now, its teardown must not remove what an earlier order has left.
                return _with_order(admission, owns_nothing=True)
            return admission

    @activity.defn(name="examine")
    async def examine(self, ref: OrderRef) -> AdmissionResult:
        """Reads a deleted order and its plane for the teardown. It runs no gates, because none stops a deletion."""
        with as_application_errors():
            return await self._examine(ref, await self._reader.read_without_gates(ref))

    async def _examine(self, ref: OrderRef, admission: AdmissionResult) -> AdmissionResult:
        needs_teardown = admission.state is LifecycleState.DELETING and admission.order.finalized
        if not needs_teardown or admission.trouble:
            return admission
        try:
            if ref.cluster:
                admission = await self._with_names_to_tear_down(ref, admission)
            return await self._with_own_resources(ref, admission)
        except ClusterUnreachable as error:
            return admission.model_copy(update={"trouble": str(error)})

    @activity.defn(name="report")
    async def report(self, report: StatusPatch) -> bool:
        """Writes the status. Returns False if the order has changed since it was read."""
        with as_application_errors():
            ref = report.ref
            order_cluster = await self._reader.order_cluster(report.ref)
            kind = self._kinds[ref.kind]
            patch = report.status
            if status.FOREIGN in patch.get("conditions", ()):
                live = await order_cluster.get(kind.resource, ref.namespace, ref.name)
                patch = status.with_foreign_conditions(kind, patch, live or {})
            body = {"metadata": {"resourceVersion": report.resource_version, "uid": report.uid}, "status": patch}
            try:
                live = await order_cluster.patch(kind.resource, ref.namespace, ref.name, body, sub="status")
            except ClusterError as error:
                if isinstance(error, Conflict):
                    return False
                if error.absent:
                    # Report success if the namespace was force-deleted, because the order has not
                    # changed and a retry would fail too.
                    return await namespaces.has_outlived_namespace(
                        order_cluster, kind.resource, ref.namespace, ref.name
                    )
                raise
            _log.info(
                "status written",
                extra={"order": ref.workflow_id, "says": _summarize_conditions(kind, live)},
            )
            return True

    @activity.defn(name="release")
    async def release(self, inputs: StepInput) -> None:
        """Removes our finalizer from the order, and leaves all other finalizers."""
        with as_application_errors():
            order_cluster = await self._reader.order_cluster(inputs.ref)
            kind = self._kinds[inputs.ref.kind]
            raw = await order_cluster.get(kind.resource, inputs.ref.namespace, inputs.ref.name)
            if raw is None or raw["metadata"]["uid"] != inputs.order.uid:
                return
            finalizers = raw["metadata"].get("finalizers") or []
            if kind.finalizer not in finalizers:
                return
            await self._wait_for_other_registration(inputs)
            kept = [finalizer for finalizer in finalizers if finalizer != kind.finalizer]
            try:
                await order_cluster.update_metadata(kind.resource, raw, finalizers=kept)
            except ClusterError as error:
                if not error.absent:
                    raise
                if await namespaces.has_outlived_namespace(
                    order_cluster, kind.resource, inputs.ref.namespace, inputs.ref.name
                ):
                    text = "teardown finished, but the finalizer remains because the namespace was force-deleted"
                    _log.warning(text, extra={"order": inputs.ref.workflow_id})
                return
            _log.info("finalizer released", extra={"order": inputs.ref.workflow_id})

    @activity.defn(name="settle")
    async def poll(self, wait: PollInput) -> None:
        """Returns once the order needs a reconciliation.

        Until then, each attempt raises a benign error with a delay, so that Temporal's retries do the polling.
        """
        info = activity.info()
        # Use only the Temporal server's timestamps, so that a wrong worker clock cannot hasten or prevent the refresh.
        age = (info.started_time - info.scheduled_time).total_seconds()
        if wait.refresh is not None and age > wait.refresh - 1:
            return

        if info.attempt == 1:
            # The reconciliation has just read everything, so the first attempt only schedules the next one.
            delay = wait.every
        elif wait.is_backoff or await self._needs_reconcile(wait):
            return
        else:
            delay = poll_intervals.interval(wait.every, age)
        if wait.refresh is not None:
            delay = max(1.0, min(delay, wait.refresh - age))
        raise ApplicationError(
            f"{wait.summary} ({poll_intervals.describe(delay, is_probed=has_openbao_error(wait.verdicts))})",
            wait.summary,
            type="Settling",
            category=ApplicationErrorCategory.BENIGN,
            next_retry_delay=timedelta(seconds=delay),
        )

    async def _needs_reconcile(self, wait: PollInput) -> bool:
        """True if a reconciliation would write or report something new, or if the check fails."""
        try:
            if wait.tearing_down:
                return await self._removal_has_changed(wait)
            return await self._order_has_changed(wait)
        except Exception as error:
            _log.info(
                "could not check the order for changes, so it is reconciled anyway: %s",
                error,
                extra={"order": wait.ref.workflow_id},
            )
            return True

    async def _removal_has_changed(self, wait: PollInput) -> bool:
        admission = await self._reader.read_without_gates(wait.ref)
        if not _is_order_unchanged(admission, wait, LifecycleState.DELETING):
            return True
        if admission.order.paused:
            return False
        removal = await self._runner.check_removal(
            StepInput(ref=wait.ref, order=admission.order, plane=admission.plane)
        )
        return removal.due or removal.remaining != wait.left or removal.blockers != wait.verdicts

    async def _order_has_changed(self, wait: PollInput) -> bool:
        admission, _, _, revoke_requests = await self._reader.read_with_gates(wait.ref)
        order = admission.order
        if not _is_order_unchanged(admission, wait, LifecycleState.PRESENT):
            return True
        if admission.refused:
            return admission.refused != wait.verdicts
        if self._needs_finalizer(wait.ref, admission):
            return True
        if wait.ref.cluster and not (wait.verdicts and all(verdict.status for verdict in wait.verdicts)):
            # A change of `previousNames` causes no event for the order.
            location = await self._locate(wait.ref, admission)
            if location.held_by:
                return self._frozen(location, admission).refused != wait.verdicts
            if location.ref != wait.ref or (location.transfers and not order.paused):
                return True
        if collided := (await self._with_prefix_owner(wait.ref, admission, is_poll=True)).refused:
            return collided != wait.verdicts
        if revoke_requests:
            return not order.paused
        result = await self._runner.check(StepInput(ref=wait.ref, order=order, plane=admission.plane))
        if result.outcome.verdicts != wait.verdicts:
            return True
        if order.paused:
            # A paused order writes nothing, so pending writes are no reason to reconcile it.
            return False
        if result.due:
            return True
        return not wait.inspected and _is_status_outdated(self._kinds[wait.ref.kind], order, result)

    async def _with_outcome(self, ref: OrderRef, admission: AdmissionResult) -> AdmissionResult:
        """Adds the read-only check of a Ready order, and the cluster name that the order's children carry."""
        if ref.made_on:
            # Locate the children first, because the evidence may have changed, or a claim may await its transfer.
            return await self._with_children(ref, admission)
        checked = await self._check_ready_order(ref, admission)
        if checked.found is not None:
            return await self._with_prefix_owner(ref, checked)
        return await self._with_children(ref, checked)

    async def _with_revoke_requests(
        self, ref: OrderRef, admission: AdmissionResult, revoke_requests: Sequence[RevokeRequest]
    ) -> AdmissionResult:
        """Undoes the revoke requests of an order that has returned, and rejects the order until that is done.

        Call it last, because the order must have passed every other gate, including that of its namespace's UID.
        """
        if (
            not revoke_requests
            or admission.refused
            or admission.trouble
            or admission.state is not LifecycleState.PRESENT
        ):
            return admission
        now = datetime.now(UTC)
        # The worker deletes a Lease without a report by itself, because that revoke request has not begun.
        for revoke_request in revoke_requests:
            if revoke_request.report is not None and not revoke_request.undo and not admission.order.paused:
                undo = revoke_request.model_copy(update={"undo": True, "since": now, "requested": now}).lease()
                undo["metadata"]["uid"] = revoke_request.uid
                await self._clusters.management.patch(LEASE, revoke_request.plane_namespace, revoke_request.name, undo)
                _log.info("the order has returned, so its access is restored", extra={"order": ref.workflow_id})
        kind = self._kinds[ref.kind]
        verdicts = kind.rejection_verdicts(admission.order.spec, gates.ORDER_RETURNED)
        return with_refusal(kind, ref, admission.model_copy(update={"found": None}), gates.ORDER_RETURNED, verdicts)

    async def _with_children(self, ref: OrderRef, admission: AdmissionResult) -> AdmissionResult:
        """Adds the cluster name that the order's children carry, and rejects the order if they are another's."""
        if not ref.cluster:
            return await self._with_prefix_owner(ref, admission)
        order = admission.order
        if admission.refused and not await self._locator.has_strangers(ref, order):
            return admission.model_copy(update={"made_on": ref.made_on})
        try:
            location = await self._locate(ref, admission)
        except ClusterError:
            raise
        except (ClusterUnreachable, StepError) as error:
            return admission if admission.refused else admission.model_copy(update={"trouble": str(error)})
        if not location.has_children and (name := await self._locator.other_registration(location)):
            return _left_to(name, ref)
        if admission.refused:
            return admission.model_copy(update={"made_on": ref.made_on})
        if location.held_by:
            return self._frozen(location, admission)
        if not order.paused:
            await self._locator.transfer_claims(location)
        if not admission.begun and (ref.made_on or location.ref != ref or location.transfers):
            # The order has not been checked yet with the cluster name in its children and claims.
            admission = await self._check_ready_order(location.ref, admission.model_copy(update={"broken": False}))
        admission = admission.model_copy(update={"made_on": location.ref.made_on})
        return await self._with_prefix_owner(location.ref, admission)

    async def _locate(self, ref: OrderRef, admission: AdmissionResult) -> Location:
        """Locates the order's children. Without any, it chooses a cluster name under which a resource was retained."""
        location = await self._locator.locate(ref, admission.order, admission.plane)
        if admission.refused or location.has_children or location.held_by or not location.other_names:
            return location
        for name in (location.ref.labelled_cluster, *location.other_names):
            inputs = StepInput(ref=ref.under(name), order=admission.order, plane=admission.plane)
            if await self._runner.has_retained_resource(inputs):
                return replace(location, ref=inputs.ref)
        return location

    def _frozen(self, location: Location, admission: AdmissionResult) -> AdmissionResult:
        """Rejects an order whose claim is held under another cluster name."""
        ref = location.ref.under(location.ref.cluster)
        kind = self._kinds[ref.kind]
        gate = claim_held_failure(ref)
        if not _is_reported(admission.order, gate):
            _log.warning(
                "the order's claim is held under another cluster name",
                extra={"order": ref.workflow_id, "takenBy": f"{ref.kind}:{ref.key}@{location.held_by}"},
            )
        verdicts = kind.rejection_verdicts(admission.order.spec, gate, is_collision=True)
        return with_refusal(kind, ref, admission, gate, verdicts)

    async def _with_names_to_tear_down(self, ref: OrderRef, admission: AdmissionResult) -> AdmissionResult:
        """Adds the cluster names under which a deleted order may have children. Raises `ClusterUnreachable`."""
        order = admission.order
        location = await self._locator.locate(ref, order, admission.plane)
        if not location.has_children:
            # If the status reports resources that this name does not have, the claim's holder may have written it.
            must_respond = (location.held_by,) if status.has_run_steps(order) else ()
            if name := await self._locator.other_registration(location, must_respond=must_respond):
                return _left_to(name, ref)
        is_assigned = self._kinds[ref.kind].check_assignment(ref, order.plane_key, admission.plane) is None
        if not order.paused and (is_assigned or location.has_children):
            await self._locator.transfer_claims(location)
        return admission.model_copy(update={"made_on": location.ref.made_on, "names": location.other_names})

    async def _with_own_resources(self, ref: OrderRef, admission: AdmissionResult) -> AdmissionResult:
        """Limits a teardown to the cluster names under which nothing is an earlier namespace's."""
        order = admission.order
        has_prefix = self._kinds[ref.kind].identity.fixed_children and may_have_children(ref, order)
        if admission.state is LifecycleState.GONE or not has_prefix:
            return admission
        allowed = {}
        for name in (admission.made_on or ref.cluster, *admission.names):
            inputs = StepInput(ref=ref.under(name), order=order, plane=admission.plane)
            try:
                checked = await self._check_deleted_order(inputs)
            except ClusterError as error:
                if will_be_retried(error):
                    raise
                if admission.plane is None:
                    # Nothing blocks a deletion without a ControlPlane, so the status has to do instead of the record.
                    return _with_order(admission, owns_nothing=not status.has_run_steps(order))
                return admission.model_copy(update={"trouble": str(error)})
            if checked.is_allowed:
                allowed[name] = checked.namespace_uid
        if not allowed:
            _log.info("nothing is removed, because it may be an earlier namespace's", extra={"order": ref.workflow_id})
            return _with_order(admission, owns_nothing=True)
        first, *others = allowed
        admission = _with_order(admission, namespace_uid=next(filter(None, allowed.values()), ""))
        return admission.model_copy(update={"made_on": ref.under(first).made_on, "names": tuple(others)})

    async def _check_deleted_order(self, inputs: StepInput) -> OriginCheck:
        if recorded := await self._origins.recorded_namespace(inputs):
            return OriginCheck(is_allowed=True, namespace_uid=recorded)
        return await self._origins.check(inputs, await self._read_prefix_owner(inputs), may_write=False)

    async def _read_prefix_owner(self, inputs: StepInput) -> PrefixOwner:
        return await ChildPrefix(self._clusters.management, self._kinds[inputs.ref.kind], inputs).read_owner()

    async def _wait_for_other_registration(self, inputs: StepInput) -> None:
        """Fails while the order seems to have children under another name, whose teardown needs the finalizer."""
        ref = inputs.ref
        if not await self._locator.has_strangers(ref, inputs.order):
            return
        try:
            name = await self._locator.other_registration(await self._locator.locate(ref, inputs.order, inputs.plane))
        except ClusterUnreachable as error:
            raise ApplicationError(str(error), non_retryable=True) from None
        if name:
            message = f"The deletion waits for the teardown under this cluster's other name, {name}."
            raise ApplicationError(message, non_retryable=True)

    async def _with_prefix_owner(
        self, ref: OrderRef, admission: AdmissionResult, *, is_poll: bool = False
    ) -> AdmissionResult:
        """Rejects the order if another order has its child prefix, or if it would take over an earlier namespace's.

        A free prefix is claimed by the first write.
        """
        kind = self._kinds[ref.kind]
        order = admission.order
        if admission.refused or not kind.identity.fixed_children:
            return admission
        inputs = StepInput(ref=ref, order=order, plane=admission.plane)
        try:
            if admission.found is not None and await self._origins.recorded_namespace(inputs):
                # The read-only check has found all of the order's children, so they need not be read again.
                return _with_order(admission, prefix=PrefixState.OWN)
            owner = await self._read_prefix_owner(inputs)
            checked = None if owner.rival else await self._origins.check(inputs, owner, may_write=not is_poll)
        except ClusterError as error:
            if will_be_retried(error):
                raise
            if self._origins.is_known(inputs):
                # The write guard repeats these reads, so a step reports the error on its own condition.
                return admission
            return admission.model_copy(update={"trouble": str(error), "found": None})
        if checked is not None and checked.is_allowed:
            state = PrefixState.OWN if owner.is_own else PrefixState.FREE
            return _with_order(admission, prefix=state, namespace_uid=order.namespace_uid or checked.namespace_uid)
        if checked is not None:
            gate = origin.earlier_namespace_failure(ref, order.plane_key, checked.namespace_uid)
        else:
            gate = gates.prefix_taken_failure(kind.marks(ref, order.uid).prefix)
            if not _is_reported(order, gate):
                _log.warning(
                    "another order has the same child prefix", extra={"order": ref.workflow_id, "takenBy": owner.rival}
                )
        admission = admission.model_copy(update={"found": None})
        return with_refusal(kind, ref, admission, gate, kind.rejection_verdicts(order.spec, gate, is_collision=True))

    async def _check_ready_order(self, ref: OrderRef, admission: AdmissionResult) -> AdmissionResult:
        """Checks a Ready order without writing, and sets `found` if it is still Ready, so that no step has to run."""
        if admission.refused or not admission.order.was_ready or admission.order.replaces:
            # The steps of an order that was not Ready or is to be rotated run anyway, and would repeat the reads.
            return admission
        kind = self._kinds[ref.kind]
        started_at = time.perf_counter()
        try:
            result = await self._runner.check(StepInput(ref=ref, order=admission.order, plane=admission.plane))
        except ClusterError, OpenBaoError:
            # Ignore the error here. The steps will run into it too, and report it on their own conditions.
            return admission
        if result.due or not all(verdict.status for verdict in result.outcome.verdicts):
            return admission.model_copy(update={"broken": _may_credential_be_broken(kind, result)})
        for condition in kind.conditions_of(admission.order.spec):
            observe(condition.metric, time.perf_counter() - started_at)
        return admission.model_copy(update={"found": result.outcome})

    def _needs_finalizer(self, ref: OrderRef, admission: AdmissionResult) -> bool:
        """True if the finalizer must be set now: before the first possible child, and never on a paused order."""
        kind = self._kinds[ref.kind]
        order = admission.order
        plane = admission.plane
        if kind.removal is None or order.finalized or order.paused:
            return False
        if gates.check_cluster_name(ref) or gates.check_order_name(ref):
            # An order whose name or cluster name does not fit in a label never gets children, so it needs no finalizer.
            return False
        is_allowed = not order.invalid and kind.check_assignment(ref, order.plane_key, plane) is None
        return kind.removal.when_frozen or is_allowed


def _with_order(admission: AdmissionResult, **fields: object) -> AdmissionResult:
    return admission.model_copy(update={"order": admission.order.model_copy(update=fields)})


def _left_to(name: str, ref: OrderRef) -> AdmissionResult:
    """Skips an order that another registration of its cluster reconciles, so that only one writes its status."""
    text = "skipped: cluster %s seems to be registered as %s too, and the order's resources have that name"
    _log.warning(text, ref.cluster, name, extra={"order": ref.workflow_id, "cluster": ref.cluster})
    return AdmissionResult(state=LifecycleState.GONE, unknown=True)


def _is_reported(order: ObservedOrder, gate: gates.GateFailure) -> bool:
    return any(condition.get("message") == gate.message for condition in order.status.get("conditions") or ())


def _is_order_unchanged(admission: AdmissionResult, wait: PollInput, expected: LifecycleState) -> bool:
    """True if the order could be read, and was not edited, deleted, paused or resumed since the wait began."""
    if admission.trouble or admission.state is not expected:
        return False
    return admission.order.generation == wait.generation and admission.order.paused == wait.paused


def _may_credential_be_broken(kind: OrderKind, result: CheckResult) -> bool:
    """True if the check shows that the delivered credential may not work."""
    unmet = (verdict.type for verdict in result.outcome.verdicts if not verdict.status)
    return kind.delivers_secret and any(type_ in kind.credential_conditions for type_ in unmet)


def _is_status_outdated(kind: OrderKind, order: ObservedOrder, result: CheckResult) -> bool:
    """True if the check finds the order Ready, but its status does not show that result in every field yet."""
    verdicts = result.outcome.verdicts
    fields = result.outcome.fields
    now = activity.info().started_time
    if not all(verdict.status for verdict in verdicts):
        return False
    types = kind.condition_types_of(order.spec, verdicts)
    return bool(conditions.compute_status_patch(order.status, order.generation, types, verdicts, fields, "", now))


def _summarize_conditions(kind: OrderKind, live: Object) -> str:
    """Returns type, status and reason of each of our conditions, for the log."""
    stored = status.used_status(kind, live.get("status") or {}).get("conditions", ())
    return ", ".join(
        f"{each['type']} {each['status']} {each.get('reason')}" for each in stored if each != status.FOREIGN
    )
