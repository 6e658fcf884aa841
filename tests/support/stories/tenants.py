"""Two tenants and a service account, and what their credentials can do.

Each tenant has a user, a project, a role assignment and an application credential. Every credential that was ever
delivered is tried after every turn.
"""

import time
from base64 import b64decode
from contextlib import suppress
from functools import cache

from activities.api.kubernetes.kinds import CONTROL_PLANE, SECRET
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from tests.support.clouds import clouds_in
from tests.support.fakes.external_secrets import FakeExternalSecrets
from tests.support.fakes.keystone import ADMIN_PASSWORD, INSTALLATION, Refused, Token
from tests.support.registry import REGISTRY
from tests.support.stories import left_out
from tests.support.stories.snapshots import begun_test
from tests.support.stories.story import RESTORES, KeystoneStory, Story, event, ready
from tests.support.tenants import CREDENTIAL, PROJECT, ROLE, SERVICE, USER, prefix
from tests.support.world import World

_PARTS = {"user": USER, "project": PROJECT, "role": ROLE, "credential": CREDENTIAL}
_NAMES = ("the name of the first user", "that name in capitals", "that name after a space",
          "the name of the service's child", "the service's interim name")  # fmt: skip


class Tenants(KeystoneStory):
    """The orders `one` and `two` stand for whole tenants. Events on single orders concern the tenant `one`.

    abandoned  orders whose finalizer was removed by hand, until they are served again
    changed    a test has changed a login in Keystone by hand. No event sets it
    reapplies  a GitOps tool creates each order of the first tenant as soon as it is gone
    """

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.service = OrderRef(kind=SERVICE, cluster="", namespace=self.tenant, name="billing")
        self.backups = FakeExternalSecrets(self.admin, self.plane)
        self.delivered: dict[tuple[OrderRef, str], dict[str, str]] = {}
        self.abandoned: set[OrderRef] = set()
        self.changed = False
        self.reapplies = False
        self.keystone.lockout_after = 5

    def part(self, tenant: str, part: str) -> OrderRef:
        return _part(self.tenant, tenant, part)

    def refs(self, name: str) -> list[OrderRef]:
        return [*(self.part(name, part) for part in _PARTS), *([self.service] if name == "two" else [])]

    async def begins(self) -> None:
        await super().begins()
        entry = {"namespace": self.tenant, "allowedRoles": ["member", "reader"]}
        await self.admin.patch(CONTROL_PLANE, self.plane, "cp", {"spec": {"namespaceAssignments": [entry]}})
        await self.is_placed("one")
        await self.turns(14)
        assert ready(await self.world.live(self.part("one", "credential")))
        await self.backup_is_made()

    async def others_act(self) -> None:
        if self.reapplies:
            await self.is_placed("one")
        await super().others_act()
        await self.backups.turn()
        await self.registered.eso.turn()

    def _pair(self, tenant: str) -> Object:
        return {f"{part}Ref": {"name": f"{tenant}-{part}"} for part in ("user", "project")}

    # -- tenants ----------------------------------------------------------------------------------------------------

    @event("the order {!r} is placed", *Story.orders, weight=2)
    async def is_placed(self, name: str) -> None:
        await self.order(self.part(name, "user"))
        await self.order(self.part(name, "project"))
        await self.order(self.part(name, "role"), role="member", **self._pair(name))
        await self.order(self.part(name, "credential"), **self._pair(name))

    @event("the service is placed", weight=3)
    async def service_is_placed(self) -> None:
        await self.order(self.service, account={"project": {"name": "billing", "create": True}, "roles": ["admin"]})

    @event("the second tenant orders a user under {}", *_NAMES)
    async def user_is_named(self, name: str) -> None:
        uid = ((await self.world.find(self.service)) or {"metadata": {"uid": "0"}})["metadata"]["uid"]
        spellings = ("one-user", "ONE-USER", " one-user", f"{prefix(self.service)}user", f"C5C3-new-{uid}")
        await self.order(self.part("two", "user"), userName=spellings[_NAMES.index(name)])

    @event("the {} is deleted", *_PARTS, weight=2)
    async def part_is_deleted(self, part: str) -> None:
        await self.delete_order(self.part("one", part))

    @event("the first tenant is deleted, and applied again in every turn", weight=2)
    async def is_applied_during_deletion(self) -> None:
        await self.delete("one")
        self.reapplies = True
        await self.turns(30, 1)
        self.reapplies = False

    @event("the role and the credential are deleted", weight=2)
    async def access_is_withdrawn(self) -> None:
        await self.part_is_deleted("credential")
        await self.part_is_deleted("role")

    @event("the role is replaced by force with {}", "member", "reader")
    async def role_is_replaced(self, role: str) -> None:
        """Its finalizer is removed by hand, as people do when a deletion waits."""
        ref = self.part("one", "role")
        if await self.strip(ref):
            self.abandoned.add(ref)
        await self.order(ref, role=role, **self._pair("one"))

    @event("the second user loses its finalizer, and is ordered again as {!r}", " glance", "another")
    async def user_is_ordered_again(self, name: str) -> None:
        ref = self.part("two", "user")
        await self.strip(ref)
        await self.order(ref, userName=name)

    @event("the {} gets a new generation", "user", "credential", weight=2)
    async def is_rotated(self, part: str) -> None:
        ref, field = self.part("one", part), "passwordGeneration" if part == "user" else "credentialGeneration"
        if (live := await self.world.find(ref)) is not None:
            await self.edit(ref, **{field: live["spec"].get(field, 1) + 1})

    @event("the user and the credential get new generations", weight=2)
    async def both_are_rotated(self) -> None:
        await self.is_rotated("credential")
        await self.is_rotated("user")

    @event("the credential is restricted to {}", "member", "reader", "a request", "nothing", weight=2)
    async def credential_is_restricted(self, to: str) -> None:
        if not self.keystone.list("Service", {"type": "compute"}):
            self.keystone.create("Service", {"name": "nova", "type": "compute"}, INSTALLATION)
        roles = [to] if to in ("member", "reader") else None
        rules = [{"service": "compute", "method": "GET", "path": "/v2.1/servers"}] if to == "a request" else None
        if await self.world.find(ref := self.part("one", "credential")) is not None:
            await self.edit(ref, roles=roles, accessRules=rules)

    @event("the credential's grace period is set to zero")
    async def grace_ends(self) -> None:
        if await self.world.find(ref := self.part("one", "credential")) is not None:
            await self.edit(ref, rotation={"gracePeriod": "0s"})

    @event("the credential is lost and restored {}", *RESTORES, weight=2)
    async def credential_is_restored(self, how: str) -> None:
        """Into a tenant that still has its user and project."""
        ref = self.part("one", "credential")
        saved = any((kind.kind, live["metadata"]["name"]) == (ref.kind, ref.name) for kind, live in self._saved)
        if saved and await self.world.find(ref) is not None:
            await self.is_restored_as([ref], how)

    @event("the user is lost and restored {}", *RESTORES)
    async def user_is_restored(self, how: str) -> None:
        ref = self.part("one", "user")
        live = await self.world.find(ref)
        if live and any(saved["metadata"]["uid"] == live["metadata"]["uid"] for _, saved in self._saved):
            await self.is_restored_as([ref], how)

    # -- Keystone and its administrator -----------------------------------------------------------------------------

    @event("the administrator disables the user", weight=2)
    async def user_is_disabled(self) -> None:
        for id_ in self.keystone.list("User", {"name": "one-user", "enabled": True}):
            self.keystone.rows[id_].fields["enabled"] = False
            self.disabled.add(id_)

    @event("the user is locked out for 150 seconds, just when its credential is rotated", weight=2)
    async def user_is_locked_out(self) -> None:
        self.lock_out("one-user", 150)
        self.korc.restart()  # it forgets its tokens
        await self.is_rotated("credential")

    def lock_out(self, name: str, seconds: float) -> None:
        for id_ in self.keystone.list("User", {"name": name}):
            self.keystone.locked_until[id_] = time.monotonic() + seconds

    def user_is_being_written(self) -> bool:
        """True from the import that precedes a write to the first tenant's User until K-ORC has sent that write."""
        name = f"{prefix(self.part('one', 'user'))}user"
        users = [
            live
            for (plural, _, each), live in self.admin.objects.items()
            if plural == "users" and each.startswith(name)
        ]
        return any(live["metadata"]["name"] != name or not _idle(live) for live in users)

    @event("the administrator enables the user")
    async def user_is_enabled(self) -> None:
        for id_ in self.disabled & self.keystone.rows.keys():
            self.keystone.rows[id_].fields["enabled"] = True
        self.disabled.clear()

    @event("the administrator renames the project")
    async def project_is_renamed(self) -> None:
        for id_ in self.keystone.list("Project", {"name": "one-project"}):
            self.keystone.rows[id_].fields["name"] = f"renamed-{id_}"

    @event("Keystone refuses the plane's admin password")
    async def admin_password_changes(self) -> None:
        self.keystone.rows[self.keystone.id_of("User", "admin")].secret = "another"

    async def heals(self) -> None:
        await super().heals()
        self.backups.sealed = self.registered.eso.sealed = ""
        for ref in self.abandoned:  # only an order of the same name removes what was abandoned
            await self.order(ref, role="member", **self._pair("one"))
        self.keystone.rows[self.keystone.id_of("User", "admin")].secret = ADMIN_PASSWORD["password"]

    async def rests(self) -> None:
        """After a revoke request, it also waits for the next try of a refused login."""
        await super().rests()
        if self.keystone.locked_until and await self._is_login_refused():
            await self.turns(1, 6 * 3600)
            await super().rests()

    async def _is_login_refused(self) -> bool:
        live = await self.world.find(self.part("one", "credential"))
        return "may be locked out" in str(live and live.get("status"))

    # -- invariants -------------------------------------------------------------------------------------------------

    async def holds(self) -> None:
        await super().holds()
        assert "glance" not in self.keystone.names("User"), "a tenant has a reserved user"
        for id_ in self.disabled & self.keystone.rows.keys():
            assert not self.keystone.rows[id_].fields["enabled"], "a user that was disabled is enabled again"
        if not self.changed:
            users = self.keystone.rows.keys() & +self.keystone.wrong_passwords
            assert all(self.keystone.rows[each].maker == INSTALLATION for each in users), "a former password was sent"
        for ref in self.all_refs():
            if auth := await self.auth(ref):
                self.delivered[ref, str(auth)] = auth
            if (live := await self.world.find(ref)) is not None and ready(live):
                self.abandoned.discard(ref)
        for (ref, _), auth in self.delivered.items():
            if token := self._token(auth):
                assert await self.world.find(ref), f"a credential of {ref.name!r} outlives its order"
                owner = ref if ref.kind == SERVICE else self.part(ref.name.partition("-")[0], "user")
                maker = self.keystone.rows[token.user].maker
                assert maker == f"User {prefix(owner)}user", f"{ref.name!r} logs in as the user of {maker}"
        for tenant in self.orders:
            await self._only_ordered_roles(tenant)

    async def _only_ordered_roles(self, tenant: str) -> None:
        ref, maker = self.part(tenant, "role"), f"User {prefix(self.part(tenant, 'user'))}user"
        orders = [await self.world.find(self.part(name, "role")) for name in self.orders]
        ordered = {
            live["spec"]["role"] for live in orders if live and live["spec"]["userRef"]["name"].startswith(tenant)
        }
        rows = self.keystone.rows
        granted = [row.fields for row in rows.values() if row.kind == "RoleAssignment"]
        roles = {rows[each["roleID"]].fields["name"] for each in granted if rows[each["userID"]].maker == maker}
        if not self._excuses(ref in self.abandoned, left_out.FINALIZER_REMOVED):
            assert roles <= ordered, f"the tenant {tenant!r} has the roles {roles}, not {ordered}"

    def _excuses(self, is_the_case: object, limit: left_out.LeftOut) -> bool:
        return bool(is_the_case) and limit in self.left_out

    async def holds_in_the_end(self) -> None:
        """Deletions that other orders hold end with these orders, which `nothing_is_left` checks."""
        if self.keystone.locked_until:
            assert not await self._is_login_refused(), "the lockout has passed, and the login is not tried again"
        await self._no_order_holds_its_predecessor()
        for ref in self.all_refs():
            live, auth = await self.world.find(ref), await self.auth(ref)
            served = live and ready(live) and "deletionTimestamp" not in live["metadata"]
            is_disabled = ref.name.startswith("one-") and self.disabled & self.keystone.rows.keys()
            excused = self.changed or self._excuses(
                is_disabled and not self.resyncs.is_complete, left_out.UNNOTICED_CHANGE
            )
            if served and REGISTRY[ref.kind].delivers_secret and not excused:
                assert auth, f"{ref.name!r} is Ready without a credential"
                assert self._token(auth), f"{ref.name!r} is Ready, and its credential is refused"
                if ref.kind == CREDENTIAL:
                    made = self.keystone.rows[auth["application_credential_id"]].fields
                    assert made.get("accessRules") == live["spec"].get("accessRules"), "it has other access rules"
                    roles = sorted(self.keystone.token_for(auth).roles)
                    assert roles == live["spec"].get("roles", roles), "it has other roles"

    async def is_served_again(self, ref: OrderRef) -> None:
        role = await self.world.find(self.part(ref.name.partition("-")[0], "role"))
        holds_its_role = ref.kind == CREDENTIAL and role is not None and "deletionTimestamp" in role["metadata"]
        if self._excuses(holds_its_role, left_out.DELETED_ROLE_REVOKED):
            assert (await reported(self, ref))[0] == "NoRoleOnProject"
        else:
            await super().is_served_again(ref)

    async def _no_order_holds_its_predecessor(self) -> None:
        """A deletion that still waits needs a live order from before it, or the children that one has left."""
        metas = [live["metadata"] for ref in self.refs("one") if (live := await self.world.find(ref))]
        deleted = [meta["deletionTimestamp"] for meta in metas if "deletionTimestamp" in meta]
        created = [meta["creationTimestamp"] for meta in metas if "deletionTimestamp" not in meta]
        if deleted and created and not (self.abandoned or self.was_restored):
            assert min(created) <= max(deleted), "a deletion waits for an order that was applied after it"

    async def auth(self, ref: OrderRef) -> dict[str, str]:
        secret = await self.admin.get(SECRET, ref.namespace, f"{ref.name}-credentials")
        if secret is None:
            return {}
        (cloud,) = clouds_in(b64decode(secret["data"]["clouds.yaml"])).values()
        return cloud["auth"]

    def _token(self, auth: dict[str, str]) -> Token | None:
        """Also during an outage, because the access returns with Keystone."""
        with suppress(Refused):
            return self.keystone.token_for(auth)
        return None


@cache
def _part(namespace: str, tenant: str, part: str) -> OrderRef:
    return OrderRef(kind=_PARTS[part], cluster="", namespace=namespace, name=f"{tenant}-{part}")


def _idle(child: Object) -> bool:
    conditions = (child.get("status") or {}).get("conditions") or []
    progressing = next((each for each in conditions if each["type"] == "Progressing"), {})
    if child["spec"]["resource"].get("enabled") is False and progressing.get("reason") != "Success":
        # An error has stopped K-ORC before it could disable the user.
        return False
    return progressing.get("status") == "False" and progressing["observedGeneration"] == child["metadata"]["generation"]


def story_test(test):
    """Runs the test on the virtual clock, once the first tenant is Ready."""
    return begun_test(Tenants, test)


async def reported(story, ref):
    """Reason and message of the first condition that is False, or of Ready."""
    conditions = await story.world.conditions(ref)
    overall = conditions.pop("Ready")
    worst = next((each for each in conditions.values() if each["status"] != "True"), overall)
    return worst["reason"], worst["message"]


def roles_of(story, user):
    rows = story.keystone.rows
    granted = story.keystone.list("RoleAssignment", {"userID": story.keystone.id_of("User", user)})
    return [rows[rows[id_].fields["roleID"]].fields["name"] for id_ in granted]
