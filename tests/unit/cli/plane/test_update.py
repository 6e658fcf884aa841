"""`plane update` on an API server in memory. tests/e2e/outages/test_plane_update.py uses the real Keystone."""

import asyncio
from base64 import b64decode, b64encode
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import yaml
from click.testing import CliRunner

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE, SECRET
from activities.api.planes import probed_login
from activities.clients.errors import ClusterError
from deploy.local.authority import authority
from tests.support.fakes.apiserver import FakeApiServer
from worker.cli.__main__ import main
from worker.cli.cluster.clients import CliClients
from worker.cli.keystone import config, login

URL = "https://keystone.example.org/v3"
NEW_URL = "https://identity.example.org/v3"
DOCUMENT = (
    f"clouds:\n  other: {{auth: {{auth_url: {URL}}}}}\n  admin:\n    auth: {{auth_url: '{URL}', password: 0123}}\n"
)
PASSWORD = config.AdminCloud("https://internal/v3", {"password": "new"}, "", "internal", "")
APPLICATION_CREDENTIAL = replace(PASSWORD, auth={"application_credential_secret": "new"})
ADMIN = login.AdminIdentity("admin", "u", "Default", "admin", "p", "Default", "default", "RegionOne", {}, "id", False)


class Site:
    """A ControlPlane with a tenant and a probed credential, and the admin whom `--credential` finds."""

    def __init__(self):
        self.api = FakeApiServer()
        self.cloud, self.admin, self.role_ids = PASSWORD, ADMIN, ["admin-role"]
        self.spec = {
            "services": {"keystone": {"mode": "External", "external": {"authURL": URL}}},
            "korc": {"adminCredential": {"userName": "admin", "projectName": "admin"}},
            "namespaceAssignments": [{"namespace": "books"}],
        }
        record = probed_login.ProbedLogin(
            digest="d", keystone_id="admin-role", recorded_at=datetime.now(UTC), has_password=True, region="RegionOne",
            external={}, admin_credential={},
        )  # fmt: skip
        self.create(LEASE, "mine-probed-login", {"annotations": {probed_login.RECORD: record.model_dump_json()}})

    def create(self, kind, name, meta=None, **fields):
        asyncio.run(self.api.create(kind, {"metadata": {"namespace": "cloud", "name": name, **(meta or {})}, **fields}))

    def with_secret(self, key, meta=None, **values):
        self.spec["korc"]["adminCredential"]["passwordSecretRef"] = {"name": "keystone-admin", "key": key}
        self.create(CONTROL_PLANE, "mine", spec=self.spec)
        data = {name.replace("_", "."): b64encode(value.encode()).decode() for name, value in values.items()}
        self.create(SECRET, "keystone-admin", meta, data=data)

    def update(self, words):
        return CliRunner().invoke(main, f"plane update cloud/mine {words}")

    def secret(self):
        data = self.api.objects["secrets", "cloud", "keystone-admin"]["data"]
        return {key: b64decode(value).decode() for key, value in data.items()}

    def live_spec(self):
        return self.api.objects["controlplanes", "cloud", "mine"]["spec"]


@pytest.fixture
def site(monkeypatch):
    site = Site()

    async def clusters(_reach):
        return SimpleNamespace(management=site.api)

    monkeypatch.setattr(CliClients, "clusters", clusters)
    monkeypatch.setattr(config, "load", lambda *_: site.cloud)
    monkeypatch.setattr(login, "connect", lambda _cloud: (Mock(), SimpleNamespace(role_ids=site.role_ids)))
    monkeypatch.setattr(login, "admin_of", lambda *_: site.admin)
    monkeypatch.setattr(login, "can_become_inactive", lambda *_: False)
    return site


def test_new_password_changes_one_key_of_the_secret_and_nothing_in_the_spec(site):
    site.with_secret("password", password="old", cacert="ca")
    assert site.update("--credential").stdout == "Secret cloud/keystone-admin: updated password\n"
    assert (site.secret(), site.live_spec()) == ({"password": "new", "cacert": "ca"}, site.spec)
    assert "already has these values" in site.update("--credential").stdout


def test_application_credential_is_stored_with_the_control_planes_url_and_not_the_admins(site):
    site.with_secret("password", password="old")
    site.cloud = APPLICATION_CREDENTIAL
    assert "The previous credential stays in key password" in site.update("--credential").stderr
    cloud = yaml.safe_load(site.secret()["clouds.yaml"])["clouds"]["admin"]
    assert (cloud["auth"]["auth_url"], cloud["endpoint_type"]) == (URL, "public")
    assert site.live_spec()["korc"]["adminCredential"]["passwordSecretRef"]["key"] == "clouds.yaml"


def test_ca_beside_a_clouds_yaml_stays_in_use_with_a_password(site):
    site.with_secret("clouds.yaml", clouds_yaml=DOCUMENT, cacert="ca")
    assert site.update("--credential").exit_code == 0
    bundle = site.live_spec()["services"]["keystone"]["external"]["caBundleSecretRef"]
    assert bundle == {"name": "keystone-admin", "key": "cacert"}


def test_secret_is_not_changed_if_the_api_server_rejects_the_new_spec(site, monkeypatch):
    site.with_secret("clouds.yaml", clouds_yaml=DOCUMENT)
    patch = site.api.patch

    async def rejecting(kind, *arguments, **options):
        if kind is CONTROL_PLANE:
            raise ClusterError("patching the ControlPlane", 422, "Invalid", "authURL is too long")
        return await patch(kind, *arguments, **options)

    monkeypatch.setattr(site.api, "patch", rejecting)
    assert site.update(f"--auth-url {NEW_URL}").exit_code == 1
    assert site.secret() == {"clouds.yaml": DOCUMENT}


def test_control_plane_without_an_external_keystone_is_not_changed(site):
    site.spec["services"] = {"keystone": {}}
    site.with_secret("password", password="old")
    assert "has no external Keystone" in site.update("--credential").stderr
    assert site.secret() == {"password": "old"}


def test_new_url_replaces_only_that_value_in_the_clouds_yaml(site):
    site.with_secret("clouds.yaml", clouds_yaml=DOCUMENT)
    assert site.update("--auth-url https://identity.example.org/").exit_code == 0
    assert site.secret() == {"clouds.yaml": DOCUMENT.replace(f"'{URL}'", f'"{NEW_URL}"')}
    assert site.live_spec()["services"]["keystone"]["external"] == {"authURL": NEW_URL}


def test_new_ca_is_stored_without_a_private_key_from_the_same_file(site, tmp_path):
    site.with_secret("password", password="old")
    pair = authority(tmp_path, "ca")
    (tmp_path / "all.pem").write_text(pair.key.read_text() + pair.certificate.read_text())
    assert site.update(f"--cacert {tmp_path}/all.pem").exit_code == 0
    assert site.secret() == {"password": "old", "cacert": pair.certificate.read_text()}
    assert site.live_spec()["services"]["keystone"]["external"]["caBundleSecretRef"]["key"] == "cacert"


@pytest.mark.parametrize("key", ["password", "clouds.yaml"])
def test_ca_is_removed_from_the_spec_and_then_from_the_secret(site, key):
    site.spec["services"]["keystone"]["external"]["caBundleSecretRef"] = {"name": "keystone-admin", "key": "cacert"}
    site.with_secret(key, cacert="ca", **{key: DOCUMENT})
    assert "removed cacert (dry run)" in site.update("--no-cacert --dry-run").stdout
    assert site.update("--no-cacert").stdout.splitlines() == [
        "ControlPlane cloud/mine: updated caBundleSecretRef",
        "Secret cloud/keystone-admin: removed cacert",
    ]
    assert (site.secret(), site.live_spec()["services"]["keystone"]["external"]) == ({key: DOCUMENT}, {"authURL": URL})
    assert "already has these values" in site.update("--no-cacert").stdout


def test_removed_ca_is_not_kept_for_a_new_password(site):
    site.with_secret("clouds.yaml", clouds_yaml=DOCUMENT, cacert="ca")
    assert site.update("--credential --no-cacert").exit_code == 0
    assert site.live_spec()["services"]["keystone"]["external"] == {"authURL": URL}
    assert "cacert" not in site.secret()


def test_removing_the_ca_leaves_a_separate_bundle_alone(site):
    site.spec["services"]["keystone"]["external"]["caBundleSecretRef"] = {"name": "shared"}
    site.create(SECRET, "shared", data={"ca.crt": "Y2E="})
    site.with_secret("password", password="old")
    assert site.update("--no-cacert").stdout == "ControlPlane cloud/mine: updated caBundleSecretRef\n"
    assert site.api.objects["secrets", "cloud", "shared"]["data"] == {"ca.crt": "Y2E="}


@pytest.mark.parametrize(
    ("words", "change", "code", "output"),
    [
        ("--credential", {"role_ids": ["another"]}, 1, "is not the Keystone of ControlPlane cloud/mine"),
        ("--credential", {"admin": replace(ADMIN, project_domain="Staff")}, 1, "is in domain 'Staff'"),
        ("--auth-url identity:5000", {}, 1, "--auth-url is not a URL"),
        (f"--auth-url {NEW_URL}", {}, 1, "has no clouds.yaml with an auth_url"),
        (f"--credential --cacert {__file__}", {}, 1, "contains no PEM certificate"),
        (f"--credential --auth-url {NEW_URL} --dry-run", {}, 0, "updated authURL, passwordSecretRef (dry run)"),
        ("--no-cacert --cacert ca.crt", {}, 2, "mutually exclusive"),
        ("--os-cloud admin", {}, 2, "needs --credential"),
        ("", {}, 2, "Specify what to change"),
    ],
)
def test_mistake_or_dry_run_changes_nothing(site, words, change, code, output):
    site.with_secret("clouds.yaml", clouds_yaml="clouds: [s3cret")
    vars(site).update(change)
    before = site.api.version
    result = site.update(words)
    assert (result.exit_code, site.api.version) == (code, before)
    assert output in " ".join(result.output.split())
    assert "s3cret" not in result.output


def test_secret_that_korc_reads_directly_is_not_bypassed(site):
    site.with_secret("password", password="old")
    site.create(SECRET, "mine-admin-password-cloud")
    assert "was created manually" in " ".join(site.update("--credential").output.split())
    assert site.secret() == {"password": "old"}


def test_secret_of_another_controller_gives_a_warning(site):
    owner = {"kind": "ExternalSecret", "name": "admin", "uid": "u", "controller": True}
    site.with_secret("password", {"ownerReferences": [owner]}, password="old")
    assert "warning: ExternalSecret admin manages Secret" in site.update("--credential").stderr
