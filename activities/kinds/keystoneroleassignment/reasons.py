"""KeystoneRoleAssignment's condition and its reasons. `activities.keystone.membership` has those of the references."""

from activities.keystone import membership

ASSIGNMENT_READY = membership.ASSIGNMENT_READY

ASSIGNED = "RoleAssigned"
NOT_ALLOWED = "RoleNotAllowed"
GROUP_NOT_ALLOWED = "GroupNotAllowed"
USER_NOT_ALLOWED = "UserNotAllowed"
PROJECT_NOT_ALLOWED = "ProjectNotAllowed"
WAITING_FOR_GROUP = "WaitingForGroup"
WAITING_FOR_PERSON = "WaitingForAccount"
GROUP_MISMATCH = "GroupNameMismatch"
USER_MISMATCH = "UserNameMismatch"
DUPLICATE = membership.DUPLICATE_ROLE
COLLISION = "RoleAssignmentCollision"
WAITING = membership.GRANTING_ROLE
FAILED = "RoleAssignmentFailed"
ERROR = "RoleAssignmentError"
