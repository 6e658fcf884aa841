"""The orders of a run. A bundle is placed and deleted together, and all its resources contain its name."""

import random
from dataclasses import dataclass, field
from enum import Enum

from deploy.local.parts import openbao
from deploy.local.topology import of_plane
from tests.support.stack.databases import Database, Estate
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import CP, Object, Placed, Stage
from tests.support.stack.tenants import Ordered, Tenant
from tests.support.stack.vhosts import HAS_BROKER, Vhost

GRACE_SECONDS = 5
_ROTATION = {"gracePeriod": f"{GRACE_SECONDS}s"}
_INTERFACES = ("public", "internal", "admin")


class State(Enum):
    ABSENT = "absent"
    PLACED = "placed"
    LEAVING = "leaving"


@dataclass
class Bundle:
    """contested  people make resources of its name by hand, so it need not become Ready
    backup     its orders as they once were, by workflow id
    lasting    a tenant whose project outlives its orders: a retained one, or on the target cluster one made by hand
    kept_id    the id of that project, once it is known
    """

    sort: str
    name: str
    cluster: str
    orders: list[Placed]
    contested: bool
    state: State = State.ABSENT
    backup: dict[str, Object] = field(default_factory=dict)
    lasting: bool = False
    kept_id: str = ""

    @property
    def first(self) -> Placed:
        return self.orders[0]

    @property
    def project(self) -> Ordered:
        """A tenant's KeystoneProject."""
        (order,) = [each for each in self.orders if isinstance(each, Ordered) and each.kind == "KeystoneProject"]
        return order

    def edit(self, dice: random.Random) -> None:
        """Changes the specs. The caller applies them."""
        interfaces = dice.sample(_INTERFACES, dice.randint(1, 3))
        if self.sort == "service":
            self.first.catalog = catalog(*interfaces, type_=self.name)
            self.first.account["roles"] = dice.sample(("member", "reader"), dice.randint(1, 2))
        elif self.sort == "entry":
            self.first.spec["endpoints"] = endpoints(*interfaces, host=f"host-{dice.randrange(3)}.example.org")
        elif self.sort == "tenant" and not self.project.spec.get("existing"):
            self.project.spec["description"] = f"edition {dice.randrange(3)}"


def bundles(stage: Stage, stem: str) -> list[Bundle]:
    """Each sort on each cluster where it lives, once more as a contested one, and two lasting tenants."""
    ground = Estate(stage, CP.namespace, openbao.connection(stage.stack).client(), topology=of_plane(stage.stack))

    def orders(sort: str, name: str, cluster: str, number: int) -> list[Placed]:
        place = (name, "team-a", cluster, CP)
        if sort == "tenant":
            tenant = Tenant(stage, name, cluster=cluster)
            tenant.credential.spec["rotation"] = _ROTATION
            tenant.for_group("reader")
            return tenant.orders
        if sort == "service":
            credential = {"credentialType": "ApplicationCredential", "rotation": _ROTATION} if number == 1 else {}
            login = account(name, "member", **credential)
            request = {"target": "serviceAccountPassword", "keystoneService": name, "reMint": True}
            service = Service(stage, name, "team-a", CP, catalog("public", type_=name), login)
            return [service, Ordered(stage, "CredentialRotation", *place, request)]
        if sort == "entry":
            return [
                Entry(stage, "KeystoneCatalogEntry", *place, {"serviceType": name, "endpoints": endpoints("public")})
            ]
        if sort == "vhost":
            return [Vhost(stage, "RabbitMQVhost", *place, {"deletionPolicy": "Delete", "rotation": _ROTATION})]
        return [Database(ground, name, cluster=cluster, policy="Delete")]

    made = []
    for sort in ("tenant", "service", "entry", "database", *(("vhost",) if HAS_BROKER else ())):
        for number in range(3):
            cluster = "target" if number == 1 and sort != "service" else "management"
            name = f"{stem}{sort}{number}"
            made.append(Bundle(sort, name, cluster, orders(sort, name, cluster, number), contested=number == 2))
    for number, cluster in ((3, "management"), (4, "target")):
        name = f"{stem}tenant{number}"
        made.append(Bundle("tenant", name, cluster, orders("tenant", name, cluster, number), False, lasting=True))
        made[-1].project.spec["deletionPolicy"] = "Retain"
    return made
