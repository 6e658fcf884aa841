"""Steps find the right plane, cluster names, claim and broker in unusual installations."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from activities.delivery import dry_run
from activities.delivery.backup import with_values
from activities.keystone import credentials, logins, removal
from activities.kinds import controlplane, keystoneapplicationcredential, keystoneroleassignment
from activities.kinds.rabbitmqvhost import children
from activities.lockout import passes
from activities.lockout.activity import Enforcer
from activities.orders import cluster_names
from activities.orders.cluster_names import ClusterNames, Match
from activities.orders.planes import plane_of_tenant
from activities.projection import claims
from activities.projection.errors import Moved
from activities.step.context import StepContext
from tests.support import clock
from tests.unit.activities.guards.steps import context, put
from tests.unit.workflows.guards.objects import (
    ORDER,
    PLANE,
    foreign,
    imported,
    live,
    secret,
    seen,
    unreported,
    with_spec,
)
from tests.unit.workflows.test_database import plane
from workflows.api.kinds import CONTROL_PLANE, KORC_DOMAIN, KORC_KEYSTONE_GROUP, SECRET
from workflows.api.secret import LoginSecretSpec
from workflows.reconcile.observed import reference, reference_to
from workflows.registry import REGISTRY


def test_lockout_prefers_the_plane_that_serves_the_kind() -> None:
    serving = plane()
    kind = SimpleNamespace(gate=lambda candidate: None if candidate is serving else "closed")
    assert passes._plane_for(kind, [PLANE, serving]) is serving


@clock.virtual
async def test_claimant_of_a_user_is_found_in_the_accounts_own_domain() -> None:
    ctx = context(account={"domainName": "services"})
    name = removal.claim_name(PLANE.key, "User", "services", "ann")
    await claims.claim(ctx.management, PLANE.namespace, name, "another", {"order": "another"})
    assert (await removal._claimant(ctx, "ann")).get("order") == "another"


@pytest.mark.parametrize(
    ("is_served", "mode", "reads"), [(True, "External", True), (False, "External", False), (True, "Managed", False)]
)
@clock.virtual
async def test_probed_login_is_read_only_for_a_served_external_plane(is_served: bool, mode: str, reads: bool) -> None:
    management = SimpleNamespace(reads=SimpleNamespace(since_scheduled=AsyncMock(return_value=None)))
    kinds = SimpleNamespace(resources={CONTROL_PLANE.kind}, serves=lambda *_: is_served)
    raw = {"metadata": {"name": "cp", "namespace": "openstack"}, "spec": {"services": {"keystone": {"mode": mode}}}}
    await plane_of_tenant(management, kinds, raw, "shop", "")
    assert management.reads.since_scheduled.called is reads


@pytest.mark.parametrize(("limit", "match"), [(ORDER.namespace, Match.SAME), ("elsewhere", Match.OUTSIDE)])
@clock.virtual
async def test_registration_reaches_only_orders_in_its_namespaces(
    monkeypatch: pytest.MonkeyPatch, limit: str, match: Match
) -> None:
    monkeypatch.setattr(cluster_names, "namespaces_of", lambda _: [limit])
    clusters = AsyncMock()
    clusters.get.return_value.get.return_value = {"metadata": {"uid": "uid-1"}}
    assert await ClusterNames(clusters, REGISTRY)._match(Mock(), Mock(), ORDER, "uid-1") is match


@pytest.mark.parametrize(("more", "interface"), [({}, "internal"), ({"cloudName": "shop"}, "public")])
@clock.virtual
async def test_labels_alone_keep_the_interface_that_an_earlier_release_has_delivered(more, interface: str) -> None:
    ctx = context()
    ctx = replace(ctx, inputs=ctx.inputs.model_copy(update={"ref": ORDER.model_copy(update={"cluster": "edge-1"})}))
    delivered = {"clouds.yaml": '      password: "one"\n    endpoint_type: internal\n'}
    await put(ctx, with_values(ctx.children.child(SECRET, "source"), delivered))
    block = LoginSecretSpec.model_validate({"labels": {"team": "a"}, **more})
    assert (await logins.consumer_of(ctx, block, "one", ctx.plane.namespace)).cloud.interface == interface


@clock.virtual
async def test_foreign_secret_is_not_checked_for_writability() -> None:
    own = secret("source").model_copy(update={"immutable": True})
    body = reference_to(own)
    ctx = context()
    assert "immutable" in await dry_run.apply(Mock(), body, ctx.marks, seen(own))
    assert "is not owned by this order" in await dry_run.apply(Mock(), body, ctx.marks, seen(foreign(own)))


@clock.virtual
async def test_foreign_child_does_not_choose_the_broker() -> None:
    ctx = context()
    own = with_spec(
        live(ctx.children.child(next(iter(children.KINDS)), "vhost")), rabbitmqClusterReference={"name": "old"}
    )
    assert (await children.read(ctx, AsyncMock(seen=seen(own)))).cluster == "old"
    assert (await children.read(ctx, AsyncMock(seen=seen(foreign(own))))).cluster != "old"


@clock.virtual
async def test_credential_of_a_missing_user_is_revoked_without_its_login(monkeypatch: pytest.MonkeyPatch) -> None:
    targets = AsyncMock(return_value={"user": [], "project": [Mock()], "role": []})
    monkeypatch.setattr(keystoneapplicationcredential.references, "targets", targets)
    assert await keystoneapplicationcredential._access_for_teardown(context()) is None


@clock.virtual
async def test_lockout_covers_every_registration_that_reaches_an_order() -> None:
    registered = SimpleNamespace(linked=AsyncMock(return_value=set()), names=AsyncMock(return_value=("old", "new")))
    lockout = Mock(cluster="new")
    await Enforcer._with_other_names(SimpleNamespace(_registered=registered), lockout, Mock(orders=[Mock()]))
    lockout.model_copy.assert_called_once_with(update={"other_names": {"old"}})


@clock.virtual
async def test_obsolete_step_keeps_the_record_of_a_refused_login(monkeypatch: pytest.MonkeyPatch) -> None:
    ctx, drop = context(), AsyncMock()
    monkeypatch.setattr(controlplane.probe, "is_refused", lambda *_: False)
    monkeypatch.setattr(claims, "drop", drop)
    ctx.guard.check.side_effect = Moved("obsolete")
    with pytest.raises(Moved):
        await controlplane._lift_refusal(ctx, Mock(), AsyncMock(seen=Mock()))
    drop.assert_not_awaited()


@clock.virtual
async def test_revocation_fills_in_the_users_login(monkeypatch: pytest.MonkeyPatch) -> None:
    projection, values = AsyncMock(), {"clouds.yaml": "login"}
    monkeypatch.setattr(StepContext, "projection", projection)
    monkeypatch.setattr(credentials, "read", AsyncMock())
    await credentials.revoke(context(), Mock(values=values))
    assert projection.await_args.kwargs["fill"].args == (values,)


@clock.virtual
async def test_domain_of_an_unresolved_group_is_read_to_identify_the_grant() -> None:
    group = unreported(imported(KORC_KEYSTONE_GROUP, "group", name="staff", domainRef="domain"))
    projection = AsyncMock(seen=seen(group))
    await keystoneroleassignment._read_made_ids(context(), projection)
    projection.get_missing.assert_awaited_with(reference(KORC_DOMAIN, PLANE.namespace, "domain"))
