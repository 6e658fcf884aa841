"""Names the namespaces whose access is revoked. Each is a warning, because its orders are not served."""

from __future__ import annotations

from activities.clients.kube.cluster import Cluster
from worker.cli.cluster.orders import age
from worker.cli.doctor.check import Check, ok, warn
from worker.cli.output.names import join_truncated, qualified_namespace
from workflows.api.kinds import CONTROL_PLANE, LEASE
from workflows.api.lockout import LABELS, Lockout, LockoutPhase

AREA = "orders"


async def checks(management: Cluster) -> list[Check]:
    leases = (await management.list(LEASE, labels=LABELS))["items"]
    lockouts = [
        lockout for lockout in map(Lockout.from_lease, leases) if lockout and lockout.phase is not LockoutPhase.RESTORED
    ]
    if not lockouts:
        return []
    # Report only lockouts in a ControlPlane's namespace, because a tenant could forge a Lease anywhere else.
    planes = (await management.list(CONTROL_PLANE, metadata_only=True))["items"]
    # One ControlPlane name per namespace is enough, because a lockout covers all ControlPlanes in its namespace.
    names = {plane["metadata"]["namespace"]: plane["metadata"]["name"] for plane in planes}
    return [_check(each.of_plane(names[each.plane_namespace])) for each in lockouts if each.plane_namespace in names]


def _check(lockout: Lockout) -> Check:
    tenant = qualified_namespace(lockout.namespace, lockout.cluster)
    command = f"c5c3-orders revoke {tenant}" + (" --undo" if lockout.undo else "")
    if lockout.covers_projects and not lockout.undo:
        command += " --disable-projects"
    subject = f"`{command}` was run {age(lockout.since)} ago for the ControlPlanes in {lockout.plane_namespace}"
    if lockout.report is None:
        return warn(AREA, f"{subject}, but no worker has responded", "check the watcher and worker logs")
    left = [f"{access.order} ({access.what})" for access in lockout.report.accesses if not access.done]
    problem = lockout.report.trouble or join_truncated(left)
    if not problem and lockout.phase is LockoutPhase.TAKING:
        # The report has no entries until the worker's first pass has finished.
        problem = "the worker has started, and has not reported a result yet"
    if problem:
        remedy = f"run the command again for details: {command}{lockout.plane_option}"
        return warn(AREA, f"{subject}, but is not complete: {problem}", remedy)
    if lockout.undo:
        return ok(AREA, f"{subject}, and access is being restored")
    return warn(AREA, f"{subject}, and the provisioned access is revoked", f"to restore access: {lockout.undo_command}")
