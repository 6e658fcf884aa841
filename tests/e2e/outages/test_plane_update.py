"""The procedures of docs/how-to/planes.md that change a ControlPlane's credential, URL and CA while it has a tenant."""

import shutil
from contextlib import asynccontextmanager
from copy import deepcopy

import pytest
import yaml

from deploy.local.authority import LOCAL_NAMES, authority, issue
from deploy.local.parts import keystone
from tests import ROOT
from tests.support.command_line import run
from tests.support.pages import commands_under
from tests.support.stack.admins import saved
from tests.support.stack.bystander import working_throughout
from tests.support.stack.plane_sites import site_with
from tests.support.stack.stage import until

pytestmark = pytest.mark.timeout(1200)
PAGE = ROOT / "docs" / "how-to" / "planes.md"


def without_credential(plane):
    spec = deepcopy(plane["spec"])
    del spec["korc"]["adminCredential"]["passwordSecretRef"]
    return spec


async def test_advice_for_a_changed_admin_password_changes_only_the_credential(real_stack, tmp_path):
    (procedure,) = commands_under(PAGE, "Change the admin credential")
    async with site_with(real_stack, tmp_path, "password") as site:
        before = without_credential(await site.live())
        async with working_throughout(site.credentials):
            await site.admin.change_password()
            await run(real_stack.stack, "resync", f"ControlPlane:{site.key}")
            await site.tenant.project.reads("ProjectReady", "WaitingForAdminCredential")
            explained = await run(real_stack.stack, "explain", f"ControlPlane:{site.key}")
            advice = f"c5c3-orders plane update {site.key} --credential"
            assert advice in " ".join(explained.out.split())

            # The admin's own file has another URL and interface, which must not reach the ControlPlane.
            cloud = site.admin.cloud(interface="internal")
            cloud["auth"]["auth_url"] = cloud["auth"]["auth_url"].replace("127.0.0.1", "localhost")
            saved(tmp_path, admin=cloud)
            await site.follow(advice)
            for cloud in (await site.admin.cloud_with_credential(unrestricted=True), site.admin.cloud()):
                saved(tmp_path, admin=cloud)
                await site.follow(procedure)
                assert without_credential(await site.live()) == before
        await site.rotates()


@pytest.mark.parametrize("credential", ["password", "application credential"])
async def test_new_url_reaches_the_tenants_secrets_with_the_same_credentials(real_stack, tmp_path, credential):
    (procedure,) = commands_under(PAGE, "Change Keystone's URL")
    old = keystone.auth_url(real_stack.stack)
    new = old.replace("127.0.0.1", "localhost")
    async with site_with(real_stack, tmp_path, credential) as site:
        async with working_throughout(site.credentials):
            await site.follow(procedure.replace("https://identity.example.com/v3", new))
            for order, values in site.credentials:
                moved = await until(order.delivered, lambda now: new in now["clouds.yaml"])
                assert yaml.safe_load(moved["clouds.yaml"]) == yaml.safe_load(values["clouds.yaml"].replace(old, new))
        await site.rotates()


@asynccontextmanager
async def certificate_from(stage, signer, folder):
    """Within the block, Keystone has a certificate of this CA. The stack's own clients trust both CAs."""
    tls = keystone.authority_pair(stage.stack).certificate.parent
    backup = shutil.copytree(tls, folder / "backup")
    async with stage.without("keystone"):
        shutil.copy(signer.key, tls / "keystone-ca.key")
        (tls / "keystone-ca.crt").write_text(signer.certificate.read_text() + (backup / "keystone-ca.crt").read_text())
        issue(signer, tls, "keystone", LOCAL_NAMES)
    try:
        yield
    finally:
        async with stage.without("keystone"):
            shutil.copytree(backup, tls, dirs_exist_ok=True)


async def test_tenants_trust_a_new_ca_before_keystone_uses_it(real_stack, tmp_path):
    trust_both, _, trust_new = commands_under(PAGE, "Change Keystone's CA")
    new = authority(tmp_path, "new-ca")
    shutil.copy(keystone.authority_pair(real_stack.stack).certificate, tmp_path / "old-ca.crt")
    async with site_with(real_stack, tmp_path, "application credential") as site:
        credential = site.tenant.credential

        async def restart_korc_once_both_are_trusted():
            await until(credential.delivered, lambda now: now["cacert"] == (tmp_path / "both.crt").read_text())
            async with real_stack.without("korc", "standin-roleassignment"):
                pass

        async with working_throughout(site.credentials):
            await site.follow(trust_both)
            await restart_korc_once_both_are_trusted()

        async with certificate_from(real_stack, new, tmp_path):
            await site.shell.run(
                f"cd; c5c3-orders credentials {credential.workflow_id} > tenant.yaml\n"
                f"c5c3-orders credentials {credential.workflow_id} cacert > cacert\n"
                "OS_CLIENT_CONFIG_FILE=tenant.yaml OS_CACERT=cacert openstack --os-cloud admin token issue -c user_id"
            )
            await site.rotates()
            await site.follow(trust_new)
            await until(credential.delivered, lambda now: now["cacert"] == new.certificate.read_text())
            await site.rotates()
            await site.follow(trust_both)
            await restart_korc_once_both_are_trusted()


@asynccontextmanager
async def publicly_trusted_keystone(stage, monkeypatch):
    """Within the block, Keystone's CA is among K-ORC's system roots, as a public CA is."""
    with monkeypatch.context() as patched:
        patched.setenv("SSL_CERT_FILE", str(keystone.authority_pair(stage.stack).certificate))
        async with stage.without("korc", "standin-roleassignment"):
            pass
    try:
        yield
    finally:
        async with stage.without("korc", "standin-roleassignment"):
            pass


@pytest.mark.parametrize("credential", ["password", "application credential"])
async def test_ca_leaves_the_tenants_secrets_once_keystone_has_a_public_one(
    real_stack, tmp_path, monkeypatch, credential
):
    async with publicly_trusted_keystone(real_stack, monkeypatch), site_with(real_stack, tmp_path, credential) as site:
        assert all(values["cacert"] for _, values in site.credentials)
        await site.follow(f"c5c3-orders plane update {site.key} --no-cacert")
        for order, _ in site.credentials:
            await until(order.delivered, lambda now: "cacert" not in now)
        await site.rotates()
