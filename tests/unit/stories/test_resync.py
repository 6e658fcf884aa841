"""A resync asks Keystone for changes by hand: the product's activities against the fakes."""

import asyncio

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_USER, LEASE, SECRET_STORE
from activities.api.orders.identity import OrderRef
from activities.api.planes.openbao import TENANT_STORE
from activities.keystone.lookups.findings import FINDING, UNCHECKED
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants
from tests.support.tenants import prefix

_URL = "https://dns.example"


class Resynced(Tenants):
    """A tenant, and a KeystoneService with an account and an endpoint. `probes` has the names of all that were seen."""

    async def begins(self) -> None:
        self.probes: set[tuple[str, str]] = set()
        await super().begins()

    def ref_of(self, part: str) -> OrderRef:
        return self.service if part == "service" else self.part("one", part)

    async def with_service(self) -> None:
        catalog = {"serviceType": "dns", "endpoints": [{"interface": "public", "url": _URL}]}
        account = {"project": {"name": "billing", "create": True}, "roles": ["reader"]}
        await self.order(self.service, catalog=catalog, account=account)
        await self.until(lambda: self.is_true(self.service), 30)

    def is_true(self, ref: OrderRef) -> bool:
        return all(verdict.status for verdict in self.world.verdicts.get(ref, ())) and ref in self.world.verdicts

    async def until(self, is_done, turns: int = 12) -> None:
        for _ in range(turns):
            if is_done():
                return
            await self.turns(1, 1)
        raise AssertionError(self.world.verdicts)

    async def others_act(self) -> None:
        self.probes |= self.live_probes()
        await super().others_act()

    def live_probes(self) -> set[tuple[str, str]]:
        found = self.admin.objects.items()
        return {(name, live["metadata"]["uid"]) for (_, _, name), live in found if name.endswith("-resync-probe")}

    async def resync(self, part: str) -> tuple[str, ...]:
        """Waits for the end of the inspection, unless it has yet to begin. Returns the reasons."""
        ref = self.ref_of(part)
        await self.world.reconcile(ref, resync=True)
        await self.until(lambda: ref not in self.world.inspections or not self.world.inspections[ref].id, 40)
        return self.reasons(part)

    def reasons(self, part: str) -> tuple[str, ...]:
        return tuple(verdict.reason for verdict in self.world.verdicts[self.ref_of(part)])

    def message(self, part: str) -> str:
        return " ".join(verdict.message for verdict in self.world.verdicts[self.ref_of(part)])

    async def stores_fail(self) -> None:
        status = {"conditions": [{"type": "Ready", "status": "False", "reason": "Invalid", "message": "sealed"}]}
        for namespace in (self.plane, self.tenant):
            await self.admin.patch(SECRET_STORE, namespace, TENANT_STORE, {"status": status}, sub="status")
        await self.turns(2, 1)

    async def rotation_is_rejected(self) -> None:
        self.keystone.passwords_refused = True
        await self.is_rotated("user")
        await self.turns(24)

    def waits_for_user(self) -> bool:
        return self.reasons("role")[0] == self.reasons("credential")[0] == "WaitingForUser"

    def only(self, kind: str, **fields: str) -> str:
        """The id of the newest resource of that kind."""
        return self.keystone.list(kind, fields)[-1]


story_test = in_memory(Resynced)

_DISABLE = {"enabled": False}
_CHANGES = [
    ("project", "Project", None, "MissingInKeystone", "Delete this order and create it again"),
    ("project", "Project", {"name": "other"}, "ChangedInKeystone", "openstack project set --name=one-project"),
    ("user", "User", {**_DISABLE, "name": "other"}, "DisabledInKeystone", "user set --enable --name=one-user"),
    ("role", "RoleAssignment", None, "MissingInKeystone", "openstack role add --user"),
    ("credential", "ApplicationCredential", None, "MissingInKeystone", "c5c3-orders rotate --now"),
    ("service", "Project", _DISABLE, "DisabledInKeystone", "openstack project set --enable"),
    ("service", "RoleAssignment", None, "MissingInKeystone", "Role 'reader' was revoked"),
    ("service", "Service", {"type": "image"}, "ChangedInKeystone", "openstack service set --type=dns"),
    ("service", "Endpoint", {"url": "https://other.example"}, "ChangedInKeystone", f"set --url={_URL}"),
    ("service", "Endpoint", None, "MissingInKeystone", "delete endpoints.openstack.k-orc.cloud"),
    ("service", "Endpoint", None, "MissingInKeystone", " --wait=false`"),
]


@pytest.mark.parametrize(("part", "kind", "change", "reason", "remedy"), _CHANGES)
@story_test
async def test_a_change_by_hand_is_reported_and_left_alone_until_it_is_undone(
    story, part, kind, change, reason, remedy
):
    if part == "service":
        await story.with_service()
    before = story.reasons(part)
    id_ = story.only(kind)
    row = story.keystone.rows[id_]
    fields = dict(row.fields)
    story.changed = True
    if change is None:
        del story.keystone.rows[id_]
    else:
        row.fields.update(change)
    changed = repr(story.keystone.rows)

    assert reason in await story.resync(part)
    assert remedy in story.message(part)
    await story.turns(2, 1)
    assert reason in story.reasons(part)
    assert not ready(await story.world.live(story.ref_of(part)))
    assert (repr(story.keystone.rows), story.live_probes()) == (changed, set())

    row.fields = fields
    story.keystone.rows[id_] = row
    await asyncio.sleep(60)
    assert await story.resync(part) == before
    assert FINDING not in repr(story.admin.objects)


@story_test
async def test_resync_reports_a_deleted_service_and_user_without_remedies_for_their_dependents(story):
    await story.with_service()
    story.changed = True
    story.keystone.remove(story.only("Service"))
    story.keystone.remove(story.only("User"))
    assert await story.resync("service") == ("MissingInKeystone", "MissingInKeystone")
    assert "kubectl" not in story.message("service")
    assert "role add" not in story.message("service")


@story_test
async def test_second_resync_within_a_minute_is_postponed_and_then_answered(story):
    user = story.keystone.rows[story.only("User")]
    story.changed = True
    user.fields["name"] = "other"
    await story.resync("user")
    asked = set(story.probes)
    user.fields["name"] = "one-user"

    assert "ChangedInKeystone" in await story.resync("user")
    assert "The resync is delayed until" in story.message("user")
    await story.turns(2, 20)
    assert story.probes == asked
    await asyncio.sleep(20)
    await story.until(lambda: story.is_true(story.ref_of("user")))


@story_test
async def test_drift_found_by_a_resync_is_still_reported_by_a_new_run_and_clears_once_undone(story):
    ref = story.ref_of("project")
    project = story.keystone.rows[story.only("Project")]
    story.changed = True
    project.fields["enabled"] = False
    await story.resync("project")
    story.world.inspections.clear()
    story.keystone.up = False
    await story.turns(5, 1)
    assert story.reasons("project") == ("DisabledInKeystone",)
    assert story.reasons("role") == ("WaitingForProject",)

    story.keystone.up = True
    project.fields["enabled"] = True
    await asyncio.sleep(120)
    await story.until(lambda: story.is_true(ref))
    await story.turns(2, 1)
    asked = set(story.probes)
    await story.turns(3, 3 * 3600)
    await story.world.reconcile(ref)
    assert story.probes | story.live_probes() == asked


@story_test
async def test_renamed_project_does_not_stop_orders_that_use_its_id(story):
    story.changed = True
    story.keystone.rows[story.only("Project")].fields["name"] = "other"
    await story.resync("project")
    await story.turns(2, 1)
    assert story.is_true(story.ref_of("role"))
    assert story.is_true(story.ref_of("credential"))


@story_test
async def test_credential_reports_no_role_after_its_last_role_is_removed_in_keystone(story):
    story.changed = True
    del story.keystone.rows[story.only("RoleAssignment")]
    await story.resync("role")
    await story.turns(1, 1)
    assert "NoRoleOnProject" in story.reasons("credential")


@pytest.mark.parametrize("gateway", [None, 404])
@pytest.mark.parametrize("after_the_first_proof", [False, True])
@story_test
async def test_outage_is_not_a_finding_and_the_check_is_repeated(story, gateway, after_the_first_proof):
    ref = story.ref_of("role")
    await story.world.reconcile(ref, resync=True)
    if after_the_first_proof:
        await story.others_act()
    story.keystone.up = False
    story.keystone.gateway = gateway
    await story.until(lambda: not story.world.inspections[ref].id)
    assert story.reasons("role") == ("NotCheckedInKeystone",)
    assert ready(await story.world.live(ref))
    assert story.live_probes() == set()

    await story.keystone_answers()
    await asyncio.sleep(60)
    await story.until(lambda: story.reasons("role") == ("RoleAssigned",))


@story_test
async def test_refused_admin_login_is_not_retried_without_another_resync(story):
    story.keystone.rows["admins"].secret = "another"
    story.keystone.rows[story.keystone.id_of("User", "admin")].secret = "another"
    assert await story.resync("project") == ("NotCheckedInKeystone",)
    assert "refuses the plane's admin" in story.message("project")
    asked = set(story.probes)
    await asyncio.sleep(3 * 3600)
    await story.world.reconcile(story.ref_of("project"))
    assert (story.probes, story.live_probes()) == (asked, set())


@story_test
async def test_probe_that_returns_only_an_id_does_not_clear_a_finding(story):
    user = story.keystone.rows[story.only("User")]
    story.changed = True
    user.fields["enabled"] = False
    await story.resync("user")
    user.fields["description"] = "d" * 2000
    await asyncio.sleep(60)
    assert "DisabledInKeystone" in await story.resync("user")
    assert "description that is too long" in story.message("user")


@story_test
async def test_a_paused_or_frozen_order_writes_no_probe(story):
    await story.pause("one")
    await story.resync("user")
    await story.go_on("one")
    entry = {"namespace": story.tenant, "allowedRoles": ["reader"]}
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [entry]}})
    assert await story.resync("role") == ("RoleNotAllowed",)
    assert story.probes | story.live_probes() == set()


@story_test
async def test_teardown_removes_the_probes_of_an_unfinished_resync(story):
    for ref in story.refs("one"):
        await story.world.reconcile(ref, resync=True)
    await story.turns(1, 1)
    assert len(story.live_probes()) > 4
    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()


@story_test
async def test_the_orders_of_a_deleted_project_can_be_deleted(story):
    story.changed = True
    story.keystone.remove(story.only("Project"))
    await story.delete_order(story.ref_of("credential"))
    await story.turns(12, 1)
    assert await story.world.find(story.ref_of("credential")) is None
    assert story.keystone.names("ApplicationCredential") == []
    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()


@story_test
async def test_malformed_finding_annotation_is_ignored_and_replaced(story):
    name = f"{prefix(story.ref_of('user'))}user"
    await story.admin.patch(KORC_USER, story.plane, name, {"metadata": {"annotations": {FINDING: "[]"}}})
    await story.turns(1, 1)
    assert story.is_true(story.ref_of("user"))
    await story.resync("user")
    assert FINDING not in repr(story.admin.objects)


@story_test
async def test_resync_reports_a_user_that_korc_has_yet_to_update_as_unchecked(story):
    name = f"{prefix(story.ref_of('user'))}user"
    working = {"type": "Progressing", "status": "True", "reason": "Progressing", "message": "Reconciling"}
    others_act = story.others_act

    async def user_stays_in_progress():
        await others_act()
        conditions = (await story.admin.get(KORC_USER, story.plane, name))["status"]["conditions"]
        changed = [each | working if each["type"] == "Progressing" else each for each in conditions]
        await story.admin.patch(KORC_USER, story.plane, name, {"status": {"conditions": changed}}, sub="status")

    story.others_act = user_stays_in_progress
    await story.others_act()
    assert UNCHECKED in await story.resync("user")
    assert "K-ORC has not yet updated the user" in story.message("user")


@pytest.mark.parametrize("part", ["user", "service"])
@pytest.mark.parametrize("reason", ["DisabledInKeystone", "MissingInKeystone"])
@pytest.mark.parametrize("found_before", [True, False])
@story_test
async def test_store_outage_hides_neither_a_finding_nor_its_repair(story, part, reason, found_before):
    if part == "service":
        await story.with_service()
    story.changed = True
    id_ = story.only("User")
    rows = dict(story.keystone.rows)
    user = rows[id_]
    user.fields["enabled"] = False
    if reason == "MissingInKeystone":
        story.keystone.remove(id_)
    if found_before:
        await story.resync(part)
    await story.stores_fail()
    if not found_before:
        await story.resync(part)
    await story.turns(2, 1)
    assert reason in story.reasons(part)
    assert "sealed" in story.message(part)
    assert story.waits_for_user() == (part == "user")

    user.fields["enabled"] = True
    story.keystone.rows.update(rows)
    await asyncio.sleep(120)
    await story.until(lambda: "SecretStoreNotReady" in story.reasons(part) and story.is_true(story.ref_of("role")))


@pytest.mark.parametrize("problem", [None, "disabled", "deleted", "expired", "child deleted"])
@story_test
async def test_store_outage_leaves_only_a_working_user_in_use(story, problem):
    story.changed = True
    child = (KORC_USER, story.plane, f"{prefix(story.ref_of('user'))}user")
    if problem == "deleted":
        story.keystone.remove(story.only("User"))
        await story.is_rotated("user")
        await story.until(lambda: "ServiceAccountsFailed" in story.reasons("user"))
    await story.stores_fail()
    await story.edit(story.ref_of("user"), passwordGeneration=5)
    if problem == "disabled":
        await story.admin.patch(*child, {"spec": {"resource": {"enabled": False}}})
    elif problem == "expired":
        expired = {"resource": {"passwordExpiresAt": "2020-01-01T00:00:00Z"}}
        await story.admin.patch(*child, {"status": expired}, sub="status")
    elif problem == "child deleted":
        await story.admin.delete(*child, (await story.admin.get(*child))["metadata"]["uid"])
    for part in ("user", "role", "credential"):
        await story.world.reconcile(story.ref_of(part))
    assert story.waits_for_user() == bool(problem)
    assert "sealed" in story.message("user")
    assert "password-v5" not in repr(list(story.admin.objects))


@pytest.mark.parametrize("reason", ["DisabledInKeystone", "MissingInKeystone"])
@story_test
async def test_rejected_rotation_does_not_hide_a_finding(story, reason):
    await story.rotation_is_rejected()
    story.changed = True
    story.keystone.rows[story.only("User")].fields["enabled"] = False
    if reason == "MissingInKeystone":
        story.keystone.remove(story.only("User"))
    assert reason in await story.resync("user")
    await story.turns(1, 1)
    assert story.waits_for_user()


@pytest.mark.parametrize("reason", ["SecretStoreNotReady", "ServiceAccountsFailed"])
@story_test
async def test_finding_that_does_not_replace_the_reason_is_added_to_the_message(story, reason):
    story.changed = True
    story.keystone.rows[story.only("User")].fields["name"] = "other"
    await story.resync("user")
    await (story.stores_fail() if reason == "SecretStoreNotReady" else story.is_rotated("user"))
    await story.until(lambda: reason in story.reasons("user"))
    assert "user set --name=one-user" in story.message("user")


@pytest.mark.parametrize("is_lost", [True, False])
@story_test
async def test_frozen_role_counts_unless_keystone_is_known_to_have_lost_it(story, is_lost):
    await story.edit(story.ref_of("user"), secret={"projectRef": {"name": story.ref_of("project").name}})
    story.changed = True
    if is_lost:
        del story.keystone.rows[story.only("RoleAssignment")]
    await story.resync("role")
    entry = {"namespace": story.tenant, "allowedRoles": ["reader"]}
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [entry]}})
    await story.turns(4, 1)
    assert story.reasons("role") == ("RoleNotAllowed",)
    assert ["NoRoleOnProject" in story.reasons(part) for part in ("user", "credential")] == [is_lost] * 2


@pytest.mark.parametrize(
    ("problem", "unclaimed"), [(None, ()), ("renamed", ("user",)), ("outage", ("user", "project"))]
)
@story_test
async def test_resync_recreates_the_lost_leases_of_a_service_for_confirmed_names(story, problem, unclaimed):
    async def leases():
        found = await story.admin.list(LEASE, story.plane, labels=labels)
        return {lease["metadata"]["name"]: lease["metadata"]["labels"] for lease in found["items"]}

    await story.with_service()
    labels = {"c5c3.io/keystoneservice-name": story.service.name}
    # The claim on the prefix is not recreated, because the existing children take precedence over it.
    await story.admin.delete_all(LEASE, story.plane, {**labels, "c5c3.io/claims": "prefix"}, ())
    before = await leases()
    assert len(before) == 3
    await story.admin.delete_all(LEASE, story.plane, labels, ())
    story.changed = True
    if problem == "renamed":
        story.keystone.rows[story.only("User")].fields["name"] = "other"
    elif problem == "outage":
        await story.stores_fail()
    await story.resync("service")
    assert await leases() == {name: each for name, each in before.items() if each["c5c3.io/claims"] not in unclaimed}


@story_test
async def test_resync_of_a_service_that_has_its_leases_claims_nothing(story, caplog):
    await story.with_service()
    caplog.set_level("INFO")
    caplog.clear()
    await story.resync("service")
    assert "identity claimed" not in caplog.text
