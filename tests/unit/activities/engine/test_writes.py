"""A step writes only under its guard, and only to the order's own objects as it has read them."""

import asyncio
from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.children.manifests import REQUESTED, REVOKED
from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS, EXACT
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import (
    BROKER_VHOST,
    KEYSTONE_APPLICATION_CREDENTIAL,
    KEYSTONE_ROLE_ASSIGNMENT,
    KEYSTONE_SERVICE,
    KEYSTONE_USER,
    KORC_APPLICATION_CREDENTIAL,
    KORC_DOMAIN,
    KORC_PROJECT,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    LEASE,
    NAMESPACE,
    PUSH_SECRET,
    RABBITMQ_VHOST,
    SECRET,
    SECRET_STORE,
    SERVICE_ACCOUNT,
)
from activities.api.orders.verdict import not_ready
from activities.api.planes.openbao import PLANE_NAME, PLANE_NAMESPACE
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Body, Decision, ObjectKey, Write, WriteOperation, patch, reference, write
from activities.clients.errors import ClusterError, Conflict, NotServed
from activities.delivery.secret import delivered_reference
from activities.delivery.steps import stores
from activities.delivery.steps.secrets import read_value, request_generation
from activities.engine import blockers, child_prefixes, claims, references, teardown
from activities.engine.context import ProbeFilter, StepContext, StepOptions
from activities.keystone import projects
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.declared import DOMAINS, PROJECTS
from activities.keystone.logins import passwords
from activities.keystone.lookups import drift
from activities.keystone.steps import credentials
from activities.keystone.steps.logins import deliver_password_of_unready_user
from activities.keystone.steps.projects import prepare_project_deletion
from activities.kinds.controlplane import steps
from activities.kinds.keystoneproject.steps import provision_project
from activities.kinds.keystoneservice import manifests as service
from activities.kinds.keystoneservice.identity import FormerIdentity
from activities.kinds.keystoneservice.steps.account import (
    nudge_account,
    provision_account,
    provision_account_credential,
)
from activities.kinds.keystoneservice.steps.catalog import provision_catalog
from activities.kinds.keystoneservice.steps.context import ACCOUNT, BlockReadResult, ServiceContext
from activities.kinds.keystoneuser.steps import deliver_password, provision_user
from activities.kinds.rabbitmqvhost.steps.provision import request_vhost_user
from activities.revoke.cutoffs import keystone
from activities.revoke.cutoffs.keystone import withdraw_role
from tests.support import clock
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    MARKS,
    ORDER,
    PLANE,
    annotated,
    deleting,
    foreign,
    found,
    imported,
    live,
    managed,
    secret,
    seen,
)
from tests.support.registry import REGISTRY
from tests.support.steps.contexts import context, get, has_written, put, with_order, writes_only_under_guard
from tests.support.steps.writes import PROJECT, PUSH, once, perform, put_deleting, service_context
from tests.support.things import NOW, condition, order

EDIT = {"spec": {"resource": {"name": "edited"}}}
STORE = reference(SECRET_STORE, "openstack", PLANE.store_ref["name"])


@pytest.mark.parametrize(
    "planned", [patch(PROJECT, EDIT), write(WriteOperation.DELETE, PROJECT)], ids=["patch", "delete"]
)
@clock.virtual
async def test_obsolete_step_changes_no_child(planned: Write) -> None:
    ctx = context()
    await put(ctx, PROJECT)
    await writes_only_under_guard(ctx, lambda ctx: perform(ctx, planned))


@clock.virtual
async def test_foreign_object_is_not_deleted_even_if_a_decision_requests_it() -> None:
    ctx = context()
    await put(ctx, PROJECT, labels={})
    assert not await has_written(ctx, perform(ctx, write(WriteOperation.DELETE, PROJECT)))


@clock.virtual
async def test_later_writes_are_dropped_if_a_creation_finds_its_name_taken() -> None:
    ctx, password = context(), CHILDREN.child(SECRET, "password")
    await put(ctx, password, labels={})
    assert not await has_written(
        ctx, perform(ctx, write(WriteOperation.CREATE, password), write(WriteOperation.APPLY, PROJECT))
    )


@pytest.mark.parametrize("act", [WriteOperation.APPLY, WriteOperation.PATCH])
@pytest.mark.parametrize("exact", [True, False])
@clock.virtual
async def test_exact_write_fails_if_the_child_has_changed_since_it_was_read(act: WriteOperation, exact: bool) -> None:
    ctx = context()
    await put(ctx, PROJECT)
    planned = (
        write(act, PROJECT, if_unchanged=exact)
        if act is WriteOperation.APPLY
        else patch(PROJECT, EDIT, if_unchanged=exact)
    )
    async with await ctx.projection() as projection:
        await projection.get(PROJECT)
        await ctx.management.patch(*ObjectKey.of(PROJECT), EDIT)
        with pytest.raises(Conflict) if exact else nullcontext():
            await projection.drive(once(planned))


@clock.virtual
async def test_step_decides_again_if_an_object_that_it_assumed_missing_exists() -> None:
    ctx = context()
    await put(ctx, PROJECT, labels={})
    async with await ctx.projection() as projection:
        await projection.expect_missing(PROJECT)
        assert (await projection.drive(lambda seen: RemovalDecision(remaining=tuple(seen.children)))).remaining


@pytest.mark.parametrize(
    ("holder", "labels", "is_free"),
    [("other", {}, False), ("other", {EXACT: "true"}, True), (ORDER.workflow_id, {}, True)],
)
@clock.virtual
async def test_another_orders_claim_on_all_spellings_blocks_a_claim(
    holder: str, labels: dict[str, str], is_free: bool
) -> None:
    ctx = context()
    await claims.claim(ctx.management, "openstack", "folded", holder, labels)
    claim = Write(
        operation=WriteOperation.CLAIM,
        kind=LEASE,
        namespace="openstack",
        name="exact",
        body={"metadata": {}, "folded": "folded"},
    )
    assert await has_written(ctx, perform(ctx, claim)) is is_free


@clock.virtual
async def test_claims_are_released_only_under_the_guard() -> None:
    ctx = context()
    await claims.claim(ctx.management, "openstack", "claim", ORDER.workflow_id, MARKS.labels)
    assert not await has_written(ctx, teardown.remove(replace(ctx, guard=None), REGISTRY))
    await writes_only_under_guard(ctx, lambda ctx: teardown._release_claims(ctx, child_prefixes.PrefixOwner()))


@clock.virtual
async def test_order_for_an_existing_project_releases_its_claim_only_once_its_managed_child_is_gone() -> None:
    ctx = context(existing=True, status={"conditions": [{"type": "Ready"}]})
    await claims.claim(ctx.management, "openstack", "claim", ORDER.workflow_id, {**MARKS.labels, CLAIMS: "project"})
    child = await put(ctx, PROJECT)
    assert not await has_written(ctx, provision_project(ctx))
    await ctx.management.delete(*ObjectKey.of(PROJECT), child["metadata"]["uid"])
    assert not await has_written(ctx, provision_project(replace(ctx, guard=None)))
    await writes_only_under_guard(ctx, provision_project)


@clock.virtual
async def test_service_releases_a_former_claim_only_once_the_former_user_is_gone_or_it_is_ready() -> None:
    async def release(ctx: ServiceContext, reading: BlockReadResult, *, ready: bool) -> None:
        async with await ctx.projection() as projection:
            await projection.list("openstack", (KORC_USER,))
            await ctx.release_former_claims(reading, projection, ready=ready)

    ctx, unchanged = service_context(), BlockReadResult(ACCOUNT, starts_over=False)
    former = ctx.account.model_copy(update={"user_name": "former"})
    names = ("obsolete", service.user_claim(ctx.order, former))
    for name in names:
        await claims.claim(
            ctx.management, "openstack", name, ctx.inputs.ref.workflow_id, {**ctx.marks.labels, CLAIMS: "user"}
        )
    await put(ctx, service.user(ctx.order, former, 1, "1"))
    assert not await has_written(ctx, release(ctx, BlockReadResult(ACCOUNT, True, frozenset(names)), ready=False))
    assert not await has_written(ctx, release(ctx, unchanged, ready=False))
    await writes_only_under_guard(ctx, lambda ctx: release(ctx, unchanged, ready=True))


@clock.virtual
async def test_undeclared_domain_stays_while_the_user_refers_to_it() -> None:
    ctx = service_context()
    domain = live(import_manifest(ctx.children, KORC_DOMAIN, "domain", {}))
    user = live(managed_manifest(ctx.children, KORC_USER, "user", {"domainRef": domain.metadata.name}))
    assert ctx.decide_sweep((DOMAINS,), FormerIdentity(), seen(domain)).writes
    assert not ctx.decide_sweep((DOMAINS,), FormerIdentity(), seen(domain, user)).writes


@pytest.mark.parametrize("name", ["Admin", "nova"])
@clock.virtual
async def test_reserved_user_is_rejected_before_any_write(name: str) -> None:
    ctx = replace(context(KEYSTONE_USER, userName=name), options=StepOptions(backup=False))
    assert not await has_written(ctx, provision_user(ctx))


@clock.virtual
async def test_removal_does_not_read_an_import_with_the_orders_own_labels() -> None:
    ctx = context()
    await put(ctx, PROJECT)
    for name, labels in (("ours", MARKS.labels), ("theirs", {})):
        await put(
            ctx,
            import_manifest(CHILDREN, KORC_PROJECT, "", {}),
            name=name,
            labels={**labels, projects.IMPORTS: ID},
        )
    async with await ctx.projection() as projection:
        await projection.get(PROJECT)
        await prepare_project_deletion(ctx, projection)
    assert {key.name for key in projection.observed.children} == {PROJECT["metadata"]["name"], "theirs"}


@clock.virtual
async def test_references_are_filtered_on_a_server_without_field_selectors() -> None:
    ctx = context()
    ann, bob = ({"spec": {"userRef": {"name": name}}} for name in ("ann", "bob"))
    ctx.order_cluster.list = AsyncMock(
        side_effect=[ClusterError("listing", 400, "BadRequest", ""), {"items": [ann, bob]}]
    )
    assert await references.list_referring_orders(ctx, KEYSTONE_ROLE_ASSIGNMENT, {"userRef": "ann"}) == [ann]


@clock.virtual
async def test_rotation_is_requested_only_on_the_orders_own_child() -> None:
    ctx = service_context()
    await put(ctx, ctx.children.child(KORC_USER, "user"), labels={})
    with pytest.raises(ApplicationError):
        await request_generation(ctx, KORC_USER, "user", 2)
    with pytest.raises(ApplicationError):
        await nudge_account(ctx, 1)


@clock.virtual
async def test_plain_rotation_revokes_nothing_and_a_late_request_does_not_lower_it() -> None:
    ctx = context(RABBITMQ_VHOST)
    vhost = ctx.children.child(BROKER_VHOST, "vhost")
    await put(ctx, vhost)
    await writes_only_under_guard(ctx, lambda ctx: request_vhost_user(ctx, 2))
    await request_vhost_user(ctx, 1)
    assert (await get(ctx, vhost))["metadata"]["annotations"] == {REQUESTED: "3"}


@pytest.mark.parametrize("field", ["credentialGeneration", "previousCredentialGeneration"])
@clock.virtual
async def test_only_rotate_now_revokes_the_retired_credentials_of_an_account(field: str) -> None:
    ctx = service_context({"applicationCredential": {field: 2}})
    login = ctx.children.child(SECRET, "mint-cloud")
    await put(ctx, login)
    await put(ctx, ctx.children.child(KORC_USER, "user"))
    await writes_only_under_guard(ctx, lambda ctx: nudge_account(ctx, 1))
    assert not (await get(ctx, login))["metadata"].get("annotations")
    await nudge_account(with_order(ctx, revokes=True), 1)
    assert (await get(ctx, login))["metadata"]["annotations"][REVOKED] == "2"


@pytest.mark.parametrize(("year", "is_replaced"), [(2000, True), (2999, False)])
@clock.virtual
async def test_rotation_of_a_credential_also_replaces_an_expired_password(year: int, is_replaced: bool) -> None:
    ctx = service_context({"passwordExpiresAt": f"{year}-01-01T00:00:00Z"}, credentialType="ApplicationCredential")
    user = ctx.children.child(KORC_USER, "user")
    await put(ctx, user)
    await put(ctx, ctx.children.child(SECRET, "mint-cloud"))
    await nudge_account(ctx, 1)
    assert bool((await get(ctx, user))["metadata"].get("annotations")) is is_replaced


@pytest.mark.parametrize(
    ("account", "password", "begins"),
    [({"adopt": True}, "eA==", True), ({}, "eA==", False), ({"adopt": True}, "", False)],
)
@clock.virtual
async def test_account_gets_no_credential_without_a_role_or_a_password(
    account: Body, password: str, begins: bool
) -> None:
    ctx = service_context({"passwordGeneration": 1}, credentialType="ApplicationCredential", **account)
    await put(ctx, {**ctx.children.child(SECRET, "password-v1"), "data": {"password": password}})
    assert await has_written(ctx, provision_account_credential(ctx)) is begins


@pytest.mark.parametrize("obstacle", ["", "foreign PushSecret", "deleted plane", "deleted namespace"])
@clock.virtual
async def test_deleted_store_is_released_only_by_an_own_push_secret_and_only_if_it_can_return(obstacle: str) -> None:
    ctx = context(over=deleting(PLANE) if obstacle == "deleted plane" else PLANE)
    await put_deleting(ctx, STORE)
    await put(ctx, PUSH, labels={} if obstacle == "foreign PushSecret" else MARKS.labels)
    namespace = {"kind": NAMESPACE, "metadata": {"name": "openstack"}}
    await (put_deleting if obstacle == "deleted namespace" else put)(ctx, namespace)
    assert await has_written(ctx, stores.help_store_recover(ctx, "openstack")) is (not obstacle)


@clock.virtual
async def test_only_a_store_that_the_operator_has_created_is_woken() -> None:
    ctx = replace(context(), options=StepOptions(openbao_url="https://openbao.invalid"))
    failing = condition("Ready", "False", since=datetime.now(UTC) - timedelta(minutes=10))
    await put(ctx, STORE)
    await ctx.management.patch(*ObjectKey.of(STORE), {"status": {"conditions": [failing]}}, sub="status")

    async def wake(ctx: StepContext) -> None:
        await asyncio.sleep(1)
        await stores.help_store_recover(ctx, "openstack")

    assert not await has_written(ctx, wake(ctx))
    await ctx.management.patch(
        *ObjectKey.of(STORE), {"metadata": {"labels": {PLANE_NAME: "cp", PLANE_NAMESPACE: "openstack"}}}
    )
    assert not await has_written(ctx, wake(replace(ctx, options=StepOptions())))
    assert not await has_written(ctx, wake(replace(ctx, guard=None)))
    await writes_only_under_guard(ctx, wake)


@pytest.mark.parametrize("labels", [MARKS.labels, {}], ids=["own", "foreign"])
@clock.virtual
async def test_only_the_planes_own_store_is_due_for_a_repair(labels: dict[str, str]) -> None:
    ctx = replace(context(), guard=None)
    await put(ctx, STORE, labels=labels)
    assert bool((await steps.write_stores(ctx, [{**STORE, "spec": {"provider": {}}}])).writes) is bool(labels)


@clock.virtual
async def test_backup_is_given_up_only_if_its_store_can_never_work_again() -> None:
    ctx = context()
    push = live({**PUSH, "spec": {"secretStoreRefs": [{"name": STORE["metadata"]["name"]}]}})
    account = reference(SERVICE_ACCOUNT, "openstack", "auth")
    await put(ctx, {**STORE, "spec": {"provider": {"serviceAccountRef": {"name": "auth"}}}})
    uid = (await put(ctx, account))["metadata"]["uid"]
    await put_deleting(ctx, {"kind": NAMESPACE, "metadata": {"name": "openstack"}})
    async with await ctx.projection() as projection:
        overdue = {
            **PUSH["metadata"],
            "uid": "push",
            "resourceVersion": "1",
            "deletionTimestamp": "2000-01-01T00:00:00Z",
        }
        projection.record(PUSH_SECRET, {"metadata": overdue, "spec": PUSH["spec"] | push.spec})
        await stores.mark_stranded_push_secrets(ctx, projection)
    assert not projection.observed.stranded
    assert await stores.is_stranded(ctx.management, push, is_final_check=True)
    await ctx.management.delete(*ObjectKey.of(account), uid)
    assert await stores.is_stranded(ctx.management, push)


@pytest.mark.parametrize(("labels", "value"), [(MARKS.labels, "x"), ({}, "")], ids=["own", "foreign"])
@clock.virtual
async def test_value_is_read_only_from_the_orders_own_secret(labels: dict[str, str], value: str) -> None:
    ctx = context()
    await put(ctx, {**CHILDREN.child(SECRET, "password"), "data": {"password": "eA=="}}, labels=labels)
    assert await read_value(ctx, CHILDREN, "password", "password") == value


@clock.virtual
async def test_unready_user_delivers_only_a_usable_password_that_has_replaced_the_delivered_one() -> None:
    async def delivers(*children: Child, generation: int = 2) -> bool:
        unready = Decision(verdict=not_ready("UserReady", "Waiting", ""))
        deliver = AsyncMock(return_value=unready)
        await deliver_password_of_unready_user(ctx, unready, generation, seen(*children), deliver)
        return deliver.called

    def account(number: int) -> tuple[Child, Child]:
        password = secret(f"password-v{number}", {"password": "x"})
        return found(
            managed(KORC_USER, "user", passwordRef=password.metadata.name), appliedPasswordRef=password.metadata.name
        ), password

    ctx, (user, password) = context(), account(2)
    await put(ctx, {**passwords.secret(CHILDREN, 2), "data": {"password": "eA=="}})
    assert not await delivers(user, password)
    await put(ctx, {**delivered_reference(ORDER), "data": {"password": "eQ=="}})
    assert await delivers(user, password)
    assert not await delivers(user, password, generation=3)
    assert not await delivers(*account(1), generation=1)
    assert not await delivers(deleting(user), password)
    assert not await delivers(found(user, appliedPasswordRef="former"), password)
    assert not await delivers(user, annotated(password, {passwords.ORDER_UID: "uid-0"}))


@clock.virtual
async def test_cluster_name_is_written_only_under_the_guard() -> None:
    ctx = context()
    ctx = replace(ctx, inputs=ctx.inputs.model_copy(update={"ref": order(cluster="edge-1")}))
    assert not await has_written(ctx, replace(ctx, guard=None).record_cluster())
    await writes_only_under_guard(ctx, StepContext.record_cluster)


@pytest.mark.parametrize("cutoff", [keystone.withdraw_roles, withdraw_role], ids=["service", "assignment"])
@pytest.mark.parametrize("undo", [True, False])
@clock.virtual
async def test_undo_revokes_no_role(cutoff: Any, undo: bool) -> None:
    ctx = context(KEYSTONE_ROLE_ASSIGNMENT)
    await put(ctx, managed_manifest(ctx.children, KORC_ROLE_ASSIGNMENT, "assignment", {"projectRef": "project"}))
    revoke_request = RevokeRequest(plane_namespace="openstack", namespace="team-a", since=NOW, requested=NOW, undo=undo)
    assert await has_written(ctx, cutoff(ctx, revoke_request)) is not undo


@clock.virtual
async def test_undo_waits_for_the_revocation_of_a_credential_whose_secret_stays_until_then() -> None:
    ctx = context(KEYSTONE_APPLICATION_CREDENTIAL)
    value = ctx.children.child(SECRET, "secret-v1")
    undo = RevokeRequest(plane_namespace="openstack", namespace="team-a", since=NOW, requested=NOW, undo=True)
    await put(ctx, value)
    await keystone.revoke_credentials(ctx, undo)
    assert await get(ctx, value) is None
    await put(ctx, value)
    await put(ctx, managed_manifest(ctx.children, KORC_APPLICATION_CREDENTIAL, "credential-v1", {"userRef": "user"}))
    assert (await keystone.revoke_credentials(ctx, undo)).linger
    assert await get(ctx, value)


@clock.virtual
async def test_reference_that_is_no_name_causes_no_request() -> None:
    ctx = context(KEYSTONE_ROLE_ASSIGNMENT, userRef={"name": "../ann"}, projectRef={"name": "../atlas"})
    ctx.order_cluster.get = AsyncMock()
    await references.targets(ctx)
    assert not ctx.order_cluster.get.called


@clock.virtual
async def test_rejected_order_withdraws_the_password_from_a_credential_that_is_being_created() -> None:
    ctx = context(KEYSTONE_APPLICATION_CREDENTIAL)
    login = ctx.children.child(SECRET, "mint-cloud")
    await put(ctx, {**login, "data": {"clouds.yaml": "eA=="}})
    spec = {"cloudCredentialsRef": {"secretName": login["metadata"]["name"]}}
    await put(ctx, {**ctx.children.child(KORC_APPLICATION_CREDENTIAL, "credential-v2"), "spec": spec})
    await credentials.suspend(ctx, not_ready("CredentialReady", "NoRoleOnProject", ""))
    assert not (await get(ctx, login)).get("data")


@clock.virtual
async def test_repeated_request_does_not_skip_a_successor_that_is_under_way() -> None:
    ctx = context(KEYSTONE_APPLICATION_CREDENTIAL)
    await put(ctx, ctx.children.child(SECRET, "mint-cloud"))
    await credentials.request_credential(ctx, 1)
    await put(ctx, ctx.children.child(KORC_APPLICATION_CREDENTIAL, "credential-v2"))
    assert not await has_written(ctx, credentials.request_credential(ctx, 1))


@clock.virtual
async def test_lost_password_of_a_user_is_not_delivered() -> None:
    ctx = context(KEYSTONE_USER, status={"passwordGeneration": 1})
    assert not await has_written(ctx, deliver_password(ctx))


@clock.virtual
async def test_adopting_account_reads_the_users_of_other_orders() -> None:
    ctx = service_context(adopt=True)
    await put(ctx, CHILDREN.child(KORC_USER, "user"))
    async with await ctx.projection() as projection:
        await ctx.read(
            projection, ACCOUNT, [(service.user_reference(ctx.order), service.user_probe(ctx.order, ctx.account))]
        )
    assert projection.observed.of_kind(KORC_USER)


@clock.virtual
async def test_another_orders_claim_does_not_make_an_edited_user_a_former_one() -> None:
    ctx = service_context()
    edited = ctx.account.model_copy(update={"user_name": "edited"})
    user, claim = live(service.user(ctx.order, edited, 1, "1")), service.user_claim(ctx.order, edited)
    reading = BlockReadResult(ACCOUNT, starts_over=True, claims=frozenset())
    assert ctx.former_identity(reading, seen(user, claims={claim: ctx.inputs.ref.workflow_id})).names
    assert not ctx.former_identity(reading, seen(user, claims={claim: "another order"})).names


@pytest.mark.parametrize(("step", "claimed"), [(provision_account, "user"), (provision_catalog, "service")])
@clock.virtual
async def test_claim_of_a_removed_block_is_released(step: Any, claimed: str) -> None:
    ctx = with_order(context(KEYSTONE_SERVICE), generation=2)
    await claims.claim(
        ctx.management, "openstack", "claim", ctx.inputs.ref.workflow_id, {**ctx.marks.labels, CLAIMS: claimed}
    )
    assert not await has_written(ctx, step(replace(ctx, guard=None)))
    await step(ctx)
    assert await claims.holder_of(ctx.management, "openstack", "claim") is None


def test_foreign_object_with_the_name_of_a_probe_is_not_hidden_from_the_step() -> None:
    screen, probe = (
        ProbeFilter(REGISTRY[ORDER.kind].inspection, MARKS),
        imported(KORC_PROJECT, f"project{drift.SUFFIX}"),
    )
    assert screen.admit(foreign(probe))
    assert not screen.admit(probe)


@clock.virtual
async def test_poll_runs_no_compensation_once_the_plane_is_gone(monkeypatch) -> None:
    ctx, run = context(over=None), AsyncMock(return_value=RemovalDecision())
    monkeypatch.setattr(teardown, "compensations_of", lambda _kind: [run])
    await teardown._run_each_once(replace(ctx, guard=None))
    run.assert_not_awaited()
    await teardown._run_each_once(ctx)
    run.assert_awaited_once()


@clock.virtual
async def test_referring_order_is_assumed_to_have_children_if_no_kind_would_show_them() -> None:
    ctx = context()
    without_child = SimpleNamespace(child=None, source=ctx.kind.resource)
    assert await blockers._has_children(ctx, without_child, deadline=0)


@clock.virtual
async def test_missing_crd_blocks_a_deletion_only_while_the_plane_exists() -> None:
    ctx = context()
    ctx.management.lacks.add(KORC_PROJECT)
    with pytest.raises(NotServed):
        await teardown._delete(ctx, [PROJECTS])
    without_plane = replace(ctx, inputs=ctx.inputs.model_copy(update={"plane": None}))
    assert not (await teardown._delete(without_plane, [PROJECTS])).remaining


@clock.virtual
async def test_obsolete_step_keeps_the_record_of_a_refused_login(monkeypatch: pytest.MonkeyPatch) -> None:
    ctx = context()
    await claims.claim(ctx.writer, "openstack", "refused", ORDER.workflow_id, ctx.marks.labels)
    monkeypatch.setattr(steps.probe, "is_credential_rejected", lambda *_: False)
    await writes_only_under_guard(
        ctx, lambda ctx: steps._clear_rejection_record(ctx, Mock(), AsyncMock(observed=Mock()))
    )
