"""The warnings and the advice of `wait`, `list`, `explain`, `plane assign` and the doctor."""

from types import SimpleNamespace

import pytest

from activities.api.orders.gates import ORDER_RETURNED, check_namespace_assigned
from activities.api.orders.identity import OrderRef
from activities.api.orders.requests import ROTATE
from activities.api.planes.controlplane import ControlPlane
from worker.cli.arguments import OrderName, Selection, WaitGoal
from worker.cli.cluster import orders
from worker.cli.cluster.clients import CliClients, settings
from worker.cli.cluster.orders import FailedList, OrderList
from worker.cli.doctor import planes
from worker.cli.explain.remedies import chapters, remedy
from worker.cli.listing import selecting
from worker.cli.output.errors import CommandError
from worker.cli.plane import assign
from worker.cli.plane.assignment_editor import Change, EditEffect
from worker.cli.waiting import wait


async def wait_for_users(monkeypatch, names, condition, generation=1, annotations=None):
    async def get(_kind, namespace, name):
        return {
            "metadata": {"namespace": namespace, "name": name, "uid": "uid", "annotations": annotations or {}},
            "spec": {"passwordGeneration": generation},
            "status": {"passwordGeneration": 2, "conditions": [{"type": "Ready", **condition}]},
        }

    async def home(_reach, _ref):
        return SimpleNamespace(get=get)

    monkeypatch.setattr(orders, "home", home)
    reach = CliClients(None, settings(), None, None)
    named = [OrderName(kind="KeystoneUser", cluster="", namespace="shop", name=name) for name in names]
    return await wait.run(reach, named=named, goal=WaitGoal("Ready"), timeout=0.4, output="text")


@pytest.mark.parametrize(
    ("generation", "annotations", "warns"),
    [(2, {}, False), (3, {}, True), (1, {ROTATE: "uid/1"}, False), (1, {ROTATE: "uid/2"}, True)],
)
async def test_wait_succeeds_and_warns_while_a_rotation_waits(monkeypatch, capsys, generation, annotations, warns):
    ready = {"status": "True", "reason": "AllReady"}
    assert await wait_for_users(monkeypatch, ["owner"], ready, generation, annotations) == 0
    assert ("requested rotation" in capsys.readouterr().err) == warns


async def test_wait_does_not_repeat_a_common_obstacle_for_each_order(monkeypatch, capsys):
    with pytest.raises(CommandError) as late:
        await wait_for_users(monkeypatch, "abcd", {"status": "False", "reason": "Frozen", "message": "no consent"})
    assert capsys.readouterr().err.count("no consent") == 1
    assert ["no consent" in line for line in late.value.lines] == [True, False, False, False]


@pytest.mark.parametrize(
    ("namespace", "advice"), [("", "Use -n"), ("shpo", "in namespace shpo. Check the namespace name")]
)
def test_forbidden_list_asks_for_a_namespace_only_if_none_was_given(capsys, namespace, advice):
    forbidden = FailedList(cluster="management", what="keystoneusers", error="403", forbidden=True)
    selecting.report_unread(OrderList(unread=(forbidden,), answered=False), Selection(namespace=namespace), settings())
    assert advice in capsys.readouterr().err


def test_service_without_openbao_is_not_advised_to_turn_the_backup_off():
    assert "--no-backup" in remedy("KeystoneUser", "UserReady", "SecretStoreNotReady").help
    assert "--no-backup" not in remedy("KeystoneService", "AccountReady", "SecretStoreNotReady").help


def plane_with(**spec):
    return ControlPlane.model_validate({"metadata": {"name": "mine", "namespace": "cloud"}, "spec": spec})


def test_assignment_without_a_role_is_warned_of():
    plane = plane_with(namespaceAssignments=[{"namespace": "a", "allowedRoles": ["member"]}, {"namespace": "b"}])
    changes = tuple(Change(namespace=name, effect=EditEffect.ASSIGNED, message="") for name in "ab")
    edited = assign.EditResult(plane=plane.key, changed=True, dry_run=False, changes=changes)
    (warning,) = assign._missing_role_notes(edited, plane)
    assert "no role is allowed for b." in warning


@pytest.mark.parametrize(("path", "warnings"), [("", 1), ("/identity/", 1), ("/v3", 0), ("/identity/v3/", 0)])
def test_doctor_warns_of_an_auth_url_without_its_version(path, warnings):
    keystone = {"mode": "External", "external": {"authURL": f"https://keystone.example.org{path}"}}
    assert len(planes._unversioned_address(plane_with(services={"keystone": keystone}))) == warnings


def test_advice_for_an_order_on_a_target_cluster_names_that_cluster():
    ref = OrderRef.parse("KeystoneApplicationCredential:shop/app@edge-1")
    advice = remedy(ref.kind, "CredentialReady", "CredentialFailed").for_order(ref, "", "")
    assert "c5c3-orders rotate ksuser/NAME -n shop --cluster edge-1`" in advice


@pytest.mark.parametrize(
    ("seen_as", "registered_as", "quoted", "place"),
    [
        ("", "", "", "shop"),
        ("", "edge-1", "", "shop@edge-1"),
        ("edge-1", "edge-1", "", "shop@edge-1"),
        ("", "", 'on target cluster "edge-2"', "shop"),
        ("edge-1", "edge-2", "", "shop@edge-1"),
    ],
    ids=["management", "target's kubeconfig", "--cluster", "cluster in a tenant's value", "forged status"],
)
def test_advice_for_the_platform_team_names_the_orders_own_cluster(seen_as, registered_as, quoted, place):
    ref = OrderRef(kind="KeystoneUser", cluster=seen_as, namespace="shop", name="owner")
    refusal = check_namespace_assigned(ref.model_copy(update={"cluster": registered_as}), "cloud/mine", plane_with())
    advice = remedy(ref.kind, "UserReady", refusal.reason).for_order(ref, "cloud/mine", quoted + refusal.message)
    assert f"`c5c3-orders plane assign cloud/mine {place}=ROLE,...`" in advice


def test_returned_order_is_not_advised_to_undo_a_namespaces_revocation():
    ref = OrderRef.parse("KeystoneUser:shop/owner")
    entry = remedy(ref.kind, "UserReady", ORDER_RETURNED.reason, ORDER_RETURNED.message)
    assert "--undo" not in entry.for_order(ref, "cloud/mine", ORDER_RETURNED.message)


def test_no_advice_replaces_a_live_control_plane_or_applies_a_raw_manifest():
    texts = [entry.help for chapter in chapters() for table in chapter.tables for entry in table.reasons.values()]
    assert [text for text in texts if "plane init" in text or "kubectl apply" in text] == []
