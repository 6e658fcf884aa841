"""KeystoneApplicationCredential: its prerequisites and its generations."""

import logging
import re
from datetime import datetime

import pytest

from activities.api.kubernetes.kinds import SECRET
from tests.support import reference_orders as given
from tests.support.steps.credentials import ID, valid
from tests.support.tenants import CREDENTIAL, READY, ROLE, Child, Order, Tenant, ago, encoded, hours
from tests.support.world import TARGET


@pytest.fixture
async def app(tenant: Tenant, caplog: pytest.LogCaptureFixture) -> Order:
    """A delivered credential at generation 2."""
    caplog.set_level(logging.INFO, "activities")
    return await given.order_of(tenant, CREDENTIAL)


@pytest.mark.row("AC03", "AC27", "AC29")
async def test_first_credential_is_created_only_after_a_role_is_assigned(tenant: Tenant) -> None:
    await given.pair(tenant)
    app, role, plane_ns = await tenant.order(CREDENTIAL), await tenant.order(ROLE), tenant.world.plane_ns
    await given.report(await tenant.order(ROLE, "elsewhere", projectRef={"name": "other"}), roleID="member")
    with tenant.untouched():
        await app.reads("NoRoleOnProject", 600)
        await given.report(role, "RoleNotAllowed", roleID="member")
        given.grant(tenant)
        with tenant.refusing("GET keystoneroleassignments", unserved=True):
            await app.reads("NoRoleOnProject", 600)
        await tenant.allow()
        await app.reads("RoleNotAllowed", 600, "'grant'", "'member'")
    await tenant.allow("member")
    await app.reads("WaitingForCredential", 10)

    status = await app.converge()
    made = await app["credential-v1"].get()
    id_, secret = made["status"]["id"], (await app["secret-v1"].values())["value"]
    with tenant.untouched():
        await app.reads("CredentialMinted", None, "current credential (generation 1,", id_, "'owner'", "'shop'")
    assert hours(status.pop("lastRotation"), status.pop("nextRotation")) == pytest.approx(720, abs=0.1)
    assert status == {
        "credentialID": id_,
        "credentialGeneration": 1,
        "credentialExpiresAt": made["spec"]["resource"]["expiresAt"],
        "secretName": "app-credentials",
        "secretKeys": ["clouds.yaml", ID, "application_credential_secret"],
    }
    assert re.fullmatch(r"[\w-]{43}", secret)
    assert await app.children() == {"mint-cloud", "secret-v1", "credential-v1", "source", "backup"}
    user_id, project_id = tenant.keystone.id_of("User", "owner"), tenant.keystone.id_of("Project", "shop")
    by_id = given.login(plane_ns, user_id=user_id, password="second", project_id=project_id)
    assert await app["mint-cloud"].values() == {"clouds.yaml": by_id["clouds.yaml"]}
    values = given.login(plane_ns, application_credential_id=id_, application_credential_secret=secret)
    assert list(tenant.eso.bao.values()) == [values]
    assert await app.delivered.values() == {key: values[key] for key in status["secretKeys"]}


@pytest.mark.row("AC04")
async def test_unready_role_project_or_user_keeps_the_delivered_secret_and_delays_a_due_rotation(
    tenant: Tenant,
) -> None:
    user, project, role = await given.member(tenant)
    app = await given.recorded(await given.credential(user))
    await app.set_status(lastRotation=ago(hours=721), nextRotation=ago(hours=1))
    before = await app.status()
    await role.set_status(roleID=None)
    with tenant.untouched():
        assert await app.reconcile() == ("NoRoleOnProject", "Delivered")
        for other, reason in ((project, "WaitingForProject"), (user, "WaitingForUser")):
            await given.report(other, "Waiting")
            assert await app.reconcile() == (reason, "Delivered")
            await given.report(other)
    assert await app.status() == before
    await role.set_status(roleID="member")
    assert (await app.converge())["credentialGeneration"] == 3


@pytest.mark.row("AC05")
async def test_credential_waits_for_project_name_password_and_ca_bundle(tenant: Tenant) -> None:
    user, project, _ = await given.member(tenant)
    app = await tenant.order(CREDENTIAL)
    placed = {
        "targetClusterRef": {"name": TARGET},
        "namespace": {"name": "id"},
        "publicEndpoint": "https://id.example.org/v3",
    }
    await tenant.world.delete_plane()
    await tenant.world.plane(services={"keystone": {**placed, "caBundleSecretRef": {"name": "ca"}}})
    await tenant.allow("member")
    await project.set_status(projectName=None)
    await user["password-v2"].delete()
    with tenant.untouched():
        await app.reads("WaitingForProject", 10, "status.projectName")
        await project.set_status(projectName="shop")
        await app.reads("WaitingForUser", 10, user["password-v2"].name)
        await user["password-v2"].create({"data": {"password": ""}})
        await app.reads("WaitingForUser", 10)
        await user["password-v2"].patch({"data": encoded({"password": "second"})})
        await app.reads("WaitingForCABundle", 10, "services.keystone.caBundleSecretRef")
    await Child(app, SECRET, "ca").create({"data": encoded({"ca.crt": "PEM"})}, labels={})
    await app.reconcile()
    assert (await app["mint-cloud"].values())["cacert"] == "PEM"
    await tenant.edit_plane(services={"keystone": {"caBundleSecretRef": None}})
    await app.reconcile()
    assert set(await app["mint-cloud"].values()) == {"clouds.yaml"}


@pytest.mark.row("AC10", "AC29")
async def test_raised_generation_rotates_at_once_unless_a_grace_period_is_still_running(
    tenant: Tenant, app: Order, caplog: pytest.LogCaptureFixture
) -> None:
    old = (await app.status())["credentialID"]
    await app.edit(credentialGeneration=5)
    await app.reads("CredentialMinted", 10, "current credential (generation 2,", "Credential generation 5")
    status = await app.converge()
    assert (status["previousCredentialID"], status["previousCredentialGeneration"]) == (old, 2)
    assert hours(status["lastRotation"], status["previousCredentialDeleteAt"]) == 24
    assert (await app.delivered.values())[ID] == status["credentialID"] != old
    await app.edit(credentialGeneration=6)
    with tenant.untouched():
        verdict = await app.reads("CredentialMinted", None)
    assert verdict.until == datetime.fromisoformat(status["previousCredentialDeleteAt"])
    await app.set_status(previousCredentialDeleteAt=ago(seconds=1))
    seen = [valid(tenant)]
    while await app.reconcile() and await tenant.respond(CREDENTIAL):
        seen.append(valid(tenant))
    assert list(dict.fromkeys(map(tuple, seen))) == [(2, 5), (5,), (5, 6)]
    assert await app.children("secret") == {"secret-v5", "secret-v6"}
    assert f"deleted superseded credential generation 2 (id {old})" in caplog.messages


@pytest.mark.row("AC11")
@pytest.mark.parametrize("by", ["spec", "rotate"])
async def test_failed_new_credential_is_replaced_only_when_a_higher_generation_is_requested(
    tenant: Tenant, app: Order, by: str
) -> None:
    await app.set_status(lastRotation=ago(hours=721))
    await app.reconcile()
    await app["credential-v3"].fail("too many credentials")
    await app.edit(credentialGeneration=3)
    with tenant.untouched():
        await app.reads("CredentialFailed", 10, "Credential generation 3", "too many credentials")
    assert (app.reasons[1], (await app.status())["credentialGeneration"]) == ("Delivered", 2)
    await (app.edit(credentialGeneration=4) if by == "spec" else app.rotate(2))
    await app.converge()
    assert await app.children("credential") == {"credential-v2", "credential-v4"}


@pytest.mark.row("AC13")
@pytest.mark.parametrize("fault", ["deleted", "emptied"])
async def test_lost_credential_secret_triggers_a_rotation_to_the_next_generation(
    tenant: Tenant, app: Order, caplog: pytest.LogCaptureFixture, fault: str
) -> None:
    await (app["secret-v2"].delete() if fault == "deleted" else app["secret-v2"].patch({"data": {"value": ""}}))
    await app.reads("WaitingForCredential", 600, on=1)
    assert (await app.delivered.values())["application_credential_secret"] == "kept"
    assert (await app.converge())["credentialID"] == (await app.delivered.values())[ID]
    assert valid(tenant) == [2, 3]
    assert "the secret of credential generation 2 is lost; rotating" in caplog.messages


@pytest.mark.row("AC13")
async def test_successor_that_lost_its_secret_is_revoked_before_it_is_recreated(tenant: Tenant, app: Order) -> None:
    """K-ORC would adopt a credential that stayed in Keystone, and the new secret would not fit it."""
    await app.edit(credentialGeneration=3)
    await app.reconcile()
    await tenant.respond(CREDENTIAL)
    spoiled = await app["credential-v3"].get()
    await app["secret-v3"].delete()
    assert await app.reconcile() == READY[CREDENTIAL]
    leaving = (await app["credential-v3"].get())["metadata"]
    assert (leaving["uid"], "deletionTimestamp" in leaving) == (spoiled["metadata"]["uid"], True)
    assert (await app.converge())["credentialID"] != spoiled["status"]["id"]
    assert valid(tenant) == [2, 3]


@pytest.mark.row("AC14")
async def test_a_lost_status_is_restored_from_the_delivered_secret(tenant: Tenant, app: Order) -> None:
    for _ in ("alone", "in a grace period"):
        before = await app.converge()
        await app.lose_status()
        with tenant.untouched():
            after = await app.converge()
        assert after.keys() == before.keys()
        assert all(after[key] == before[key] for key in before if not key.endswith(("Rotation", "DeleteAt")))
        await app.rotate(2)


@pytest.mark.row("AC15")
async def test_stray_children_are_deleted_unless_they_are_foreign(
    tenant: Tenant, app: Order, caplog: pytest.LogCaptureFixture
) -> None:
    await app["credential-v1"].create(given.managed(userRef="gone", secretRef="gone"))
    await app["secret-v9"].create({})
    unprefixed = Child(app, SECRET, "secret-v7")
    kept = [await app["secret-v1"].create({}, labels={}), await unprefixed.create({})]
    with tenant.refusing("DELETE applicationcredentials"):
        await app.fails("CredentialError", "deleting stray credential generation")
    await app.converge()
    assert await app.children() == {"mint-cloud", "secret-v2", "credential-v2", "source", "backup"}
    assert [await app["secret-v1"].get(), await unprefixed.get()] == kept
    assert "removing a stray credential generation" in caplog.messages


async def test_first_credential_waits_for_role_assignments_that_are_not_yet_reconciled(tenant: Tenant) -> None:
    await given.member(tenant)
    app, second = await tenant.order(CREDENTIAL), await tenant.order(ROLE, "second", role="reader")
    with tenant.untouched():
        await app.reads("WaitingForCredential", 10, "'second'")
    await given.report(second, "RoleNotAllowed")
    assert (await app.converge())["credentialGeneration"] == 1
