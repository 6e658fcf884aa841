"""Follows the manual after an import of RabbitMQ's definitions, and runs the doctor on a broker that lacks nodes."""

import asyncio
import json
import re
import shlex
from pathlib import Path

import pytest

from activities.api.planes.openbao import TENANT_STORE
from deploy.local import kube
from deploy.local.parts import rabbitmq, stores
from deploy.local.provide import rabbitmq as installed
from tests import ROOT
from tests.support.command_line import closed_port, found, run
from tests.support.pages import Block, blocks
from tests.support.stack.shell import Shell
from tests.support.stack.stage import Stage, condition, until
from tests.support.stack.vhosts import Bus, bus_of, closed, connect, is_open, needs_broker, opens

pytestmark = [pytest.mark.timeout(900), needs_broker]

PAGE = ROOT / "docs" / "how-to" / "restore.md"
HEADING = "## If RabbitMQ's definitions were imported"


def documented_commands() -> list[Block]:
    lines = PAGE.read_text().splitlines()
    first = lines.index(HEADING) + 1
    end = next((number for number in range(first, len(lines)) if lines[number].startswith("## ")), len(lines))
    return [block for block in blocks(PAGE, "sh") if first < block.line <= end]


def shell_with_exec(stage: Stage, home: Path) -> Shell:
    """Returns a shell whose `kubectl exec` runs its command on this machine, because the stack has no pods."""
    variables = rabbitmq.environment(stage.stack, rabbitmq.SINGLE_NODE)
    program = installed.installation(stage.stack.home).scripts / "rabbitmqctl"
    rabbitmqctl = shlex.join(["env", *(f"{name}={value}" for name, value in variables.items()), str(program)])
    scripts = {
        "rabbitmqctl": f'exec {rabbitmqctl} "$@"',
        "kubectl": f'[ "$3 $5" = "exec --" ] && shift 5 && exec "$@"\nexec {kube.tool("kubectl")} "$@"',
    }
    for name, script in scripts.items():
        (home / name).write_text(f"#!/bin/sh\n{script}\n")
        (home / name).chmod(0o700)
    return Shell(stage, home)


async def user_warnings(shell: Shell) -> list[dict[str, str]]:
    report = json.loads(await shell.run("c5c3-orders doctor -o json || true"))
    warnings = [check for check in report["checks"] if check["state"] == "warn"]
    return [check for check in warnings if re.match(r"RabbitmqCluster .*user", check["text"])]


def command_in(text: str) -> str:
    return text[text.index("kubectl ") :]


async def add_user(bus: Bus, name: str, vhost: str) -> None:
    await bus.api("PUT", f"/users/{name}", {"password": "foreign", "tags": ""})
    await bus.api("PUT", f"/permissions/{vhost}/{name}", {"configure": ".*", "write": ".*", "read": ".*"})


async def test_documented_steps_reject_every_revoked_password_after_an_import(bus, tmp_path):
    shell = shell_with_exec(bus.stage, tmp_path)
    declare_again, doctor, list_expected_users = documented_commands()
    async with bus_of(bus.stage) as other_plane:
        deleted = [
            bus.order(),
            bus.order(cluster="target"),
            bus.order(deletionPolicy="Retain"),
            other_plane.order(deletionPolicy="Retain"),
        ]
        rotated = [bus.order(), bus.order(cluster="target")]
        recreated, in_grace, neighbor, revoked = bus.order(), bus.order(), other_plane.order(), bus.order()
        revoked.namespace = "team-b"
        orders = [*deleted, *rotated, recreated, in_grace, neighbor, revoked]
        await asyncio.gather(*(order.place() for order in orders))
        await asyncio.gather(*(order.is_ready() for order in orders))
        old = [await order.url() for order in (*deleted, *rotated, recreated, revoked)]
        kept = [await order.url() for order in (in_grace, neighbor)]
        foreign = f"{neighbor.vhost}-monitoring"
        await add_user(bus, foreign, neighbor.vhost)
        definitions = await bus.api("GET", "/definitions")

        try:
            await shell.run(f"c5c3-orders rotate {in_grace.workflow_id}")
            await asyncio.gather(*(order.remove() for order in (*deleted, recreated)))
            await (await recreated.place()).is_ready()
            await asyncio.gather(*(shell.run(f"c5c3-orders rotate --now {order.workflow_id}") for order in rotated))
            await shell.run(f"c5c3-orders pause {rotated[0].workflow_id}; c5c3-orders pause {recreated.workflow_id}")
            await shell.run("c5c3-orders revoke team-b --yes")
            kept += [await order.url() for order in (*rotated, recreated, in_grace)]
            assert [await opens(url) for url in old] == [False] * len(old)
            assert await user_warnings(shell) == []

            await bus.api("POST", "/definitions", definitions)
            assert [await opens(url) for url in old] == [True] * len(old)
            async with connect(old[0]) as intruder, connect(await neighbor.url()) as client:
                await shell.follow([declare_again])
                await until(lambda: opens(old[-2]), lambda is_accepted: not is_accepted)
                await shell.follow([doctor])
                (warning,) = await user_warnings(shell)
                assert await opens(old[0]), "the doctor deletes nothing"
                await shell.run(command_in(warning["remedy"]))
                await closed(intruder)
                assert await is_open(client)

            assert [await opens(url) for url in old] == [False] * len(old)
            assert [await opens(url) for url in kept] == [True] * len(kept)
            assert await bus.api("GET", f"/users/{foreign}")
            assert await user_warnings(shell) == []
            expected = (await shell.follow([list_expected_users])).split()
            assert {f"{in_grace.vhost}-v1", f"{in_grace.vhost}-v2"} <= set(expected)
            assert f"{revoked.vhost}-v1" not in expected
        finally:
            await shell.run("kubectl delete leases -A -l c5c3.io/lockout")
            for order in (rotated[0], recreated):
                await shell.run(f"c5c3-orders unpause {order.workflow_id} || true")
            await bus.api("DELETE", f"/users/{foreign}")
            for order in deleted:
                await bus.api("DELETE", f"/vhosts/{order.vhost}")


async def test_doctor_prints_working_commands_for_a_broker_that_it_cannot_reach(bus, tmp_path):
    shell = shell_with_exec(bus.stage, tmp_path)
    with closed_port() as address:
        await bus.edit_cluster({"metadata": {"annotations": {"rabbitmq.com/operator-connection-uri": address}}})
        report = await run(bus.stage.stack, "doctor", "-o", "json")
    for subject, output in (("revoked users", rabbitmq.ADMIN), ("missing nodes", "stack@localhost")):
        check = found(report, f"RabbitmqCluster {bus.ground.namespace}/", f"not checked for {subject}")
        assert check["skipped"]
        assert output in await shell.run(command_in(check["text"]))


async def test_doctor_warns_of_a_broker_with_fewer_nodes_than_replicas(bus, tmp_path):
    subject = f"RabbitmqCluster {bus.ground.namespace}/"
    # The store of a new ControlPlane waits for its certificate, and the doctor fails until then.
    await until(
        lambda: bus.ground.get(stores.STORES["SecretStore"], TENANT_STORE),
        lambda store: condition(store, "Ready").get("status") == "True",
    )
    healthy = await run(bus.stage.stack, "doctor", "-o", "json")
    await bus.edit_cluster({"spec": {"replicas": 3}})
    split = await run(bus.stage.stack, "doctor", "-o", "json")

    warning = found(split, subject, "spec.replicas")
    assert (warning["state"], split.code) == ("warn", healthy.code)
    assert found(healthy, subject, "spec.replicas")["state"] == "ok"
    assert "stack@localhost" in await shell_with_exec(bus.stage, tmp_path).run(command_in(warning["remedy"]))
