"""The account of a KeystoneService."""

from __future__ import annotations

from tests.support.decisions.objects import live
from tests.support.registration import account, registration
from workflows.keystoneservice import manifests

OWNER = registration()
ACCOUNT = account("member", create=True)
USER = live(manifests.user(OWNER, ACCOUNT, 1, "1"))
