"""A ControlPlane changes only its own objects, and gives K-ORC only an admin credential that has passed a probe."""

import json
from dataclasses import replace

from activities.api.children.model import Child
from activities.api.planes import probed_login
from activities.api.planes.controlplane import ACCEPT, ControlPlane
from activities.api.steps.decision import WriteOperation
from activities.kinds.controlplane import decide, eligibility, logins, manifests, reasons
from activities.kinds.controlplane.probe import AdminProbeInput, is_last_success_valid
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    MARKS,
    NOT_FOUND,
    OTHER_ID,
    PLANE,
    ago,
    created,
    deleted,
    foreign,
    key,
    live,
    reporting,
    secret,
    seen,
    unreported,
    with_data,
    with_meta,
    with_status,
    without_login,
    writes,
)
from tests.support.things import ABSENT, NOW, condition, plane

PROBING = AdminProbeInput(
    children=CHILDREN,
    digest="new",
    has_password=True,
    korc_values={"clouds.yaml": "x"},
    probe_values={"clouds.yaml": "x"},
    is_korc_secret=False,
    previous_condition=None,
    has_children=False,
    has_moved=False,
)
LOGINS = [with_data(live(body), PROBING.korc_values) for body in manifests.korc_credential_secrets(CHILDREN)]
PROBE = live(manifests.probe(CHILDREN, "new", ID))
DOMAIN = live(manifests.domain(CHILDREN))


def record(age: float = 3600, digest: str = "new") -> Child:
    login = probed_login.ProbedLogin(
        digest=digest,
        keystone_id=ID,
        recorded_at=ago(age),
        has_password=True,
        region=PLANE.region,
        external=PLANE.spec.services.keystone.external,
        admin_credential=PLANE.spec.korc.admin_credential,
    )
    return live(manifests.verified_credential_lease(CHILDREN, login))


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
        (WriteOperation.APPLY, probed_login.SUFFIX)
    ]


def test_stores_are_created_only_with_an_address_and_if_the_plane_names_none() -> None:
    naming = ControlPlane(metadata=PLANE.metadata, spec={"secretStoreRef": {"name": "theirs"}})
    assert manifests.stores(PLANE, MARKS, "https://openbao")
    assert manifests.stores(PLANE, MARKS, "") == manifests.stores(naming, MARKS, "https://openbao") == []


def test_orders_wait_while_an_edited_plane_has_not_been_probed() -> None:
    status = {"conditions": [condition("AdminCredentialReady", "True", generation=3)]}
    edited = with_meta(ControlPlane(metadata=PLANE.metadata, status=status), generation=4)
    assert probed_login.with_verified_credential(with_meta(edited, generation=3), None).admin_credential_ready
    assert not probed_login.with_verified_credential(edited, None).admin_credential_ready


def test_other_operator_counts_as_running_only_while_it_holds_its_lease() -> None:
    held = {"holderIdentity": "operator", "renewTime": NOW.isoformat()}
    assert eligibility.check_cobaltcore_running("Ready", {"metadata": {"namespace": "system"}, "spec": held}, NOW)
    for field in held:
        assert not eligibility.check_cobaltcore_running(
            "Ready", {"metadata": {"namespace": "system"}, "spec": held | {field: ""}}, NOW
        )


def test_foreign_probe_or_secret_is_neither_used_nor_deleted() -> None:
    login = with_data(live(manifests.probe_secret(CHILDREN, "new")), PROBING.probe_values)
    assert decide.decide_plane(PROBING, seen(login)).writes
    assert not decide.decide_plane(PROBING, seen(foreign(login))).writes
    assert not decide.decide_plane(PROBING, seen(login, foreign(PROBE))).writes


def test_unrecorded_success_counts_only_while_the_spec_and_korcs_secrets_are_unchanged() -> None:
    probing = replace(PROBING, previous_condition=PLANE.status.conditions[0])
    assert is_last_success_valid(probing, seen(*LOGINS))
    assert not is_last_success_valid(probing, seen())
    assert not is_last_success_valid(
        replace(probing, children=CHILDREN._replace(plane=plane(ready=False))), seen(*LOGINS)
    )


def test_move_to_another_keystone_is_recorded_and_discards_an_unused_domain_import() -> None:
    state = seen(record(), *LOGINS, with_status(PROBE, id=OTHER_ID), DOMAIN)
    assert writes(decide.decide_plane(PROBING, state)) == [
        (WriteOperation.DELETE, "domain-default"),
        (WriteOperation.APPLY, probed_login.SUFFIX),
    ]
    accepting = CHILDREN._replace(plane=with_meta(PLANE, annotations={ACCEPT: OTHER_ID}))
    (recorded,) = created(decide.decide_plane(replace(PROBING, children=accepting, has_children=True), state))
    assert PROBING.record(seen(recorded)).keystone_id == OTHER_ID


def test_clouds_yaml_is_accepted_only_for_the_admin_user_in_the_spec() -> None:
    def is_accepted(user: str) -> bool:
        cloud = {"auth": {"auth_url": PLANE.auth_url, "username": user}, "region_name": PLANE.region}
        source = logins.LoginSource(
            uid="1", text=json.dumps({"clouds": {PLANE.cloud_name: cloud}}), is_korc_secret=True
        )
        return logins.check_source(PLANE, source, "") is None

    assert is_accepted("admin")
    assert is_accepted("Admin")
    assert not is_accepted("ann")


def test_record_names_a_ca_certificate_only_if_the_probe_used_one() -> None:
    for data, expected in (({}, ""), ({"cacert": "x"}, CHILDREN.name("login-new"))):
        probing = replace(PROBING, probe_values=PROBING.probe_values | data)
        (recorded,) = created(decide.decide_plane(probing, seen(PROBE)))
        assert probing.record(seen(recorded)).external.ca_bundle_secret_ref.name == expected


def test_plane_is_ready_only_with_an_available_domain_import() -> None:
    def is_ready(domain: Child) -> bool:
        return decide.decide_plane(PROBING, seen(record(), *LOGINS, PROBE, domain)).verdict.status

    assert is_ready(DOMAIN)
    assert is_ready(foreign(DOMAIN))
    assert not is_ready(unreported(DOMAIN))


def test_domain_name_can_be_corrected_if_it_is_unused_or_does_not_exist() -> None:
    def is_rejected(*children: Child, has_children: bool) -> bool:
        edited = CHILDREN._replace(plane=plane(domainName="Other"))
        probing = replace(PROBING, children=edited, has_children=has_children)
        return decide.decide_plane(probing, seen(record(), *children)).verdict.reason == reasons.DOMAIN_MISMATCH

    assert is_rejected(has_children=True)
    assert not is_rejected(has_children=False)
    assert not is_rejected(unreported(DOMAIN, ABSENT), has_children=True)


def test_admin_probe_imports_the_recorded_role_or_a_placeholder_id() -> None:
    assert manifests.probe(CHILDREN, "new", ID)["spec"]["import"] == {"id": ID}
    assert manifests.probe(CHILDREN, "new")["spec"]["import"] == {"id": manifests.NO_ROLE}
