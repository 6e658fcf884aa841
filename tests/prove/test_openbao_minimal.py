"""The stack sets up OpenBao with --minimal. That is enough for every kind, and the upgrade steps add nothing."""

import asyncio
import json
import re

import pytest

from deploy.local.parts import openbao
from tests import ROOT
from tests.support.deploy.openbao import MINIMAL, contents
from tests.support.pages import commands_under
from tests.support.stack.every_kind import serve_and_remove_every_kind
from tests.support.stack.shell import Shell, for_openbao

pytestmark = pytest.mark.timeout(900)

LOGIN = """
login=(--url "$BAO_ADDR" --ca "$BAO_CACERT" --cert "$BAO_CLIENT_CERT" --key "$BAO_CLIENT_KEY" --token-file -)
"""


async def test_every_kind_works_on_exactly_the_minimal_layout_after_the_upgrade_steps(real_stack, tmp_path):
    bao = openbao.connection(real_stack.stack)
    shell = Shell(real_stack, tmp_path, **for_openbao(real_stack))
    assert await asyncio.to_thread(contents, bao) == MINIMAL, "this test needs a new stack, as in `make prove`"

    (upgrade,) = [text for text in commands_under(ROOT / "docs" / "upgrades.md", "Steps") if " openbao " in text]
    address = f"--address 127.0.0.1:{real_stack.stack.ports['mariadb']}"
    without_option = [
        'c5c3-orders openbao all "${login[@]}"',
        f'c5c3-orders openbao setup-database-tenant openstack cp {address} "${{login[@]}}"',
    ]
    for command in (upgrade, *without_option):
        await shell.run(LOGIN + command, stdin=bao.token)

    await serve_and_remove_every_kind(real_stack)
    assert await asyncio.to_thread(contents, bao) == MINIMAL
    report = json.loads(await shell.run("c5c3-orders doctor -o json || true"))
    checks = [check for check in report["checks"] if re.search("OpenBao|SecretStore", check["text"])]
    assert {check["state"] for check in checks if check["area"] == "planes"} == {"ok"}, checks
