"""Recognises the deletion of a RoleAssignment that an inherited grant blocks.

K-ORC lists assignments by user, project and role, and Keystone's list includes a grant with `--inherited`. K-ORC cannot
delete that grant. If it is the only match, Keystone answers 404 to the deletion, and K-ORC's pauses grow to 1,000 s.
Beside the ordered grant it is a second match, and K-ORC stops until the object changes. Keystone's administrator has to
remove the grant, which causes no event. So `waking` counts the child as failing.
"""

from __future__ import annotations

from workflows.api.child import Child
from workflows.api.kinds import KORC_ROLE_ASSIGNMENT
from workflows.keystone import korc

CAUSE = (
    "the user or group has this role on the project as an inherited grant, which K-ORC mistakes for the ordered one"
    " and cannot remove. Ask a Keystone administrator to run `openstack role remove --inherited`; `c5c3-orders audit`"
    " prints the full command. The deletion then resumes automatically"
)

_SEVERAL_MATCHES = "found more than one matching"
_NO_DIRECT_GRANT = "Could not find role assignment"
"""The text of Keystone's own 404, which a gateway's 404 lacks."""


def blocks_deletion(child: Child) -> bool:
    """True if an inherited grant keeps K-ORC from finishing this child's deletion."""
    if child.kind != KORC_ROLE_ASSIGNMENT or not child.deleting:
        return False
    message = korc.latest_message(child)
    return _SEVERAL_MATCHES in message or _NO_DIRECT_GRANT in message
