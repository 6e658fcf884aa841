"""Keystone credentials are rotated once, delivered only if they work, and removed with their backups."""

import asyncio
from dataclasses import replace
from unittest import mock
from unittest.mock import AsyncMock, Mock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.children.manifests import REQUESTED
from activities.api.children.naming import CLAIMS
from activities.api.kubernetes.kinds import (
    CLUSTER_SECRET_STORE,
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_KEYSTONE_GROUP,
    KORC_USER,
    PUSH_SECRET,
    SECRET,
)
from activities.api.kubernetes.secret import LoginSecretSpec
from activities.api.orders.requests import ROTATE, ROTATE_NOW
from activities.api.orders.rotation import DELIVERED_EXPIRY
from activities.api.planes.controlplane import PAUSED
from activities.api.steps.decision import reference
from activities.api.steps.payloads import RotationRequest
from activities.delivery.external_secrets import RELEASED
from activities.delivery.steps import stores
from activities.delivery.steps.secrets import with_values
from activities.engine import claims
from activities.engine.context import StepContext
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins.clouds import NOT_PUBLISHED
from activities.keystone.logins.passwords import GENERATION
from activities.keystone.steps import credentials, deletion, logins
from activities.kinds.keystoneapplicationcredential import teardown
from activities.kinds.keystoneroleassignment import steps as keystoneroleassignment
from tests.support import clock
from tests.support.decisions.objects import ORDER, PLANE, imported, live, seen, unreported
from tests.support.registry import REGISTRY
from tests.support.steps.contexts import context, put
from tests.support.steps.writes import PUSH, put_deleting
from tests.support.stories.first_order import lose, provisioned
from tests.support.stories.services import Services
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, reported, story_test
from tests.support.tenants import prefix
from tests.support.things import stopped
from tests.support.world import run


async def use_application_credential(story: Services) -> None:
    await story.credential_type_changes("ApplicationCredential")
    await story.turns(14)
    assert ready(await story.find("one"))


@clock.virtual
async def test_repeated_request_of_a_rotation_writes_nothing() -> None:
    async with provisioned(Services) as story:
        await story.rotation_is_requested()
        await story.world.reconcile(story.rotation, report=False)
        with mock.patch.object(story.admin, "patch", wraps=story.admin.patch) as patch:
            await story.world.reconcile(story.rotation, report=False)
        patch.assert_not_awaited()


@clock.virtual
async def test_rotation_that_was_paused_after_its_admission_writes_nothing() -> None:
    async with provisioned(Services) as story:
        await story.rotation_is_requested()
        inputs = await story.world.inputs(story.rotation)
        await story.world.annotate(story.rotation, PAUSED, "true")
        before = story.admin.version
        with pytest.raises(ApplicationError, match="paused"):
            await run(story.world.steps.rotate_credential, inputs)
        assert story.admin.version == before


@clock.virtual
async def test_rejected_application_credential_is_requested_only_once() -> None:
    async with provisioned(Services) as story:
        await use_application_credential(story)
        await story.rotation_is_requested()
        successor = (KORC_APPLICATION_CREDENTIAL, story.plane, f"{prefix(story.ref('one'))}credential-v2")
        await story.turns(1)
        conditions = [{**each, "observedGeneration": 1} for each in stopped("but got 400")]
        await story.admin.patch(*successor, {"status": {"conditions": conditions}}, sub="status")
        await story.world.reconcile(story.rotation)
        secret = await story.admin.get(SECRET, story.plane, prefix(story.ref("one")) + LOGIN)
        assert secret["metadata"]["annotations"][REQUESTED] == "2"


@clock.virtual
async def test_new_password_requests_no_successor_of_a_retired_application_credential() -> None:
    async with provisioned(Services) as story:
        await use_application_credential(story)
        await story.credential_type_changes("Password")
        stem = prefix(story.ref("one"))
        await story.admin.patch(KORC_USER, story.plane, f"{stem}user", {"metadata": {"annotations": {GENERATION: ""}}})
        await story.turns(1)
        secret = await story.admin.get(SECRET, story.plane, stem + LOGIN)
        assert REQUESTED not in secret["metadata"].get("annotations", {})


@clock.virtual
async def test_edited_user_of_a_ready_account_is_corrected_in_one_step_although_its_claim_is_lost() -> None:
    async with provisioned(Services) as story:
        user_id = story.keystone.id_of("User", "imager")
        await claims.drop(story.admin, story.plane, {CLAIMS: "user"})
        name = f"{prefix(story.ref('one'))}user"
        await story.admin.patch(KORC_USER, story.plane, name, {"spec": {"resource": {"name": "edited"}}})
        async with story.korc.playing():
            await story.world.reconcile(story.ref("one"))
        await story.turns(14)
        assert story.keystone.id_of("User", "imager") == user_id


@story_test
async def test_no_credential_is_created_with_a_password_that_is_being_replaced(story: Tenants) -> None:
    user, credential = story.part("one", "user"), story.part("one", "credential")
    await story.admin.patch(
        KORC_USER, story.plane, f"{prefix(user)}user", {"metadata": {"annotations": {REQUESTED: "2"}}}
    )
    await story.is_rotated("credential")
    for _ in range(4):
        await story.world.reconcile(credential)
        await story.korc.turn()
    assert len(story.keystone.list("ApplicationCredential", {"userID": story.keystone.id_of("User", "one-user")})) == 1


@story_test
async def test_credential_is_reconciled_while_the_korc_user_is_missing(story: Tenants) -> None:
    await lose(story, KORC_USER)
    await story.world.reconcile(story.part("one", "credential"))
    assert await story.auth(story.part("one", "credential"))


@story_test
async def test_new_password_is_delivered_although_the_scope_has_lost_its_project(story: Tenants) -> None:
    user = story.part("one", "user")
    before = await story.auth(user)
    await story.edit(user, secret={"projectRef": {"name": "missing"}}, passwordGeneration=2)
    await story.turns(10)
    after = await story.auth(user)
    assert after["password"] != before["password"]
    assert story.keystone.token_for(after)


@story_test
async def test_credential_without_an_id_is_not_delivered(story: Tenants) -> None:
    inputs = await story.world.inputs(story.part("one", "credential"))
    before = story.admin.version
    outcome = await run(story.world.steps.deliver_credential, inputs.with_status({"credentialID": None}))
    assert not outcome.verdicts[0].status
    assert story.admin.version == before


@pytest.mark.parametrize("step", ["provision_credential", "deliver_credential"])
@story_test
async def test_credential_is_not_written_without_keystones_url(story: Tenants, step: str) -> None:
    await story.edit_plane(services={"keystone": {"targetClusterRef": {"name": "edge"}}})
    inputs = await story.world.inputs(story.part("one", "credential"))
    outcome = await run(story.world.steps.activities[step], inputs)
    assert outcome.verdicts[0].reason == NOT_PUBLISHED


@clock.virtual
async def test_account_gets_no_application_credential_without_keystones_url() -> None:
    async with provisioned(Services) as story:
        await story.credential_type_changes("ApplicationCredential")
        await story.edit_plane(services={"keystone": {"targetClusterRef": {"name": "edge"}}})
        inputs = await story.world.inputs(story.ref("one"))
        before = story.admin.version
        await run(story.world.steps.provision_account_credential, inputs)
        assert story.admin.version == before


@story_test
async def test_released_backup_gets_its_deletion_policy_back_once_the_store_exists_again(story: Tenants) -> None:
    ref = story.part("one", "credential")
    push = (PUSH_SECRET, story.plane, f"{prefix(ref)}backup")
    await story.admin.patch(
        *push, {"metadata": {"annotations": {RELEASED: "true"}}, "spec": {"deletionPolicy": "None"}}
    )
    await story.registered.store(False, story.plane)
    await run(story.world.steps.deliver_credential, await story.world.inputs(ref))
    assert (await story.admin.get(*push))["spec"]["deletionPolicy"] == "Delete"


@clock.virtual
async def test_backup_in_an_existing_cluster_store_is_not_given_up() -> None:
    ctx = context()
    push = live({**PUSH, "spec": {"secretStoreRefs": [{"kind": CLUSTER_SECRET_STORE.kind, "name": "shared"}]}})
    assert await stores.is_stranded(ctx.management, push)
    await ctx.management.create(CLUSTER_SECRET_STORE, {"metadata": {"name": "shared"}})
    assert not await stores.is_stranded(ctx.management, push)


@story_test
async def test_plain_rotation_is_not_blocked_by_an_old_request_for_a_revocation(story: Tenants) -> None:
    ref = story.part("one", "user")
    order = await story.world.live(ref)
    name = REGISTRY[ref.kind].credential(order["spec"], order["status"]).name(order["metadata"]["uid"])
    await story.world.annotate(ref, ROTATE_NOW, "an earlier password")
    await story.world.annotate(ref, ROTATE, name)
    request = RotationRequest(inputs=await story.world.inputs(ref), generation=1)
    await run(story.world.steps.activities[REGISTRY[ref.kind].rotation.activity], request)
    user = await story.admin.get(KORC_USER, story.plane, f"{prefix(ref)}user")
    assert user["metadata"]["annotations"][REQUESTED] == "2"


@clock.virtual
async def test_missing_store_has_time_to_return_before_a_backup_is_given_up() -> None:
    ctx = context()
    await put_deleting(ctx, PUSH)
    for is_overdue in (False, True):
        async with await ctx.projection() as projection:
            await projection.get(PUSH)
            await stores.mark_stranded_push_secrets(ctx, projection)
            assert bool(projection.observed.stranded) is is_overdue
        await asyncio.sleep(60)


@story_test
async def test_credential_with_an_unreadable_cloud_conf_is_not_ready(story: Tenants) -> None:
    ref = story.part("one", "credential")
    await story.edit_plane(region="Region\rOne")
    await story.edit(ref, secret={"formats": ["CloudConf"]})
    await story.turns(4)
    assert "carriage return" in (await reported(story, ref))[1]


@story_test
async def test_expiry_of_the_delivered_credential_is_kept_until_its_successor_is_delivered(story: Tenants) -> None:
    story.backups.sealed = "sealed"
    await story.is_rotated("credential")
    await story.turns(8)
    assert DELIVERED_EXPIRY in (await story.world.live(story.part("one", "credential")))["status"]


@story_test
async def test_scheduled_rotation_waits_while_the_delivered_secret_is_immutable(story: Tenants) -> None:
    user = story.part("one", "user")
    await story.admin.patch(SECRET, story.tenant, "one-user-credentials", {"immutable": True})
    await story.edit(user, rotation={"interval": "24h"})
    await asyncio.sleep(2 * 86400)
    await story.turns(8)
    assert (await story.world.live(user))["status"]["passwordGeneration"] == 1
    assert "is immutable; delete it" in str(await story.world.conditions(user))


@story_test
async def test_rotations_write_values_only_into_secrets(story: Tenants) -> None:
    await story.is_placed("two")
    await story.both_are_rotated()
    await story.turns(14)
    assert {each["kind"] for each in story.admin.objects.values() if "data" in each} == {"Secret"}


@clock.virtual
async def test_account_waits_for_keystones_ca_before_it_creates_an_application_credential() -> None:
    async with provisioned(Services) as story:
        await story.credential_type_changes("ApplicationCredential")
        external = {"authURL": "https://keystone.example.org/v3", "caBundleSecretRef": {"name": "missing-ca"}}
        await story.edit_plane(services={"keystone": {"mode": "External", "external": external}})
        outcome = await run(story.world.steps.provision_account_credential, await story.world.inputs(story.ref("one")))
        assert "missing-ca" in outcome.verdicts[0].message


@clock.virtual
async def test_claimant_of_a_user_is_found_in_the_accounts_own_domain() -> None:
    ctx = context(account={"domainName": "services"})
    name = deletion.claim_name(PLANE.key, "User", "services", "ann")
    await claims.claim(ctx.management, PLANE.namespace, name, "another", {"order": "another"})
    assert (await deletion._claimant_labels(ctx, "ann")).get("order") == "another"


@clock.virtual
async def test_credential_of_a_missing_user_is_revoked_without_its_login(monkeypatch: pytest.MonkeyPatch) -> None:
    targets = AsyncMock(return_value={"user": [], "project": [Mock()], "role": []})
    monkeypatch.setattr(teardown.references, "targets", targets)
    assert await teardown._korc_login_for_teardown(context()) is None


@clock.virtual
async def test_revocation_fills_in_the_users_login(monkeypatch: pytest.MonkeyPatch) -> None:
    projection, values = AsyncMock(), {"clouds.yaml": "login"}
    monkeypatch.setattr(StepContext, "projection", projection)
    monkeypatch.setattr(credentials, "read", AsyncMock())
    await credentials.revoke(context(), Mock(values=values))
    assert projection.await_args.kwargs["fill"].args == (values,)


@clock.virtual
async def test_domain_of_an_unresolved_group_is_read_to_identify_the_grant() -> None:
    group = unreported(imported(KORC_KEYSTONE_GROUP, "group", name="staff", domainRef="domain"))
    projection = AsyncMock(observed=seen(group))
    await keystoneroleassignment._read_existing_grant_ids(context(), projection)
    projection.get_missing.assert_awaited_with(reference(KORC_DOMAIN, PLANE.namespace, "domain"))


@pytest.mark.parametrize(("more", "interface"), [({}, "internal"), ({"cloudName": "shop"}, "public")])
@clock.virtual
async def test_labels_alone_keep_the_interface_that_an_earlier_release_has_delivered(more, interface: str) -> None:
    ctx = context()
    ctx = replace(ctx, inputs=ctx.inputs.model_copy(update={"ref": ORDER.model_copy(update={"cluster": "edge-1"})}))
    delivered = {"clouds.yaml": '      password: "one"\n    endpoint_type: internal\n'}
    await put(ctx, with_values(ctx.children.child(SECRET, "source"), delivered))
    block = LoginSecretSpec.model_validate({"labels": {"team": "a"}, **more})
    assert (await logins.read_client_endpoint(ctx, block, "one", ctx.plane.namespace)).cloud.interface == interface
