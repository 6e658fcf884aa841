"""`c5c3-orders after-restore`: prepares restored children, so that K-ORC's start changes nothing in Keystone.

It uses only the management cluster, and changes no spec. Each write follows from what a child still lacks, so a second
run finishes an interrupted one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.cluster.clients import CliClients, describe_error
from worker.cli.cluster.reads import in_batches
from worker.cli.output import show
from worker.cli.output.errors import CommandError, print_stderr
from worker.cli.restore import finalizers, installation, logins, namespaces, report, statuses
from worker.cli.restore.inventory import RestoredObjects
from workflows.api.child import Child
from workflows.api.kinds import CONTROL_PLANE
from workflows.keystone import ids
from workflows.lockout import disabling
from workflows.reconcile.observed import parse_child

Repairs = list[tuple[str, Callable[[Child], Object | None]]]
"""The functions that return a child's patches, in their order. Each has the field of the report that counts it."""

_KEPT_PASSWORDS = (
    "warning: if a password was rotated after the backup, Keystone rejects the restored one although its order still"
    " reports Ready. Run `c5c3-orders rotate` for each affected user and service."
)


async def run(clients: CliClients, *, dry_run: bool, keep_passwords: bool, output: str) -> int:
    cluster = (await clients.clusters()).management
    await _check_stopped(cluster, clients.settings.operator_namespace, dry_run=dry_run)
    inventory = await RestoredObjects.read(cluster)
    if not inventory.children and not (await cluster.list(CONTROL_PLANE, metadata_only=True))["items"]:
        raise CommandError(
            "this cluster has no ControlPlane, and no children of orders. Restore the ControlPlane namespaces first"
        )
    if keep_passwords:
        print_stderr(_KEPT_PASSWORDS)

    result = await prepare(cluster, inventory, dry_run=dry_run, keep_passwords=keep_passwords)
    if not dry_run:
        await installation.delete_checkpoints(cluster, clients.settings.operator_namespace)
    failure = "some objects could not be prepared" if result.without_id or result.failed else ""
    if output in show.DATA:
        show.print_data(result, output, failure)
    else:
        report.print_text(result)
    return 1 if failure else 0


async def _check_stopped(cluster: Cluster, namespace: str, *, dry_run: bool) -> None:
    running = await installation.find_running_operator(cluster, namespace)
    if not running:
        return
    message = f"{running}. Scale the Deployments of c5c3-orders and of K-ORC to zero first"
    if not dry_run:
        raise CommandError(message)
    print_stderr(f"warning: {message}")


async def prepare(
    cluster: Cluster, inventory: RestoredObjects, *, dry_run: bool = False, keep_passwords: bool = False
) -> report.RestoreReport:
    """Repairs every child. A refused write is reported, and does not stop the others."""
    repairs: Repairs = [
        ("logins", logins.withdrawing_login),
        ("credentials", logins.restored_marker_patch),
        ("statuses", disabling.patch_to_force_reread),
        ("statuses", partial(statuses.restored_status_patch, inventory=inventory)),
        ("finalizers", finalizers.lost_finalizers_patch),
        ("finalizers", finalizers.field_manager_patch),
    ]
    if keep_passwords:
        repairs.append(("credentials", logins.kept_password_patch))
    else:
        repairs.append(("passwords", logins.new_password_patch))
    children = inventory.children
    counts: Counter[str] = Counter()
    failed = []

    async def repair(child: Child) -> None:
        try:
            counts.update(await _repair(cluster, child, repairs, dry_run=dry_run))
        except ClusterError as error:
            # Continue only after errors that concern this one object, because any other error would recur for every
            # child.
            if error.status not in (400, 404, 409, 422):
                raise CommandError(f"{describe_error(error)}. Run the command again before you start K-ORC") from None
            failed.append(report.entry(child, str(error)))
        advance()

    with report.progress(len(children)) as advance:
        await in_batches(map(repair, children))
    return report.RestoreReport(
        dry_run=dry_run,
        objects=len(children),
        changes=report.RepairCounts(**counts),
        replaced=[report.replaced_project_entry(child) for child in children if ids.is_replaced_project(child)],
        unfinished=[report.entry(child) for child in children if statuses.is_unfinished(child, inventory)],
        without_id=[report.without_id(child) for child in children if statuses.lacks_id(child, inventory)],
        failed=failed,
        namespaces=tuple(await namespaces.renew_records(cluster, dry_run=dry_run)),
    )


async def _repair(cluster: Cluster, child: Child, repairs: Repairs, *, dry_run: bool) -> set[str]:
    """Writes the child's patches, and returns the names of the repairs that it needed."""
    needed = set()
    for name, decide in repairs:
        change = decide(child)
        if change is None:
            continue
        needed.add(name)
        meta = child.metadata
        body = {**change, "metadata": {**change.get("metadata", {}), "resourceVersion": meta.resource_version}}
        sub = "status" if "status" in change else None
        patched = await cluster.patch(child.kind, meta.namespace, meta.name, body, sub=sub, dry_run=dry_run)
        child = parse_child(child.kind, patched)
    return needed
