"""What the real K-ORC does with a served plane's probe: its cache of clients, and its words for a gateway's answers."""

import pytest

from deploy.local import kube
from deploy.local.authority import authority
from deploy.local.parts import external_plane, keystone
from tests.support.stack.gateway import all_but_logins, gateway_before_keystone
from tests.support.stack.stage import PLANES, Plane, Stage, condition, unique, until
from tests.support.stack.tenants import Tenant

pytestmark = pytest.mark.timeout(900)
PLANE = Plane(external_plane.NAME, external_plane.NAMESPACE)


async def reads(stage: Stage, reason: str) -> None:
    async def reported() -> str:
        live = await kube.get(stage.stack, "management", PLANES, PLANE.namespace, PLANE.name)
        return condition(live, "AdminCredentialReady").get("reason", "")

    await until(reported, lambda found: found == reason, 180)


async def test_wrong_ca_makes_the_plane_not_ready_despite_korcs_cache_and_is_not_delivered(real_stack, tmp_path):
    async def trusts(certificate):
        change = {"stringData": {"cacert": certificate.read_text()}}
        await kube.patch(real_stack.stack, "management", "secrets", PLANE.namespace, "keystone-admin-cloud", change)

    tenant = Tenant(real_stack, unique("tenant"), namespace="team-ext", plane=PLANE)
    try:
        await tenant.ready()
        before = [await tenant.user.delivered(), await tenant.credential.delivered()]
        await trusts(authority(tmp_path, "another-ca").certificate)
        await reads(real_stack, "TLSVerificationFailed")
        assert [await tenant.user.delivered(), await tenant.credential.delivered()] == before
    finally:
        await trusts(keystone.authority_pair(real_stack.stack).certificate)
        await reads(real_stack, "AdminCredentialReady")
        await tenant.remove()


async def test_refused_tokens_are_reported_as_an_outage_and_the_plane_recovers(real_stack):
    await reads(real_stack, "AdminCredentialReady")
    async with gateway_before_keystone(real_stack) as gateway:
        with gateway.answering(401, to=all_but_logins):
            handle = real_stack.temporal.get_workflow_handle(f"ControlPlane:{PLANE.namespace}/{PLANE.name}")
            await handle.signal("changed")
            await reads(real_stack, "EndpointUnreachable")
        await reads(real_stack, "AdminCredentialReady")
