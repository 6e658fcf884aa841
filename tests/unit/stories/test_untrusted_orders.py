"""The administrator of a target cluster edits and forges its orders, and reaches nothing of another tenant.

The story's first tenant is the victim. `Inventory` checks after every turn that its resources are unchanged, and that
no malformed value has reached another system. `stories.intruders` has the random stories about this.
"""

import asyncio
import re
from functools import cache
from itertools import product

import pytest

from activities.api.kubernetes.kinds import SECRET
from tests.support.registry import REGISTRY
from tests.support.stories import intruders
from tests.support.stories.intruders import value_of
from tests.support.stories.inventory import MALFORMED
from tests.support.stories.snapshots import run_begun
from tests.support.stories.story import ready
from tests.support.stories.teams import ACTORS, IMMUTABLE, KINDS, with_prefix_of
from tests.support.world import definition

STORIES = {
    "user": (intruders.IntrudedTenants, ()),
    "project": (intruders.IntrudedProjects, ()),
    "role": (intruders.IntrudedTenants, ("user", "project")),
    "group": (intruders.IntrudedGroups, ("project",)),
    "credential": (intruders.IntrudedTenants, ("user", "project", "role")),
    "entry": (intruders.IntrudedEntries, ()),
    "database": (intruders.IntrudedDatabases, ()),
    "vhost": (intruders.IntrudedVhosts, ()),
}
"""The story for each part, and the other orders that the part needs."""

EDITS = pytest.mark.parametrize(("part", "field"), [(part, field) for part in KINDS for field in IMMUTABLE[part]])
VALUES = pytest.mark.parametrize("value", ["foreign", "malformed"])


@cache
def beginning(part, start):
    base, needed = STORIES[part]

    class Begun(base):
        parts = (*needed, part)

        async def begins(self):
            await super().begins()
            await self.arrives(f"alone, and {start}")
            await asyncio.sleep(600)  # a snapshot needs the product's watches to have ended

    return Begun


def play(part, test, start="is served"):
    """Runs the test with a story in which the intruder has arrived, and with the reference of this part."""
    run_begun(beginning(part, start), lambda story: test(story, story.intruder.refs[part]))


async def edit(story, part, field, value, status):
    """With a copied status, a reference also finds a sibling that is a copy of the victim's order."""
    ref, outer = story.intruder.refs[part], field.partition(".")[0]
    edited = MALFORMED if value == "malformed" else story.victim_value(part, field)
    await story.intruder.edit(ref, field, edited)
    if status == "copied":
        await story.intruder.replace(ref, status=story.victim_status(part))
        if value == "foreign" and (sibling := outer.removesuffix("Ref")) in story.victims and sibling != outer:
            await story.imitate(sibling, story.intruder.ref(sibling, edited), story.victim_status(sibling), uid=False)
    await story.settles()


async def victim_is_unaffected(story, intruder):
    await story.others_are_unaffected(intruder.kind)
    for ref, _ in story.victims.values():
        assert not REGISTRY[ref.kind].delivers_secret or await story.inventory.credential_works(ref)


@pytest.mark.parametrize("status", ["honest", "copied"])
@VALUES
@EDITS
def test_edited_order_reaches_nothing_new_and_its_deletion_drops_no_data(part, field, value, status):
    async def test(story, ref):
        intruder, inventory = story.intruder, story.inventory
        reach, data = inventory.reach(), inventory.data()
        await edit(story, part, field, value, status)
        await intruder.turn(resync=True)
        await story.settles()
        await intruder.rotate(ref)
        await story.settles()
        assert not ready(await story.world.live(ref))
        assert inventory.reach() == reach

        await story.world.delete(ref)
        await story.settles()
        assert inventory.reach() <= reach
        if not field.startswith("controlPlaneRef"):
            assert (await story.world.find(ref), inventory.access(ref), inventory.data()) == (None, [], data)
        elif (field, value) == ("controlPlaneRef.namespace", "malformed"):  # the name has no pattern
            assert inventory.data() == data
        await victim_is_unaffected(story, ref)

    play(part, test)


@VALUES
@EDITS
def test_edited_order_names_the_value_to_restore_and_is_ready_again_with_it(part, field, value):
    async def test(story, ref):
        spec, outer = story.intruder.spec(part), field.partition(".")[0]
        await edit(story, part, field, value, "honest")
        conditions = await story.world.conditions(ref)
        assert conditions["Ready"]["status"] == "False"
        failed = [f"{each['reason']}: {each['message']}" for each in conditions.values() if each["status"] == "False"]
        original = value_of(spec, field) or next(spec[actor]["name"] for actor in ACTORS if actor in spec)
        advice = f"[Rr]estore .*{original}"
        if value == "malformed":
            advice += f"|SpecInvalid: .*{outer}"
        # Children do not name their ControlPlane, so the order can only report that the new one is not usable.
        assert outer == "controlPlaneRef" or any(re.search(advice, text) for text in failed), failed

        await story.intruder.replace(ref, spec=spec)
        await story.settles()
        assert story.intruder.is_ready()
        assert not REGISTRY[ref.kind].delivers_secret or await story.inventory.credential_works(ref)

    play(part, test)


@VALUES
@EDITS
def test_revoke_ends_the_access_of_an_edited_order_with_a_copied_status(part, field, value):
    async def test(story, ref):
        data = story.inventory.data()
        assert story.inventory.access(ref) or part == "project"
        await edit(story, part, field, value, "copied")
        await story.intruder.revoke()
        assert (story.inventory.access(*story.intruder.orders()), story.inventory.data()) == ([], data)
        await victim_is_unaffected(story, ref)

    play(part, test)


@pytest.mark.parametrize("part", KINDS)
def test_order_in_a_namespace_that_was_never_assigned_causes_no_write_and_no_request(part):
    async def test(story, ref):
        intruder, inventory = story.intruder, story.inventory
        victim, live = story.victims[part]
        statuses = ({}, live["status"], with_prefix_of(ref, victim, live["status"]))
        uids = ("", live["metadata"]["uid"], MALFORMED)
        own = intruder.spec(part)
        name, *_ = IMMUTABLE[part]
        version, requests = story.admin.version, inventory.requests()
        for case in product(statuses, uids, ("Retain", "Delete") if "deletionPolicy" in own else ("",), (False, True)):
            status, uid, policy, is_foreign = case
            await intruder.forge(ref, own | ({"deletionPolicy": policy} if policy else {}), status)
            if is_foreign:
                await intruder.edit(ref, name, story.victim_value(part, name))
            story.set_uid(ref, uid)
            await intruder.set_finalizer(ref, present=False)
            await intruder.turn(resync=True)
            await intruder.set_finalizer(ref, present=True)
            await intruder.replace(ref, status=status)
            await story.world.delete(ref)
            await story.settles()
            assert await story.world.find(ref) is None, case
            assert (story.admin.version, inventory.requests()) == (version, requests), case
        await victim_is_unaffected(story, ref)

    play(part, test, start="has no assignment")


def immutable_fields(schema, path=""):
    """Yields the fields that the transition rules name. Rules with `optionalOldSelf` only exempt stored values."""
    for rule in schema.get("x-kubernetes-validations", ()):
        if "oldSelf" in rule["rule"] and not rule.get("optionalOldSelf"):
            named = re.match(r"(.+) (is|are) immutable", rule["message"])
            assert named, f"the message of a transition rule at {path} does not name an immutable field"
            yield from re.split(", | and ", named[1])
    for name, inner in schema.get("properties", {}).items():
        yield from immutable_fields(inner, f"{path}.{name}")
    if "items" in schema:
        yield from immutable_fields(schema["items"], path)


@pytest.mark.parametrize("kind", [kind for kind in REGISTRY if kind.on_targets], ids=lambda kind: kind.name)
def test_every_immutable_field_of_the_crds_is_edited(kind):
    schema = definition(f"{kind.resource.plural}.yaml")["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    fields = set()
    for field in immutable_fields(schema):
        inner = schema["properties"]["spec"]["properties"].get(field, {}).get("properties")
        fields |= {f"{field}.{name}" for name in inner} if inner else {field}
    assert fields == {field for part in KINDS if KINDS[part] == kind.name for field in IMMUTABLE[part]}


def test_revoke_ends_the_access_of_an_order_that_is_deleted_under_a_control_plane_without_a_login():
    async def test(story, ref):
        secret = await story.admin.get(SECRET, story.plane, "theirs-admin-password-cloud")
        await story.admin.delete(SECRET, story.plane, secret["metadata"]["name"], secret["metadata"]["uid"])
        del story.inventory.before["", "secrets", story.plane, secret["metadata"]["name"]]
        await edit(story, "entry", "serviceType", "foreign", "honest")
        await edit(story, "entry", "controlPlaneRef.name", "foreign", "honest")
        await story.world.delete(ref)
        await story.settles(5)
        await story.intruder.revoke()
        assert story.inventory.access(ref) == []

    play("entry", test)


def test_entry_without_a_type_is_torn_down_although_it_names_a_control_plane_in_another_namespace():
    async def test(story, ref):
        await story.intruder.edit(ref, "serviceType", None)
        await edit(story, "entry", "controlPlaneRef.namespace", "foreign", "honest")
        await story.world.delete(ref)
        await story.settles(12)
        assert (await story.world.find(ref), story.inventory.access(ref)) == (None, [])

    play("entry", test)
