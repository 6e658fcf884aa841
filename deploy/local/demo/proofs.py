"""Verifies the orders of `make demo` independently of the product: by Keystone's API, by logins and by SQL."""

import asyncio
import base64
import secrets
import tempfile
import time
from typing import Any

import pymysql
import yaml
from rich.console import Console
from temporalio.client import Client

from deploy.local import kube
from deploy.local.commands import run
from deploy.local.demo.orders import (
    CREDENTIAL,
    DATABASES,
    PEOPLE,
    PROJECT,
    PROJECTS,
    SERVICE,
    USER,
    Sample,
)
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import temporal
from deploy.local.parts.keystone import authority_pair
from deploy.local.provide import venvs
from deploy.local.services import reachable

PATIENCE = 60.0


class Surprise(Exception):
    """A check of the demonstration failed."""


async def projects(console: Console, here: Stack) -> None:
    """Compares the ordered projects with Keystone's own list."""
    console.print("\nThe projects according to the Keystone API:")
    async with KeystoneAPI(here) as keystone:
        for sample in PROJECTS:
            name = sample.project_name
            rows = await keystone.projects(name, "default")
            status = (await sample.read(here)).get("status") or {}
            wanted = [status["projectID"]] if "projectID" in status else []
            if sample.refusal and rows and not wanted:  # a service may have ordered the reserved name
                console.print(f"  {name:16} exists, but is not owned by the rejected order")
                continue
            if [row["id"] for row in rows] != wanted:
                raise Surprise(f"Keystone has {len(rows)} projects named {name!r}, ids {[row['id'] for row in rows]}")
            shown_as = f"id {rows[0]['id']}, domain {rows[0]['domain_id']}" if rows else "no such project"
            console.print(f"  {name:16} {shown_as}")


async def service(console: Console, here: Stack) -> None:
    """Logs in as the service would, rotates, and shows that the old password is refused."""
    async with KeystoneAPI(here) as keystone:
        token = await keystone.login_with(await _clouds_yaml(here, SERVICE))
        if token is None:
            raise Surprise("Keystone rejected the delivered credentials")
        roles = ", ".join(sorted(role["name"] for role in token["roles"]))
        catalog = [entry for entry in token["catalog"] if entry["name"] == SERVICE.name]
        console.print(f"\n  logged in with Secret {SERVICE.namespace}/{SERVICE.name}-credentials: roles {roles}")
        console.print(
            f"  the catalog lists {len(catalog[0]['endpoints']) if catalog else 0} endpoints of {SERVICE.name}"
        )
    await _rotate(console, here, SERVICE)


async def tenant(console: Console, here: Stack) -> None:
    """Runs the OpenStack client with each delivered Secret, and rotates both."""
    project = (await PROJECT.read(here))["status"]["projectID"]
    for sample, command in ((USER, "project list --my-projects"), (CREDENTIAL, "token issue -c project_id")):
        output = await openstack(here, await _clouds_yaml(here, sample), command)
        if project not in output:
            raise Surprise(f"`openstack {command}` does not show the project: {output}")
        console.print(f"\n  as {sample.name}, `openstack {command}`: {output}")
        await _rotate(console, here, sample)


async def people(console: Console, here: Stack) -> None:
    """Logs in as a person who is only a member of the group."""
    group = PEOPLE.body["spec"]["group"]["name"]
    async with KeystoneAPI(here) as keystone, keystone.member_of(group) as (name, password):
        token = await keystone.login(name, password, project=PROJECT.name)
    if token is None:
        raise Surprise(f"Keystone rejected a member of {group} on the project {PROJECT.name}")
    roles = ", ".join(sorted(role["name"] for role in token["roles"]))
    console.print(f"\n  a member of {group} logs in to {PROJECT.name} with their own password: roles {roles}")


async def _openstack_client(here: Stack, clouds_file: str) -> list[str]:
    """Returns the command for `openstack`. It gets no OS_ variables, because ours may name a real cloud."""
    client = await venvs.provide(here.home, "openstack") / "bin" / "openstack"
    env = (f"OS_CLIENT_CONFIG_FILE={clouds_file}", "OS_CLOUD=admin", f"OS_CACERT={authority_pair(here).certificate}")
    return ["env", "-i", *env, str(client)]


async def openstack(here: Stack, clouds: str, command: str) -> str:
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write(clouds)
        file.flush()
        client = await _openstack_client(here, file.name)
        remedy = "see `make logs PART=keystone`"
        return (await run(*client, *command.split(), "-f", "value", remedy=remedy)).strip()


async def _rotate(console: Console, here: Stack, sample: Sample) -> None:
    """Rotates. The new credential must log in, and the old one must be refused unless it has a grace period."""
    before = await _clouds_yaml(here, sample)
    client = await Client.connect(temporal.address(here))
    if until := (await sample.read(here))["status"].get("previousCredentialDeleteAt"):
        console.print(f"  rotated by an earlier run: the next rotation would wait until {until}")
        return
    await client.get_workflow_handle(sample.ref.workflow_id).execute_update("rotate")
    deadline = time.monotonic() + PATIENCE
    while (after := await _clouds_yaml(here, sample)) == before:
        if time.monotonic() > deadline:
            raise Surprise(
                f"timed out waiting for the rotation: {sample.shown_condition(await sample.read(here)).get('message')}"
            )
        await asyncio.sleep(0.25)
    overlaps = sample is CREDENTIAL
    outcome = f"the new credential works, and the old one is {'valid for its grace period' if overlaps else 'rejected'}"
    async with KeystoneAPI(here) as keystone:
        if not await keystone.login_with(after) or bool(await keystone.login_with(before)) != overlaps:
            raise Surprise(f"expected after the rotation of {sample.name}: {outcome}")
    console.print(f"  rotated: {outcome}")


async def _clouds_yaml(here: Stack, sample: Sample) -> str:
    """Returns the delivered clouds.yaml. `admin` in it is the plane's cloud name, not the user."""
    text = (await delivered(here, sample)).get("clouds.yaml")
    if not text or yaml.safe_load(text)["clouds"].keys() != {"admin"}:
        raise Surprise(
            f"Secret {sample.namespace}/{sample.name}-credentials has no clouds.yaml for the ControlPlane's cloud"
        )
    return text


async def databases(console: Console, here: Stack) -> None:
    """Logs in with each delivered Secret, and as the refreshed user of the first."""
    first, second = [await delivered(here, sample) for sample in DATABASES]
    for sample, own, other in ((DATABASES[0], first, second), (DATABASES[1], second, first)):
        rows = await _sql(here, own, "CREATE TABLE IF NOT EXISTS demo (word TEXT)", "DELETE FROM demo",
                          "INSERT INTO demo VALUES ('hello')", "SELECT word FROM demo")  # fmt: skip
        try:
            await _sql(here, own, f"SELECT * FROM `{other['database']}`.demo")
        except pymysql.err.OperationalError:
            pass
        else:
            raise Surprise(f"the credential of {sample.name} can read another order's schema {other['database']}")
        console.print(
            f"  {sample.name} wrote and read {rows[0][0]!r} in its schema {own['database']}, and cannot access"
            f" {other['database']}"
        )
    await _refresh(here, DATABASES[0])
    deadline = time.monotonic() + PATIENCE
    while (refreshed := await delivered(here, DATABASES[0]))["username"] == first["username"]:
        if time.monotonic() > deadline:
            raise Surprise("the refreshed credential was not delivered")
        await asyncio.sleep(0.25)
    await _sql(here, refreshed, "SELECT 1")
    console.print(f"  refreshed: {DATABASES[0].name} now logs in as {refreshed['username']}")


async def delivered(here: Stack, sample: Sample) -> dict[str, str]:
    secret = await kube.get(here, sample.cluster, "secrets", sample.namespace, f"{sample.name}-credentials")
    data = (secret or {}).get("data") or {}
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


async def _refresh(here: Stack, sample: Sample) -> None:
    """Forces a refresh by changing an annotation on the ExternalSecret."""
    externals = "externalsecrets.external-secrets.io"
    for raw in await kube.items(here, "management", externals, sample.body["spec"]["controlPlaneRef"]["namespace"]):
        if sample.owns(raw):
            meta = raw["metadata"]
            mark = {"metadata": {"annotations": {"force-sync": secrets.token_hex(4)}}}
            await kube.patch(here, "management", externals, meta["namespace"], meta["name"], mark)


async def _sql(here: Stack, login: dict[str, str], *statements: str) -> list[Any]:
    """Runs the statements with this login and returns the rows of the last one."""
    where = reachable(here, f"{login['host']}:{login['port']}")
    host, _, port = where.rpartition(":")

    def work() -> list[Any]:
        with (
            pymysql.connect(
                host=host,
                port=int(port),
                user=login["username"],
                password=login["password"],
                database=login["database"],
                autocommit=True,
            ) as connection,
            connection.cursor() as cursor,
        ):
            for statement in statements:
                cursor.execute(statement)
            return list(cursor.fetchall())

    return await asyncio.to_thread(work)
