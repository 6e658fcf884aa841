"""Keeps a service in the catalog if others have added endpoints to it, as they do for another region.

Keystone deletes a service with all its endpoints. So once the order's own endpoints are gone, a probe looks for
any other. If it finds one, the Service is detached. With `adopt`, the order has accepted all endpoints as its own.
Without the plane no probe is possible, so the Service is detached too.
"""

from dataclasses import replace

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_SERVICE
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Observed, WriteOperation, patch, reference_to, write
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.children import lifecycle as korc_child
from activities.keystone.children.lifecycle import detach_without_login
from activities.keystone.deletion import confirmation
from activities.keystone.lookups import existence
from activities.keystone.lookups.existence import Lookup, LookupPending, ResourceFound, ResourceGone, look_up

_BY_ID = "-id" + existence.PROBE
_MESSAGE = "the service may have endpoints that others have added, so it cannot be deleted until Keystone responds"


def needs_endpoint_probe(service: Child) -> bool:
    """True if a probe for foreign endpoints must precede the deletion of this Service."""
    if service.deleting or adoption.keeps_resource_on_delete(service):
        return False
    if service.metadata.annotations.get(adoption.ADOPTS) == "true":
        # With `adopt`, the order owns all endpoints of the service, so they may be deleted with it.
        return False
    # Skip a service that never had its real name, because nobody else can have found it to add endpoints.
    return (
        bool(service.status.id)
        and not adoption.declares_temporary_name(service)
        and not adoption.never_had_real_name(service)
    )


def probes_of(service: Child) -> set[str]:
    return {service.metadata.name + suffix for suffix in (existence.BY_FILTER, _BY_ID, existence.PROOF_AFTER)}


def decide_service_deletion(
    service: Child, marks: OwnershipMarks, plane: ControlPlane | None, observed: Observed
) -> ChildState:
    """Returns READY if the Service may be deleted, because Keystone has shown that it has no endpoint left.

    If it has one that others have added, or that cannot be checked, the state's write detaches the Service instead.
    """
    if plane is None:
        return _detach_and_delete(service)
    name = service.metadata.name
    login = plane.managed_cred_ref
    probe = existence.temporary_child(KORC_ENDPOINT, name + existence.BY_FILTER, plane.namespace, marks)
    probe = existence.with_import_spec(probe, login, {"filter": {"serviceRef": name}})
    live = observed.get(probe)
    for child in observed.children.values():
        if (child.spec.get("resource") or {}).get("serviceRef") == name:
            # If a probe already exists, this Endpoint is an adopter, or was restored from a backup. Delete the probe,
            # because it could mistake the endpoint for someone else's.
            outdated = (write(WriteOperation.DELETE, probe),) if live is not None and not live.deleting else ()
            return LookupPending(f"Endpoint {child.metadata.name} must be deleted first", outdated).state()

    proof = existence.proof_for(name + existence.PROOF_AFTER, KORC_SERVICE, marks, plane, login)
    if korc.is_deleted_in_keystone(service):
        # A gateway may have sent the 404. If the service exists, K-ORC has to read it again before it can search.
        by_id = existence.temporary_child(KORC_SERVICE, name + _BY_ID, plane.namespace, marks)
        by_id = existence.with_import_spec(by_id, login, {"id": service.status.id})
        match look_up(Lookup(probes=[by_id], proof=proof, marks=marks, message=_MESSAGE), observed):
            case LookupPending() as asking:
                return asking.state()
            case ResourceFound():
                retry = korc_child.force_korc_retry(service, observed.now), write(WriteOperation.DELETE, by_id)
                return LookupPending(_MESSAGE, retry).state()
    if not korc.is_available(service) and korc.is_idle(service):
        return _detach_service(service, "K-ORC cannot search for its endpoints")
    match look_up(Lookup(probes=[probe], proof=proof, marks=marks, message=_MESSAGE), observed):
        case LookupPending() as asking:
            return asking.state()
        case ResourceFound() if any(
            each.record.kind == KORC_ENDPOINT for each in confirmation.deletions(marks, observed)
        ):
            return LookupPending("Keystone must first confirm that the order's own endpoints are gone").state()
        case ResourceFound():
            return _detach_service(service, "it has endpoints that the order did not create")
        case ResourceGone():
            return ChildState(phase=Phase.READY)


def _detach_and_delete(service: Child) -> ChildState:
    """Detaches and deletes the Service in one go, so that it stays in the catalog after the ControlPlane is gone.

    Detaching removes the child's login, which K-ORC needs to release it. The last write restores that login, because
    without the plane it could not be looked up later.
    """
    detached = _detach_service(service, "its endpoints cannot be checked without the ControlPlane")
    body = reference_to(service)
    login = patch(body, {"spec": {"cloudCredentialsRef": service.spec["cloudCredentialsRef"]}})
    return replace(detached, writes=(*detached.writes, write(WriteOperation.DELETE, body), login))


def _detach_service(service: Child, cause: str) -> ChildState:
    message = f"service {adoption.name_of(service)!r} ({service.status.id}) stays in the catalog, because {cause}"
    return ChildState(phase=Phase.WAITING, message=message, writes=(detach_without_login(service, log=message),))
