"""Reads and records what decides whether a project is retained (`deletion.retention`), and its quotas."""

import time
from collections.abc import Mapping
from functools import partial

from activities.api.kubernetes.kinds import KORC_PROJECT, SECRET
from activities.api.kubernetes.secret import decode_value
from activities.api.orders.verdict import Verdict
from activities.api.planes.plane_spec import QuotaUsage, ServiceQuotas
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Decision, Observed, parse_child
from activities.clients.errors import OpenStackError
from activities.clients.kube.other_planes import list_in_plane_namespaces
from activities.clients.openstack.sessions import AdminCredential
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.keystone import projects
from activities.keystone.deletion import confirmation, retention
from activities.keystone.logins.clouds import CACERT, DOCUMENT
from activities.keystone.steps.logins import read_keystone_ca

OPENSTACK_SECONDS = 8.0
"""How long a step waits for Keystone and the services in total. The write guard allows more."""
_OF_A_SERVICE = "c5c3.io/keystoneservice-name"


async def record_retention(ctx: StepContext, verdict: Verdict) -> Decision:
    """Records `retainProjects` on the order's project, and returns the given verdict."""

    def decide(observed: Observed) -> Decision:
        project = ctx.children.find_owned(KORC_PROJECT, "project", observed)
        return Decision(verdict=verdict, writes=retention.record_writes(ctx.inputs.ref, ctx.plane, project))

    async with await ctx.projection() as projection:
        await projection.get(ctx.children.child(KORC_PROJECT, "project"))
        return await projection.drive(decide)


async def prepare_project_deletion(ctx: StepContext, projection: Projection) -> None:
    """Reads the imports of other orders, on any plane, that may use a project which this order has made.

    It also lets the removal read that project's usage.
    """
    projection.hooks.read_usage = partial(_read_usage, ctx)
    namespace = ctx.inputs.order.plane_namespace
    # A Project restored from a backup has no Keystone ID yet, so `None` selects the imports of any project.
    ids = {
        project.status.id or projects.imported_id(project) or None
        for project in projection.observed.of_kind(KORC_PROJECT)
        if ctx.marks.owns(project.metadata) and (not projects.is_import(project) or confirmation.is_record(project))
    }
    selectors: list[dict[str, str | None]] = [{projects.IMPORTS: id_} for id_ in sorted(ids, key=str)]
    if selectors:
        selectors.append({_OF_A_SERVICE: None})
    lists = (list_in_plane_namespaces(ctx.management, KORC_PROJECT, namespace, labels=labels) for labels in selectors)
    for others in await run_concurrently(*lists):
        for other in others:
            # Skip objects that look like this order's own, or the removal would delete what an earlier order of the
            # same name left in another ControlPlane's namespace.
            if not ctx.marks.owns(parse_child(KORC_PROJECT, other).metadata):
                projection.record(KORC_PROJECT, other)


async def _read_usage(ctx: StepContext, project_id: str) -> ServiceQuotas:
    # Leave time for the write that follows.
    deadline = time.monotonic() + min(OPENSTACK_SECONDS, ctx.seconds_left - 2)
    return await read_quotas(ctx, project_id, ctx.plane.spec.quota_endpoints.by_service, deadline)


async def read_quotas(ctx: StepContext, project_id: str, urls: Mapping[str, str], deadline: float) -> ServiceQuotas:
    """Returns the project's quotas in each of these services, or the error with which reading them has failed."""
    try:
        session = await ctx.openstack.log_in(await read_admin_credential(ctx), deadline)
    except OpenStackError as error:
        return dict.fromkeys(urls, str(error))

    async def read(service: str) -> Mapping[str, QuotaUsage] | str:
        try:
            return await ctx.openstack.read_quotas(session, service, urls[service], project_id, deadline)
        except OpenStackError as error:
            return str(error)

    return dict(zip(urls, await run_concurrently(*map(read, urls)), strict=True))


async def read_admin_credential(ctx: StepContext) -> AdminCredential:
    """Reads the credential with which K-ORC writes, because an edited one is not verified yet."""
    plane = ctx.plane
    secret = await ctx.management.get(SECRET, plane.namespace, plane.managed_cred_ref["secretName"])
    return AdminCredential(
        plane=plane.key,
        clouds_yaml=decode_value(secret, DOCUMENT),
        cloud_name=plane.cloud_name,
        ca_pem=await read_keystone_ca(ctx) or decode_value(secret, CACERT),
        verified_since=plane.admin_credential_ready_since,
    )
