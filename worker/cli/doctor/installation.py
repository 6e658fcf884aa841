"""Checks the installation on the management cluster."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta

from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest
from temporalio.client import Client
from temporalio.service import RPCError

from activities.api.children.naming import REFERENCE_LEASE, WATCHER_LEASE
from activities.api.kubernetes.kinds import (
    CERTIFICATE,
    CONTROL_PLANE,
    KEYSTONE_APPLICATION_CREDENTIAL,
    KEYSTONE_PROJECT,
    KORC_GROUP,
    KORC_REGION,
    MARIADB,
    SECRET_STORE,
    Kind,
)
from activities.api.orders.declaration import DeclaredKinds
from activities.api.orders.gates import install_command
from activities.api.orders.requests import DELETION_PROTECTION, is_protected
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster
from worker.checks import observe_lease_renewal
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster import reads
from worker.cli.cluster.clients import CliClients, CommandLineSettings
from worker.cli.cluster.orders import Order
from worker.cli.cluster.reads import in_batches, parse_control_planes
from worker.cli.doctor import orders as doctor_orders
from worker.cli.doctor import systems
from worker.cli.doctor.check import Check, as_administrator, catch_check_errors, fail, ok, skip, warn
from worker.cli.doctor.leftovers import describe_unlisted
from worker.cli.output.suggestions import cli, cluster_options, kubectl
from worker.runtime import installation
from worker.runtime.installation import Installation
from worker.runtime.startup import raise_if_server_fails
from worker.runtime.temporal import TemporalUnusable
from worker.settings import TEMPORAL_LOGIN

# -- reinstall ---------------------------------------------------------------------------------------------------------
# Builds the command that restores the CRDs and roles of an installation without Helm.
#
# Applying the output of `install` replaces the subjects of the ClusterRoleBindings. With the wrong ServiceAccount, the
# operator would lose all its permissions, so the command takes the namespace from the live binding.

ACCOUNT = "c5c3-operator"
"""The default ServiceAccount of worker and watcher. OpenBao binds its role to this name."""
ROLE_BINDING = "c5c3-orders"
_CLUSTER_ROLE_BINDING = Kind("rbac.authorization.k8s.io", "v1", "clusterrolebindings", "ClusterRoleBinding")


async def bound_accounts(cluster: Cluster) -> list[tuple[str, str]]:
    """Returns namespace and name of each ServiceAccount in the operator's binding. Empty if it cannot be read."""
    binding = None
    with suppress(ClusterError):
        binding = await cluster.get(_CLUSTER_ROLE_BINDING, None, ROLE_BINDING)
    subjects = (binding or {}).get("subjects") or ()
    return [(each["namespace"], each["name"]) for each in subjects if each["kind"] == "ServiceAccount"]


def advice(settings: CommandLineSettings, accounts: list[tuple[str, str]], *, needs_planes: bool) -> str:
    """Returns a sentence with the command, or an empty string if the command would unbind one of `accounts`.

    needs_planes  the missing object is printed only with --serve
    """
    namespace = accounts[0][0] if accounts else settings.operator_namespace
    if any(account != (namespace, ACCOUNT) for account in accounts):
        return ""
    serve = settings.serve_planes or ("NAMESPACE" if needs_planes else "")
    command = install_command(serve, namespace, cluster_options(), force=True)
    return (
        f"Without Helm, run `{command}` with a CLI of the same version as the operator."
        " This overwrites manual changes to CRDs and roles"
    )


# -- CRDs --------------------------------------------------------------------------------------------------------------
# Finds the CRDs that are older than the programs.
#
# An API server drops the fields that a CRD lacks, and a GitOps tool does not notice. Without some fields an order does
# more than was ordered: it deletes its project, or its credential has all of the user's rights.

_PROTECTING = (
    (
        KEYSTONE_PROJECT,
        ("deletionPolicy", "existing"),
        "deletionPolicy: Retain is dropped from new orders, and deleting such an order deletes its project",
    ),
    (
        KEYSTONE_APPLICATION_CREDENTIAL,
        ("roles", "accessRules"),
        "an order's restrictions are dropped, and its credential gets all of its user's permissions",
    ),
)
"""Each kind with the fields that protect something, and the consequence of their loss."""


async def outdated_crd_warnings(cluster: Cluster) -> list[str]:
    """Returns a warning for each CRD that lacks such a field. Another check reports a CRD that is missing."""
    warnings = []
    with suppress(ClusterError):
        # This request returns the schemas of all kinds in the API group, not only that of KeystoneProject.
        schemas = await cluster.schemas(KEYSTONE_PROJECT)
        for kind, fields, consequence in _PROTECTING:
            with suppress(KeyError):
                known = schemas[f"io.c5c3.{kind.version}.{kind.kind}"]["properties"]["spec"]["properties"]
                if missing := [f"spec.{field}" for field in fields if field not in known]:
                    text = (
                        f"the CRD of {kind.kind} on cluster {cluster.name or 'management'} lacks"
                        f" {' and '.join(missing)}, so {consequence}"
                    )
                    warnings.append(text)
    return warnings


# -- built-in Temporal -------------------------------------------------------------------------------------------------
# Finds the Temporal of `c5c3-orders run`. It listens on loopback, so the doctor often cannot reach it.

_WITHOUT_LOGIN = dict.fromkeys(TEMPORAL_LOGIN) | {"temporal_tls": False}

TAKE_OVER = (
    "the Deployment c5c3-orders does not start, because the Lease belongs to an installation with an external Temporal."
    " Stop any remaining workers of that installation, run `helm upgrade` with `--set standalone.takeOver=true --wait`,"
    " and then again without it"
)


async def find(clients: CliClients, installation: Installation) -> tuple[Client, CommandLineSettings] | None:
    """Returns a client and the settings for the Temporal of `c5c3-orders run`, or None if it cannot be reached.

    It tries the address in the watcher's Lease, and then the user's address, which may be a forwarded port.

    Another Temporal may answer at either, so the id of the namespace is compared.
    """
    # Use the Lease's address only if it is loopback, because the Temporal of `c5c3-orders run` listens nowhere else.
    named = [installation.temporal_address] if installation.temporal_address.startswith("127.0.0.1:") else []
    for address in dict.fromkeys([*named, clients.settings.temporal_address]):
        place = {"temporal_address": address, "temporal_namespace": installation.temporal_namespace}
        settings = clients.settings.model_copy(update=_WITHOUT_LOGIN | place)
        with suppress(TemporalUnusable, RPCError):
            client = await CliClients(clients.registry, settings, None, None).temporal()
            request = DescribeNamespaceRequest(namespace=client.namespace)
            described = await client.workflow_service.describe_namespace(request, timeout=timedelta(seconds=10))
            if described.namespace_info.id == installation.temporal_namespace_id:
                return client, settings
    return None


async def needs_take_over(cluster: Cluster, namespace: str, installation: Installation | None) -> bool:
    """True if the chart's single pod has replaced an installation with an external Temporal, and may not take over.

    A failed `helm upgrade --atomic` leaves this state, if its watcher has taken the Lease before the rollback.
    """
    if installation is None or installation.is_run:
        return False
    commands = {workload.title: workload.command_line.split() for workload in await reads.read(cluster)}
    command = commands.get(f"Deployment {namespace}/c5c3-orders", [])
    return "run" in command and "--take-over" not in command


def report_unreachable(installation: Installation, namespace: str) -> Check:
    """Returns the result "skipped" for a Temporal of `c5c3-orders run` that the doctor cannot reach.

    That is no failure, because the watcher's Lease shows whether `installation` is working.
    """
    command = "run `c5c3-orders doctor` on the same machine"
    if not installation.login:
        command = f"{kubectl()} -n {namespace} exec deployment/c5c3-orders -- c5c3-orders doctor"
    text = "the built-in Temporal server of `c5c3-orders run` is not reachable from here"
    return skip("temporal", f"{text}. To check it while it is running: {command}")


# -- management cluster ------------------------------------------------------------------------------------------------
# Checks that the management cluster has the CRDs and an active watcher, and that CobaltCore does not run.
#
# A Lease counts as live if it is renewed during the check, because clocks differ between machines.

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
        catch_check_errors(doctor_orders.AREA, doctor_orders.check_edits(cluster, registry, orders)),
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

    A missing optional CRD is a failure only if one of the `orders` needs it. The results also include the warnings
    about catalog entries and connected users.

    settings  None for a target cluster
    """
    answers = await in_batches(_has_crd(cluster, kind, namespace) for kind in kinds)
    unserved = [kind for kind, answer in zip(kinds, answers, strict=True) if answer is False]
    outdated = await outdated_crd_warnings(cluster)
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
        checks.append(warn(area, f"you are not allowed to check the CRDs for {', '.join(hidden)}", as_administrator()))
    count = f"{len(kinds) - len(unserved)} other" if unserved else len(kinds)
    checks = checks or [ok(area, f"all {count} CRDs are installed with the required API versions")]
    checks += [warn(area, text, f"{remedies[CONTROL_PLANE.group]}; then apply the orders again") for text in outdated]
    checks += systems.checks(unserved, await _allowed_orders(cluster, orders))
    checks += doctor_orders.catalog_entries(orders, regions=KORC_REGION not in unserved)
    return checks + doctor_orders.connected_users(orders)


def _report_unlisted(area: str, kind: Kind, error: ClusterError) -> Check:
    remedy = (
        "until this is fixed, the orders that need this kind are not reconciled. Check the operator that provides it,"
        f" and any conversion webhook: {kubectl()} get crd {kind.plural}.{kind.group}"
        f" -o jsonpath='{{.spec.conversion}}'"
    )
    return fail(area, describe_unlisted(kind, error), remedy)


async def _install_crds(cluster: Cluster, settings: CommandLineSettings | None, *, needs_planes: bool) -> str:
    """Returns the remedy for a CRD of ours that is missing or outdated."""
    if settings is None:
        return f"set crds.install=true in your values, and upgrade the chart target-cluster-access on {cluster.name}"
    values = "crds.install=true and planes.serve" if needs_planes else "crds.install=true"
    remedy = f"set {values} in your values, and upgrade the chart"
    without_helm = advice(settings, await bound_accounts(cluster), needs_planes=needs_planes)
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
        remedy += f". If you have no external Temporal, start `{cli()} run`"
    elif named.is_run:
        remedy = f"start `{cli()} run` again, or check the logs of its pod"
    elif await needs_take_over(cluster, namespace, named):
        remedy = TAKE_OVER
    if not holder:
        return [fail(AREA, f"no watcher is active: {lease} has no holder", remedy)]
    return [fail(AREA, f"no watcher is active: {holder} holds {lease} but did not renew it during the check", remedy)]


async def _check_cobaltcore(cluster: Cluster, settings: CommandLineSettings) -> list[Check]:
    holder, renewed = await observe_lease_renewal(cluster, settings.reference_namespace, REFERENCE_LEASE)
    if not renewed:
        return [ok(AREA, "no conflicting operator is running")]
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


# -- deletion protection -----------------------------------------------------------------------------------------------
# Checks that the admission policy for deletion protection is installed where orders rely on it.
#
# Without the policy, the API server accepts the annotation and ignores it. The kubeconfig of a target cluster cannot
# read admission policies, so only the management cluster is checked.

NAME = "deletion-protection.c5c3.io"
_GROUP = "admissionregistration.k8s.io"
POLICY = Kind(_GROUP, "v1", "validatingadmissionpolicies", "ValidatingAdmissionPolicy")
BINDING = Kind(_GROUP, "v1", "validatingadmissionpolicybindings", "ValidatingAdmissionPolicyBinding")


async def check_deletion_protection(management: Cluster, orders: Sequence[Order]) -> list[Check]:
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
        f" {kubectl()} apply --server-side -f deploy/crds/deletion-protection-policy.yaml"
    )
    return warn(AREA, text, remedy)
