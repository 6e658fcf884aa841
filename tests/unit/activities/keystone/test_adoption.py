"""An order neither adopts a foreign resource in Keystone, nor overwrites an administrator's change."""

from typing import Any

from activities.api.children.model import Child
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_SERVICE,
    KORC_USER,
    Kind,
)
from activities.api.steps.decision import Body, WriteOperation
from activities.keystone.children import adoption, ids, legacy, updates
from activities.keystone.children import lifecycle as keystone_child
from activities.keystone.children.provisioning import decide_managed_resource
from activities.keystone.lookups.collisions import ManagedResource, MessageParts
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    LATCHED,
    LOGIN_REJECTED,
    MARKS,
    NOT_FOUND,
    ORDER,
    OTHER_ID,
    OUTDATED,
    REJECTED,
    aged,
    ago,
    annotated,
    created,
    declaring,
    deleted,
    deleting,
    detached,
    foreign,
    found,
    imported,
    live,
    managed,
    reporting,
    retrying,
    seen,
    succeeded,
    unreported,
    with_meta,
    with_spec,
    with_status,
    writes,
)
from tests.support.things import NOW, condition, stopped

USER = annotated(managed(KORC_USER, "child", name="ann"), {adoption.KEYSTONE_ID: ID})
INTERIM_USER = managed(KORC_USER, "child", name="c5c3-new-uid-1")
NAMELESS_USER = managed(KORC_USER, "child")
TAGS = ["c5c3-order-uid-1"]
PROJECT = annotated(managed(KORC_PROJECT, "child", name="ann", tags=TAGS), {adoption.KEYSTONE_ID: ID})
DUPLICATE = stopped("but got 409")
REPEAT = [(WriteOperation.DELETE, "child-probe")]
PROBE = [(WriteOperation.CREATE, "child-probe")]


def probed(kind: Kind = KORC_USER, resource: Body | None = None, **more: Any) -> ManagedResource:
    return ManagedResource(
        child=keystone_child.managed_manifest(CHILDREN, kind, "child", {"name": "ann", **(resource or {})}),
        probe=keystone_child.import_manifest(CHILDREN, kind, "child-probe", {"name": "ann"}),
        claim="claim",
        marks=MARKS,
        wording=MessageParts(title="ann", scope="Keystone"),
        **more,
    )


def decide(wanted: ManagedResource, *children: Child, **more: Any) -> ChildState:
    return decide_managed_resource(ORDER, wanted, seen(*children, **more))


def probe_for(wanted: ManagedResource, child: Child) -> Child:
    """The probe that the decision requests, once it has found the resource as the child declares it."""
    (probe,) = created(decide(wanted, child))
    assert "import" in probe.spec
    return found(probe, **child.spec["resource"])


def test_user_gets_its_real_name_only_once_korc_has_created_it() -> None:
    def next_name(child: Child) -> str:
        return adoption.next_manifest(probed().child, child, "uid-1", adopt=False)["spec"]["resource"]["name"]

    assert next_name(INTERIM_USER) == next_name(unreported(USER)) == "ann"
    assert next_name(with_status(INTERIM_USER, id="")) == "c5c3-new-uid-1"
    assert next_name(reporting(INTERIM_USER, retrying())) == "c5c3-new-uid-1"


def test_next_manifest_keeps_the_recorded_id_and_a_disabled_state() -> None:
    manifest = adoption.next_manifest(probed().child, unreported(declaring(USER, enabled=False)), "uid-1", adopt=False)
    assert manifest["metadata"]["annotations"] == {adoption.KEYSTONE_ID: ID}
    assert manifest["spec"]["resource"]["enabled"] is False


def test_service_records_that_adopt_was_turned_off() -> None:
    service = annotated(managed(KORC_SERVICE, "child", name="ann"), {adoption.ADOPTS: "true"})
    manifest = adoption.next_manifest(probed(KORC_SERVICE).child, service, "uid-1", adopt=False)
    assert manifest["metadata"]["annotations"][adoption.ADOPTS] == "false"


def test_only_a_resource_that_never_had_its_real_name_counts_as_unused() -> None:
    assert adoption.never_had_real_name(unreported(NAMELESS_USER))
    assert adoption.never_had_real_name(found(NAMELESS_USER, name=NAMELESS_USER.metadata.name))
    assert not adoption.never_had_real_name(found(PROJECT, name=PROJECT.metadata.name))
    assert adoption.awaits_real_name(NAMELESS_USER)
    assert not adoption.awaits_real_name(unreported(INTERIM_USER))
    assert not adoption.renamed_to(USER, probed().child, INTERIM_USER)
    assert not adoption.can_adopt_only_own(managed(KORC_APPLICATION_CREDENTIAL, "child", name="c5c3-new-1"))


def test_another_id_is_foreign_only_if_korc_could_have_adopted_it() -> None:
    assert adoption.has_adopted_foreign(with_status(USER, id=OTHER_ID), {KORC_USER: OTHER_ID})
    assert not adoption.has_adopted_foreign(with_meta(USER, annotations={}), {})
    assert not adoption.has_adopted_foreign(INTERIM_USER, {KORC_USER: OTHER_ID})
    assert not adoption.has_adopted_foreign(imported(KORC_USER, "child", name="ann"), {KORC_USER: OTHER_ID})


def test_status_keeps_the_id_of_the_orders_own_resource() -> None:
    assert adoption.reported_id(with_status(PROJECT, id=OTHER_ID), probed(KORC_PROJECT).child, {}) == ID
    assert adoption.reported_id(unreported(USER), probed().child, {KORC_USER: ID}) == ID
    assert not ids.is_replaced_project(unreported(PROJECT))
    assert not ids.is_replaced_project(with_status(USER, id=OTHER_ID))


def test_child_for_another_name_is_an_earlier_orders_unless_the_status_has_its_id() -> None:
    other = declaring(USER, name="bob")
    assert not adoption.describe_other_identity(other, probed().child, {KORC_USER: ID})
    assert adoption.describe_other_identity(other, probed().child, {KORC_USER: OTHER_ID})
    assert adoption.describe_other_identity(unreported(other), probed().child, {KORC_USER: ""})


def test_child_that_an_earlier_order_began_is_named_only_after_the_claim() -> None:
    begun = declaring(INTERIM_USER, name="c5c3-new-uid-0")
    assert writes(decide(probed(), begun)) == [(WriteOperation.CLAIM, "claim")]
    assert writes(decide(probed(), INTERIM_USER)) == [(WriteOperation.APPLY, "child")]


def test_child_stays_nameless_only_while_its_resource_may_be_another_orders() -> None:
    def is_named(child: Child, *, adopt: bool = False) -> bool:
        return "name" in legacy.keep_nameless(probed().child, child, adopt=adopt)["spec"]["resource"]

    pending = reporting(NAMELESS_USER, ())
    assert not is_named(pending)
    assert is_named(pending, adopt=True)
    assert is_named(NAMELESS_USER)
    assert is_named(unreported(NAMELESS_USER))
    assert is_named(reporting(USER, ()))
    assert is_named(reporting(managed(KORC_PROJECT, "child"), ()))


def test_user_is_shared_only_with_a_child_that_manages_it_under_its_real_name() -> None:
    other = managed(KORC_USER, "other", name="ann")
    assert legacy.is_shared(USER, seen(USER, other))
    for unrelated in (detached(other), declaring(other, name="c5c3-new-2"), with_status(other, id=OTHER_ID)):
        assert not legacy.is_shared(USER, seen(USER, unrelated))
    assert not legacy.is_shared(unreported(USER), seen(unreported(other)))


def test_adoption_collides_only_with_a_foreign_manager_beside_the_plane() -> None:
    adopting = probed(adopt=True, is_same_resource=lambda name, _: name == "ann")
    other = managed(KORC_USER, "other", name="ann")
    assert decide(adopting, foreign(other)).phase is Phase.COLLISION
    assert writes(decide(adopting, other)) == [(WriteOperation.CLAIM, "claim")]
    assert writes(decide(adopting, with_meta(foreign(other), namespace="elsewhere"))) == [
        (WriteOperation.CLAIM, "claim")
    ]


def test_child_is_not_created_while_an_own_child_that_it_refers_to_is_deleted() -> None:
    wanted, domain = probed(resource={"domainRef": CHILDREN.name("domain")}), deleting(imported(KORC_DOMAIN, "domain"))
    assert not decide(wanted, domain).writes
    assert writes(decide(wanted, foreign(domain))) == PROBE
    assert writes(decide(wanted, deleting(imported(KORC_ROLE, "domain")))) == PROBE
    assert writes(decide(wanted, deleting(imported(KORC_DOMAIN, "other")))) == PROBE


def test_name_with_white_space_is_rejected_until_the_resource_has_it() -> None:
    wanted = probed(resource={"name": " ann"})
    assert decide(wanted, INTERIM_USER).phase is Phase.REFUSED
    assert decide(wanted, unreported(declaring(USER, name=" ann"))).phase is Phase.REFUSED


def test_duplicate_is_deleted_only_after_a_recent_probe() -> None:
    child = reporting(INTERIM_USER, DUPLICATE)
    taken = with_status(live(probed().probe), id=OTHER_ID)
    assert deleted(decide(probed(), child, taken)) == ["child"]
    assert writes(decide(probed(), aged(child, 900), aged(reporting(taken, succeeded(600)), 600))) == REPEAT


def test_duplicate_is_recreated_for_adoption_only_if_it_is_unused_and_has_an_id() -> None:
    assert deleted(decide(probed(adopt=True), reporting(INTERIM_USER, DUPLICATE))) == ["child"]
    assert not deleted(decide(probed(adopt=True), unreported(INTERIM_USER, DUPLICATE)))
    assert not decide(probed(adopt=True), reporting(USER, DUPLICATE)).writes
    assert not decide(probed(adopt=True), unreported(USER, REJECTED)).writes


def test_restored_project_is_retried_only_after_a_recent_probe_has_shown_its_tag() -> None:
    wanted, child = probed(KORC_PROJECT), aged(unreported(with_meta(PROJECT, annotations={}), DUPLICATE), 900)
    probe = probe_for(wanted, child)
    assert writes(decide(wanted, child, probe)) == [(WriteOperation.UNLATCH, "child")]
    assert not decide(wanted, child, reporting(probe, (), resource={})).writes
    assert writes(decide(wanted, child, reporting(probe, succeeded(40)))) == REPEAT


def test_service_is_probed_before_it_gets_its_real_name_unless_it_is_adopted() -> None:
    service = managed(KORC_SERVICE, "child", name="c5c3-new-uid-1")
    assert writes(decide(probed(KORC_SERVICE), service)) == PROBE
    assert writes(decide(probed(KORC_SERVICE, adopt=True), service)) == [(WriteOperation.APPLY, "child")]


def test_korc_searches_by_name_only_after_a_recent_probe_has_found_the_resource_unchanged() -> None:
    child = aged(unreported(USER, LATCHED), 900)
    probe = probe_for(probed(), child)
    assert writes(decide(probed(), child, probe)) == [(WriteOperation.UNLATCH, "child")]
    assert writes(decide(probed(), child, reporting(probe, succeeded(40)))) == REPEAT
    assert not decide(probed(), child, found(probe, name="ANN")).writes


def test_every_write_that_wakes_korc_waits_for_an_import() -> None:
    refreshing = (condition("Progressing", "True", "Progressing", "Resource status will be refreshed"),)
    assert writes(decide(probed(retain=True), USER)) == PROBE
    assert writes(decide(probed(resource={"description": "new"}), USER)) == PROBE
    for conditions in (LATCHED, NOT_FOUND, refreshing, retrying(since=ago(600))):
        assert writes(decide(probed(), reporting(USER, conditions))) == PROBE


def test_field_that_was_changed_in_keystone_blocks_a_write() -> None:
    service = reporting(managed(KORC_SERVICE, "child", name="ann", type="image"), succeeded(60))
    wanted = probed(KORC_SERVICE, {"type": "image", "description": "new"})
    probe = probe_for(wanted, service)
    assert (WriteOperation.APPLY, "child") in writes(decide(wanted, service, probe))
    assert (WriteOperation.APPLY, "child") not in writes(decide(wanted, service, found(probe, type="volume")))


def test_disabled_user_is_enabled_only_after_a_recent_import_that_follows_the_last_write() -> None:
    user = reporting(declaring(USER, enabled=False), succeeded(60))
    probe = found(probe_for(probed(), user), enabled=True)
    assert (WriteOperation.APPLY, "child") in writes(decide(probed(), user, probe))
    assert writes(decide(probed(), reporting(user, succeeded()), probe)) == REPEAT
    assert writes(decide(probed(), user, reporting(probe, succeeded(40)))) == REPEAT
    unsent = reporting(user, succeeded(60, generation=2))
    (update,) = created(decide(probed(resource={"description": "new"}), unsent, probe))
    assert update.spec["resource"]["enabled"] is False


def test_one_write_copies_both_the_tags_and_the_disabled_state() -> None:
    wanted = probed(KORC_PROJECT, retain=True)
    probe = found(probe_for(wanted, PROJECT), enabled=False, tags=["gold"])
    (copy,) = decide(wanted, PROJECT, probe).writes
    assert copy.body["spec"]["resource"] == {"enabled": False, "tags": [*TAGS, "gold"]}


def test_only_the_orders_own_probe_is_cleaned_up() -> None:
    probe = live(probed().probe)
    assert writes(decide(probed(), USER, probe)) == REPEAT
    assert not decide(probed(), USER, foreign(probe)).writes
    assert not decide(probed(), USER, deleting(probe)).writes


def test_description_comes_from_the_order_or_else_stays() -> None:
    described = declaring(PROJECT, description="old")
    manifest = adoption.next_manifest(probed(KORC_PROJECT).child, described, "uid-1", adopt=False)
    assert manifest["spec"]["resource"]["description"] == "old"
    wanted = probed(KORC_PROJECT, {"description": "new"})
    assert (WriteOperation.APPLY, "child") in writes(
        decide(wanted, described, found(probe_for(wanted, described), description="manual"))
    )
    assert adoption.manual_changes(USER, found(USER, description="manual")) == {"description": "manual"}


def test_child_that_cannot_adopt_anything_new_is_updated_without_a_probe() -> None:
    wanted = probed(resource={"description": "new"})
    for child in (unreported(USER), unreported(NAMELESS_USER, LATCHED)):
        assert writes(decide(wanted, child)) == [(WriteOperation.APPLY, "child")]


def test_korc_is_woken_without_an_import_only_if_it_can_neither_adopt_nor_overwrite() -> None:
    failing = retrying(since=ago(600))
    user = reporting(USER, failing)
    assert keystone_child.plain_wake_up(user, seen(), is_teardown=True)
    assert not keystone_child.plain_wake_up(user, seen(), is_teardown=False)
    assert not keystone_child.plain_wake_up(unreported(USER, failing), seen(), is_teardown=True)
    for harmless in (deleting(user), reporting(managed(KORC_ROLE_ASSIGNMENT, "assignment"), failing)):
        assert keystone_child.plain_wake_up(harmless, seen(), is_teardown=False)
        assert not keystone_child.wake_up_needing_drift_check(harmless, seen())


def test_rejected_password_is_sent_again_only_if_it_is_the_admins_and_has_worked_since() -> None:
    rejected = reporting(USER, retrying(LOGIN_REJECTED[0]["message"], since=ago(600)))
    as_user = with_spec(rejected, cloudCredentialsRef={"secretName": "mint-cloud"})
    assert keystone_child.wake_up_needing_drift_check(rejected, seen(admin_ready_since=NOW))
    assert not keystone_child.wake_up_needing_drift_check(rejected, seen())
    assert not keystone_child.wake_up_needing_drift_check(as_user, seen(admin_ready_since=NOW))


def test_copying_tags_does_not_enable_a_project_that_korc_has_yet_to_disable() -> None:
    wanted = probed(KORC_PROJECT)
    project = reporting(declaring(PROJECT, enabled=False), OUTDATED)
    probe = found(live(wanted.probe), name="ann", enabled=True, tags=[*TAGS, "gold"])
    (copy,) = updates.check_unchanged(wanted, project, wanted.child, seen(project, probe)).writes
    assert copy.body["spec"]["resource"] == {"tags": [*TAGS, "gold"]}


def test_stale_collision_is_checked_again_before_the_new_user_is_deleted() -> None:
    refusal = tuple({**entry, "lastTransitionTime": ago(7200).isoformat()} for entry in DUPLICATE)
    user = aged(reporting(declaring(INTERIM_USER, name="ann"), refusal), 7200)
    probe = with_status(found(live(probed().probe), name="ann"), id=OTHER_ID)
    assert deleted(decide(probed(), user, probe)) == ["child"]
    assert deleted(decide(probed(), user, aged(probe, 3600))) == ["child-probe"]
