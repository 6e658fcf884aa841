"""The activities that all kinds share: admit, examine, report, release and settle.

They read and write orders, and read planes. `workflows.reconcile.gates` and the kinds make the decisions.
"""

from __future__ import annotations

import logging
import time
from datetime import timedelta

from temporalio import activity
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory

from activities.clients.errors import ClusterError, Conflict, OpenBaoError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, Unregistered
from activities.clients.kube.namespaces import Namespaces
from activities.orders.cluster_names import AnotherName, ClusterNames
from activities.orders.lockouts import LockoutReader
from activities.orders.planes import plane_of_tenant
from activities.step.errors import another_attempt, at_boundary
from activities.step.instrument import observe
from activities.step.runner import CheckResult, StepRunner
from workflows.api.controlplane import PAUSED, ControlPlane, plane_for, without_consents
from workflows.api.kinds import CONTROL_PLANE
from workflows.api.lockout import Lockout, Phase, version_of
from workflows.api.orders.mariadbdatabase import REFRESH
from workflows.api.requests import RESYNC_REQUESTED, ROTATE, ROTATE_NOW
from workflows.declaration.kind import OrderKind
from workflows.reconcile import conditions, gates, pace
from workflows.reconcile.inherited import Inherited
from workflows.reconcile.observed import fingerprint
from workflows.reconcile.order import OrderRef, plane_of
from workflows.reconcile.payloads import Admitted, OrderSeen, State, StatusPatch, StepInput, Wait

_log = logging.getLogger(__name__)

_LONGEST_REQUEST = 256
"""A longer value of an annotation is replaced by its digest, because it is part of every step's input."""


class Orders:
    """The shared activities, over the clusters and the kinds."""

    def __init__(self, clusters: Clusters, runner: StepRunner) -> None:
        self._clusters = clusters
        self._cluster_names = ClusterNames(clusters, runner.registry)
        self._lockouts = LockoutReader(clusters, self._cluster_names)
        self._runner = runner
        self._kinds = runner.registry
        self._namespaces = Namespaces()

    @activity.defn(name="admit")
    async def admit(self, ref: OrderRef) -> Admitted:
        """Reads order and plane, runs the gates, sets the finalizer, and checks an order that was Ready."""
        with at_boundary():
            admitted, raw, home = await self._read(ref, gated=True)
            if admitted.state is not State.PRESENT or raw is None or home is None or admitted.trouble:
                return admitted
            if not self._owes_finalizer(ref, admitted):
                return await self._with_outcome(ref, admitted)
            kind = self._kinds[ref.kind]
            meta = raw["metadata"]
            body = {**raw, "metadata": {**meta, "finalizers": [*(meta.get("finalizers") or []), kind.finalizer]}}
            try:
                live = await home.update(kind.resource, body)
            except ClusterError as error:
                if error.absent:
                    return Admitted(state=State.GONE)
                if isinstance(error, Conflict) or another_attempt(error):
                    raise
                return admitted.model_copy(update={"trouble": str(error)})  # e.g. a policy; shown in the status
            _log.info("finalizer set", extra={"order": ref.workflow_id})
            order = admitted.order.model_copy(
                update={"finalized": True, "resource_version": live["metadata"]["resourceVersion"]}
            )
            return admitted.model_copy(update={"order": order, "begun": True})

    @activity.defn(name="examine")
    async def examine(self, ref: OrderRef) -> Admitted:
        """Reads a deleted order and its plane. No gate stops a deletion."""
        with at_boundary():
            admitted, _, _ = await self._read(ref, gated=False)
            if not (ref.cluster and admitted.state is State.DELETING and admitted.order.finalized) or admitted.trouble:
                return admitted
            try:
                made = await self._cluster_names.with_children(ref, admitted.order, admitted.plane)
            except AnotherName as error:
                return admitted.model_copy(update={"trouble": str(error)})
            names = await self._cluster_names.names(ref, admitted.order.uid)
            others = tuple(name for name in (ref.cluster, *names) if name != made.labelled_cluster)
            return admitted.model_copy(update={"made_on": made.made_on, "names": tuple(dict.fromkeys(others))})

    @activity.defn(name="report")
    async def report(self, report: StatusPatch) -> bool:
        """Writes the status. Returns False if the order has changed since it was read."""
        with at_boundary():
            ref, home = report.ref, await self._home(report.ref)
            body = {
                "metadata": {"resourceVersion": report.resource_version, "uid": report.uid},
                "status": report.status,
            }
            try:
                live = await home.patch(self._kinds[ref.kind].resource, ref.namespace, ref.name, body, sub="status")
            except ClusterError as error:
                if isinstance(error, Conflict) or (error.absent):
                    return False
                raise
            _log.info("status written", extra={"order": ref.workflow_id, "says": _summary(live.get("status") or {})})
            return True

    @activity.defn(name="release")
    async def release(self, inputs: StepInput) -> None:
        """Removes our finalizer, and no other."""
        with at_boundary():
            home, kind = await self._home(inputs.ref), self._kinds[inputs.ref.kind]
            raw = await home.get(kind.resource, inputs.ref.namespace, inputs.ref.name)
            if raw is None or raw["metadata"]["uid"] != inputs.order.uid:
                return
            kept = [each for each in raw["metadata"].get("finalizers") or [] if each != kind.finalizer]
            if kept == (raw["metadata"].get("finalizers") or []):
                return
            try:
                await home.update(kind.resource, {**raw, "metadata": {**raw["metadata"], "finalizers": kept}})
            except ClusterError as error:
                if not error.absent:
                    raise
            _log.info("finalizer released", extra={"order": inputs.ref.workflow_id})

    @activity.defn(name="settle")
    async def poll(self, wait: Wait) -> None:
        """Checks the order without writing. It fails benignly, and is retried, until a reconciliation is due."""
        info = activity.info()
        # Both times are the server's: a worker whose clock is wrong must not refresh too early or never.
        age = (info.started_time - info.scheduled_time).total_seconds()
        due = wait.refresh is not None and age > wait.refresh - 1
        # The preceding reconciliation has just read everything, so the first attempt only schedules the next.
        if due or (info.attempt > 1 and (wait.is_backoff or await self._moved_on(wait))):
            return
        # The age of a first attempt is its time in the task queue.
        every = pace.interval(wait.every, age) if info.attempt > 1 else wait.every
        delay = every if wait.refresh is None else max(1.0, min(every, wait.refresh - age))
        raise ApplicationError(
            f"{wait.summary} (next look in {delay:.0f} s)",
            wait.summary,
            type="Settling",
            category=ApplicationErrorCategory.BENIGN,
            next_retry_delay=timedelta(seconds=delay),
        )

    async def _moved_on(self, wait: Wait) -> bool:
        """True if a reconciliation would write or report something new, or if the check fails."""
        try:
            admitted, _, _ = await self._read(wait.ref, gated=not wait.tearing_down)
            expected = State.DELETING if wait.tearing_down else State.PRESENT
            order = admitted.order
            if admitted.trouble or admitted.state is not expected:
                return True
            if order.generation != wait.generation or order.paused != wait.paused:
                return True
            inputs = StepInput(ref=wait.ref, order=order, plane=admitted.plane)
            if wait.tearing_down:
                if order.paused:
                    return False
                removal = await self._runner.check_removal(inputs)
                return removal.due or removal.left != wait.left or removal.held != wait.verdicts
            if admitted.refused:
                return admitted.refused != wait.verdicts
            if self._owes_finalizer(wait.ref, admitted):
                return True
            result = await self._runner.check(inputs)
            if result.outcome.verdicts != wait.verdicts:
                return True
            is_unreported = not wait.inspected and _unreported(self._kinds[wait.ref.kind], order, result)
            return not order.paused and (result.due or is_unreported)
        except Exception as error:
            _log.info("read-only check failed, reconciling: %s", error, extra={"order": wait.ref.workflow_id})
            return True

    async def _with_outcome(self, ref: OrderRef, admitted: Admitted) -> Admitted:
        """Adds the outcome of an order that is still Ready, and the cluster name that its children carry."""
        checked = await self._checked(ref, admitted)
        if checked.found is None and ref.cluster and not admitted.refused:
            try:
                made = await self._cluster_names.with_children(ref, admitted.order, admitted.plane)
            except AnotherName as error:
                return admitted.model_copy(update={"trouble": str(error)})
            if made != ref:
                ref, checked = made, await self._checked(made, admitted)
        return checked.model_copy(update={"made_on": ref.made_on})

    async def _checked(self, ref: OrderRef, admitted: Admitted) -> Admitted:
        """Adds the outcome of a Ready order if a read-only check confirms it. Otherwise the steps must run.

        Most reconciliations have nothing to do and end with this activity. An order that was not Ready is not checked,
        because the steps would repeat the reads.
        """
        if admitted.refused or not admitted.order.was_ready:
            return admitted
        kind, began = self._kinds[ref.kind], time.perf_counter()
        try:
            result = await self._runner.check(StepInput(ref=ref, order=admitted.order, plane=admitted.plane))
        except (ClusterError, OpenBaoError):
            return admitted  # the steps get the same error and report it on their own conditions
        if result.due or not all(verdict.status for verdict in result.outcome.verdicts):
            return admitted.model_copy(update={"broken": _broken(kind, result)})
        for condition in kind.conditions_of(admitted.order.spec):
            observe(condition.metric, time.perf_counter() - began)
        return admitted.model_copy(update={"found": result.outcome})

    async def _read(self, ref: OrderRef, *, gated: bool) -> tuple[Admitted, Object | None, Cluster | None]:
        """The order, its plane and, if asked, the gates. Writes nothing."""
        try:
            home = await self._home(ref)
        except Unregistered as error:
            _log.info("skipped: %s", error, extra={"order": ref.workflow_id, "cluster": ref.cluster})
            return Admitted(state=State.GONE, unknown=True), None, None
        kind = self._kinds[ref.kind]
        raw = await home.get(kind.resource, ref.namespace, ref.name)
        if raw is None:
            return Admitted(state=State.GONE), None, home
        if not self._kinds.serves(ref.kind, raw):
            _log.info("skipped: it is not served by this installation", extra={"order": ref.workflow_id})
            return Admitted(state=State.GONE, unknown=True), None, home
        order = _with_rotation(_seen(raw, kind.finalizer, self._runner.options.target_check), kind, raw)
        names = await self._cluster_names.names(ref, order.uid) if ref.cluster else [ref.cluster]
        served = names[0]
        if served != ref.cluster:
            text = "skipped: cluster %s was first registered as %s, and the order is served under that name"
            _log.info(text, ref.cluster, served, extra={"order": ref.workflow_id, "cluster": ref.cluster})
            return Admitted(state=State.GONE, unknown=True), None, home
        state = State.DELETING if raw["metadata"].get("deletionTimestamp") else State.PRESENT
        read = Admitted(state=state, order=order)
        if gated and state is State.DELETING:
            return read, raw, home
        if gated and (gate := gates.cluster_name(ref) or gates.order_name(ref)):
            return read.model_copy(update={"refused": kind.refused(order.spec, gate)}), raw, home
        try:
            read = read.model_copy(update={"plane": await self._plane(ref, order)})
            # An order without consent is frozen anyway, and must cause no request beyond its plane.
            has_consent = gated and kind.consent(ref, order.plane_key, read.plane) is None
            lockouts = await self._lockouts.of(ref, order, read.plane) if has_consent else []
        except ClusterError as error:
            if another_attempt(error):
                raise
            return read.model_copy(update={"trouble": str(error)}), raw, home
        if gated:
            return await self._gated(ref, read, home, lockouts), raw, home
        return _with_plane_pause(read), raw, home

    async def _gated(self, ref: OrderRef, read: Admitted, home: Cluster, lockouts: list[Lockout]) -> Admitted:
        """Adds the refusal of the first gate, or else the namespace's uid for owner references."""
        kind = self._kinds[ref.kind]
        if closed := next((each for each in lockouts if each.closed), None):
            return read.model_copy(update={"refused": kind.refused(read.order.spec, gates.locked_out(ref, closed))})
        gate = kind.consent(ref, read.order.plane_key, read.plane)
        if gate is None and read.plane is not None:
            # Only with consent: a pause would reveal to other tenants that the plane exists.
            gate = kind.gate(read.plane)
            read = _with_plane_pause(_with_lifted_pause(read, lockouts))
        if gate is not None:
            return read.model_copy(update={"refused": kind.refused(read.order.spec, gate)})
        uid = await self._namespaces.uid(home, ref.namespace, read.order.uid) if kind.delivers else ""
        return read.model_copy(update={"order": read.order.model_copy(update={"namespace_uid": uid})})

    def _owes_finalizer(self, ref: OrderRef, admitted: Admitted) -> bool:
        """True if the finalizer must be set now: before the first possible child, and never on a paused order."""
        kind, order, plane = self._kinds[ref.kind], admitted.order, admitted.plane
        if kind.removal is None or order.finalized or order.paused or gates.cluster_name(ref) or gates.order_name(ref):
            return False
        return kind.removal.when_frozen or kind.consent(ref, order.plane_key, plane) is None

    async def _home(self, ref: OrderRef) -> Cluster:
        try:
            return await self._clusters.get(ref.cluster)
        except BadKubeconfig as error:
            raise ApplicationError(str(error), type="BadKubeconfig", non_retryable=True) from None

    async def _plane(self, ref: OrderRef, order: OrderSeen) -> ControlPlane | None:
        namespace, _, name = order.plane_key.partition("/")
        management = self._clusters.management
        raw = await management.reads.since_scheduled(CONTROL_PLANE, namespace, name) if name else None
        if not raw:
            return None
        if ref.kind == CONTROL_PLANE.kind:
            return plane_for(raw, ref.namespace, ref.cluster)
        return await plane_of_tenant(management, self._kinds, raw, ref.namespace, ref.cluster)


def _broken(kind: OrderKind, result: CheckResult) -> bool:
    """True if a delivery, or a step that leads to it, is not True. The delivered credential may not work then."""
    chain = {each.condition.type for step in kind.steps if step.after for each in (step, step.after)}
    return kind.delivers and any(not verdict.status and verdict.type in chain for verdict in result.outcome.verdicts)


def _unreported(kind: OrderKind, order: OrderSeen, result: CheckResult) -> bool:
    """True if the check finds the order Ready, and its status reads otherwise in any field."""
    verdicts, fields, now = result.outcome.verdicts, result.outcome.fields, activity.info().started_time
    if not all(verdict.status for verdict in verdicts):
        return False
    types = kind.condition_types_of(order.spec)
    return bool(conditions.changes(order.status, order.generation, types, verdicts, fields, "", now))


def _with_lifted_pause(read: Admitted, lockouts: list[Lockout]) -> Admitted:
    """A lockout takes access despite an order's pause, so its undo gives it back despite the pause.

    That holds only for a spec that was carried out before, because the pause may be holding back an edit.
    """
    version = version_of(read.order.uid, read.order.generation)
    if not any(each.phase is Phase.RESTORING and version in each.intact for each in lockouts):
        return read
    return read.model_copy(update={"order": read.order.model_copy(update={"paused": "", "restoring": True})})


def _with_plane_pause(read: Admitted) -> Admitted:
    if read.plane is None or not read.plane.paused or read.order.paused:
        return read
    paused = f"The annotation {PAUSED} on ControlPlane {read.plane.key} stops every write for this order."
    return read.model_copy(update={"order": read.order.model_copy(update={"paused": paused})})


def _summary(status: Object) -> str:
    """Type, status and reason of each condition, for the log."""
    return ", ".join(f"{c['type']} {c['status']} {c['reason']}" for c in status.get("conditions") or ())


def _request(raw: Object, annotation: str) -> str:
    value: str = (raw["metadata"].get("annotations") or {}).get(annotation, "")
    return value if len(value) <= _LONGEST_REQUEST else fingerprint(value.encode())


def _with_rotation(order: OrderSeen, kind: OrderKind, raw: Object) -> OrderSeen:
    """Adds a request that names the live credential. Any other is outdated, or was meant for another order."""
    rotate = _request(raw, ROTATE)
    rotate_now = _request(raw, ROTATE_NOW)
    if kind.credential is None or not (rotate or rotate_now):
        return order
    live = kind.credential(order.spec, order.status)
    name = live.name(order.uid)
    if not live.generation or name not in (rotate, rotate_now):
        return order
    return order.model_copy(update={"replaces": name, "revokes": name == rotate_now})


def _seen(raw: Object, finalizer: str, check_every: float) -> OrderSeen:
    meta = raw["metadata"]
    spec = raw.get("spec") or {}
    if raw.get("kind") == CONTROL_PLANE.kind:
        spec = without_consents(spec)  # each step's input is stored in the history
    paused = (meta.get("annotations") or {}).get(PAUSED) == "true"
    return OrderSeen(
        uid=meta["uid"],
        generation=meta.get("generation") or 0,
        resource_version=meta["resourceVersion"],
        plane_key="/".join(plane_of(raw)),
        finalized=finalizer in (meta.get("finalizers") or []),
        paused=f"The annotation {PAUSED} on this order stops every write for it." if paused else "",
        deleted=meta.get("deletionTimestamp"),
        inherited=Inherited.of(meta),
        refresh=_request(raw, REFRESH),
        resync=_request(raw, RESYNC_REQUESTED),
        check_every=check_every,
        spec=spec,
        status=raw.get("status") or {},
    )
