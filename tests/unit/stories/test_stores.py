"""A secret store is deleted or fails under External Secrets 2.9, and two orders want the same Secret."""

from activities.api.kubernetes.kinds import PUSH_SECRET, SECRET_STORE
from activities.api.orders.identity import OrderRef
from activities.api.planes.openbao import TENANT_STORE
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test
from tests.support.tenants import CREDENTIAL


async def delete_store(story):
    """Returns the manifest with which the store can be created again."""
    story.backups.paced = True
    await story.backups.turn()
    store = await story.admin.get(SECRET_STORE, story.plane, TENANT_STORE)
    await story.admin.delete(SECRET_STORE, story.plane, TENANT_STORE, store["metadata"]["uid"])
    await story.backups.turn()
    assert await story.admin.get(SECRET_STORE, story.plane, TENANT_STORE), "its finalizer holds it"
    return {**store, "metadata": {"name": TENANT_STORE, "namespace": story.plane}}


async def create_store(story, store):
    await story.admin.create(SECRET_STORE, store)
    await story.admin.patch(SECRET_STORE, story.plane, TENANT_STORE, {"status": store["status"]}, sub="status")


async def policies(story):
    return {push["spec"]["deletionPolicy"] for push in (await story.admin.list(PUSH_SECRET, story.plane))["items"]}


@story_test
async def test_deleted_store_is_not_held_by_push_secrets_and_the_backups_stay(story):
    backups = dict(story.backups.bao)
    store = await delete_store(story)
    await story.turns(3, 1)
    assert await story.admin.get(SECRET_STORE, story.plane, TENANT_STORE) is None

    await story.turns(2, 600)
    await create_store(story, store)
    await story.turns(4, 1)
    assert all([ready(await story.world.live(ref)) for ref in story.refs("one")])
    assert (await policies(story), story.backups.bao) == ({"Delete"}, backups)
    assert len(backups) == 2


@story_test
async def test_order_that_detached_from_a_deleted_store_still_deletes_its_backup(story):
    user, credential = story.part("one", "user"), story.part("one", "credential")
    await story.world.annotate(user, "c5c3.io/paused", "true")
    await delete_store(story)
    await story.turns(2, 1)
    assert await policies(story) == {"Delete", "None"}
    assert f"kubectl -n openstack patch secretstore {TENANT_STORE}" in (await reported(story, user))[1]

    await story.delete_order(credential)
    await story.turns(14, 1)
    assert await story.world.find(credential) is None
    assert len(story.backups.bao) == 1


@story_test
async def test_failed_backup_to_openbao_is_retried_within_a_minute(story):
    user = story.part("one", "user")
    story.backups.paced = True
    story.backups.sealed = "Vault is sealed"
    await story.is_rotated("user")
    await story.turns(6, 1)
    await story.turns(1, 600)
    await story.turns(2, 1)
    assert (await reported(story, user))[0] == "BackupNotSynced"

    story.backups.sealed = ""
    await story.turns(1, 60)
    await story.turns(2, 1)
    assert ready(await story.world.live(user))


@story_test
async def test_second_order_for_a_secret_name_reports_the_first_order(story):
    twin = OrderRef(kind=CREDENTIAL, cluster="", namespace=story.tenant, name="one-user")
    story.all_refs, story.orders = lambda: [twin], ()
    story.holds = story.backups.turn  # the invariants would take the user's Secret for the twin's
    await story.order(twin, userRef={"name": "one-user"}, projectRef={"name": "one-project"})
    await story.turns(6, 1)
    reason, message = await reported(story, twin)
    assert reason == "DeliveryRefused"
    assert "contains the credential of KeystoneUser team-a/one-user" in message
    assert "Delete this KeystoneApplicationCredential and recreate it under a different name" in message
