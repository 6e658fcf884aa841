"""Reads and rotates the password of a KeystoneService's account."""

from base64 import b64decode

from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from activities.keystone.logins.passwords import GENERATION
from activities.kinds.keystoneservice import delivery
from tests.support.services import Registered


async def nudge(registered: Registered, ref: OrderRef, value: str = "") -> Object:
    """Requests a new password as a user would."""
    hand, name = registered.hand(ref, "user")
    mark = {"metadata": {"annotations": {GENERATION: value}}}
    return await registered.admin.patch(hand.kind, registered.world.plane_ns, name, mark)


async def password(registered: Registered, ref: OrderRef, generation: int = 1) -> str | None:
    data = await registered.secret(registered.world.plane_ns, delivery.password_name(ref, generation))
    return None if data is None else b64decode(data["password"]).decode()
