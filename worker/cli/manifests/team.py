"""`new team`: prints the orders that a team needs for its first login."""

import re
from collections.abc import Sequence
from pathlib import Path

from activities.api.children.naming import LABEL_LIMIT
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.clients.kube.cluster import Object
from worker.cli.arguments import GroupName
from worker.cli.manifests import printing
from worker.cli.output.errors import CommandError

_PRUNE_LAST = {"argocd.argoproj.io/sync-options": "PruneLast=true"}
"""Makes Argo CD apply a commit before it prunes this order, so that a rename fails before it deletes anything."""


def manifests(
    *,
    name: str,
    namespace: str,
    plane: tuple[str, str],
    project: Object,
    roles: Sequence[str],
    groups: Sequence[GroupName],
    people: Sequence[GroupName],
    with_namespace: bool,
    protect: bool,
    kubeconfig: Path | None,
    context: str | None,
) -> str:
    """Returns the YAML. Raises CommandError."""
    orders = orders_of(name, namespace, plane, project, roles, groups, people)
    return printing.orders_yaml(orders, kubeconfig, context, with_namespace=with_namespace, protect=protect)


def orders_of(
    name: str,
    namespace: str,
    plane: tuple[str, str],
    project: Object,
    roles: Sequence[str],
    groups: Sequence[GroupName] = (),
    people: Sequence[GroupName] = (),
) -> list[Object]:
    """Returns the team's orders, each after those that it needs. Raises CommandError.

    plane    its namespace and name
    project  the KeystoneProject's spec, without the plane
    """

    def order(kind: Kind, order_name: str, spec: Object) -> Object:
        return printing.order(kind, namespace, order_name, plane, spec)

    # The user and the application credential need different names, because each delivers a Secret named after itself.
    user = f"{name}-owner"
    as_user = {"userRef": {"name": user}, "projectRef": {"name": name}}
    orders = [order(kinds.KEYSTONE_PROJECT, name, project), order(kinds.KEYSTONE_USER, user, {})]
    # Make Argo CD prune the project and user last, but not the role assignments: a renamed assignment counts as a
    # duplicate until the old one is deleted.
    for referenced in orders:
        referenced["metadata"]["annotations"] = dict(_PRUNE_LAST)
    for role in roles:
        orders.append(
            order(kinds.KEYSTONE_ROLE_ASSIGNMENT, _join_as_object_name(user, role), {**as_user, "role": role})
        )
    orders.append(order(kinds.KEYSTONE_APPLICATION_CREDENTIAL, name, {**as_user, "secret": {"cloudName": name}}))
    for field, subject in (*(("group", group) for group in groups), *(("user", person) for person in people)):
        named = {"name": subject.name, "domainName": subject.domain} if subject.domain else {"name": subject.name}
        for role in roles:
            spec = {field: named, "projectRef": {"name": name}, "role": role}
            orders.append(order(kinds.KEYSTONE_ROLE_ASSIGNMENT, _join_as_object_name(name, *subject, role), spec))
    _check_names(orders)
    return orders


def _join_as_object_name(*parts: str) -> str:
    """Returns an object's name from Keystone's names, which may have any character."""
    return re.sub("[^a-z0-9]+", "-", " ".join(parts).lower()).strip("-")


def _check_names(orders: Sequence[Object]) -> None:
    seen = set()
    for order in orders:
        kind = order["kind"]
        name = order["metadata"]["name"]
        if len(name) > LABEL_LIMIT:
            raise CommandError(
                f"the {kind} name {name} would have more than {LABEL_LIMIT} characters. Use a shorter NAME", 2
            )
        if (kind, name) in seen:
            raise CommandError(
                f"two {kind}s would be called {name}. Omit one --role, --group or --user, and add that order manually",
                2,
            )
        seen.add((kind, name))
