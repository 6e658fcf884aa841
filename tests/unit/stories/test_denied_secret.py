"""A tenant cannot keep a credential by withdrawing the operator's permission for the delivered Secret."""

import pytest
from temporalio import activity

from activities.api.kubernetes.kinds import SECRET
from activities.clients.errors import ClusterError
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.tenants import story_test


def deny_secrets(story, *methods):
    send = story.admin._request

    async def request(method, kind, namespace, name=None, **options):
        if activity.in_activity() and (kind, namespace) == (SECRET, story.tenant) and method in methods:
            raise ClusterError(f"{method} secrets", 403, "Forbidden", "the RoleBinding is gone")
        return await send(method, kind, namespace, name, **options)

    story.admin._request = request


async def order_service(story):
    await story.order(story.service, account={"project": {"name": "billing", "create": True}, "roles": ["member"]})
    await story.turns(14, 1)
    assert "billing" in story.keystone.names("User")


@pytest.mark.parametrize("methods", [("GET", "DELETE", "PATCH"), ("DELETE",)])
@story_test
async def test_denied_secret_does_not_keep_the_credential_of_a_deleted_order(story, methods):
    await order_service(story)
    in_use = {"metadata": {"finalizers": ["openstack.k-orc.cloud/network"]}}
    for ref in story.all_refs():
        if await story.auth(ref):
            await story.admin.patch(SECRET, story.tenant, f"{ref.name}-credentials", in_use)
    deny_secrets(story, *methods)
    for name in story.orders:
        await story.delete(name)
    await story.turns(24, 1)
    assert story.keystone.names("User") == story.keystone.names("ApplicationCredential") == []


@story_test
async def test_denied_secret_does_not_delay_revoke(story):
    await order_service(story)
    deny_secrets(story, "GET", "DELETE", "PATCH")
    assert all(access.done for access in await Revoked(story).take())
    assert not story.logins()
