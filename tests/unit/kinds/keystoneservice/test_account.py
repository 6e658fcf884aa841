"""Every branch of the decision for a KeystoneService's account block."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_DOMAIN, KORC_PROJECT, KORC_ROLE_ASSIGNMENT, KORC_USER, SECRET
from activities.api.specs.keystoneservice import Account, AccountStatus
from activities.api.steps.decision import Decision, ObjectKey, WriteOperation
from activities.keystone.korc import UNLATCHED_AT, was_just_fetched
from activities.keystone.logins.passwords import GENERATION, MAYBE_RECORDED, generation_of
from activities.kinds.keystoneservice import delivery, manifests
from activities.kinds.keystoneservice.account import decide_account
from activities.kinds.keystoneservice.gates import names_admin, reject_admin_account
from tests.support.decisions.service_orders import DONE, NOTHING_SWEPT, SWEEPING, Live, does
from tests.support.registration import P, account, eight_hex
from tests.support.things import ABSENT, AMBIGUOUS, AVAILABLE, NOW, REFUSED, condition, conflict, plane, stopped

USER_ID = "a" * 32
URL = "https://keystone.example.com/v3"
CREATED = account(create=True)
USER, USER_PROBE = ("User", f"{P}user"), ("User", f"{P}user-probe")
PROJECT, PROJECT_PROBE = ("Project", f"{P}project"), ("Project", f"{P}project-probe")
DOMAIN = ("Domain", f"{P}domain")
WORKING = condition("Progressing", "True", "Progressing", "Waiting for Secret/x to be created")
DENIED = condition("Progressing", "True", "TransientError", "Expected HTTP 200 but got 401")
STATUS = AccountStatus(secret_name="images-credentials", user_id=USER_ID, project_id="project-0", password_generation=1)


def secret(generation: int) -> tuple[str, str]:
    return ("Secret", f"{P}password-v{generation}")


def decide_on(
    live: Live,
    user: Account | None = CREATED,
    swept: RemovalDecision = NOTHING_SWEPT,
    *,
    status: AccountStatus = STATUS,
) -> Decision:
    """If K-ORC has just reported on the user, the import by id that precedes a write is answered at once."""
    decision = decide_account(live.reg, user, status, live.seen, swept)
    probe = next((each.body for each in decision.writes if "id" in each.body.get("spec", {}).get("import", {})), None)
    if probe is None or not was_just_fetched(live.reg.children.find_owned(KORC_USER, "user", live.seen), live.seen.now):
        return decision
    live.put(probe, AVAILABLE, id_=probe["spec"]["import"]["id"], resource={"enabled": True})
    decision = decide_account(live.reg, user, status, live.seen, swept)
    live.drop(probe)
    return decision


def expect(decision: Decision, reason: str, *writes: tuple[WriteOperation, tuple[str, str]]) -> str:
    verdict = decision.verdict
    status = reason in ("AccountProvisioned", "AccountNotDeclared")
    assert (verdict.type, verdict.status, verdict.reason) == ("AccountReady", status, reason), verdict
    assert does(decision) == [(act, *name) for act, name in writes]
    assert verdict.requeue_after == (None if status else 10)
    return verdict.message


def put_secret(live: Live, generation: int, **more: Any) -> Child:
    meta = manifests.metadata(live.reg, delivery.password_name(live.reg.ref, generation), "openstack")
    data = {"password": f"password-{generation}", **more.pop("data", {})}
    return live.put({"kind": SECRET, "metadata": meta}, finalizers=(), data=data, **more)


def put_user(
    live: Live,
    *conditions: dict[str, Any],
    generation: int = 1,
    applied: int | None = 1,
    mark: str | None = "same",
    over: Account = CREATED,
    **more: Any,
) -> Child:
    """The managed User with its referenced and applied password generations. `mark` is its annotation's value."""
    said = str(generation) if mark == "same" else mark
    body = manifests.user(live.reg, over, generation, said)
    sent = {} if applied is None else {"appliedPasswordRef": delivery.password_name(live.reg.ref, applied)}
    more = {"id_": USER_ID, **more}
    return live.put(body, *(conditions or DONE), resource=sent, **more)


def put_ready_account(live: Live, over: Account = CREATED, **user: Any) -> None:
    """A complete account, by default at the first generation."""
    imported = manifests.domain(live.reg, over)
    if imported:
        live.put(imported, *DONE, id_="domain-0")
    live.put(manifests.project(live.reg, over), *DONE, id_="project-0")
    put_secret(live, user.get("generation", 1))
    put_user(live, over=over, **user)
    for role in manifests.roles(over):
        live.put(manifests.role_import(live.reg, role), *DONE, id_="role-0")
        live.put(manifests.assignment(live.reg, role), *DONE)


# -- the plane's own admin --------------------------------------------------------------------------------------


@pytest.mark.row("A03")
@pytest.mark.parametrize("adopt", [False, True])
@pytest.mark.parametrize("name", ["admin", "ADMIN", "Ádmin", "A\u0301dmin", "admın"])
@pytest.mark.parametrize("domain", ["", "default", "Défault"])
def test_planes_admin_is_refused_in_any_spelling_even_with_adopt(name: str, domain: str, adopt: bool) -> None:
    reg, user = Live().reg, account(userName=name, domainName=domain, adopt=adopt)
    assert names_admin(reg, user)
    found = reject_admin_account(reg, user, may_own=False)
    assert (found.verdict.reason, found.verdict.status, found.verdict.requeue_after) == (
        "ServiceAccountCollision",
        False,
        None,
    )
    assert found.writes == ()
    assert found.fields == {}, "status.account survives"
    for part in (repr(name), "openstack/cp", "userName", "domainName", "spec.korc.adminCredential"):
        assert part in found.verdict.message


@pytest.mark.row("A05")
@pytest.mark.parametrize(("name", "domain"), [("admin", "Other"), ("admin2", ""), ("administrator", "Default")])
def test_admins_name_in_another_domain_and_similar_names_are_allowed(name: str, domain: str) -> None:
    assert not names_admin(Live().reg, account(userName=name, domainName=domain))


@pytest.mark.row("A03")
def test_admin_refusal_uses_the_planes_configured_user_and_domain() -> None:
    over = Live(plane(userName="Root", domainName="Ops")).reg
    assert names_admin(over, account(userName="root"))
    assert names_admin(over, account(userName="root", domainName="ops"))
    assert not names_admin(over, account(userName="admin"))
    assert not names_admin(over, account(userName="root", domainName="Default"))


@pytest.mark.row("A04")
def test_admin_refusal_does_not_suggest_deleting_an_order_that_may_own_the_admin() -> None:
    live, user = Live(), account(userName="admin")
    owned, free = (reject_admin_account(live.reg, user, may_own=may_own) for may_own in (True, False))
    assert "Configure a separate user" in owned.verdict.message
    assert "Delete this order" not in owned.verdict.message
    assert "Delete this order and create it under another name" in free.verdict.message


# -- domain -----------------------------------------------------------------------------------------------------

OTHER = account(create=True, domainName="Other")


@pytest.mark.row("A07")
def test_domain_other_than_the_planes_is_imported_along_with_the_probes() -> None:
    live = Live()
    expect(
        decide_on(live, OTHER),
        "ProbingForCollision",
        (WriteOperation.APPLY, DOMAIN), (WriteOperation.CREATE, PROJECT_PROBE), (WriteOperation.CREATE, USER_PROBE),
    )  # fmt: skip
    expect(
        decide_on(Live()),
        "ProbingForCollision",
        (WriteOperation.CREATE, PROJECT_PROBE),
        (WriteOperation.CREATE, USER_PROBE),
    )


def test_missing_domain_is_named_in_the_projects_wait_message() -> None:
    live = Live()
    live.put(manifests.project_probe(live.reg, OTHER), WORKING)
    live.put(manifests.user_probe(live.reg, OTHER), WORKING)
    imported = manifests.domain(live.reg, OTHER)
    assert imported is not None
    live.put(imported, *ABSENT)
    assert "Domain" not in expect(decide_on(live, OTHER), "ProbingForCollision"), "a minute is not long"
    since = NOW - timedelta(minutes=3)
    pending = condition("Available", "False", "Progressing", ABSENT[1]["message"], since=since)
    live.put(imported, pending)
    message = expect(decide_on(live, OTHER), "ProbingForCollision")
    assert "'service'" in message
    assert DOMAIN[1] in message
    live.put(imported, *stopped(AMBIGUOUS))
    assert AMBIGUOUS in expect(decide_on(live, OTHER), "ProbingForCollision", (WriteOperation.UNLATCH, DOMAIN))


@pytest.mark.row("S12")
def test_foreign_domain_object_blocks_the_account() -> None:
    live = Live()
    imported = manifests.domain(live.reg, OTHER)
    assert imported is not None
    for there in (False, True):
        if there:
            put_ready_account(live, OTHER)
        live.put(imported, *DONE, id_="theirs", labels={})
        assert "was not created by this order" in expect(decide_on(live, OTHER), "ServiceAccountError")


@pytest.mark.row("A07")
@pytest.mark.parametrize(
    ("declared", "then", "now"), [("Other", "Default", "Other"), ("Default", "Default", "Other")], ids=["to", "from"]
)
def test_an_account_keeps_the_domain_it_is_bound_to_when_the_plane_renames_its_own(
    declared: str, then: str, now: str
) -> None:
    """K-ORC never changes a reference: an apply of another one would be refused for ever."""
    user = account("reader", create=True, domainName=declared)
    live = Live(plane(domainName=then))
    put_ready_account(live, user)
    expect(decide_on(live, user), "AccountProvisioned")
    live.reg = replace(live.reg, plane=plane(domainName=now))
    expect(decide_on(live, user), "AccountProvisioned")
    # A re-created user goes into the project's domain.
    live.drop(manifests.user(live.reg, user, 1, None))
    expect(decide_on(live, user), "ProbingForCollision", (WriteOperation.CREATE, USER_PROBE))
    probe = next(write for write in decide_on(live, user).writes).body
    project = live.children[ObjectKey(KORC_PROJECT, "openstack", f"{P}project")].spec["resource"]
    assert probe["spec"]["import"]["filter"]["domainRef"] == project["domainRef"]


# -- project ----------------------------------------------------------------------------------------------------


def test_referenced_project_is_imported_without_a_probe_and_the_user_is_probed() -> None:
    live = Live()
    expect(
        decide_on(live, account()),
        "ProbingForCollision",
        (WriteOperation.APPLY, PROJECT),
        (WriteOperation.CREATE, USER_PROBE),
    )


@pytest.mark.parametrize("conditions", [DONE, stopped(AMBIGUOUS)])
def test_existing_project_is_a_collision_that_suggests_referencing_it(
    conditions: tuple[dict[str, Any], ...],
) -> None:
    live = Live()
    live.put(manifests.project_probe(live.reg, CREATED), *conditions)
    live.put(manifests.user_probe(live.reg, CREATED), *ABSENT)
    live.claims[manifests.user_claim(live.reg, CREATED)] = live.me
    live.unclaimed.add(manifests.project_claim(live.reg, CREATED))
    message = expect(decide_on(live), "ServiceAccountCollision")
    assert "project.create set to false" in message
    assert "adopt" not in message.replace("never adopted", "")
    # Consent to adopting a user does not cover a project.
    expect(decide_on(live, account(create=True, adopt=True)), "ServiceAccountCollision")


def test_user_is_not_created_before_its_project_has_passed_the_probe_and_claim() -> None:
    live = Live()
    live.put(manifests.project_probe(live.reg, CREATED), WORKING)
    live.put(manifests.user_probe(live.reg, CREATED), *ABSENT)
    live.claims[manifests.user_claim(live.reg, CREATED)] = live.me
    assert "project 'service'" in expect(decide_on(live), "ProbingForCollision")
    live.put(manifests.project_probe(live.reg, CREATED), *ABSENT)
    live.claims[manifests.project_claim(live.reg, CREATED)] = live.me
    expect(
        decide_on(live),
        "WaitingForServiceAccounts",
        (WriteOperation.CREATE, secret(1)), (WriteOperation.APPLY, PROJECT), (WriteOperation.DELETE, PROJECT_PROBE),
    )  # fmt: skip


def test_project_and_user_claims_have_different_labels() -> None:
    live = Live()
    live.put(manifests.project_probe(live.reg, CREATED), *ABSENT)
    live.put(manifests.user_probe(live.reg, CREATED), *ABSENT)
    for kind, name in (
        ("project", manifests.project_claim(live.reg, CREATED)),
        ("user", manifests.user_claim(live.reg, CREATED)),
    ):
        # Claims are taken in sequence. Otherwise two competing orders could get one each.
        (claim,) = [write for write in decide_on(live).writes if write.operation is WriteOperation.CLAIM]
        assert (claim.body["metadata"]["labels"]["c5c3.io/claims"], claim.name) == (kind, name)
        live.claims[name] = live.me


def test_order_that_lost_the_project_claim_does_not_claim_the_user() -> None:
    live = Live()
    live.put(manifests.project_probe(live.reg, CREATED), *ABSENT)
    live.put(manifests.user_probe(live.reg, CREATED), *ABSENT)
    live.claims[manifests.project_claim(live.reg, CREATED)] = "KeystoneService:team-b/other"
    expect(decide_on(live), "ServiceAccountCollision")


def test_password_created_before_adopt_was_set_is_rewritten_with_the_adoption_annotation() -> None:
    """K-ORC only records an adopted user's first password, so that password must be marked."""
    live = Live()
    live.put(manifests.project(live.reg, CREATED), *DONE, id_="project-0")
    put_secret(live, 1)
    adopting = account(create=True, adopt=True)
    live.claims[manifests.user_claim(live.reg, adopting)] = live.me
    (write,) = decide_on(live, adopting).writes
    assert (write.operation, write.if_unchanged) == (WriteOperation.APPLY, True)
    assert write.body["metadata"]["annotations"] == {MAYBE_RECORDED: "true"}


def test_rotation_waits_while_a_role_is_missing() -> None:
    """It could not be published, and Keystone would refuse the one that the service has."""
    live = Live()
    over = account("reader", create=True)
    put_ready_account(live, over)
    put_user(live, over=over, mark="")
    wrong = account("reader", "typo", create=True)
    live.put(manifests.role_import(live.reg, "typo"), *ABSENT)
    expect(decide_on(live, wrong), "WaitingForServiceAccounts")
    assert (WriteOperation.CREATE, *secret(2)) in does(decide_on(live, over)), "it does once nothing blocks"


# -- user and password ------------------------------------------------------------------------------------------


def test_existing_user_is_a_collision_that_suggests_adopt_or_removal() -> None:
    live = Live()
    live.put(manifests.project(live.reg, CREATED), *DONE, id_="project-0")
    live.put(manifests.user_probe(live.reg, CREATED), *DONE)
    live.unclaimed.add(manifests.user_claim(live.reg, CREATED))
    message = expect(decide_on(live), "ServiceAccountCollision")
    assert "spec.account.adopt" in message
    assert "or remove spec.account" in message


def test_collision_with_keystones_admin_does_not_suggest_adopt() -> None:
    live = Live()
    admin = CREATED.model_copy(update={"user_name": "Admin"})
    live.put(manifests.project(live.reg, admin), *DONE, id_="project-0")
    live.put(manifests.user_probe(live.reg, admin), *DONE)
    live.unclaimed.add(manifests.user_claim(live.reg, admin))
    assert "adopt" not in expect(decide_on(live, admin), "ServiceAccountCollision")


def test_password_secret_is_created_before_the_user_that_refers_to_it() -> None:
    live = Live()
    live.put(manifests.project(live.reg, CREATED), WORKING)
    live.put(manifests.user_probe(live.reg, CREATED), *ABSENT)
    live.claims[manifests.user_claim(live.reg, CREATED)] = live.me
    first = decide_on(live)
    expect(first, "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(1)))
    assert "data" not in first.writes[0].body, "a judge sees no password"
    put_secret(live, 1)
    assert PROJECT[1] in expect(decide_on(live), "WaitingForServiceAccounts"), "no user waits for its project in K-ORC"
    live.put(manifests.project(live.reg, CREATED), *DONE, id_="project-0")
    second = decide_on(live)
    expect(second, "WaitingForServiceAccounts", (WriteOperation.APPLY, USER), (WriteOperation.DELETE, USER_PROBE))
    body = second.writes[0].body
    assert body["spec"]["resource"]["passwordRef"] == secret(1)[1]
    assert body["metadata"]["annotations"] == {GENERATION: "1"}
    assert second.fields["account"] == {"secretName": "images-credentials", "userID": "", "projectID": "project-0"}


def test_project_is_created_only_once_the_accounts_domain_is_available() -> None:
    over = account(domainName="tenants", create=True)
    live = Live()
    imported = manifests.domain(live.reg, over)
    assert imported is not None
    live.put(imported, WORKING)
    for probe in (manifests.project_probe(live.reg, over), manifests.user_probe(live.reg, over)):
        live.put(probe, *ABSENT)
    for claim in (manifests.project_claim(live.reg, over), manifests.user_claim(live.reg, over)):
        live.claims[claim] = live.me
    words = expect(decide_on(live, over), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(1)))
    assert PROJECT[1] in words
    assert f"Domain openstack/{imported['metadata']['name']} is not Available yet" in words
    put_secret(live, 1)
    live.put(imported, *DONE, id_="domain-0")
    expect(
        decide_on(live, over),
        "WaitingForServiceAccounts",
        (WriteOperation.APPLY, PROJECT),
        (WriteOperation.DELETE, PROJECT_PROBE),
    )


@pytest.mark.row("S12")
def test_a_foreign_password_secret_is_refused() -> None:
    live = Live()
    live.put(manifests.project(live.reg, CREATED), *DONE, id_="project-0")
    live.put(manifests.user_probe(live.reg, CREATED), *ABSENT)
    live.claims[manifests.user_claim(live.reg, CREATED)] = live.me
    put_secret(live, 1, labels={})
    assert secret(1)[1] in expect(decide_on(live), "ServiceAccountError")


def test_provisioned_account_needs_no_writes() -> None:
    live, user = Live(), account("reader", "member", create=True)
    put_ready_account(live, user)
    decision = decide_on(live, user)
    expect(decision, "AccountProvisioned")
    assert decision.fields["account"] == {
        "secretName": "images-credentials",
        "userID": USER_ID,
        "projectID": "project-0",
        "passwordGeneration": 1,
    }
    # Additions by users and other programs are not drift.
    put_user(live, over=user, annotations={"team": "x"})
    expect(decide_on(live, user), "AccountProvisioned")


def test_outdated_available_condition_is_accepted_for_the_user_but_not_for_the_project() -> None:
    live = Live()
    put_ready_account(live)
    put_user(live, condition("Available", "True", "Success", generation=2))
    expect(decide_on(live), "AccountProvisioned")
    live.put(manifests.project(live.reg, CREATED), condition("Available", "True", "Success", generation=2), id_="p")
    assert PROJECT[1] in expect(decide_on(live), "WaitingForServiceAccounts")


@pytest.mark.row("A12")
def test_emptied_generation_annotation_rotates_the_password_exactly_once() -> None:
    live = Live()
    put_ready_account(live, mark="")
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))
    put_secret(live, 2)
    flip = decide_on(live)
    expect(flip, "WaitingForServiceAccounts", (WriteOperation.APPLY, USER))
    assert flip.writes[0].if_unchanged, "a nudge that came meanwhile must not be written over"
    body = flip.writes[0].body
    assert body["spec"]["resource"]["passwordRef"] == secret(2)[1]
    assert body["metadata"]["annotations"] == {GENERATION: "2", "c5c3.io/keystone-id": USER_ID}
    assert flip.fields["account"]["passwordGeneration"] == 2
    assert flip.fields["account"]["lastPasswordRotation"] == "2026-11-30T11:59:00Z", "as old as its Secret"
    # Written, and not applied yet: the old one stays.
    put_user(live, generation=2, applied=1)
    assert secret(2)[1] in expect(decide_on(live), "WaitingForServiceAccounts")
    # Applied: the old one goes.
    put_user(live, generation=2, applied=2)
    known = STATUS.model_copy(update={"password_generation": 2, "last_password_rotation": "2026-11-30T11:59:00Z"})
    done = decide_on(live, status=known)
    expect(done, "AccountProvisioned", (WriteOperation.DELETE, secret(1)))
    assert done.fields["account"]["lastPasswordRotation"] == "2026-11-30T11:59:00Z"


def test_request_during_a_rotation_starts_the_next_generation() -> None:
    live = Live()
    put_ready_account(live, generation=2, applied=1, mark="")
    put_secret(live, 1)
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(3)))


@pytest.mark.row("A13")
def test_wrong_generation_annotation_does_not_rotate_and_a_missing_one_is_written() -> None:
    live = Live()
    put_ready_account(live, mark="7")
    expect(decide_on(live), "AccountProvisioned")
    put_user(live, mark=None)
    missing = decide_on(live)
    expect(missing, "WaitingForServiceAccounts", (WriteOperation.APPLY, USER))
    assert missing.writes[0].body["metadata"]["annotations"] == {GENERATION: "1", "c5c3.io/keystone-id": USER_ID}
    # Other writes keep the annotation's value, unless it is empty.
    older = manifests.user(live.reg, CREATED, 1, "7")
    older["spec"]["cloudCredentialsRef"] = {"secretName": "old", "cloudName": "admin"}
    live.put(older, *DONE, id_=USER_ID, resource={"appliedPasswordRef": secret(1)[1]})
    assert decide_on(live).writes[0].body["metadata"]["annotations"] == {
        GENERATION: "7",
        "c5c3.io/keystone-id": USER_ID,
    }


def test_unparsable_password_reference_counts_as_generation_one() -> None:
    live = Live()
    put_ready_account(live)
    body = manifests.user(live.reg, CREATED, 1, "1")
    for ref in ("my-own-secret", "", f"{P}password-v", f"{P}password-vx"):
        body["spec"]["resource"] = {**body["spec"]["resource"], "passwordRef": ref}
        user = live.put(body, *DONE, id_=USER_ID, resource={"appliedPasswordRef": ref})
        assert generation_of(user) == 1
        expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.APPLY, USER))


@pytest.mark.row("A11")
def test_lost_applied_password_triggers_the_next_generation() -> None:
    live = Live()
    put_ready_account(live)
    live.drop(delivery.password_secret(live.reg, 1))
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))


@pytest.mark.row("S12", "A11")
def test_tenants_secret_named_like_a_password_is_ignored() -> None:
    """A tenant can create a Secret with that name and both labels in the order's namespace."""
    live = Live()
    put_ready_account(live)
    hostile = delivery.password_secret(live.reg, 1)
    hostile["metadata"] = {**hostile["metadata"], "namespace": "team-a"}
    live.put(hostile, data={"password": "theirs"})
    expect(decide_on(live), "AccountProvisioned")
    live.drop(delivery.password_secret(live.reg, 1))
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))


@pytest.mark.row("A11", "A21")
@pytest.mark.parametrize("data", [{"password": ""}, {"password": "", "else": "x"}], ids=["emptied", "with-more"])
def test_emptied_applied_password_triggers_the_next_generation(data: dict[str, str]) -> None:
    live = Live()
    put_ready_account(live)
    put_secret(live, 1, data=data)
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))
    partial = put_secret(live, 1, data=data).model_copy(update={"partial": True, "data": {}})
    live.children[ObjectKey(SECRET, "openstack", secret(1)[1])] = partial
    expect(decide_on(live), "AccountProvisioned")


def test_password_emptied_before_it_was_applied_is_refilled() -> None:
    live = Live()
    put_ready_account(live, applied=None)
    put_user(live, WORKING, applied=None, id_="")
    put_secret(live, 1, data={"password": ""})
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.APPLY, secret(1)))
    assert decide_on(live).writes[0].if_unchanged, "nobody's password is written over"


@pytest.mark.parametrize("roles", [(), ("reader", "Member")])
def test_korc_without_role_assignments_serves_only_accounts_without_roles(roles: tuple[str, ...]) -> None:
    live, user = Live(), account(*roles, create=True)
    put_ready_account(live, user)
    for role in roles:
        live.drop(manifests.assignment(live.reg, role))
    live.unserved = frozenset({KORC_ROLE_ASSIGNMENT})
    if not roles:
        expect(decide_on(live, user), "AccountProvisioned")
        return
    message = expect(decide_on(live, user), "ServiceAccountError")
    for part in ("'reader', 'Member'", "RoleAssignment CRD (openstack.k-orc.cloud/v1alpha1)", "Install", "no roles"):
        assert part in message


def test_password_lost_before_it_was_applied_is_recreated_in_the_same_generation() -> None:
    """K-ORC waits for the referenced Secret. Its password has not been used yet."""
    live = Live()
    put_ready_account(live, applied=None)
    live.drop(delivery.password_secret(live.reg, 1))
    put_user(live, WORKING, applied=None, id_="")
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(1)))
    put_ready_account(live, generation=2, applied=1)
    live.drop(delivery.password_secret(live.reg, 2))
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))


@pytest.mark.row("A11")
def test_password_secret_recreated_for_an_existing_user_causes_another_rotation() -> None:
    """After a restore without Secrets and status, K-ORC adopts the user and Keystone keeps the old password."""
    live = Live()
    put_ready_account(live, applied=None)
    live.drop(delivery.password_secret(live.reg, 1))
    put_user(live, WORKING, applied=None, id_="")
    (made,) = decide_on(live).writes
    live.put(made.body, data={"password": "new"})
    assert decide_on(live).writes == (), "K-ORC is to report it first"
    put_user(live, *DONE, applied=1)
    expect(decide_on(live), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))
    (made,) = decide_on(live).writes
    live.put(made.body, data={"password": "newer"})
    put_user(live, *DONE, applied=2, generation=2)
    expect(decide_on(live), "AccountProvisioned", (WriteOperation.DELETE, secret(1)))


def first_password(live: Live, over: Account) -> None:
    """The Secret that is made for an account whose User is not there yet."""
    live.drop(delivery.password_secret(live.reg, 1))
    live.drop(manifests.user(live.reg, over, 1, None))
    live.claims[manifests.user_claim(live.reg, over)] = live.me
    (made,) = (write for write in decide_on(live, over).writes if write.kind == SECRET)
    live.put(made.body, data={"password": "the first"})


def test_adopted_user_is_rotated_once_so_that_keystone_gets_the_password() -> None:
    """K-ORC records an adopted user's first password without sending it."""
    live, adopting = Live(), account(create=True, adopt=True)
    put_ready_account(live, adopting, applied=None)
    first_password(live, adopting)
    put_user(live, over=adopting, applied=None)
    expect(decide_on(live, adopting), "WaitingForServiceAccounts")
    put_user(live, over=adopting)
    for later in (adopting, account(create=True)):  # consent may be taken out again once it was used
        expect(decide_on(live, later), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))
    put_secret(live, 2)
    put_user(live, over=adopting, generation=2, applied=2)
    expect(decide_on(live, adopting), "AccountProvisioned", (WriteOperation.DELETE, secret(1)))


def test_adopt_does_not_rotate_an_account_that_we_did_not_take_over() -> None:
    """Covers an account from CobaltCore and one that sets `adopt` later, even while it is blocked."""
    live, adopting = Live(), account(create=True, adopt=True)
    put_ready_account(live, adopting)
    expect(decide_on(live, adopting), "AccountProvisioned")


@pytest.mark.row("A19")
def test_rotation_waits_until_korc_has_reported_the_first_password() -> None:
    """K-ORC may only record the first password, so a rotation request waits for that report."""
    live, adopting = Live(), account(create=True, adopt=True)
    put_ready_account(live, adopting, applied=None, mark="")
    expect(decide_on(live, adopting), "WaitingForServiceAccounts")
    put_user(live, over=adopting, mark="")
    expect(decide_on(live, adopting), "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(2)))


def test_only_superseded_password_secrets_of_the_order_are_deleted() -> None:
    live = Live()
    put_ready_account(live, generation=3, applied=3)
    for old in (1, 2, 12):
        put_secret(live, old)
    put_secret(live, 4, labels={})
    put_secret(live, 5, deleting=True)
    meta = manifests.metadata(live.reg, f"{P}password-vx", "openstack")
    live.put({"kind": SECRET, "metadata": meta})
    # Generation 12 belongs to a former user. A future rotation must not reuse its password.
    expect(
        decide_on(live),
        "AccountProvisioned",
        (WriteOperation.DELETE, secret(1)), (WriteOperation.DELETE, secret(2)), (WriteOperation.DELETE, secret(12)),
    )  # fmt: skip
    put_user(live, generation=3, applied=2)
    expect(decide_on(live), "WaitingForServiceAccounts")


@pytest.mark.row("S12")
def test_foreign_user_object_is_refused_and_gets_no_role() -> None:
    live, user = Live(), account("reader", create=True)
    live.put(manifests.project(live.reg, user), *DONE, id_="project-0")
    put_user(live, over=user, generation=4, applied=4, labels={})
    put_secret(live, 1)
    decision = decide_on(live, user)
    assert "was not created by this order" in expect(decision, "ServiceAccountError")
    assert decision.fields["account"] == {
        "secretName": "images-credentials",
        "userID": "",
        "projectID": "project-0",
    }


def test_user_with_a_terminal_korc_error_collides_and_gets_no_role_if_its_probe_finds_a_user() -> None:
    live, user = Live(), account("reader", create=True)
    live.put(manifests.project(live.reg, user), *DONE, id_="project-0")
    put_secret(live, 1)
    put_user(live, *stopped(REFUSED, since=NOW - timedelta(minutes=3)), over=user, applied=None, id_="")
    live.put(manifests.user_probe(live.reg, user), *DONE, age=timedelta(minutes=2))
    expect(decide_on(live, user), "ServiceAccountCollision")


# -- waits ------------------------------------------------------------------------------------------------------


@pytest.mark.row("A16")
def test_terminal_errors_are_reported_in_the_order_project_user_role() -> None:
    live, user = Live(), account("reader", "member", create=True)
    put_ready_account(live, user)
    live.put(manifests.role_import(live.reg, "member"), *stopped(conflict("two of them")))
    live.put(manifests.assignment(live.reg, "member"), *stopped(conflict("later")))
    message = expect(decide_on(live, user), "ServiceAccountsFailed")
    assert "two of them" in message
    assert "'member'" in message
    put_user(live, *stopped(conflict("no such domain")), over=user)
    assert "no such domain" in expect(decide_on(live, user), "ServiceAccountsFailed")
    live.put(manifests.project(live.reg, user), *stopped(conflict("quota")), id_="p")
    assert "quota" in expect(decide_on(live, user), "ServiceAccountsFailed")


def test_pending_user_probe_is_reported_before_a_project_error() -> None:
    live = Live()
    live.put(manifests.project(live.reg, CREATED), *stopped(conflict("quota")), id_="p")
    live.put(manifests.user_probe(live.reg, CREATED), WORKING)
    assert "user 'images'" in expect(decide_on(live), "ProbingForCollision")


@pytest.mark.row("A17")
def test_wait_message_names_the_first_unready_of_project_user_password_and_roles() -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    live.put(manifests.role_import(live.reg, "reader"), WORKING)
    message = expect(decide_on(live, user), "WaitingForServiceAccounts")
    assert "Role 'reader'" in message
    put_user(live, over=user, generation=1, applied=None)
    assert "has not been applied" in expect(decide_on(live, user), "WaitingForServiceAccounts")
    put_user(live, WORKING, over=user, applied=None, id_="")
    assert USER[1] in expect(decide_on(live, user), "WaitingForServiceAccounts")
    live.put(manifests.project(live.reg, user), WORKING)
    assert PROJECT[1] in expect(decide_on(live, user), "WaitingForServiceAccounts")


def test_on_an_external_plane_the_projects_error_is_classified_before_the_users() -> None:
    live, user = Live(plane(external=URL)), account("reader", "member", create=True)
    put_ready_account(live, user)
    x509 = condition("Progressing", "True", "TransientError", "x509: unknown authority")
    put_user(live, x509, over=user, applied=None, id_="")
    assert expect(decide_on(live, user), "TLSVerificationFailed") == f"{URL}: x509: unknown authority"
    live.put(manifests.project(live.reg, user), DENIED, id_="")
    assert expect(decide_on(live, user), "AuthenticationFailed") == f"{URL}: Expected HTTP 200 but got 401"
    # Every blocked role is considered, not only the first.
    live, user = Live(plane(external=URL)), account("reader", "member", create=True)
    put_ready_account(live, user)
    live.put(manifests.role_import(live.reg, "reader"), *ABSENT)
    live.put(manifests.role_import(live.reg, "member"), DENIED)
    expect(decide_on(live, user), "AuthenticationFailed")


@pytest.mark.row("A15", "S26")
def test_roles_are_imported_and_assigned_and_a_long_missing_role_is_reported() -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, account(create=True))
    slug = f"reader-{eight_hex('reader')}"
    role, assign = ("Role", f"{P}role-{slug}"), ("RoleAssignment", f"{P}assign-{slug}")
    expect(decide_on(live, user), "WaitingForServiceAccounts", (WriteOperation.APPLY, role))
    live.put(manifests.role_import(live.reg, "reader"), *ABSENT)
    assert "may not exist" not in expect(decide_on(live, user), "WaitingForServiceAccounts")
    since = NOW - timedelta(minutes=3)
    live.put(manifests.role_import(live.reg, "reader"), condition("Available", "False", "Progressing", ABSENT[1]["message"], since=since))  # fmt: skip  # noqa: E501
    message = expect(decide_on(live, user), "WaitingForServiceAccounts")
    assert message.endswith(
        f"{ABSENT[1]['message']} (K-ORC has not found it after several minutes, so it may not exist in Keystone)"
    )
    live.put(manifests.role_import(live.reg, "reader"), *DONE, id_="r")
    expect(decide_on(live, user), "WaitingForServiceAccounts", (WriteOperation.APPLY, assign))
    live.put(manifests.assignment(live.reg, "reader"), WORKING)
    assert assign[1] in expect(decide_on(live, user), "WaitingForServiceAccounts")
    live.put(manifests.assignment(live.reg, "reader"), AVAILABLE)
    expect(decide_on(live, user), "AccountProvisioned")


@pytest.mark.row("S12")
def test_a_foreign_assignment_is_refused() -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    live.put(manifests.assignment(live.reg, "reader"), *DONE, labels={})
    assert "was not created by this order" in expect(decide_on(live, user), "ServiceAccountError")


def test_terminal_error_is_cleared_if_korc_created_an_assignment_but_could_not_find_it() -> None:
    """K-ORC's list after the PUT failed. No probe is needed, because the assignment can only be ours."""
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    body, assign = manifests.assignment(live.reg, "reader"), f"{P}assign-reader-{eight_hex('reader')}"
    words = "role assignment succeeded but could not be found in OpenStack"
    live.put(body, *stopped(words, "UnrecoverableError"))
    message = expect(
        decide_on(live, user), "ServiceAccountsFailed", (WriteOperation.UNLATCH, ("RoleAssignment", assign))
    )
    assert words in message
    live.put(body, *stopped(words, "UnrecoverableError"), annotations={UNLATCHED_AT: NOW.isoformat()})
    assert "after a delay" in expect(decide_on(live, user), "ServiceAccountsFailed")


# -- resources re-created in Keystone -----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("field", "changed"),
    [("userID", USER), ("projectID", PROJECT), ("roleID", ("Role", f"{P}role-reader-{eight_hex('reader')}"))],
)
@pytest.mark.parametrize("create", [True, False])
def test_assignment_with_a_stale_id_is_deleted_and_recreated(
    field: str, changed: tuple[str, str], create: bool
) -> None:
    """A newer K-ORC re-creates a vanished User with a new id, and leaves its stale assignments Available."""
    live, user = Live(), account("reader", create=create)
    put_ready_account(live, user)
    body, assign = manifests.assignment(live.reg, "reader"), f"{P}assign-reader-{eight_hex('reader')}"
    ids = {"userID": USER_ID, "projectID": "project-0", "roleID": "role-0"}
    live.put(body, *DONE, resource=ids)
    expect(decide_on(live, user), "AccountProvisioned", (WriteOperation.PATCH, ("RoleAssignment", assign)))
    live.put(body, *DONE, resource=ids, annotations={"c5c3.io/grant": f"role role-0 of {USER_ID} on project project-0"})
    expect(decide_on(live, user), "AccountProvisioned")
    live.put(body, *DONE, resource={**ids, field: "before"})
    decision = decide_on(live, user)
    message = expect(decision, "WaitingForServiceAccounts", (WriteOperation.DELETE, ("RoleAssignment", assign)))
    for part in (
        "Role 'reader'",
        f"{field} before",
        f"{changed[0]} openstack/{changed[1]} now has ID",
        "recreated",
    ):
        assert part in message
    assert decision.linger
    for told in ({k: v for k, v in ids.items() if k != field}, {**ids, field: ""}, {}):
        live.put(body, *DONE, resource=told)
        expect(decide_on(live, user), "AccountProvisioned")
    live.put(body, *DONE, resource={**ids, field: "before"}, deleting=True)
    expect(decide_on(live, user), "WaitingForServiceAccounts")
    live.drop(body)
    expect(decide_on(live, user), "WaitingForServiceAccounts", (WriteOperation.APPLY, ("RoleAssignment", assign)))


def test_role_deleted_in_keystone_is_reimported_after_its_assignment_is_deleted() -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    imported, assigned = manifests.role_import(live.reg, "reader"), manifests.assignment(live.reg, "reader")
    role, assign = ("Role", imported["metadata"]["name"]), ("RoleAssignment", assigned["metadata"]["name"])
    gone = stopped("resource has been deleted from OpenStack", "UnrecoverableError")
    live.put(imported, *gone, id_="role-0")
    message = expect(decide_on(live, user), "ServiceAccountsFailed", (WriteOperation.DELETE, assign))
    for part in ("Role 'reader'", "resource has been deleted from OpenStack", "will be retried"):
        assert part in message
    live.put(assigned, *DONE, deleting=True)
    expect(decide_on(live, user), "ServiceAccountsFailed")
    live.drop(assigned)
    expect(decide_on(live, user), "ServiceAccountsFailed", (WriteOperation.DELETE, role))
    live.put(imported, *gone, id_="role-0", deleting=True)
    expect(decide_on(live, user), "WaitingForServiceAccounts")
    live.drop(imported)
    expect(decide_on(live, user), "WaitingForServiceAccounts", (WriteOperation.APPLY, role))


@pytest.mark.parametrize(
    ("words", "reason", "id_"),
    [
        ("resource has been deleted from OpenStack", "UnrecoverableError", ""),
        (conflict("invalid configuration"), "InvalidConfiguration", "role-0"),
        ("referenced resource does not exist in OpenStack", "UnrecoverableError", "role-0"),
    ],
)
def test_role_import_that_failed_for_another_reason_is_kept(words: str, reason: str, id_: str) -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    live.put(manifests.role_import(live.reg, "reader"), *stopped(words, reason), id_=id_)
    expect(decide_on(live, user), "ServiceAccountsFailed")


def test_deleted_role_is_not_reimported_while_its_assignment_is_foreign() -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    gone = stopped("resource has been deleted from OpenStack", "UnrecoverableError")
    live.put(manifests.role_import(live.reg, "reader"), *gone, id_="role-0")
    live.put(manifests.assignment(live.reg, "reader"), *DONE, labels={})
    expect(decide_on(live, user), "ServiceAccountError")


def test_assignment_is_not_compared_with_a_foreign_role_import() -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    live.put(manifests.assignment(live.reg, "reader"), *DONE, resource={"roleID": "role-0"})
    live.put(manifests.role_import(live.reg, "reader"), *DONE, id_="theirs", labels={})
    expect(decide_on(live, user), "ServiceAccountError")


# -- rivals -----------------------------------------------------------------------------------------------------


@pytest.mark.row("A24")
@pytest.mark.parametrize("domain", ["", "Corp"])
def test_adopt_does_not_take_the_user_that_another_managed_child_keeps(domain: str) -> None:
    """An order migrated from CobaltCore has no claim. Adoption would replace its password."""
    live, user = Live(), account(create=True, adopt=True, userName="Reports", domainName=domain)
    handle = "their-domain" if domain else live.reg.plane.domain_handle
    imported = {"kind": KORC_DOMAIN, "metadata": {"name": handle, "namespace": "openstack", "labels": {}},
                "spec": {"import": {"filter": {"name": "corp"}}}}  # fmt: skip
    live.put(imported, *DONE, id_="d", labels={})
    meta: dict[str, Any] = {"name": "theirs", "namespace": "openstack", "labels": {}}
    spec: dict[str, Any] = {"managementPolicy": "managed", "resource": {"name": "reports", "domainRef": handle}}
    theirs = {"kind": KORC_USER, "metadata": meta, "spec": spec}
    live.put(theirs, *DONE, id_="u", labels={})
    whole_but_user = manifests.project(live.reg, user)
    live.put(whole_but_user, *DONE, id_="project-0")
    assert "User openstack/theirs" in decide_on(live, user).verdict.message
    assert decide_on(live, user).verdict.reason == "ServiceAccountCollision"
    elsewhere = {**spec, "resource": {"name": "reports", "domainRef": "unknown"}}
    live.put({**theirs, "spec": elsewhere}, *DONE, id_="u", labels={})
    assert decide_on(live, user).verdict.reason == "WaitingForServiceAccounts"


# -- manual deletions and changed spellings -----------------------------------------------------------------------


def test_user_deleted_by_hand_has_its_assignments_deleted_first() -> None:
    """K-ORC blocks the deletion until all referring objects are removed."""
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    assigned = manifests.assignment(live.reg, "reader")
    assign = ("RoleAssignment", assigned["metadata"]["name"])
    put_user(live, over=user, deleting=True)
    message = expect(decide_on(live, user), "WaitingForServiceAccounts", (WriteOperation.DELETE, assign))
    assert "is being deleted (blocked by openstack.k-orc.cloud/" in message
    live.put(assigned, *DONE, deleting=True)
    expect(decide_on(live, user), "WaitingForServiceAccounts")
    live.drop(assigned)
    expect(decide_on(live, user), "WaitingForServiceAccounts")  # a new reference would block it again


def test_deleting_a_managed_project_deletes_the_user_but_deleting_an_import_does_not() -> None:
    for create in (True, False):
        live, user = Live(), account(create=create)
        put_ready_account(live, user)
        live.put(manifests.project(live.reg, user), *DONE, id_="project-0", deleting=True)
        expect(decide_on(live, user), "WaitingForServiceAccounts", *([(WriteOperation.DELETE, USER)] if create else []))


def test_user_without_an_id_is_not_deleted_with_its_project() -> None:
    """K-ORC would delete any user with that name."""
    live, user = Live(), account(create=True)
    put_ready_account(live, user)
    put_user(live, *stopped(REFUSED), over=user, applied=None, id_="")
    live.put(manifests.project(live.reg, user), *DONE, id_="project-0", deleting=True)
    assert (WriteOperation.DELETE, *USER) not in does(decide_on(live, user))


@pytest.mark.row("S26", "A15")
def test_respelled_role_is_assigned_only_after_the_old_assignment_is_gone() -> None:
    """Both are one assignment in Keystone. Deleting the old object would remove it even if the new one is Available."""
    live, user = Live(), account("Member", create=True)
    put_ready_account(live, user)
    now = account("member", create=True)
    role, assign = (("Role", f"{P}role-member-{eight_hex('member')}"),
                    ("RoleAssignment", f"{P}assign-member-{eight_hex('member')}"))  # fmt: skip
    message = expect(decide_on(live, now), "WaitingForServiceAccounts", (WriteOperation.APPLY, role))
    assert "Role 'member'" in message
    live.put(manifests.role_import(live.reg, "member"), *DONE, id_="role-0")
    assert "assigns the same role, spelled 'Member'" in expect(decide_on(live, now), "WaitingForServiceAccounts")
    live.put(manifests.assignment(live.reg, "member"), *DONE)
    expect(decide_on(live, now), "WaitingForServiceAccounts", (WriteOperation.DELETE, assign))
    for former in (manifests.assignment(live.reg, "Member"), manifests.assignment(live.reg, "member")):
        live.drop(former)
    expect(decide_on(live, now), "WaitingForServiceAccounts", (WriteOperation.APPLY, assign))


def test_foreign_role_import_gets_no_assignment() -> None:
    live, user = Live(), account("reader", create=True)
    put_ready_account(live, user)
    live.drop(manifests.assignment(live.reg, "reader"))
    live.put(manifests.role_import(live.reg, "reader"), *DONE, id_="admin", labels={})
    expect(decide_on(live, user), "ServiceAccountError")


# -- removed blocks ---------------------------------------------------------------------------------------------


@pytest.mark.row("S03", "S27")
def test_account_omitted_from_the_spec_has_no_status_and_waits_until_its_children_are_gone() -> None:
    live = Live()
    decision = decide_on(live, None)
    expect(decision, "AccountNotDeclared")
    assert decision.fields == {"account": None}
    going = decide_on(live, None, SWEEPING)
    expect(going, "WaitingForServiceAccounts", (WriteOperation.DELETE, ("Role", "old")))
    assert going.fields == {"account": None}


@pytest.mark.row("S13")
def test_account_is_not_ready_until_a_removed_role_is_gone() -> None:
    live = Live()
    put_ready_account(live)
    held = decide_on(live, CREATED, SWEEPING)
    assert "Role openstack/old to be removed" in expect(
        held, "WaitingForServiceAccounts", (WriteOperation.DELETE, ("Role", "old"))
    )
    assert held.fields["account"]["userID"] == USER_ID


@pytest.mark.row("A21")
def test_recreated_user_starts_at_generation_one() -> None:
    live = Live()
    live.put(manifests.project(live.reg, CREATED), *DONE, id_="project-0")
    put_secret(live, 3)
    live.put(manifests.user_probe(live.reg, CREATED), *ABSENT)
    live.claims[manifests.user_claim(live.reg, CREATED)] = live.me
    known = STATUS.model_copy(update={"password_generation": 3, "last_password_rotation": "2026-11-30T11:59:00Z"})
    decision = decide_on(live, status=known)
    expect(
        decision, "WaitingForServiceAccounts", (WriteOperation.CREATE, secret(1)), (WriteOperation.DELETE, secret(3))
    )
    assert decision.fields["account"] == {
        "secretName": "images-credentials", "userID": "", "projectID": "project-0",
        "lastPasswordRotation": "2026-11-30T11:59:00Z",
    }  # fmt: skip


# -- due and expired passwords ------------------------------------------------------------------------------------


def test_rotation_that_waits_for_a_role_is_mentioned_in_the_message() -> None:
    live, user = Live(), account("raeder", create=True)
    put_ready_account(live, user, mark="")
    live.put(manifests.role_import(live.reg, "raeder"), *ABSENT)
    message = expect(decide_on(live, user), "WaitingForServiceAccounts")
    assert "'raeder'" in message
    assert "A new password is due" in message


def test_expired_password_fails_the_account_with_a_remedy() -> None:
    live = Live()
    put_ready_account(live)
    for expiry, reason in (
        ("2026-11-30T11:59:59Z", "ServiceAccountsFailed"),
        ("2026-11-30T12:00:01Z", "AccountProvisioned"),
        ("", "AccountProvisioned"),
    ):
        sent = {"appliedPasswordRef": delivery.password_name(live.reg.ref, 1), "passwordExpiresAt": expiry}
        live.put(manifests.user(live.reg, CREATED, 1, "1"), *DONE, resource=sent, id_=USER_ID)
        message = expect(decide_on(live), reason)
        assert decide_on(live).fields["account"].get("passwordExpiresAt", "") == expiry
        assert ("--ignore-password-expiry" in message) is (reason == "ServiceAccountsFailed")


def test_no_role_is_granted_on_a_foreign_project_with_the_childs_name() -> None:
    live, wanted = Live(), account("member", create=True)
    live.put(manifests.project(live.reg, wanted), *DONE, id_="foreign", labels={})
    put_secret(live, 1)
    put_user(live, over=wanted)
    live.put(manifests.role_import(live.reg, "member"), *DONE, id_="role-0")
    assert KORC_ROLE_ASSIGNMENT not in [write.kind for write in decide_on(live, wanted).writes]
