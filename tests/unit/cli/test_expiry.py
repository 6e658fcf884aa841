"""What the doctor, `explain` and `pause` print about a delivered credential's expiry."""

import io
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest
from rich.console import Console

from activities.api.kubernetes.kinds import LEASE
from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import RevokeRequest
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from tests.support.command_line import given_options
from tests.support.expiry import DAY, HOUR, START, credential, with_status
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY, with_planes
from worker.cli.act import pause
from worker.cli.arguments import OrderName
from worker.cli.cluster.orders import Order, order_of
from worker.cli.doctor import orders as expiring
from worker.cli.doctor.check import Check
from worker.cli.explain import printing, report
from worker.cli.plane import assign
from worker.cli.plane.assignment_editor import Change, EditEffect

KIND = REGISTRY["KeystoneApplicationCredential"]
FROZEN = "NamespaceNotAssigned"


def expiring_in(left: timedelta, reason: str = "", name: str = "app") -> Object:
    raw = credential(reason=reason, created=datetime.now(UTC) + left - 31 * DAY)
    return {**raw, "metadata": {**raw["metadata"], "name": name}}


def summary(raw: Object) -> Order:
    return order_of(KIND.resource, "management", raw)


async def warnings(management: Any, *orders: Object) -> list[Check]:
    return await expiring.check_expiry(management, [summary(raw) for raw in orders], REGISTRY)


def explanation(raw: Object) -> str:
    order = summary(raw)
    dates = report.delivered_credential(order, KIND)
    out = io.StringIO()
    printing.print_report(
        Console(file=out, width=300), report.ExplainReport(workflow_id="id", order=order, credential=dates)
    )
    return out.getvalue()


async def test_doctor_names_expiring_and_expired_credentials_with_the_earliest_first() -> None:
    soon, expired = await warnings(
        FakeApiServer(),
        expiring_in(20 * DAY, name="healthy"),
        expiring_in(20 * DAY, FROZEN, "just-frozen"),
        expiring_in(9 * HOUR, FROZEN, "frozen"),
        expiring_in(3 * HOUR, name="ready"),
        expiring_in(-HOUR, FROZEN, "late"),
    )
    assert f"replaced: {KIND.name}:team-a/ready, {KIND.name}:team-a/frozen. The first one expires at" in soon.text
    assert soon.remedy == f"c5c3-orders explain {KIND.name}:team-a/ready"
    assert f"have expired: {KIND.name}:team-a/late. The first one expired at" in expired.text


@pytest.mark.parametrize(
    ("place", "is_reported"),
    [({}, False), ({"namespace": "team-b"}, True), ({"plane_namespace": "team-a"}, True), ({"cluster": "edge"}, True)],
)
async def test_doctor_skips_a_frozen_order_only_if_its_own_namespace_is_revoked(
    place: dict[str, str], is_reported: bool
) -> None:
    management = FakeApiServer()
    request = {"plane_namespace": "openstack", "namespace": "team-a", "since": START, "requested": START, **place}
    await management.create(LEASE, RevokeRequest(**request).lease())
    assert bool(await warnings(management, expiring_in(HOUR, FROZEN))) == is_reported


async def test_doctor_warns_even_if_it_may_not_list_revokes() -> None:
    management = SimpleNamespace(list=AsyncMock(side_effect=ClusterError("listing Leases", 403, "Forbidden", "")))
    assert await warnings(management, expiring_in(HOUR, FROZEN))


def test_explain_of_a_healthy_order_announces_the_rotation_without_a_warning() -> None:
    text = explanation(expiring_in(20 * DAY))
    assert "next rotation" in text
    assert ", expires " in text
    assert "has not been replaced" not in text


@pytest.mark.parametrize("reason", [FROZEN, "Paused", "WaitingForProject"])
def test_explain_of_a_stalled_order_shows_the_expiry_and_no_next_rotation(reason: str) -> None:
    text = explanation(expiring_in(20 * DAY, reason))
    assert "next rotation" not in text
    assert ", expires " in text


def test_explain_of_a_ready_order_warns_that_its_credential_has_expired() -> None:
    text = explanation(expiring_in(-HOUR))
    assert ", expired " in text
    assert "The delivered credential expired at" in text
    assert f"`c5c3-orders rotate {KIND.name}:team-a/app`" in text


@pytest.mark.parametrize(
    ("kind", "raw", "warning"),
    [
        (KIND.name, expiring_in(20 * DAY), "a paused order is not rotated, and its credential expires at"),
        ("ControlPlane", with_status({}), "not rotated, so their credentials can expire"),
        ("KeystoneProject", with_status({}), ""),
    ],
)
async def test_pause_warns_if_a_credential_can_expire(
    kind: str, raw: Object, warning: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    ref = OrderRef(kind=kind, cluster="", namespace="team-a", name="app")
    reach = cast(Any, SimpleNamespace(registry=with_planes(())))
    monkeypatch.setattr(
        pause.SelectedOrder, "read", AsyncMock(return_value=pause.SelectedOrder(reach, FakeApiServer(), ref, raw))
    )
    monkeypatch.setattr(pause.SelectedOrder, "annotate", AsyncMock(return_value=True))
    with given_options("--context=west 2"):
        assert await pause.pause(reach, named=[OrderName(ref.kind, ref.namespace, ref.name)], output="text") == 0
    printed = capsys.readouterr()
    assert printed.out == f"{ref.workflow_id}: paused\n"
    assert warning in printed.err
    assert bool(printed.err) == bool(warning)
    assert (f"`c5c3-orders '--context=west 2' unpause {ref.workflow_id}`" in printed.err) == bool(warning)


@pytest.mark.parametrize(
    ("change", "note"),
    [
        ({"effect": EditEffect.UNASSIGNED}, "Their credentials expire: a database password within 48 hours"),
        ({"effect": EditEffect.SERVICES_WITHDRAWN}, "Their credentials expire"),
        ({"effect": EditEffect.CHANGED, "removed_roles": ["member"]}, "not rotated, so they can expire"),
        ({"effect": EditEffect.CHANGED, "removed_projects": ["id"]}, "not rotated, so they can expire"),
    ],
)
def test_plane_edit_that_stops_rotations_says_that_credentials_expire(change: dict[str, object], note: str) -> None:
    changes = (Change(namespace="team-a", message="", **change),)
    (printed,) = assign._consequence_notes(
        assign.EditResult(plane="openstack/cp", changed=True, dry_run=False, changes=changes)
    )
    assert note in printed
