"""Decides whether a teardown or `revoke` can use OpenBao, and logs in.

It needs OpenBao's address and the ControlPlane's client certificate. If the ControlPlane is gone, no later
reconciliation follows, so a failed request also counts as unusable instead of blocking the deletion.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import partial

from activities.api.kubernetes.kinds import SECRET, VAULT_DYNAMIC_SECRET
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.planes.openbao import CLIENT, OpenBaoAddress, VaultProvider
from activities.clients.errors import NotServed, OpenBaoError
from activities.clients.openbao.sessions import SessionReader
from activities.clients.openbao.stores import UnsupportedProvider, openbao_address_in_store, openbao_address_or_default
from activities.kinds.mariadbdatabase import manifests
from activities.kinds.mariadbdatabase.steps.context import (
    DatabaseContext,
    is_issued,
    open_session,
    reissuing_untrusted_certificate,
)
from activities.kinds.mariadbdatabase.steps.record import read_record

_DEFAULT_STORE = {"kind": "ClusterSecretStore", "name": "openbao-cluster-store"}
"""The store that CobaltCore uses when the ControlPlane is gone."""


class OpenBaoUnusable(Exception):
    """The work has to continue without OpenBao."""

    def __init__(self, cause: str, *, may_pass: bool = False) -> None:
        super().__init__(cause)
        self.may_pass = may_pass


@asynccontextmanager
async def usable_openbao(ctx: DatabaseContext) -> AsyncIterator[SessionReader]:
    """Logs in to OpenBao, or raises `OpenBaoUnusable`."""
    # This also extends the deadline, which an earlier session may have used up.
    await ctx.writer.check()
    client = await require_certificate(ctx)
    address = await _find_address(ctx)
    if address is None:
        raise OpenBaoUnusable("no secret store provides OpenBao's address")
    try:
        async with reissuing_untrusted_certificate(ctx), open_session(ctx, address, client) as session:
            yield session
    except OpenBaoError as error:
        if not ctx.plane_is_gone:
            raise
        raise OpenBaoUnusable(f"a request to OpenBao failed: {error}") from None


async def read_ahead(ctx: DatabaseContext) -> None:
    """Reads in one round trip what a revocation needs from the management cluster. A later read raises any error."""
    namespace, name = ctx.inputs.order.plane_namespace, manifests.credentials_name(ctx.inputs.ref)
    objects = ((SECRET, CLIENT), (SECRET, name), (VAULT_DYNAMIC_SECRET, name))
    reads = (ctx.read_once(ctx.management, kind, namespace, name) for kind, name in objects)
    await asyncio.gather(*reads, read_record(ctx), _find_address(ctx), return_exceptions=True)


async def require_certificate(ctx: DatabaseContext) -> dict[str, bytes]:
    """Returns the data of the client certificate's Secret. Raises `OpenBaoUnusable`."""
    client = decode_secret_data(await ctx.read_once(ctx.management, SECRET, ctx.inputs.order.plane_namespace, CLIENT))
    if not is_issued(client):
        raise OpenBaoUnusable("the OpenBao client certificate is gone", may_pass=True)
    return client


async def _find_address(ctx: DatabaseContext) -> OpenBaoAddress | None:
    """Returns the address of the OpenBao that has issued the order's credentials.

    The ControlPlane's store has it, or else the order's generator. Returns None if the order has no generator and the
    store uses another provider, or if External Secrets is neither installed nor needed.
    """
    namespace = ctx.inputs.order.plane_namespace
    store_ref = ctx.inputs.plane.store_ref if ctx.inputs.plane else _DEFAULT_STORE
    get = partial(ctx.read_once, ctx.management)
    try:
        if ctx.inputs.plane is not None:
            with suppress(UnsupportedProvider):
                if address := await openbao_address_in_store(get, store_ref, namespace):
                    return address
        name = manifests.credentials_name(ctx.inputs.ref)
        if generator := await get(VAULT_DYNAMIC_SECRET, namespace, name):
            return OpenBaoAddress.from_provider(VaultProvider.model_validate(generator["spec"]["provider"]))
        return await openbao_address_or_default(get, store_ref, namespace)
    except UnsupportedProvider:
        return None
    except NotServed:
        if ctx.needs_operators:
            raise
        return None
