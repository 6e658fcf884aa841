"""After a service changes its credential type, the previous credential ends in Keystone, also across releases."""

from functools import partial

import pytest

from deploy.local import kube
from tests.support.stack.admins import administrator, saved
from tests.support.stack.services import KORC, account
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, Plane, unique, until
from tests.support.upgrades.installing import CHECKOUT, RELEASE_0_9, install, installed

pytestmark = pytest.mark.timeout(900)
PASSWORD, CREDENTIAL = "Password", "ApplicationCredential"


async def placed(register, type_, plane=CP):
    service = register("typed", plane=plane, account=lambda name: account(name, "member", credentialType=type_))
    await service.place()
    await service.is_ready(120)
    return service, await service.credentials()


async def switched(service, type_, **more):
    await service.edit(account={"credentialType": type_, **more})
    await until(service.credentials, lambda values: ("password" in values) == (type_ == PASSWORD))
    await service.is_ready()
    return await service.credentials()


async def works(service, values):
    return await service.stage.keystone.login_with(values["clouds.yaml"]) is not None


async def ends(service, values):
    await until(partial(works, service, values), lambda accepted: not accepted, 120, 2)
    await service.is_ready()


async def rotate_now(service, home, *older):
    output = await Shell(service.stage, home).run(f"c5c3-orders rotate --now {service.workflow_id} --timeout 2m")
    assert "all older credentials are revoked" in output
    assert [await works(service, values) for values in older] == [False] * len(older)
    current = await service.credentials()
    is_accepted = await works(service, current)  # not in the assertion, which would print the credential
    assert is_accepted
    return current


async def test_rotate_now_revokes_the_previous_credential_after_a_switch_in_each_direction(register, tmp_path):
    service, password = await placed(register, PASSWORD)
    credential = await switched(service, CREDENTIAL)
    assert [await works(service, values) for values in (password, credential)] == [True, True]
    credential = await rotate_now(service, tmp_path, password, credential)
    await rotate_now(service, tmp_path, credential, await switched(service, PASSWORD))


async def test_previous_password_ends_with_the_grace_period_and_credentials_stay_usable(register, tmp_path):
    service, password = await placed(register, PASSWORD)
    credential = await switched(service, CREDENTIAL, rotation={"gracePeriod": "10s"})
    await ends(service, password)
    assert [await works(service, values) for values in (password, credential)] == [False, True]
    await until(service.status, lambda status: "previousPasswordDeleteAt" not in status["account"])
    # K-ORC needs the new password to delete this credential, and to create the next one.
    await rotate_now(service, tmp_path, credential)


async def test_credentials_are_deleted_after_a_new_password_although_the_admin_cannot_delete_them(
    real_stack, register, tmp_path
):
    """Keystone lets no restricted application credential delete another, so K-ORC needs the account's password."""
    plane = Plane(unique("restricted"), "my-cloud")
    async with administrator(real_stack) as admin, real_stack.served_namespace(plane):
        clouds = saved(tmp_path, admin=await admin.cloud_with_credential())
        await Shell(real_stack, tmp_path, OS_CLIENT_CONFIG_FILE=str(clouds)).run(
            f"c5c3-orders plane init {plane.name} -n {plane.namespace} --allow-services team-a | kubectl apply -f -"
        )
        service, credential = await placed(register, CREDENTIAL, plane)
        try:
            password = await rotate_now(service, tmp_path, credential, await switched(service, PASSWORD))

            credential = await switched(service, CREDENTIAL)
            await service.edit(account={"roles": ["member", unique("missing")], "rotation": {"gracePeriod": "1s"}})
            await until(partial(works, service, password), lambda accepted: not accepted, 120, 2)
            await until(service.status, lambda status: "previousPasswordGeneration" not in status["account"], 120)
        finally:
            await service.delete()
            await service.gone(120)
        assert [await works(service, credential)] == [False]


async def test_rotate_now_names_a_credential_that_outlives_its_korc_object(real_stack, register, tmp_path):
    service, lost = await placed(register, CREDENTIAL)
    child = (f"applicationcredentials.{KORC}", service.plane.namespace, f"{service.prefix}credential-v1")
    async with real_stack.without("korc"):
        await kube.patch(real_stack.stack, "management", *child, {"metadata": {"finalizers": None}})
        await real_stack.delete("management", *child)
    await until(service.credentials, lost.__ne__, 120)
    await service.is_ready()

    output = await Shell(real_stack, tmp_path).run(f"c5c3-orders rotate --now {service.workflow_id} --timeout 2m")
    assert [await works(service, lost)] == [True]
    assert "all older credentials are revoked" not in output
    assert child[-1] in output


async def test_upgrade_gives_one_grace_period_and_a_rollback_hides_no_switch(real_stack, register, tmp_path):
    async with installed(real_stack, RELEASE_0_9, tmp_path) as release:
        (service, password), (unswitched, _) = await placed(register, PASSWORD), await placed(register, CREDENTIAL)
        credential = await switched(service, CREDENTIAL, rotation={"gracePeriod": "20s"})

        await install(real_stack, CHECKOUT)
        await until(service.status, lambda status: "previousPasswordDeleteAt" in status["account"], 120)
        await ends(service, password)
        assert [await works(service, values) for values in (password, credential)] == [False, True]
        await unswitched.resync()
        reported = (await unswitched.status())["account"]
        assert (reported["passwordGeneration"], reported.get("previousPasswordGeneration")) == (1, None)

        await install(real_stack, release)
        password = await switched(unswitched, PASSWORD)
        credential = await switched(unswitched, CREDENTIAL)
        await install(real_stack, CHECKOUT)
        await rotate_now(unswitched, tmp_path, password, credential)
