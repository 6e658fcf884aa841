"""Finds OpenBao's address in a store of External Secrets."""

from collections.abc import Awaitable, Callable, Mapping

from activities.api.kubernetes.kinds import SECRET_STORE, STORE_KINDS, Kind
from activities.api.planes.openbao import OpenBaoAddress, VaultProvider
from activities.clients.errors import OpenBaoError
from activities.clients.kube.cluster import Object

type Get = Callable[[Kind, str, str], Awaitable[Object | None]]
"""Reads an object of the management cluster."""


class UnsupportedProvider(OpenBaoError):
    """The plane's store has no `vault` provider, so OpenBao's address is unknown."""


async def openbao_address_or_default(get: Get, ref: Mapping[str, str], namespace: str) -> OpenBaoAddress:
    """Returns OpenBao's address from the plane's store, or CobaltCore's default if the store is missing."""
    return await openbao_address_in_store(get, ref, namespace) or OpenBaoAddress()


async def openbao_address_in_store(get: Get, ref: Mapping[str, str], namespace: str) -> OpenBaoAddress | None:
    """Returns OpenBao's address from the plane's store, or None if the store is missing.

    Raises `UnsupportedProvider`.
    """
    kind = STORE_KINDS.get(ref["kind"])
    if kind is None:
        return None
    raw = await get(kind, namespace if kind is SECRET_STORE else "", ref["name"])
    if raw is None:
        return None
    provider = (raw.get("spec") or {}).get("provider") or {}
    if provider and "vault" not in provider:
        name = f"{namespace}/{ref['name']}" if kind is SECRET_STORE else ref["name"]
        raise UnsupportedProvider(
            f"{ref['kind']} {name} has spec.provider.{min(provider)}, but database orders read OpenBao's address from"
            " spec.provider.vault: set spec.secretStoreRef of the ControlPlane to a store with that provider",
            transient=False,
        )
    return OpenBaoAddress.from_provider(VaultProvider.model_validate(provider.get("vault") or {}))
