"""`--quota` on an API server in memory. tests/e2e/outages/test_quota_commands.py uses the real Keystone."""

import asyncio
import json
import shlex
from copy import deepcopy
from datetime import UTC, datetime
from unittest.mock import AsyncMock, Mock

import pytest
from click.testing import CliRunner

from activities.api.children.manifests import ChildManifests, default_ownership_marks
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT, KORC_SERVICE, LEASE, NAMESPACE
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.plane_spec import Quotas
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError
from activities.keystone.catalog.services import CatalogManifests
from activities.kinds.keystonecatalogentry import decide
from activities.kinds.keystoneproject import manifests
from deploy.local.parts.crds import load
from tests import ROOT
from tests.support.fakes.apiserver import FakeApiServer
from worker.cli import arguments
from worker.cli.__main__ import main
from worker.cli.audit import quotas as audit
from worker.cli.audit.inventory import OwnedChild
from worker.cli.cluster import kubeconfig
from worker.cli.doctor import assignments as doctor
from worker.cli.keystone import stored_credential
from worker.cli.output.errors import CommandError
from worker.cli.plane import init, quota_endpoints, quotas

NOVA = "https://nova.example.org/v2.1"
CINDER = "https://cinder.example.org/v3"
TENANTS = "https://tenant.example.org/v3"
BOOKS = {"namespace": "books", "allowedRoles": ["member"], "allowedGroups": [{"name": "staff"}]}
PREFIX = {"namespace": "pr-*", "allowedRoles": ["member"], "quotas": {"compute": {"cores": 4, "ram": 512}}}
SPEC = {
    "services": {"keystone": {"mode": "External", "external": {"authURL": "https://keystone.example.org/v3"}}},
    "namespaceAssignments": [BOOKS, PREFIX],
}
PROJECT_ID = "0123456789abcdef" * 2
MANUALLY = "kubectl -n cloud patch controlplane cp --type merge -p "


def service(type_, url, id_="", name="", region="RegionOne", interface="public"):
    endpoints = [{"url": url, "region_id": region, "interface": interface}]
    return {"id": id_ or f"{type_}-id", "type": type_, "name": name or type_, "endpoints": endpoints}


def ordered(type_, name, marks=decide.marks):
    """Returns the children of an order on a target cluster, for another ControlPlane."""
    ref = OrderRef(kind="KeystoneCatalogEntry", cluster="edge", namespace="shop", name="mine")
    plane = ControlPlane.model_validate({"metadata": {"namespace": "other", "name": "cp"}})
    return CatalogManifests(
        children=ChildManifests(marks(ref), plane), type=type_, name=name, endpoints=(), suffixes=decide.SUFFIXES
    )


class Site:
    """A ControlPlane, and the catalog of its Keystone."""

    def __init__(self):
        self.api = FakeApiServer()
        self.catalog = [service("compute", NOVA), service("block-storage", CINDER)]
        self.read_catalog = AsyncMock(side_effect=lambda *_: self.catalog)

    async def run(self, verb, words):
        command = f"plane {verb} cloud/cp {words}"
        return await asyncio.to_thread(CliRunner().invoke, main, command, catch_exceptions=False)

    @property
    def plane(self):
        return self.api.objects["controlplanes", "cloud", "cp"]

    @property
    def books(self):
        return self.plane["spec"]["namespaceAssignments"][0]

    @property
    def urls(self):
        return self.plane["spec"].get("quotaEndpoints")

    async def edit(self, **spec):
        await self.api.patch(CONTROL_PLANE, "cloud", "cp", {"spec": spec})

    async def add(self, body, id_="", **meta):
        metadata = {**body["metadata"], **meta}
        await self.api.create(KORC_SERVICE, {"metadata": metadata, "spec": body["spec"]})
        self.api.objects["services", "other", metadata["name"]]["status"] = {"id": id_}

    async def rejects(self, verb, words, cause):
        before = deepcopy(self.plane)
        result = await self.run(verb, words)
        assert result.exit_code != 0
        assert cause in result.stderr
        assert self.plane == before
        return result.stderr


@pytest.fixture
async def site(monkeypatch):
    site = Site()
    for name in ("cloud", "other", "books", "pr-17"):
        await site.api.create(NAMESPACE, {"metadata": {"name": name}})
    await site.api.create(CONTROL_PLANE, {"metadata": {"name": "cp", "namespace": "cloud"}, "spec": deepcopy(SPEC)})
    monkeypatch.setattr(kubeconfig, "connect", AsyncMock(return_value=site.api))
    monkeypatch.setattr(quota_endpoints, "_read_catalog", site.read_catalog)
    return site


def test_services_and_bounds_are_those_of_the_model_and_the_crd():
    (crd,) = load(ROOT / "deploy" / "crds" / "upstream" / "controlplanes.yaml")
    spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    maps = spec["namespaceAssignments"]["items"]["properties"]["quotas"]["properties"]
    assert tuple(maps) == tuple(Quotas.model_fields) == arguments.QUOTA_SERVICES
    of_project = spec["namespaceAssignments"]["items"]["properties"]["projectQuotas"]["additionalProperties"]
    assert of_project["properties"] == maps
    for each in maps.values():
        assert each["maxProperties"] == quotas.MOST_KEYS
        assert each["additionalProperties"]["maximum"] == quotas.HIGHEST_LIMIT


async def test_assign_adds_and_changes_keys_and_keeps_the_rest_of_the_entry(site):
    result = await site.run("assign", "books --quota compute.cores=100 --quota compute.ram=1024")
    assert result.output.splitlines() == [
        "books: now has the quotas compute.cores=100, compute.ram=1024; the rest is unchanged",
        f"ControlPlane cloud/cp: set quotaEndpoints.compute to {NOVA}, from the catalog",
    ]
    await site.run("assign", "books --quota compute.cores=0 --quota volume.volumes=3")
    await site.run("assign", "books=member")
    assert site.books == {**BOOKS, "quotas": {"compute": {"cores": 0, "ram": 1024}, "volume": {"volumes": 3}}}
    assert site.urls == {"compute": NOVA, "volume": CINDER}


@pytest.mark.parametrize(
    ("text", "stored"),
    [
        ("compute.cores=-1", {"compute": {"cores": -1}}),
        ("compute.cores=Unlimited", {"compute": {"cores": -1}}),
        (" Compute.cores = 2147483647 ", {"compute": {"cores": 2147483647}}),
        ("compute.CORES=1", {"compute": {"cores": 1}}),
        ("volume.Gigabytes_SSD=1", {"volume": {"gigabytes_SSD": 1}}),
        *(
            (f"volume.gigabytes_{name}=10", {"volume": {f"gigabytes_{name}": 10}})
            for name in ("ssd.fast", "Fast volumes", "iops=100", "iops=100,tier=gold", "__DEFAULT__", "größer")
        ),
    ],
)
async def test_quota_is_stored_as_meant_and_its_removal_leaves_no_empty_map(site, text, stored):
    await site.run("assign", shlex.join(["books", "books", "--quota", text, "--quota", text]))
    assert site.books == {**BOOKS, "quotas": stored}
    result = await site.run("unassign", shlex.join(["books", "--quota", text.rpartition("=")[0]]))
    assert site.books == BOOKS
    assert "Existing projects keep their current limits in OpenStack" in result.stderr
    assert "frozen" not in result.stderr


@pytest.mark.parametrize(
    ("verb", "words", "cause"),
    [
        ("assign", "books --quota nova.cores=1", "Did you mean compute.cores?"),
        ("assign", "books --quota volumes.gigabytes=1", "Did you mean volume.gigabytes?"),
        ("assign", "books --quota octavia.pools=1", "Valid services: compute, volume, network"),
        ("assign", "books --quota cores=1", "needs a service and a key"),
        ("assign", "books --quota compute.=1", "needs a service and a key"),
        ("assign", "books --quota compute.cores", "is not SERVICE.KEY=LIMIT"),
        ("assign", "books --quota volume.gigabytes=100Gi", "must not have a unit"),
        *(
            ("assign", f"books --quota compute.cores={limit}", "not an integer from -1 (unlimited) to 2147483647")
            for limit in ("", "-2", "2147483648", "1.5", "1,000", "ten")
        ),
        *(
            ("assign", f"books --quota {text}", "Repeat --quota")
            for text in (
                "compute.cores=1,compute.ram=2",
                "compute.cores=1,ram=2",
                "'compute.cores=1 ram=2'",
                "volume.gigabytes_ssd=1,volume.volumes=2",
                "volume.gigabytes_ssd=1,volumes=2",
            )
        ),
        ("assign", "books --quota compute.cores=1 --quota compute.cores=2", "given twice: 1 and 2"),
        ("assign", "--quota compute.cores=1", "followed by NAMESPACE"),
        ("assign", "--allow-services books --quota compute.cores=1", "--quota needs a NAMESPACE"),
        ("assign", "pr-17 --quota compute.cores=1", "as in pr-17=member"),
        ("assign", "pr-17 --retain-projects", "as in pr-17=member"),
        ("assign", "pr-* --for-project shop", "cannot be used with a prefix"),
        ("assign", "--allow-services books --for-project shop", "--for-project needs a NAMESPACE"),
        ("assign", "--allow-services books --retain-projects", "need a NAMESPACE"),
        *(
            ("assign", f"books --quota {given}=1", f"Did you mean {meant}?")
            for given, meant in {
                "compute.core": "compute.cores",
                "compute.coers": "compute.cores",
                "compute.vCPUs": "compute.cores",
                "compute.key-pairs": "compute.key_pairs",
                "compute.floating_ips": "network.floatingip",
                "network.floating_ips": "network.floatingip",
                "network.security_groups": "network.security_group",
                "volume.backup-gigabytes": "volume.backup_gigabytes",
                "volume.gigabyte_SSD": "volume.gigabytes_SSD",
            }.items()
        ),
        ("unassign", "pr-* --quota compute.cores=4", "without a limit: --quota compute.cores"),
        ("unassign", "pr-* --quota compute.cores,ram", "Repeat --quota"),
        ("unassign", "pr-17 --quota compute.cores", "Remove the quota from the prefix"),
        ("unassign", "--withdraw-services books --quota compute.cores", "--quota needs a NAMESPACE"),
    ],
)
async def test_unusable_input_changes_nothing_and_names_the_cause(site, verb, words, cause):
    await site.rejects(verb, words, cause)
    site.read_catalog.assert_not_called()


async def test_unassign_recognizes_a_limit_after_a_volume_type(site):
    await site.run("assign", "books --quota volume.gigabytes_ssd=10")
    await site.rejects("unassign", "books --quota volume.gigabytes_ssd=10", "limit: --quota volume.gigabytes_ssd")


async def test_limit_of_64_keys_includes_the_existing_ones(site):
    await site.run("assign", "pr-*" + "".join(f" --quota compute.key{number}=1" for number in range(62)))
    assert (await site.run("assign", "pr-* --quota compute.cores=8")).exit_code == 0
    await site.rejects("assign", "pr-* --quota compute.instances=1", "more than 64 compute quotas")


async def test_unassign_removes_only_the_named_key(site):
    limits = {"compute": {"cores": 1, "ram": 2}, "network": {"router": 3}, "misspelled": 4}
    await site.edit(namespaceAssignments=[{"namespace": "books", "quotas": limits}])
    result = await site.run("unassign", "books --quota compute.ram --quota network.router --quota volume.a -o json")
    assert json.loads(result.stdout)["changes"][0]["removedQuotas"] == ["compute.ram", "network.router"]
    assert [line for line in result.stderr.splitlines() if "warning" in line] == [
        "warning: the entry for books has the unknown key 'quotas.misspelled', so it allows no new order. Correct it"
        " with `kubectl -n cloud edit controlplane cp`",
        "warning: there was no quota volume.a to remove",
    ]
    assert site.books == {"namespace": "books", "quotas": {"compute": {"cores": 1}, "misspelled": 4}}


async def test_unassign_of_a_quota_that_no_entry_has_changes_nothing(site):
    await site.edit(namespaceAssignments=[BOOKS])
    result = await site.run("unassign", "books maps --quota compute.cores -o json")
    assert not json.loads(result.stdout)["changed"]
    assert site.plane["spec"]["namespaceAssignments"] == [BOOKS]


async def test_new_entry_starts_with_the_quotas_and_the_retention_of_its_prefix(site):
    prefix = {**PREFIX, "retainProjects": True}
    await site.edit(namespaceAssignments=[prefix])
    result = await site.run("assign", "pr-17=member --quota compute.cores=8")
    entry = {**prefix, "namespace": "pr-17", "quotas": {"compute": {"cores": 8, "ram": 512}}}
    assert site.plane["spec"]["namespaceAssignments"] == [prefix, entry]
    assert "quotas and retainProjects copied from the prefix" in result.stdout
    assert result.stderr == "These quotas change: compute.cores from 4 to 8.\n"


async def test_retention_is_set_and_its_loss_is_reported(site):
    for ending in ("assign pr-17 --no-retain-projects", "unassign pr-17 --fall-back-to-prefix"):
        await site.run("assign", "pr-17=member --retain-projects")
        assert site.plane["spec"]["namespaceAssignments"][2]["retainProjects"]
        result = await site.run(*ending.split(maxsplit=1))
        assert "Orders in pr-17 can delete their projects again" in result.stderr


async def created_project(site, namespace, name):
    """Creates the K-ORC Project of an order, and returns a function that reads its annotations."""
    labels = manifests.marks(OrderRef(kind="KeystoneProject", cluster="", namespace=namespace, name="order")).labels
    metadata = {"name": f"{namespace}-{name}", "namespace": "cloud", "labels": dict(labels)}
    spec = {"managementPolicy": "managed", "resource": {"name": name}}
    await site.api.create(KORC_PROJECT, {"metadata": metadata, "spec": spec})

    async def annotations():
        return (await site.api.get(KORC_PROJECT, "cloud", metadata["name"]))["metadata"].get("annotations") or {}

    return annotations


async def test_for_project_warns_about_a_name_that_the_namespace_has_no_project_for(site):
    await created_project(site, "books", "books-prod")
    await created_project(site, "pr-17", "prod")
    result = await site.run("assign", "books --for-project prod --quota compute.cores=80")
    assert "warning: books has no project 'prod' yet" in result.stderr
    result = await site.run("assign", "books --for-project Books-Prod --quota compute.cores=90")
    assert "warning" not in result.stderr
    assert "80" not in result.stdout


async def test_for_project_edits_one_projects_quotas_under_any_spelling_of_its_name(site):
    await site.run("assign", "books --quota compute.cores=10")
    result = await site.run("assign", "books --for-project Prod --quota compute.cores=80")
    assert result.stderr.endswith("These quotas change: compute.cores for project 'Prod' from 10 to 80.\n")
    await site.run("assign", "books --for-project prod --quota volume.volumes=3")
    result = await site.run("assign", "books --quota compute.cores=12")
    assert result.stderr.endswith("These quotas change: compute.cores from 10 to 12.\n")
    assert site.books["projectQuotas"] == {"Prod": {"compute": {"cores": 80}, "volume": {"volumes": 3}}}
    assert site.urls == {"compute": NOVA, "volume": CINDER}

    result = await site.run("unassign", "books --for-project PROD --quota compute.cores --quota compute.ram")
    assert "compute.cores for project 'Prod' from 80 to 12." in result.stderr
    assert "there was no quota compute.ram for project 'PROD' to remove" in result.stderr
    result = await site.run("unassign", "books --for-project prod")
    assert "no longer apply: volume.volumes for project 'Prod'." in result.stderr
    assert site.books == {**BOOKS, "quotas": {"compute": {"cores": 12}}}


@pytest.fixture
def without_keystone(monkeypatch):
    monkeypatch.setattr(stored_credential, "admin_session", Mock(side_effect=CommandError("Keystone is unreachable")))


@pytest.mark.usefixtures("without_keystone")
async def test_existing_project_needs_for_project_and_its_entry_stays_without_keys(site):
    result = await site.run("assign", f"books --project old --project-id {PROJECT_ID} --quota compute.cores=10")
    assert "gets no quotas for the project 'old'" in result.stderr
    assert "projectQuotas" not in site.books
    words = "books --for-project old --quota compute.cores"
    result = await site.run("assign", f"{words}=80 --project old --project-id {PROJECT_ID}")
    assert "gets no quotas" not in result.stderr
    assert "These quotas change: compute.cores for project 'old' to 80." in result.stderr
    await site.run("unassign", words)
    assert site.books["projectQuotas"] == {"old": {}}


@pytest.mark.usefixtures("without_keystone")
async def test_projects_quotas_follow_its_rename_and_leave_with_it(site):
    await site.run("assign", f"books --project old --project-id {PROJECT_ID} --for-project old --quota compute.ram=8")
    await site.run("assign", "books --for-project taken --quota compute.ram=9")
    await site.rejects("assign", f"books --project taken --project-id {PROJECT_ID}", "cannot move to 'taken'")
    assert "no quota for project 'tkaen'" in (await site.run("unassign", "books --for-project tkaen")).stderr
    await site.run("unassign", "books --for-project taken")

    result = await site.run("assign", f"books --project new --project-id {PROJECT_ID}")
    assert site.books["projectQuotas"] == {"new": {"compute": {"ram": 8}}}
    assert "These quotas" not in result.stderr
    result = await site.run("unassign", "books --project new")
    assert "projectQuotas" not in site.books
    assert "no longer apply: compute.ram for project 'new'" in result.stderr


@pytest.mark.usefixtures("without_keystone")
async def test_projects_quotas_do_not_pass_to_a_namesake_in_another_domain(site):
    namesake = f"books --project prod --project-domain corp --project-id {'f' * 32}"
    await site.run("assign", "books --for-project prod --quota compute.ram=8")
    await site.rejects("assign", namesake, "To confirm this, add --for-project prod")
    assert (await site.run("assign", f"{namesake} --for-project prod --dry-run")).exit_code == 0

    await site.run("assign", f"books --project prod --project-id {PROJECT_ID}")
    assert "that name stands for the project 'prod' of domain 'Default'" in (await site.run("assign", namesake)).stderr
    assert site.books["projectQuotas"] == {"prod": {"compute": {"ram": 8}}}
    await site.run("unassign", "books --project prod")
    assert "projectQuotas" not in site.books


@pytest.mark.parametrize("key", ["firewall_group", "firewall_rule", "address_group", "port_pair", "vpnservice"])
async def test_key_of_a_neutron_extension_is_accepted(site, key):
    await site.edit(quotaEndpoints={"network": "https://neutron"})
    assert (await site.run("assign", f"books --quota network.{key}=1")).exit_code == 0


async def test_misspelled_key_that_is_stored_can_be_repeated_and_removed(site):
    await site.edit(namespaceAssignments=[{**BOOKS, "quotas": {"compute": {"core": 1, "RAM": 2, "ram": 3}}}])
    assert (await site.run("assign", "books --quota compute.core=1")).exit_code == 0
    await site.run("unassign", "books --quota compute.core --quota compute.RAM")
    assert site.books["quotas"] == {"compute": {"ram": 3}}


async def test_urls_are_stored_without_the_admins_project_id(site):
    site.catalog = [service("compute", f"{NOVA}/{PROJECT_ID}"), service("volumev3", f"{CINDER}/{PROJECT_ID}/")]
    await site.run("assign", "books --quota compute.cores=1 --quota volume.volumes=1")
    assert site.urls == {"compute": NOVA, "volume": CINDER}


async def test_dry_run_shows_the_url_and_stores_nothing(site):
    result = json.loads((await site.run("assign", "books --quota compute.cores=1 --dry-run -o json")).stdout)
    assert (result["changed"], result["quotaEndpoints"]) == (True, {"compute": NOVA})
    assert site.plane["spec"] == SPEC


async def test_command_that_doctor_suggests_adds_only_the_missing_url(site):
    (check,) = doctor.check_quotas(site.plane)
    result = await site.run("assign", check.remedy.partition("plane assign cloud/cp ")[2] + " -o json")
    assert json.loads(result.stdout)["changed"]
    assert site.plane["spec"] == {**SPEC, "quotaEndpoints": {"compute": NOVA}}
    assert doctor.check_quotas(site.plane) == []


async def test_existing_url_is_kept_without_a_login(site):
    await site.edit(quotaEndpoints={"compute": "https://mine"})
    assert (await site.run("assign", "books --quota compute.cores=1")).exit_code == 0
    assert site.urls == {"compute": "https://mine"}
    site.read_catalog.assert_not_called()


async def test_url_that_is_set_during_the_lookup_is_kept(site):
    async def slowly(*_):
        await site.edit(quotaEndpoints={"compute": "https://mine"})
        return site.catalog

    site.read_catalog.side_effect = slowly
    result = await site.run("assign", "books --quota compute.cores=1")
    assert (result.exit_code, site.urls) == (0, {"compute": "https://mine"})
    assert "from the catalog" not in result.stdout


@pytest.mark.parametrize(
    "catalog",
    [
        [service("volumev3", TENANTS), service("block-storage", CINDER)],
        [service("volume", TENANTS), service("volumev2", TENANTS), service("volumev3", CINDER)],
        [service("volumev2", TENANTS), service("volume", CINDER)],
        [service("block-storage", "https://cinder/v2/0123"), service("volumev3", CINDER)],
        [service("block-storage", TENANTS, region="West"), service("volumev3", CINDER)],
        [service("block-storage", TENANTS, interface="internal"), service("volumev3", CINDER)],
        [service("block-storage", CINDER), service("block-storage", CINDER, "second")],
    ],
)
async def test_url_is_that_of_the_best_type_in_the_region_and_interface(site, catalog):
    site.catalog = catalog
    await site.run("assign", "books --quota volume.volumes=1")
    assert site.urls == {"volume": CINDER}


async def test_region_and_interface_are_those_of_the_control_plane(site):
    await site.edit(region="West", services={"keystone": {"external": {"endpointType": "internal"}}})
    site.catalog.append(service("compute", "https://west", region="West", interface="internal"))
    await site.run("assign", "books --quota compute.cores=1")
    assert site.urls == {"compute": "https://west"}


@pytest.mark.parametrize(
    ("catalog", "cause"),
    [
        ([], "no public endpoint of type 'block-storage' for API v3 in region 'RegionOne'"),
        ([service("volume", "https://cinder/v1/0123")], "for API v3"),
        ([service("volumev3", CINDER), service("volumev3", TENANTS, "second")], "several URLs of type 'volumev3'"),
        ([service("volumev3", "https://user@cinder/v3")], "not a plain HTTP or HTTPS URL"),
    ],
)
async def test_without_one_usable_url_nothing_is_changed_and_the_error_has_a_command(site, catalog, cause):
    site.catalog = [service("compute", NOVA), *catalog]
    error = await site.rejects("assign", "books --quota compute.cores=1 --quota volume.volumes=1", cause)
    assert error.endswith(MANUALLY + """'{"spec":{"quotaEndpoints":{"volume":"URL"}}}'\n""")


@pytest.mark.parametrize(
    ("declared", "id_", "meta"),
    [
        pytest.param(("dns", "zones"), "volumev3-id", {}, id="changed in Keystone"),
        pytest.param(("dns", "zones"), "volumev3-id", {"labels": {}}, id="without labels"),
        pytest.param(("dns", "zones"), "", {"annotations": {"c5c3.io/keystone-id": "volumev3-id"}}, id="restored"),
        pytest.param(("volumev3", "volumev3"), "", {}, id="without any ID"),
    ],
)
async def test_service_of_a_catalog_entry_is_rejected_even_if_its_order_is_gone(site, declared, id_, meta):
    site.catalog = [service("volumev3", TENANTS), service("volume", CINDER)]
    await site.add(ordered(*declared).service, id_, **meta)
    error = await site.rejects("assign", "books --quota volume.volumes=1", "belongs to a KeystoneCatalogEntry")
    assert MANUALLY in error
    assert TENANTS not in error


@pytest.mark.parametrize("finalizers", [[], ["openstack.k-orc.cloud/service"]])
async def test_service_of_an_entry_that_is_deleted_during_the_lookup_is_rejected(site, finalizers):
    body = ordered("compute", "compute").service
    await site.add(body, "compute-id", finalizers=finalizers)

    async def slowly(*_):
        meta = (await site.api.get(KORC_SERVICE, "other", body["metadata"]["name"]))["metadata"]
        await site.api.delete(KORC_SERVICE, "other", meta["name"], meta["uid"])
        return site.catalog

    site.read_catalog.side_effect = slowly
    await site.rejects("assign", "books --quota compute.cores=1", "belongs to a KeystoneCatalogEntry")


async def test_service_of_an_entry_that_is_created_during_the_lookup_is_rejected(site):
    async def slowly(*_):
        await site.add(ordered("compute", "compute").service, "compute-id")
        return site.catalog

    site.read_catalog.side_effect = slowly
    await site.rejects("assign", "books --quota compute.cores=1", "belongs to a KeystoneCatalogEntry")


async def test_tenants_alias_and_probe_do_not_block_the_official_service(site):
    site.catalog.insert(0, service("volumev3", TENANTS))
    await site.add(ordered("volumev3", "volumev3").service, "volumev3-id")
    await site.add(ordered("block-storage", "block-storage").probe, "block-storage-id")
    await site.run("assign", "books --quota volume.volumes=1")
    assert site.urls == {"volume": CINDER}


async def test_service_of_a_keystone_service_order_is_accepted(site):
    registered = ordered("compute", "compute", lambda ref: default_ownership_marks("registration", ref))
    await site.add(registered.service, "compute-id")
    await site.run("assign", "books --quota compute.cores=1")
    assert site.urls == {"compute": NOVA}


async def test_no_url_is_taken_if_ownership_cannot_be_read(site, monkeypatch):
    monkeypatch.setattr(site.api, "list", AsyncMock(side_effect=ClusterError("list services", 403, "Forbidden", "")))
    assert MANUALLY in await site.rejects("assign", "books --quota compute.cores=1", "403 Forbidden")


async def test_no_quota_is_stored_if_keystone_is_unreachable(site):
    site.read_catalog.side_effect = CommandError("Keystone is unreachable")
    assert MANUALLY in await site.rejects("assign", "books --quota compute.cores=1", "Keystone is unreachable")


@pytest.mark.parametrize(
    ("keystone", "nova", "warns"), [("https", "http", True), ("https", "https", False), ("http", "http", False)]
)
async def test_url_without_tls_causes_a_warning_if_keystone_has_tls(site, keystone, nova, warns):
    await site.edit(services={"keystone": {"external": {"authURL": f"{keystone}://keystone/v3"}}})
    site.catalog = [service("compute", f"{nova}://nova/v2.1")]
    result = await site.run("assign", "books --quota compute.cores=1")
    assert (result.exit_code, "sent unencrypted" in result.stderr) == (0, warns)


def drop(site, monkeypatch, field):
    """Makes the API server prune a field, as it does with a CRD that lacks it."""
    patch = site.api.patch

    async def pruning(kind, namespace, name, body, **options):
        pruned = json.loads(
            json.dumps(body), object_hook=lambda fields: {k: fields[k] for k in fields.keys() - {field}}
        )
        return await patch(kind, namespace, name, pruned, **options)

    monkeypatch.setattr(site.api, "patch", pruning)


@pytest.mark.parametrize(
    ("verb", "words"), [("assign", "maps=member --quota compute.cores=1"), ("unassign", "books --quota compute.cores")]
)
async def test_crd_without_quotas_fails_the_command_before_anything_is_stored(site, monkeypatch, verb, words):
    await site.edit(namespaceAssignments=[BOOKS])
    drop(site, monkeypatch, "quotas")
    await site.rejects(verb, words, "the installed ControlPlane CRD drops quotas.")
    site.read_catalog.assert_not_called()


@pytest.mark.parametrize(
    ("field", "option"), [("projectQuotas", "--for-project shop"), ("retainProjects", "--retain-projects")]
)
async def test_crd_without_the_fields_for_projects_fails_the_command(site, monkeypatch, field, option):
    drop(site, monkeypatch, field)
    result = await site.run("assign", f"books {option}")
    assert (result.exit_code, f"CRD drops {field}." in result.stderr) == (1, True)


async def test_crd_without_quota_endpoints_fails_the_command(site, monkeypatch):
    drop(site, monkeypatch, "quotaEndpoints")
    result = await site.run("assign", "books --quota compute.cores=1")
    assert (result.exit_code, "CRD drops quotaEndpoints." in result.stderr) == (1, True)


@pytest.mark.parametrize("keep", [True, False])
def test_init_keeps_the_quotas_and_their_urls_or_warns(capsys, keep):
    entries = [PREFIX, {"namespace": "maps", "retainProjects": True, "projectQuotas": {"old": {}}}]
    live = {"spec": {"namespaceAssignments": entries, "quotaEndpoints": {"compute": NOVA}}}
    built = init._build_assignments(live, [arguments.parse_assignment("pr-*=member")], [], keep=keep)
    assert (built.entries == entries, built.endpoints == {"compute": NOVA}) == (keep, keep)
    warnings = capsys.readouterr().err
    assert ("can remove the quotas of pr-*, maps" in warnings) != keep
    assert ("can remove retainProjects from maps" in warnings) != keep


async def test_key_of_octavia_is_rejected(site):
    await site.rejects("assign", "books --quota network.loadbalancer=3", "is a quota of Octavia")


async def test_roles_that_are_replaced_are_announced_first(site):
    result = await site.run("assign", "books=reader --any-role")
    assert [result.stderr.splitlines()[0], *result.stdout.splitlines()] == [
        "warning: the given roles replace those of books, which loses member. To allow all of them, assign"
        " books=member,reader",
        "books: now has the roles reader; it had the roles member; the rest is unchanged",
    ]


async def test_lowering_a_quota_names_the_existing_project_that_keeps_its_limit(site):
    allowed = [{"name": "old", "domainName": "Default", "id": PROJECT_ID}]
    await site.edit(namespaceAssignments=[{**BOOKS, "allowedProjects": allowed, "quotas": {"compute": {"cores": 8}}}])
    assert "add --for-project old" in (await site.run("assign", "books --quota compute.cores=4")).stderr


async def test_assigning_a_revoked_namespace_says_that_it_is_still_revoked(site):
    now = datetime.now(UTC)
    revoke_request = RevokeRequest(plane_namespace="cloud", cluster="", namespace="other", since=now, requested=now)
    await site.api.create(LEASE, revoke_request.lease())
    assert "the access of other is still revoked" in (await site.run("assign", "other=member --any-role")).stderr


@pytest.mark.parametrize("namespace", ["books", "pr-17"])
async def test_command_that_audit_suggests_keeps_the_limit_and_the_rest_of_the_assignment(site, namespace):
    more = {"quotas": PREFIX["quotas"], "retainProjects": True, "allowedGroups": [{"name": "staff", "domainName": "a"}]}
    await site.edit(namespaceAssignments=[{**BOOKS, **more}, {**PREFIX, **more}], quotaEndpoints={"compute": NOVA})
    plane = ControlPlane.model_validate(site.plane)
    ref = OrderRef(kind="KeystoneProject", cluster="", namespace=namespace, name="shop")
    body = manifests.project(ChildManifests(default_ownership_marks("project", ref, ""), plane), "shop")
    owned = OwnedChild(parse_child(KORC_PROJECT, {**body, "status": {"id": PROJECT_ID}}), ref, None)
    inventory = Mock(of_plane=lambda _: [owned])
    limits = {"compute": {"cores": 999, "ram": 512, "instances": 7}}

    (before,) = audit.managed_projects(plane, inventory)
    for command in audit._compare(plane, before, limits).remedy.partition("run: ")[2].split(" && "):
        result = await site.run("assign", command.removeprefix("c5c3-orders plane assign cloud/cp "))
        assert result.exit_code == 0, result.output

    plane = ControlPlane.model_validate(site.plane)
    (after,) = audit.managed_projects(plane, inventory)
    assert (after.wanted, audit._compare(plane, after, limits)) == ({"compute": {"cores": 999, "ram": 512}}, None)
    changed = {"namespace", "project_quotas"}
    assert after.entry.model_dump(exclude=changed) == before.entry.model_dump(exclude=changed)
