"""The account of a KeystoneService."""

from activities.kinds.keystoneservice import manifests
from tests.support.decisions.objects import live
from tests.support.registration import account, registration

OWNER = registration()
ACCOUNT = account("member", create=True)
USER = live(manifests.user(OWNER, ACCOUNT, 1, "1"))
