"""Stories: arbitrary sequences of events around orders. An event is a method with a describing sentence.

Each story class has its own world with people, outages and the product. It defines the invariants that always hold and
those that hold at the end, after all outages are over. `outcome_if_undeclared` lists the cases that are known to break
them.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from copy import deepcopy
from datetime import UTC, datetime
from random import Random
from typing import Any, ClassVar, cast

from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE, Kind
from activities.api.orders.gates import ACCESS_REVOKED
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import PAUSED
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import Clusters
from activities.keystone.children.adoption import INTERIM
from tests.support.fakes.apiserver import FakeApiServer, Reads
from tests.support.fakes.keystone import INSTALLATION, SOMEBODY, Resource
from tests.support.kinds import KINDS
from tests.support.registry import REGISTRY
from tests.support.services import Registered
from tests.support.stories import left_out
from tests.support.stories.real import RealServer
from tests.support.stories.resyncs import Resyncs
from tests.support.stories.revocations import Revocations
from tests.support.world import NAMESPACE, REGISTRATIONS, World
from worker.cli.restore.inventory import RestoredObjects
from worker.cli.restore.restore import prepare

PAUSES = {"": (0, 0), "; 10 s pass": (1, 10), "; a minute passes": (8, 8), "; 10 minutes pass": (4, 150)}
"""Pauses between events: the number of turns and the seconds after each."""

RESTORES = ("with status", "without status", "with its uids")
"""The ways in which objects come back. The last is a snapshot of etcd."""
_RESTORED = ("name", "namespace", "labels", "annotations", "finalizers")
_KINDS = (*REGISTRY.resources.values(), *KINDS.values())


def event[Doing: Callable[..., Awaitable[None]]](
    sentence: str, *each: str, weight: int = 1
) -> Callable[[Doing], Doing]:
    """Declares one event per word. The word replaces the braces in the sentence.

    weight  the event's relative probability
    """

    def said(method: Doing) -> Doing:
        vars(method)["said"] = {sentence.format(word): (word,) for word in each} or {sentence: ()}
        vars(method)["weight"] = weight
        return method

    return said


class Story:
    """Orders of a kind, and everything around them.

    korc  the version of K-ORC
    real  namespaces on a real API server, to be used instead of the server in memory

    `disabled` has the ids of the resources that Keystone's administrator has disabled.
    """

    orders: ClassVar[tuple[str, ...]] = ("one", "two")
    kind: ClassVar[Kind]

    plane, tenant = "openstack", "team-a"
    """Their namespaces."""

    def __init__(self, korc: str, real: World | None = None) -> None:
        none = cast(Any, None)
        self.admin = product = FakeApiServer()
        if real is not None:
            self.admin = RealServer(real.stack)
            product, self.plane, self.tenant = self.admin.product, real.plane_ns, real.order_ns
        self.world = World(
            stack=none, admin=self.admin, target=FakeApiServer("edge-1"), clusters=Clusters(product, REGISTRATIONS),
            plane_ns=self.plane, order_ns=self.tenant, audit=none,
        )  # fmt: skip
        self.registered = Registered(self.world)
        self.keystone, self.korc = self.world.keystone, self.world.korc
        self.korc.version = korc
        self.korc.paced = True
        self.left_out = left_out.ALL
        self.revocations = Revocations(self)
        self.resyncs = Resyncs(self)
        self.disabled: set[str] = set()
        self.was_restored = False
        self._rehearses = False
        self._remade: set[str] = set()
        self._seen: dict[OrderRef, int] = {}
        self._reads: dict[OrderRef, Reads] = {}
        self._saved: list[tuple[Kind, Object]] = []

    @classmethod
    def random_lines(cls, dice: Random) -> list[str]:
        """Returns ten events, each with the pause that follows it."""
        likely = [sentence for method in cls._events() for sentence in method.said for _ in range(method.weight)]
        return [dice.choice(likely) + dice.choice(list(PAUSES)) for _ in range(10)]

    @classmethod
    def _events(cls) -> list[Any]:
        return [method for name in dir(cls) if hasattr(method := getattr(cls, name), "said")]

    async def play(self, lines: Sequence[str]) -> None:
        """Runs the events. A violated invariant raises `AssertionError` with the story so far."""
        does = {sentence: (each, words) for each in self._events() for sentence, words in each.said.items()}
        told = []
        try:
            await self.begins()
            for line in filter(None, lines):
                sentence, pause, length = line.partition("; ")
                method, words = does[sentence]
                if any(limit.skips(self, sentence) for limit in self.left_out):
                    told.append(f"{line} (the event is left out)")
                else:
                    told.append(line)
                    await method(self, *words)
                await self.turns(*PAUSES[pause + length])
            await self.ends(told)
        except AssertionError as error:
            story = "".join(f"\n  {number}. {line}" for number, line in enumerate(told, 1))
            raise AssertionError(f"{error}\n{story}") from None
        finally:
            await self.close()

    async def ends(self, told: list[str]) -> None:
        """Plays what follows the last event, and adds its sentences to `told`."""
        told.append("all that was broken works again, and time passes")
        await self.heals()
        await self.revocations.finish()
        await self.rests()
        if self.was_restored:
            told.append("every order is resynced, as the last step of a restore")
            await self.is_resynced()
            await self.rests()
        await self.holds_in_the_end()
        await self.revoke_has_left_nothing()
        if self.resyncs.requested or self._rehearses:
            told.append("every order is resynced, and time passes")
            await self.resync_changes_nothing()
        if self._rehearses:
            told.append("the namespace is revoked and given back")
            await self.undo_restores_the_orders()
        told.append("every order is deleted, and time passes")
        for name in self.orders:
            await self.delete(name)
        await self.rests()
        await self.nothing_is_left()

    async def close(self) -> None:
        await self.admin.close()

    # -- events of orders of any kind -----------------------------------------------------------------------------

    async def place(self, name: str) -> None:
        raise NotImplementedError

    @event("the order {!r} is placed", *orders, weight=3)
    async def is_placed(self, name: str) -> None:
        if await self.find(name) is None:
            await self.place(name)

    @event("the order {!r} is deleted", *orders)
    async def delete(self, name: str, how: str = "Background") -> None:
        for ref in self.refs(name):
            await self.delete_order(ref, how)

    async def delete_order(self, ref: OrderRef, how: str = "Background") -> None:
        if (live := await self.world.find(ref)) is not None:
            body = {"propagationPolicy": how, "preconditions": {"uid": live["metadata"]["uid"]}}
            await self.admin._request("DELETE", REGISTRY.resources[ref.kind], ref.namespace, ref.name, body=body)

    @event("the order {!r} is deleted in the foreground", *orders)
    async def delete_in_the_foreground(self, name: str) -> None:
        await self.delete(name, "Foreground")

    @event("the order {!r} is paused", *orders)
    async def pause(self, name: str, value: str | None = "true") -> None:
        for ref in self.refs(name):
            if await self.world.find(ref) is not None:
                await self.world.annotate(ref, PAUSED, value)

    @event("the order {!r} goes on", *orders)
    async def go_on(self, name: str) -> None:
        await self.pause(name, None)

    async def strip(self, ref: OrderRef) -> bool:
        """Deletes the order without its teardown, so that its children stay. Returns False if there is no order."""
        if await self.world.find(ref) is None:
            return False
        unguarded = {"metadata": {"finalizers": None}}
        await self.admin.patch(REGISTRY.resources[ref.kind], ref.namespace, ref.name, unguarded)
        await self.delete_order(ref)
        return True

    async def find(self, name: str) -> Object | None:
        return await self.admin.get(self.kind, self.tenant, name)

    def ref(self, name: str) -> OrderRef:
        return OrderRef(kind=self.kind.kind, cluster="", namespace=self.tenant, name=name)

    def refs(self, name: str) -> list[OrderRef]:
        """The orders that a name stands for."""
        return [self.ref(name)]

    @property
    def _served(self) -> list[Kind]:
        return [kind for kind in _KINDS if kind not in self.admin.lacks]

    async def order(self, ref: OrderRef, **spec: object) -> None:
        """Creates an order on the plane, unless it exists."""
        home = self.world.home(ref.cluster)
        if ref.cluster and await home.get(NAMESPACE, None, ref.namespace) is None:
            await home.create(NAMESPACE, {"metadata": {"name": ref.namespace}})
        if await self.world.find(ref) is None:
            spec = {"controlPlaneRef": {"name": "cp", "namespace": self.plane}, **spec}
            body = {"metadata": {"name": ref.name, "namespace": ref.namespace}, "spec": spec}
            await home.create(REGISTRY.resources[ref.kind], body)

    async def edit(self, ref: OrderRef, **spec: object) -> None:
        await self.admin.patch(REGISTRY.resources[ref.kind], ref.namespace, ref.name, {"spec": spec})

    async def edit_plane(self, **spec: object) -> None:
        await self.admin.patch(CONTROL_PLANE, self.plane, "cp", {"spec": spec})

    def all_refs(self) -> list[OrderRef]:
        return [ref for name in self.orders for ref in self.refs(name)]

    # -- the platform team's commands -----------------------------------------------------------------------------

    @event("the namespace is revoked", weight=2)
    async def is_revoked(self) -> None:
        await self.revocations.request(undo=False)

    @event("the revocation is undone", weight=2)
    async def is_given_back(self) -> None:
        await self.revocations.request(undo=True)

    @event("a revocation and its undo are planned for the end")
    async def rehearsal_is_planned(self) -> None:
        """Only without other events in between is it certain which orders have to become Ready again."""
        self._rehearses = True

    @event("every order is resynced")
    async def is_resynced(self) -> None:
        self.resyncs.requested = True
        self.resyncs.holds()
        for ref in self.all_refs():
            live = await self.world.find(ref)
            if live is not None and "deletionTimestamp" not in live["metadata"]:
                with suppress(ApplicationError):
                    await self.world.reconcile(ref, raising=False, resync=True)

    # -- events in their surroundings -----------------------------------------------------------------------------

    @event("nothing happens", weight=0)
    async def nothing_happens(self) -> None:
        """Lets a written story pause for more turns."""

    @event("Keystone stops answering")
    async def keystone_stops(self) -> None:
        self.keystone.up = False

    @event("a gateway answers {} in Keystone's place", "404", "503")
    async def gateway_answers(self, status: str) -> None:
        self.keystone.up = False
        self.keystone.gateway = int(status)

    @event("Keystone answers again", weight=2)
    async def keystone_answers(self) -> None:
        self.keystone.up = True
        self.keystone.gateway = None

    @event("K-ORC takes a turn between an id and the other status")
    async def korc_hesitates(self) -> None:
        self.korc.hesitates = True

    @event("K-ORC restarts")
    async def korc_restarts(self) -> None:
        self.korc.restart()

    @event("the plane's cloud gets another name")
    async def cloud_is_renamed(self) -> None:
        live = await self.admin.get(CONTROL_PLANE, self.plane, "cp")
        assert live is not None
        now = live["spec"]["korc"]["adminCredential"]["cloudCredentialsRef"]["cloudName"]
        ref = {"cloudCredentialsRef": {"cloudName": "admin" if now != "admin" else "root"}}
        await self.admin.patch(CONTROL_PLANE, self.plane, "cp", {"spec": {"korc": {"adminCredential": ref}}})

    @event("a backup is made")
    async def backup_is_made(self) -> None:
        """Omits terminating objects (Velero, pkg/backup/item_backupper.go)."""
        found = [(kind, live) for kind in self._served for live in (await self.admin.list(kind))["items"]]
        self._saved = [(kind, live) for kind, live in found if "deletionTimestamp" not in live["metadata"]]

    def backup_has_orphans(self) -> bool:
        """True if the backup has children of an order that is neither in the backup nor in the cluster."""
        saved = [live for _, live in self._saved]
        known = {(live["kind"], live["metadata"]["name"]) for live in (*saved, *self.admin.objects.values())}
        gone = [ref for ref in self.all_refs() if (ref.kind, ref.name) not in known]
        return any(_belongs_to(live, gone) for live in saved)

    @event("what is missing is restored from the backup")
    async def backup_is_restored(self) -> None:
        if await self.restore_missing():
            await self.after_restore()

    async def after_restore(self, **options: bool):
        """Runs the command `after-restore`, unless the story plays a restore without it."""
        self.was_restored = True
        if left_out.RESTORED_WITHOUT_COMMAND in self.left_out:
            return await prepare(self.admin, await RestoredObjects.read(self.admin), self.list_credentials, **options)
        return None

    async def list_credentials(self, _user, ids):
        """Keystone's lists of these users' application credentials. `after-restore` waits for the end of an outage."""
        listed = {id_: [] for id_ in ids}
        for id_, row in self.keystone.rows.items():
            if row.kind == "ApplicationCredential" and row.fields["userID"] in listed:
                fields = row.fields
                named = {"id": id_, "name": fields["name"], "description": fields.get("description")}
                scope = {"project_id": fields["projectID"], "expires_at": fields.get("expiresAt")}
                listed[fields["userID"]].append(named | scope)
        return listed

    async def restore_missing(self) -> bool:
        """Without status, uid and owners (Velero, pkg/restore/restore.go). Returns False if nothing is missing."""
        restored = False
        for kind, saved in self._saved:
            meta = {key: value for key, value in saved["metadata"].items() if key in _RESTORED}
            if await self.admin.get(kind, meta["namespace"], meta["name"]) is None:
                body, query = {**saved, "metadata": meta}, {"fieldManager": "velero"}
                await self.admin._request("POST", kind, meta["namespace"], body=body, query=query)
                restored = True
        return restored

    async def is_restored_as(self, refs: Sequence[OrderRef], how: str) -> None:
        """`how` is one of `RESTORES`. A real API server cannot give an object its uid back."""
        keeps_uids = how == "with its uids" and not isinstance(self.admin, RealServer)
        await self.lose_and_restore(refs, status=how != "without status", uids=keeps_uids)
        await self.after_restore()

    async def lose_and_restore(self, refs: Sequence[OrderRef], *, status: bool, uids: bool = False) -> None:
        """The orders and their children vanish without a teardown, and return as saved. `after_restore` is not run."""
        for kind in self._served:
            for meta in [
                live["metadata"] for live in (await self.admin.list(kind))["items"] if _belongs_to(live, refs)
            ]:
                await self.admin.patch(kind, meta["namespace"], meta["name"], {"metadata": {"finalizers": None}})
                await self.admin.delete(kind, meta["namespace"], meta["name"], meta["uid"])
        everything, self._saved = self._saved, [each for each in self._saved if _belongs_to(each[1], refs)]
        if uids:
            for kind, saved in self._saved:
                self.admin.put_back(kind, saved)
        await self.restore_missing()
        for kind, saved in self._saved:
            if status and "status" in saved:
                meta = saved["metadata"]
                await self.admin.patch(kind, meta["namespace"], meta["name"], {"status": saved["status"]}, sub="status")
        self._saved = everything

    # -- time passes ----------------------------------------------------------------------------------------------

    async def begins(self) -> None:
        # A real server has the namespace already.
        if not isinstance(self.admin, RealServer) and await self.admin.get(NAMESPACE, None, self.tenant) is None:
            await self.admin.create(NAMESPACE, {"metadata": {"name": self.tenant}})
        await self.registered.plane()
        await self.world.assign("")

    async def turns(self, count: int, seconds: float = 10) -> None:
        """Runs several rounds in which each controller acts once."""
        for _ in range(count):
            self.resyncs.holds()
            await self.revocations.turn()
            await self.others_act()
            self._note_lost_ids()
            for ref in self.all_refs():
                live = await self.world.find(ref)
                if live is None or (self.is_resting(ref, live) and not self._has_event(ref)):
                    continue
                deleting = "deletionTimestamp" in live["metadata"]
                if deleting and REGISTRY[ref.kind].finalizer not in live["metadata"]["finalizers"]:
                    continue  # it has no run any more
                if deleting and PAUSED in (live["metadata"].get("annotations") or {}):
                    continue  # its workflow removes nothing until it resumes
                self._reads[ref] = self.admin.recording = Reads()
                with suppress(ApplicationError):
                    await (self.world.torn_down(ref) if deleting else self.world.reconcile(ref, raising=False))
                self._seen[ref], self.admin.recording = self.admin.version, None
            self.admin.collect()
            await self.holds()
            self.revocations.holds()
            self.resyncs.holds()
            await asyncio.sleep(seconds)

    def _has_event(self, ref: OrderRef) -> bool:
        """True if something has changed that the order's last reconciliation depends on."""
        if ref not in self._seen:
            return True
        # Only these orders depend on nothing but the fake server's objects.
        if ref.kind.startswith("Keystone") and not ref.cluster and not isinstance(self.admin, RealServer):
            return self.admin.has_changed(self._reads[ref], self._seen[ref])
        return self._seen[ref] != self.admin.version

    def signal(self, ref: OrderRef) -> None:
        """Makes the next turn reconcile this order."""
        self._seen.pop(ref, None)

    def is_resting(self, ref: OrderRef, live: Object) -> bool:
        """A Ready order waits for an event, a date, or the requeue that it has asked for."""
        verdicts, now = self.world.verdicts.get(ref, ()), datetime.now(UTC)
        due = any(each.requeue_after or (each.until and each.until <= now) for each in verdicts)
        return _is_served(live) and not due

    async def others_act(self) -> None:
        """The other controllers' turn."""
        await self.korc.turn()

    async def rests(self) -> None:
        """Runs until the state has been stable for longer than K-ORC's longest pause."""
        quiet = 0
        for _ in range(40):
            before = self.admin.version
            await self.turns(1, 10 if not quiet else 1000)
            quiet = quiet + 1 if self.admin.version == before else 0
            if quiet == 3:
                return

    # -- invariants -----------------------------------------------------------------------------------------------

    async def heals(self) -> None:
        self.keystone.up = True
        self.keystone.gateway = None
        for name in self.orders:
            await self.go_on(name)

    async def holds(self) -> None:
        """Checks that foreign resources are unchanged. This must hold at all times."""
        assert not self.keystone.trespasses, self.keystone.trespasses[0]

    async def holds_in_the_end(self) -> None:
        """Checks that deletions have completed."""
        for name in self.orders:
            live = await self.find(name)
            assert live is None or "deletionTimestamp" not in live["metadata"], (
                f"{name!r} stays: {_conditions_text(live)}"
            )

    async def revoke_has_left_nothing(self) -> None:
        """Checks that no order is still refused, and that only what a person has disabled is disabled."""
        for ref in self.all_refs():
            live = await self.world.find(ref)
            assert ACCESS_REVOKED not in _conditions_text(live), (
                f"{ref.name!r} is still refused: {_conditions_text(live)}"
            )
        for id_, row in self.made_for_orders().items():
            assert row.fields.get("enabled", True) or id_ in self.disabled, f"{row.maker} stays disabled"

    async def resync_changes_nothing(self) -> None:
        before = deepcopy(self.resources())
        await self.is_resynced()
        await self.rests()
        assert self.resources() == before, f"a resync has changed {before} to {self.resources()}"
        self.resyncs.is_complete = True
        self.resyncs.findings_are_current()
        await self.holds_in_the_end()

    async def undo_restores_the_orders(self) -> None:
        """The orders that were Ready become Ready again, with their grants and new logins."""
        served = [ref for ref in self.all_refs() if (live := await self.world.find(ref)) and _is_served(live)]
        had_logins = bool(self.logins())
        await self.is_revoked()
        await self.revocations.finish()
        await self.rests()
        for ref in served:
            await self.is_served_again(ref)
        assert self.logins() or not (served and had_logins), "no login works after the undo"
        await self.holds_in_the_end()
        await self.revoke_has_left_nothing()

    async def is_served_again(self, ref: OrderRef) -> None:
        live = await self.world.live(ref)
        assert ready(live), f"{ref.name!r} is not Ready after the undo: {_conditions_text(live)}"

    def resources(self) -> object:
        """The content of the systems in which the orders create something."""
        return self.keystone.rows

    def logins(self) -> set[str]:
        """The working logins that were made for orders. A new secret is another login."""
        made = self.made_for_orders()
        # No order delivers the password of a user that has its interim name.
        users = {
            id_: row
            for id_, row in made.items()
            if row.kind == "User" and row.fields["enabled"] and not row.fields["name"].startswith(INTERIM)
        }
        credentials = {
            id_: row
            for id_, row in made.items()
            if row.kind == "ApplicationCredential" and row.fields["userID"] in users
        }
        return {f"{row.maker} ({id_}, {row.secret[:6]})" for id_, row in (users | credentials).items()}

    def grants(self) -> set[str]:
        """The other access that a revocation ends: roles, and enabled endpoints."""
        rows = self.made_for_orders().values()
        return {
            row.maker for row in rows if row.kind in ("RoleAssignment", "Endpoint") and row.fields.get("enabled", True)
        }

    def made_for_orders(self) -> dict[str, Resource]:
        """The resources in Keystone for which the orders answer, by id."""
        excused = self._remade if left_out.REMADE_BY_KORC in self.left_out else ()
        rows = self.keystone.rows.items()
        return {id_: row for id_, row in rows if row.maker not in (SOMEBODY, INSTALLATION, *excused)}

    def _note_lost_ids(self) -> None:
        """Records the users and services that K-ORC 3 is about to create again, after a 404 for their id."""
        for (plural, _, name), live in self.admin.objects.items():
            if plural in ("users", "services") and "deleted externally" in _conditions_text(live):
                self._remade.add(f"{live['kind']} {name}")

    async def nothing_is_left(self) -> None:
        """Checks that no order left anything in any system."""
        for ref in self.all_refs():
            live = await self.world.find(ref)
            assert live is None, f"the order {ref.name!r} stays: {_conditions_text(live)}"
        labels = {f"c5c3.io/{ref.kind.lower()}-name" for ref in self.all_refs()}
        found = self.admin.objects.items()
        left = [
            f"{kind} {name}" for (kind, _, name), live in found if labels & set(live["metadata"].get("labels") or ())
        ]
        left += [f"{row.kind} {row.fields}" for row in self.made_for_orders().values()]
        assert not left, f"what was made for orders is left: {', '.join(left)}"


def _belongs_to(live: Object, refs: Sequence[OrderRef]) -> bool:
    """True for one of these orders, and for their children."""
    name, labels = live["metadata"]["name"], live["metadata"].get("labels") or {}
    is_order = any((live["kind"], name) == (ref.kind, ref.name) for ref in refs)
    return is_order or any(labels.get(f"c5c3.io/{ref.kind.lower()}-name") == ref.name for ref in refs)


def ready(live: Object) -> bool:
    conditions = (live.get("status") or {}).get("conditions") or []
    return any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)


def _is_served(live: Object) -> bool:
    return ready(live) and "deletionTimestamp" not in live["metadata"]


def _conditions_text(live: Object | None) -> str:
    conditions = ((live or {}).get("status") or {}).get("conditions") or []
    return "; ".join(f"{each['reason']}: {each['message']}" for each in conditions)


class KeystoneStory(Story):
    """A story in which an outage of Keystone can begin in the middle of a step."""

    @event("Keystone stops answering after {} more requests", "1", "2", "3", "4", "6")
    async def keystone_stops_later(self, requests: str) -> None:
        self.keystone.stops_after = int(requests)

    async def heals(self) -> None:
        await super().heals()
        self.keystone.stops_after = None
