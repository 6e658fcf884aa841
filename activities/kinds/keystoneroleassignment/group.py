"""Finds the group of a KeystoneRoleAssignment, by one import of its domain and one of the group itself.

The consent is given to a name, and Keystone's search for a name is loose. MariaDB ignores accents, and LDAP ignores
repeated blanks and may match a second name of the entry. So an import counts only if the name that Keystone reports
differs from the ordered one in nothing but case. Two orders that reach one group therefore have the same
`group_key`.
"""

import unicodedata
from dataclasses import replace

from activities.api.children.manifests import ChildManifests
from activities.api.children.state import ChildState, Phase
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import Group
from activities.api.steps.decision import Body, Observed, WriteOperation, write
from activities.keystone import korc, role_assignment
from activities.keystone.children.lifecycle import decide_child
from activities.kinds.keystoneroleassignment import manifests

_NO_SUCH_GROUP = "Could not find group"
"""The text of Keystone's own 404, which a gateway's 404 lacks."""


def group_of(spec: Body, plane: ControlPlane) -> Group | None:
    """Returns the group that an order names, with its domain, or None if the order is for a user."""
    if "group" not in spec:
        return None
    return Group.model_validate(spec["group"]).with_default(plane.admin_domain)


def group_key(group: Group) -> tuple[str, str]:
    """Returns a key that is the same for all spellings by which an order can reach the group."""
    return _without_case(group.name), _without_case(group.domain_name)


def decide_group(group: Group, assignment: Body, children: ChildManifests, observed: Observed) -> ChildState:
    """Imports the domain and then the group. The assignment must not be written before the state is READY."""
    domain = manifests.domain(children, group)
    state = decide_child(domain, children.marks, observed)
    state = role_assignment.recreate_import_if_lost(state, domain, assignment, children.marks, observed) or state
    state = _check_imported_name(state, group.domain_name, f"domain {group.domain_name!r}")
    if not state.ready:
        return state

    imported = manifests.group(children, group)
    state = decide_child(imported, children.marks, observed, {"domainID": domain})
    state = role_assignment.recreate_import_if_lost(state, imported, assignment, children.marks, observed) or state
    state = _check_imported_name(state, group.name, str(group))
    if not state.ready or state.child is None:
        return state

    live = observed.get(assignment)
    is_gone = live is not None and _NO_SUCH_GROUP in korc.latest_message(live)
    if is_gone and not korc.was_just_fetched(state.child, observed.now):
        # Recreate the Group import, because K-ORC would keep using the old ID even after the group is created again.
        message = f"The {group} was deleted in Keystone before the role was assigned. Looking up the group again."
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(WriteOperation.DELETE, imported),))
    return state


def imports_other_group(group: Group, children: ChildManifests, observed: Observed) -> bool:
    """True if the order's import of the group, or of its domain, searches for a name other than the ordered one."""
    for desired in (manifests.domain(children, group), manifests.group(children, group)):
        live = observed.get(desired)
        if live is not None and children.marks.owns(live.metadata):
            searched = korc.import_filter(live).get("name", "")
            if _without_case(searched) != _without_case(desired["spec"]["import"]["filter"]["name"]):
                return True
    return False


def _check_imported_name(state: ChildState, name: str, description: str) -> ChildState:
    """Checks the `state` of the import of a group or domain against the ordered `name`. Returns the state to report.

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
