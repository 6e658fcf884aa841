"""Runs the manual's recipes for application teams, with the real Celery and Django."""

import asyncio
import json
import shlex
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from deploy.local.parts import openbao
from deploy.local.provide import venvs
from tests import ROOT
from tests.support.deploy import recipes
from tests.support.pages import blocks_under, commands_under
from tests.support.stack.databases import Estate
from tests.support.stack.people import editor
from tests.support.stack.revoke_requests import whole_tenant
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]
HOW_TO = ROOT / "docs" / "how-to"
PAGE = HOW_TO / "applications.md"


@dataclass
class Application:
    """Runs commands in `folder` as the container of a pod in team-a. `programs` stands in for its image."""

    shell: Shell
    folder: Path
    programs: Path

    def save_code(self, heading):
        (code,) = blocks_under(PAGE, heading, "python")
        recipes.save(self.folder, {code.text.splitlines()[0].removeprefix("# "): code.text})

    def save_variables(self, variables):
        recipes.save(self.folder, {"pod.yaml": json.dumps({"containers": [yaml.safe_load(variables)]})})

    def in_pod(self, command):
        # Celery would load Django if it had this variable too.
        settings = "DJANGO_SETTINGS_MODULE=settings" if command.startswith("django-admin") else ""
        return f"in-pod -n team-a pod.yaml env PYTHONPATH=. {settings} {self.programs}/{command.strip()}"

    async def run(self, script):
        return await self.shell.run(f"cd {shlex.quote(str(self.folder))}\n{script}")


@pytest.fixture
async def application(real_stack, tmp_path):
    (tmp_path / "home").mkdir()
    venv = await venvs.provide(real_stack.stack.home, "applications")
    async with editor(real_stack, "team-a") as login:
        yield Application(Shell(real_stack, tmp_path / "home", **login), tmp_path, venv / "bin")


def variables_under(heading, page=HOW_TO / "consumers.md"):
    (block,) = blocks_under(page, heading, "yaml")
    return block.text


CELERY = """
{worker} > worker.log 2>&1 &
trap 'kill $! || true; wait; cat worker.log' EXIT
{call}
timeout 120 sh -c 'until grep -q "succeeded in" worker.log; do sleep 1; done'
{ping}
"""


@needs_broker
async def test_celery_runs_a_task_before_and_after_a_rotation(bus, application):
    order = await bus.ready("jobs")
    application.save_variables(variables_under("Use a vhost"))
    application.save_code("Celery")
    (worker,) = commands_under(PAGE, "Celery")
    script = CELERY.format(
        worker=application.in_pod(worker),
        call=application.in_pod("celery --app tasks call tasks.add --args '[40, 2]'"),
        ping=application.in_pod("celery --app tasks inspect ping --timeout 10"),
    )
    for _ in range(2):
        output = await application.run(script)
        assert ("s: 42\n" in output, "pong" in output, "Traceback" in output) == (True, True, False), output
        await application.run("c5c3-orders rotate --now rmqvhost/jobs -n team-a --timeout 2m")

    url = shlex.quote(await order.url())
    call = application.in_pod(f"celery --broker {url} call tasks.add")
    assert "No such transport: rabbit" in await application.run(f"! {call}")


DJANGO_PROJECT = {
    "sitecustomize.py": "import pymysql\npymysql.install_as_MySQLdb()\n",
    "test_schema.py": """
from django.db import connection
from django.test import TestCase

class Schema(TestCase):
    def test_name(self):
        with connection.cursor() as cursor:
            cursor.execute("SELECT DATABASE()")
            self.assertEqual(cursor.fetchone(), ("shop_test",))
""",
}
"""PyMySQL replaces Django's default driver, which needs a C compiler."""


async def test_django_uses_an_ordered_database_and_runs_its_tests_in_a_second_one(real_stack, application):
    estate = Estate(real_stack, CP.namespace, openbao.connection(real_stack.stack).client())
    main, second = estate.database("shop-db", policy="Delete", with_url=True), estate.database("shop-test")
    recipes.save(application.folder, DJANGO_PROJECT)
    application.save_code("Django")
    variables = variables_under("Use a database")
    (run_tests,) = commands_under(PAGE, "Test and shadow databases")
    query = "from django.db import connection as c; c.ensure_connection(); print(c.settings_dict['NAME'])"
    connect = application.in_pod(f"django-admin shell -c {shlex.quote(query)}")
    try:
        await main.place()
        await application.shell.run("kubectl apply -f -", variables_under("Test and shadow databases", PAGE))
        await asyncio.gather(main.is_ready(), second.is_ready())

        application.save_variables(variables)
        assert "shop_db" in await application.run(connect)
        assert "Access denied" in await application.run(f"! {application.in_pod(run_tests)}")

        application.save_variables(variables.replace("shop-db", "shop-test"))
        for _ in range(2):
            output = await application.run(application.in_pod(run_tests))
            assert ("Ran 1 test" in output, await second.has_schema()) == (True, True), output

        reference = {"secretKeyRef": {"name": "shop-db-credentials", "key": "url"}}
        application.save_variables(json.dumps({"env": [{"name": "DATABASE_URL", "valueFrom": reference}]}))
        assert "mysql+pymysql" in await application.run(f"! {connect}")
    finally:
        await asyncio.gather(main.delete(), second.delete())
        await asyncio.gather(main.gone(), second.gone())


@needs_broker
async def test_loop_for_a_departed_teammate_revokes_every_credential_but_the_services(real_stack, tmp_path):
    (loop,) = commands_under(HOW_TO / "rotate.md", "When someone leaves the team")
    (tmp_path / "editor").mkdir()
    async with whole_tenant(real_stack, tmp_path) as tenant, editor(real_stack, "team-a") as login:
        copied = await tenant.delivered()
        await Shell(real_stack, tmp_path / "editor", **login).run(loop.replace("team-ext", "team-a"), seconds=500)
        assert await tenant.accepted(copied) == {"service"}
        assert await tenant.accepted(await tenant.delivered()) == set(copied)
