"""A CredentialRotation's step in memory, with the fake K-ORC on the virtual clock."""

from contextlib import nullcontext, suppress
from unittest import mock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    CREDENTIAL_ROTATION,
    EVENT,
    KORC_APPLICATION_CREDENTIAL,
    KORC_USER,
    SECRET,
)
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import PAUSED
from activities.api.steps.payloads import LifecycleState
from activities.clients.errors import ClusterError
from tests.support.runner import Runner
from tests.support.stories.known import in_memory
from tests.support.stories.story import Story
from tests.support.stories.tenants import Tenants, reported
from tests.support.tenants import prefix
from tests.support.world import run

MARK, ADMIN_MARK = "cobaltcore.c5c3.io/password-generation", "cobaltcore.c5c3.io/admin-password-hash"
ADMIN = "cp-admin-app-credential"


class Rotations(Tenants):
    """No tenant exists at first. Rotations are reconciled only when the test says so."""

    begins = Story.begins

    async def request(self, namespace="", **spec):
        self.rotation = OrderRef(kind="CredentialRotation", cluster="", namespace=namespace or self.tenant, name="now")
        spec = spec if namespace else {"target": "serviceAccountPassword", "keystoneService": "billing", **spec}
        meta = {"name": "now", "namespace": self.rotation.namespace}
        await self.admin.create(
            CREDENTIAL_ROTATION, {"metadata": meta, "spec": {"target": "adminApplicationCredential", **spec}}
        )

    async def reads(self):
        """The record of a request outdates that reconciliation's status, so the workflow reconciles again."""
        for _ in range(2):
            await self.world.reconcile(self.rotation)
        return (await reported(self, self.rotation))[0]

    async def account(self):
        await self.service_is_placed()
        await self.turns(10, 1)
        assert await self.generation() == 1

    async def account_with_credential(self):
        await self.account()
        await self.edit(self.service, account={"credentialType": "ApplicationCredential"})
        await self.turns(8, 1)
        return (await self.world.live(self.service))["status"]["account"]

    async def rotates_for(self, turns):
        """Reconciles the rotation after every turn, as a steady stream of events would."""
        for _ in range(turns):
            await self.reads()
            await self.turns(1)

    async def generation(self):
        return (await self.world.live(self.service))["status"]["account"]["passwordGeneration"]

    async def user(self, change=None):
        where = (KORC_USER, self.plane, f"{prefix(self.service)}user")
        return await self.admin.patch(*where, change) if change else await self.admin.get(*where)

    async def events(self):
        return sorted(each["reason"] for each in (await self.admin.list(EVENT, self.rotation.namespace))["items"])

    async def admin_credential(self, **meta):
        """As CobaltCore makes it. The fake K-ORC never acts on it."""
        self.korc.stalled = {"ApplicationCredential"}
        spec = {
            "cloudCredentialsRef": {"secretName": "a", "cloudName": "a"},
            "resource": {"userRef": "a", "secretRef": "a"},
        }
        meta = {"name": ADMIN, "namespace": self.plane, "annotations": {ADMIN_MARK: "a hash"}, **meta}
        return await self.admin.create(KORC_APPLICATION_CREDENTIAL, {"metadata": meta, "spec": spec})

    async def korc_is(self, status):
        condition = {
            "type": "KORCReady",
            "status": status,
            "reason": "A",
            "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }
        await self.admin.patch(CONTROL_PLANE, self.plane, "cp", {"status": {"conditions": [condition]}}, sub="status")

    async def live_admin(self):
        return await self.admin.get(KORC_APPLICATION_CREDENTIAL, self.plane, ADMIN)


story_test = in_memory(Rotations)


@pytest.mark.row("CR05", "CR04", "CR09", "CR06")
@story_test
async def test_rotation_request_reports_each_missing_prerequisite_and_rotates_once_all_are_met(story):
    await story.request(reMint=True)
    assert await story.reads() == "KeystoneServiceNotFound"
    await story.order(story.service, controlPlaneRef={"name": "absent"}, catalog={"serviceType": "rating"})
    assert await story.reads() == "NoAccountDeclared"
    await story.edit(story.service, account={"project": {"name": "billing"}})
    assert await story.reads() == "ControlPlaneNotFound"
    await story.delete_order(story.service)
    await story.service_is_placed()
    await story.registered.listed()
    assert await story.reads() == "NamespaceNotAllowed"
    await story.registered.listed(story.tenant)
    assert await story.reads() == "WaitingForServiceAccount"
    await story.account()
    labels = (await story.user())["metadata"]["labels"]
    foreign = await story.user({"metadata": {"labels": None}})
    assert (await story.reads(), await story.user()) == ("ForeignServiceAccount", foreign)
    await story.user({"metadata": {"labels": labels}})
    await story.world.credential(False)
    assert await story.reads() == "WaitingForAdminCredential"
    assert "lastTriggeredGeneration" not in (await story.world.live(story.rotation))["status"]
    await story.world.credential(True)
    assert await story.reads() == "WaitingForRotation"
    await story.turns(6, 1)
    assert (await story.reads(), await story.generation()) == ("RotationTriggered", 2)


@pytest.mark.row("CR03", "CR07", "CR14", "CR13")
@pytest.mark.parametrize("lost", range(4))
@story_test
async def test_remint_field_rotates_once_per_spec_generation_whichever_response_is_lost(story, lost):
    await story.account()
    await story.user({"metadata": {"annotations": {MARK: None}}})
    await story.request(reMint=True)
    send, writes = story.admin._request, iter(range(99))

    async def request(method, *args, **kwargs):
        response = await send(method, *args, **kwargs)
        if method != "GET" and next(writes) == lost:
            raise ClusterError("writing", 403, "Forbidden", "the worker dies here")
        return response

    with mock.patch.object(story.admin, "_request", request), suppress(ApplicationError):
        await story.reads()
    for _ in range(3):
        await story.turns(6, 1)
        await story.reads()
    assert (await story.reads(), await story.generation()) == ("RotationTriggered", 2)
    assert await story.events() == ["RotationNudged"]
    await story.world.credential(False)
    assert await story.reads() == "RotationTriggered"

    await story.world.credential(True)
    await story.edit(story.rotation, gracePeriodDays=0)
    await story.reads()
    marked = await story.user()
    assert (await story.reads(), await story.user()) == ("WaitingForRotation", marked)
    await story.turns(6, 1)
    assert (await story.reads(), await story.generation()) == ("RotationTriggered", 3)


@pytest.mark.row("CR08", "CR07", "CR15", "CR20")
@story_test
async def test_bootstrap_field_rotates_nothing_and_interval_days_field_only_emits_an_event(story):
    await story.service_is_placed()
    await story.request(bootstrap=True, reMint=True, intervalDays=30)
    assert await story.reads() == "WaitingForBootstrap"
    await story.account()
    await story.world.credential(False)
    before = await story.user()
    assert (await story.reads(), await story.user()) == ("BootstrapComplete", before)
    assert await story.events() == ["ScheduledRotationDeferred"]
    await story.edit(story.rotation, bootstrap=False, reMint=False)
    assert (await story.reads(), await story.user()) == ("NoRotationNeeded", before)
    assert await story.events() == ["ScheduledRotationDeferred"] * 2
    await story.delete_order(story.rotation)
    assert (await run(story.world.orders.admit, story.rotation)).state is LifecycleState.GONE


@pytest.mark.row("CR16")
@story_test
async def test_keystoneuser_with_the_services_name_is_not_rotated(story):
    ref = OrderRef(kind="KeystoneUser", cluster="", namespace=story.tenant, name="billing")
    await story.order(ref)
    for _ in range(6):
        await story.world.reconcile(ref)
        await story.others_act()
    where = (KORC_USER, story.plane, f"{prefix(ref)}user")
    before = await story.admin.get(*where)
    await story.request(reMint=True)
    assert (await story.reads(), await story.admin.get(*where)) == ("KeystoneServiceNotFound", before)
    assert before is not None


@pytest.mark.row("CR02", "CR10", "CR12", "CR11")
@story_test
async def test_admin_rotation_annotates_the_credential_and_completes_when_the_new_one_is_available(story):
    await story.request(story.plane)
    assert await story.reads() == "WaitingForApplicationCredential"
    before = await story.admin_credential()
    send = story.admin._request

    async def request(method, kind, *args, **kwargs):
        assert kind != SECRET
        return await send(method, kind, *args, **kwargs)

    with mock.patch.object(story.admin, "_request", request):
        assert (await story.reads(), await story.live_admin()) == ("NoRotationNeeded", before)
        await story.edit(story.rotation, reMint=True)
        await story.korc_is("False")
        assert (await story.reads(), await story.live_admin()) == ("WaitingForApplicationCredential", before)
        await story.korc_is("True")
        assert await story.reads() == "WaitingForRotation"
    marked = await story.live_admin()
    assert (marked["metadata"]["annotations"], marked["spec"]) == ({ADMIN_MARK: ""}, before["spec"])

    await story.admin.delete(KORC_APPLICATION_CREDENTIAL, story.plane, ADMIN, before["metadata"]["uid"])
    assert await story.reads() == "WaitingForRotation"
    await story.admin_credential()
    assert await story.reads() == "WaitingForRotation"
    await story.korc.of("ApplicationCredential").available(ADMIN, "an id")
    assert await story.reads() == "RotationTriggered"
    assert (await story.live_admin())["metadata"]["annotations"] == {ADMIN_MARK: "a hash"}


@pytest.mark.row("CR10", "CR12")
@story_test
async def test_admin_rotation_is_refused_if_the_plane_cannot_replace_its_credential(story):
    await story.korc_is("True")
    live = await story.admin_credential(finalizers=["example.org/held"])
    await story.admin.delete(KORC_APPLICATION_CREDENTIAL, story.plane, ADMIN, live["metadata"]["uid"])
    await story.request(story.plane, reMint=True)
    assert await story.reads() == "WaitingForApplicationCredential"
    assert (await story.live_admin())["metadata"]["annotations"] == {ADMIN_MARK: "a hash"}

    await story.admin.patch(KORC_APPLICATION_CREDENTIAL, story.plane, ADMIN, {"metadata": {"finalizers": None}})
    await story.world.delete_plane()
    assert await story.reads() == "NoControlPlane"
    await story.world.plane(external=True)
    story.world.use(Runner(story.world.clusters, planes=story.plane))
    await story.reads()
    assert "is managed by c5c3-orders" in (await reported(story, story.rotation))[1]
    await story.world.plane(name="second")
    assert await story.reads() == "AmbiguousControlPlane"
    assert story.world.verdicts[story.rotation][0].requeue_after is None


@pytest.mark.row("CR03")
@pytest.mark.parametrize("obstacle", ["the role is removed", "the project is disabled"])
@story_test
async def test_refused_login_causes_at_most_one_password_rotation_per_generation_of_the_spec(story, obstacle):
    account = await story.account_with_credential()
    if obstacle == "the role is removed":
        (grant,) = story.keystone.list("RoleAssignment", {"userID": account["userID"]})
        story.keystone.remove(grant)
    else:
        story.keystone.rows[account["projectID"]].fields["enabled"] = False
    await story.request(reMint=True)
    await story.rotates_for(20)
    first = await story.generation()
    assert first <= 2
    await story.edit(story.rotation, gracePeriodDays=0)
    await story.rotates_for(20)
    assert await story.generation() == (first + 1 if obstacle == "the role is removed" else first)
    assert await story.reads() == "WaitingForRotation"


@story_test
async def test_rotation_replaces_an_undelivered_password_that_was_changed_in_keystone(story):
    account = await story.account_with_credential()
    story.keystone.rows[account["userID"]].secret = "changed by hand"
    story.changed = True
    await story.request(reMint=True)
    await story.rotates_for(20)
    assert (await story.reads(), await story.generation()) == ("RotationTriggered", 2)
    assert "targetState" not in (await story.world.live(story.rotation))["status"]


@pytest.mark.parametrize("begun", [False, True], ids=["before the request", "after the request"])
@pytest.mark.parametrize("owner", ["KeystoneService team-a/billing", "ControlPlane openstack/cp"])
@story_test
async def test_rotation_reports_a_paused_service_or_plane_and_resumes_when_unpaused(story, owner, begun):
    async def pause(value):
        if owner.startswith("KeystoneService"):
            await story.world.annotate(story.service, PAUSED, value)
        else:
            await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"metadata": {"annotations": {PAUSED: value}}})

    await story.account()
    await story.request(reMint=True)
    if begun:
        await story.reads()
    await pause("true")
    before = await story.user()
    await story.rotates_for(2)
    reason, message = await reported(story, story.rotation)
    assert (reason, await story.user()) == ("Paused", before)
    assert owner in message
    await pause(None)
    await story.rotates_for(10)
    assert (await story.reads(), await story.generation()) == ("RotationTriggered", 2)


@story_test
async def test_admin_credential_of_a_paused_plane_is_not_rotated(story):
    before = await story.admin_credential()
    await story.korc_is("True")
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"metadata": {"annotations": {PAUSED: "true"}}})
    await story.request(story.plane, reMint=True)
    assert (await story.reads(), await story.live_admin()) == ("Paused", before)


@pytest.mark.row("CR03")
@story_test
async def test_a_rotation_is_not_ready_before_the_new_password_is_delivered(story):
    await story.account()
    old = await story.auth(story.service)
    await story.request(reMint=True)
    for _ in range(12):
        if await story.reads() == "RotationTriggered":
            break
        await story.turns(1, 1)
    assert await story.reads() == "RotationTriggered"
    assert await story.auth(story.service) != old


@pytest.mark.parametrize("obstacle", ["paused", "paused meanwhile", "unknown target"])
@in_memory(Rotations)
async def test_rotation_that_may_not_run_writes_nothing(story, obstacle):
    await story.account()
    await story.request(reMint=True, **({"target": "other"} if obstacle == "unknown target" else {}))
    inputs = await story.world.inputs(story.rotation)
    if obstacle != "unknown target":
        await story.world.annotate(story.rotation, PAUSED, "true")
    version = story.admin.version
    if obstacle == "paused":
        inputs = await story.world.inputs(story.rotation)
    with pytest.raises(ApplicationError, match="paused") if obstacle == "paused meanwhile" else nullcontext():
        await run(story.world.steps.activities["rotate_credential"], inputs)
    assert story.admin.version == version
