"""`c5c3-orders audit`: runs the comparisons, and prints the report."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import partial
from itertools import starmap
from pathlib import Path

from rich.console import Console

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_GROUP
from activities.api.orders import gates
from activities.api.orders.declaration import DeclaredKinds
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ControlPlane
from activities.clients.kube.clusters import Clusters
from activities.keystone.logins import rejected_passwords
from activities.keystone.lookups.findings import reports_finding
from worker.cli.act.annotations import ATTEMPTS, SelectedOrder
from worker.cli.audit import compare, connections, keystone, openbao, quotas
from worker.cli.audit.inventory import (
    AuditFinding,
    AuditReport,
    ComparisonResult,
    Inventory,
    Problem,
    not_checked,
    read_inventory,
    select_planes,
)
from worker.cli.audit.keystone_state import AcceptedAccess
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.orders import Order
from worker.cli.cluster.reads import InvalidPlane, in_batches
from worker.cli.doctor import leftovers
from worker.cli.doctor.check import CheckState
from worker.cli.doctor.orders import detached_orders
from worker.cli.keystone import config, stored_credential
from worker.cli.keystone.config import AdminCloud
from worker.cli.output import show
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.output.names import join_truncated
from worker.cli.output.suggestions import cli, with_cluster_options

# -- resync ------------------------------------------------------------------------------------------------------------
# `audit --resync`: brings the findings into the orders' status.
#
# The audit only annotates an order. The order then asks Keystone by itself, and reports what it finds.


def orders_to_resync(inventory: Inventory, findings: Iterable[AuditFinding], planes: Collection[str]) -> list[Order]:
    """Returns the orders whose status a resync would bring up to date.

    Those are the orders with a finding that they can detect themselves, and those that still report an earlier one.

    A plane is never among them, because its resync would retry a refused login. Neither is an order whose user's
    login was refused, because an hourly audit could then keep that user locked out.

    planes  NAMESPACE/NAME of the planes whose Keystone was read without an error
    """
    with_finding = {finding.order for finding in findings if finding.confirmable}
    unread_clusters = {failure.cluster for failure in inventory.failed_lists}
    orders = []
    for order in inventory.orders:
        if order.control_plane not in planes or order.cluster in unread_clusters:
            continue
        if order.deleting or inventory.revoke_request_of(order):
            # Skip deleted and revoked orders, because their resync would not check Keystone.
            continue
        if rejected_passwords.is_reported(order.status):
            continue
        if order.ref.workflow_id in with_finding or reports_finding(order.status):
            orders.append(order)
    return orders


async def request(clients: CliClients, orders: Sequence[Order]) -> tuple[list[str], list[str]]:
    """Asks for resyncs without waiting. Returns the workflow ids of those orders, and an error for each failure."""
    requested = []
    errors = []

    async def request_one(order: Order) -> None:
        workflow_id = order.ref.workflow_id
        try:
            if await _annotate(clients, order):
                requested.append(workflow_id)
        except Exception as error:
            errors.append(f"{workflow_id}: failed to request a resync: {describe_error(error)}")

    await in_batches(map(request_one, orders))
    return sorted(requested), sorted(errors)


async def _annotate(clients: CliClients, order: Order) -> bool:
    """Asks for a resync of the order. Returns False if it was deleted or replaced meanwhile."""
    ref = order.ref
    cluster = await (await clients.clusters()).get(ref.cluster)
    raw = await cluster.get(clients.registry[ref.kind].resource, ref.namespace, ref.name)
    if raw is None or raw["metadata"]["uid"] != order.uid:
        return False
    selected_order = SelectedOrder(clients, cluster, ref, raw)
    for _ in range(ATTEMPTS):
        if await selected_order.request({}):
            return True
        if selected_order.gone:
            return False
    raise selected_order.keeps_changing()


# -- the command -------------------------------------------------------------------------------------------------------
# Runs the comparisons, and prints the report.
#
# Orders change during an audit. So a comparison with a finding is repeated, and only what both passes find counts.

CONFIRM_SECONDS = 5.0
"""The pause between the two passes."""
_MOST_UNCHECKED = 10
"""If more unchecked items than this have the same fix, they suggest an outage and are reported as one finding."""
_SEE_DOCTOR = "Correct the cause, and run the audit again. For a diagnosis: c5c3-orders doctor"
_CHILDREN = "children"
_OPENBAO = "OpenBao"
_CONNECTIONS = "connections"

Results = dict[str, ComparisonResult]
"""The results by the comparison's name: one of the constants above, or a plane's NAMESPACE/NAME for its Keystone."""


async def run(
    clients: CliClients,
    *,
    plane: str | None,
    os_cloud: str | None,
    with_resync: bool,
    accepted_roles: Sequence[str] = (),
    accepted_trustees: Sequence[str] = (),
    output: str,
) -> int:
    accepted_access = AcceptedAccess(accepted_roles, accepted_trustees)
    result = await run_audit(clients, plane, os_cloud, with_resync=with_resync, accepted_access=accepted_access)
    if output in show.DATA:
        failure = "\n".join(result.errors) or f"the audit has {_format_count(len(result.findings), 'finding')}"
        show.print_data(result, output, "" if result.clean else failure)
    else:
        _print_report(show.console(), result)
    return 0 if result.clean else 1


async def run_audit(
    clients: CliClients,
    plane: str | None,
    os_cloud: str | None,
    *,
    with_resync: bool = False,
    accepted_access: AcceptedAccess | None = None,
) -> AuditReport:
    """Compares Keystone and OpenBao with the orders, and returns the differences.

    plane     NAME or NAMESPACE/NAME, and None for all
    os_cloud  an admin's cloud in clouds.yaml, and None for each plane's own login
    """
    cloud = config.load(os_cloud) if os_cloud else None
    clusters = await clients.clusters()
    registry = DeclaredKinds(*(kind for kind in clients.registry if kind.removal))
    shared_types = clients.settings.shared_types
    audit = _Audit(
        clusters, registry, plane, cloud, shared_types, accepted_access or AcceptedAccess(), *clients.cluster_options
    )
    try:
        inventory, results = await audit.run()
    except CommandError:
        raise
    except Exception as error:
        return AuditReport(
            clean=False, complete=False, orders=0, errors=(f"nothing was audited: {describe_error(error)}",)
        )

    findings = {finding for result in results.values() for finding in result.findings}
    errors = [failure.sentence for failure in inventory.failed_lists]
    errors += [leftovers.describe_unlisted(kind, error) for kind, error in inventory.unlisted.items()]
    unchecked = _fold({not_checked(error, with_cluster_options(_SEE_DOCTOR)) for error in errors})
    for result in results.values():
        folded = _fold(result.unchecked)
        unchecked += folded
        errors += result.errors or _summarize(folded)
    resynced: list[str] = []
    if with_resync:
        read_whole = {key for key, result in results.items() if not result.errors}
        resynced, failures = await request(clients, orders_to_resync(inventory, findings, read_whole))
        errors += failures
    return AuditReport(
        clean=not (findings or errors),
        complete=not errors,
        orders=sum(order.control_plane in results for order in inventory.orders),
        findings=_by_order({*findings, *unchecked}),
        notes=_by_order({note for result in results.values() for note in result.notes}),
        errors=tuple(errors),
        skipped=tuple(line for result in results.values() for line in result.skipped),
        resynced=tuple(resynced),
    )


def _fold(unchecked: Iterable[AuditFinding]) -> list[AuditFinding]:
    """Returns the findings, and merges each large group that has the same fix into one finding."""
    by_remedy = defaultdict[str, list[AuditFinding]](list)
    for finding in _by_order(unchecked):
        by_remedy[finding.remedy].append(finding)
    folded = []
    for remedy, alike in by_remedy.items():
        if len(alike) <= _MOST_UNCHECKED:
            folded += alike
            continue
        orders = list(dict.fromkeys(finding.order for finding in alike if finding.order))
        whose = f" of {join_truncated(orders)}" if orders else ""
        folded.append(not_checked(f"{len(alike)} items{whose} were not checked. The first: {alike[0].text}", remedy))
    return folded


def _summarize(unchecked: Sequence[AuditFinding]) -> list[str]:
    """Returns the one error that makes the report incomplete, or none if everything was checked."""
    if not unchecked:
        return []
    more = f" (and {len(unchecked) - 1} more under `{Problem.NOT_CHECKED.value}`)" if len(unchecked) > 1 else ""
    return [unchecked[0].text + more]


def _by_order(findings: Iterable[AuditFinding]) -> tuple[AuditFinding, ...]:
    return tuple(sorted(findings, key=lambda finding: (not finding.order, finding.order, finding.text)))


@dataclass(frozen=True)
class _Audit:
    """One audit. `plane`, `cloud`, `kubeconfig` and `context` come from the command's options."""

    clusters: Clusters
    registry: DeclaredKinds
    plane: str | None
    cloud: AdminCloud | None
    shared_types: Collection[str]
    accepted: AcceptedAccess
    kubeconfig: Path | None
    context: str | None

    async def run(self) -> tuple[Inventory, Results]:
        """Compares once, and repeats the comparisons that had findings. Returns the latest inventory and the results.

        The results keep only the findings that both passes have, because orders may change during an audit.
        """
        inventory = await read_inventory(self.clusters, self.registry)
        first = await _run_all(self._comparisons(inventory, None))
        # Repeat only comparisons that had findings. A rejected credential causes none, so it is never tried twice.
        doubtful = {name: set(result.findings) for name, result in first.items() if result.findings}
        if not doubtful:
            return inventory, first

        # Free the first inventory before reading the second, because keeping both would double the memory use.
        del inventory
        await asyncio.sleep(CONFIRM_SECONDS)
        inventory = await read_inventory(self.clusters, self.registry)
        suspects = {finding.order for findings in doubtful.values() for finding in findings}
        comparisons = self._comparisons(inventory, suspects)
        second = await _run_all({name: comparison for name, comparison in comparisons.items() if name in doubtful})
        for name, earlier in doubtful.items():
            # The second result is missing if the ControlPlane was deleted between the two passes.
            again = second.get(name, ComparisonResult())
            first[name].findings = [finding for finding in again.findings if finding in earlier]
            first[name].errors += [error for error in again.errors if error not in first[name].errors]
            first[name].unchecked |= again.unchecked
        return inventory, first

    def _comparisons(
        self, inventory: Inventory, suspects: Collection[str] | None
    ) -> dict[str, Callable[[], Awaitable[ComparisonResult]]]:
        keys = [plane.key for plane in inventory.planes] + [plane.key for plane in inventory.invalid_planes]
        selected = select_planes(keys, self.plane, single_plane=self.cloud is not None)
        planes = [plane for plane in inventory.planes if plane.key in selected]
        # Audit one ControlPlane at a time, because several may share the same Keystone.
        in_turn = asyncio.Lock()

        async def in_keystone(plane: ControlPlane) -> ComparisonResult:
            async with in_turn:
                try:
                    result = await self._audit_keystone(plane, inventory, suspects)
                except Exception as error:
                    result = _unchecked_plane(plane.key, describe_error(error), with_cluster_options(_SEE_DOCTOR))
            result.errors = [f"ControlPlane {plane.key}: {line}" for line in result.errors]
            result.skipped = [f"ControlPlane {plane.key}: {line}" for line in result.skipped]
            return result

        return {
            **{plane.key: partial(in_keystone, plane) for plane in planes},
            **{
                plane.key: partial(_report_invalid, plane)
                for plane in inventory.invalid_planes
                if plane.key in selected
            },
            _CHILDREN: partial(self._audit_children, planes, inventory),
            _OPENBAO: partial(self._audit_openbao, planes, inventory),
            _CONNECTIONS: partial(self._audit_connections, planes),
        }

    async def _audit_children(self, planes: list[ControlPlane], inventory: Inventory) -> ComparisonResult:
        existing = inventory.by_labels.keys() | inventory.refs.keys()
        searched = await leftovers.search(self.clusters, self.registry, existing)
        findings = list(_find_orders_without_children(inventory, planes, self.registry))
        # The comparisons select children by their order's plane, so they miss those of a detached order.
        detached = await detached_orders(self.clusters.management, self.registry, inventory.by_labels)
        for check in (*searched.findings, *detached):
            if check.state is CheckState.FAIL:
                findings.append(AuditFinding(problem=Problem.LEFT_OVER, text=check.text, remedy=check.remedy))
        # `run_audit` reports the kinds that the inventory lacks too.
        unlisted = {kind: error for kind, error in searched.unlisted.items() if inventory.has_all(kind)}
        failed = [*searched.failed, *starmap(leftovers.describe_unlisted, unlisted.items())]
        errors = [*searched.forbidden, *failed]
        unchecked = {not_checked(error, with_cluster_options(_SEE_DOCTOR)) for error in failed}
        return ComparisonResult(findings=findings, errors=errors, unchecked=unchecked)

    async def _audit_openbao(self, planes: list[ControlPlane], inventory: Inventory) -> ComparisonResult:
        bao = openbao.client()
        if bao is None:
            return ComparisonResult(skipped=["OpenBao was not audited: set BAO_ADDR and BAO_TOKEN"])
        return await openbao.audit_openbao(bao, self.clusters.management, planes, inventory)

    async def _audit_connections(self, planes: list[ControlPlane]) -> ComparisonResult:
        bao = openbao.client()
        if bao is None:
            return ComparisonResult()  # `_audit_openbao` reports that OpenBao was skipped
        access = connections.access_options(self.kubeconfig, self.context, bao.adapter.namespace)
        return await connections.audit_connections(bao, self.clusters.management, planes, access)

    async def _audit_keystone(
        self, plane: ControlPlane, inventory: Inventory, suspects: Collection[str] | None
    ) -> ComparisonResult:
        to_read = compare.resources_to_read(plane, inventory, suspects, self.accepted)
        if self.cloud is None and gates.check_admin_credential(plane):
            if any(to_read.ids.values()):
                raise CommandError(
                    "Keystone was not audited, because the admin credential is not ready: pass one with --os-cloud"
                )
            # Report no error, because an unready ControlPlane without resources may have no Keystone at all.
            return ComparisonResult()
        management = self.clusters.management
        record = await stored_credential.record_of(management, plane)
        if record is not None:
            plane = probed_login.with_verified_credential(plane, record)

        async with (
            nullcontext(self.cloud) if self.cloud else stored_credential.korc_admin_cloud(management, plane) as cloud
        ):
            state = await asyncio.to_thread(keystone.read, cloud, to_read, plane.keystone_id)
            result = ComparisonResult.of(compare.findings(plane, inventory, state, self.shared_types))
            managed = quotas.managed_projects(plane, inventory)
            if managed := [each for each in managed if suspects is None or each.owned.ref.workflow_id in suspects]:
                of_quotas = await asyncio.to_thread(quotas.audit_quotas, cloud, plane, managed)
                result.findings += of_quotas.findings
                state.skipped += of_quotas.skipped
        return replace(result, errors=state.errors, skipped=state.skipped)


def _unchecked_plane(key: str, cause: str, remedy: str) -> ComparisonResult:
    text = f"its orders were not compared with Keystone: {cause}"
    return ComparisonResult(errors=[cause], unchecked={not_checked(text, remedy, f"{CONTROL_PLANE.kind}:{key}")})


async def _report_invalid(plane: InvalidPlane) -> ComparisonResult:
    return _unchecked_plane(plane.key, plane.sentence, plane.remedy)


async def _run_all(comparisons: dict[str, Callable[[], Awaitable[ComparisonResult]]]) -> Results:
    """Runs the comparisons concurrently, because each reads another system. One that fails does not stop others."""

    async def run(comparison: Callable[[], Awaitable[ComparisonResult]]) -> ComparisonResult:
        try:
            return await comparison()
        except Exception as error:
            return ComparisonResult(errors=[describe_error(error)])

    return dict(zip(comparisons, await asyncio.gather(*map(run, comparisons.values())), strict=True))


def _find_orders_without_children(
    inventory: Inventory, planes: list[ControlPlane], registry: DeclaredKinds
) -> Iterator[AuditFinding]:
    """Reports Ready orders that have none of their K-ORC children, which the watcher should have repaired."""
    keys = {plane.key for plane in planes}
    with_children = {
        owned.order.ref
        for owned in inventory.children
        if owned.order and owned.child.kind.group == KORC_GROUP and not compare.grants_nothing(owned)
    }
    for order in inventory.orders:
        if order.ref in with_children or order.control_plane not in keys or not inventory.is_serving(order):
            continue
        korc_kinds = [child.resource for child in registry[order.kind].children if child.resource.group == KORC_GROUP]
        if korc_kinds and inventory.has_all(*korc_kinds):
            yield AuditFinding(
                problem=Problem.MISSING,
                order=order.ref.workflow_id,
                text="the order is Ready, but has no K-ORC object",
                remedy=f"{cli()} doctor, and then {cli()} resync {order.ref.workflow_id}",
            )


def _print_report(console: Console, result: AuditReport) -> None:
    """Prints two lines for each note and finding. They are not wrapped, so that they can be searched and copied."""
    for finding in (*result.notes, *result.findings):
        label = "note" if finding.is_note else finding.problem.value
        text = f"{finding.order}: {finding.text}" if finding.order else finding.text
        console.print(show.styled(f"{label}:", "bold"), show.styled(text))
        console.print(show.styled(f"-> {finding.remedy}"))
    for order in result.resynced:
        console.print(show.styled(f"{order}: resync requested"))
    for line in (*(f"error: {error}" for error in result.errors), *result.skipped):
        print_stderr(line)
    findings = _format_count(len(result.findings), "finding")
    orders = _format_count(result.orders, "order")
    if not result.complete:
        console.print(f"incomplete: {findings} so far for {orders}")
    elif result.findings:
        console.print(f"{findings} for {orders}")
    else:
        console.print(f"no findings for {orders}")


def _format_count(number: int, resource_type: str) -> str:
    return f"1 {resource_type}" if number == 1 else f"{number} {resource_type}s"
