"""Checks that the management cluster has the CRDs and an active watcher, and that CobaltCore does not run.

A Lease counts as live if it is renewed during the check, because clocks differ between machines.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster
from worker.checks import observe_lease_renewal
from worker.cli.cluster.clients import CommandLineSettings
from worker.cli.cluster.orders import Order
from worker.cli.cluster.reads import in_batches, parse_control_planes
from worker.cli.doctor.check import AS_ADMINISTRATOR, Check, catch_check_errors, fail, ok, warn
from worker.cli.doctor.installation import definitions, own_temporal, reinstall
from worker.cli.doctor.orders import edited, ready_orders, systems
from worker.cli.doctor.orders.leftovers import describe_unlisted
from worker.cli.output.suggestions import run_command
from worker.runtime import installation
from worker.runtime.startup import raise_if_server_fails
from workflows.api.kinds import (
    CERTIFICATE,
    CONTROL_PLANE,
    KORC_GROUP,
    KORC_REGION,
    MARIADB,
    SECRET_STORE,
    Kind,
)
from workflows.declaration.kind import DeclaredKinds
from workflows.reconcile.naming import REFERENCE_LEASE, WATCHER_LEASE

AREA = "management"
_INSTALL_KORC = "install K-ORC with its CustomResourceDefinitions"
_UNUSED_NAME = "c5c3-orders-doctor"
"""A name that no object has, used to probe whether a kind is served."""


async def checks(
    cluster: Cluster, settings: CommandLineSettings, registry: DeclaredKinds, orders: Sequence[Order]
) -> list[Check]:
    namespace = settings.operator_namespace
    others = [
        kind
        for kind in (*registry.child_kinds, *registry.followed_kinds, MARIADB, CERTIFICATE, SECRET_STORE)
        if kind.group
    ]
    kinds = (*registry.definitions(), CONTROL_PLANE, *others)
    results = await asyncio.gather(
        catch_check_errors(AREA, check_crds(AREA, cluster, kinds, namespace, orders, settings=settings)),
        catch_check_errors(edited.AREA, edited.checks(cluster, registry, orders)),
        catch_check_errors(AREA, _check_watcher(cluster, namespace)),
        catch_check_errors(AREA, _check_cobaltcore(cluster, settings)),
    )
    return [check for checks in results for check in checks]


async def check_crds(
    area: str,
    cluster: Cluster,
    kinds: tuple[Kind, ...],
    namespace: str,
    orders: Sequence[Order] = (),
    *,
    settings: CommandLineSettings | None = None,
) -> list[Check]:
    """Checks that the cluster has the CRDs of these kinds, at the needed versions.

    A missing optional CRD is a failure only if one of the `orders` needs it. The results also include the warnings of
    `ready_orders` about catalog entries and connected users.

    settings  None for a target cluster
    """
    answers = await in_batches(_has_crd(cluster, kind, namespace) for kind in kinds)
    unserved = [kind for kind, answer in zip(kinds, answers, strict=True) if answer is False]
    outdated = await definitions.outdated_crd_warnings(cluster)
    remedies = {KORC_GROUP: _INSTALL_KORC}
    if outdated or any(kind.group == CONTROL_PLANE.group for kind in unserved):
        remedies[CONTROL_PLANE.group] = await _install_crds(cluster, settings, needs_planes=CONTROL_PLANE in unserved)
    checks = [
        fail(
            area,
            f"the CRD for {kind.kind} is missing or does not serve {kind.api_version}",
            remedies.get(kind.group, ""),
        )
        for kind in unserved
        if kind not in systems.OPTIONAL
    ]
    checks += [
        _report_unlisted(area, kind, answer)
        for kind, answer in zip(kinds, answers, strict=True)
        if isinstance(answer, ClusterError)
    ]
    if hidden := [kind.plural for kind, answer in zip(kinds, answers, strict=True) if answer is None]:
        checks.append(warn(area, f"you are not allowed to check the CRDs for {', '.join(hidden)}", AS_ADMINISTRATOR))
    count = f"{len(kinds) - len(unserved)} other" if unserved else len(kinds)
    checks = checks or [ok(area, f"all {count} CRDs are installed with the required API versions")]
    checks += [warn(area, text, f"{remedies[CONTROL_PLANE.group]}; then apply the orders again") for text in outdated]
    checks += systems.checks(unserved, await _allowed_orders(cluster, orders))
    checks += ready_orders.catalog_entries(orders, regions=KORC_REGION not in unserved)
    return checks + ready_orders.connected_users(orders)


def _report_unlisted(area: str, kind: Kind, error: ClusterError) -> Check:
    remedy = (
        "until this is fixed, the orders that need this kind are not reconciled. Check the operator that provides it,"
        f" and any conversion webhook: kubectl get crd {kind.plural}.{kind.group} -o jsonpath='{{.spec.conversion}}'"
    )
    return fail(area, describe_unlisted(kind, error), remedy)


async def _install_crds(cluster: Cluster, settings: CommandLineSettings | None, *, needs_planes: bool) -> str:
    """Returns the remedy for a CRD of ours that is missing or outdated."""
    if settings is None:
        return f"set crds.install=true in your values, and upgrade the chart target-cluster-access on {cluster.name}"
    values = "crds.install=true and planes.serve" if needs_planes else "crds.install=true"
    remedy = f"set {values} in your values, and upgrade the chart"
    without_helm = reinstall.advice(settings, await reinstall.bound_accounts(cluster), needs_planes=needs_planes)
    return f"{remedy}. {without_helm}" if without_helm else remedy


async def _allowed_orders(cluster: Cluster, orders: Sequence[Order]) -> list[Order]:
    if not orders:
        return []
    try:
        listed = await cluster.list(CONTROL_PLANE)
    except ClusterError:
        # Ignore the error, because the ControlPlane checks report it.
        return []
    planes, _ = parse_control_planes(listed["items"])
    return systems.allowed_orders(orders, planes)


async def _has_crd(cluster: Cluster, kind: Kind, namespace: str) -> bool | ClusterError | None:
    """Returns whether the cluster has the kind's CRD, or None if the user lacks the permission to find that out.

    If the API server works but fails to list this kind, returns that error.
    """
    try:
        try:
            await cluster.list(kind, namespace, name=_UNUSED_NAME, metadata_only=True)
        except ClusterError as error:
            if error.status != 403:
                raise
            # Fall back to `get`, because the operator's ServiceAccount has no `list` permission for some kinds.
            await cluster.get(kind, namespace, _UNUSED_NAME)
    except NotServed:
        return False
    except ClusterError as error:
        if error.status == 403:
            return None
        await raise_if_server_fails(cluster)
        return error
    return True


async def _check_watcher(cluster: Cluster, namespace: str) -> list[Check]:
    holder, renewed = await observe_lease_renewal(cluster, namespace, WATCHER_LEASE)
    lease = f"the Lease {namespace}/{WATCHER_LEASE}"
    if renewed:
        return [ok(AREA, f"the watcher {holder} is active and is renewing {lease}")]
    named = await installation.read(cluster, namespace)
    remedy = "start `c5c3-orders watcher`; a watcher with C5C3_LEADER_ELECTION=false holds no Lease"
    if named is None:
        remedy += f". If you have no external Temporal, start `{run_command()}`"
    elif named.is_run:
        remedy = f"start `{run_command()}` again, or check the logs of its pod"
    elif await own_temporal.needs_take_over(cluster, namespace, named):
        remedy = own_temporal.TAKE_OVER
    if not holder:
        return [fail(AREA, f"no watcher is active: {lease} has no holder", remedy)]
    return [fail(AREA, f"no watcher is active: {holder} holds {lease} but did not renew it during the check", remedy)]


async def _check_cobaltcore(cluster: Cluster, settings: CommandLineSettings) -> list[Check]:
    holder, renewed = await observe_lease_renewal(cluster, settings.reference_namespace, REFERENCE_LEASE)
    if not renewed:
        return [ok(AREA, "CobaltCore is not running")]
    lease = f"{settings.reference_namespace}/{REFERENCE_LEASE}"
    text = f"CobaltCore's operator {holder} is running and renewing the Lease {lease}"
    if settings.serve_beside_reference:
        rotations = "also reconciles" if settings.serve_credential_rotations else "does not reconcile"
        remedy = (
            f"make sure that CobaltCore reconciles only other kinds. c5c3-orders {rotations} CredentialRotations"
            " (controlled by C5C3_SERVE_CREDENTIAL_ROTATIONS)"
        )
        return [warn(AREA, f"{text}, which C5C3_SERVE_BESIDE_REFERENCE allows", remedy)]
    return [
        fail(
            AREA,
            text,
            "scale CobaltCore to zero, because the two operators would overwrite each other's status updates",
        )
    ]
