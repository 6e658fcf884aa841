"""A KeystoneService and a KeystoneCatalogEntry change and delete only what they have created."""

from dataclasses import replace
from typing import Any

from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import (
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_SERVICE,
    KORC_USER,
    SECRET,
)
from activities.api.specs.keystoneservice import AccountStatus
from activities.api.steps.decision import WriteOperation
from activities.keystone.catalog import endpoints as keystone_endpoints
from activities.keystone.catalog.services import decide_endpoints, kept_endpoints
from activities.keystone.deletion.revocation import REVOKES
from activities.keystone.logins import passwords
from activities.kinds.keystonecatalogentry import decide as catalog_entry
from activities.kinds.keystoneservice import identity, manifests, sweep
from activities.kinds.keystoneservice.account import decide_account
from activities.kinds.keystoneservice.roles import decide_roles
from tests.support.decisions.accounts import ACCOUNT, OWNER, USER
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    MARKS,
    NOT_FOUND,
    ORDER,
    OTHER_ID,
    OUTDATED,
    PLANE,
    aged,
    ago,
    annotated,
    created,
    declaring,
    deleted,
    deleting,
    foreign,
    found,
    imported,
    inputs,
    key,
    live,
    managed,
    reporting,
    retrying,
    seen,
    unreported,
    with_data,
    with_meta,
    with_status,
    writes,
)
from tests.support.registration import account, catalog
from tests.support.things import ABSENT

CATALOG = catalog(endpoints=[{"interface": "public", "url": "https://a"}])
ENTRY = replace(manifests.catalog_manifests(OWNER, CATALOG), children=CHILDREN)
SERVICE = live(ENTRY.service)
REGION = live(ENTRY.region)
PLAIN_BODY = ENTRY.endpoint(ENTRY.endpoints[0])
PLAIN = annotated(live(PLAIN_BODY), {"c5c3.io/keystone-id": ID})
REGIONAL = with_status(live(ENTRY.regional_endpoint(ENTRY.endpoints[0])), id=OTHER_ID)
PROJECT = live(manifests.project(OWNER, ACCOUNT))


def endpoint_writes(*children: Child, phase: Phase = Phase.READY, **entry: Any) -> list[tuple[WriteOperation, str]]:
    states = decide_endpoints(replace(ENTRY, **entry), ChildState(phase=phase), seen(SERVICE, REGION, *children))
    return [write for state in states for write in writes(state)]


def test_endpoint_is_written_only_for_the_orders_own_named_service() -> None:
    assert endpoint_writes() == [(WriteOperation.APPLY, "region-ep-public")]
    assert not endpoint_writes(phase=Phase.WAITING)
    assert not endpoint_writes(declaring(REGIONAL, url="https://old"), phase=Phase.COLLISION)
    for obstacle in (foreign(SERVICE), declaring(SERVICE, name="c5c3-new-1"), unreported(REGION), deleting(REGION)):
        assert not endpoint_writes(obstacle)


def test_endpoint_is_probed_before_korc_could_adopt_it() -> None:
    probing = [(WriteOperation.CREATE, "region-ep-public-search-probe")]
    assert endpoint_writes(probe_new_endpoints=True) == endpoint_writes(PLAIN) == probing
    assert endpoint_writes(PLAIN, adopt=True) == [(WriteOperation.CREATE, "endpoint-public-probe")]
    edited = declaring(PLAIN, url="https://old")
    assert keystone_endpoints.could_adopt(PLAIN_BODY, seen(unreported(edited)))
    assert not keystone_endpoints.could_adopt(PLAIN_BODY, seen(edited))
    assert not keystone_endpoints.could_adopt(PLAIN_BODY, seen(deleting(unreported(edited))))
    assert not keystone_endpoints.managed_endpoints(CHILDREN, seen(foreign(PLAIN), imported(KORC_ENDPOINT, "probe")))


def test_endpoint_is_read_from_keystone_before_korc_is_woken() -> None:
    for child in (
        declaring(PLAIN, url="https://old"),
        declaring(PLAIN, enabled=False),
        reporting(PLAIN, NOT_FOUND),
        reporting(PLAIN, retrying(since=ago(600))),
    ):
        assert writes(keystone_endpoints.decide_endpoint(PLAIN_BODY, CHILDREN, seen(child), {})) == [
            (WriteOperation.CREATE, "endpoint-public-probe")
        ]
        assert not keystone_endpoints.decide_endpoint(PLAIN_BODY, CHILDREN, seen(foreign(child)), {}).writes


def test_plain_endpoint_is_deleted_only_once_another_has_replaced_it() -> None:
    name = PLAIN.metadata.name
    assert name not in kept_endpoints(ENTRY, seen(PLAIN, REGIONAL))
    assert name in kept_endpoints(ENTRY, seen(unreported(PLAIN), REGIONAL))
    for successor in (deleting(REGIONAL), foreign(REGIONAL), with_status(REGIONAL, id=""), reporting(REGIONAL, ())):
        assert name in kept_endpoints(ENTRY, seen(PLAIN, successor))


def test_catalog_entry_deletes_only_its_own_probes_and_the_endpoints_of_its_service() -> None:
    def touches(child: Child) -> bool:
        order = catalog_entry.EntryOrder(ref=ORDER, entry=ENTRY, exclusive_type=None)
        return any(
            write.name.startswith(child.metadata.name)
            for write in catalog_entry.decide(order, seen(SERVICE, child)).writes
        )

    probe, undeclared = imported(KORC_SERVICE, "type-1-probe"), with_meta(PLAIN, name=CHILDREN.name("endpoint-admin"))
    assert touches(probe)
    assert touches(undeclared)
    assert not touches(foreign(probe))
    assert not touches(managed(KORC_SERVICE, "type-1"))
    assert not touches(declaring(undeclared, serviceRef="another"))


def test_service_type_is_claimed_only_after_its_probe_has_found_nothing() -> None:
    type_ = catalog_entry.ServiceType(children=CHILDREN, type="dns", names=("dns",))
    (probe,) = created(catalog_entry.claim_service_type(ORDER, type_, seen()))
    proof = live(type_.proof)
    assert writes(catalog_entry.claim_service_type(ORDER, type_, seen(unreported(probe, ABSENT), proof))) == [
        (WriteOperation.CLAIM, type_.claim)
    ]
    assert not catalog_entry.claim_service_type(ORDER, type_, seen(unreported(probe), proof)).writes


def test_user_is_not_updated_while_its_project_is_foreign() -> None:
    def updates(project: Child) -> bool:
        password = with_data(live(passwords.secret(OWNER.children, 1)), {"password": "x"})
        state = seen(project, password, declaring(USER, name="c5c3-new-uid-1"))
        return any(
            write.key == key(USER)
            for write in decide_account(OWNER, ACCOUNT, AccountStatus(), state, RemovalDecision()).writes
        )

    assert updates(PROJECT)
    assert updates(reporting(PROJECT, OUTDATED))
    assert not updates(foreign(PROJECT))


def test_lost_status_does_not_hide_application_credentials_from_their_removal() -> None:
    state = seen(PROJECT, USER, live(OWNER.children.child(SECRET, "mint-cloud")))
    assert (
        "applicationCredential"
        in decide_account(OWNER, ACCOUNT, AccountStatus(), state, RemovalDecision()).fields["account"]
    )


def test_role_is_not_granted_while_an_own_revocation_could_take_it_away() -> None:
    def grants(*children: Child) -> bool:
        states = decide_roles(
            OWNER, ACCOUNT, seen(USER, PROJECT, live(manifests.role_import(OWNER, "member")), *children)
        )
        return any(state.writes for state in states)

    role, other = live(manifests.role_import(OWNER, "Member")), live(manifests.assignment(OWNER, "Member"))
    assert grants(role, foreign(other))
    assert grants(other)
    assert not grants(role, other)
    assert not grants(live(OWNER.children.child(KORC_ROLE, "assign-old-probe", {REVOKES: "{}"})))


def test_children_that_no_spec_would_create_are_not_swept() -> None:
    for child in (
        managed(KORC_ROLE, "role-member"),
        managed(KORC_USER, "second-user"),
        declaring(PLAIN, serviceRef="another"),
        managed(KORC_ROLE_ASSIGNMENT, "assign-member", groupRef="devs"),
    ):
        assert sweep.unsupported_children(MARKS, seen(child)) == [child]
        assert sweep.unsupported_children(MARKS, seen(foreign(child))) == []


def test_unknown_child_is_swept_only_with_an_own_resource_that_it_refers_to() -> None:
    def is_kept(project: Child) -> bool:
        unknown = managed(KORC_ROLE_ASSIGNMENT, "extra", projectRef=project.metadata.name)
        return unknown.metadata.name in sweep.unknown_children_to_keep(
            MARKS, seen(unknown, project), lambda _: False, ()
        )

    assert not is_kept(managed(KORC_PROJECT, "project"))
    assert is_kept(foreign(managed(KORC_PROJECT, "project")))
    assert is_kept(imported(KORC_PROJECT, "project"))


def test_service_is_replaced_only_if_it_was_claimed_for_another_name() -> None:
    def is_replaced(name: str, *claims: str) -> bool:
        return bool(
            identity.former_identity(
                OWNER, CATALOG, seen(declaring(live(entry.service), name=name)), frozenset(claims)
            ).names
        )

    entry = manifests.catalog_manifests(OWNER, CATALOG)
    assert is_replaced("c5c3-new-1")
    assert is_replaced("old", replace(entry, name="old").claim, entry.claim)
    assert not is_replaced("c5c3-new-1", entry.claim)


def test_account_is_replaced_only_as_far_as_its_claims_show_another_identity() -> None:
    def replaced(wanted: Any, *claims: str, user: Child = USER) -> frozenset[str]:
        return identity.former_identity(OWNER, wanted, seen(user, PROJECT), frozenset(claims)).names

    held = manifests.user_claim(OWNER, ACCOUNT)
    moved = account(create=True, domainName="Other")
    assert replaced(moved, held) == {USER.metadata.name, PROJECT.metadata.name}
    assert not replaced(moved, held, manifests.user_claim(OWNER, moved))
    assert replaced(account(create=True, domainName="Default", userName="new"), held) == {USER.metadata.name}
    assert replaced(ACCOUNT, user=declaring(USER, name="c5c3-new-1")) == {USER.metadata.name}
    renamed = account(create=True, project="new")
    assert not replaced(renamed, held, manifests.project_claim(OWNER, renamed))


def test_service_with_an_interim_name_gets_no_probe_or_region() -> None:
    assert not decide_endpoints(ENTRY, ChildState(phase=Phase.READY), seen(declaring(SERVICE, name="c5c3-new-1")))


def test_former_identity_includes_no_foreign_object_and_no_longer_name() -> None:
    others = foreign(live(passwords.secret(OWNER.children, 1))), live(OWNER.children.child(KORC_USER, "user-extra"))
    unused_domain = live(manifests.domain_import(OWNER, account(domainName="Other")))
    claims = frozenset({manifests.user_claim(OWNER, ACCOUNT)})
    former = identity.former_identity(
        OWNER, account(create=True, userName="new"), seen(USER, unused_domain, *others), claims
    )
    assert former.names == {USER.metadata.name}


def test_catalog_entry_claims_its_service_name() -> None:
    def claim(**spec: Any) -> str:
        return catalog_entry.reported_claim(ORDER, inputs(serviceType="dns", endpoints=[], **spec).order, PLANE)

    assert claim() == claim(serviceName=ORDER.name) != claim(serviceName="other")


def test_unanswered_probe_is_not_taken_for_an_own_endpoint_without_an_id() -> None:
    def decide(*children: Child) -> ChildState:
        return keystone_endpoints.check_no_foreign_endpoint(
            [PLAIN_BODY], CHILDREN, seen(unreported(REGIONAL), *children)
        )

    (probe,) = created(decide())
    (proof,) = created(decide(unreported(probe, ABSENT)))
    assert decide(unreported(probe, ABSENT), proof).ready
    assert not decide(unreported(probe), proof).ready


def test_only_the_orders_own_probe_of_the_same_endpoint_shows_another_region() -> None:
    def check(*children: Child) -> ChildState:
        return keystone_endpoints.check_endpoint_unchanged(PLAIN_BODY, PLAIN, CHILDREN, seen(PLAIN, *children))

    (probe,) = created(check())
    probe = aged(found(probe, region="Elsewhere"), 3600)
    assert deleted(check(probe)) == ["endpoint-public-probe"]
    assert not check(foreign(probe)).writes
    assert "Elsewhere" in check(probe).message
    assert "Elsewhere" not in check(with_status(probe, id=OTHER_ID)).message


def test_plain_endpoint_is_read_by_name_until_it_has_a_successor() -> None:
    assert PLAIN_BODY in ENTRY.read_by_name(seen(SERVICE))
    assert PLAIN_BODY not in ENTRY.read_by_name(seen(SERVICE, REGIONAL))


def test_plain_endpoint_is_handed_over_unless_it_is_already_being_deleted() -> None:
    successor = annotated(with_status(REGIONAL, id=ID), {"c5c3.io/keystone-id": ID})
    assert endpoint_writes(PLAIN, successor) == [(WriteOperation.DETACH, "endpoint-public")]
    assert not endpoint_writes(deleting(PLAIN), successor)


def test_lost_region_is_noticed_although_all_endpoints_exist() -> None:
    assert (WriteOperation.UNLATCH, "region") in endpoint_writes(REGIONAL, reporting(REGION, NOT_FOUND))


def test_reserved_service_name_is_rejected_only_for_a_new_service() -> None:
    order = catalog_entry.EntryOrder(ref=ORDER, entry=replace(ENTRY, name="keystone"), exclusive_type=None)
    assert "reserves" in catalog_entry.decide(order, seen()).verdict.message
    assert "reserves" not in catalog_entry.decide(order, seen(live(order.entry.service))).verdict.message


def test_leftover_claim_does_not_keep_the_import_of_another_project() -> None:
    previous = found(live(manifests.project(OWNER, account(project="old"))), name="old")
    wanted = account(project="new")
    claims = frozenset({manifests.project_claim(OWNER, wanted)})
    assert identity.former_identity(OWNER, wanted, seen(previous), claims).names == {previous.metadata.name}
