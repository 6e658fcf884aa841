"""Checks the permissions of the operator and of tenants."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product
from shlex import quote
from typing import Any

import yaml

from activities.api.kubernetes.kinds import (
    CLUSTER_SECRET_STORE,
    DATABASE,
    KORC_GROUP,
    SECRET_STORE,
    VAULT_DYNAMIC_SECRET,
    Kind,
)
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import ACCESS_REVIEW, Cluster, Object
from worker.cli import FILES
from worker.cli.cluster.clients import CommandLineSettings
from worker.cli.cluster.reads import in_batches
from worker.cli.doctor import installation
from worker.cli.doctor.check import Check, CheckState, fail, ok, skip, warn
from worker.cli.doctor.installation import ACCOUNT
from worker.cli.output.suggestions import kubectl

# -- the operator ------------------------------------------------------------------------------------------------------
# Checks each rule of deploy/rbac, the single list of the product's rights, against the API server.
#
# Under the product's own identity the check uses SelfSubjectAccessReview, which needs no right. Other users need the
# right to create SubjectAccessReviews, but not to impersonate the ServiceAccount.

AREA = "rights"
_SYSTEM = "c5c3-system"
"""Our own namespace, as the manifests have it."""
_OURS = "c5c3.io"
_KEYSTONE = "c5c3-operator-keystone"
"""The role of deploy/rbac/target.yaml that is needed beside a Keystone alone."""
_SUBJECT = Kind("authorization.k8s.io", "v1", "subjectaccessreviews", "SubjectAccessReview")


@dataclass(frozen=True)
class Permission:
    """One verb on one resource. `namespace` is empty for all."""

    group: str
    resource: str
    verb: str
    namespace: str = ""

    @property
    def is_for_eviction(self) -> bool:
        """True if everything else works without it."""
        return self.group == "apps" or self.resource.startswith("pods")

    @property
    def attributes(self) -> Object:
        resource, _, sub = self.resource.partition("/")
        return {
            "group": self.group,
            "resource": resource,
            "subresource": sub,
            "verb": self.verb,
            "namespace": self.namespace,
        }


def needed_on_management(namespace: str) -> list[Permission]:
    """Returns every right that deploy/rbac/management.yaml grants, for a product that is installed in `namespace`."""
    permissions = _permissions_in_roles(_load_manifest("management"))
    return list(
        dict.fromkeys(
            replace(permission, namespace=namespace) if permission.namespace == _SYSTEM else permission
            for permission in permissions
        )
    )


def needed_on_target(served_namespaces: Sequence[str | None], keystones: Sequence[str]) -> list[Permission]:
    """Returns the rights of deploy/rbac/target.yaml, in the namespaces that need them.

    served_namespaces  namespaces whose orders are served, None for all
    keystones          namespaces of the Keystones placed on the cluster
    """
    roles = list(_load_manifest("target"))
    for_orders = list(_permissions_in_roles(role for role in roles if role["metadata"]["name"] != _KEYSTONE))
    for_keystones = list(_permissions_in_roles(role for role in roles if role["metadata"]["name"] == _KEYSTONE))
    for_keystones += [permission for permission in for_orders if permission.resource == "databases"]
    needed = [
        replace(permission, namespace=namespace or "") for namespace in served_namespaces for permission in for_orders
    ]
    needed += [replace(permission, namespace=namespace) for namespace in keystones for permission in for_keystones]
    return list(dict.fromkeys(needed))


def _load_manifest(manifest: str) -> Iterator[Any]:
    text = (FILES / "deploy" / "rbac" / f"{manifest}.yaml").read_text()
    return (document for document in yaml.safe_load_all(text) if document)


def _permissions_in_roles(objects: Iterable[Any]) -> Iterator[Permission]:
    for role in objects:
        namespace = role["metadata"].get("namespace", "") if role["kind"] == "Role" else ""
        for rule in role.get("rules") or ():
            for group, resource, verb in product(rule["apiGroups"], rule["resources"], rule["verbs"]):
                yield Permission(group, resource, verb, namespace)


async def checks(cluster: Cluster, settings: CommandLineSettings, account: str, caller_name: str) -> list[Check]:
    """Checks that the product's ServiceAccount has its rights on the management cluster.

    account  the ServiceAccount's name. If it is empty, a caller that is a ServiceAccount of the product's namespace
             checks itself, and any other caller checks `ACCOUNT`
    """
    namespace = settings.operator_namespace
    prefix = f"system:serviceaccount:{namespace}:"
    if not account:
        account = caller_name.removeprefix(prefix) if caller_name.startswith(prefix) else ACCOUNT
    user = prefix + account
    groups = ["system:serviceaccounts", f"system:serviceaccounts:{namespace}", "system:authenticated"]
    subject = None if caller_name == user else {"user": user, "groups": groups}
    subject_name = f"ServiceAccount {namespace}/{account}"

    async def check(
        permissions: list[Permission], manifest: str, values: str, *, is_printed: bool = True
    ) -> list[Check]:
        found = await check_permissions(AREA, cluster, permissions, subject, subject_name, manifest, "")
        if all(each.state is not CheckState.FAIL for each in found):
            return found
        remedy = await _advice_to_restore(cluster, settings, account, manifest, values, is_printed=is_printed)
        return [fail(AREA, each.text, remedy) for each in found]

    results = await check(needed_on_management(namespace), "deploy/rbac/management.yaml", "rbac.create=true")
    if settings.serve_planes:
        # In planes.yaml, the rules for other API groups serve to create the secret store, so they are required only if
        # an OpenBao URL is configured.
        permissions = [
            permission
            for permission in _permissions_in_roles(_load_manifest("planes"))
            if settings.planes_openbao_url or permission.group == _OURS
        ]
        is_printed = not settings.planes_openbao_url
        results += await check(permissions, "deploy/rbac/planes.yaml", "planes.serve", is_printed=is_printed)
    return list(dict.fromkeys(results))


async def _advice_to_restore(
    cluster: Cluster, settings: CommandLineSettings, account: str, manifest: str, values: str, *, is_printed: bool
) -> str:
    """Returns the remedy for a missing permission of `manifest`.

    values      the chart's values that create its roles
    is_printed  `c5c3-orders install` prints all the roles that were checked
    """
    checked = (settings.operator_namespace, account)
    bound = await installation.bound_accounts(cluster)
    if bound and checked not in bound:
        namespace, name = bound[0]
        return (
            f"ClusterRoleBinding {installation.ROLE_BINDING} binds the ServiceAccount {namespace}/{name}. If the"
            " operator uses"
            f" that one, run again with `--operator-namespace {namespace} --service-account {name}`. Otherwise"
            f" bind the roles of {manifest} to {'/'.join(checked)}"
        )
    remedy = f"set {values} in your values, and upgrade the chart to restore the roles of {manifest}."
    without_helm = installation.advice(settings, bound or [checked], needs_planes=False)
    if not (without_helm and is_printed):
        without_helm = (
            f"Without Helm, apply a copy of {FILES / manifest} with its bindings changed to {'/'.join(checked)}"
        )
    return f"{remedy} {without_helm}"


async def on_target(
    area: str, cluster: Cluster, served_namespaces: Sequence[str | None], keystones: Sequence[str]
) -> list[Check]:
    """Checks the registration's rights in the namespaces that it serves."""
    manifest = "deploy/rbac/target.yaml"
    if None in served_namespaces:
        remedy = (
            f"list the managed namespaces in the `namespaces` key of Secret {cluster.name}. To grant access to all"
            " namespaces instead, set everyNamespace=true in your values, and upgrade the chart target-cluster-access"
            f" on {cluster.name}. Without Helm, bind the roles of {FILES / manifest} on that cluster"
        )
    else:
        remedy = (
            "add the namespace to assignedNamespaces in your values (for a Keystone, to keystoneNamespaces),"
            f" and upgrade the chart target-cluster-access on {cluster.name}. Without Helm, bind the roles of"
            f" {FILES / manifest} in that namespace. A recreated namespace also needs that upgrade. If the namespace"
            f" was deleted, remove it from the registration Secret {cluster.name} instead"
        )
    permissions = needed_on_target(served_namespaces, keystones)
    results = await check_permissions(
        area, cluster, permissions, None, f"the kubeconfig for {cluster.name}", manifest, remedy
    )
    if served_namespaces and served_namespaces[0] and all(result.state is not CheckState.FAIL for result in results):
        results += await _namespace_deletion(area, cluster, served_namespaces[0])
    return results


async def _namespace_deletion(area: str, cluster: Cluster, namespace: str) -> list[Check]:
    """Warns if the target cluster's chart is too old to keep the operator's RoleBinding in a terminating namespace.

    The operator cannot read admission policies, so this checks the cluster-wide permission that is installed with them.
    """
    if await cluster.may(resource="namespaces", verb="get", name=namespace):
        return []
    text = f"deleting a namespace on {cluster.name} removes the operator's access before its orders are torn down"
    remedy = f"upgrade the chart target-cluster-access on {cluster.name}. Until then, delete the orders first"
    return [warn(area, text, remedy)]


async def check_permissions(
    area: str,
    cluster: Cluster,
    permissions: list[Permission],
    subject: Object | None,
    subject_name: str,
    manifest: str,
    remedy: str,
) -> list[Check]:
    """Reports the rights that `subject` lacks, or that the caller lacks if `subject` is None.

    subject_name  the subject's name in the report
    manifest      the file that grants the rights
    """

    async def may(permission: Permission) -> bool:
        spec = {**(subject or {}), "resourceAttributes": permission.attributes}
        answer = await cluster.create(_SUBJECT if subject else ACCESS_REVIEW, {"metadata": {}, "spec": spec})
        return bool(answer["status"].get("allowed"))

    try:
        answers = await in_batches(map(may, permissions))
    except ClusterError as error:
        if error.status != 403:
            raise
        ask = "run `c5c3-orders doctor` with permission to create subjectaccessreviews, or in a worker pod"
        return [warn(area, f"you are not allowed to check the permissions of {subject_name}", ask)]
    denied = [permission for permission, allowed in zip(permissions, answers, strict=True) if not allowed]
    if not denied:
        return [ok(area, f"{subject_name} has all {len(permissions)} permissions in {manifest}")]
    required = _describe_permissions([permission for permission in denied if not permission.is_for_eviction])
    results = [fail(area, f"{subject_name} is not allowed to {phrase}", remedy) for phrase in required]
    if not results:
        text = (
            f"{subject_name} cannot evict pods that use a replaced credential, because it is not allowed to"
            f" {'; '.join(_describe_permissions(denied))}"
        )
        advice = f"upgrade that cluster's chart with evictPods=true, or apply {manifest}. Otherwise, use Reloader"
        results.append(warn(area, text, advice))
    return results


def _describe_permissions(permissions: Sequence[Permission]) -> list[str]:
    """Returns texts such as `get, list secrets in namespace a, b`, one for each resource and set of verbs."""
    verbs_by_place: dict[tuple[str, str], list[str]] = {}
    for permission in permissions:
        resource = f"{permission.resource}.{permission.group}" if permission.group else permission.resource
        verbs_by_place.setdefault((resource, permission.namespace), []).append(permission.verb)
    namespaces_by_action: dict[str, list[str]] = {}
    for (resource, namespace), verbs in verbs_by_place.items():
        namespaces_by_action.setdefault(f"{', '.join(verbs)} {resource}", []).append(namespace)
    return [action + _namespace_suffix(namespaces) for action, namespaces in namespaces_by_action.items()]


def _namespace_suffix(namespaces: Iterable[str]) -> str:
    named = ", ".join(namespace for namespace in namespaces if namespace)
    return f" in namespace {named}" if named else ""


# -- tenants -----------------------------------------------------------------------------------------------------------
# Warns about ClusterRoles that let tenants write objects through which they can harm other tenants.
#
# K-ORC, External Secrets and mariadb-operator act on any object of their kinds with their own permissions, and by
# default their charts add those kinds to `edit` and `admin`. Only the management cluster is checked, because the
# operator's credential for a target cluster may not list ClusterRoles.

CLUSTER_ROLE = Kind("rbac.authorization.k8s.io", "v1", "clusterroles", "ClusterRole")
_LABELS = {
    "rbac.authorization.k8s.io/aggregate-to-view": "view, edit or admin",
    "rbac.authorization.k8s.io/aggregate-to-edit": "edit or admin",
    "rbac.authorization.k8s.io/aggregate-to-admin": "admin",
}
"""The built-in roles that each label reaches, widest first. `edit` includes `view`, and `admin` includes `edit`."""
_BUILT_IN = ("view", "edit")
"""These have the labels too, but only repeat the rules of other ClusterRoles."""
_ALL = "*"
_WRITES = ("create", "update", "patch")
_OPERATORS = "K-ORC, External Secrets or mariadb-operator"


@dataclass(frozen=True)
class _Restricted:
    """The objects of one operator that tenants must not write.

    resources  the resources of each API group
    lasting    how to keep an upgrade of that operator from restoring the labels
    """

    objects: str
    resources: Mapping[str, Sequence[str]]
    risk: str
    lasting: str


_RESTRICTED = (
    _Restricted(
        objects="K-ORC objects",
        resources={KORC_GROUP: [_ALL]},
        # K-ORC reconciles one object of a kind at a time, and its authentication requests have no timeout.
        risk="A single object with an unresponsive Keystone URL blocks new orders, rotations and revocations for all"
        " tenants",
        lasting="set rbac.aggregate.enabled=false in the values of the chart orc-crds. Without that chart, repeat the"
        " following command after each upgrade of K-ORC",
    ),
    _Restricted(
        objects="secret stores or generators of External Secrets",
        resources={
            SECRET_STORE.group: [SECRET_STORE.plural, CLUSTER_SECRET_STORE.plural],
            VAULT_DYNAMIC_SECRET.group: [_ALL],
        },
        risk="Such an object can obtain the token of External Secrets, which can read every Secret in the cluster",
        lasting="set rbac.aggregateToEdit=false and rbac.aggregateToAdmin=false in the values of the External Secrets"
        " chart. Charts before 2.8 ignore the second value, so repeat the following command after each upgrade to one"
        " of those",
    ),
    _Restricted(
        objects="mariadb-operator objects",
        resources={DATABASE.group: [_ALL]},
        risk="A User and a Grant can refer to a MariaDB in any namespace, and so give access to all of its schemas",
        lasting="set rbac.aggregation.enabled=false in the values of the mariadb-operator chart",
    ),
)


async def check_aggregation(cluster: Cluster) -> list[Check]:
    try:
        roles = (await cluster.list(CLUSTER_ROLE))["items"]
    except ClusterError as error:
        if error.status != 403:
            raise
        return [skip(AREA, f"tenant access to {_OPERATORS} was not checked: you are not allowed to list ClusterRoles")]

    warnings = [warning for role in roles if (warning := _check_role(role))]
    return warnings or [ok(AREA, f"no aggregated ClusterRole gives tenants unsafe access to {_OPERATORS}")]


def _check_role(role: Object) -> Check | None:
    name = role["metadata"]["name"]
    all_labels = role["metadata"].get("labels") or {}
    labels = [label for label in _LABELS if all_labels.get(label) == "true"]
    if name in _BUILT_IN or not labels:
        return None
    rules = role.get("rules") or ()
    writable = [restricted for restricted in _RESTRICTED if any(_allows_writing(rule, restricted) for rule in rules)]
    if not writable:
        return None

    objects = ", and ".join(restricted.objects for restricted in writable)
    risks = ". ".join(restricted.risk for restricted in writable)
    text = f"ClusterRole {name} lets anyone with the role {_LABELS[labels[0]]} write {objects}. {risks}"
    command = f"{kubectl()} label clusterrole {quote(name)} " + " ".join(f"{label}-" for label in labels)
    advice = f'{_lasting_fix(rules, writable[0])}. See "Restrict access to other operators" in docs/security.md'
    return warn(AREA, text, f"{advice}. To take all permissions of this role from tenants now, run: {command}")


def _lasting_fix(rules: Sequence[Object], restricted: _Restricted) -> str:
    groups = {group for rule in rules for group in rule.get("apiGroups") or ()}
    if groups <= restricted.resources.keys():
        return restricted.lasting
    # An operator's chart lists only its own API groups, so someone else wrote this role.
    return "remove these permissions from the manifest or chart that defines the role, and keep its other rules"


def _allows_writing(rule: Object, restricted: _Restricted) -> bool:
    if not _overlap(rule["verbs"], _WRITES):
        return False
    return any(
        _overlap(rule.get("apiGroups") or (), [group]) and _overlap(rule.get("resources") or (), resources)
        for group, resources in restricted.resources.items()
    )


def _overlap(granted: Sequence[str], wanted: Sequence[str]) -> bool:
    """True if the lists have a name in common. A wildcard in either of them matches every name."""
    return _ALL in granted or _ALL in wanted or not set(granted).isdisjoint(wanted)
