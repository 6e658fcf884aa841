"""Declares the cutoffs that the Keystone kinds share. A cutoff is one thing that a lockout does to an order.

Their functions are in `activities/keystone/cutoffs.py`.
"""

from workflows.api import kinds
from workflows.declaration.steps import AccessCutoff

DISABLE_USER = AccessCutoff("disable its user", kinds.KORC_USER, runs_first=True)
"""Runs first, because Keystone then rejects all of the user's credentials at once."""
REVOKE_CREDENTIALS = AccessCutoff(
    "delete its application credentials",
    kinds.KORC_APPLICATION_CREDENTIAL,
    trace_kinds=(kinds.KORC_PROJECT, kinds.SECRET),
)
WITHDRAW_ROLES = AccessCutoff("withdraw its roles", kinds.KORC_ROLE_ASSIGNMENT, trace_kinds=(kinds.KORC_ROLE,))
DISABLE_ENDPOINTS = AccessCutoff("disable its endpoints", kinds.KORC_ENDPOINT)
DISABLE_PROJECT = AccessCutoff(
    "disable its project if the order created it", kinds.KORC_PROJECT, applies=lambda lockout: lockout.covers_projects
)
