"""A plane that the product serves: its logins, its probe, and its rivals."""

from datetime import UTC, datetime

import pytest
import yaml

from activities.api.children.naming import REFERENCE_LEASE
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_DOMAIN, KORC_ROLE, LEASE, SECRET, SECRET_STORE
from activities.api.steps.payloads import LifecycleState
from tests.support.fakes.keystone import ADMIN_CREDENTIAL, ADMIN_PASSWORD
from tests.support.stories.planes import URL, plane_test
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported
from tests.support.world import run

WRITING, READING = "cp-admin-password-cloud", "k-orc-clouds-yaml"
WORKS = "AdminCredentialReady"


def own_login(auth=ADMIN_CREDENTIAL, cloud="admin", url=URL, region="RegionOne"):
    return yaml.safe_dump({"clouds": {cloud: {"auth": {"auth_url": url, **auth}, "region_name": region}}})


def admin_of(story):
    return story.keystone.id_of("User", "admin")


async def names(story, kind, namespace=None):
    return [each["metadata"]["name"] for each in (await story.admin.list(kind, namespace or story.plane))["items"]]


# -- logins -----------------------------------------------------------------------------------------------------------


@plane_test
async def test_admin_logins_use_the_same_url_and_region_that_tenants_receive(story):
    await story.write("keystone-admin", password=ADMIN_PASSWORD["password"] + "\r\n", cacert="the CA")
    bundle = {"caBundleSecretRef": {"name": "keystone-admin", "key": "cacert"}}
    await story.apply_plane(external=bundle, region="West")
    await story.is_placed("one")
    await story.turns(20)
    assert ready(await story.world.live(story.part("one", "credential")))
    for values in (await story.read(WRITING), await story.read(READING), await story.delivered_to("user")):
        cloud = yaml.safe_load(values["clouds.yaml"])["clouds"]["admin"]
        assert (cloud["auth"]["auth_url"], cloud["region_name"], values["cacert"]) == (URL, "West", "the CA")
    assert ADMIN_PASSWORD["password"] not in str(await story.world.live(story.cp))


@plane_test
async def test_a_plane_without_its_secret_names_it_and_recovers(story):
    await story.apply_plane()
    await story.is_placed("one")
    await story.turns(2)
    assert await story.reason() == "WaitingForCloudsYaml"
    assert "Secret openstack/keystone-admin" in await story.message()
    reason, message = await reported(story, story.part("one", "project"))
    assert (reason, "It reports WaitingForCloudsYaml" in message) == ("WaitingForAdminCredential", True)
    await story.write("keystone-admin", password=ADMIN_PASSWORD["password"])
    await story.turns(4)
    assert await story.reason() == WORKS


@pytest.mark.parametrize("url", [URL, URL + "/", URL.removesuffix("/v3")])
@plane_test
async def test_hand_written_login_secret_is_copied_and_never_modified(story, url):
    await story.write(WRITING, clouds_yaml=own_login(url=url))
    before = await story.admin.get(SECRET, story.plane, WRITING)
    await story.apply_plane()
    await story.turns(4)
    assert await story.reason() == WORKS
    assert await story.read(READING) == await story.read(WRITING)
    assert await story.admin.get(SECRET, story.plane, WRITING) == before


@pytest.mark.parametrize(
    ("document", "cause"),
    [
        (own_login(region="West"), "region_name is 'West', but tenants would receive spec.region, 'RegionOne'"),
        (own_login(url="https://other.example.org/v3"), "auth_url differs"),
        (own_login(cloud="openstack"), "has no cloud 'admin'"),
        (own_login({**ADMIN_PASSWORD, "username": "root"}), "Set spec.korc.adminCredential.userName"),
        ("clouds: [the admin's secret", "is not valid YAML"),
        ("clouds: {}\n---\nclouds: {}", "is not valid YAML: line 2 starts a second YAML document"),
        ("clouds: {admin: text}", "has no cloud 'admin'"),
    ],
)
@plane_test
async def test_a_login_that_disagrees_with_the_spec_is_not_used(story, document, cause):
    await story.write(WRITING, clouds_yaml=document)
    await story.apply_plane()
    await story.turns(2)
    assert await story.reason() == "CloudsYamlError"
    assert cause in await story.message()
    assert "the admin's" not in await story.message()
    assert await names(story, SECRET) == [WRITING]


@plane_test
async def test_foreign_secret_named_like_korcs_clouds_yaml_is_left_alone(story):
    await story.write(READING, clouds_yaml="theirs")
    await story.write("keystone-admin", password=ADMIN_PASSWORD["password"])
    await story.apply_plane()
    await story.turns(2)
    assert await story.reason() == "CloudsYamlError"
    assert await story.read(READING) == {"clouds.yaml": "theirs"}


# -- the probe --------------------------------------------------------------------------------------------------------


@plane_test
async def test_a_refused_password_is_reported_and_not_tried_again_until_the_secret_changes(story):
    await story.begins()
    story.keystone.rows[admin_of(story)].secret = "another"
    await story.turns(5)
    assert await story.reason() == "AuthenticationFailed"
    tried = story.keystone.wrong_passwords.total()
    assert 0 < tried < 3
    await story.turns(12, 300)
    assert (story.keystone.wrong_passwords.total(), await names(story, KORC_ROLE)) == (tried, [])

    await story.write("keystone-admin", password="another")
    await story.turns(4)
    assert (await story.reason(), await names(story, LEASE)) == (WORKS, ["cp-probed-login"])


@plane_test
async def test_a_resync_tries_a_refused_login_again(story):
    await story.begins()
    admin = story.keystone.rows[admin_of(story)]
    admin.fields["enabled"] = False
    await story.turns(5)
    admin.fields["enabled"] = True
    await story.turns(3)
    assert await story.reason() == "AuthenticationFailed"
    await story.world.reconcile(story.cp, resync=True)
    await story.turns(3)
    assert await story.reason() == WORKS


@plane_test
async def test_a_short_outage_stops_no_order_and_a_long_one_is_reported(story):
    await story.begins()
    await story.keystone_stops()
    await story.turns(2)
    assert await story.reason() == WORKS
    await story.turns(8)
    assert await story.reason() == "EndpointUnreachable"
    for _ in range(20):  # the probe is replaced meanwhile
        await story.turns(1)
        assert await story.reason() == "EndpointUnreachable"
    await story.keystone_answers()
    await story.turns(3)
    assert await story.reason() == WORKS


@plane_test
async def test_unresponsive_korc_does_not_change_the_planes_readiness(story):
    story.korc.stalled = {"Role"}
    await story.write("keystone-admin", password=ADMIN_PASSWORD["password"])
    await story.apply_plane()
    await story.turns(3, 600)
    assert await story.reason() == "WaitingForKORC"
    story.korc.stalled = set()
    await story.turns(4)
    story.korc.stalled = {"Role"}
    await story.turns(3, 600)
    assert await story.reason() == WORKS


@plane_test
async def test_an_admin_who_loses_the_role_is_reported(story):
    await story.begins()
    (assignment,) = story.keystone.list("RoleAssignment", {"userID": admin_of(story)})
    story.keystone.rows[assignment].fields["roleID"] = story.keystone.id_of("Role", "member")
    await story.turns(10)
    assert await story.reason() == "CredentialDrift"
    assert "lacks the admin role" in await story.message()


@plane_test
async def test_changing_the_admin_domain_of_a_served_plane_is_reported_as_a_mismatch(story):
    await story.begins()
    await story.write("keystone-admin", password="unused")
    await story.admin.patch(SECRET, story.plane, WRITING, {"metadata": {"labels": None}})
    await story.write(WRITING, clouds_yaml=own_login())
    await story.edit_plane(korc={"adminCredential": {"domainName": "Other"}})
    await story.turns(6)
    assert await story.reason() == "DomainMismatch"


# -- replacement and rivals -------------------------------------------------------------------------------------------


@plane_test
async def test_a_plane_that_is_deleted_and_applied_again_keeps_its_objects_and_its_tenants(story):
    await story.begins()
    await story.is_placed("one")
    await story.turns(16)
    rows, delivered = set(story.keystone.rows), await story.delivered_to("credential")
    plane, domain = (
        await story.world.live(story.cp),
        await story.admin.get(KORC_DOMAIN, story.plane, "cp-domain-default"),
    )
    assert "finalizers" not in plane["metadata"]
    await story.world.delete_plane()
    await story.turns(3)
    assert (await reported(story, story.part("one", "user")))[0] == "ControlPlaneNotFound"
    await story.apply_plane()
    await story.turns(8)
    assert all([ready(await story.world.live(ref)) for ref in story.refs("one")])
    assert (set(story.keystone.rows), await story.delivered_to("credential")) == (rows, delivered)
    assert await story.admin.get(KORC_DOMAIN, story.plane, "cp-domain-default") == domain


@plane_test
async def test_only_the_oldest_plane_of_a_namespace_is_served(story):
    await story.begins()
    before = await names(story, SECRET)
    await story.apply_plane("another", region="West")
    second = story.cp.model_copy(update={"name": "another"})
    await story.world.reconcile(second)
    await story.turns(2)
    assert ((await reported(story, second))[0], await story.reason()) == ("DuplicateControlPlane", WORKS)
    assert await names(story, SECRET) == before


@plane_test
async def test_nothing_is_written_while_cobaltcore_renews_its_lease(story):
    spec = {"holderIdentity": "pod", "renewTime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"}
    await story.admin.create(LEASE, {"metadata": {"name": REFERENCE_LEASE, "namespace": "c5c3-system"}, "spec": spec})
    await story.write("keystone-admin", password=ADMIN_PASSWORD["password"])
    await story.apply_plane()
    await story.turns(2)
    assert (await story.reason(), await names(story, SECRET)) == ("ReferenceOperatorRunning", ["keystone-admin"])
    await story.turns(10)
    assert await story.reason() == WORKS


@pytest.mark.parametrize(
    "change",
    [
        {"metadata": {"finalizers": ["c5c3.io/orc-teardown"]}},
        {"spec": {"services": {"keystone": {"mode": "Managed"}}}},
    ],
)
@plane_test
async def test_managed_planes_and_planes_of_cobaltcore_are_skipped(story, change):
    await story.apply_plane()
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", change)
    before = story.admin.version
    assert (await run(story.world.orders.admit, story.cp)).state is LifecycleState.GONE
    assert story.admin.version == before


@plane_test
async def test_stores_are_created_in_the_planes_and_allowed_namespaces_and_a_foreign_store_stays(story):
    theirs = {"metadata": {"name": "openbao-tenant-store", "namespace": "team-b"}, "spec": {"provider": {}}}
    theirs = await story.admin.create(SECRET_STORE, theirs)
    story.serve(openbao_url="https://openbao.example.org:8200")
    await story.begins()
    await story.edit_plane(korc={"serviceRegistrations": {"allowedNamespaces": ["team-a", "team-b"]}})
    await story.turns(2)
    for namespace in (story.plane, "team-a"):
        store = await story.admin.get(SECRET_STORE, namespace, "openbao-tenant-store")
        assert store["spec"]["provider"]["vault"]["server"] == "https://openbao.example.org:8200"
    assert await story.admin.get(SECRET_STORE, "team-b", "openbao-tenant-store") == theirs


@plane_test
async def test_login_secret_that_is_being_deleted_is_reported_with_a_remedy(story):
    await story.begins()
    held = await story.admin.patch(
        SECRET, story.plane, WRITING, {"metadata": {"finalizers": ["openstack.k-orc.cloud/user"]}}
    )
    await story.admin.delete(SECRET, story.plane, WRITING, held["metadata"]["uid"])
    await story.world.reconcile(story.cp)
    assert f"""patch secret {WRITING} -p '{{"metadata":{{"finalizers":null}}}}'""" in await story.message()
    await story.admin.patch(SECRET, story.plane, WRITING, {"metadata": {"finalizers": None}})
    await story.turns(4)
    assert await story.reason() == WORKS


@plane_test
async def test_hand_written_login_is_replaced_once_it_has_the_planes_labels(story):
    await story.write(WRITING, clouds_yaml=own_login())
    await story.begins()
    labels = {"c5c3.io/controlplane-name": "cp", "c5c3.io/controlplane-namespace": story.plane}
    await story.admin.patch(SECRET, story.plane, WRITING, {"metadata": {"labels": labels}})
    await story.turns(4)
    assert await story.reason() == WORKS
    assert all([ADMIN_PASSWORD["password"] in (await story.read(name))["clouds.yaml"] for name in (WRITING, READING)])
