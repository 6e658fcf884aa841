"""A KeystoneService's names and children. Expected values are computed independently of the product."""

from typing import Any

import pytest

from activities.api.kubernetes.kinds import EXTERNAL_SECRET, KORC_ENDPOINT, KORC_SERVICE, KORC_USER, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.specs.keystoneservice import Endpoint
from activities.kinds.keystoneproject import manifests as projects
from activities.kinds.keystoneservice import delivery, manifests, sweep
from activities.kinds.keystoneservice.kind import KIND
from tests.support.registration import (
    FULL,
    LABELS,
    P,
    account,
    catalog,
    eight_hex,
    everything,
    order,
    registration,
    spec,
)
from tests.support.things import plane

ADMIN = {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
PASSWORD_CLOUD = {"secretName": "cp-admin-password-cloud", "cloudName": "admin"}


# -- names --------------------------------------------------------------------------------------------------------


@pytest.mark.row("S09")
def test_child_name_prefix_has_a_hash_of_the_orders_namespace_and_name() -> None:
    assert manifests.prefix(order()) == P
    assert manifests.prefix(order(namespace="team-b")) == f"images-{eight_hex('team-b/images')}-registration-"
    assert manifests.prefix(order("a.b")) == f"a.b-{eight_hex('team-a/a.b')}-registration-"
    assert KIND.finalizer == "c5c3.io/keystoneservice-teardown"


@pytest.mark.row("S09")
def test_every_child_has_the_expected_name_and_namespace() -> None:
    found = [
        (c["kind"].kind, c["metadata"]["namespace"], c["metadata"]["name"]) for c in everything(registration(), FULL)
    ]
    reader, member = f"reader-{eight_hex('reader')}", f"member-{eight_hex('Member')}"
    assert found == [
        ("Service", "openstack", f"{P}service-probe"),
        ("Service", "openstack", f"{P}service"),
        ("Endpoint", "openstack", f"{P}endpoint-public"),
        ("Endpoint", "openstack", f"{P}endpoint-admin"),
        ("Domain", "openstack", f"{P}domain"),
        ("Project", "openstack", f"{P}project-probe"),
        ("Project", "openstack", f"{P}project"),
        ("User", "openstack", f"{P}user-probe"),
        ("User", "openstack", f"{P}user"),
        ("Role", "openstack", f"{P}role-{reader}"),
        ("Role", "openstack", f"{P}role-{member}"),
        ("RoleAssignment", "openstack", f"{P}assign-{reader}"),
        ("RoleAssignment", "openstack", f"{P}assign-{member}"),
        ("Secret", "openstack", f"{P}password-v1"),
        ("Secret", "team-a", f"{P}source"),
        ("PushSecret", "team-a", f"{P}backup"),
        ("ExternalSecret", "team-a", "images-credentials"),
    ]


@pytest.mark.row("S09")
def test_longest_admitted_order_names_give_child_names_of_253_bytes() -> None:
    assert len(delivery.password_name(order("n" * 210), 10**9)) == 253
    slug = manifests.role_slug("a role with a rather long name")
    assert len(f"{manifests.prefix(order('n' * 198))}assign-{slug}") == 253


@pytest.mark.row("S09")
@pytest.mark.parametrize(
    ("role", "base"),
    [
        ("reader", "reader"),
        ("Key Manager_Admin", "key-manager-admi"),
        ("--load-balancer__observer--", "load-balancer-ob"),
        ("fifteen-letters and more", "fifteen-letters-"),  # the cut may leave a hyphen
        ("été", "t"),
        ("管理者", ""),
        ("K", "k"),
    ],
)
def test_role_slug_is_readable_and_unique_per_role(role: str, base: str) -> None:
    assert manifests.role_slug(role) == f"{base}-{eight_hex(role)}"


def test_children_have_both_labels_and_an_owner_reference_in_the_orders_namespace() -> None:
    owner = {
        "apiVersion": "c5c3.io/v1alpha1",
        "kind": "KeystoneService",
        "name": "images",
        "uid": "u-1",
        "controller": True,
        "blockOwnerDeletion": False,
    }
    for child in everything(registration(), FULL):
        meta = child["metadata"]
        assert meta["labels"] == LABELS
        assert meta.get("ownerReferences") == (None if meta["namespace"] == "openstack" else [owner])
    for child in everything(registration(namespace="openstack"), FULL):
        assert child["metadata"]["ownerReferences"] == [owner]
        assert child["metadata"]["labels"]["c5c3.io/keystoneservice-namespace"] == "openstack"


# -- bodies -------------------------------------------------------------------------------------------------------


@pytest.mark.row("S23")
def test_imports_use_the_admin_credential_and_managed_children_the_password_login() -> None:
    korc = [c for c in everything(registration(), FULL) if "k-orc" in c["kind"].group]
    policies = {(c["kind"], c["spec"]["managementPolicy"]) for c in korc}
    assert len(policies) == 10
    for child in korc:
        spec = child["spec"]
        managed = spec["managementPolicy"] == "managed"
        assert spec["cloudCredentialsRef"] == (PASSWORD_CLOUD if managed else ADMIN), child["metadata"]["name"]
        assert set(spec) == {"cloudCredentialsRef", "managementPolicy", "resource" if managed else "import"}
    west = registration(over=plane(cloudCredentialsRef={"secretName": "mine", "cloudName": "west"}))
    assert manifests.user_probe(west, account())["spec"]["cloudCredentialsRef"] == {
        "secretName": "mine",
        "cloudName": "west",
    }
    assert manifests.catalog_manifests(west, catalog()).service["spec"]["cloudCredentialsRef"] == {
        **PASSWORD_CLOUD,
        "cloudName": "west",
    }


@pytest.mark.row("C07")
def test_service_name_defaults_to_the_orders_name() -> None:
    reg = registration()
    for declared, name in (({}, "images"), ({"serviceName": " Glance é "}, " Glance é ")):
        entry = catalog(**declared)
        assert manifests.catalog_manifests(reg, entry).probe["spec"]["import"] == {
            "filter": {"type": "image", "name": name}
        }
        assert manifests.catalog_manifests(reg, entry).service["spec"]["resource"] == {
            "type": "image",
            "name": name,
            "enabled": True,
        }


def test_endpoint_manifest_has_the_declared_interface_and_url() -> None:
    declared = Endpoint(interface="internal", url="http://glance:9292/v2/$(project_id)s")
    assert manifests.catalog_manifests(registration(), catalog()).endpoint(declared)["spec"]["resource"] == {
        "interface": "internal",
        "url": "http://glance:9292/v2/$(project_id)s",
        "serviceRef": f"{P}service",
        "enabled": True,
    }


@pytest.mark.row("A02")
def test_user_name_and_domain_default_to_the_orders_name_and_the_planes_domain() -> None:
    reg, at_home = registration(), "cp-domain-default"
    by_default = account()
    assert manifests.user_probe(reg, by_default)["spec"]["import"] == {
        "filter": {"name": "images", "domainRef": at_home}
    }
    assert manifests.user(reg, by_default, 1, None)["spec"]["resource"] == {
        "name": "images",
        "domainRef": at_home,
        "defaultProjectRef": f"{P}project",
        "passwordRef": f"{P}password-v1",
    }
    assert by_default.effective_domain(plane()) == "Default"
    assert by_default.effective_domain(plane(domainName="Ops")) == "Ops"
    assert by_default.effective_domain(plane(domainName="")) == "Default"
    named = account(userName=" Glänce ", domainName="Other", project="Serv ice")
    assert manifests.user(reg, named, 7, None)["spec"]["resource"] == {
        "name": " Glänce ",
        "domainRef": f"{P}domain",
        "defaultProjectRef": f"{P}project",
        "passwordRef": f"{P}password-v7",
    }
    assert manifests.project(reg, named)["spec"]["import"] == {
        "filter": {"name": "Serv ice", "domainRef": f"{P}domain"}
    }


@pytest.mark.row("A07")
@pytest.mark.parametrize(
    ("declared", "admin", "own"),
    [
        ("", "Default", False),
        ("Default", "Default", False),
        ("default", "Default", True),  # Keystone may take it for the same; exact names decide
        ("Other", "Default", True),
        ("", "Ops", False),
        ("Ops", "Ops", False),
        ("Default", "Ops", True),
    ],
)
def test_admin_domain_uses_the_planes_import_and_other_domains_get_their_own(
    declared: str, admin: str, own: bool
) -> None:
    reg = registration(over=plane(domainName=admin))
    user = account(domainName=declared)
    assert manifests.domain_handle(reg, user) == (f"{P}domain" if own else "cp-domain-default")
    imported = manifests.domain(reg, user)
    assert (imported is not None) == own
    if imported is not None:
        assert imported["spec"]["import"] == {"filter": {"name": declared}}
    assert not is_child("cp-domain-default"), "the plane's is never swept"
    assert is_child(f"{P}domain")


def test_a_referenced_project_is_an_import_and_a_created_one_is_managed() -> None:
    reg, ref = registration(), {"name": "service", "domainRef": "cp-domain-default"}
    referenced, created = manifests.project(reg, account()), manifests.project(reg, account(create=True))
    assert (referenced["spec"]["managementPolicy"], referenced["spec"]["import"]) == ("unmanaged", {"filter": ref})
    assert (created["spec"]["managementPolicy"], created["spec"]["resource"]) == ("managed", ref)
    assert manifests.project_probe(reg, account(create=True))["spec"]["import"] == {"filter": ref}
    assert referenced["metadata"] == created["metadata"]


@pytest.mark.parametrize(("mark", "annotations"), [("2", {"2"}), ("", {""}), (None, None)])
def test_user_has_a_generation_annotation_only_if_one_is_given(mark: str | None, annotations: set[str] | None) -> None:
    meta = manifests.user(registration(), account(), 2, mark)["metadata"]
    said = {"cobaltcore.c5c3.io/password-generation": mark}
    assert meta.get("annotations") == (None if annotations is None else said)


def test_roles_are_imported_without_a_domain_and_assigned() -> None:
    reg, slug = registration(), f"reader-{eight_hex('reader')}"
    assert manifests.role_import(reg, "reader")["spec"]["import"] == {"filter": {"name": "reader"}}
    assert manifests.assignment(reg, "reader")["spec"]["resource"] == {
        "roleRef": f"{P}role-{slug}",
        "userRef": f"{P}user",
        "projectRef": f"{P}project",
    }


def test_two_spellings_of_one_role_are_bound_once_as_first_spelled() -> None:
    assert manifests.roles(account("Member", "reader", "member", "mémber", "reader")) == ("Member", "reader")
    assert manifests.roles(account()) == ()


def test_claims_are_equal_exactly_for_names_that_keystone_considers_equal() -> None:
    one, other = registration(), registration("other", "team-b")
    created = account(create=True, userName="Glance", project="Bílling")
    spelled = account(create=True, userName="glance", domainName="default", project="billing")
    assert manifests.user_claim(one, created) == manifests.user_claim(other, spelled)
    assert manifests.project_claim(one, created) == manifests.project_claim(other, spelled)
    assert manifests.project_claim(one, created) == projects.claim(plane(), "Billing"), "whoever orders the project"
    assert manifests.user_claim(one, created) != manifests.user_claim(other, account(userName="glance", domainName="x"))
    assert (
        manifests.catalog_manifests(one, catalog()).claim
        == manifests.catalog_manifests(other, catalog(serviceName="images")).claim
    )
    named = catalog(serviceName="Images")
    assert manifests.catalog_manifests(one, catalog()).claim != manifests.catalog_manifests(other, named).claim, (
        "Keystone has both"
    )
    assert (
        manifests.catalog_manifests(one, catalog()).claim == manifests.catalog_manifests(other, named).legacy_claim
    ), "as it was called"
    assert (
        manifests.catalog_manifests(one, catalog()).claim
        != manifests.catalog_manifests(one, catalog(serviceType="volume")).claim
    )
    assert len({manifests.user_claim(one, account()), manifests.catalog_manifests(one, catalog()).claim}) == 2


# -- what a sweep leaves ------------------------------------------------------------------------------------------


def block(kind: Kind) -> str:
    return "catalog" if kind in (KORC_ENDPOINT, KORC_SERVICE) else "account"


def is_child(name: str) -> bool:
    """The name check that a sweep applies to labelled objects."""
    marks = manifests.marks(order(), "uid")
    return any(marks.may_sweep(kind, Meta(name=name, labels=marks.labels)) for kind in (KORC_USER, EXTERNAL_SECRET))


def names(*blocks: Any) -> set[str]:
    return {child["metadata"]["name"] for child in everything(registration(), blocks)}


def test_cleanup_keeps_every_child_that_the_spec_declares() -> None:
    full = spec(*FULL)
    assert {name for name in names(*FULL) if not sweep.expected_children_filter(order(), full)(name)} == set()
    for name in names(*FULL):
        assert is_child(name)
    assert sweep.expected_children_filter(order(), full)(f"{P}password-v41"), "superseded ones are not the sweep's"


def test_cleanup_selects_the_endpoints_and_roles_removed_from_the_spec() -> None:
    entry, user = FULL
    public, admin = entry.endpoints
    less = spec(entry.model_copy(update={"endpoints": (admin,)}), user.model_copy(update={"roles": ("reader",)}))
    gone = {name for name in names(*FULL) if not sweep.expected_children_filter(order(), less)(name)}
    member = f"member-{eight_hex('Member')}"
    assert gone == {f"{P}endpoint-{public.interface}", f"{P}role-{member}", f"{P}assign-{member}"}


@pytest.mark.parametrize("kept", ["catalog", "account", "nothing"])
def test_cleanup_selects_every_child_of_a_catalog_or_account_removed_from_the_spec(kept: str) -> None:
    entry, user = FULL
    left = spec(entry if kept == "catalog" else None, user if kept == "account" else None)
    went = [
        c
        for c in everything(registration(), FULL)
        if not sweep.expected_children_filter(order(), left)(c["metadata"]["name"])
    ]
    blocks = {block(c["kind"]) for c in went}
    assert blocks == {"catalog": {"account"}, "account": {"catalog"}}.get(kept, {"account", "catalog"})
    of_block = [c for c in everything(registration(), FULL) if block(c["kind"]) in blocks]
    assert len(went) == len(of_block)


def test_names_without_the_orders_prefix_do_not_count_as_its_children() -> None:
    for name in ("images", "images-credentials2", "xx" + P, "images-registration-user", "other-credentials"):
        assert not is_child(name)


def test_child_kinds_are_declared_with_dependents_first() -> None:
    kinds = tuple(dict.fromkeys(each.resource.kind for each in KIND.children))
    assert kinds == ("ApplicationCredential", "RoleAssignment", "Role", "Endpoint", "Service", "Region", "User",
                     "Project", "Domain", "PushSecret", "ExternalSecret", "Secret")  # fmt: skip
    assert {*sweep.CATALOG, *sweep.OF_UNDECLARED_ACCOUNT} == set(KIND.children)
