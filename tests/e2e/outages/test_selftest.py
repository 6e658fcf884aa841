"""`c5c3-orders selftest` with only the role `edit`, on a sound installation and on broken ones."""

import asyncio
import json
import signal
import sys
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from deploy.local.parts import keystone
from tests import ROOT
from tests.support.command_line import closed_port, run
from tests.support.stack.gateway import gateway_before_keystone, logins
from tests.support.stack.people import editor
from tests.support.stack.stage import ORDERS, until

pytestmark = pytest.mark.timeout(600)
COMMAND = ("selftest", "-n", "team-a", "--plane", "openstack/cp", "-o", "json")
KINDS = ("keystoneprojects", "keystoneusers", "keystoneroleassignments", "keystoneapplicationcredentials")


class Tester:
    __test__ = False

    def __init__(self, stage, variables):
        self._stage = stage
        self._variables = variables
        self._command = (*COMMAND, "--auth-url", keystone.auth_url(stage.stack))

    async def run(self, *words):
        return await run(self._stage.stack, *self._command, *words, **self._variables)

    @asynccontextmanager
    async def started(self, *words):
        """Yields the process once it has created its four orders."""
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "worker.cli", *self._command, *words,
            env=self._variables, cwd=ROOT, stdout=asyncio.subprocess.PIPE,
        )  # fmt: skip
        try:
            await until(self.orders, lambda orders: len(orders) == len(KINDS))
            yield process
        finally:
            if process.returncode is None:
                process.terminate()
                await process.wait()

    async def orders(self):
        return [
            order
            for kind in KINDS
            for order in await kube.items(self._stage.stack, "management", f"{kind}.c5c3.io", None, "c5c3.io/selftest")
        ]


@pytest.fixture
async def tester(real_stack):
    async with editor(real_stack, "default", "team-a") as variables:
        person = Tester(real_stack, variables)
        yield person
    assert await person.orders() == []
    rows = [*await real_stack.keystone.projects(), *await real_stack.keystone.users()]
    assert [row["name"] for row in rows if row["name"].startswith("selftest-")] == []


async def result_of(process):
    out, _ = await process.communicate()
    return json.loads(out)


def failure(result):
    """The one step that has failed."""
    assert not result["passed"]
    (step,) = [step for step in result["steps"] if not step["passed"]]
    return step


async def test_every_step_passes_on_a_sound_installation(tester):
    said = await tester.run("--role", "reader")
    assert said.code == 0, said
    assert [step["name"] for step in said.json["steps"]] == ["order", "login", "rotate", "delete", "refusal"]
    assert (said.json["passed"], said.json["left"]) == (True, [])


@pytest.mark.parametrize(
    ("words", "cause", "remedy"),
    [
        (("-n", "default"), "NamespaceNotAssigned", "plane assign"),
        (("--role", "admin"), "RoleNotAllowed", "--role"),
        (("--plane", "openstack/typo"), "ControlPlaneNotFound", "--plane"),
        (("-n", "kube-system"), "403", "cannot create"),
    ],
)
async def test_refusal_is_reported_without_waiting_for_the_timeout(tester, words, cause, remedy):
    said = await tester.run(*words, "--timeout", "1h")
    step = failure(said.json)
    assert (said.code, step["name"], said.json["left"]) == (1, "order", [])
    assert cause in step["message"]
    assert remedy in step["message"] + step["remedy"]


async def test_stopped_worker_is_named(real_stack, tester):
    async with real_stack.without("worker"):
        step = failure((await tester.run("--timeout", "5s")).json)
    assert "no status yet" in step["message"]
    assert "the worker and the watcher are running" in step["remedy"]


async def test_korc_without_role_assignments_is_named(real_stack, tester):
    crd = (
        "management",
        "customresourcedefinitions.apiextensions.k8s.io",
        None,
        "roleassignments.openstack.k-orc.cloud",
    )
    versions = (await kube.get(real_stack.stack, *crd))["spec"]["versions"]
    unserved = [{**version, "served": False} for version in versions]
    async with real_stack.without("standin-roleassignment"):
        await kube.patch(real_stack.stack, *crd, {"spec": {"versions": unserved}})
        try:
            step = failure((await tester.run("--timeout", "50s")).json)
        finally:
            await kube.patch(real_stack.stack, *crd, {"spec": {"versions": versions}})
    assert "has no RoleAssignment CRD" in step["message"]


async def test_unreachable_keystone_fails_the_login_and_the_team_is_deleted(tester):
    with closed_port() as address:
        step = failure((await tester.run("--auth-url", f"https://{address}")).json)
    assert step["name"] == "login"
    assert "is unreachable" in step["message"]


async def test_address_without_tls_is_not_taken_for_a_bad_certificate(real_stack, tester):
    said = await tester.run("--auth-url", f"https://127.0.0.1:{real_stack.stack.ports['temporal-ui']}")
    assert "did not respond with TLS" in failure(said.json)["message"]


async def test_404_of_a_proxy_is_no_refusal(real_stack, tester):
    async with gateway_before_keystone(real_stack) as gateway, tester.started("--timeout", "45s") as process:
        await until(tester.orders, lambda orders: all("deletionTimestamp" in order["metadata"] for order in orders))
        process.send_signal(signal.SIGSTOP)
        try:
            await until(tester.orders, lambda orders: not orders)
            with gateway.answering(404, to=logins):
                process.send_signal(signal.SIGCONT)
                step = failure(await result_of(process))
        finally:
            if process.returncode is None:
                process.send_signal(signal.SIGCONT)
    assert step["name"] == "refusal"
    assert "could not be confirmed" in step["message"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
async def test_team_is_deleted_after_a_signal(tester, number):
    async with tester.started() as process:
        process.send_signal(number)
        result = await result_of(process)
    assert (process.returncode, failure(result)["message"], result["left"]) == (130, "interrupted", [])


async def test_order_that_cannot_go_is_named_and_a_replaced_order_is_spared(real_stack, tester):
    here = real_stack.stack
    users = "keystoneusers.c5c3.io"
    async with real_stack.without("worker"), tester.started("--timeout", "10s") as process:
        project, user, *_ = await tester.orders()
        held = ("management", users, "team-a", user["metadata"]["name"])
        replaced = ("management", ORDERS, "team-a", project["metadata"]["name"])
        process.send_signal(signal.SIGSTOP)
        try:
            await kube.patch(here, *held, {"metadata": {"finalizers": ["example.com/hold"]}})
            await real_stack.delete(*replaced)
            metadata = {key: project["metadata"][key] for key in ("name", "namespace", "labels")}
            await kube.apply(here, "management", [{**project, "metadata": metadata}])
        finally:
            process.send_signal(signal.SIGCONT)
        result = await result_of(process)
        spared = await kube.get(here, *replaced)
        await real_stack.delete(*replaced)
        await kube.patch(here, *held, {"metadata": {"finalizers": None}})
    assert spared is not None
    assert (process.returncode, result["left"]) == (1, [f"KeystoneUser:team-a/{held[-1]}"])


async def test_keystone_without_the_method_application_credential_is_named(real_stack, tester):
    async with real_stack.keystone_rules(auth={"methods": "password,token"}):
        step = failure((await tester.run()).json)
    assert step["name"] == "login"
    assert "`[auth] methods`" in step["message"]
    assert "unsupported method" in step["message"]
