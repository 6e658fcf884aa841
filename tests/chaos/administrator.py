"""Keystone's administrator, who disables ordered users, checks that they stay disabled, and later enables them.

The product imports a user before it writes the user's child, and K-ORC then sends `enabled` as it was imported. A
change in Keystone between the import and K-ORC's request is lost, and a fault can stretch that time to minutes. So a
change counts as settled only when the imports from before it are gone, K-ORC has finished with the child, and Keystone
still shows the change. Until then the administrator repeats it. Afterwards nothing excuses an enabled user.
"""

import random
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from deploy.local import kube
from deploy.local.keystone_api import KeystoneError
from tests.chaos.auditor import Violation
from tests.chaos.bundles import Bundle
from tests.support.stack.services import RESOURCES, decoded
from tests.support.stack.stage import CP, Object, Stage, condition

_BAN_SECONDS = (20, 60)
_PAUSE_SECONDS = 10


@dataclass
class Ban:
    """One disabled user.

    ends           when the administrator enables the user again, in monotonic seconds
    lifted         the administrator has begun to enable the user
    older_imports  the uids of the imports that may predate the last change; None until Keystone has confirmed it
    """

    bundle: Bundle
    user_id: str
    ends: float
    lifted: bool = False
    settled: bool = False
    older_imports: set[str] | None = None


class Administrator:
    """`done` counts the actions. `on_ban` receives the bundle of each ban that has settled."""

    def __init__(self, stage: Stage, bundles: list[Bundle], seed: int, on_ban: Callable[[Bundle], None]) -> None:
        self.done = Counter[str]()
        self.bans: list[Ban] = []
        self.violations: list[Violation] = []
        self._stage, self._on_ban = stage, on_ban
        self._bundles = [each for each in bundles if each.sort in ("tenant", "service") and not each.contested]
        self._dice = random.Random(f"administrator {seed}")
        self._next_ban = 0.0

    async def act(self) -> None:
        """Follows the bans, and begins another if one is due."""
        await self.follow()
        if time.monotonic() < self._next_ban:
            return
        try:
            await self.ban(self._dice.choice(self._bundles), self._dice.uniform(*_BAN_SECONDS))
        except Exception:
            self.done["met a fault"] += 1

    async def ban(self, bundle: Bundle, seconds: float) -> None:
        """Does nothing if the bundle has no user, or a ban already."""
        if any(each.bundle is bundle for each in self.bans):
            return
        for user in await self._stage.keystone.users(name=bundle.name):
            self.bans.append(Ban(bundle, user["id"], ends=time.monotonic() + seconds))
            self.done["disabled"] += 1
            self._next_ban = time.monotonic() + _PAUSE_SECONDS
            await self._change(self.bans[-1])

    def end_bans(self) -> None:
        """`follow` checks each ban a last time, and then enables its user."""
        for ban in self.bans:
            ban.ends = 0

    async def follow(self) -> None:
        """Takes each ban one step further. A step that meets a fault is repeated by the next call."""
        for ban in list(self.bans):
            try:
                await self._follow(ban)
            except Exception:
                self.done["met a fault"] += 1

    async def _follow(self, ban: Ban) -> None:
        # The children are read first, so that Keystone's answer includes every request that K-ORC has finished.
        children = await self._children()
        user = await self._user(ban)
        if user is None:
            self.bans.remove(ban)
            self.done["deleted with its order"] += 1
        elif not ban.settled:
            await self._settle(ban, user, children)
        else:
            await self._check(ban, user)

        if ban in self.bans and not ban.lifted and time.monotonic() > ban.ends:
            ban.lifted, ban.settled = True, False
            await self._change(ban)

    async def _settle(self, ban: Ban, user: Object, children: list[Object]) -> None:
        if ban.older_imports is None:
            await self._change(ban)
            return
        if user["enabled"] != ban.lifted:
            self.done["overtaken by a write"] += 1
            await self._change(ban)
            return
        if ban.older_imports & _imports(ban, children) or not _korc_has_finished(ban, children):
            return
        if ban.lifted:
            self.bans.remove(ban)
            self.done["enabled"] += 1
        else:
            ban.settled = True
            self.done["settled"] += 1
            self._on_ban(ban.bundle)

    async def _check(self, ban: Ban, user: Object) -> None:
        if user["enabled"]:
            self._violated(ban, "is enabled again")
        elif await self._logs_in(ban):
            self._violated(ban, "can log in")
        else:
            self.done["found disabled"] += 1

    def _violated(self, ban: Ban, how: str) -> None:
        self.bans.remove(ban)
        text = f"{ban.bundle.name} ({ban.user_id}) {how} at {time.strftime('%H:%M:%S')}, although it was disabled"
        self.violations.append(Violation("unbanned", text))

    async def _change(self, ban: Ban) -> None:
        ban.older_imports = None
        await self._stage.keystone.request("PATCH", f"/users/{ban.user_id}", {"user": {"enabled": ban.lifted}})
        ban.older_imports = _imports(ban, await self._children())

    async def _logs_in(self, ban: Ban) -> bool:
        """Tries the delivered logins. Those of a later order of the name belong to another user."""
        for order in ban.bundle.orders:
            where = (order.cluster, "secrets", order.namespace, f"{order.name}-credentials")
            clouds = decoded(await kube.get(self._stage.stack, *where)).get("clouds.yaml")
            token = await self._stage.keystone.login_with(clouds) if clouds else None
            if token is not None and token["user"]["id"] == ban.user_id:
                return True
        return False

    async def _children(self) -> list[Object]:
        return await kube.items(self._stage.stack, "management", RESOURCES["User"], CP.namespace)

    async def _user(self, ban: Ban) -> Object | None:
        try:
            return (await self._stage.keystone.request("GET", f"/users/{ban.user_id}"))["user"]
        except KeystoneError as error:
            if error.status == 404:
                return None
            raise


def _imports(ban: Ban, children: list[Object]) -> set[str]:
    """The uids of the objects that import the user by its id."""
    return {each["metadata"]["uid"] for each in children if each["spec"].get("import", {}).get("id") == ban.user_id}


def _korc_has_finished(ban: Ban, children: list[Object]) -> bool:
    """True if K-ORC sends nothing for the user until the product writes its child again."""
    for child in children:
        if "resource" in child["spec"] and child.get("status", {}).get("id") == ban.user_id:
            progressing = condition(child, "Progressing")
            is_current = progressing.get("observedGeneration") == child["metadata"]["generation"]
            return is_current and progressing["status"] == "False"
    return False
