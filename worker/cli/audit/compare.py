"""Compares one ControlPlane's children with its Keystone."""

from collections.abc import Collection, Iterator, Sequence
from shlex import quote

from os_service_types import ServiceTypes

from activities.api.children.naming import keystone_name_key
from activities.api.children.state import command_to_recreate
from activities.api.kubernetes import kinds
from activities.api.planes.controlplane import PLANE_TYPES, ControlPlane
from activities.api.revoke.request import RevokeRequest
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.specs.keystoneservice import KeystoneServiceSpec
from activities.keystone import korc, messages
from activities.keystone.children import adoption
from activities.keystone.lookups.findings import OPTIONS, expected_values
from activities.keystone.projects import allowed_existing_projects, tagged_owner
from activities.kinds.registry import ORDER_KINDS
from activities.revoke.cutoffs.keystone_decisions import is_created_by_order
from worker.cli.audit import access, unread
from worker.cli.audit.inventory import AuditFinding, Inventory, OwnedChild, Problem
from worker.cli.audit.keystone_state import NOUNS, AcceptedAccess, KeystoneState, ResourcesToRead
from worker.cli.keystone.lists import Row
from worker.cli.output.suggestions import cli, kubectl, with_cluster_options

# -- imports -----------------------------------------------------------------------------------------------------------
# Compares what orders use and do not make: existing projects, roles, groups and domains.
#
# A plane consents to names, and K-ORC keeps the id that it has once found. After a rename, an order would therefore go
# on with a role, group or project that the plane does not list.

BY_NAME = {kinds.KORC_ROLE: "role", kinds.KORC_KEYSTONE_GROUP: "group", kinds.KORC_DOMAIN: "domain"}
"""The kinds of children that search for a name, each with its resource type."""


def projects(children: Sequence[OwnedChild]) -> Iterator[OwnedChild]:
    """Yields the imports of the existing projects that KeystoneProjects and KeystoneServices use."""
    for owned in children:
        child = owned.child
        if child.kind != kinds.KORC_PROJECT or not child.spec.get("import") or not child.status.id:
            continue
        prefix = ORDER_KINDS[owned.ref.kind].marks(owned.ref, "").prefix
        # Match the exact name to exclude the order's probes, which also import projects.
        if child.metadata.name == f"{prefix}project":
            yield owned


def is_existing_project(owned: OwnedChild) -> bool:
    """True for a child by which a KeystoneProject uses an existing project."""
    return owned.ref.kind == kinds.KEYSTONE_PROJECT.kind and bool(owned.child.spec.get("import"))


def grants_nothing(owned: OwnedChild) -> bool:
    """True for the import of a role, group, person or domain, or of the service in a credential's access rule."""
    if owned.child.kind == kinds.KORC_SERVICE:
        return owned.ref.kind == kinds.KEYSTONE_APPLICATION_CREDENTIAL.kind
    return owned.child.kind in BY_NAME or korc.is_subject(owned.child)


def imports_by_name(children: Sequence[OwnedChild]) -> Iterator[tuple[str, OwnedChild]]:
    """Yields each import of a role, group, person or domain that has found its name, with the resource type."""
    for owned in children:
        if is_existing_project(owned):
            # Skip the imports for an existing project, because `moved_project` checks whether its domain was renamed.
            continue
        resource_type = BY_NAME.get(owned.child.kind, "user" if korc.is_subject(owned.child) else "")
        if resource_type and owned.child.status.id and korc.import_filter(owned.child).get("name"):
            yield resource_type, owned


def find_renamed(children: Sequence[OwnedChild], state: KeystoneState) -> Iterator[AuditFinding]:
    """Reports each role, group and domain that no longer has the name by which an order has found it."""
    for resource_type, owned in imports_by_name(children):
        id_ = owned.child.status.id
        ordered = korc.import_filter(owned.child)["name"]
        actual = state.names.get((resource_type, id_))
        # Skip a deleted resource (`actual` is None), because the audit reports it as a missing grant.
        if actual is None or _is_same_name(actual, ordered):
            continue
        text = f"{resource_type} {ordered!r} ({id_}) was renamed to {actual!r}"
        undo = f"openstack {resource_type} set --name={quote(ordered)} {id_}"
        remedy = f"If that is intended, {_advice_to_accept_rename(resource_type, owned)}. Otherwise: {undo}"
        yield owned.finding(Problem.RENAMED, text, remedy, confirmable=True)


def _advice_to_accept_rename(resource_type: str, owned: OwnedChild) -> str:
    order_again = "delete the order, and create it again with the new name"
    if owned.ref.kind != kinds.KEYSTONE_SERVICE.kind:
        return order_again
    if resource_type == "role":
        return "change the role's name in spec.account.roles"
    return f"{order_again}. This deletes its user, its catalog entry, and its project if the order created it"


def moved_project(plane: ControlPlane, owned: OwnedChild, row: Row, state: KeystoneState) -> Iterator[AuditFinding]:
    """Reports an existing project whose name, or whose domain's name, differs from its plane's or its order's."""
    if owned.order is None:
        return
    spec = KeystoneProjectSpec.model_validate(owned.order.spec)
    ordered = (spec.effective_name(owned.ref.name), spec.effective_domain(plane.admin_domain))
    entries = [entry for entry in allowed_existing_projects(plane, owned.order.ref) if entry.id == row["id"]]
    # If the domain could not be read, assume that it is unchanged. The audit has already recorded that error.
    actual_domain = state.names.get(("domain", row["domain_id"]))

    def is_current(name: str, domain: str) -> bool:
        return _is_same_name(row["name"], name) and _is_same_name(actual_domain or domain, domain)

    remedy = "To accept the new name, see docs/how-to/existing-projects.md#accept-a-rename"
    if entries and not any(is_current(entry.name, entry.domain_name) for entry in entries):
        # Suggest only a name from the ControlPlane, because a tenant can edit the order on a target cluster.
        name, domain = entries[0].name, entries[0].domain_name
        if not _is_same_name(row["name"], name):
            remedy += f". Otherwise: openstack project set --name={quote(name)} {row['id']}"
        else:
            remedy += f". Otherwise: openstack domain set --name={quote(domain)} {row['domain_id']}"
    elif not is_current(*ordered):
        name, domain = ordered
        remedy += f". If the order was edited instead: {cli()} explain {owned.order.ref.workflow_id}"
    else:
        return
    text = (
        f"project {name!r} of domain {domain!r} ({row['id']}) is now {row['name']!r} of domain"
        f" {actual_domain or domain!r}"
    )
    yield owned.finding(Problem.RENAMED, text, remedy, confirmable=True)


def _is_same_name(name: str, other: str) -> bool:
    return keystone_name_key(name) == keystone_name_key(other)


# -- children ----------------------------------------------------------------------------------------------------------
# Compares one plane's children with what its Keystone holds. `access` and `imports` compare the rest.
#
# Only the orders' own resources count, with projects that have our tag, resources with an interim name, and services of
# an ordered type. Everything else in a shared Keystone is foreign.

_NOUN_OF = {
    kinds.KORC_PROJECT: "project",
    kinds.KORC_USER: "user",
    kinds.KORC_SERVICE: "service",
    kinds.KORC_ENDPOINT: "endpoint",
}
_KEYSTONE_FIELDS = {"serviceID": "service_id"}
"""The fields that Keystone names differently from K-ORC."""

_ORDER_AGAIN = "Delete and recreate the order and all orders that refer to it."
_ELSEWHERE = (
    "This Keystone has none of the ControlPlane's resources. If the ControlPlane or --os-cloud now points to a"
    " different Keystone, revert that change, because deleting orders would not revoke access in the previous Keystone."
    " Only if the resources no longer exist: "
)

Resources = dict[str, dict[str, OwnedChild]]
"""Managed children, by resource type and Keystone id."""


def resources(children: Sequence[OwnedChild]) -> Resources:
    by_noun: Resources = {resource_type: {} for resource_type in NOUNS}
    for owned in children:
        if owned.child.kind in _NOUN_OF and owned.child.status.id and not owned.child.spec.get("import"):
            by_noun[_NOUN_OF[owned.child.kind]][owned.child.status.id] = owned
    return by_noun


def resources_to_read(
    plane: ControlPlane, inventory: Inventory, suspects: Collection[str] | None, accepted_access: AcceptedAccess
) -> ResourcesToRead:
    """Returns what has to be read from the plane's Keystone.

    suspects  in the second pass, the workflow ids with a finding. Only their users' groups and credentials are read
    """
    children = inventory.of_plane(plane)
    own_resources = resources(children)
    users = set(own_resources["user"])
    if suspects is not None:
        users &= access.users_of([owned for owned in children if owned.ref.workflow_id in suspects], children)
    ids = {resource_type: set(by_id) for resource_type, by_id in own_resources.items()}
    imported = {owned.child.status.id for owned in projects(children)}
    ids["project"] |= imported
    return ResourcesToRead(
        ids=ids,
        imported_project_ids=imported - own_resources["project"].keys(),
        found_by_name={(resource_type, owned.child.status.id) for resource_type, owned in imports_by_name(children)},
        grants=access.ordered_grants(inventory.children),
        users=users,
        credential_ids=access.credential_ids(children),
        accepted_access=accepted_access,
    )


def findings(
    plane: ControlPlane, inventory: Inventory, state: KeystoneState, shared_types: Collection[str] = ()
) -> Iterator[AuditFinding]:
    """Yields each difference between the plane's orders and its Keystone, as a finding or a note.

    shared_types  the service types that a catalog entry may share with others
    """
    children = inventory.of_plane(plane)
    own_resources = resources(children)
    all_resources = resources(inventory.children)
    needed_children = [
        (resource_type, owned) for resource_type, by_id in own_resources.items() for owned in by_id.values()
    ]
    needed_children += [("project", owned) for owned in projects(children)]
    caution = _ELSEWHERE if _lacks_everything(needed_children, state) else ""
    gone = [
        (resource_type, owned)
        for resource_type, owned in needed_children
        if state.lacks(resource_type, owned.child.status.id)
    ]
    without_project = {owned.ref for resource_type, owned in gone if resource_type == "project"}
    for resource_type, owned in needed_children:
        if state.lacks(resource_type, owned.child.status.id):
            remedy = _advice_to_recreate(owned, project_is_gone=owned.ref in without_project)
            yield from _report_missing(resource_type, owned, state, caution + remedy)
        row = state.rows[resource_type].get(owned.child.status.id)
        if row is None:
            continue
        yield from _check_enabled_state(resource_type, owned, row, plane, inventory)
        if is_existing_project(owned):
            yield from moved_project(plane, owned, row, state)
        else:
            yield from _check_changed_fields(resource_type, owned, row)
    yield from find_renamed(children, state)
    yield from access.findings(plane, inventory, own_resources, state)
    if inventory.has_all(kinds.KORC_ENDPOINT):
        yield from _check_endpoints(plane, own_resources, all_resources, state)
    yield from _services_of_the_same_type(own_resources, all_resources, state, shared_types)
    yield from _find_leftovers(inventory, all_resources, state)
    if inventory.has_all(kinds.KORC_PROJECT):
        yield from _projects_without_order(inventory, all_resources, state)
    yield from unread.findings(children, own_resources["user"], state)


def _lacks_everything(needed_children: Sequence[tuple[str, OwnedChild]], state: KeystoneState) -> bool:
    """True if Keystone has none of the plane's resources. That suggests that the wrong Keystone was read."""
    return all(state.lacks(resource_type, owned.child.status.id) for resource_type, owned in needed_children)


def _describe_resource(resource_type: str, owned: OwnedChild) -> str:
    declared = _declared_fields(owned)
    name = declared.get("interface") or declared.get("name") or adoption.name_of(owned.child)
    return f"{resource_type} {name!r} ({owned.child.status.id})"


def _declared_fields(owned: OwnedChild) -> Row:
    """Returns the fields that the resource should have in Keystone. For an import, that is only its name."""
    if owned.child.spec.get("import"):
        return {field: value for field, value in owned.child.status.resource.items() if field == "name"}
    return owned.child.spec.get("resource") or {}


def _kubectl_command(verb: str, owned: OwnedChild) -> str:
    kind = owned.child.kind
    meta = owned.child.metadata
    return f"{kubectl()} -n {meta.namespace} {verb} {kind.plural}.{kind.group} {meta.name}"


def _service_spec(owned: OwnedChild) -> KeystoneServiceSpec | None:
    """Returns the spec of the child's order if that is a KeystoneService, and otherwise None."""
    if owned.order is None or owned.ref.kind != kinds.KEYSTONE_SERVICE.kind:
        return None
    return KeystoneServiceSpec.model_validate(owned.order.spec)


def _advice_to_recreate(owned: OwnedChild, *, project_is_gone: bool) -> str:
    if spec := _service_spec(owned):
        return messages.resource_instructions(spec, owned.child, project_is_gone=project_is_gone)
    return _ORDER_AGAIN


def _advice_to_unregister(service: OwnedChild) -> str:
    if spec := _service_spec(service):
        return messages.catalog_removal_instruction(spec, service.ref.workflow_id)
    return f"delete {service.ref.workflow_id}"


def _report_missing(
    resource_type: str, owned: OwnedChild, state: KeystoneState, if_missing: str
) -> Iterator[AuditFinding]:
    text = f"{_describe_resource(resource_type, owned)} is not in Keystone"
    if is_existing_project(owned):
        if_missing += " If you recreate the project, it gets a new ID, so allow it again in the ControlPlane."
    if resource_type != "endpoint":
        yield owned.finding(Problem.MISSING, text, if_missing, confirmable=True)
    elif owned.child.status.resource.get("serviceID") in state.rows["service"]:
        # Report a missing endpoint only if its service exists, because a missing service has its own finding.
        yield owned.finding(
            Problem.MISSING, text, with_cluster_options(command_to_recreate(owned.child)), confirmable=True
        )


def _is_revoked(resource_type: str, owned: OwnedChild, plane: ControlPlane, revoke_request: RevokeRequest) -> bool:
    """True if the revoke request of the order's namespace disables this resource."""
    if resource_type != "project":
        return resource_type in ("user", "endpoint")
    is_admin_project = keystone_name_key(adoption.name_of(owned.child)) == keystone_name_key(plane.admin_project)
    return revoke_request.covers_projects and is_created_by_order(owned.child) and not is_admin_project


def _check_enabled_state(
    resource_type: str, owned: OwnedChild, row: Row, plane: ControlPlane, inventory: Inventory
) -> Iterator[AuditFinding]:
    enabled = row.get("enabled", True)
    revoke_request = inventory.revoke_request_of(owned.order)
    if revoke_request is not None and _is_revoked(resource_type, owned, plane, revoke_request):
        if enabled and not revoke_request.undo:
            remedy = f"openstack {resource_type} set --disable {owned.child.status.id}"
            yield access.not_revoked_finding(owned, f"{_describe_resource(resource_type, owned)} is enabled", remedy)
        return
    # Do not report a project that `revoke` disabled, even if it did so for another namespace that shares the project.
    if enabled or inventory.is_disabled_by_revoke(row["id"]):
        return
    text = f"{_describe_resource(resource_type, owned)} is disabled"
    command = f"openstack {resource_type} set --enable {owned.child.status.id}"
    if adoption.declares_disabled(owned.child):
        change = quote('{"spec":{"resource":{"enabled":true}}}')
        text += " in both Keystone and its K-ORC object"
        command = f"{_kubectl_command('patch', owned)} --type=merge -p {change}"
    yield owned.finding(Problem.DISABLED, text, f"If that is not intended: {command}", confirmable=True)


def _check_changed_fields(resource_type: str, owned: OwnedChild, row: Row) -> Iterator[AuditFinding]:
    if not korc.is_up_to_date(owned.child):
        # Skip the comparison while K-ORC is still applying a change, because the order's status already shows that.
        return
    expected = expected_values(owned.child, region="")
    # Ignore the region here, because `_check_endpoints` checks it.
    expected.pop("region", None)
    for field, value in expected.items():
        actual = row.get(_KEYSTONE_FIELDS.get(field, field))
        if str(actual or "").strip() != value.strip():
            option = OPTIONS.get(field, field)
            text = f"{_describe_resource(resource_type, owned)} now has the {option} {actual!r}"
            remedy = f"openstack {resource_type} set --{option}={quote(value)} {owned.child.status.id}"
            problem = Problem.RENAMED if field == "name" else Problem.CHANGED
            yield owned.finding(problem, text, remedy, confirmable=True)


def _check_endpoints(
    plane: ControlPlane, own_resources: Resources, all_resources: Resources, state: KeystoneState
) -> Iterator[AuditFinding]:
    """Reports ordered endpoints outside the plane's region, and unordered endpoints of ordered services."""
    in_region = {
        (row["service_id"], row["interface"])
        for row in state.rows["endpoint"].values()
        if row.get("region_id") == plane.region
    }
    for id_, row in state.rows["endpoint"].items():
        region = row.get("region_id")
        endpoint = own_resources["endpoint"].get(id_)
        service = own_resources["service"].get(row["service_id"])
        if endpoint and row.get("enabled", True) and (row["service_id"], row["interface"]) not in in_region:
            place = f"is in the region {region!r}" if region else "has no region"
            subject = _describe_resource("endpoint", endpoint)
            text = f"{subject} {place}, so clients using region {plane.region!r} cannot find it"
            remedy = f"openstack endpoint set --region {quote(plane.region)} {id_}"
            if "regionRef" in _declared_fields(endpoint):
                yield endpoint.finding(Problem.OUTSIDE_REGION, text, remedy, confirmable=True)
            else:
                # The endpoint declares no region, which K-ORC 2.6 cannot set, so report only a note.
                yield endpoint.note(Problem.OUTSIDE_REGION, text, remedy)
        # Ignore endpoints in other regions, because administrators commonly add those manually.
        if service and id_ not in all_resources["endpoint"] and region in (None, plane.region):
            text = f"service {adoption.name_of(service.child)!r} has the {row['interface']} endpoint {row['url']!r}"
            remedy = f"If that is not intended: openstack endpoint delete {id_}"
            yield service.finding(Problem.UNORDERED, text, remedy)


def _services_of_the_same_type(
    own_resources: Resources, all_resources: Resources, state: KeystoneState, shared_types: Collection[str]
) -> Iterator[AuditFinding]:
    """Reports each other service in the catalog that has the same type as an ordered service.

    An order checks for this only before it creates its service, so it misses a service that is added later.
    """
    types = ServiceTypes()
    in_catalog = {id_: row for id_, row in state.rows["service"].items() if row.get("enabled", True)}
    for id_, owned in own_resources["service"].items():
        if id_ not in in_catalog:
            continue
        type_ = in_catalog[id_]["type"]
        names = set(types.get_all_types(type_))
        is_entry = owned.ref.kind == kinds.KEYSTONE_CATALOG_ENTRY.kind
        if is_entry and not names.isdisjoint(shared_types):
            continue
        for other_id, row in in_catalog.items():
            name = row.get("name") or ""
            if other_id == id_ or row["type"] not in names or name.startswith(adoption.INTERIM):
                continue
            text = f"clients that look up {type_!r} may get service {name!r} ({other_id}) of type {row['type']!r}"
            if is_entry and not names.isdisjoint(PLANE_TYPES):
                remedy = f"The type is reserved for the cloud's own service, so {_advice_to_unregister(owned)}"
            elif other := all_resources["service"].get(other_id):
                remedy = f"If that is not intended: {_advice_to_unregister(owned)}, or {_advice_to_unregister(other)}"
            else:
                remedy = f"If that is not intended: openstack service set --disable {other_id}"
            yield owned.finding(Problem.SAME_TYPE, text, remedy)


def _find_leftovers(inventory: Inventory, all_resources: Resources, state: KeystoneState) -> Iterator[AuditFinding]:
    """Reports users and services that have an interim name, and no order."""
    for resource_type, kind in (("user", kinds.KORC_USER), ("service", kinds.KORC_SERVICE)):
        if not inventory.has_all(kind):
            continue
        for id_, row in state.rows[resource_type].items():
            name = row.get("name") or ""
            if name.startswith(adoption.INTERIM) and id_ not in all_resources[resource_type]:
                yield AuditFinding(
                    problem=Problem.LEFT_OVER,
                    text=f"{resource_type} {name!r} ({id_}) was created for an order, but no order manages it now",
                    remedy=f"Unless it belongs to another management cluster: openstack {resource_type} delete {id_}",
                )


def _projects_without_order(
    inventory: Inventory, all_resources: Resources, state: KeystoneState
) -> Iterator[AuditFinding]:
    """Yields a note for each project with an order's tag that no order manages or imports. It may be retained."""
    used = all_resources["project"].keys() | {owned.child.status.id for owned in projects(inventory.children)}
    for id_, row in state.rows["project"].items():
        tags = [tag for tag in row.get("tags") or () if adoption.is_order_tag(tag)]
        if not tags or id_ in used:
            continue
        remedy = (
            "To order the project again, see docs/how-to/existing-projects.md. If it will not be ordered again:"
            f" openstack project set --remove-tag {quote(tags[0])} {id_}"
        )
        owner = tagged_owner(row.get("tags") or ())
        order = f"an order, in namespace {owner} according to its tag" if owner else "an order"
        text = f"project {row['name']!r} ({id_}) was created for {order}, but no order uses it now"
        yield AuditFinding(problem=Problem.NO_ORDER, text=text, remedy=remedy, is_note=True)
