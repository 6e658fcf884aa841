"""The worker's OpenStack client, against a fake server."""

import asyncio
import time
from dataclasses import replace
from datetime import timedelta

import pytest

from activities.clients import slots
from activities.clients.errors import OpenStackError
from activities.clients.openstack import sessions
from activities.clients.openstack.sessions import AdminCredential, OpenStack
from deploy.local.authority import authority
from tests.support.fakes import openstack
from tests.support.fakes.keystone import ADMIN_CREDENTIAL
from tests.support.waiting import until


@pytest.fixture
def cloud(tmp_path):
    with openstack.serving(tmp_path) as fake:
        yield fake


def admin_of(cloud, clouds_yaml=None):
    return AdminCredential("openstack/cp", clouds_yaml or cloud.clouds_yaml(), "admin", cloud.ca, None)


def within(seconds=60):
    return time.monotonic() + seconds


async def set_cores(client, cloud, seconds=60, url=None):
    session = await client.log_in(admin_of(cloud), within())
    return await client.set_quotas(session, "compute", url or cloud.urls["compute"], "p", {"cores": 1}, within(seconds))


async def error_of(call):
    with pytest.raises(OpenStackError) as error:
        await call
    return str(error.value)


async def test_concurrent_steps_share_one_token_until_half_of_its_life_has_passed(cloud):
    client = OpenStack()
    await asyncio.gather(*(set_cores(client, cloud) for _ in range(5)))
    assert cloud.logins == 1
    cloud.token_lifetime = timedelta()
    client = OpenStack()
    for _ in range(2):
        await set_cores(client, cloud)
    assert cloud.logins == 3


@pytest.mark.parametrize("fault", ["password", "deleted application credential", "401 from a proxy"])
async def test_twenty_steps_cause_one_failed_login(cloud, fault):
    admin = admin_of(cloud, cloud.clouds_yaml(password="wrong"))
    if fault == "deleted application credential":
        admin = admin_of(cloud, cloud.clouds_yaml(ADMIN_CREDENTIAL, application_credential_id="gone"))
    if fault == "401 from a proxy":
        cloud.answers["identity"] = 401, b"<html>Unauthorized</html>", {}
    client = OpenStack()
    for _ in range(2):
        errors = await asyncio.gather(*(error_of(client.log_in(admin, within())) for _ in range(10)))
        assert all("Keystone rejected the admin credential" in error for error in errors)
    assert len(cloud.paths) == 1


async def test_rejected_credential_is_tried_again_after_the_waiting_time(cloud, monkeypatch):
    monkeypatch.setattr(sessions, "REJECTION_SECONDS", 0)
    client, password = OpenStack(), cloud.password
    cloud.password = "locked"
    await error_of(set_cores(client, cloud))
    cloud.password = password
    assert (await set_cores(client, cloud))["cores"] == 1


async def test_rejection_is_recorded_even_if_no_step_waits_for_it_any_more(cloud):
    client, admin = OpenStack(), admin_of(cloud, cloud.clouds_yaml(password="wrong"))
    cloud.held.add("identity")
    for _ in range(2):
        assert await error_of(client.log_in(admin, within(0.05))) == "Keystone did not respond in time"
    cloud.release()
    assert "rejected" in await error_of(client.log_in(admin, within()))
    assert cloud.failed_logins == 1


async def test_step_with_outdated_input_does_not_reset_the_rejection(cloud):
    client, old = OpenStack(), admin_of(cloud, cloud.clouds_yaml(password="wrong"))
    for admin in (old, replace(old, ca_pem=old.ca_pem + "\n")) * 3:
        await error_of(client.log_in(admin, within()))
    assert cloud.failed_logins == 2


@pytest.mark.parametrize("answer", [(503, b"", {}), (404, b"no route", {}), (200, b"<html>", {}), (201, {}, {})])
async def test_keystone_outage_is_no_rejection(cloud, answer):
    client = OpenStack()
    cloud.answers["identity"] = answer
    assert f"Keystone at {cloud.url}/identity/v3 returned" in await error_of(set_cores(client, cloud))
    cloud.answers.clear()
    assert await set_cores(client, cloud)


async def test_revoked_token_is_replaced_at_the_next_attempt(cloud):
    client = OpenStack()
    await set_cores(client, cloud)
    cloud.tokens.clear()
    assert "HTTP 401" in await error_of(set_cores(client, cloud))
    assert await set_cores(client, cloud)


@pytest.mark.parametrize("server", ["identity", "compute"])
@pytest.mark.parametrize("status", [302, 307])
async def test_redirect_is_not_followed(cloud, server, status):
    cloud.answers[server] = status, b"", {"Location": f"{cloud.url}/tenant"}
    await error_of(set_cores(OpenStack(), cloud))
    assert "/tenant" not in cloud.paths


async def test_service_with_a_certificate_from_another_ca_gets_no_token(cloud, tmp_path, monkeypatch):
    (tmp_path / "other").mkdir()
    with openstack.serving(tmp_path / "other") as other:
        monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(authority(tmp_path / "other", "openstack").certificate))
        error = await error_of(set_cores(OpenStack(), cloud, url=other.urls["compute"]))
        assert "cannot be verified with the ControlPlane's CA" in error
        assert other.paths == []


async def test_error_that_echoes_the_token_is_quoted_without_it(cloud):
    client = OpenStack()
    await set_cores(client, cloud)
    (token,) = cloud.tokens
    cloud.answers["compute"] = 400, {"badRequest": {"message": f"{'x' * 490}\n{token} and more"}}, {}
    error = await error_of(set_cores(client, cloud))
    assert "gAAAAA" not in error
    assert "x … and mor" in error


@pytest.mark.parametrize("server", ["identity", "compute"])
@pytest.mark.parametrize(
    "response",
    [
        "SECRET\r\n",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nSECRET\r\n",
        "HTTP/1.1 302 Found\r\nContent-Length: 0\r\nLocation: http://[SECRET]/\r\n\r\n",
    ],
    ids=["status line", "chunk size", "location"],
)
async def test_malformed_response_is_not_quoted_because_it_may_repeat_a_secret(cloud, server, response):
    cloud.answers[server] = response.encode()
    assert "SECRET" not in (await error_of(set_cores(OpenStack(), cloud))).upper()


@pytest.mark.parametrize("body", [b"<html>", [], {"versions": []}, {"quota_set": "none"}])
async def test_success_without_quotas_is_an_error(cloud, body):
    cloud.answers["compute"] = 200, body, {}
    assert "returned no quotas" in await error_of(set_cores(OpenStack(), cloud))


@pytest.mark.parametrize("suffix", ["", "/", "/v2.0", "/v2.0/"])
async def test_neutrons_url_may_include_its_version(cloud, suffix):
    client = OpenStack()
    session = await client.log_in(admin_of(cloud), within())
    assert await client.set_quotas(session, "network", f"{cloud.url}/network{suffix}", "p", {"network": 1}, within())


@pytest.mark.parametrize("domains", [{}, {"domain_name": "Default"}, {"domain_id": "default"}])
async def test_credential_may_name_one_domain_or_none(cloud, domains):
    auth = {"username": "admin", "password": cloud.password, "project_name": "admin", **domains}
    assert await OpenStack().log_in(admin_of(cloud, cloud.clouds_yaml(auth)), within())


@pytest.mark.parametrize("text", ["[", "clouds: {other: {}}", "clouds: {admin: {auth: {password: 'hunter2}}}"])
async def test_unusable_clouds_yaml_is_reported_without_its_content(cloud, text):
    error = await error_of(OpenStack().log_in(admin_of(cloud, text), within()))
    assert error == "K-ORC's credential Secret has no usable cloud 'admin'"


async def test_nothing_is_sent_after_the_deadline(cloud, monkeypatch):
    client = OpenStack()
    await set_cores(client, cloud)
    monkeypatch.setattr(slots, "in_thread", lambda *_: pytest.fail("a request was started"))
    assert "did not respond in time" in await error_of(set_cores(client, cloud, seconds=0))


async def test_unresponsive_services_occupy_a_quarter_of_the_slots(cloud, monkeypatch):
    monkeypatch.setattr(slots, "SLOW_SECONDS", 0.05)
    client, backends = OpenStack(), slots.BackendSlots(16)
    session = await client.log_in(admin_of(cloud), within())
    cloud.held.update(cloud.urls)

    async def step(service):
        backends.enter()
        await client.set_quotas(session, service, cloud.urls[service], "p", {}, within())

    steps = [asyncio.create_task(step(service)) for service in list(cloud.urls) * 4]
    await until(lambda: sum(each.done() for each in steps) == 8 and len(cloud.paths) == 1 + 4)
    cloud.release()
    results = await asyncio.gather(*steps, return_exceptions=True)
    assert results.count(None) == 4


async def test_only_one_step_waits_for_a_service_that_has_timed_out(cloud):
    client = OpenStack()
    await set_cores(client, cloud)
    cloud.held.add("compute")
    await error_of(set_cores(client, cloud, seconds=0.05))
    steps = [asyncio.create_task(set_cores(client, cloud)) for _ in range(5)]
    await until(lambda: sum(each.done() for each in steps) == 4)
    cloud.release()
    assert [isinstance(each, dict) for each in await asyncio.gather(*steps, return_exceptions=True)].count(True) == 1
    await asyncio.gather(*(set_cores(client, cloud) for _ in range(5)))
