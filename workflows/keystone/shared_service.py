"""Keeps a service in the catalog if others have added endpoints to it, as they do for another region.

Keystone deletes a service with all its endpoints. So once the order's own endpoints are gone, an import searches for
any other. If it finds one, the Service is detached. With `adopt`, the order has accepted all endpoints as its own.
"""

from __future__ import annotations

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KORC_ENDPOINT, KORC_SERVICE
from workflows.children.state import ChildState, Phase
from workflows.keystone import adoption, answers, korc
from workflows.keystone.child import detach_without_login, switch_login
from workflows.reconcile.observed import Seen
from workflows.reconcile.ownership import Marks

_MESSAGE = "it may have endpoints that others have added"


def is_searched(service: Child) -> bool:
    """True if the deletion needs a search. A service that never had its name has no other users."""
    adopted = service.metadata.annotations.get(adoption.ADOPTS) == "true"
    named = bool(service.status.id) and not adoption.is_interim(service) and not adoption.never_named(service)
    return named and not (adopted or service.deleting or adoption.is_kept(service) or korc.vanished(service))


def probes_of(service: Child) -> set[str]:
    return {service.metadata.name + answers.SEARCH, service.metadata.name + answers.ANSWER}


def decide_unshared(service: Child, marks: Marks, plane: ControlPlane, seen: Seen) -> ChildState:
    """READY once Keystone has shown that the service has no endpoint."""
    name, namespace = service.metadata.name, service.metadata.namespace
    for child in seen.children.values():
        if (child.spec.get("resource") or {}).get("serviceRef") == name:
            return answers.waiting(f"Endpoint {child.metadata.name} is deleted first", None)
    if not korc.available(service) and korc.idle(service):
        return _detached(service, "K-ORC cannot search for its endpoints")
    search = answers.helper(KORC_ENDPOINT, name + answers.SEARCH, namespace, marks)
    search = answers.importing(search, plane.managed_cred_ref, {"filter": {"serviceRef": name}})
    answer = answers.helper(KORC_SERVICE, name + answers.ANSWER, namespace, marks)
    answer = answers.importing(answer, plane.managed_cred_ref, {"id": service.status.id})
    for probe in (search, answer):
        if (live := seen.of(probe)) is not None and (switch := switch_login(live, plane.managed_cred_ref)):
            return answers.waiting(_MESSAGE, live, *switch)
    searched = seen.of(search)
    if searched is not None and korc.read_probe(searched) is korc.Probe.RESOLVED:
        return _detached(service, "it has endpoints that the order did not make")
    return answers.decide_absent(
        [search], answer, _MESSAGE, seen, empty=bool(searched and korc.pending_external(searched))
    )


def _detached(service: Child, cause: str) -> ChildState:
    message = f"service {adoption.name_of(service)!r} ({service.status.id}) stays in the catalog, because {cause}"
    return ChildState(phase=Phase.WAITING, message=message, do=(detach_without_login(service, log=message),))
