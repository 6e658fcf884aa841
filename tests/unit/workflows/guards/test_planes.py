"""A ControlPlane changes only its own objects, and gives K-ORC only an admin credential that has passed a probe."""

from __future__ import annotations

from dataclasses import replace

from tests.support.things import NOW, condition, plane
from tests.unit.workflows.guards.objects import (
    CHILDREN,
    ID,
    MARKS,
    NOT_FOUND,
    PLANE,
    ago,
    deleted,
    foreign,
    key,
    live,
    reporting,
    secret,
    seen,
    with_data,
    with_meta,
    without_login,
    writes,
)
from workflows.api import probed
from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.controlplane import decide, manifests, rivals
from workflows.controlplane.probing import Probing, last_success_holds
from workflows.reconcile.decision import Act

PROBING = Probing(
    children=CHILDREN,
    digest="new",
    has_password=True,
    for_korc={"clouds.yaml": "x"},
    for_probe={"clouds.yaml": "x"},
    is_korcs=False,
    before=None,
    has_children=False,
    has_moved=False,
)
LOGINS = [with_data(live(body), PROBING.for_korc) for body in manifests.korcs_logins(CHILDREN)]
PROBE = live(manifests.probe(CHILDREN, "new", ID))
DOMAIN = live(manifests.domain(CHILDREN))


def record(age: float = 3600, digest: str = "new") -> Child:
    login = probed.ProbedLogin(
        digest=digest,
        keystone_id=ID,
        recorded_at=ago(age),
        has_password=True,
        region=PLANE.region,
        external=PLANE.spec.services.keystone.external,
        admin_credential=PLANE.spec.korc.admin_credential,
    )
    return live(manifests.record(CHILDREN, login))


def test_cleanup_deletes_only_the_planes_own_unused_secrets_after_a_while() -> None:
    old = secret("login-old")
    assert deleted(decide.decide_cleanup(PROBING, seen(record(), old, secret("login-new"), secret("other")))) == [
        "login-old"
    ]
    assert not decide.decide_cleanup(PROBING, seen(record(), foreign(old), foreign(PROBE))).writes
    assert not decide.decide_cleanup(PROBING, seen(record(age=0), old)).writes


def test_korc_receives_only_a_recorded_credential() -> None:
    assert key(LOGINS[0]) in [write.key for write in decide.decide_plane(PROBING, seen(record())).writes]
    assert key(LOGINS[0]) not in [
        write.key for write in decide.decide_plane(PROBING, seen(record(digest="old"))).writes
    ]


def test_only_the_planes_own_domain_import_is_written() -> None:
    for domain in (without_login(DOMAIN), reporting(DOMAIN, NOT_FOUND)):
        assert decide.decide_plane(PROBING, seen(record(), *LOGINS, PROBE, domain)).writes
        assert not decide.decide_plane(PROBING, seen(record(), *LOGINS, PROBE, foreign(domain))).writes


def test_domain_import_stays_when_a_new_credential_reaches_the_same_keystone() -> None:
    assert writes(decide.decide_plane(PROBING, seen(record(digest="old"), PROBE, DOMAIN))) == [
        (Act.APPLY, probed.SUFFIX)
    ]


def test_stores_are_created_only_with_an_address_and_if_the_plane_names_none() -> None:
    naming = ControlPlane(metadata=PLANE.metadata, spec={"secretStoreRef": {"name": "theirs"}})
    assert manifests.stores(PLANE, MARKS, "https://openbao")
    assert manifests.stores(PLANE, MARKS, "") == manifests.stores(naming, MARKS, "https://openbao") == []


def test_orders_wait_while_an_edited_plane_has_not_been_probed() -> None:
    status = {"conditions": [condition("AdminCredentialReady", "True", generation=3)]}
    edited = with_meta(ControlPlane(metadata=PLANE.metadata, status=status), generation=4)
    assert probed.as_probed(with_meta(edited, generation=3), None).admin_credential_ready
    assert not probed.as_probed(edited, None).admin_credential_ready


def test_other_operator_counts_as_running_only_while_it_holds_its_lease() -> None:
    held = {"holderIdentity": "operator", "renewTime": NOW.isoformat()}
    assert rivals.reference_running("Ready", {"metadata": {"namespace": "system"}, "spec": held}, NOW)
    for field in held:
        assert not rivals.reference_running(
            "Ready", {"metadata": {"namespace": "system"}, "spec": held | {field: ""}}, NOW
        )


def test_foreign_probe_or_secret_is_neither_used_nor_deleted() -> None:
    login = with_data(live(manifests.probe_secret(CHILDREN, "new")), PROBING.for_probe)
    assert decide.decide_plane(PROBING, seen(login)).writes
    assert not decide.decide_plane(PROBING, seen(foreign(login))).writes
    assert not decide.decide_plane(PROBING, seen(login, foreign(PROBE))).writes


def test_unrecorded_success_counts_only_while_the_spec_and_korcs_secrets_are_unchanged() -> None:
    probing = replace(PROBING, before=PLANE.status.conditions[0])
    assert last_success_holds(probing, seen(*LOGINS))
    assert not last_success_holds(probing, seen())
    assert not last_success_holds(replace(probing, children=CHILDREN._replace(plane=plane(ready=False))), seen(*LOGINS))
