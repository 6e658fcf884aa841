"""No secret of a registration appears in any user-visible output. This runs after the other service tests.

It searches for every password and document that earlier tests saw or that is in the clusters now.
"""

from __future__ import annotations

import asyncio
import base64
import json
import urllib.parse
from collections.abc import Callable

import pytest

from deploy.local import kube
from deploy.local.parts import openbao
from tests.e2e.tools.test_traces import read_all
from tests.support.stack.services import Service, account, catalog, decoded, login_of
from tests.support.stack.stage import Stage, until

pytestmark = pytest.mark.timeout(600)
Register = Callable[..., Service]

NAMESPACES = ("openstack", "openstack-ext", "team-a", "team-b", "team-ext")
TOKEN = b"gAAAAA"
"""The prefix of every Keystone token."""


@pytest.mark.row("T07")
async def test_no_secret_value_of_a_registration_is_in_anything_that_people_read(
    real_stack: Stage, register: Register
) -> None:
    """Runs after a provisioning, rotation, collision, wait and deletion. A non-secret value checks the search."""
    whole = register("searched", catalog=catalog("public"), account=lambda name: account(f"{name}-project", "member"))
    gone = register("gone", account=lambda name: account(f"{name}-project", "member", rotation={"mode": "Scheduled"}))
    refused = register("refused", account=lambda name: account(name, userName="admin", adopt=True))
    await asyncio.gather(*(each.place() for each in (whole, gone, refused)))
    await asyncio.gather(whole.is_ready(), gone.is_ready(), refused.reads("account", "ServiceAccountCollision"))
    old = (await whole.passwords())[1]
    await real_stack.command("workflow", "update", "execute", "--workflow-id", whole.workflow_id, "--name", "rotate")
    await whole.is_ready()
    new = (await until(whole.passwords, lambda found: set(found) == {2}, 20))[2]
    await whole.stored()
    delivered = await whole.credentials()
    assert login_of(delivered["clouds.yaml"])["password"] == new
    await gone.delete()
    await gone.gone()
    seen = await read_all(real_stack)

    values = real_stack.secrets | await in_the_cluster(real_stack)
    assert {old, new, delivered["clouds.yaml"]} <= values
    for what in ("histories", "visibility", "worker's log", "traces", "orders"):
        assert any(whole.name.encode() in text for text in seen[what]), f"the search would find nothing in {what}"
    for what, texts in seen.items():
        everything = b"\n".join(texts)
        assert everything, f"nothing was read of {what}"
        assert TOKEN not in everything, f"a token of Keystone is in {what}"
        for value in values:
            for form in spelled(value):
                assert form not in everything, f"a secret value is in {what}"


async def in_the_cluster(stage: Stage) -> set[str]:
    """Every value of every Secret of planes and orders but names and addresses, and OpenBao's own token."""
    found = {openbao.connection(stage.stack).token}
    for namespace in NAMESPACES:
        for one in await kube.items(stage.stack, "management", "secrets", namespace):
            data = decoded(one)
            found |= {data[key] for key in ("password", "clouds.yaml", "tls.key", "token") if data.get(key)}
            found |= {login_of(data["clouds.yaml"])["password"]} if "clouds.yaml" in data else set()
    return {value for value in found if len(value) > 8}


def spelled(value: str) -> set[bytes]:
    """The value verbatim, JSON-escaped, URL-encoded and base64-encoded."""
    raw = value.encode()
    forms = {raw, json.dumps(value)[1:-1].encode(), urllib.parse.quote(value).encode(), base64.b64encode(raw)}
    return {each for each in forms if each}
