"""Steps find the right plane, cluster names, claim and broker in unusual installations."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from activities.delivery import backup
from activities.keystone import removal
from activities.kinds import keystoneapplicationcredential
from activities.kinds.rabbitmqvhost import children
from activities.lockout import passes
from activities.orders import cluster_names
from activities.orders.cluster_names import ClusterNames, Match
from activities.orders.planes import plane_of_tenant
from activities.projection import claims
from tests.support import clock
from tests.unit.activities.guards.steps import context
from tests.unit.workflows.guards.objects import ORDER, PLANE, foreign, live, secret, seen, with_spec
from tests.unit.workflows.test_database import plane
from workflows.api.kinds import CONTROL_PLANE
from workflows.reconcile.observed import reference_to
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


@clock.virtual
async def test_foreign_secret_is_not_checked_for_writability() -> None:
    own = secret("source").model_copy(update={"immutable": True})
    body = reference_to(own)
    delivery = SimpleNamespace(layout=SimpleNamespace(digest_key="password"), source=body, delivered=body)
    assert "immutable" in await backup.unwritable(context(), delivery, seen(own))
    assert not await backup.unwritable(context(), delivery, seen(foreign(own)))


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
