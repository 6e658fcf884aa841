"""Our client against a real OpenBao: each call, and the limits of the operator's policy."""

import asyncio
import base64
import time
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager

import hvac
import pytest
import pytest_asyncio

from activities.api.planes.openbao import OpenBaoAddress
from activities.clients.errors import OpenBaoError
from activities.clients.openbao.sessions import OpenBao, Session
from activities.kinds.mariadbdatabase.sql import is_same_role, role
from deploy.local import kube
from deploy.local.parts import openbao, operator
from tests.support.stack.databases import CLIENT, LOGIN, LOGOUT, Estate, Witness, estate
from tests.support.stack.stage import Stage, unique

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]


class Teller:
    """Sessions as the worker opens them: its token, and the client certificate of a plane's namespace."""

    def __init__(self, ground: Estate, pair: dict[str, bytes]) -> None:
        self.ground = ground
        self._pair = pair
        self._client = OpenBao(operator.token_file(ground.stage.stack))
        self._bao = OpenBaoAddress(server=openbao.url(ground.stage.stack))

    def session(self, **other: str) -> AbstractAsyncContextManager[Session]:
        return self._client.session(self._bao.model_copy(update=other), self._pair, lambda: time.monotonic() + 30)

    def name(self, stem: str) -> str:
        return f"order.{self.ground.namespace}.{unique(stem)}-database"


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def teller(real_stack: Stage) -> AsyncIterator[Teller]:
    async with estate(real_stack) as ground:
        await (await ground.database(unique("opens")).place()).settles()  # ensures a certificate and an idle worker
        secret = await ground.get("secrets", CLIENT)
        assert secret is not None
        pair = {key: base64.b64decode(value) for key, value in secret["data"].items()}
        yield Teller(ground, pair)


@pytest.mark.row("B01")
async def test_roles_and_leases_are_read_written_revoked_and_deleted(teller: Teller) -> None:
    name, wanted = teller.name("role"), role("some_schema", teller.ground.namespace)
    witness = Witness(teller.ground.stage)
    async with teller.session() as session:
        assert await session.read_role(name) is None
        await session.write_role(name, wanted)
        stored = await session.read_role(name)
        assert stored is not None
        assert is_same_role(stored, wanted)
        await session.revoke(name)
        await session.delete_role(name)
        assert await session.read_role(name) is None
        await session.revoke(name)
        await session.delete_role(name)
        token = session._connection._adapter.token
        teller.ground.stage.secrets.add(token)
    path = f"database/mariadb/roles/{name}"
    revoke = f"update sys/leases/revoke-prefix/database/mariadb/creds/{name}"
    asked = [one.rstrip("!") for one in await witness.asked()]
    assert asked == [
        LOGIN, f"read {path}", f"create {path}", f"read {path}", revoke, f"delete {path}", f"read {path}", revoke,
        f"delete {path}", LOGOUT,
    ]  # fmt: skip
    after = openbao.connection(teller.ground.stage.stack).client()
    after.token = token
    with pytest.raises(hvac.exceptions.Forbidden):
        await asyncio.to_thread(after.lookup_token)


@pytest.mark.row("B01")
async def test_revocation_has_dropped_all_users_when_the_call_returns(teller: Teller) -> None:
    """The role can then be deleted immediately without leaking a user."""
    ground, name = teller.ground, teller.name("revoked")
    order = ground.database(unique("lent"))
    async with teller.session() as session:
        await session.write_role(name, role(order.effective, ground.namespace))
        for _ in range(3):
            await asyncio.to_thread(ground.bao.read, f"database/mariadb/creds/{name}")
        assert len(await order.users()) == 3
        await session.revoke(name)
        assert await order.users() == set()
        await session.delete_role(name)


@pytest.mark.row("B04")
async def test_operators_policy_allows_managing_order_roles_and_forbids_other_paths(teller: Teller) -> None:
    ground = teller.ground
    name = teller.name("held")
    async with teller.session() as session:
        await session.write_role(name, role("x", ground.namespace))
        ask = session._connection.request
        for method, path in (
            ("GET", f"database/mariadb/config/keystone-{ground.namespace}"),
            ("POST", f"database/mariadb/config/keystone-{ground.namespace}"),
            ("GET", f"database/mariadb/creds/keystone-{ground.namespace}"),
            ("GET", f"database/mariadb/roles/keystone-{ground.namespace}"),
            ("POST", f"sys/leases/revoke-prefix/database/mariadb/creds/keystone-{ground.namespace}"),
            ("POST", "sys/leases/revoke-prefix/database"),
            ("GET", "kv-v2/data/infrastructure/mariadb"),
            ("GET", "sys/policies/acl/c5c3-operator"),
            ("GET", "auth/token/lookup"),
        ):
            with pytest.raises(OpenBaoError) as caught:
                await asyncio.to_thread(ask, method, path, {} if method == "POST" else None)
            assert caught.value.status == 403, path
            assert f"403 for {method} {path}" in str(caught.value)
        await session.delete_role(name)


@pytest.mark.row("B04")
async def test_another_namespaces_identity_cannot_read_an_orders_credentials(teller: Teller, real_stack: Stage) -> None:
    """The dot before the glob also excludes namespaces with the same prefix."""
    ground = teller.ground
    order = next(iter(await ground.items("vaultdynamicsecrets.generators.external-secrets.io")))
    path = order["spec"]["path"]
    neighbour = f"{ground.namespace}x"
    objects = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": neighbour}},
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"namespace": neighbour, "name": "order-db-creds"}},
    ]
    await kube.apply(real_stack.stack, "management", objects)
    try:
        for namespace, admitted in ((ground.namespace, True), (neighbour, False)):
            account = f"/api/v1/namespaces/{namespace}/serviceaccounts/order-db-creds/token"
            answer = await kube.call(real_stack.stack, "management", "POST", account, {"spec": {}})
            client = openbao.connection(real_stack.stack).client()
            login = {"role": "order-db", "jwt": answer["status"]["token"]}
            got = await asyncio.to_thread(client.write_data, "auth/kubernetes/management/login", data=login)
            client.token = got["auth"]["client_token"]
            if admitted:
                assert (await asyncio.to_thread(client.read, path))["data"]["username"].startswith("v-")
            else:
                with pytest.raises(hvac.exceptions.Forbidden):
                    await asyncio.to_thread(client.read, path)
    finally:
        await real_stack.delete("management", "namespaces", None, neighbour)


async def test_unmounted_path_is_an_error_and_never_counts_as_an_absent_role(teller: Teller) -> None:
    async with teller.session() as session:
        session._connection._adapter.token = openbao.connection(teller.ground.stage.stack).token
        with pytest.raises(OpenBaoError, match="no handler for route"):
            await asyncio.to_thread(session._connection.request, "GET", "nowhere/roles/x", None, missing_ok=True)
        session._connection._adapter.token = ""  # do not revoke the root token


async def test_wrong_auth_mount_raises_an_error_that_names_the_login_path(teller: Teller) -> None:
    with pytest.raises(OpenBaoError) as caught:
        async with teller.session(mount="kubernetes/control-plane"):
            pass
    assert "auth/kubernetes/control-plane/login" in str(caught.value)
