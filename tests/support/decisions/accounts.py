"""The account of a KeystoneService."""

from __future__ import annotations

from activities.kinds.keystoneservice import manifests
from tests.support.decisions.objects import live
from tests.support.registration import account, registration

OWNER = registration()
ACCOUNT = account("member", create=True)
USER = live(manifests.user(OWNER, ACCOUNT, 1, "1"))
