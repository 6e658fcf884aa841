"""Tenants of a plane that the product serves, and the platform team's edits of that plane."""

import inspect
from base64 import b64decode, b64encode
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

import yaml

from activities.api.kubernetes.kinds import CONTROL_PLANE, SECRET
from activities.api.orders.identity import OrderRef
from activities.clients.kube.cluster import Object
from tests.support import clock
from tests.support.clouds import clouds_in
from tests.support.fakes.keystone import ADMIN_CREDENTIAL, ADMIN_PASSWORD, INSTALLATION, FakeKeystone, Refused
from tests.support.fakes.routing_korc import AUTHORITY, INTERFACES, RoutingKorc
from tests.support.fakes.rules import V2_6
from tests.support.registry import REGISTRY
from tests.support.runner import Runner
from tests.support.stories import left_out
from tests.support.stories.snapshots import begun_test
from tests.support.stories.story import event, ready
from tests.support.stories.tenants import Tenants, reported
from tests.support.world import World

URL = "https://keystone.example.org/v3"
MOVED = "https://identity.example.org/v3"
"""Another address of the same Keystone."""
SECOND = "https://second.example.org/v3"
"""Another Keystone, whose admin has the same password and the same application credential."""
NOWHERE = "https://keystnoe.example.org/v3"


class ServedPlane(Tenants):
    """Nothing exists at first, and there is no backup. The plane `cp` is reconciled in every turn."""

    def __init__(self, korc: str = V2_6, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.cp = OrderRef(kind="ControlPlane", cluster="", namespace=self.plane, name="cp")
        self.second = FakeKeystone(_made=1_000_000)
        keystones = {URL: self.keystone, MOVED: self.keystone, SECOND: self.second}
        by_host = {url.removesuffix("/v3"): keystone for url, keystone in keystones.items()}
        self.korc = self.world.korc = RoutingKorc(self.korc, by_host)
        self.serve(backup=False)

    def serve(self, **options: object) -> None:
        self.world.use(Runner(self.world.clusters, planes=self.plane, **options))

    async def begins(self) -> None:
        await self.write("keystone-admin", password=ADMIN_PASSWORD["password"])
        await self.apply_plane()
        await self.turns(8, 1)
        assert await self.reason() == "AdminCredentialReady"

    async def apply_plane(self, name: str = "cp", external: Object | None = None, **spec: object) -> None:
        whole = {
            "services": {"keystone": {"mode": "External", "external": {"authURL": URL, **(external or {})}}},
            "namespaceAssignments": [{"namespace": self.tenant, "allowedRoles": ["member"]}],
            **spec,
        }
        await self.admin.create(CONTROL_PLANE, {"metadata": {"name": name, "namespace": self.plane}, "spec": whole})

    async def write(self, name: str, **values: str) -> None:
        """Creates or changes a Secret beside the plane. Keys are given with a `_` for their dot."""
        data = {key.replace("_", "."): b64encode(value.encode()).decode() for key, value in values.items()}
        if await self.admin.get(SECRET, self.plane, name) is None:
            await self.admin.create(SECRET, {"metadata": {"name": name, "namespace": self.plane}, "data": data})
        else:
            await self.admin.patch(SECRET, self.plane, name, {"data": data})

    async def read(self, name: str, namespace: str = "") -> dict[str, str]:
        secret = await self.admin.get(SECRET, namespace or self.plane, name) or {}
        return {key: b64decode(value).decode() for key, value in secret.get("data", {}).items()}

    async def delivered_to(self, part: str) -> dict[str, str]:
        return await self.read(f"one-{part}-credentials", self.tenant)

    async def reason(self) -> str:
        return (await reported(self, self.cp))[0].replace("AllReady", "AdminCredentialReady")

    async def message(self) -> str:
        return (await reported(self, self.cp))[1]

    async def others_act(self) -> None:
        if await self.world.find(self.cp) is not None and self._plane_is_due():
            await self.world.reconcile(self.cp)
        await super().others_act()

    def _plane_is_due(self) -> bool:
        return True


_RIGHT = {"url": URL, "domain": "Default", "authority": AUTHORITY, "interface": "public", "cloud": "admin",
          "login": "password", "secret": ""}  # fmt: skip
_MISTAKES = {
    "a misspelt URL": {"url": NOWHERE},
    "a misspelt domain": {"domain": "Defualt"},
    "a wrong CA": {"authority": "another one"},
    "an interface without an endpoint": {"interface": "admin"},
    "a wrong secret": {"secret": "x"},
    "a second Keystone": {"url": SECOND},
}
_CHANGES = {
    "another address": {"url": MOVED},
    "a renewed CA": {"authority": f"{AUTHORITY} and its successor"},
    "the internal interface": {"interface": "internal"},
    "an application credential": {"login": "credential"},
    "a password": {"login": "password"},
}
_NOT_ALLOWED = "is not allowed for managing additional application credentials"
_INHERITED = ("keystone_stops", "keystone_answers", "korc_restarts", "service_is_placed", "is_revoked", "is_given_back",
              "rehearsal_is_planned", "is_resynced")  # fmt: skip


class EditedPlane(ServedPlane):
    """The platform team applies one version of the plane after another, as `plane init` prints them.

    The tenant `one` exists throughout, so the plane always has children.

    right      the settings of the last version without a mistake
    applied    those of the present version
    worked     the orders whose Secret has logged in
    undeleted  the ids of the application credentials that the admin was not allowed to delete
    probes     the plane is reconciled in the next turn, even if it is Ready and has no date
    """

    def __init__(self, korc: str = V2_6, real: World | None = None) -> None:
        super().__init__(korc, real)
        self.right = dict(_RIGHT)
        self.applied = dict(_RIGHT)
        self.namespaces = [self.tenant]
        self.worked: set[OrderRef] = set()
        self.undeleted: set[str] = set()
        self.probes = True
        self.serve()

    def _plane_is_due(self) -> bool:
        now = datetime.now(UTC)
        rests = all(each.status and not each.requeue_after and each.until and each.until > now
                    for each in self.world.verdicts.get(self.cp, ()))  # fmt: skip
        return self.probes or not rests

    async def others_act(self) -> None:
        await super().others_act()
        self.probes = False
        is_restricted = self.right["login"] == "credential"
        if left_out.RESTRICTED_AFTER_404 in self.left_out and is_restricted and self._second_deletion_is_refused():
            await self.is_changed("a password")  # the remedy

    def _second_deletion_is_refused(self) -> bool:
        adopters = (live for (_, _, name), live in self.admin.objects.items() if name.endswith("-adopter-probe"))
        return any(_NOT_ALLOWED in str(live.get("status")) for live in adopters)

    @classmethod
    def _events(cls) -> list[Any]:
        """Only a few events of tenants, so that most of a story is about the plane."""
        return [each for each in super()._events() if each.__name__ in (*vars(EditedPlane), *_INHERITED)]

    async def begins(self) -> None:
        for namespace in (self.tenant, self.plane):
            await self.registered.store(True, namespace)
        await self.applies()
        await self.turns(8, 1)
        await self.is_placed("one")
        await self.turns(16)
        assert ready(await self.world.live(self.part("one", "credential")))

    async def applies(self, **settings: str) -> None:
        """Applies the right version with these settings. Orders see the edit before the plane is reconciled."""
        self.applied = {**self.right, **settings}
        self.probes = True
        await self.write("keystone-ca", cacert=self.applied["authority"])
        spec = self._spec(await self._write_login())
        if await self.world.find(self.cp) is None:
            await self.admin.create(CONTROL_PLANE, {"metadata": {"name": "cp", "namespace": self.plane}, "spec": spec})
        else:
            await self.edit_plane(**spec)
        for ref in self.all_refs():
            live = await self.world.find(ref)
            if live is not None and "deletionTimestamp" not in live["metadata"]:
                await self.world.reconcile(ref, raising=False)
        await self.holds()

    async def _write_login(self) -> Object:
        """Returns the `passwordSecretRef`."""
        applied = self.applied
        if applied["login"] == "password":
            await self.write("keystone-admin", password=ADMIN_PASSWORD["password"] + applied["secret"])
            return {"name": "keystone-admin", "key": "password"}
        auth = {**ADMIN_CREDENTIAL, "auth_url": applied["url"]}
        auth["application_credential_secret"] += applied["secret"]
        cloud = {"auth": auth, "region_name": "RegionOne", "endpoint_type": applied["interface"]}
        await self.write("keystone-admin-cloud", clouds_yaml=yaml.safe_dump({"clouds": {applied["cloud"]: cloud}}))
        return {"name": "keystone-admin-cloud", "key": "clouds.yaml"}

    def _spec(self, secret_ref: Object) -> Object:
        applied = self.applied
        bundle = {"name": "keystone-ca", "key": "cacert"}
        external = {"authURL": applied["url"], "endpointType": applied["interface"], "caBundleSecretRef": bundle}
        credential = {
            "domainName": applied["domain"],
            "passwordSecretRef": secret_ref,
            "cloudCredentialsRef": {"cloudName": applied["cloud"]},
        }
        return {
            "openStackRelease": "2025.2",
            "services": {"keystone": {"mode": "External", "external": external}},
            "korc": {"adminCredential": credential, "serviceRegistrations": {"allowedNamespaces": [self.tenant]}},
            "namespaceAssignments": [{"namespace": each, "allowedRoles": ["member"]} for each in self.namespaces],
        }

    # -- the platform team ------------------------------------------------------------------------------------------

    @event("the plane is applied with {}", *_MISTAKES)
    async def mistake_is_applied(self, mistake: str) -> None:
        await self.applies(**_MISTAKES[mistake])

    @event("the plane is applied as it was before the mistake", weight=3)
    async def is_reverted(self) -> None:
        await self.applies()

    @event("the plane is changed to {}", *_CHANGES)
    async def is_changed(self, change: str) -> None:
        self.right |= _CHANGES[change]
        await self.applies()

    @event("the plane's cloud gets another name")
    async def cloud_is_renamed(self) -> None:
        self.right["cloud"] = "root" if self.right["cloud"] == "admin" else "admin"
        await self.applies()

    @event("the plane gets another namespace")
    async def namespace_is_added(self) -> None:
        self.namespaces.append(f"team-{len(self.namespaces)}")
        await self.applies(**self.applied)

    @event("the plane is deleted and applied again")
    async def is_replaced(self) -> None:
        await self.world.delete_plane()
        await self.applies(**self.applied)

    # -- tenants and Keystone ---------------------------------------------------------------------------------------

    @event("the second tenant is placed", weight=2)
    async def second_is_placed(self) -> None:
        if await self.world.find(self.part("two", "user")) is None:
            await self.is_placed("two")

    @event("the second tenant is deleted")
    async def second_is_deleted(self) -> None:
        await self.delete("two")

    @event("the credential gets a new generation")
    async def credential_is_rotated(self) -> None:
        await self.is_rotated("credential")

    @event("a gateway answers {} for a minute and a half", "404", "503")
    async def gateway_answers_for_a_while(self, status: str) -> None:
        self.keystone.up = False
        self.keystone.gateway = int(status)
        self.probes = True
        await self.turns(9)
        self.keystone.up = True
        self.keystone.gateway = None

    @event("Keystone refuses its own tokens for half a minute")
    async def tokens_are_refused(self) -> None:
        self.korc.refuses_tokens = True
        self.probes = True
        await self.turns(3)
        self.korc.refuses_tokens = False

    # -- invariants -------------------------------------------------------------------------------------------------

    async def heals(self) -> None:
        """The plane has to recover without a `resync`."""
        await super().heals()
        await self.applies()

    async def rests(self) -> None:
        """The state is never stable, because the plane is probed every five minutes."""
        for _ in range(12):
            await self.turns(8)
            lives = [await self.world.find(ref) for ref in (*self.all_refs(), self.cp)]
            if all(live is None or (ready(live) and "deletionTimestamp" not in live["metadata"]) for live in lives):
                return
            await self.turns(1, 200)

    async def holds(self) -> None:
        await super().holds()
        assert all(row.maker == INSTALLATION for row in self.second.rows.values()), "the second Keystone was written to"
        for ref in self.all_refs():
            fault = await self._fault_of_secret(ref)
            # A credential that a restricted admin could not delete works for a moment after the undo.
            is_revoked = (await self.auth(ref)).get("application_credential_id") in self.undeleted
            if is_revoked or await self._is_leaving(ref) or await self._is_revoked():
                self.worked.discard(ref)
            elif fault:
                assert ref not in self.worked, f"the Secret of {ref.name!r} has worked, and now {fault}"
            else:
                self.worked.add(ref)

    async def holds_in_the_end(self) -> None:
        await super().holds_in_the_end()
        assert await self.reason() == "AdminCredentialReady", await self.message()
        assert not self.undeleted & self.keystone.rows.keys(), "a revoked credential was never deleted"
        for ref in self.refs("one"):
            assert ready(await self.world.live(ref)), await reported(self, ref)
            if REGISTRY[ref.kind].delivers_secret:
                values = await self.read(f"{ref.name}-credentials", ref.namespace)
                cloud = clouds_in(values["clouds.yaml"])[self.right["cloud"]]
                delivered = (cloud["auth"]["auth_url"], cloud["endpoint_type"], values["cacert"])
                assert delivered == (self.right["url"], self.right["interface"], self.right["authority"])

    def logins(self) -> set[str]:
        """A restricted admin cannot delete an application credential. The order does that after the undo."""
        logins = super().logins()
        if left_out.RESTRICTED_ADMIN not in self.left_out:
            return logins
        deleting = (live for live in self.admin.objects.values() if "deletionTimestamp" in live["metadata"])
        # By the child's name, because K-ORC 3 can have cleared its id during an outage.
        refused = (live for live in deleting if _NOT_ALLOWED in str(live.get("status")))
        makers = {f"{live['kind']} {live['metadata']['name']}" for live in refused}
        self.undeleted |= {id_ for id_, row in self.keystone.rows.items() if row.maker in makers}
        return {login for login in logins if not any(id_ in login for id_ in self.undeleted)}

    async def _is_revoked(self) -> bool:
        revoke_request = await self.revocations.recorded()
        return revoke_request is not None and revoke_request.is_closed

    async def _is_leaving(self, ref: OrderRef) -> bool:
        """True if an order is deleted on which this one's login depends."""
        for part in [ref] if ref == self.service else self.refs(ref.name.partition("-")[0])[:4]:
            live = await self.world.find(part)
            if live is None or "deletionTimestamp" in live["metadata"]:
                return True
        return False

    async def _fault_of_secret(self, ref: OrderRef) -> str:
        """Why a client could not use the order's Secret, outages aside. Empty if it could."""
        values = await self.read(f"{ref.name}-credentials", ref.namespace)
        if not values:
            return "it is missing"
        (cloud,) = clouds_in(values["clouds.yaml"]).values()
        if self.korc.keystone_at(cloud["auth"]["auth_url"]) is not self.keystone:
            return f"it has the URL {cloud['auth']['auth_url']}"
        if AUTHORITY not in values.get("cacert", ""):
            return f"it has the CA {values.get('cacert')!r}"
        if cloud["endpoint_type"] not in INTERFACES:
            return f"it has the interface {cloud['endpoint_type']}"
        with suppress(Refused):
            self.keystone.token_for(cloud["auth"])
            return ""
        return "Keystone refuses it"


def plane_test(test):
    """Runs the test on the virtual clock."""

    async def run(story, **parameters):
        await test(story, **parameters)
        await story.admin.close()

    def wrapper(**parameters):
        clock.run(run(ServedPlane(), **parameters))

    signature = inspect.signature(test)
    wrapper.__signature__ = signature.replace(parameters=list(signature.parameters.values())[1:])
    return wrapper


def edit_test(test):
    """The same with a plane whose first tenant is Ready. The invariants of `EditedPlane` hold in every turn."""
    return begun_test(EditedPlane, test)
