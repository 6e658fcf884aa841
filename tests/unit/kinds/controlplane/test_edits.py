"""Edits of a served plane that has tenants. `EditedPlane` checks in every turn that delivered Secrets keep working."""

import pytest
import yaml

from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_DOMAIN, LEASE, SECRET
from activities.api.planes.controlplane import ACCEPT
from tests.support.fakes.keystone import ADMIN_CREDENTIAL
from tests.support.stories.planes import MOVED, NOWHERE, SECOND, URL, edit_test
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported
from tests.support.world import run
from watcher import changes

WRITING, READING = "cp-admin-password-cloud", "k-orc-clouds-yaml"
WORKS = "AdminCredentialReady"
LOGINS = pytest.mark.parametrize("login", ["password", "credential"])


async def uses(story, login):
    story.right["login"] = login
    await story.applies()
    await story.turns(6)
    assert await story.reason() == WORKS


async def logins_in_use(story):
    """The values of every Secret with a login, except those that the platform team writes and the probes read."""
    found = {}
    for secret in (await story.admin.list(SECRET))["items"]:
        name = secret["metadata"]["name"]
        if "clouds.yaml" in (secret.get("data") or {}) and not name.startswith(("keystone-admin", "cp-login-")):
            found[name] = secret["data"]
    return found


async def all_ready(story):
    return all([ready(await story.world.live(ref)) for ref in story.refs("one")])


async def as_after_the_upgrade(story):
    """An earlier release has left no record."""
    lease = await story.admin.get(LEASE, story.plane, "cp-probed-login")
    await story.admin.delete(LEASE, story.plane, "cp-probed-login", lease["metadata"]["uid"])
    story.probes = True


def id_of(keystone):
    return keystone.id_of("Role", "admin")


@LOGINS
@pytest.mark.parametrize(
    ("mistake", "reason"),
    [
        ({"url": NOWHERE}, "EndpointUnreachable"),
        ({"domain": "Defualt"}, "DomainMismatch"),
        ({"authority": "another one"}, "TLSVerificationFailed"),
        ({"interface": "admin"}, "CatalogEndpointMismatch"),
        ({"secret": "x"}, "AuthenticationFailed"),
        ({"url": SECOND}, "KeystoneMismatch"),
    ],
)
@edit_test
async def test_wrong_plane_edit_reaches_neither_tenants_nor_korc(story, login, mistake, reason):
    await uses(story, login)
    before = await logins_in_use(story)
    await story.applies(**mistake)
    await story.turns(9)
    for _ in range(9):  # the probe is replaced meanwhile
        await story.turns(1)
        assert await story.reason() == reason
    assert await logins_in_use(story) == before

    await story.applies()
    await story.turns(6)
    assert await all_ready(story)
    assert await logins_in_use(story) == before


@edit_test
async def test_planes_new_url_and_ca_are_delivered_only_after_a_probe_has_logged_in_with_them(story):
    story.korc.stalled = {"Role"}
    signal = changes.probed_login(await story.world.live(story.cp))
    await story.applies(url=MOVED, authority="the CA, renewed")
    await story.turns(3, 600)
    assert await all_ready(story)
    assert (await story.auth(story.part("one", "user")))["auth_url"] == URL

    story.korc.stalled = set()
    await story.turns(8)
    assert changes.probed_login(await story.world.live(story.cp)) not in (signal, "")
    mint_cloud = next(name for name in await logins_in_use(story) if name.endswith("-mint-cloud"))
    for values in [await story.delivered_to("user"), *[await story.read(name) for name in (mint_cloud, WRITING)]]:
        assert MOVED in values["clouds.yaml"]
        assert values["cacert"] == "the CA, renewed"
    await story.turns(8, 60)
    assert len([name for _, _, name in story.admin.objects if name.startswith("cp-login-")]) == 1


@edit_test
async def test_edit_that_does_not_affect_the_login_changes_no_order(story):
    before = [await story.world.live(ref) for ref in story.refs("one")]
    story.korc.stalled = {"Role"}
    await story.namespace_is_added()
    await story.turns(3, 600)
    assert [await story.world.live(ref) for ref in story.refs("one")] == before


@LOGINS
@edit_test
async def test_deletion_uses_the_probed_keystone_while_the_planes_new_keystone_is_refused(story, login):
    await uses(story, login)
    await story.applies(url=SECOND)
    await story.turns(6)
    await story.is_replaced()
    await story.turns(6)
    assert await story.reason() == "KeystoneMismatch"

    await story.delete("one")
    examined = await run(story.world.orders.examine, story.part("one", "user"))
    assert (examined.plane.auth_url, examined.plane.keystone_id) == (URL, id_of(story.keystone))
    domain = await story.admin.get(KORC_DOMAIN, story.plane, "cp-domain-default")
    await story.rests()
    await story.nothing_is_left()

    assert await story.reason() == WORKS, "a plane without children may move"
    assert SECOND in (await story.read(WRITING))["clouds.yaml"]
    imported_again = await story.admin.get(KORC_DOMAIN, story.plane, "cp-domain-default")
    assert imported_again["metadata"]["uid"] != domain["metadata"]["uid"]


@edit_test
async def test_another_keystone_is_accepted_only_by_annotating_its_id(story):
    story.worked = set()
    story.holds = _nothing
    await story.applies(url=SECOND)
    for accepted, reason in (("true", "KeystoneMismatch"), (id_of(story.second), WORKS)):
        await story.turns(6)
        assert f"controlplanes.c5c3.io cp {ACCEPT}={id_of(story.second)}" in await story.message()
        await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"metadata": {"annotations": {ACCEPT: accepted}}})
        story.probes = True
        await story.turns(6)
        assert await story.reason() == reason


async def _nothing():
    pass


@edit_test
async def test_another_keystone_behind_the_same_url_is_refused_until_the_first_is_back(story):
    host = URL.removesuffix("/v3")
    story.holds = _nothing
    story.korc.keystones[host] = story.second
    await story.turns(10, 60)
    assert await story.reason() == "KeystoneMismatch"
    story.korc.keystones[host] = story.keystone
    await story.turns(10)
    assert await story.reason() == WORKS


@edit_test
async def test_an_edit_of_the_secret_that_korc_reads_stops_the_orders_at_once(story):
    cloud = {"auth": {"auth_url": SECOND, **ADMIN_CREDENTIAL}, "region_name": "RegionOne"}
    await story.admin.patch(SECRET, story.plane, WRITING, {"metadata": {"labels": None}})
    await story.write(WRITING, clouds_yaml=yaml.safe_dump({"clouds": {"admin": cloud}}))
    story.korc.stalled = {"Role"}
    await story.applies(url=SECOND)
    await story.turns(1)
    assert await story.reason() == "WaitingForKORC"
    story.korc.stalled = set()
    await story.turns(6)
    assert await story.reason() == "KeystoneMismatch"
    assert URL in (await story.read(READING))["clouds.yaml"]


# -- without a record -------------------------------------------------------------------------------------------------


@edit_test
async def test_after_an_upgrade_orders_stay_unchanged_while_the_planes_login_is_first_probed(story):
    before = [await story.world.live(ref) for ref in story.refs("one")], await logins_in_use(story)
    await as_after_the_upgrade(story)
    story.korc.stalled = {"Role"}
    await story.turns(3, 600)
    story.korc.stalled = set()
    await story.turns(6)
    assert ([await story.world.live(ref) for ref in story.refs("one")], await logins_in_use(story)) == before
    admitted = await run(story.world.orders.admit, story.part("one", "user"))
    assert admitted.plane.keystone_id == id_of(story.keystone)


@LOGINS
@pytest.mark.parametrize("mistake", [{"url": SECOND}, {"domain": "Defualt"}, {"authority": "another one"}])
@edit_test
async def test_wrong_plane_edit_right_after_an_upgrade_makes_orders_wait_until_it_is_undone(story, login, mistake):
    await uses(story, login)
    await as_after_the_upgrade(story)
    await story.applies(**mistake)
    await story.turns(10)
    assert (await reported(story, story.part("one", "user")))[0] == "WaitingForAdminCredential"
    await story.applies()
    await story.turns(8)
    assert await all_ready(story)


# -- bad minutes ------------------------------------------------------------------------------------------------------


@LOGINS
@edit_test
async def test_refused_tokens_are_reported_as_an_outage_and_the_plane_recovers(story, login):
    await uses(story, login)
    await story.tokens_are_refused()
    assert await story.reason() == WORKS
    story.korc.refuses_tokens = story.probes = True
    await story.turns(20)
    assert await story.reason() == "EndpointUnreachable"
    story.korc.refuses_tokens = False
    await story.turns(10)
    assert await all_ready(story)


@pytest.mark.parametrize(("login", "status"), [("password", 404), ("password", 503), ("credential", 401)])
@pytest.mark.parametrize("has_token", [True, False])
@edit_test
async def test_gateway_error_makes_the_plane_not_ready_until_keystone_is_back(story, login, status, has_token):
    await uses(story, login)
    if not has_token:
        story.korc.restart()
    story.keystone.up = False
    story.keystone.gateway = status
    story.probes = True
    await story.turns(20)
    assert await story.reason() == ("AuthenticationFailed" if status == 401 else "EndpointUnreachable")
    story.keystone.up = True
    await story.turns(10)
    assert await all_ready(story)
