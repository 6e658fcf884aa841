"""Clients that read every delivered Secret and log in with it, throughout a run."""

from collections import Counter
from dataclasses import dataclass, field

from deploy.local import kube
from tests.chaos.bundles import Bundle
from tests.support.stack.kinds import DELIVERING
from tests.support.stack.services import decoded
from tests.support.stack.stage import Placed, Stage
from tests.support.stack.vhosts import opens


@dataclass
class Login:
    """A credential that was delivered to the order with this uid. `ended` once it was refused after the order."""

    order: Placed
    uid: str
    values: dict[str, str] = field(repr=False)
    ended: bool = False


class Clients:
    """`done` counts the attempts by their result, and `outlived` has the orders whose access has outlived them."""

    def __init__(self, stage: Stage, bundles: list[Bundle]) -> None:
        self.done = Counter[str]()
        self.outlived: set[str] = set()
        self._stage = stage
        self._orders = [order for each in bundles for order in each.orders if order.body["kind"] in DELIVERING]
        self._logins: list[Login] = []

    async def round(self) -> None:
        for order in self._orders:
            try:
                await self.visit(order)
            except Exception:
                self.done["unanswered"] += 1

    async def visit(self, order: Placed) -> bool:
        """Tries the credentials of the order's predecessors, and the delivered one. True if that works."""
        uid = ((await order.live()) or {}).get("metadata", {}).get("uid", "")
        for old in [each for each in self._logins if each.order is order and each.uid != uid and not each.ended]:
            if await self._works(order, old.values):
                self.outlived.add(order.workflow_id)
            old.ended = True
        secret = await kube.get(
            self._stage.stack, order.cluster, "secrets", order.namespace, f"{order.name}-credentials"
        )
        if not (values := decoded(secret)):
            return False
        self._stage.secrets |= {values[key] for key in ("password", "application_credential_secret") if key in values}
        is_new = not any(each.order is order and each.values == values for each in self._logins)
        # The order may have been replaced between the two reads.
        if is_new and uid and uid == ((await order.live()) or {}).get("metadata", {}).get("uid"):
            self._logins.append(Login(order, uid, values))
        works = await self._works(order, values)
        self.done["logged in" if works else "refused"] += 1
        return works

    async def _works(self, order: Placed, values: dict[str, str]) -> bool:
        if "transport_url" in values:
            return await opens(values["transport_url"])
        if "clouds.yaml" in values:
            return await self._stage.keystone.login_with(values["clouds.yaml"]) is not None
        return await order.logs_in(values)
