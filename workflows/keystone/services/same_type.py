"""Finds the other services of a type among the K-ORC objects beside a plane.

Clients choose a service by its type or an alias, so a second service may receive their tokens. A KeystoneService is
served all the same, and its message and the doctor name the others. A service without such an object is seen only
by the audit.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from workflows.api.child import Child
from workflows.keystone import korc
from workflows.keystone.lookup import PROBE
from workflows.keystone.provision import adoption
from workflows.reconcile.observed import mention, reference_to

_MOST = 3
"""The oldest few are reported, so that the result does not change with each further service of the type."""


def other_services(services: Iterable[Child], types: Collection[str], own_id: str) -> list[Child]:
    """Returns up to three services that have one of these types and not the id `own_id`, oldest first."""
    by_id: dict[str, Child] = {}
    for child in sorted(services, key=_age_and_name):
        if child.status.id != own_id and _is_in_catalog(child) and _field(child, "type") in types:
            # Deduplicate by Keystone ID, because several K-ORC objects can import the same service.
            by_id.setdefault(child.status.id, child)
    return list(by_id.values())[:_MOST]


def describe(other_services: Sequence[Child]) -> str:
    """Lists the services for a message: `service 'zones' of type 'dns' (Service openstack/zones)`."""
    return ", ".join(
        f"service {_field(other, 'name')!r} of type {_field(other, 'type')!r} ({mention(reference_to(other))})"
        for other in other_services
    )


def _age_and_name(child: Child) -> tuple[str, str]:
    return str(child.metadata.creation_timestamp), child.metadata.name


def _is_in_catalog(child: Child) -> bool:
    if not child.status.id or child.deleting or korc.is_deleted_in_keystone(child):
        return False
    if child.metadata.name.endswith(PROBE):
        # Ignore probes, because they are never refreshed and are deleted within seconds.
        return False
    if "-allowed-service-v" in child.metadata.name and korc.import_filter(child):
        # Ignore the imports for access rules, because they are never refreshed and may refer to a deleted service.
        return False
    # Ignore a service that still has its temporary name, because it has no endpoints yet.
    return not _field(child, "name").startswith(adoption.INTERIM)


def _field(child: Child, name: str) -> str:
    """Returns a field of the service as the child declares it, or for an import as K-ORC reports it."""
    return str(korc.declared_resource(child).get(name) or child.status.resource.get(name) or "")
