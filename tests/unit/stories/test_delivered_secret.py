"""What the Secret of a user or an application credential holds, with and without `spec.secret` and a backup."""

import pytest
import yaml

from activities.api.kubernetes.kinds import PUSH_SECRET, SECRET, SECRET_STORE
from tests.support.fakes.routing_korc import AUTHORITY
from tests.support.stories.planes import plane_test
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported

DELIVERING = ("user", "credential")


async def tenant(story):
    await story.begins()
    await story.is_placed("one")
    await story.turns(16)
    assert ready(await story.world.live(story.part("one", "credential")))


def cloud_of(values, name="admin"):
    return yaml.safe_load(values["clouds.yaml"])["clouds"][name]


@plane_test
async def test_a_backup_that_is_switched_on_later_needs_its_store_and_causes_no_rotation(story):
    await tenant(story)
    before = [await story.delivered_to(part) for part in DELIVERING]
    assert (await story.admin.list(PUSH_SECRET))["items"] == []

    story.serve(backup=True)
    await story.world.reconcile(story.part("one", "user"))
    assert (await reported(story, story.part("one", "user")))[0] == "SecretStoreNotReady"

    where = (SECRET_STORE, story.plane, "openbao-tenant-store")
    await story.admin.create(SECRET_STORE, {"metadata": {"name": where[2], "namespace": where[1]}})
    await story.admin.patch(*where, {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}, sub="status")
    await story.turns(6)
    assert all([ready(await story.world.live(story.part("one", part))) for part in DELIVERING])
    assert len((await story.admin.list(PUSH_SECRET))["items"]) == 2
    assert [await story.delivered_to(part) for part in DELIVERING] == before


@plane_test
async def test_tenant_without_an_openbao_backup_can_rotate_and_its_deletion_leaves_nothing(story):
    await tenant(story)
    before = [await story.auth(story.part("one", part)) for part in DELIVERING]
    await story.both_are_rotated()
    await story.turns(16)
    for part, former in zip(DELIVERING, before, strict=True):
        auth = await story.auth(story.part("one", part))
        assert auth != former
        assert story.keystone.token_for(auth)
    await story.delete("one")
    await story.turns(30)
    await story.nothing_is_left()


@pytest.mark.parametrize("part", DELIVERING)
@plane_test
async def test_formats_are_added_and_removed_without_a_rotation_and_other_keys_stay(story, part):
    await tenant(story)
    ref, plain = story.part("one", part), await story.delivered_to(part)
    await story.admin.patch(SECRET, ref.namespace, f"{ref.name}-credentials", {"data": {"note": "eA=="}})
    await story.edit(ref, secret={"cloudName": "mine", "formats": ["Env", "CloudConf"]})
    await story.turns(4)
    values, status = await story.delivered_to(part), (await story.world.live(ref))["status"]
    assert cloud_of(values, "mine") == cloud_of(plain)
    assert {"OS_AUTH_URL", "cloud.conf", *plain} <= set(status["secretKeys"]) == values.keys() - {"note"}

    await story.edit(ref, secret=None)
    await story.turns(4)
    assert await story.delivered_to(part) == {**plain, "note": "x"}


@plane_test
async def test_keystones_ca_is_delivered_renewed_and_kept_while_its_secret_is_missing(story):
    await tenant(story)
    assert "cacert" not in await story.delivered_to("user")
    await story.edit_plane(services={"keystone": {"external": {"caBundleSecretRef": {"name": "ca"}}}})
    renewed = f"{AUTHORITY} and its successor"
    for authority in (AUTHORITY, renewed):
        await story.write("ca", ca_crt=authority)
        await story.turns(8)
        assert [(await story.delivered_to(part))["cacert"] for part in DELIVERING] == [authority] * 2
    secret = await story.admin.get(SECRET, story.plane, "ca")
    await story.admin.delete(SECRET, story.plane, "ca", secret["metadata"]["uid"])
    await story.world.reconcile(story.part("one", "user"))
    assert (await story.delivered_to("user"))["cacert"] == renewed


@plane_test
async def test_the_first_scoped_login_waits_for_its_project_and_a_role(story):
    await story.begins()
    user = story.part("one", "user")
    await story.order(user, secret={"projectRef": {"name": "one-project"}})
    await story.turns(10)
    assert (await reported(story, user))[0] == "ProjectNotFound"
    await story.order(story.part("one", "project"))
    await story.turns(10)
    assert ((await reported(story, user))[0], await story.delivered_to("user")) == ("NoRoleOnProject", {})
    await story.is_placed("one")
    await story.turns(10)
    assert story.keystone.token_for(await story.auth(user)).roles == {"member"}

    await story.delete("one")
    await story.turns(30)
    await story.nothing_is_left()


@plane_test
async def test_a_user_who_loses_the_role_is_not_ready_and_still_gets_the_next_password(story):
    await tenant(story)
    user = story.part("one", "user")
    await story.edit(user, secret={"projectRef": {"name": "one-project"}})
    await story.access_is_withdrawn()
    await story.is_rotated("user")
    await story.turns(20)
    assert (await reported(story, user))[0] == "NoRoleOnProject"
    row = story.keystone.rows[story.keystone.id_of("User", "one-user")]
    assert (await story.auth(user))["password"] == row.secret


@plane_test
async def test_a_user_is_not_ready_while_cloud_conf_cannot_express_its_name(story):
    await story.begins()
    ref = story.part("one", "user")
    await story.order(ref, userName="ana\rlyst", secret={"formats": ["CloudConf"]})
    await story.turns(16)
    conditions = {each["type"]: each for each in (await story.world.live(ref))["status"]["conditions"]}
    assert conditions["DeliveryReady"]["reason"] == "DeliveryRefused"
    assert "carriage return in username" in conditions["DeliveryReady"]["message"]
    assert cloud_of(await story.delivered_to("user"))["auth"]["username"] == "ana\rlyst"
