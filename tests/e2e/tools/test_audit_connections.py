"""`c5c3-orders audit` reports outdated database connections in the real OpenBao, and its command updates them."""

import asyncio
import json

import pytest

from deploy.local import kube
from deploy.local.authority import authority
from deploy.local.parts import mariadb, planes
from tests import ROOT
from tests.support.pages import blocks
from tests.support.stack.databases import estate
from tests.support.stack.shell import Shell, for_openbao

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]


async def token_with(ground, policy):
    name = f"audit-{ground.namespace}-{len(policy)}"
    await asyncio.to_thread(ground.bao.sys.create_or_update_acl_policy, name, policy)
    created = await asyncio.to_thread(ground.bao.auth.token.create, policies=[name], ttl="15m")
    return created["auth"]["client_token"]


async def test_audit_reports_a_0_4_0_connection_a_new_server_and_a_renewed_ca_until_its_command_is_run(
    real_stack, tmp_path
):
    stack = real_stack.stack
    shell = Shell(real_stack, tmp_path, **for_openbao(real_stack))
    password = mariadb.root_password(stack)
    (policy,) = [block.text for block in blocks(ROOT / "docs" / "how-to" / "audit.md", "none")]
    async with estate(real_stack) as ground:
        path = f"database/mariadb/config/keystone-{ground.namespace}"
        token = await token_with(ground, policy)

        async def audit(token=token):
            """Other tests may have left findings, so the exit code is only compared with the result."""
            command = f"BAO_TOKEN=$(cat) c5c3-orders audit --plane {ground.namespace}/cp -o json && echo 0 || echo $?"
            printed = await shell.run(command, stdin=token)
            assert password not in printed
            document, _, code = printed.rstrip().rpartition("\n")
            result = json.loads(document)
            assert (result["errors"], int(code)) == ([], 1 if result["findings"] else 0)
            assert "connection" not in str(result["findings"])
            return result["notes"], result["skipped"]

        async def command_of_note(*words):
            (note,), skipped = await audit()
            assert (note["problem"], skipped) == ("outdated", [])
            assert [word for word in words if word not in note["text"]] == []
            return note["remedy"].partition(", run: ")[2]

        assert await audit() == ([], [])

        current = (await asyncio.to_thread(ground.bao.read, path))["data"]
        url = f"{{{{username}}}}:{{{{password}}}}@tcp(127.0.0.1:{ground.port})/"
        as_0_4_0 = {"connection_url": url, "password": password, "verify_connection": False}
        await asyncio.to_thread(ground.bao.write_data, path, data=as_0_4_0)
        notes, (skipped,) = await audit(await token_with(ground, policy.replace("config/", "other/")))
        assert (notes, f"the token is not allowed to read {path}" in skipped) == ([], True)
        await shell.run(await command_of_note("read-only", "timeouts", "tls=preferred"))
        assert (await asyncio.to_thread(ground.bao.read, path))["data"] == current
        assert await audit() == ([], [])

        await ground.patch(
            "mariadbs.k8s.mariadb.com", "mariadb", {"spec": {"galera": {"enabled": True}, "replicas": 3}}
        )
        command = await command_of_note(f"keystone-{ground.namespace}.2 is missing")
        assert "is not HOST:PORT" in await shell.run(f"{command} || true")
        for host in ("127.0.0.1", "127.0.0.2", "127.0.0.3"):
            command = command.replace("HOST:PORT", f"{host}:{ground.port}", 1)
        await shell.run(command)
        assert await audit() == ([], [])

        tls = {"mode": "verify-full", "caBundleSecretRef": {"name": "ca"}}
        await ground.patch("controlplanes.c5c3.io", "cp", {"spec": {"infrastructure": {"database": {"tls": tls}}}})
        for name, reported in (("first", "does not verify"), ("renewed", "current CA")):
            ca = authority(tmp_path, name).certificate.read_text()
            await kube.apply(stack, "management", [planes.secret(ground.namespace, "ca", **{"ca.crt": ca})])
            await shell.run(await command_of_note(reported))
            assert await audit() == ([], [])
