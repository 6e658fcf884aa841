"""Two MariaDBDatabases for one schema, and people who use that name as well."""

import time

from activities.api.kubernetes.kinds import DATABASE, LEASE, MARIADB_DATABASE, SECRET
from activities.api.planes.openbao import CLIENT
from activities.api.specs.mariadbdatabase import REFRESH
from activities.kinds.mariadbdatabase import manifests
from tests.support.databases import Ordering
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.mariadb import Schema, order_of
from tests.support.stories import left_out
from tests.support.stories.story import Story, event, ready
from tests.support.world import World

SCHEMA = "invoices"


class Databases(Story):
    """Orders for the schema `invoices`. The first deletes its schema, the second retains it."""

    kind = MARIADB_DATABASE

    def __init__(self, korc: str, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.ordering = Ordering(self.world)
        self.mariadb, self.engine = self.ordering.mariadb, self.ordering.openbao
        self.has_programs = False
        self._retained: Schema | None = None
        self._abandoned: set[str] = set()
        self._deleted_by_hand: set[str] = set()
        self._certificate_lost_at: float | None = None
        self._certificate_due = 0.0
        self._unrevoked: set[str] = set()

    async def begins(self) -> None:
        await super().begins()
        await self.ordering.flip("True")
        await self.ordering.server()

    async def place(self, name: str) -> None:
        policy = "Delete" if name == self.orders[0] else "Retain"
        await self.ordering.order(name, databaseName=SCHEMA, deletionPolicy=policy)

    async def others_act(self) -> None:
        if time.monotonic() >= self._certificate_due:
            await self.ordering.certificate()
            self._certificate_lost_at = None
        await self._note_orders_that_may_give_up()
        if left_out.DROPPED_BY_NAME in self.left_out and await self._operator_drops_foreign_schema():
            await self.somebody_drops()
        await self.ordering.operator.turn()
        await self.ordering.eso.turn()
        if self.has_programs:
            await self._programs_work()

    async def _programs_work(self) -> None:
        """Each order's program connects with the delivered login, and creates a view."""
        for name in self.orders:
            if await self.ordering.secret(self.ref(name)) is None:
                continue
            user = (await self.ordering.delivered(self.ref(name))).get("username")
            if user in self.mariadb.users and not any(one.user == user for one in self.mariadb.connections):
                self.mariadb.connect(user)
                there = self.mariadb.schemas.get(SCHEMA)
                if there is not None and there.maker == self._maker(name):
                    there.definers.add(user)

    @event("the tenants start their programs", weight=4)
    async def programs_start(self) -> None:
        self.has_programs = True

    async def _note_orders_that_may_give_up(self) -> None:
        """A deletion may go on without the revocation once the certificate has been missing for five minutes."""
        if self._certificate_lost_at is None or time.monotonic() - self._certificate_lost_at < 299:
            return
        for name in self.orders:
            if (live := await self.find(name)) is not None and "deletionTimestamp" in live["metadata"]:
                self._unrevoked.add(name)

    async def _operator_drops_foreign_schema(self) -> bool:
        """True if mariadb-operator is about to drop another's schema for a Database that was deleted by hand."""
        there = self.mariadb.schemas.get(SCHEMA)
        if there is None or not (self.mariadb.up and self.ordering.operator.healthy):
            return False
        return any(
            live["spec"]["cleanupPolicy"] == "Delete" and there.maker != order_of(live["metadata"]["name"])
            for live in (await self.admin.list(DATABASE, self.plane))["items"]
            if live["metadata"]["uid"] in self._deleted_by_hand
        )

    async def keystone_stops(self) -> None:
        """Not an event here, like the next five, because databases do not use Keystone."""

    async def keystone_answers(self) -> None: ...

    async def gateway_answers(self, status: str) -> None: ...

    async def korc_hesitates(self) -> None: ...

    async def korc_restarts(self) -> None: ...

    async def cloud_is_renamed(self) -> None: ...

    @event("the order {!r} is placed, and deleted a minute later", *Story.orders, weight=3)
    async def comes_and_goes(self, name: str) -> None:
        await self.is_placed(name)
        await self.turns(6)
        await self.delete(name)

    @event("the order {!r} is placed, backed up a minute later, and deleted", *Story.orders)
    async def is_backed_up_and_goes(self, name: str) -> None:
        await self.is_placed(name)
        await self.turns(6)
        await self.backup_is_made()
        await self.delete(name)

    @event("somebody removes the finalizer of the deleted order {!r}", *Story.orders)
    async def finalizer_is_removed(self, name: str) -> None:
        live = await self.find(name)
        if live is not None and "deletionTimestamp" in live["metadata"]:
            await self.admin.patch(self.kind, self.tenant, name, {"metadata": {"finalizers": None}})
            self._abandoned.add(name)

    @event("a replica is down", weight=3)
    async def replica_stops(self) -> None:
        """The server answers, but mariadb-operator holds its Databases."""
        self.ordering.operator.healthy = False
        await self.ordering.server("False")

    @event("the replica is back")
    async def replica_is_back(self) -> None:
        self.ordering.operator.healthy = True
        await self.ordering.server(str(self.mariadb.up))

    @event("somebody creates the schema", weight=3)
    async def somebody_creates(self) -> None:
        roles = list(self.engine.roles)
        for name in self.orders:  # the role of a revoked order is only in its status
            if (live := await self.find(name)) and (role := live.get("status", {}).get("roleName")):
                roles.append(role)
        self.mariadb.schemas.setdefault(SCHEMA, self._foreign_schema(*map(order_of, roles)))

    def _foreign_schema(self, *granted: str) -> Schema:
        """granted  the orders that have had a schema of this name"""
        return Schema(SOMEBODY, tables=1, others=granted if left_out.GRANTED_BY_NAME in self.left_out else ())

    @event("somebody drops the schema")
    async def somebody_drops(self) -> None:
        self.mariadb.schemas.pop(SCHEMA, None)
        self._retained = None

    @event("somebody drops the schema and creates another one")
    async def somebody_replaces(self) -> None:
        if (was := self.mariadb.schemas.get(SCHEMA)) is not None:
            self.mariadb.schemas[SCHEMA] = self._foreign_schema(was.maker, *was.others)
            self._retained = None

    @event("MariaDB stops answering")
    async def mariadb_stops(self) -> None:
        self.mariadb.up = False
        await self.ordering.server("False")

    @event("MariaDB answers again")
    async def mariadb_answers(self) -> None:
        self.mariadb.up = True
        await self.ordering.server(str(self.ordering.operator.healthy))

    @event("OpenBao stops answering")
    async def openbao_stops(self) -> None:
        self.engine.up = False

    @event("OpenBao answers again")
    async def openbao_answers(self) -> None:
        self.engine.up = True

    @event("somebody deletes the Database of {!r}", *Story.orders)
    async def child_is_deleted(self, name: str) -> None:
        """mariadb-operator drops the schema, unless the order notices the deletion first."""
        child = f"{manifests.prefix(self.ref(name))}database"
        if live := await self.admin.get(DATABASE, self.plane, child):
            self._deleted_by_hand.add(live["metadata"]["uid"])
            await self.admin.delete(DATABASE, self.plane, child, live["metadata"]["uid"])

    @event("the order {!r} asks for a new credential", *Story.orders)
    async def is_refreshed(self, name: str) -> None:
        if await self.find(name) is not None:
            await self.world.annotate(self.ref(name), REFRESH, str(self.admin.version))

    @event("the client certificate is lost for {} seconds", "30", "3000", weight=2)
    async def certificate_is_lost(self, seconds: str) -> None:
        if live := await self.admin.get(SECRET, self.plane, CLIENT):
            await self.admin.delete(SECRET, self.plane, CLIENT, live["metadata"]["uid"])
        self._certificate_due = time.monotonic() + int(seconds)
        if self._certificate_lost_at is None:
            self._certificate_lost_at = time.monotonic()

    @event("cert-manager issues the client certificate")
    async def cert_manager_is_back(self) -> None:
        self._certificate_due = 0.0

    async def heals(self) -> None:
        await super().heals()
        await self.cert_manager_is_back()
        await self.ordering.certificate()
        await self.mariadb_answers()
        await self.replica_is_back()
        self.engine.up = True
        # Only an order of the same name can remove what was left. The manual says to create it again.
        for name in sorted(self._abandoned | self._unrevoked):
            if (live := await self.find(name)) and "deletionTimestamp" in live["metadata"]:
                await self.rests()
            await self.is_placed(name)

    async def holds(self) -> None:
        await super().holds()
        assert not self.mariadb.trespasses, self.mariadb.trespasses[0]
        await self._retained_schema_stays()
        for there in self.mariadb.schemas.values():
            assert there.definers <= {*self.mariadb.users, *self.mariadb.locked}, "a definer was dropped"
        for name in set(self.orders) - self._abandoned:
            users = [user for user, (_, maker) in self.mariadb.users.items() if maker == self._maker(name)]
            users += [one.user for one in self.mariadb.connections if one.order == self._maker(name)]
            if users and await self.find(name) is None:
                assert name in self._unrevoked, f"the user {users[0]!r} outlives the order {name!r}"
                await self._unrevoked_users_are_on_record(name)

    async def _unrevoked_users_are_on_record(self, name: str) -> None:
        """The schema stays claimed, and a Lease with the order's labels lets `revoke` find the users."""
        held = await self._leases_of(name)
        records = [lease for lease in held if lease.endswith("-unrevoked")]
        assert records, f"nothing records the users that {name!r} has left"
        assert len(held) > len(records), f"the schema is free although users of {name!r} are left"

    async def _retained_schema_stays(self) -> None:
        """Once the retaining order was Ready, its schema exists and is claimed for it, until a person drops it."""
        name, there = self.orders[1], self.mariadb.schemas.get(SCHEMA)
        if self._retained is not None:
            assert there is self._retained, "the retained schema was dropped"
            claims = [lease for lease in await self._leases_of(name) if not lease.endswith("-unrevoked")]
            assert claims, "the retained schema has lost its claim"
        elif there is not None and there.maker == self._maker(name) and there.comment:
            live = await self.find(name)
            self._retained = there if live is not None and ready(live) else None

    async def _leases_of(self, name: str) -> list[str]:
        leases, holder = (await self.admin.list(LEASE, self.plane))["items"], self.ref(name).workflow_id
        return [each["metadata"]["name"] for each in leases if each.get("spec", {}).get("holderIdentity") == holder]

    def _maker(self, name: str) -> str:
        return order_of(manifests.prefix(self.ref(name)))

    def resources(self) -> object:
        return self.mariadb.schemas

    def logins(self) -> set[str]:
        return {*self.mariadb.users, *(one.user for one in self.mariadb.connections)}

    async def nothing_is_left(self) -> None:
        await super().nothing_is_left()
        retained = self._maker(self.orders[1])
        left = [
            f"schema {name!r}" for name, one in self.mariadb.schemas.items() if one.maker not in (SOMEBODY, retained)
        ]
        left += [f"user {user!r} for schema {schema!r}" for user, (schema, _) in self.mariadb.users.items()]
        left += [f"locked user {user!r}" for user, (_, maker) in self.mariadb.locked.items() if maker != retained]
        left += [f"connection of {one.user!r}" for one in self.mariadb.connections]
        left += [f"role {name!r}" for name in self.engine.roles]
        assert not left, f"what was made for orders is left: {', '.join(left)}"
