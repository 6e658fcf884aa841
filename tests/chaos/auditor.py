"""Compares Keystone, MariaDB, RabbitMQ, OpenBao and both clusters with what was ordered.

It knows only the specs that the run has applied and the documented names. It reads no status and no child of an order.
"""

import asyncio
from collections.abc import Iterator
from typing import NamedTuple

from deploy.local import kube
from deploy.local.parts import mariadb, openbao, planes, rabbitmq
from deploy.local.topology import port_of_plane
from tests.chaos.bundles import Bundle, State
from tests.chaos.clients import Clients
from tests.chaos.people import Foreign
from tests.support.stack.databases import DATABASES, GENERATORS
from tests.support.stack.kinds import DELIVERING
from tests.support.stack.stage import Object, Stage
from tests.support.stack.tenants import CHILD_RESOURCES
from tests.support.stack.vhosts import HAS_BROKER

Places = dict[str, list[Object]]
"""Rows by their place. Each has a name."""


class Violation(NamedTuple):
    """`sort` is missing, left over, twice, foreign, outlived, unbanned, leaked or not ready."""

    sort: str
    text: str


async def violations(stage: Stage, bundles: list[Bundle], foreign: list[Foreign], clients: Clients) -> list[Violation]:
    places = await _places(stage)
    found = [each for made in foreign if (each := await _changed(stage, made, places))]
    if planes.GROUP not in [row["name"] for row in places["groups"]]:
        found.append(Violation("foreign", f"the group {planes.GROUP} is gone"))
    theirs = {(made.collection, made.id) for made in foreign}
    ours = {
        place: [row for row in rows if (place, row.get("id", row["name"])) not in theirs and not _by_hand(row)]
        for place, rows in places.items()
    }
    for bundle in bundles:
        if bundle.lasting:
            found += _kept(bundle, places)
            ours = _without_kept(bundle, ours)
        works = [await clients.visit(order) for order in bundle.orders if order.body["kind"] in DELIVERING]
        if bundle.state is State.ABSENT:
            found += _left_over(bundle.name, ours)
        elif not bundle.contested:
            found += _as_ordered(bundle, ours)
            found += _described(bundle, places)
            found += [] if all(works) else [Violation("missing", f"a delivered login of {bundle.name} does not work")]
    if not any(bundle.contested and bundle.state is not State.ABSENT for bundle in bundles):
        found += _left_over("c5c3-new-", {place: ours[place] for place in ("users", "services")})
    return found + [Violation("outlived", f"a login of {id_} works after its deletion") for id_ in clients.outlived]


def _kept(bundle: Bundle, places: Places) -> Iterator[Violation]:
    """A lasting tenant's project keeps its id, and the role that its group was given by hand."""
    if not bundle.kept_id:
        return
    ids = [row["id"] for row in places["projects"] if row["name"] == bundle.name]
    if ids != [bundle.kept_id]:
        yield Violation("missing", f"the project {bundle.name} had the id {bundle.kept_id}, and now has {ids}")
    if bundle.cluster == "target" and _grant_by_hand(bundle) not in places["group grants"]:
        yield Violation("foreign", f"the group has lost the role on {bundle.name} that it was given by hand")


def _without_kept(bundle: Bundle, places: Places) -> Places:
    return {
        **places,
        "projects": [row for row in places["projects"] if row["name"] != bundle.name],
        "group grants": [row for row in places["group grants"] if row != _grant_by_hand(bundle)],
    }


def _grant_by_hand(bundle: Bundle) -> Object:
    return {"name": bundle.name, "role": "member"}


def _described(bundle: Bundle, places: Places) -> Iterator[Violation]:
    wanted = bundle.project.spec.get("description") if bundle.sort == "tenant" else None
    for row in places["projects"]:
        if wanted and row["name"] == bundle.name and row["description"] != wanted:
            yield Violation("missing", f"{bundle.name} has the description {row['description']!r}, not {wanted!r}")


def _by_hand(row: Object) -> bool:
    return row.get("description") == "by hand"


async def _places(stage: Stage) -> Places:
    here, keystone = stage.stack, stage.keystone
    places = {"users": await keystone.users(), "projects": await keystone.projects()}
    places["services"] = [{"name": "", **row} for row in await keystone.services()]
    services = {row["id"]: row["name"] for row in places["services"]}
    places["endpoints"] = [{**row, "name": services[row["service_id"]]} for row in await keystone.endpoints()]
    grants = (await keystone.request("GET", "/role_assignments", params={"include_names": "true"}))["role_assignments"]
    places["grants"] = [{"name": row["user"]["name"], "role": row["role"]["name"]} for row in grants if "user" in row]
    of_groups = [row for row in grants if "group" in row]
    places["group grants"] = [
        {"name": row["scope"]["project"]["name"], "role": row["role"]["name"]} for row in of_groups
    ]
    places["groups"] = await keystone.groups()
    places["application credentials"] = [
        {"name": user["name"]}
        for user in places["users"]
        for _ in (await keystone.request("GET", f"/users/{user['id']}/application_credentials"))[
            "application_credentials"
        ]
    ]
    for place, query in (("schemas", "SHOW DATABASES"), ("SQL privileges", "SELECT Db FROM mysql.db")):
        rows = await asyncio.to_thread(mariadb.execute, here, (query, ()), port=port_of_plane(here))
        places[place] = [{"name": row[0]} for row in rows]
    for place, path in (("vhosts", "/vhosts"), ("broker users", "/users")):
        places[place] = await rabbitmq.request(here, "GET", path) if HAS_BROKER else []
    for place, path in (("OpenBao roles", "database/mariadb/roles/"), ("backups", "kv-v2/metadata/openstack/")):
        places[place] = [{"name": name} for name in await asyncio.to_thread(lambda at=path: list(_leaves(stage, at)))]
    resources = {*CHILD_RESOURCES.values(), DATABASES, GENERATORS}
    for cluster, resource in (("target", "secrets"), *(("management", each) for each in sorted(resources))):
        objects = [each["metadata"] for each in await kube.items(here, cluster, resource)]
        places[f"{resource} on {cluster}"] = [{"name": f"{each['name']} {each.get('labels', '')}"} for each in objects]
    return places


def _leaves(stage: Stage, path: str) -> Iterator[str]:
    listed = openbao.connection(stage.stack).client().list(path)
    for key in listed["data"]["keys"] if listed else ():
        yield from _leaves(stage, path + key) if key.endswith("/") else [path + key]


async def _changed(stage: Stage, made: Foreign, places: Places) -> Violation | None:
    row = next((row for row in places[made.collection] if row.get("id", row["name"]) == made.id), None)
    named = f"{made.row['name']} in {made.collection}, which was made by hand,"
    if row is None or any(row.get(key) != value for key, value in made.row.items() if key != "links"):
        return Violation("foreign", f"{named} is {'changed' if row else 'gone'}")
    has_access = any(made.id in each["name"] for each in places["SQL privileges"] + places["broker users"])
    if has_access or (made.password and not await stage.keystone.login(made.row["name"], made.password)):
        return Violation("foreign", f"{named} was taken over")
    return None


def _left_over(name: str, places: Places) -> list[Violation]:
    return [
        Violation("left over", f"{row['name']} in {place}")
        for place, rows in places.items()
        for row in rows
        if name in row["name"]
    ]


def _as_ordered(bundle: Bundle, places: Places) -> Iterator[Violation]:
    spec = bundle.first.body["spec"]
    counts = {
        "tenant": {"users": 1, "projects": 0 if bundle.lasting else 1, "application credentials": 1, "backups": 2},
        "service": {"users": 1, "projects": 1, "services": 1, "backups": 1},
        "entry": {"services": 1},
        "database": {"schemas": 1, "OpenBao roles": 1},
        "vhost": {"vhosts": 1, "broker users": 1, "backups": 1},
    }

    def rows(place: str) -> list[Object]:
        return [row for row in places[place] if bundle.name in row["name"]]

    for place, wanted in counts[bundle.sort].items():
        if (count := len(rows(place))) != wanted:
            yield Violation("missing" if count < wanted else "twice", f"{bundle.name} has {count} {place}")
    roles = ["member"] if bundle.sort == "tenant" else spec.get("account", {}).get("roles", [])
    declared = [(each["interface"], each["url"]) for each in spec.get("catalog", spec).get("endpoints", [])]
    for what, wanted, held in (
        ("roles", roles, [row["role"] for row in rows("grants")]),
        ("group's roles", ["reader"] if bundle.sort == "tenant" else [], [row["role"] for row in rows("group grants")]),
        ("endpoints", declared, [(row["interface"], row["url"]) for row in rows("endpoints")]),
    ):
        if sorted(wanted) != sorted(held):
            sort = "missing" if set(wanted) - set(held) else "left over" if set(held) - set(wanted) else "twice"
            yield Violation(sort, f"{bundle.name} has the {what} {held}, not {wanted}")
