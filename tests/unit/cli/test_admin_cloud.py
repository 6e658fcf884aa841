"""How `plane init` finds the admin's login, and what it reports about settings that it cannot use."""

import os

import pytest
import yaml
from openstack.config import loader

from deploy.local.authority import authority
from worker.cli.errors import NotDone
from worker.cli.plane import config

pytestmark = pytest.mark.filterwarnings("ignore:Support for InfluxDB")
AUTH = {"auth_url": "https://keystone.example.org/v3", "username": "root", "password": "s3cret", "project_name": "ops"}


@pytest.fixture
def file(tmp_path, monkeypatch):
    """The only clouds.yaml that the loader finds."""
    for name in [name for name in os.environ if name.startswith("OS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(loader, "CONFIG_FILES", [str(tmp_path / "clouds.yaml")])
    monkeypatch.setattr(loader, "SECURE_FILES", [])
    return tmp_path / "clouds.yaml"


def one(auth=None, **settings):
    return yaml.safe_dump({"clouds": {"mine": {"auth": {**AUTH, **(auth or {})}, **settings}}})


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (None, "there is no clouds.yaml and no OS_AUTH_URL"),
        (yaml.safe_dump({"clouds": {"a": {"auth": AUTH}, "b": {"auth": AUTH}}}), "with --os-cloud (a, b)"),
        ("clouds:\n  mine: {auth: {password: s3cret\n", "cannot be read"),
        ("clouds: [s3cret]", "does not have the structure"),
        (one({"auth_url": "keystone:5000"}), "has no auth_url such as"),
        (one({"password": None}), "has no password"),
        (one({"system_scope": "all"}), "has a system scope"),
        (one({"application_credential_id": "a"}), "the application credential has no secret"),
        (one(auth_type="v3oidcpassword"), "cannot use the auth_type v3oidcpassword"),
        (one(cert="client.pem"), "client certificate"),
        (one(cacert="-----BEGIN CERTIFICATE-----\nAAAA\n"), "has to be the path of a file"),
        (one(cacert="/no/such/file"), "the cacert /no/such/file cannot be read"),
        (one(cacert=__file__), "has no certificate in PEM format"),
    ],
)
def test_unusable_settings_are_refused_with_the_cause_and_without_the_password(file, text, cause):
    if text is not None:
        file.write_text(text)
    with pytest.raises(NotDone) as refused:
        config.load(None).authority()
    assert cause in str(refused.value)
    assert "s3cret" not in str(refused.value)


def test_an_unknown_cloud_is_refused_with_the_known_ones(file):
    file.write_text(one())
    with pytest.raises(NotDone, match=r"there is no cloud 'other': .* has mine"):
        config.load("other")


def test_a_variable_overrides_the_file_and_a_number_stays_a_password(file, monkeypatch):
    file.write_text(one({"password": 12345}, interface="public"))
    monkeypatch.setenv("OS_INTERFACE", "internal")
    cloud = config.load("mine")
    assert (cloud.interface, cloud.auth["password"]) == ("internal", "12345")


def test_a_private_key_in_the_ca_file_is_left_out(file, tmp_path):
    pair = authority(tmp_path, "ca")
    (tmp_path / "both.pem").write_text(pair.key.read_text() + pair.certificate.read_text())
    file.write_text(one(cacert=str(tmp_path / "both.pem")))
    assert config.load(None).authority() == pair.certificate.read_text()
