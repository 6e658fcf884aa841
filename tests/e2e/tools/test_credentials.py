"""`c5c3-orders credentials` for each way in which a Secret is delivered."""

from base64 import b64decode

import pytest

from deploy.local import kube
from tests.support.command_line import run
from tests.support.stack.services import account
from tests.support.stack.stage import CP, unique
from tests.support.stack.tenants import Ordered

pytestmark = pytest.mark.timeout(600)


async def test_only_an_orders_own_secret_is_printed_and_only_with_the_right_to_it(real_stack, register):
    here = real_stack.stack
    service = register("printed", account=lambda name: account(name, "reader"))
    user = Ordered(real_stack, "KeystoneUser", unique("printed"), "team-a", "management", CP, {})
    rival = Ordered(
        real_stack, "KeystoneUser", service.name, service.namespace, "management", CP, {"userName": unique("rival")}
    )
    try:
        for order in (service, user):
            await order.place()
            await order.is_ready()
            secret = await kube.get(here, "management", "secrets", order.namespace, f"{order.name}-credentials")
            delivered = {key: b64decode(value).decode() for key, value in secret["data"].items()}
            assert (await run(here, "credentials", order.workflow_id)).out == delivered["clouds.yaml"]
            assert (await run(here, "credentials", order.workflow_id, "password")).out == delivered["password"]

        await rival.place()
        await rival.wait_for_message("DeliveryReady", "contains the credential of KeystoneService")
        read = [{"apiGroups": ["c5c3.io"], "resources": ["*"], "verbs": ["get"]}]
        await kube.grant(here, "management", "viewer", role="stack:viewer", rules=read)
        for words, login, code, text in (
            ((rival.workflow_id,), "admin", 1, "has not delivered a Secret (DeliveryRefused"),
            ((user.workflow_id, "token"), "admin", 1, "clouds.yaml, password"),
            ((user.workflow_id,), "viewer", 1, "you do not have permission to read the Secret"),
            ((f"{user.workflow_id}@edge-1",), "admin", 2, "--context"),
            (("KeystoneProject:team-a/any",), "admin", 2, "KeystoneService, MariaDBDatabase, KeystoneUser"),
        ):
            said = await run(here, "credentials", *words, user=login)
            assert (said.code, said.out, text in said.err) == (code, "", True), said.err
    finally:
        for order in (rival, user):
            await order.delete()
            await order.gone()
