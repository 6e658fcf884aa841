"""Throughout a child's life, K-ORC can match only the order's own Keystone resource."""

from datetime import timedelta
from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.children.removal import decide_removal
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_SERVICE, KORC_USER, SECRET
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.specs.keystoneservice import AccountStatus
from activities.api.steps.decision import Body, Decision, ObjectKey, Observed, WriteOperation, reference_to
from activities.keystone.children.adoption import KEYSTONE_ID
from activities.keystone.declared import PROJECTS, SERVICES
from activities.keystone.logins.passwords import GENERATION, MAYBE_RECORDED
from activities.kinds.keystoneproject import manifests as project_children
from activities.kinds.keystoneproject.decide import decide
from activities.kinds.keystoneservice import delivery, manifests
from activities.kinds.keystoneservice.account import decide_account
from activities.kinds.keystoneservice.blocks import decide_catalog
from tests.support.decisions.proofs import once_proved
from tests.support.decisions.service_orders import DONE, NOTHING_SWEPT, Live, does
from tests.support.registration import P, account, catalog
from tests.support.things import (
    ABSENT,
    AVAILABLE,
    NOW,
    SUCCESS,
    korc,
    order,
    plane,
    probe_name,
    project_manifests,
    project_name,
    stopped,
)

ORDER, PLANE = order(), plane()
TAG = "c5c3-order-uid-1"
CONFLICT = (
    "Expected HTTP response code [200] when accessing [PATCH https://keystone.example/v3/x], but got 409 instead: {}"
)
PROJECT, PROBE = project_name(ORDER), probe_name(ORDER)
CATALOG = catalog(endpoints=[{"interface": "public", "url": "https://a"}])
ACCOUNT = account(create=True)
SERVICE, SERVICE_PROBE = ("Service", f"{P}service"), ("Service", f"{P}service-probe")
USER, USER_PROBE = ("User", f"{P}user"), ("User", f"{P}user-probe")


def tagged(*conditions: dict[str, Any], tag: str | None = TAG, name: str = "billing", **more: Any) -> Child:
    """The managed Project as this release creates it; without a tag as an earlier one did."""
    body = project_children.project(project_manifests(ORDER, PLANE), name)
    if tag is not None:
        body["spec"]["resource"]["tags"] = [tag]
    return korc(*conditions, body=body, **more)


def asked(*conditions: dict[str, Any], **more: Any) -> Child:
    return korc(*conditions, body=project_children.probe(project_manifests(ORDER, PLANE), "billing"), **more)


def seen(*there: Child, known: str = "") -> Observed:
    claims = {project_children.claim(PLANE, "billing"): ORDER.workflow_id}
    found = {ObjectKey.of(reference_to(each)): each for each in there}
    return Observed(children=found, claims=claims, uid="uid-1", ids={KORC_PROJECT: known}, now=NOW)


def decide_on(*there: Child, known: str = "") -> Decision:
    spec = KeystoneProjectSpec(control_plane_ref={"name": "cp"}, project_name="billing")
    return decide(ORDER, spec, PLANE, seen(*there, known=known))


def acts(decision: Any) -> list[tuple[WriteOperation, str]]:
    return [(write.operation, write.name) for write in decision.writes]


# -- a project --------------------------------------------------------------------------------------------------


def test_a_project_is_created_with_a_tag_of_its_order() -> None:
    (create, drop) = decide_on(asked(*ABSENT)).writes
    assert (create.operation, create.name, drop.operation, drop.name) == (
        WriteOperation.APPLY,
        PROJECT,
        WriteOperation.DELETE,
        PROBE,
    )
    tags = [TAG, "c5c3-namespace=team-a"]
    assert create.body["spec"]["resource"] == {"name": "billing", "domainRef": "cp-domain-default", "tags": tags}


@pytest.mark.parametrize("tag", [None, TAG, "c5c3-order-of-before-the-restore", "finance"])
def test_existing_project_keeps_its_stored_tags(tag: str | None) -> None:
    there = tagged(AVAILABLE, SUCCESS, tag=tag, id_="p-1")
    assert decide_on(there, known="p-1").verdict.reason == "ProjectProvisioned"
    assert decide_on(there, known="p-1").writes == ()
    older = tagged(AVAILABLE, SUCCESS, tag=tag, id_="p-1")
    older.spec["cloudCredentialsRef"] = {"secretName": "former", "cloudName": "admin"}
    (probe,) = decide_on(older, known="p-1").writes
    found = korc(AVAILABLE, body=probe.body, id_="p-1")
    found.status.resource["tags"] = [tag] if tag else []
    (update,) = decide_on(older, found, known="p-1").writes
    assert update.body["spec"]["resource"].get("tags") == ([tag] if tag else None)


def test_tagged_project_that_korc_recreated_is_accepted_with_its_new_id() -> None:
    decision = decide_on(tagged(AVAILABLE, SUCCESS, id_="p-2"), known="p-1")
    assert (decision.verdict.reason, decision.fields["projectID"]) == ("ProjectProvisioned", "p-2")


def test_foreign_project_that_korc_adopted_after_ours_vanished_is_left_alone() -> None:
    theirs = tagged(AVAILABLE, SUCCESS, tag=None, recorded=False, id_="p-2")
    decision = decide_on(theirs, known="p-1")
    assert decision.verdict.reason == "ProjectCollision"
    for part in ("'billing'", "(p-1) no longer exists", "p-2", "never adopted"):
        assert part in decision.verdict.message
    assert acts(decision) == [(WriteOperation.DETACH, PROJECT)]
    assert decision.writes[0].body["spec"]["cloudCredentialsRef"] != PLANE.managed_cred_ref, "K-ORC is to write nothing"
    body = {**project_children.project(project_manifests(ORDER, PLANE), "billing")}
    body["spec"] = {**body["spec"], "managedOptions": {"onDelete": "detach"}}
    assert acts(decide_on(korc(AVAILABLE, body=body, id_="p-2", recorded=False), known="p-1")) == [
        (WriteOperation.DELETE, PROJECT)
    ]


def test_a_name_that_keystone_refuses_is_a_collision_once_the_probe_has_found_it() -> None:
    """An order that was placed in an outage: K-ORC could not list, and the probe called the name free."""
    refused = tagged(*stopped(CONFLICT, since=NOW - timedelta(minutes=2)))
    assert acts(decide_on(refused)) == [(WriteOperation.CREATE, PROBE)]
    decision = decide_on(refused, asked(AVAILABLE, id_="theirs"))
    assert (decision.verdict.reason, acts(decision)) == ("ProjectCollision", [(WriteOperation.DELETE, PROJECT)])
    assert decide_on(asked(AVAILABLE, id_="theirs")).verdict.reason == "ProjectCollision"
    assert acts(decide_on(refused, asked(*ABSENT))) == [(WriteOperation.UNLATCH, PROJECT)], "it is free again"


def test_collision_message_mentions_that_the_orders_own_project_is_gone() -> None:
    found = asked(AVAILABLE, id_="theirs")
    assert "that this order created (p-1) no longer exists" in decide_on(found, known="p-1").verdict.message
    assert "An earlier order with the same name" in decide_on(found).verdict.message


def test_a_project_that_lost_its_id_is_found_again() -> None:
    for tag, first in ((TAG, (WriteOperation.UNLATCH, PROJECT)), (None, (WriteOperation.CREATE, PROBE))):
        assert acts(decide_on(tagged(AVAILABLE, SUCCESS, tag=tag), known="p-1")) == [first]
    plain = tagged(AVAILABLE, SUCCESS, tag=None)
    assert acts(decide_on(plain, asked(AVAILABLE, id_="p-1"), known="p-1")) == [(WriteOperation.UNLATCH, PROJECT)]
    assert decide_on(plain, asked(AVAILABLE, id_="theirs"), known="p-1").verdict.reason == "ProjectCollision"


# -- its removal ------------------------------------------------------------------------------------------------


def removed(*there: Child, known: str = "") -> list[tuple[WriteOperation, str]]:
    marks = project_children.marks(ORDER)
    return acts(once_proved(lambda now: decide_removal((PROJECTS,), marks, PLANE, now), seen(*there, known=known)))


def test_a_deletion_takes_only_the_resource_that_the_order_made() -> None:
    assert removed(tagged(AVAILABLE, id_="p-1"), known="p-1") == [(WriteOperation.DELETE, PROJECT)]
    assert removed(tagged(AVAILABLE, id_="p-2"), known="p-1") == [(WriteOperation.DELETE, PROJECT)], (
        "it has the order's tag"
    )
    assert removed(tagged(AVAILABLE, tag=None, id_="p-1"), known="p-1") == [(WriteOperation.DELETE, PROJECT)]
    assert removed(tagged(AVAILABLE, tag=None, recorded=False, id_="p-2"), known="p-1") == [
        (WriteOperation.DETACH, PROJECT)
    ]


@pytest.mark.parametrize("conditions", [(), stopped(CONFLICT), stopped("EOF")])
def test_a_tagged_project_that_may_exist_is_deleted_once_keystone_answers(conditions) -> None:
    project = tagged(*conditions, age=timedelta(seconds=1))
    first = decide_removal((PROJECTS,), project_children.marks(ORDER), PLANE, seen(project))
    assert acts(first) == [(WriteOperation.CREATE, f"{PROJECT}-before-probe")]
    assert removed(project) == [(WriteOperation.DELETE, PROJECT)]


# -- a service --------------------------------------------------------------------------------------------------


def catalog_of(live: Live, *, adopt: bool = False) -> Decision:
    return decide_catalog(live.reg, CATALOG.model_copy(update={"adopt": adopt}), live.seen, NOTHING_SWEPT)


def unnamed(body: Body) -> Body:
    """With the interim name from before a restore."""
    resource = {**body["spec"]["resource"], "name": "c5c3-new-former-uid"}
    return {**body, "spec": {**body["spec"], "resource": resource}}


def test_service_gets_its_real_name_once_it_exists_and_the_name_is_free() -> None:
    live, service = Live(), manifests.catalog_manifests(Live().reg, CATALOG).service
    live.claims[manifests.catalog_manifests(live.reg, CATALOG).claim] = live.me
    live.put(manifests.catalog_manifests(live.reg, CATALOG).probe, *ABSENT)
    create = catalog_of(live).writes[0]
    assert create.body["spec"]["resource"] == {"type": "image", "enabled": True, "name": f"c5c3-new-{live.seen.uid}"}
    live.drop(manifests.catalog_manifests(live.reg, CATALOG).probe)
    live.put(unnamed(service))
    assert does(catalog_of(live)) == [], "K-ORC is at it"
    live.put(unnamed(service), *DONE, id_="s-1", resource={"name": "c5c3-new-former-uid"})
    assert does(catalog_of(live)) == [(WriteOperation.CREATE, *SERVICE_PROBE)], (
        "no endpoint yet: clients find it by its type"
    )
    live.put(manifests.catalog_manifests(live.reg, CATALOG).probe, *ABSENT, age=timedelta(0))
    decision = catalog_of(live)
    assert does(decision) == [(WriteOperation.APPLY, *SERVICE)], "endpoints follow once the rename is done"
    assert decision.writes[0].body["spec"]["resource"]["name"] == "images"
    assert decision.writes[0].body["metadata"]["annotations"] == {KEYSTONE_ID: "s-1"}
    live.put(manifests.catalog_manifests(live.reg, CATALOG).probe, *DONE, id_="theirs", age=timedelta(0))
    decision = catalog_of(live)
    assert (decision.verdict.reason, does(decision)) == ("ServiceCollision", [(WriteOperation.DELETE, *SERVICE)])


@pytest.mark.parametrize("annotated", [True, False])
def test_service_whose_keystone_id_changed_is_a_collision_unless_adopt_is_set(annotated: bool) -> None:
    live, service = Live(), manifests.catalog_manifests(Live().reg, CATALOG).service
    live.ids = {} if annotated else {KORC_SERVICE: "s-1"}
    marked: dict[str, str | None] = {KEYSTONE_ID: "s-1"} if annotated else {}
    live.put(service, *DONE, id_="s-2", annotations=marked, recorded=False)
    decision = catalog_of(live)
    assert (decision.verdict.reason, does(decision)) == ("ServiceCollision", [(WriteOperation.DETACH, *SERVICE)])
    assert decision.fields["catalog"]["serviceID"] == ("" if annotated else "s-1")
    marks = manifests.marks(live.reg.ref, live.reg.uid)
    assert does(decide_removal((SERVICES,), marks, PLANE, live.seen)) == [(WriteOperation.DETACH, *SERVICE)]
    assert catalog_of(live, adopt=True).verdict.reason != "ServiceCollision"


# -- a user -----------------------------------------------------------------------------------------------------


def account_of(live: Live, *, adopt: bool = False) -> Decision:
    wanted = ACCOUNT.model_copy(update={"adopt": adopt})
    return decide_account(live.reg, wanted, AccountStatus(), live.seen, NOTHING_SWEPT)


def with_project_and_password(**marks: str | None) -> Live:
    live = Live()
    live.put(manifests.project(live.reg, ACCOUNT), *DONE, id_="project-0")
    meta = manifests.metadata(live.reg, delivery.password_name(live.reg.ref, 1), "openstack")
    live.put({"kind": SECRET, "metadata": meta}, finalizers=(), data={"password": "1"}, annotations=dict(marks))
    return live


def put_user(live: Live, *conditions: dict[str, Any], named: bool = True, called: str = "images", **more: Any) -> None:
    body = manifests.user(live.reg, ACCOUNT, 1, "1")
    applied = {"appliedPasswordRef": delivery.password_name(live.reg.ref, 1), "name": called}
    live.put(body if named else unnamed(body), *(conditions or DONE), resource=applied, **more)


def test_user_gets_its_real_name_once_it_exists_and_is_ready_after_the_rename() -> None:
    live = with_project_and_password()
    live.claims[manifests.user_claim(live.reg, ACCOUNT)] = live.me
    live.put(manifests.user_probe(live.reg, ACCOUNT), *ABSENT)
    create = next(write for write in account_of(live).writes if write.operation is WriteOperation.APPLY)
    assert create.body["spec"]["resource"]["name"] == f"c5c3-new-{live.seen.uid}"
    live.drop(manifests.user_probe(live.reg, ACCOUNT))
    put_user(live, named=False, called="c5c3-new-former-uid", id_="u-1")
    (name,) = account_of(live).writes
    assert (name.operation, name.body["spec"]["resource"]["name"]) == (WriteOperation.APPLY, "images")
    assert name.body["metadata"]["annotations"][KEYSTONE_ID] == "u-1"
    put_user(live, called="c5c3-new-former-uid", id_="u-1", annotations={KEYSTONE_ID: "u-1"})
    assert (account_of(live).verdict.reason, account_of(live).writes) == ("WaitingForServiceAccounts", ())
    put_user(live, id_="u-1", annotations={KEYSTONE_ID: "u-1"})
    assert account_of(live).verdict.reason == "AccountProvisioned"


def test_user_whose_name_was_taken_meanwhile_is_deleted_and_the_order_collides() -> None:
    live = with_project_and_password()
    refused = (AVAILABLE, stopped(CONFLICT)[0])
    put_user(live, *refused, called="c5c3-new-former-uid", id_="u-1", annotations={KEYSTONE_ID: "u-1"})
    assert does(account_of(live)) == [(WriteOperation.CREATE, *USER_PROBE)]
    assert does(account_of(live, adopt=True))[0] == (WriteOperation.DELETE, *USER), "it is made anew under the name"
    live.put(manifests.user_probe(live.reg, ACCOUNT), *DONE, id_="theirs", age=timedelta(0))
    decision = account_of(live)
    assert (decision.verdict.reason, does(decision)) == ("ServiceAccountCollision", [(WriteOperation.DELETE, *USER)])


def test_user_whose_keystone_id_changed_is_a_collision_and_gets_no_role_or_password() -> None:
    live = with_project_and_password()
    put_user(live, id_="u-2", annotations={KEYSTONE_ID: "u-1", GENERATION: ""})
    wanted = account("reader", create=True)
    decision = decide_account(live.reg, wanted, AccountStatus(), live.seen, NOTHING_SWEPT)
    assert decision.verdict.reason == "ServiceAccountCollision"
    assert (WriteOperation.DETACH, *USER) in does(decision)
    assert not {write.kind for write in decision.writes} & {"Role", "RoleAssignment"}


def test_adopting_order_uses_the_real_name_at_once_and_retries_a_conflict() -> None:
    """K-ORC could not list while Keystone was down, so it tried to create the resource instead of adopting it."""
    live = with_project_and_password(**{MAYBE_RECORDED: "true"})
    live.claims[manifests.user_claim(live.reg, ACCOUNT)] = live.me
    create = next(write for write in account_of(live, adopt=True).writes if write.kind == KORC_USER)
    assert create.body["spec"]["resource"]["name"] == "images"
    live.put(manifests.user(live.reg, ACCOUNT, 1, "1"), *stopped(CONFLICT))
    assert (WriteOperation.UNLATCH, *USER) in does(account_of(live, adopt=True))
    assert ObjectKey(KORC_USER, "openstack", f"{P}user") in live.children
