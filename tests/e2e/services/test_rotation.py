"""Passwords that change, delivery that is disturbed, and the command line by which people ask for both."""

import asyncio
import hashlib
from collections.abc import Callable

import pytest

from deploy.local import kube
from tests.support.stack.services import (
    FETCHES,
    PUSHES,
    SECRETS,
    Service,
    account,
    catalog,
    with_account,
)
from tests.support.stack.stage import Object, Stage, condition, until

pytestmark = pytest.mark.timeout(600)
Register = Callable[..., Service]
PUSH_HASH, FORCE_SYNC = "c5c3.io/keystoneservice-push-hash", "external-secrets.io/force-sync"


@pytest.mark.row("A20", "A19")
async def test_every_part_of_the_delivery_is_restored_after_a_deletion_or_an_edit(
    real_stack: Stage, register: Register
) -> None:
    """Each piece of it in turn, on an order of its own: the consumer Secret, the source, both delivery objects."""
    stack = real_stack.stack
    pieces = ("consumer-deleted", "consumer-edited", "source-deleted", "source-edited", "push-deleted",
              "fetch-deleted", "push-edited", "password-deleted")  # fmt: skip
    orders = {piece: with_account(register, piece) for piece in pieces}
    await asyncio.gather(*(each.place() for each in orders.values()))
    await asyncio.gather(*(each.is_ready() for each in orders.values()))
    before = {piece: await each.credentials() for piece, each in orders.items()}
    garbled: Object = {"data": {"password": "Z2FyYmxlZA=="}}

    async def act(piece: str, service: Service) -> None:
        what, _, how = piece.partition("-")
        credentials = f"{service.name}-credentials"
        where = {
            "consumer": (SECRETS, "team-a", credentials),
            "source": (SECRETS, "team-a", f"{service.prefix}source"),
            "push": (PUSHES, "team-a", f"{service.prefix}backup"),
            "fetch": (FETCHES, "team-a", credentials),
            "password": (SECRETS, "openstack", f"{service.prefix}password-v1"),
        }[what]
        if how == "deleted":
            await real_stack.delete("management", *where)
        else:
            change = {"spec": {"deletionPolicy": "None"}} if what == "push" else garbled
            await kube.patch(stack, "management", *where, change)

    await asyncio.gather(*(act(piece, each) for piece, each in orders.items()))

    async def restored(piece: str, service: Service) -> None:
        """Waits until everything is restored. An unrecoverable password is replaced."""

        async def look() -> Object:
            stored, source = await service.stored(), await service.child("Secret", "source")
            live, passwords = await service.live(), await service.passwords()
            return {
                "delivered": await service.credentials(), "stored": ((stored or {}).get("data") or {}),
                "source": bool(source), "ready": condition(live, "Ready").get("status"), "passwords": passwords,
                "push": (await service.push_secret() or {}).get("spec", {}).get("deletionPolicy"),
            }  # fmt: skip

        def holds(seen: Object) -> bool:
            if len(seen["passwords"]) != 1:
                return False
            (generation, password) = next(iter(seen["passwords"].items()))
            wanted = before[piece] if piece != "password-deleted" else seen["delivered"]
            return bool(
                seen["delivered"] == wanted
                and seen["delivered"].get("password") == password == seen["stored"].get("password")
                and seen["source"]
                and seen["ready"] == "True"
                and seen["push"] == "Delete"
                and generation == (2 if piece == "password-deleted" else 1)
            )

        await until(look, holds)

    await asyncio.gather(*(restored(*each) for each in orders.items()))
    for each in orders.values():
        assert await each.logs_in() is not None


@pytest.mark.row("T02")
async def test_impossible_rotation_is_refused_with_the_reason(real_stack: Stage, register: Register) -> None:
    bare = register("bare", catalog=catalog())
    refused = register("admin", account=lambda name: account(name, userName="admin"))
    await asyncio.gather(bare.place(), refused.place())
    await asyncio.gather(bare.is_ready(), refused.reads("account", "ServiceAccountCollision"))
    with pytest.raises(AssertionError, match="declares no account"):
        await bare.update("rotate")
    with pytest.raises(AssertionError, match="has no user or credential yet"):
        await refused.update("rotate")


@pytest.mark.row("A18", "A19", "A20")
async def test_secret_is_pushed_and_fetched_only_when_it_changes(real_stack: Stage, register: Register) -> None:
    service = await register("pushed", account=lambda name: account(f"{name}-project", "member")).place()
    await service.is_ready()
    await service.quiet()  # External Secrets may still write its status
    await _is_what_was_pushed(service)

    before = await _pieces(service)
    for _ in range(10):
        await service.resync()
    assert await _pieces(service) == before, "ten passes moved something"

    await service.handle.execute_update("rotate", result_type=dict)
    await service.is_ready()
    after = await _is_what_was_pushed(service)
    assert after["PushSecret"] != before["PushSecret"]
    assert after["ExternalSecret"] != before["ExternalSecret"]

    await real_stack.delete("management", "secrets", service.namespace, f"{service.prefix}source")
    await until(lambda: service.child("Secret", "source"), lambda found: found is not None)
    await service.is_ready()
    await _is_what_was_pushed(service)
    assert await service.logs_in() is not None


async def _pieces(service: Service) -> dict[str, tuple[str, Object]]:
    """Version and annotations of all that is delivered."""
    found = {
        "PushSecret": await service.push_secret(),
        "ExternalSecret": await service.external_secret(),
        "source": await service.child("Secret", "source"),
        "consumer": await service.consumer(),
        "user": await service.child("User", "user"),
    }
    return {
        name: ((one or {})["metadata"]["resourceVersion"], (one or {})["metadata"].get("annotations") or {})
        for name, one in found.items()
    }


async def _is_what_was_pushed(service: Service) -> dict[str, tuple[str, Object]]:
    """Both annotations match the delivered document, and OpenBao stores it."""
    delivered = await service.credentials()
    clouds = delivered["clouds.yaml"]
    digest, pieces = hashlib.sha256(f"{clouds}{delivered['cacert']}".encode()).hexdigest(), await _pieces(service)
    assert pieces["PushSecret"][1][PUSH_HASH] == digest
    push = await service.push_secret()
    assert pieces["ExternalSecret"][1][FORCE_SYNC] == f"{digest}/{(push or {})['status']['syncedResourceVersion']}"
    assert ((await service.stored()) or {})["data"]["clouds.yaml"] == clouds
    return pieces
