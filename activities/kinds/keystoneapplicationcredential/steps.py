"""The functions of a KeystoneApplicationCredential. `activities.keystone.logins.credentials` makes their decisions."""

import asyncio
import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_PROJECT, KORC_USER
from activities.api.orders.references import name_at
from activities.api.orders.rotation import DELIVERED_EXPIRY, CredentialStatus
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.specs.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from activities.api.steps.decision import Decision, parse_child
from activities.api.steps.payloads import PrefixState
from activities.clients.kube.cluster import Object
from activities.delivery import backup
from activities.delivery.overlap import VALUE
from activities.delivery.steps import stores
from activities.delivery.steps.secrets import deliver
from activities.engine.context import StepContext
from activities.engine.steps import implements, step
from activities.keystone import korc
from activities.keystone.children import ids
from activities.keystone.logins import clouds, passwords
from activities.keystone.logins.clouds import (
    NOT_PUBLISHED,
    check_keystone_reachable,
    check_values_readable,
    describe_missing_ca,
    describe_unreachable_keystone,
)
from activities.keystone.logins.generations import CredentialTerms
from activities.keystone.membership import WAITING_FOR_PROJECT, WAITING_FOR_USER, Membership
from activities.keystone.messages import Edits
from activities.keystone.steps import credentials
from activities.keystone.steps.logins import read_client_endpoint, read_secret
from activities.kinds import membership
from activities.kinds.keystoneapplicationcredential import decide, kind, reasons

_log = logging.getLogger(__name__)


@step(kind.KIND, kind.CREDENTIAL_READY, "provision the credential of {order}")
async def provision_credential(ctx: StepContext) -> Decision:
    """Checks the references, then makes, switches and removes generations."""
    if ctx.options.backup and ctx.inputs.order.status.get("credentialGeneration"):
        # Help the secret store recover before any check can fail, because the delivery of an existing credential needs
        # the store and runs even if this step rejects the order.
        await stores.help_store_recover(ctx, ctx.plane.namespace)
    targets = await membership.await_targets(ctx, partial(_claim_prefix, ctx))
    targets = await membership.with_findings(ctx, targets)
    # The management cluster rejects edits. A credential with other values is an earlier order's, and is replaced.
    if ctx.inputs.ref.cluster and (edited := await read_edits(ctx, await read_newest_credential(ctx), targets)):
        return await credentials.suspend(ctx, decide.edited_verdict(edited))
    if refused := decide.check_references(ctx.inputs, targets, datetime.now(UTC)):
        return await credentials.suspend(ctx, refused)
    member = await membership.read(ctx, targets)
    terms = decide.credential_terms(ctx.inputs, ctx.children, member, targets["role"])
    access = await read_korc_login(ctx, terms, member, targets)
    if isinstance(access, Verdict):
        return await credentials.suspend(ctx, access)
    await ctx.record_cluster()
    status = CredentialStatus.model_validate(ctx.inputs.order.status)
    return await credentials.provision(ctx, terms, status, access, decide.REPORTING)


@step(kind.KIND, kind.DELIVERY_READY, "deliver the credential of {order}")
async def deliver_credential(ctx: StepContext) -> Decision:
    """Writes the live generation's login into the Secret in the order's namespace."""
    if refused := check_keystone_reachable(ctx.plane, ctx.inputs.ref):
        return Decision(verdict=refused)
    status = CredentialStatus.model_validate(ctx.inputs.order.status)
    secret = await read_secret(ctx, ctx.children, f"{VALUE}{status.generation}", "value")
    if not (status.id and secret and await _has_credential(ctx, status.id)):
        message = (
            f"The secret of credential generation {status.generation} is lost, so a new credential will be delivered."
        )
        return Decision(verdict=not_ready(backup.DELIVERY_READY, reasons.WAITING, message, REFRESH_SECONDS))
    spec = KeystoneApplicationCredentialSpec.model_validate(ctx.inputs.order.spec)
    consumer = await read_client_endpoint(ctx, spec.secret, secret, ctx.plane.namespace)
    values = clouds.credential_login(consumer.cloud, status.id, secret)
    additional = consumer.additional_values(values)
    decision = await deliver(ctx, decide.LAYOUT, values, additional, status.delivery_deadline(spec.rotation))
    if not decision.fields:
        # A decision without status fields means that the Secret does not contain the current credential yet.
        return decision
    decision = replace(decision, fields={**decision.fields, DELIVERED_EXPIRY: None})
    refused = check_values_readable(additional)
    if refused and decision.verdict.status:
        return replace(decision, verdict=refused)
    return decision


@implements(kind.ROTATION)
async def request_credential(ctx: StepContext, generation: int) -> None:
    await credentials.request_credential(ctx, generation)


async def _claim_prefix(ctx: StepContext) -> None:
    await ctx.writer.check()


async def read_newest_credential(ctx: StepContext) -> Child | None:
    if ctx.inputs.order.prefix is PrefixState.FREE:
        # The admission has found no child.
        return None
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_APPLICATION_CREDENTIAL,))
    return decide.newest_credential(ctx.children, projection.observed)


async def _has_credential(ctx: StepContext, credential_id: str) -> bool:
    """True if this ID from the status belongs to the order. On a target cluster, a child has to confirm that."""
    if not ctx.inputs.ref.cluster:
        return True
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_APPLICATION_CREDENTIAL,))
    return any(child.status.id == credential_id for child in projection.observed.of_kind(KORC_APPLICATION_CREDENTIAL))


async def read_edits(ctx: StepContext, credential: Child | None, targets: Mapping[str, Sequence[Object]]) -> Edits:
    """Returns the references in the spec that differ from those of the credential."""
    if credential is None:
        return {}
    # The status of the referenced orders only saves the search. `decide.check_ids` compares it with their children.
    user_id, project_id = (_reported_id(targets, noun) for noun in ("user", "project"))
    if decide.is_for_project(credential, user_id, project_id):
        return decide.find_edits(ctx.inputs.order.spec, credential, ())
    user = await ctx.management.get(KORC_USER, ctx.plane.namespace, korc.declared_resource(credential)["userRef"])
    user_id = ids.known_id(parse_child(KORC_USER, user)) if user else ""
    projects = await membership.read_project_ids(ctx)
    project_orders = [name for name, id_ in projects if decide.is_for_project(credential, user_id, id_)]
    return decide.find_edits(ctx.inputs.order.spec, credential, project_orders)


def _reported_id(targets: Mapping[str, Sequence[Object]], noun: str) -> str:
    """Returns `status.userID` or `status.projectID` of the referenced order, or an empty string."""
    return next((name_at(order, f"status.{noun}ID") for order in targets[noun]), "")


async def read_korc_login(
    ctx: StepContext, terms: CredentialTerms, member: Membership, targets: Mapping[str, Sequence[Object]]
) -> credentials.KorcLogin | Verdict:
    """Returns the user's password login, with which K-ORC makes credentials.

    While a part of that login is missing, it returns the False condition that names the part.
    """
    plane = ctx.plane
    if not member.project.project_name:
        message = "The KeystoneProject has no status.projectName yet."
        return not_ready(reasons.CREDENTIAL_READY, WAITING_FOR_PROJECT, message)
    # The user ID can be missing only during a teardown, after the orders were restored without their statuses.
    if not member.user.user_id:
        return not_ready(reasons.CREDENTIAL_READY, WAITING_FOR_USER, "The KeystoneUser has no status.userID yet.")
    suffix = f"{passwords.STEM}{member.user.password_generation or 1}"
    password, korc_user, korc_project = await asyncio.gather(
        read_secret(ctx, member.user_children, suffix, "password"),
        membership.read_child(ctx, member.user_children, KORC_USER, "user"),
        membership.read_child(ctx, member.project_children, KORC_PROJECT, "project"),
    )
    if not password:
        message = f"Secret {plane.namespace}/{member.user_children.name(suffix)} does not contain the user's password."
        return not_ready(reasons.CREDENTIAL_READY, WAITING_FOR_USER, message)
    if refused := decide.check_ids(member, korc_user, korc_project):
        return refused
    if ctx.inputs.order.deleted is None and (refused := decide.check_project_allowed(ctx.inputs, korc_project)):
        return refused
    if not plane.service_auth_url:
        message = describe_unreachable_keystone(plane.key, "the management cluster")
        return not_ready(reasons.CREDENTIAL_READY, NOT_PUBLISHED, message, REFRESH_SECONDS)
    access = await credentials.build_korc_login(ctx, terms, password)
    if access is None:
        return not_ready(reasons.CREDENTIAL_READY, reasons.WAITING_FOR_CA, describe_missing_ca(plane))

    password_state = decide.password_state(targets["user"][0], member.user_children, korc_user, datetime.now(UTC))
    login = replace(access.login, password=password_state, grants_version=decide.role_grant_times(targets["role"]))
    return replace(access, login=login)
