"""Every part of a composite key or a consent counts. In each case, two inputs differ in only one part.

The tables have a function for each key and each matcher, whose parameters are the parts. So a new parameter is a new
case. `test_naming.py` checks the exact values of stored names.
"""

import inspect
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from activities.api.children.manifests import ChildManifests
from activities.api.children.naming import fairness_key
from activities.api.kubernetes.meta import Meta
from activities.api.orders import gates
from activities.api.orders.declaration import own_claim
from activities.api.orders.identity import OrderRef
from activities.api.orders.inherited import InheritedMetadata
from activities.api.planes.controlplane import ControlPlane, parse_plane_for_namespace
from activities.api.planes.plane_spec import AllowedProject
from activities.api.revoke.request import RevokeRequest
from activities.api.specs.keystoneapplicationcredential import AccessRule
from activities.api.specs.mariadbdatabase import MariaDBDatabaseSpec
from activities.api.steps.decision import Observed
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.delivery.backup import Delivery
from activities.keystone import projects
from activities.keystone.logins.generations import CredentialTerms
from activities.keystone.logins.login import Login
from activities.keystone.logins.restriction import Restriction
from activities.kinds.keystonecatalogentry import decide as catalog_entries
from activities.kinds.keystoneproject import decide
from activities.kinds.keystoneproject import manifests as project_manifests
from activities.kinds.keystoneproject import reasons as project_reasons
from activities.kinds.keystoneroleassignment import checks
from activities.kinds.keystoneroleassignment import claim as grants
from activities.kinds.keystoneservice import manifests as services
from activities.kinds.keystoneservice.delivery import remote_key
from activities.kinds.keystoneuser import manifests as users
from activities.kinds.mariadbdatabase import manifests as databases
from activities.kinds.rabbitmqvhost.delivery import LAYOUT
from activities.kinds.rabbitmqvhost.topology import Topology
from tests.support.registration import account, catalog, registration
from tests.support.registry import REGISTRY
from tests.support.tenants import PROJECT, ROLE, SERVICE
from tests.support.things import NOW
from worker.cli.arguments import Assignment
from worker.cli.plane.assignment_editor import AssignmentEditor

SAME, OTHER = "one", "two"
VHOST = "RabbitMQVhost"
Table = dict[str, Callable[..., object]]


def parts_of(table: Table) -> list[tuple[str, str]]:
    return [(name, part) for name, function in table.items() for part in inspect.signature(function).parameters]


def call(function: Callable[..., object], differing: str = "") -> object:
    return function(*(OTHER if part == differing else SAME for part in inspect.signature(function).parameters))


def ref(cluster: str = SAME, namespace: str = SAME, name: str = SAME, kind: str = PROJECT) -> OrderRef:
    return OrderRef(kind=kind, cluster=cluster, namespace=namespace, name=name)


def plane(name: str = "cp", namespace: str = "openstack", domain: str = "", **spec: Any) -> ControlPlane:
    spec["korc"] = {"adminCredential": {"domainName": domain}}
    return ControlPlane.model_validate({"metadata": {"name": name, "namespace": namespace}, "spec": spec})


def children(order: OrderRef, over: ControlPlane | None = None) -> ChildManifests:
    return ChildManifests(REGISTRY[order.kind].marks(order, "uid"), over or plane())


# -- keys -------------------------------------------------------------------------------------------------------------


def schema_claim(plane_name: str, cluster: str, namespace: str, mariadb: str, schema: str) -> str:
    keystone = {"namespace": {"name": namespace}, "targetClusterRef": {"name": cluster}}
    database = {"clusterRef": {"name": mariadb}}
    over = plane(plane_name, services={"keystone": keystone}, infrastructure={"database": database})
    spec = MariaDBDatabaseSpec.model_validate({"controlPlaneRef": {"name": "cp"}})
    return databases.claim(databases.DatabaseOrder(ref=ref(name=schema), uid="uid", spec=spec, plane=over))


def database_role(naming: Callable[[OrderRef, str], str]) -> Callable[..., str]:
    return lambda plane_namespace, cluster, namespace, name: naming(ref(cluster, namespace, name), plane_namespace)


def backup_path(plane_namespace: str, cluster: str, namespace: str, name: str) -> object:
    order, over = ref(cluster, namespace, name, VHOST), plane(namespace=plane_namespace)
    inputs = StepInput(ref=order, order=ObservedOrder(uid="uid"), plane=over)
    return Delivery(LAYOUT, inputs, children(order, over), {}).push_secret()["spec"]["data"]


def broker_user(cluster: str, namespace: str, name: str, generation: str) -> str:
    order = ref(cluster, namespace, name, VHOST)
    return Topology(children(order), "bus", order).user_name(1 if generation == SAME else 2)


def revoke_lease(plane_namespace: str, namespace: str, cluster: str) -> str:
    return RevokeRequest(
        plane_namespace=plane_namespace, namespace=namespace, cluster=cluster, since=NOW, requested=NOW
    ).name


def restriction(role: str, service: str, method: str, path: str) -> str:
    unchanged = AccessRule(service="compute", method="GET", path="/")
    return Restriction(["member", role], [unchanged, AccessRule(service=service, method=method, path=path)], 1).text


def import_of_allowed_role(role: str, generation: str) -> str:
    imports = Restriction([role], [], 1).imports(
        children(ref()), 1 if generation == SAME else 2, None, Observed(now=NOW)
    )
    return imports.roles[role]["metadata"]["name"]


KEYS: Table = {
    "plane": lambda namespace, name: plane(name, namespace).key,
    "workflow id": lambda kind, cluster, namespace, name: ref(cluster, namespace, name, kind).workflow_id,
    "fairness": lambda cluster, namespace: fairness_key(ref(cluster, namespace), is_assigned=True),
    "hashed fairness": lambda cluster, namespace: fairness_key(ref(cluster, "n" * 64 + namespace), is_assigned=True),
    "claim of an order": lambda plane_key, uid: own_claim(ref(), ObservedOrder(uid=uid, plane_key=plane_key)),
    "claim of a grant": lambda role, actor, project: grants.lease(children(ref()), grants.Grant(role, actor, project)),
    "claim of a user": lambda plane_name, domain, name: users.claim(plane(plane_name, domain=domain), name),
    "claim of a project": lambda plane_name, domain, name: project_manifests.claim(
        plane(plane_name, domain=domain), name
    ),
    "claim of a service's user": lambda plane_name, domain, name: services.user_claim(
        registration(over=plane(plane_name)), account(domainName=domain, userName=name)
    ),
    "claim of a service's project": lambda plane_name, domain, name: services.project_claim(
        registration(over=plane(plane_name)), account(domainName=domain, project=name)
    ),
    "claim of a service": lambda plane_name, type_, name: (
        services.catalog_manifests(
            registration(over=plane(plane_name)), catalog(serviceType=type_, serviceName=name)
        ).claim
    ),
    "claim of a schema": schema_claim,
    "lockout": revoke_lease,
    "child": lambda cluster, namespace, name, suffix: children(ref(cluster, namespace, name)).name(suffix),
    "child of a service": lambda namespace, name: services.prefix(ref("", namespace, name)),
    "child for a long role": lambda ending: services.role_slug("r" * 20 + ending),
    "import of an allowed role": import_of_allowed_role,
    "broker user": broker_user,
    "database role": database_role(databases.role_name),
    "claiming database role": database_role(databases.claiming_role_name),
    "checking database role": database_role(databases.checking_role_name),
    "backup path": backup_path,
    "backup path of a service": lambda namespace, name: remote_key(ref("", namespace, name)),
    "restriction": restriction,
    "restriction to roles": lambda role: Restriction([role], [], 1).text,
    "restriction to rules": lambda path: Restriction([], [AccessRule(service="dns", method="GET", path=path)], 1).text,
    "credential scope": lambda user, project, role: CredentialTerms.scope_digest.fget(
        SimpleNamespace(scope=(user, project, role))
    ),
    "refused login": lambda document, roles: Login.digest(SimpleNamespace(grants_version=roles), document),
    "inherited": lambda label, annotation: InheritedMetadata(labels={"a": label}, annotations={"a": annotation}).digest,
}


@pytest.mark.parametrize(("key", "part"), parts_of(KEYS))
def test_key_changes_if_only_one_of_its_parts_does(key: str, part: str) -> None:
    assert call(KEYS[key]) == call(KEYS[key])
    assert call(KEYS[key], part) != call(KEYS[key])


def test_claims_of_one_name_compete_only_for_the_same_kind_of_resource() -> None:
    user, project, service = (call(KEYS[f"claim of a {kind}"]) for kind in ("user", "project", "service"))
    assert len({user, project, service}) == 3
    assert (call(KEYS["claim of a service's user"]), call(KEYS["claim of a service's project"])) == (user, project)


def test_three_database_roles_of_one_order_have_different_names() -> None:
    assert len({call(KEYS[f"{purpose}database role"]) for purpose in ("", "claiming ", "checking ")}) == 3


# -- matchers ---------------------------------------------------------------------------------------------------------


def consenting() -> ControlPlane:
    """Returns a plane that allows everything for one place. Its neighbours are assigned, without any rights."""
    rights = {
        "allowedRoles": [SAME],
        "allowedGroups": [{"name": SAME, "domainName": SAME}],
        "allowedProjects": [{"name": SAME, "domainName": SAME, "id": SAME}],
        "allowCatalogEntries": True,
    }
    return plane(namespaceAssignments=[entry("", SAME), entry(OTHER, SAME), entry(SAME, OTHER), entry() | rights])


def entry(cluster: str = SAME, namespace: str = SAME) -> dict[str, Any]:
    return {"namespace": namespace, "targetClusterRef": {"name": cluster}}


def is_assigned(cluster: str, namespace: str) -> bool:
    return (
        gates.check_namespace_assigned(ref(cluster, namespace), "openstack/cp", plane(namespaceAssignments=[entry()]))
        is None
    )


def keeps_entry(cluster: str, namespace: str) -> bool:
    raw = {"metadata": {"name": "cp"}, "spec": {"namespaceAssignments": [entry()]}}
    return bool(parse_plane_for_namespace(raw, namespace, cluster).spec.namespace_assignments)


def unassigns(cluster: str, namespace: str) -> bool:
    consents = AssignmentEditor([entry()], [])
    consents.unassign([Assignment(namespace, cluster, ())])
    return not consents.entries


def assignment_input(order: OrderRef, role: str, group: str, domain: str) -> StepInput:
    spec = {"controlPlaneRef": {"name": "cp"}, "projectRef": {"name": "shop"}, "role": role}
    spec["group"] = {"name": group, "domainName": domain}
    return StepInput(ref=order, order=ObservedOrder(uid="uid", spec=spec), plane=consenting())


def may_grant(cluster: str, namespace: str, role: str, group: str, domain: str) -> bool:
    return (
        checks.check_role_and_subject_allowed(assignment_input(ref(cluster, namespace, kind=ROLE), role, group, domain))
        is None
    )


def is_duplicate(role: str, group: str, domain: str) -> bool:
    order = ref(kind=ROLE)
    spec = assignment_input(order, SAME, SAME, SAME).order.spec
    older = {"metadata": {"name": "older", "creationTimestamp": NOW.isoformat()}, "spec": spec}
    return checks.check_duplicate(assignment_input(order, role, group, domain), [older]) is not None


def may_import(cluster: str, namespace: str, name: str, domain: str) -> bool:
    order, named = ref(cluster, namespace), AllowedProject(name=name, domain_name=domain)
    decision = decide.decide_existing(order, named, children(order, consenting()), Observed(now=NOW))
    return decision.verdict.reason != project_reasons.NOT_ALLOWED


def owns(owner: OrderRef, other: OrderRef) -> bool:
    return children(owner).marks.owns(Meta(name="child", labels=children(other).marks.labels))


MATCHERS: Table = {
    "assigned namespace": is_assigned,
    "narrowed plane": keeps_entry,
    "unassign": unassigns,
    "allowed role and group": may_grant,
    "allowed project by name": may_import,
    "allowed project by id": lambda cluster, namespace, id_: projects.is_project_allowed(
        consenting(), ref(cluster, namespace), id_
    ),
    "allowed catalog entry": lambda cluster, namespace: (
        catalog_entries.check_catalog_allowed(ref(cluster, namespace), "openstack/cp", consenting()) is None
    ),
    "duplicate assignment": is_duplicate,
    "own child": lambda cluster, namespace, name: owns(ref(), ref(cluster, namespace, name)),
    "own child of a service": lambda namespace, name: owns(ref("", kind=SERVICE), ref("", namespace, name, SERVICE)),
}


@pytest.mark.parametrize(("matcher", "part"), parts_of(MATCHERS))
def test_match_fails_if_only_one_part_differs(matcher: str, part: str) -> None:
    assert call(MATCHERS[matcher]) is True
    assert call(MATCHERS[matcher], part) is False
