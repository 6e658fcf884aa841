"""Finds the *subject* of a KeystoneRoleAssignment, a group or a person, by imports of its domain and of itself.

The consent is given to a name, and Keystone's search for a name is loose. MariaDB ignores accents, and LDAP ignores
repeated blanks and may match a second name of the entry. So an import counts only if the name that Keystone reports
differs from the ordered one in nothing but case. Two orders that reach one subject therefore have the same
`subject_key`.
"""

import unicodedata
from dataclasses import replace

from activities.api.children.manifests import ChildManifests
from activities.api.children.state import ChildState, Phase
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import Group, Person, Subject
from activities.api.steps.decision import Body, Observed, WriteOperation, write
from activities.keystone import korc, role_assignment
from activities.keystone.children.lifecycle import decide_child
from activities.kinds.keystoneroleassignment import manifests


def subject_of(spec: Body, plane: ControlPlane) -> Subject | None:
    """Returns the group or person that an order names, with its domain, or None if the order has a `userRef`."""
    for model in (Group, Person):
        if model.noun in spec:
            return model.model_validate(spec[model.noun]).with_default(plane.admin_domain)
    return None


def subject_key(subject: Subject) -> tuple[str, str, str]:
    """Returns a key that is the same for all spellings by which an order can reach the subject."""
    return subject.noun, _without_case(subject.name), _without_case(subject.domain_name)


def decide_subject(subject: Subject, assignment: Body, children: ChildManifests, observed: Observed) -> ChildState:
    """Imports the domain and then the subject. The assignment must not be written before the state is READY."""
    domain = manifests.domain(children, subject)
    state = decide_child(domain, children.marks, observed)
    state = role_assignment.recreate_import_if_lost(state, domain, assignment, children.marks, observed) or state
    state = _check_imported_name(state, subject.domain_name, f"domain {subject.domain_name!r}")
    if not state.ready:
        return state

    imported = manifests.subject(children, subject)
    state = decide_child(imported, children.marks, observed, {"domainID": domain})
    state = role_assignment.recreate_import_if_lost(state, imported, assignment, children.marks, observed) or state
    state = _check_imported_name(state, subject.name, str(subject))
    if not state.ready or state.child is None:
        return state

    live = observed.get(assignment)
    # Only Keystone's own 404 has this text, and not that of a gateway.
    is_gone = live is not None and f"Could not find {subject.noun}" in korc.latest_message(live)
    if is_gone and not korc.was_just_fetched(state.child, observed.now):
        # Recreate the import, because K-ORC would keep using the old ID even after the subject is created again.
        message = (
            f"The {subject} was deleted in Keystone before the role was assigned. Looking up the {subject.noun} again."
        )
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(WriteOperation.DELETE, imported),))
    return state


def imports_other_subject(subject: Subject, children: ChildManifests, observed: Observed) -> bool:
    """True if the order's import of the subject, or of its domain, searches for a name other than the ordered one."""
    for desired in (manifests.domain(children, subject), manifests.subject(children, subject)):
        live = observed.get(desired)
        if live is not None and children.marks.owns(live.metadata):
            searched = korc.import_filter(live).get("name", "")
            if _without_case(searched) != _without_case(desired["spec"]["import"]["filter"]["name"]):
                return True
    return False


def _check_imported_name(state: ChildState, name: str, description: str) -> ChildState:
    """Checks the `state` of the import of a subject or domain against the ordered `name`. Returns the state to report.

    If the import has found nothing, the state gets a clearer message. If the name that it has found differs from `name`
    in more than case, the state becomes a collision.
    """
    if state.child is None or state.writes:
        return state
    if korc.import_found_nothing(state.child):
        # Mention both causes, because K-ORC reports a failed search as an empty result.
        message = f"Keystone has no {description}, or the lookup failed. The order resumes once it is found."
        return replace(state, message=message)
    reported_name = state.child.status.resource.get("name", "")
    if state.ready and _without_case(reported_name) != _without_case(name):
        message = (
            f"The Keystone lookup for the {description} returned a different name, {reported_name!r}. Delete this"
            " order. If that is the one you mean, ask the platform team to allow that exact name, and use it in a new"
            " order."
        )
        return replace(state, phase=Phase.COLLISION, message=message)
    return state


def _without_case(name: str) -> str:
    """Returns the name in lower case, with one encoding for each accented letter."""
    return unicodedata.normalize("NFC", name).lower()
