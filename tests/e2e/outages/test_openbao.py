"""Databases while OpenBao is sealed or refuses the worker, and while the worker restarts."""

import asyncio
import base64
import json
import time

import pytest

from deploy.local.parts import openbao, operator
from deploy.openbao.bootstrap import Bootstrap
from tests.support.audit import Audit, writes
from tests.support.fakes.scripted_openbao import expired
from tests.support.stack.databases import (
    CLIENT,
    LOGIN,
    LOGOUT,
    Estate,
    Witness,
    logged_out,
    removed_in,
    sealed,
)
from tests.support.stack.logs import Log, complete
from tests.support.stack.scenarios import Scenario, side_by_side
from tests.support.stack.stage import Stage, condition, unique, until

pytestmark = pytest.mark.timeout(900)

SEALED, UNSEALED = "OpenBao is sealed", "OpenBao is unsealed"


@pytest.mark.row("M13", "M25")
async def test_sealed_openbao_is_reported_blocks_deletion_and_orders_recover(real_stack: Stage, ground: Estate) -> None:
    async with side_by_side(
        new_order_and_deletion_wait_for_openbao(real_stack, ground),
        sealed_openbao_is_logged_as_warnings_without_stack_traces(ground),
    ) as reach:
        async with sealed(real_stack):
            await reach(SEALED)
        await reach(UNSEALED)


async def new_order_and_deletion_wait_for_openbao(real_stack: Stage, ground: Estate) -> Scenario:
    before, after = ground.database(unique("before")), ground.database(unique("after"))
    await before.place()
    await before.is_ready()

    yield SEALED
    since = time.time()
    await after.place()
    await before.delete()
    said = await after.reads("DatabaseReady", "OpenBaoError")
    assert "503" in said["message"]
    assert "sealed" in said["message"]
    assert condition(await after.live(), "DeliveryReady")["reason"] == "WaitingForCredentials"
    held = await until(before.live, lambda live: "removing OpenBao" in condition(live, "Ready").get("message", ""))
    message = condition(held, "Ready")["message"]
    assert message.startswith(f'removing OpenBao database role "{before.role}"')
    assert removed_in(real_stack, since, before.name) == []
    assert len(await before.children()) == 6

    yield UNSEALED
    await after.is_ready(120)
    await before.gone(120)
    assert await before.users() == set()


async def sealed_openbao_is_logged_as_warnings_without_stack_traces(ground: Estate) -> Scenario:
    """OpenBao is sealed: steps fail and are tried again. No stack traces, and every line belongs to its order."""
    order = ground.database(unique("troubled"))
    await order.place()
    await order.is_ready()
    log, watched = Log(ground.stage, "worker"), Log(ground.stage, "watcher")

    yield SEALED
    await order.annotate(**{"example.org/look": "now"})
    await order.reads("DatabaseReady", "OpenBaoError")

    yield UNSEALED
    await order.is_ready(120)
    lines = log.lines(order.workflow_id)
    failed = [
        line for line in lines if line["message"].startswith("the step failed (OpenBaoError): OpenBao returned 503")
    ]
    assert failed
    assert all(line["level"] == "WARNING" for line in failed)
    complete(lines)
    for line in (*log.lines(), *watched.lines()):
        assert "Traceback" not in json.dumps(line)


@pytest.mark.row("M13", "M14")
async def test_refused_openbao_login_names_the_setup_scripts_and_leaks_no_secret(
    real_stack: Stage, ground: Estate
) -> None:
    """The token is read at each login, so breaking and repairing it take effect immediately."""
    file = operator.token_file(real_stack.stack)
    token = file.read_text()
    first = await ground.database(unique("known")).place()
    await first.is_ready()
    order = ground.database(unique("unknown"))
    stranger = "not.a.token"
    file.write_text(stranger)
    try:
        await order.place()
        said = (await order.reads("DatabaseReady", "OpenBaoError"))["message"]
        for word in ("403", "setup-auth", "setup-policies", "setup-database-tenant", "auth/kubernetes/mana"):
            assert word in said
        assert stranger not in said
    finally:
        file.write_text(token)
    await order.is_ready(120)

    # The role of the login is not there.
    mapping = "auth/kubernetes/management/role/c5c3-operator"
    kept = (await asyncio.to_thread(ground.bao.read, mapping))["data"]
    unmapped = ground.database(unique("unmapped"))
    await asyncio.to_thread(ground.bao.delete, mapping)
    try:
        await unmapped.place()
        said = (await unmapped.reads("DatabaseReady", "OpenBaoError"))["message"]
        for word in ("c5c3-operator", "setup-auth", "setup-policies", "setup-database-tenant"):
            assert word in said
    finally:
        await asyncio.to_thread(ground.bao.write_data, mapping, data=kept)
    await unmapped.settles(120)  # otherwise its last session overlaps the next order's

    # With the policy missing, login works and reading the role fails. The token is still revoked.
    name = "c5c3-operator"
    policy = await asyncio.to_thread(ground.bao.sys.read_policy, name)
    refused = ground.database(unique("refused"))
    witness, began = Witness(real_stack), time.time()
    await asyncio.to_thread(ground.bao.sys.create_or_update_policy, name, 'path "nothing" { capabilities = ["read"] }')
    try:
        await refused.place()
        said = (await refused.reads("DatabaseReady", "OpenBaoError"))["message"]
        assert "403" in said
        assert refused.role in said
    finally:
        rules = policy["data"]["rules"] if "data" in policy else policy["rules"]
        await asyncio.to_thread(ground.bao.sys.create_or_update_policy, name, rules)
        real_stack.provoke(began, time.time() + 3)
    asked = await until(witness.asked, logged_out)
    assert f"read database/mariadb/roles/{refused.role}!" in asked
    await refused.is_ready(120)


@pytest.mark.row("M13")
async def test_expired_client_certificate_is_reported_and_its_replacement_is_picked_up(
    real_stack: Stage, ground: Estate
) -> None:
    """cert-manager would renew in time, so the test substitutes an expired certificate."""
    first = await ground.database(unique("valid")).place()
    await first.is_ready()
    kept = await ground.get("secrets", CLIENT)
    assert kept is not None
    certificate, key = expired(openbao.authority_pair(real_stack.stack))
    encoded = {"tls.crt": base64.b64encode(certificate).decode(), "tls.key": base64.b64encode(key).decode()}
    order = ground.database(unique("expired"))
    async with real_stack.without("cert-manager"):
        await ground.patch("secrets", CLIENT, {"data": encoded})
        try:
            await order.place()
            said = (await order.reads("DatabaseReady", "OpenBaoError"))["message"]
            assert "certificate" in said
            assert "expired" in said
        finally:
            await ground.patch("secrets", CLIENT, {"data": kept["data"]})
    await order.is_ready(120)


@pytest.mark.row("M16", "M27")
async def test_repeated_resyncs_and_a_worker_restart_create_no_database_user_and_write_nothing(
    real_stack: Stage, ground: Estate
) -> None:
    order = await ground.database(unique("steady")).place()
    await order.settles()
    before, users = await order.external(), await order.users()
    assert (await order.describe()).get("nextLookSeconds") is None, "a Ready order polls"
    witness, read = Witness(real_stack), f"read database/mariadb/roles/{order.role}"
    await order.resync()
    assert await witness.asked() == [LOGIN, read, *order.query, *order.query, LOGOUT], "its user and its mark"

    witness = Witness(real_stack)
    audits = [(Audit(real_stack.stack), order.namespace), (Audit(real_stack.stack), ground.namespace)]
    for _ in range(9):
        await order.resync()
    await real_stack.kill("worker")
    await real_stack.start("worker")
    await order.resync()
    after = await order.external()
    assert (before or {})["metadata"] == (after or {})["metadata"]
    assert (before or {})["status"] == (after or {})["status"]
    assert await order.users() == users
    asked = [one for audit, namespace in audits for one in await audit.asked(namespace)]
    assert [one for one in writes(asked) if order.name in one] == []
    told = await witness.asked()
    assert set(told) == {LOGIN, read, *order.query, LOGOUT}, "its role is not written, and no credential is fetched"
    passes, cut = told.count(read), told.count(LOGIN) - told.count(read)
    assert passes in (10, 11, 12), "the restarted worker may find a pass of its own to make"
    assert cut in (0, 1), "a ring may cut a look short while it logs in"
    assert told.count(LOGOUT) in (passes, passes + cut)


@pytest.mark.row("M30")
async def test_repeating_the_bootstrap_keeps_the_allowed_roles(ground: Estate) -> None:
    connection = openbao.connection(ground.stage.stack)
    before = await asyncio.to_thread(ground.bao.read, f"database/mariadb/config/{ground.tenant.name}")
    for _ in range(2):
        await ground.onboard()
        await asyncio.to_thread(Bootstrap(connection).policies)
    after = await asyncio.to_thread(ground.bao.read, f"database/mariadb/config/{ground.tenant.name}")
    assert before["data"]["allowed_roles"] == after["data"]["allowed_roles"]
    assert after["data"]["allowed_roles"] == [ground.tenant.name, f"order.{ground.namespace}.*"]
