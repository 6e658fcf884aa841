"""Reads and delivers what a Keystone credential needs."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from activities.api.children.manifests import ChildManifests
from activities.api.kubernetes.kinds import KORC_USER, SECRET
from activities.api.kubernetes.secret import LoginSecretSpec, decode_value
from activities.api.steps.decision import Decision, Observed
from activities.delivery.secret import delivered_name, delivered_reference
from activities.delivery.steps.secrets import Values, read_value
from activities.engine.context import StepContext
from activities.keystone.logins import clouds, legacy, passwords
from activities.keystone.logins.clouds import CACERT, DOCUMENT, Cloud

# -- values ------------------------------------------------------------------------------------------------------------
# Reads what a delivered Keystone login needs beyond its credential, and builds the Secret's values.


@dataclass(frozen=True)
class ClientEndpoint:
    """Describes how the clients that read an order's Secret reach Keystone.

    secret_spec  the order's `secret` block, which asks for additional formats
    ca_pem       Keystone's own CA certificate, or empty
    """

    cloud: Cloud
    secret_spec: LoginSecretSpec | None
    ca_pem: str

    def additional_values(self, login: Values) -> Values:
        """Returns the keys that the Secret has beside the login, such as other formats of it."""
        return clouds.additional_secret_values(self.cloud, login, self.secret_spec, self.ca_pem)


async def read_secret(ctx: StepContext, children: ChildManifests, suffix: str, key: str) -> str:
    """Reads a password or an application credential's secret from a child Secret, as `read_value` does.

    A `clouds.yaml` also needs Keystone's CA, so that is fetched concurrently, and `read_keystone_ca` then sends no
    request.
    """
    secret, _ = await asyncio.gather(read_value(ctx, children, suffix, key), read_keystone_ca(ctx))
    return secret


async def read_client_endpoint(
    ctx: StepContext, secret_spec: LoginSecretSpec | None, secret: str, source_namespace: str
) -> ClientEndpoint:
    """Reads how the order's clients reach Keystone.

    secret            the password, or the application credential's secret
    source_namespace  the namespace of the order's source Secret, which has the login that was delivered last
    """
    cloud = Cloud.from_plane(ctx.plane, ctx.inputs.ref.cluster)
    ca_pem = await _ca_to_deliver(ctx)
    # Ignore a `secret` block that only sets metadata, so that adding a label does not change the Secret's data and
    # restart workloads.
    if secret_spec is not None and not secret_spec.has_only_metadata:
        ca_file = secret_spec.ca_file if ca_pem else ""
        cloud = replace(cloud, name=secret_spec.cloud_name or cloud.name, ca_file=ca_file)
    elif not ctx.plane.external and cloud.interface != "internal":
        source = await ctx.management.get(SECRET, source_namespace, ctx.children.name("source"))
        cloud = legacy.with_delivered_interface(cloud, decode_value(source, DOCUMENT), secret)
    return ClientEndpoint(cloud, secret_spec, ca_pem)


async def read_keystone_ca(ctx: StepContext) -> str | None:
    """Returns Keystone's own CA certificate, from the plane's bundle or else from K-ORC's Secret.

    The result is empty if Keystone needs none, and None while the Secret that should have it is missing.
    """
    plane = ctx.plane
    _, bundle = plane.keystone_bundle
    if bundle.name:
        secret = await ctx.read_once(ctx.management, SECRET, plane.namespace, bundle.name)
        return decode_value(secret, bundle.key or "ca.crt") or None
    if plane.keystone_id:
        # The admin credential that the ControlPlane has verified uses no CA bundle, so there is none to return.
        return ""
    secret = await ctx.read_once(ctx.management, SECRET, plane.namespace, plane.cred_ref["secretName"])
    return None if secret is None else decode_value(secret, CACERT)


async def _ca_to_deliver(ctx: StepContext) -> str:
    """Returns the CA certificate to deliver. While the plane's is missing, the delivered Secret keeps its own."""
    ca_pem = await read_keystone_ca(ctx)
    if ca_pem is not None:
        return ca_pem
    ref = ctx.inputs.ref
    delivered = await ctx.order_cluster.get(SECRET, ref.namespace, delivered_name(ref))
    return decode_value(delivered, CACERT)


# -- undelivered passwords ---------------------------------------------------------------------------------------------
# Delivers a password that Keystone has taken although the user is not ready, for example because it is disabled.
#
# The workflow skips the delivery's step while the user's condition is False. But the old password has ended, and the
# order may take hours to notice that an administrator has enabled the user again. So the user's step delivers instead.


async def deliver_password_of_unready_user(
    ctx: StepContext,
    decision: Decision,
    generation: int | None,
    observed: Observed,
    deliver: Callable[[StepContext], Awaitable[Decision]],
) -> Decision:
    """Runs the delivery's step if the workflow will skip it, and the delivered password has been replaced.

    It returns `decision`, the result of the user's step, with a remark while the delivery is not finished.

    generation  the password's generation in the status fields of `decision`
    """
    if decision.verdict.status or not await _is_undelivered(ctx, generation, observed):
        return decision
    delivery = await deliver(replace(ctx, inputs=ctx.inputs.with_status(decision.fields)))
    if delivery.verdict.status:
        return decision
    if delivery.writes:
        ctx.note_skipped_write()
    message = f"{decision.verdict.message} The new password has not been delivered yet: {delivery.verdict.message}"
    return replace(decision, verdict=decision.verdict.model_copy(update={"message": message}))


async def _is_undelivered(ctx: StepContext, generation: int | None, observed: Observed) -> bool:
    """True if Keystone has this generation's password, and the delivered Secret has another one."""
    ref = ctx.inputs.ref
    user = ctx.children.find_owned(KORC_USER, "user", observed)
    if user is None or user.deleting or generation != passwords.generation_of(user):
        return False
    if generation == 1:
        # The first password replaces no earlier one, so its delivery can wait until the user is ready.
        return False
    if not passwords.is_current_applied(ctx.children, user):
        return False
    if passwords.is_unusable(ctx.children, user, delivered_reference(ref), observed):
        return False
    delivered = decode_value(await ctx.order_cluster.get(SECRET, ref.namespace, delivered_name(ref)), "password")
    if not delivered:
        return False
    return delivered != await read_value(ctx, ctx.children, f"{passwords.STEM}{generation}", "password")
