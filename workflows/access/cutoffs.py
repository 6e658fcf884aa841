"""The cutoffs that the Keystone kinds share. Their functions are in `activities/keystone/cutoffs.py`."""

from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, KORC_ENDPOINT, KORC_ROLE_ASSIGNMENT, KORC_USER
from workflows.declaration.steps import Cutoff

DISABLE_USER = Cutoff("disable its user", KORC_USER, first=True)
"""It comes first, because Keystone then refuses all of the user's logins."""
REVOKE_CREDENTIALS = Cutoff("delete its application credentials", KORC_APPLICATION_CREDENTIAL)
WITHDRAW_ROLES = Cutoff("withdraw its roles", KORC_ROLE_ASSIGNMENT)
DISABLE_ENDPOINTS = Cutoff("disable its endpoints", KORC_ENDPOINT)
