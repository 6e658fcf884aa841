"""Which end dates revoke a namespace and give it back, and which edits of a ControlPlane wake an order."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE
from activities.api.orders import gates
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import PAUSED, parse_plane
from activities.api.planes.plane_spec import parse_entry
from activities.api.revoke.request import RevokeRequest
from activities.keystone.projects import quotas_of_project
from activities.revoke.end_dates import next_request
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from watcher.index.orders import OrderIndex
from watcher.index.planes import PlaneViews
from watcher.periodic.end_dates import EndDates, Tenant

NOW = datetime(2027, 4, 1, tzinfo=UTC)
PAST, FUTURE = {"expiresAt": "2027-03-31T23:00:00+01:00"}, {"expiresAt": "2027-04-02T00:00:00Z"}
BY_A_PERSON = RevokeRequest(plane_namespace="cloud", namespace="bio", since=NOW, requested=NOW)
EXPIRED = BY_A_PERSON.model_copy(update={"expired_at": NOW - timedelta(hours=2)})
UNDONE = EXPIRED.model_copy(update={"undo": True})


@pytest.mark.parametrize(
    ("entries", "recorded", "expected"),
    [
        ([PAST], None, EXPIRED),
        ([PAST], UNDONE, EXPIRED),
        ([{**PAST, "allowedRoles": 5}], None, EXPIRED),
        ([PAST, FUTURE], None, EXPIRED),
        ([FUTURE], EXPIRED, UNDONE),
        ([{}, FUTURE], EXPIRED, UNDONE),
        ([FUTURE], None, None),
        ([PAST], EXPIRED, None),
        ([PAST], BY_A_PERSON, None),
        ([FUTURE], BY_A_PERSON, None),
        ([FUTURE], UNDONE, None),
        ([FUTURE, PAST], EXPIRED, None),
        ([], EXPIRED, None),
        ([{}], EXPIRED, None),
        ([{"expiresAt": "soon"}], EXPIRED, None),
        ([{**FUTURE, "allowedRoles": 5}], EXPIRED, None),
        ([{**FUTURE, "clusterRef": {"name": "edge"}}], EXPIRED, None),
    ],
)
def test_only_a_future_date_on_a_valid_entry_undoes_an_expiry(entries, recorded, expected):
    parsed = [parse_entry({"namespace": "bio", **entry}) for entry in entries]
    assert next_request(BY_A_PERSON, parsed, recorded) == expected


def test_request_of_a_person_replaces_the_date_in_the_lease():
    assert RevokeRequest.from_lease(EXPIRED.lease()) == EXPIRED
    assert "expiredAt" not in str(BY_A_PERSON.lease())


def plane(classes=None, **entries):
    listed = [{"namespace": name, **entry} for name, entry in entries.items()]
    spec = {"namespaceAssignments": listed, "quotaClasses": classes or {}}
    return {"metadata": {"name": "cp", "namespace": "cloud"}, "spec": spec}


def order(kind, namespace):
    return OrderRef(kind=kind, cluster="", namespace=namespace, name="x")


@pytest.mark.parametrize(("days_before", "is_named"), [(15, False), (14, True), (0.1, True), (0, False)])
def test_orders_announce_the_date_for_fourteen_days(days_before, is_named):
    now = datetime.fromisoformat(FUTURE["expiresAt"]) - timedelta(days=days_before)
    notice = gates.describe_end_date(order("KeystoneUser", "bio"), parse_plane(plane(bio=FUTURE)), now)
    assert (FUTURE["expiresAt"] in notice) is is_named


def test_quotas_override_the_class_and_a_projects_own_override_both():
    classes = {"small": {"compute": {"cores": 1, "ram": 1, "instances": 1}}}
    entry = {"quotaClass": "small", "quotas": {"compute": {"ram": 2, "instances": 2}}}
    entry["projectQuotas"] = {"lab": {"compute": {"instances": 3}}}
    for known, expected in ((classes, {"compute": {"cores": 1, "ram": 2, "instances": 3}}), ({}, {})):
        parsed = parse_plane(plane(known, bio=entry)).assignment("bio", "")
        assert quotas_of_project(parsed, "lab", "", existing=False) == expected


def test_edit_of_a_class_wakes_only_the_projects_whose_quotas_change():
    entries = {
        "small": {"quotaClass": "s"},
        "overridden": {"quotaClass": "s", "quotas": {"compute": {"cores": 9}}},
        "large": {"quotaClass": "l"},
        "plain": {},
    }
    before, after = (
        PlaneViews(plane({"s": {"compute": {"cores": cores}}, "l": {}}, **entries), REGISTRY) for cores in (1, 2)
    )
    orders = [order(kind.name, namespace) for kind in REGISTRY for namespace in entries]
    assert after.changed(before, orders) == {order("KeystoneProject", "small")}


@pytest.mark.parametrize(("annotations", "revoked"), [({}, ["bio"]), ({PAUSED: "true"}, [])])
async def test_scan_revokes_a_namespace_with_children_unless_its_control_plane_is_paused(annotations, revoked):
    raw, server = plane(bio={"expiresAt": "2020-01-01T00:00:00Z"}, maps={}), FakeApiServer()
    raw["metadata"]["annotations"] = annotations
    await server.create(CONTROL_PLANE, raw)
    index = OrderIndex(REGISTRY)
    index.planes["cloud", "cp"] = PlaneViews(raw, REGISTRY)
    tenants = [Tenant("cloud", name, "") for name in ("bio", "maps")]
    requests = SimpleNamespace(known=(), recorded=lambda _request: None)
    await EndDates(server, index, SimpleNamespace(enqueue=list), requests, lambda due: filter(due, tenants)).scan()
    leases = (await server.list(LEASE, "cloud"))["items"]
    assert [RevokeRequest.from_lease(lease).namespace for lease in leases] == revoked
