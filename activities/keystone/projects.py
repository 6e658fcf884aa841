"""Answers questions about a project's child and its namespace assignment."""

from collections.abc import Iterable
from shlex import join, quote

from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import BUILT_IN_SERVICES, ControlPlane
from activities.api.planes.plane_spec import AllowedProject, NamespaceAssignment, QuotaValues
from activities.api.planes.prefixes import is_prefix
from activities.api.steps.decision import Observed
from activities.api.steps.payloads import StepInput
from activities.keystone.children import adoption
from activities.keystone.lookups import existence

# -- projects ----------------------------------------------------------------------------------------------------------
# Answers questions about a KeystoneProject's child and about the plane's consent, for every kind that uses a project.
#
# The child `project` either manages a project that the order has made, or imports an existing project by the id in the
# plane's `allowedProjects`. K-ORC does not let an object change between the two. The answers are read from the child
# and the plane, because the owner of a target cluster can write an order's status.

IMPORTS = "c5c3.io/imports-project"
"""Label of a KeystoneProject's import, and of the probe before it: the project's id.

The order that has made the project finds its users by it.
"""

_OWNER_TAG = "c5c3-namespace="
RETENTION_RECORD = "c5c3.io/retained-by-assignment"
"""Annotation of a K-ORC Project whose namespace assignment has `retainProjects`, or had it until its removal."""
RETAINED_BY_ASSIGNMENT = "The namespace assignment has retainProjects: true, which overrides deletionPolicy."
"""Part of the message of `ProjectReady`. `selftest` searches for it."""
ACCEPT_RENAME = (
    "To accept the new name instead, delete this order with deletionPolicy: Retain, ask the platform team to allow the"
    " project under that name, and order it with existing: true."
)
ACCEPT_DOMAIN_RENAME = (
    "To accept a new domain name instead, ask the platform team to allow the project in that domain, and edit"
    " domainName in this order."
)


def is_import(project: Child) -> bool:
    """True if the child uses an existing project, which is never changed or deleted."""
    return not adoption.is_managed(project)


def imported_id(project: Child) -> str:
    """Returns the id that the child imports. It is empty for a managed child and for a search by name."""
    return str((project.spec.get("import") or {}).get("id") or "")


def is_retained(project: Child) -> bool:
    """True if the child manages a project that stays in Keystone when the child is deleted."""
    return adoption.is_managed(project) and adoption.keeps_resource_on_delete(project)


def deletes_keystone_project(project: Child) -> bool:
    """True if deleting the child deletes its project in Keystone."""
    return not adoption.keeps_resource_on_delete(project)


def importers(project: Child, observed: Observed) -> list[Child]:
    """Returns the children by which other orders use the project of this managed child, or of a deletion's record."""
    if project.kind != KORC_PROJECT:
        return []
    return [other for other in observed.of_kind(KORC_PROJECT) if _is_in_use(other) and _imports_project(other, project)]


def _is_in_use(child: Child) -> bool:
    """True for an import by which an order uses a project, or is about to."""
    if not is_import(child):
        return False
    if IMPORTS in child.metadata.labels:
        # Count this import even while it is being deleted, because an order with `existing: true` guarantees that the
        # project is kept.
        return True
    return not child.deleting and not child.metadata.name.endswith(existence.PROBE)


def _imports_project(child: Child, project: Child) -> bool:
    if id_ := project.status.id or imported_id(project):
        return id_ in (imported_id(child), child.status.id)
    # A restored Project has no ID yet. Compare the order's tag instead, because K-ORC would use it to find and delete
    # the project.
    return not adoption.order_tags(project).isdisjoint(child.status.resource.get("tags") or ())


def is_reserved(plane: ControlPlane, name: str) -> bool:
    """True for the name of the plane's admin project, or of a project of its services. No order may use these."""
    reserved = (plane.admin_project, *(f"service-{service}" for service in BUILT_IN_SERVICES))
    return keystone_name_key(name) in map(keystone_name_key, reserved)


def allowed_existing_projects(plane: ControlPlane, order: OrderRef) -> list[AllowedProject]:
    """Returns the existing projects that the order's namespace may use. An incomplete or reserved entry is ignored."""
    entry = plane.assignment(order.namespace, order.cluster)
    listed = entry.allowed_projects if entry else ()
    return [each for each in listed if each.name and each.domain_name and each.id and not is_reserved(plane, each.name)]


def is_project_allowed(plane: ControlPlane, order: OrderRef, project_id: str) -> bool:
    """True if the order's namespace may use the existing project with this id."""
    return any(project.id == project_id for project in allowed_existing_projects(plane, order))


def assign_command(order: OrderRef, plane: ControlPlane, name: str, domain_name: str) -> str:
    """Returns the command with which the platform team allows an existing project for the order's namespace."""
    place = _entry_argument(order.namespace, order.cluster)
    entry = plane.assignment(order.namespace, order.cluster)
    if entry and is_prefix(entry.namespace) and entry.allowed_roles:
        # The command creates an entry that overrides the prefix, so it has to repeat the roles. If the prefix allows
        # more than roles, the command is left as it is, and then reports everything that the namespace would lose.
        allows_more = entry.allowed_groups or entry.allowed_projects or entry.allow_catalog_entries
        if not allows_more:
            place = quote(f"{place}={','.join(entry.allowed_roles)}")
    options = [_format_cli_option("--project", name)]
    if domain_name != plane.admin_domain:
        options.append(_format_cli_option("--project-domain", domain_name))
    return f"c5c3-orders plane assign {plane.key} {place} {' '.join(options)}"


def command_to_add_quota_url(plane: ControlPlane, entry: NamespaceAssignment, service: str) -> str:
    """Returns a command that only adds the service's URL, because it repeats a value that the entry has."""
    words = ["c5c3-orders", "plane", "assign", plane.key, _entry_argument(*entry.place)]
    if entry.class_quotas and service in entry.class_quotas.by_service:
        return join([*words, f"--quota-class={entry.quota_class}"])
    limits = entry.quotas.by_service.get(service)
    if not limits:
        project = min(name for name, quotas in entry.project_quotas.items() if service in quotas.by_service)
        limits = entry.project_quotas[project].by_service[service]
        words.append(f"--for-project={project}")
    key, value = min(limits.items())
    return join([*words, "--quota", f"{service}.{key}={value}"])


def _entry_argument(namespace: str, cluster: str) -> str:
    return f"{namespace}@{cluster}" if cluster else namespace


def _format_cli_option(option: str, value: str) -> str:
    # Attach a value that starts with `-` by `=`, because the CLI would otherwise parse it as an option.
    separator = "=" if value.startswith("-") else " "
    return f"{option}{separator}{quote(value)}"


def owner_tag(order: OrderRef) -> str:
    """Returns the tag that names a project's namespace for people. It proves nothing, because an admin can set it."""
    return _OWNER_TAG + order.namespace + (f"@{order.cluster}" if order.cluster else "")


def tagged_owner(tags: Iterable[str]) -> str:
    """Returns NAMESPACE[@CLUSTER] from a project's tags, or an empty string."""
    return next((tag.removeprefix(_OWNER_TAG) for tag in sorted(tags) if tag.startswith(_OWNER_TAG)), "")


# -- quotas ------------------------------------------------------------------------------------------------------------
# Determines the quotas that a namespace assignment gives to one project.
#
# A tenant chooses its projects' names, so a name alone must not select another project's entry in `projectQuotas`. A
# name that is in `allowedProjects` therefore stands only for that ID, and a prefix, which many namespaces share, has no
# such entries.


def requests_quotas(inputs: StepInput) -> bool:
    """True if the project that the order reports has quotas, or would have them if their class existed.

    This only decides whether `set_quotas` runs. That step reads the project's name and ID from the child.
    """
    entry = inputs.plane.assignment(inputs.ref.namespace, inputs.ref.cluster) if inputs.plane else None
    if entry is None:
        return False
    spec = inputs.order.spec
    name = spec.get("projectName") or inputs.ref.name
    project_id = inputs.order.status.get("projectID") or ""
    existing = bool(spec.get("existing"))
    if entry.lacks_class:
        return not existing or override_name(entry, name, project_id, existing=True) is not None
    return bool(quotas_of_project(entry, name, project_id, existing=existing))


def quotas_of_project(entry: NamespaceAssignment, name: str, project_id: str, *, existing: bool) -> QuotaValues:
    """Returns the entry's quotas with the project's overrides. An existing project must be in `projectQuotas`."""
    override = override_name(entry, name, project_id, existing=existing)
    if entry.lacks_class or (existing and override is None):
        return {}
    quotas = entry.shared_quotas
    return (quotas if override is None else quotas.overridden_by(entry.project_quotas[override])).by_service


def override_name(entry: NamespaceAssignment, name: str, project_id: str, *, existing: bool) -> str | None:
    """Returns the key of `projectQuotas` that applies to this project, if any."""
    if is_prefix(entry.namespace):
        return None
    by_name = []
    for listed in sorted(entry.project_quotas):
        allowed = allowed_project_named(entry.allowed_projects, listed)
        if allowed is None and not existing and _collation_key(listed) == _collation_key(name):
            by_name.append(listed)
        if allowed is not None and project_id and allowed.id == project_id:
            return listed
    return by_name[0] if by_name else None


def allowed_project_named(allowed_projects: Iterable[AllowedProject], name: str) -> AllowedProject | None:
    """Returns the project for which a name in `projectQuotas` stands: the first with that name, in any domain."""
    for project in allowed_projects:
        if keystone_name_key(project.name) == keystone_name_key(name):
            return project
    return None


def _collation_key(name: str) -> list[str]:
    """Unlike `keystone_name_key`, it keeps combining marks, because Keystone compares names character by character."""
    return [keystone_name_key(character) or character for character in name.rstrip(" ")]
