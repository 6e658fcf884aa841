"""Names, manifests, documents and schedules of users, role assignments and application credentials."""

import random
from dataclasses import replace
from fractions import Fraction
from typing import Any

import pytest
import yaml
from pydantic import ValidationError

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import SECRET
from activities.api.orders.rotation import Schedule
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from activities.api.specs.keystoneservice import Account, AccountStatus
from activities.api.specs.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from activities.api.steps.decision import Body, ObjectKey, Observed, WriteOperation
from activities.delivery import backup
from activities.keystone.logins import clouds, passwords
from activities.keystone.logins.clouds import describe_unreachable_keystone
from activities.keystone.logins.restriction import RestrictionImports
from activities.kinds.keystoneapplicationcredential import decide as credential
from activities.kinds.keystoneroleassignment import manifests as assignment
from activities.kinds.keystoneroleassignment.checks import check_role_and_subject_allowed
from activities.kinds.keystoneservice import password
from activities.kinds.keystoneuser import manifests as user
from activities.kinds.keystoneuser.decide import UserOrder, decide
from tests.support import reference_orders as given
from tests.support.decisions.service_orders import DONE, Live
from tests.support.decisions.tenants import HOUR, MINIMAL, children, inputs, membership
from tests.support.tenants import CREDENTIAL, PROJECT, ROLE, USER, labels, prefix
from tests.support.things import NOW, plane

SERVICE_URL = "http://cp-keystone.openstack.svc:5000/v3"


def plane_with(**spec: Any) -> ControlPlane:
    return ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec})


@pytest.mark.row("U02", "R19", "AC02")
@pytest.mark.parametrize("cluster", ["", "edge-1"])
def test_children_have_the_expected_names_labels_and_bodies(cluster: str) -> None:
    def name(kind: str, suffix: str) -> str:
        return prefix(inputs(kind, cluster).ref) + suffix

    def check(body: Body, kind: str, suffix: str, expected: Body) -> None:
        meta = {key: value for key, value in body["metadata"].items() if key != "annotations"}
        assert meta == {
            "name": name(kind, suffix),
            "namespace": "openstack",
            "labels": labels(inputs(kind, cluster).ref),
        }
        assert body["spec"] == expected["spec"]

    ann, member = {"name": "ann", "domainRef": given.DOMAIN}, membership(cluster)
    check(user.probe(children(USER, cluster), "ann"), USER, "user-probe", given.imported(**ann))
    expected = given.managed(**ann, passwordRef=name(USER, "password-v7"))
    check(user.user(children(USER, cluster), "ann", 7), USER, "user", expected)
    check(assignment.role(children(ROLE, cluster), "Member"), ROLE, "role", given.imported(name="Member"))
    expected = given.managed(
        roleRef=name(ROLE, "role"), userRef=name(USER, "user"), projectRef=name(PROJECT, "project")
    )
    check(assignment.assignment(children(ROLE, cluster), member), ROLE, "assignment", expected)
    series = credential.credential_terms(inputs(CREDENTIAL, cluster), children(CREDENTIAL, cluster), member, ())
    seen = Observed(
        uid="uid-1",
        now=NOW,
        children={
            ObjectKey(SECRET, "openstack", name(CREDENTIAL, "secret-v7")): Child(
                kind=SECRET, metadata={"name": "", "uid": "secret-0123456789ab"}
            )
        },
    )
    expected = given.managed(
        name(CREDENTIAL, "mint-cloud"),
        description="KeystoneApplicationCredential team-a/shop generation 7 0123456789ab uid-1",
        userRef=name(USER, "user"),
        unrestricted=False,
        secretRef=name(CREDENTIAL, "secret-v7"),
        expiresAt="2026-12-31T12:00:00Z",
    )
    check(series.credential(7, RestrictionImports({}, {}), seen), CREDENTIAL, "credential-v7", expected)
    for kind, layout, keys in (
        (USER, user.LAYOUT, ["password"]),
        (CREDENTIAL, credential.LAYOUT, ["application_credential_id", "application_credential_secret"]),
    ):
        delivery = backup.Delivery(layout, inputs(kind, cluster), children(kind, cluster), {})
        check(delivery.push_secret(), kind, "backup", given.backup(delivery.inputs.ref, "openstack"))
        meta, stem = delivery.delivered_secret["metadata"], f"c5c3.io/{kind.lower()}"
        assert (meta["name"], layout.keys) == ("shop-credentials", ("clouds.yaml", *keys))
        assert meta["labels"] == {f"{stem}-name": "shop", f"{stem}-namespace": "team-a"}


@pytest.mark.row("U02", "AC02")
@pytest.mark.parametrize("spec", [{}, {"passwordGeneration": 0, "credentialGeneration": 0, "rotation": {}}])
def test_omitted_spec_fields_get_their_defaults(spec: Body) -> None:
    one = KeystoneUserSpec.model_validate({**MINIMAL, **spec})
    assert (one.effective_name("shop"), one.password_generation, one.rotation.interval) == ("shop", 1, 720 * HOUR)
    other = KeystoneApplicationCredentialSpec.model_validate({**MINIMAL, **spec})
    assert (other.credential_generation, other.rotation.grace_period) == (1, 24 * HOUR)


@pytest.mark.row("U02", "AC02")
def test_login_documents_have_exactly_the_expected_bytes() -> None:
    login = (clouds.Cloud.from_plane(plane()), "owner", "Default", "p")
    assert clouds.password_login(*login) == given.login(
        "openstack", username="owner", password="p", user_domain_name="Default"
    )
    assert clouds.password_login(*login, "shop").items() > given.scoped_login("openstack", "p").items()
    expected = given.login("openstack", application_credential_id="i", application_credential_secret="s")
    assert clouds.credential_login(clouds.Cloud.from_plane(plane()), "i", "s") == expected


@pytest.mark.row("U02", "AC02")
@pytest.mark.parametrize(
    "text", ['"\n    verify: false', "a\\", "no", "007", "*a #b: {", "\0\t\r\x7f\x85 \u2028 \ufeff", "é😀"]
)
def test_special_characters_in_names_survive_in_clouds_yaml(text: str) -> None:
    odd = clouds.Cloud(name=text, auth_url=text, region=text, interface="public")
    for values in (
        clouds.password_login(odd, text, text, text, text),
        clouds.credential_login(odd, text, text),
    ):
        cloud = yaml.safe_load(values.pop("clouds.yaml"))["clouds"][text]
        assert {**cloud.pop("auth"), "region_name": cloud.pop("region_name")} == dict.fromkeys(values, text)
        assert cloud.keys() <= {"auth_type", "endpoint_type", "identity_api_version"}


@pytest.mark.row("U20")
@pytest.mark.parametrize(
    ("keystone", "at_home", "on_edge"),
    [
        ({}, SERVICE_URL, ""),
        ({"gateway": {"hostname": "gw"}}, SERVICE_URL, "https://gw/v3"),
        ({"gateway": {"hostname": "gw"}, "publicEndpoint": "https://id"}, SERVICE_URL, "https://id"),
        (
            {"targetClusterRef": {"name": "edge-1"}, "namespace": {"name": "id"}},
            "",
            "http://cp-keystone.id.svc:5000/v3",
        ),
        ({"mode": "External", "external": {"authURL": "https://ext"}}, "https://ext", "https://ext"),
    ],
)
def test_the_auth_url_depends_on_the_cluster(keystone: Body, at_home: str, on_edge: str) -> None:
    found = plane_with(services={"keystone": keystone})
    assert (found.auth_url_from(""), found.auth_url_from("edge-1")) == (at_home, on_edge)


@pytest.mark.row("U20")
def test_message_for_an_unpublished_keystone_names_both_plane_fields() -> None:
    message = describe_unreachable_keystone("openstack/cp", inputs(USER, "edge-1").ref.location)
    for part in (
        "spec.services.keystone.publicEndpoint",
        "gateway.hostname",
        "openstack/cp",
        'target cluster "edge-1"',
    ):
        assert part in message


@pytest.mark.row("R03")
@pytest.mark.parametrize(("cluster", "elsewhere"), [("", "edge-1"), ("edge-1", "")])
@pytest.mark.parametrize("roles", [None, [], ["Member"], ["member ", "members", "*"], ["reader", "member"]])
def test_role_is_allowed_only_by_the_assignment_for_the_orders_namespace_and_cluster(
    cluster: str, elsewhere: str, roles: list[str] | None
) -> None:
    entries = [
        {
            "namespace": namespace,
            "targetClusterRef": {"name": on},
            **({} if listed is None else {"allowedRoles": listed}),
        }
        for namespace, on, listed in (
            ("team-b", cluster, ["member"]),
            ("team-a", elsewhere, ["member"]),
            ("team-a", cluster, roles),
        )
    ]
    order = inputs(ROLE, cluster, role="member").model_copy(update={"plane": plane_with(namespaceAssignments=entries)})
    assert (check_role_and_subject_allowed(order) is None) == (roles == ["reader", "member"])


@pytest.mark.row("U13")
@pytest.mark.parametrize(
    ("declared", "interval", "age", "wanted", "hours_left"),
    [
        (1, None, 719, 4, 1),
        (1, None, 720, 5, 0),
        (1, "720h0m0s", 9000, 5, -8280),
        (1, "2h", 1, 4, 1),
        (1, "0s", 9000, 4, None),
        (1, "-1h", 9000, 4, None),
        (4, None, 1, 4, 719),
        (9, "0s", 1, 9, None),
        (5, None, 720, 5, 0),
        (1, None, None, 4, 720),
    ],
)
def test_next_password_generation_follows_the_spec_and_the_schedule(
    declared: int, interval: str | None, age: int | None, wanted: int, hours_left: int | None
) -> None:
    order = inputs(USER, passwordGeneration=declared, rotation={"interval": interval} if interval else {})
    order = order.with_status({"passwordGeneration": 4, "lastPasswordRotation": age and NOW - age * HOUR})
    live, own = Live(), children(USER)
    live.put(user.user(own, "shop", 4), *DONE, id_="id", resource={"appliedPasswordRef": own.name("password-v4")})
    live.put(passwords.secret(own, 4), data={"password": "x"})
    decision = decide(UserOrder(order), lambda _user, _seen: None, live.seen)
    secrets = [(each.operation, each.name) for each in decision.writes if each.kind == SECRET]
    assert secrets == ([] if wanted == 4 else [(WriteOperation.CREATE, own.name(f"password-v{wanted}"))])
    upcoming = KeystoneUserStatus.model_validate(decision.fields).next_password_rotation
    assert upcoming == (None if hours_left is None else NOW + hours_left * HOUR)


@pytest.mark.row("A14")
def test_first_rotations_of_existing_accounts_are_spread_over_one_interval() -> None:
    account = Account.model_validate({"project": {"name": "p"}, "rotation": {"mode": "Scheduled", "interval": "10h"}})
    orders = (replace(Live().reg, uid=f"uid-{number}") for number in range(100))
    starts = [password.scheduled_from(each, account, AccountStatus(password_generation=1), NOW) for each in orders]
    assert {start and (NOW - start) // HOUR for start in starts} == set(range(10))


def test_durations_are_parsed_as_in_go() -> None:
    nanoseconds = {
        "ns": 1,
        "us": 10**3,
        "µs": 10**3,
        "μs": 10**3,
        "ms": 10**6,
        "s": 10**9,
        "m": 60 * 10**9,
        "h": 3600 * 10**9,
    }
    dice = random.Random(1)
    for _ in range(2000):
        sign = text = dice.choice(["", "", "+", "-"])
        exact = Fraction()
        for unit in dice.choices(list(nanoseconds), k=dice.randint(1, 4)):
            form = dice.choice(["{0}", "00{0}", "{0}.", ".{1}", "{0}.{1}"])
            count = form.format(dice.randrange(10**18 // nanoseconds[unit]), dice.randrange(1000))
            text, exact = text + count + unit, exact + Fraction(count) * nanoseconds[unit] / 10**9
        parsed = Schedule.model_validate({"interval": text}).interval
        assert parsed.microseconds == 0
        assert abs(parsed.total_seconds() - (0 if sign == "-" else exact)) < 0.501, text
    assert not any(Schedule.model_validate({"interval": text}).interval for text in ("0", "+0", "-0", "0s", "0h0m0s"))


@pytest.mark.parametrize("text", ["", "h", ".h", "1h ", "1H", "1e3s", "1h-1m", "1h30"])
def test_invalid_duration_is_refused(text: str) -> None:
    with pytest.raises(ValidationError):
        Schedule.model_validate({"interval": text})
