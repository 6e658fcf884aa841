"""Checks that the admission policy for deletion protection is installed where orders rely on it.

Without the policy, the API server accepts the annotation and ignores it. The kubeconfig of a target cluster cannot read
admission policies, so only the management cluster is checked.
"""

from __future__ import annotations

from collections.abc import Sequence

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster.orders import Order
from worker.cli.doctor.check import Check, ok, skip, warn
from worker.cli.doctor.installation.management import AREA
from workflows.api.kinds import Kind
from workflows.api.protection import DELETION_PROTECTION, is_protected

NAME = "deletion-protection.c5c3.io"
_GROUP = "admissionregistration.k8s.io"
POLICY = Kind(_GROUP, "v1", "validatingadmissionpolicies", "ValidatingAdmissionPolicy")
BINDING = Kind(_GROUP, "v1", "validatingadmissionpolicybindings", "ValidatingAdmissionPolicyBinding")


async def checks(management: Cluster, orders: Sequence[Order]) -> list[Check]:
    clusters = {order.cluster for order in orders if is_protected(order.annotations)}
    results = [
        skip(
            "targets",
            f"deletion protection on cluster {cluster} was not checked. It works if that cluster has the"
            f" {POLICY.kind} {NAME} and its binding, which the chart target-cluster-access installs",
        )
        for cluster in sorted(clusters - {MANAGEMENT})
    ]
    if MANAGEMENT in clusters:
        results.append(await _check_policy(management))
    return results


async def _check_policy(management: Cluster) -> Check:
    try:
        missing = [kind.kind for kind in (POLICY, BINDING) if await management.get(kind, None, NAME) is None]
    except ClusterError as error:
        if error.status != 403:
            raise
        return skip(AREA, "deletion protection was not checked: you are not allowed to read admission policies")
    if not missing:
        return ok(AREA, "the admission policy for deletion protection is installed")
    text = f"orders with the annotation {DELETION_PROTECTION} can be deleted, because {missing[0]} {NAME} is missing"
    remedy = (
        "if the chart installs your CRDs, upgrade it. Otherwise, run this in a checkout of c5c3-orders:"
        " kubectl apply --server-side -f deploy/crds/deletion-protection-policy.yaml"
    )
    return warn(AREA, text, remedy)
