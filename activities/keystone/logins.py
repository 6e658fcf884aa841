"""Reads what a delivered Keystone login needs beyond its credential, and builds the Secret's values."""

from __future__ import annotations

from dataclasses import dataclass, replace

from activities.delivery.backup import Values, text_of
from activities.step.context import StepContext
from workflows.api.kinds import SECRET
from workflows.api.secret import LoginSecretSpec
from workflows.delivery.secret import delivered_name
from workflows.logins import formats, legacy
from workflows.logins.clouds import CACERT, DOCUMENT, Cloud


@dataclass(frozen=True)
class Consumer:
    """The readers of an order's Secret. `authority` is Keystone's own CA certificate, or empty."""

    cloud: Cloud
    block: LoginSecretSpec | None
    authority: str

    def additional(self, login: Values) -> Values:
        return formats.additional(self.cloud, login, self.block, self.authority)


async def consumer_of(ctx: StepContext, block: LoginSecretSpec | None, secret: str, source_namespace: str) -> Consumer:
    """`secret` is the password or the credential's secret. `source_namespace` has the order's source Secret."""
    cloud, authority = Cloud.of(ctx.plane, ctx.inputs.ref.cluster), await _delivered_authority(ctx)
    if block is not None:
        cloud = replace(cloud, name=block.cloud_name or cloud.name, ca_file=block.ca_file if authority else "")
    elif not ctx.plane.external and cloud.interface != "internal":
        source = await ctx.management.get(SECRET, source_namespace, ctx.children.name("source"))
        cloud = legacy.with_delivered_interface(cloud, text_of(source, DOCUMENT), secret)
    return Consumer(cloud, block, authority)


async def authority_of(ctx: StepContext) -> str | None:
    """Keystone's own CA certificate: the plane's bundle, or else K-ORC's. None while its Secret is missing."""
    plane = ctx.plane
    _, bundle = plane.keystone_bundle
    if bundle.name:
        secret = await ctx.management.get(SECRET, plane.namespace, bundle.name)
        return text_of(secret, bundle.key or "ca.crt") or None
    if plane.keystone_id:
        return ""  # the probed login has no CA
    secret = await ctx.management.get(SECRET, plane.namespace, plane.cred_ref["secretName"])
    return None if secret is None else text_of(secret, CACERT)


async def _delivered_authority(ctx: StepContext) -> str:
    """While the plane's certificate is missing, the delivered one stays."""
    if (authority := await authority_of(ctx)) is not None:
        return authority
    ref = ctx.inputs.ref
    return text_of(await ctx.home.get(SECRET, ref.namespace, delivered_name(ref)), CACERT)
