"""Two minutes of `make chaos`, and the proof that its auditor can fail."""

import asyncio
import time

import pytest

from deploy.local.parts import mariadb
from tests.chaos import auditor
from tests.chaos.run import Run
from tests.support.stack.stage import until
from tests.support.stack.workers import second_worker

pytestmark = pytest.mark.timeout(1800)


async def test_two_minutes_of_random_faults_violate_no_invariant(real_stack):
    began = time.time()
    async with second_worker(real_stack.stack):
        result = await Run(real_stack, seed=1).play(120)
    real_stack.provoke(began, time.time())
    assert result.violations == []
    assert all(result.counts.values())


async def test_chaos_auditor_reports_violations_that_were_planted_on_purpose(real_stack):
    run, keystone = Run(real_stack, seed=1), real_stack.keystone
    named = {f"{each.sort}{each.name[-1]}": each for each in run.bundles}
    tenant, entry, absent = named["tenant0"], named["entry0"], named["database0"]

    async def found():
        return {
            each.sort for each in await auditor.violations(real_stack, run.bundles, run.people.foreign, run.clients)
        }

    for bundle in (tenant, entry):
        await run.people.place(bundle)
    await run.people.make_by_hand(named["entry2"])
    assert (await run.settle(), await found()) == ([], set())
    (service,), (theirs,) = await keystone.services(name=entry.name), run.people.foreign

    twin = await keystone.create("services", name=entry.name, type=entry.name)
    assert await found() == {"twice"}
    await keystone.delete("services", twin["id"])
    await asyncio.to_thread(mariadb.execute, real_stack.stack, (f"CREATE DATABASE {absent.name}", ()))
    assert await found() == {"left over"}
    await asyncio.to_thread(mariadb.execute, real_stack.stack, (f"DROP DATABASE {absent.name}", ()))
    named["tenant4"].kept_id = "0" * 32  # Keystone has neither that project nor its group's role
    assert await found() == {"missing", "foreign"}
    named["tenant4"].kept_id = ""
    await keystone.delete("endpoints", (await keystone.endpoints(service["id"]))[0]["id"])
    assert await found() == {"missing"}
    await keystone.delete("services", theirs.id)
    assert await found() == {"missing", "foreign"}

    password = (await tenant.first.delivered())["password"]
    for bundle in (tenant, entry):
        await run.people.delete(bundle)
    assert await run.settle() == []
    again = await keystone.create("users", name=tenant.name, domain_id="default", password=password)
    assert await found() == {"left over", "foreign", "outlived"}
    await keystone.delete("users", again["id"])


async def test_chaos_administrator_detects_a_disabled_user_that_was_reenabled(real_stack):
    run = Run(real_stack, seed=1)
    administrator, tenant = run.administrator, run.bundles[0]
    await run.people.place(tenant)
    assert await run.settle() == []

    await administrator.ban(tenant, seconds=600)
    (ban,) = administrator.bans
    await until(administrator.follow, lambda _: administrator.done["found disabled"] > 0)
    assert administrator.violations == []
    await real_stack.keystone.request("PATCH", f"/users/{ban.user_id}", {"user": {"enabled": True}})
    await administrator.follow()
    assert [each.sort for each in administrator.violations] == ["unbanned"]

    await run.people.delete(tenant)
    assert await run.settle() == []
