"""Detects children of a former identity, after a block was removed and re-added between reconciliations."""

from dataclasses import replace
from typing import Any

import pytest

from activities.api.children.removal import decide_removal
from activities.api.kubernetes.meta import Model
from activities.api.specs.keystoneservice import Account, AccountStatus, Catalog, KeystoneServiceSpec
from activities.api.steps.decision import Decision, WriteOperation
from activities.kinds.keystoneservice import delivery, identity, manifests, sweep
from activities.kinds.keystoneservice.account import decide_account
from activities.kinds.keystoneservice.blocks import decide_catalog
from activities.kinds.keystoneservice.identity import FormerIdentity
from tests.support.decisions.proofs import once_proved
from tests.support.decisions.service_orders import DONE, Live, does
from tests.support.registration import P, account, catalog, eight_hex, registration
from tests.support.things import plane

ENTRY = catalog(endpoints=[{"interface": "public", "url": "https://a"}])
USER = account("reader", create=True)
ASSIGNMENT = f"{P}assign-reader-{eight_hex('reader')}"
BOUND = {f"{P}user", ASSIGNMENT, f"{P}password-v1"}
"""The children that are removed with a user."""


def spec(entry: Catalog | None, user: Account | None) -> KeystoneServiceSpec:
    blocks: dict[str, Model | None] = {"catalog": entry, "account": user}
    said = {name: block.model_dump(by_alias=True) for name, block in blocks.items() if block}
    return KeystoneServiceSpec.model_validate({"controlPlaneRef": {"name": "cp"}, **said})


def there(user: Account = USER, entry: Catalog = ENTRY, **admin: Any) -> Live:
    """All children of a complete registration."""
    live = Live(plane(**admin))
    reg = live.reg
    imported = manifests.domain(reg, user)
    roles = [body(reg, role) for role in user.roles for body in (manifests.role_import, manifests.assignment)]
    live.done(
        manifests.catalog_manifests(reg, entry).service,
        *(manifests.catalog_manifests(reg, entry).endpoint(each) for each in entry.endpoints),
        *([imported] if imported else []), manifests.project(reg, user), *roles,
    )  # fmt: skip
    applied = {"appliedPasswordRef": delivery.password_name(reg.ref, 1)}
    live.put(manifests.user(reg, user, 1, "1"), *DONE, id_="user-0", resource=applied)
    live.put(delivery.password_secret(reg, 1), data={"password": "x"}, finalizers=())
    live.put(delivery.source_secret(reg), data={"password": "x"}, finalizers=())
    return live


def held(user: Account = USER) -> frozenset[str]:
    """The claims of an order that created such an account."""
    reg = registration()
    return frozenset({manifests.user_claim(reg, user), manifests.project_claim(reg, user)})


def replaced(live: Live, user: Account, claims: frozenset[str] = frozenset()) -> FormerIdentity:
    return identity.former_identity(live.reg, user, live.seen, claims)


def decide_on(live: Live, user: Account, claims: frozenset[str] = frozenset()) -> Decision:
    gone, declared = replaced(live, user, claims), spec(ENTRY, user)
    marks, kinds = manifests.marks(live.reg.ref, live.reg.uid), sweep.OF_DECLARED_ACCOUNT

    def keeps(name: str) -> bool:
        return name not in gone.names and sweep.expected_children_filter(live.reg.ref, declared)(name)

    swept = once_proved(lambda seen: decide_removal(kinds, marks, live.reg.plane, seen, keeps), live.seen)
    return decide_account(live.reg, user, AccountStatus(password_generation=1), live.seen, swept, gone.description)


def test_children_that_match_the_spec_are_not_replaced() -> None:
    other = account("reader", create=True, domainName="Other")
    for live, block in ((there(), USER), (there(other), other), (there(), ENTRY)):
        assert not identity.may_have_former_identity(live.reg, block, live.seen)
        assert identity.former_identity(live.reg, block, live.seen, frozenset()) == FormerIdentity()


@pytest.mark.row("S13")
def test_renamed_user_is_deleted_with_its_passwords_and_roles_before_the_new_one_is_probed() -> None:
    live, new = there(), account("reader", create=True, userName="newer")
    assert replaced(live, new, held()).names == BOUND
    assert replaced(live, new) == FormerIdentity(), "who claimed nothing did not make it under that name"
    decision = decide_on(live, new, held())
    assert decision.verdict.reason == "WaitingForServiceAccounts"
    assert "user 'images'" in decision.verdict.message
    assert does(decision) == [
        (WriteOperation.DELETE, "Secret", f"{P}password-v1"),
        (WriteOperation.DELETE, "RoleAssignment", ASSIGNMENT),
        (WriteOperation.DELETE, "User", f"{P}user"),
    ]
    assert decision.fields == {"account": {"secretName": "images-credentials", "userID": "", "projectID": ""}}
    for body in (delivery.password_secret(live.reg, 1), manifests.assignment(live.reg, "reader"),
                 manifests.user(live.reg, USER, 1, None)):  # fmt: skip
        live.drop(body)
    assert (WriteOperation.CREATE, "User", f"{P}user-probe") in does(decide_on(live, new, held()))


@pytest.mark.row("S13")
@pytest.mark.parametrize(
    ("before", "after", "names"),
    [
        ({}, {"project": "other"}, {f"{P}project"}),
        ({"create": False}, {"create": False, "project": "other"}, {f"{P}project"}),
        ({}, {"create": False}, {f"{P}project"}),
        ({"create": False}, {}, {f"{P}project"}),
        ({"domainName": "One"}, {"domainName": "Two"}, {f"{P}project", f"{P}domain"}),
        ({"domainName": "One"}, {}, {f"{P}project", f"{P}domain"}),
    ],
    ids=["project", "referenced", "let-go", "made", "domain", "admins-domain"],
)
def test_changed_project_or_domain_also_replaces_the_user(
    before: dict[str, Any], after: dict[str, Any], names: set[str]
) -> None:
    former = account("reader", **{"create": True, **before})
    found = replaced(there(former), account("reader", **{"create": True, **after}), held(former))
    assert found.names == names | BOUND


@pytest.mark.row("S13")
def test_changed_service_is_deleted_along_with_its_endpoints() -> None:
    live = there()
    marks, keeps = manifests.marks(live.reg.ref, live.reg.uid), lambda name: name == f"{P}service-probe"
    swept = once_proved(lambda seen: decide_removal(sweep.CATALOG, marks, live.reg.plane, seen, keeps), live.seen)
    for new in (catalog(serviceName="newer"), catalog(serviceType="volume")):
        made = frozenset({manifests.catalog_manifests(live.reg, ENTRY).claim})
        gone = identity.former_identity(live.reg, new, live.seen, made)
        assert gone.names == {f"{P}service", f"{P}endpoint-public"}
        decision = decide_catalog(live.reg, new, live.seen, swept, gone.description)
        assert decision.verdict.reason == "WaitingForCatalog"
        assert "service 'images' of type 'image'" in decision.verdict.message
        assert {(act, name) for act, _, name in does(decision)} == {(WriteOperation.DELETE, f"{P}endpoint-public")}
        assert any(f"{P}service to be deleted" in each for each in swept.remaining)
        assert decision.fields["catalog"]["serviceID"] == ""


def test_child_renamed_by_hand_is_not_replaced_as_if_the_spec_had_changed() -> None:
    live = there()
    edited = manifests.user(live.reg, account(create=True, userName="theirs"), 1, "1")
    live.put(edited, *DONE, id_="user-0")
    assert replaced(live, USER, frozenset({manifests.user_claim(live.reg, USER)})) == FormerIdentity()
    assert replaced(live, USER) == FormerIdentity(), "nor does a user go where nothing is claimed at all"
    service = manifests.catalog_manifests(live.reg, catalog(serviceName="theirs")).service
    live.put(service, *DONE, id_="service-0")
    ours = frozenset({manifests.catalog_manifests(live.reg, ENTRY).claim})
    assert identity.former_identity(live.reg, ENTRY, live.seen, ours) == FormerIdentity()
    assert identity.former_identity(live.reg, ENTRY, live.seen, frozenset()) == FormerIdentity()


def test_name_that_keystone_considers_equal_does_not_replace_the_user() -> None:
    assert replaced(there(), account("reader", create=True, userName="IMAGES")) == FormerIdentity()


def test_imported_project_is_replaced_only_if_it_has_resolved_to_another_project() -> None:
    referenced = account("reader")
    live = there(referenced)
    asked = manifests.project(live.reg, account(project="theirs"))
    live.put(manifests.project(live.reg, referenced), *DONE, id_="project-0", resource={"name": "renamed-since"})
    assert replaced(live, referenced, held(referenced)) == FormerIdentity(), (
        "a rename in Keystone is nobody's other order"
    )
    live.put(asked, *DONE, id_="project-0", resource={"name": "service"})
    assert replaced(live, referenced) == FormerIdentity()
    live.put(asked, *DONE, id_="project-0", resource={"name": "theirs"})
    assert f"{P}project" in replaced(live, referenced).names
    live.put(asked)
    assert replaced(live, referenced) == FormerIdentity(), "one that has found nothing looks for another"


def test_claims_decide_whether_a_changed_domain_name_is_a_rename_or_replaces_the_user() -> None:
    """Both look alike: a user in the plane's import, and an account that names another domain than the plane's."""
    live = there(domainName="Default")
    live.reg = replace(live.reg, plane=plane(domainName="Ops"))
    named = account("reader", create=True, domainName="Default")
    assert identity.may_have_former_identity(live.reg, named, live.seen), "to be asked"
    assert replaced(live, named, frozenset({manifests.user_claim(live.reg, named)})) == FormerIdentity()
    live = there(domainName="Default")
    moved = account("reader", create=True, domainName="Ops")
    former = frozenset({manifests.user_claim(live.reg, USER)})
    assert former < set(identity.claims_to_read(live.reg, moved, live.seen))
    assert replaced(live, moved, former).names == {f"{P}project"} | BOUND
    assert replaced(live, moved, frozenset()) == FormerIdentity(), "nobody can tell, so nothing goes"


def test_foreign_objects_are_never_replaced() -> None:
    live = Live()
    body = manifests.user(live.reg, account(userName="other"), 1, "1")
    live.put(body, *DONE, id_="x", labels={})
    assert replaced(live, USER) == FormerIdentity()


def test_domain_renamed_in_keystone_replaces_nothing() -> None:
    named = account("reader", create=True, domainName="corp")
    live = there(named)
    body = manifests.domain(live.reg, named)
    assert body is not None
    live.put(body, *DONE, id_="domain-0", resource={"name": "corp-new"})
    assert replaced(live, named, frozenset()) == FormerIdentity()
    assert replaced(live, named, held(named)) == FormerIdentity()


def test_claim_of_one_child_does_not_replace_another_child_that_was_edited() -> None:
    live = there()
    live.put(manifests.user(live.reg, account(create=True, userName="theirs"), 1, "1"), *DONE, id_="user-0")
    assert replaced(live, USER, frozenset({manifests.project_claim(live.reg, USER)})) == FormerIdentity()
    live = there()
    live.put(manifests.project(live.reg, account(create=True, project="theirs")), *DONE, id_="project-0")
    assert replaced(live, USER, frozenset({manifests.user_claim(live.reg, USER)})) == FormerIdentity()
