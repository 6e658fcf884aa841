"""A cluster with several names: what counts as evidence, which name serves an order, and which owns its children."""

import asyncio
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import mock

import pytest
import yaml

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KORC_PROJECT, LEASE, SECRET
from activities.api.steps.payloads import ObservedOrder
from activities.clients.errors import ClusterError
from activities.clients.kube import kubeconfig
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import REGISTRATION_LABEL, Clusters
from activities.engine import claims
from activities.engine.admission import RevokeRequestReader
from activities.engine.cluster_names import NO_CHILDREN, ChildLocator, ClusterNames, ClusterUnreachable
from activities.kinds.keystoneproject import manifests
from deploy.local.authority import authority
from tests.support import clock
from tests.support.decisions.objects import PLANE, inputs
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.steps.admission import Registered, revoke_request
from tests.support.tenants import encoded
from tests.support.things import order

SEEN = inputs().order
CLAIM = manifests.claim(PLANE, order().name)


def ref(cluster):
    return order(cluster=cluster)


def server(uid=SEEN.uid):
    """A cluster that has the order, with this UID."""
    fake = FakeApiServer()
    meta = {"name": order().name, "namespace": order().namespace, "uid": uid, "managedFields": []}
    fake.put_back(KEYSTONE_PROJECT, {"apiVersion": "", "kind": "", "metadata": meta})
    return fake


@contextmanager
def down(fake):
    failing = mock.AsyncMock(side_effect=ClusterError("reading", 0, "TimeoutError", ""))
    with mock.patch.object(fake, "_request", failing), mock.patch.object(fake, "authenticated_server", failing):
        yield failing


async def claimed(clusters, holder, labelled=None):
    labels = ownership_labels(ref(labelled or holder))
    await claims.claim(clusters.management, "openstack", CLAIM, ref(holder).workflow_id, labels)


async def with_child(clusters, cluster):
    name = manifests.marks(ref(cluster)).prefix + "project"
    meta = {"name": name, "namespace": "openstack", "labels": ownership_labels(ref(cluster))}
    await clusters.management.create(KORC_PROJECT, {"metadata": meta})


async def located(clusters, cluster, uid=SEEN.uid):
    locator = ChildLocator(clusters, REGISTRY, ClusterNames(clusters, REGISTRY))
    return await locator.locate(ref(cluster), SEEN.model_copy(update={"uid": uid}), PLANE)


@clock.virtual
async def test_order_on_a_server_with_two_registrations_is_served_under_the_older_name():
    one = server()
    names = ClusterNames(Registered(copy=server(), old=one, new=one), REGISTRY)
    assert await names.names(ref("new"), SEEN.uid) == ("old", "new")
    assert await names.names(ref("old"), SEEN.uid) == ("old", "new")
    assert await names.names(ref("copy"), SEEN.uid) == ("copy",), "an equal UID is no evidence"


@clock.virtual
async def test_unrelated_cluster_gets_no_request():
    clusters = Registered(other=server(), new=server())
    with down(clusters.targets["other"]) as requests:
        assert (await located(clusters, "new")).ref == ref("new")
    assert not requests.called


@clock.virtual
async def test_outage_moves_no_order_to_the_newer_name_but_the_deletion_of_the_older_does_at_once():
    clusters = Registered(old=(one := server()), new=one)
    names = ClusterNames(clusters, REGISTRY)
    await names.names(ref("new"), SEEN.uid)
    await asyncio.sleep(3600)
    with down(one):
        assert await names.names(ref("new"), SEEN.uid) == ("old", "new")
    del clusters.targets["old"]
    assert await names.names(ref("new"), SEEN.uid) == ("new",)


@clock.virtual
async def test_evidence_expires_once_the_server_rejects_a_credential():
    clusters = Registered(old=(one := server()), new=one)
    names = ClusterNames(clusters, REGISTRY)
    await names.names(ref("new"), SEEN.uid)
    await asyncio.sleep(3600)
    one.authenticated_server.side_effect = ClusterError("reading", 401, "Unauthorized", "")
    assert await names.names(ref("new"), SEEN.uid) == ("new",)


@clock.virtual
async def test_registration_without_the_namespace_serves_nothing_and_passes_on_children_only_with_evidence():
    clusters = Registered(old=(one := server()), new=one)
    clusters.keys["old"] = {"namespaces": "elsewhere"}
    await claimed(clusters, "old")
    assert await ClusterNames(clusters, REGISTRY).names(ref("new"), SEEN.uid) == ("new",)
    assert (await located(clusters, "new")).ref.made_on == "old"
    clusters.other_route = {"old"}
    assert (await located(clusters, "new")).held_by == "old"


with TemporaryDirectory() as folder:
    CA, OTHER_CA = (authority(Path(folder), name).certificate.read_text() for name in ("one", "other"))
ADDRESS = {"server": "https://edge.invalid:6443", "certificate-authority-data": CA}
UNVERIFIED = {**ADDRESS, "insecure-skip-tls-verify": True}
PLAIN = {"server": "http://edge.invalid"}


async def register(clusters, name, fields, token):
    entries = {"cluster": fields, "user": {"token": token}, "context": {"cluster": "x", "user": "x"}}
    text = yaml.safe_dump({f"{key}s": [{"name": "x", key: value}] for key, value in entries.items()})
    meta = {"name": name, "namespace": "clusters", "labels": REGISTRATION_LABEL}
    await clusters.management.apply(SECRET, {"metadata": meta, "data": encoded({"kubeconfig": text})}, force=True)


@pytest.fixture
def by_token(monkeypatch):
    """Answers the requests of real clients according to their token, without a connection."""

    async def request(self, method, *_args, **_kwargs):
        token = self.connection.transport.authorization.removeprefix("Bearer ")
        if token == "invalid":
            raise ClusterError("reading", 401, "Unauthorized", "")
        if method == "POST":
            return {"status": {"userInfo": {"username": token or "system:anonymous"}}}
        if token == "unprivileged":
            raise ClusterError("reading", 403, "Forbidden", "")
        return {"metadata": {"resourceVersion": "1"}, "items": []}

    monkeypatch.setattr(Cluster, "_request", request)


@pytest.mark.parametrize(
    ("older", "token", "newer", "is_same"),
    [
        (ADDRESS, "valid", ADDRESS, True),
        (
            {"server": "EDGE.invalid:6443/", "certificate-authority-data": CA.replace("\n", "\r\n")},
            "valid",
            ADDRESS,
            True,
        ),
        *((ADDRESS, token, ADDRESS, False) for token in ("invalid", "unprivileged", "")),
        ({**ADDRESS, "server": "https://edge.invalid:6443/other"}, "valid", ADDRESS, False),
        ({**ADDRESS, "tls-server-name": "other"}, "valid", ADDRESS, False),
        ({**ADDRESS, "certificate-authority-data": CA + OTHER_CA}, "valid", ADDRESS, False),
        (UNVERIFIED, "valid", ADDRESS, False),
        (UNVERIFIED, "valid", UNVERIFIED, False),
        (PLAIN, "valid", PLAIN, False),
    ],
)
@clock.virtual
async def test_two_kubeconfigs_are_evidence_only_if_one_verified_server_accepts_both(
    by_token, older, token, newer, is_same
):
    clusters = Clusters(FakeApiServer(), "clusters")
    await register(clusters, "a", older, token)
    await register(clusters, "b", newer, "valid")
    names = ClusterNames(clusters, REGISTRY)
    for name in "ab":
        assert await names.names(ref(name), SEEN.uid) == (("a", "b") if is_same else (name,))
    await clusters.close()


@clock.virtual
async def test_client_of_an_earlier_kubeconfig_is_no_evidence_for_the_present_one(by_token):
    clusters = Clusters(FakeApiServer(), "clusters")
    await register(clusters, "a", {**ADDRESS, "server": "https://own.invalid"}, "valid")
    await register(clusters, "b", ADDRESS, "valid")
    await clusters.get("a")
    await register(clusters, "a", ADDRESS, "invalid")
    assert await ClusterNames(clusters, REGISTRY).names(ref("b"), SEEN.uid) == ("b",)
    await clusters.close()


@clock.virtual
async def test_response_during_which_the_server_name_was_renewed_is_no_evidence():
    def transport(**more):
        return kubeconfig._build_transport({**ADDRESS, **more}, {}, mock.MagicMock())

    cluster = Cluster("a", transport(**{"tls-server-name": "own"}))

    async def user_name():
        cluster.connection._renewal.transport = transport()
        return "operator"

    cluster.user_name = user_name
    assert await cluster.authenticated_server() == ""


@clock.virtual
async def test_children_without_a_claim_are_found_under_any_previous_name():
    clusters = Registered(new=server())
    await with_child(clusters, "first")
    assert not (await located(clusters.renamed("new", "second"), "new")).has_children
    location = await located(clusters.renamed("new", "first,second"), "new")
    assert (location.ref.made_on, set(location.other_names)) == ("first", {"second", "new"})


@pytest.mark.parametrize(("current", "previous"), [("third", "second"), ("third", "first"), ("first", "second")])
@clock.virtual
async def test_claim_follows_a_chain_of_renames(current, previous):
    clusters = Registered(**{current: server()}).renamed(current, previous)
    await claimed(clusters, "second", labelled="first")
    location = await located(clusters, current)
    assert (location.ref.labelled_cluster, len(location.transfers), location.held_by) == ("first", 1, "")


@clock.virtual
async def test_name_that_two_clusters_list_is_inherited_by_neither_unless_they_have_other_namespaces():
    clusters = Registered(one=server(), two=server()).renamed("one", "old").renamed("two", "old")
    await claimed(clusters, "old")
    assert [(await located(clusters, name)).held_by for name in ("one", "two")] == ["old", "old"]
    clusters.keys["two"]["namespaces"] = "elsewhere"
    assert (await located(clusters, "one")).ref.made_on == "old"


@clock.virtual
async def test_cluster_that_reuses_a_name_gets_no_children_that_the_renamed_cluster_has_taken_along():
    clusters = Registered(new=server(), old=server("another")).renamed("new", "old")
    await claimed(clusters, "new", labelled="old")
    await with_child(clusters, "old")
    assert (await located(clusters, "new")).ref.made_on == "old"
    location = await located(clusters, "old", "another")
    assert (location.held_by, location.ref.made_on, location.other_names) == ("new", NO_CHILDREN, ())


@clock.virtual
async def test_order_with_children_is_not_frozen_by_a_claim_that_another_cluster_has_taken():
    clusters = Registered(intruder=server(), victim=server())
    await claimed(clusters, "intruder")
    await with_child(clusters, "victim")
    location = await located(clusters, "victim")
    assert (location.ref, location.held_by, location.transfers, location.other_names) == (ref("victim"), "", (), ())


@clock.virtual
async def test_no_claim_is_taken_over_while_a_previous_name_is_registered_and_unreachable():
    clusters = Registered(old=server(), restored=server()).renamed("restored", "old")
    await claimed(clusters, "old")
    with down(clusters.targets["old"]), pytest.raises(ClusterUnreachable, match="delete the Secret that registers old"):
        await located(clusters, "restored")


@clock.virtual
async def test_claim_of_the_management_cluster_is_never_taken_over():
    clusters = Registered(new=server()).renamed("new", "old")
    await claimed(clusters, "")
    location = await located(clusters, "new")
    assert (location.ref, location.transfers) == (ref("new"), ())


@pytest.mark.parametrize("evidence", ["previousNames", "a claim that an earlier release has transferred"])
@pytest.mark.parametrize(("revoked", "applies"), [("old", True), ("new", True), ("copy", False), ("", False)])
@clock.virtual
async def test_revoke_applies_under_every_name_of_its_cluster_and_reading_it_writes_nothing(evidence, revoked, applies):
    clusters = Registered(copy=server(), new=server())
    if evidence == "previousNames":
        await claimed(clusters.renamed("new", "old"), "old")
    else:
        await claimed(clusters, "new", labelled="old")
    await clusters.management.create(LEASE, revoke_request(revoked).lease())
    before = clusters.management.version
    names = ClusterNames(clusters, REGISTRY)
    for name in (order().name, "a-new-order"):
        assert (
            bool(
                await RevokeRequestReader(clusters, REGISTRY, names).read(
                    order(name, cluster="new"), ObservedOrder(), PLANE
                )
            )
            is applies
        )
    if revoked:
        expected = {"old", "new"} if applies else {revoked}
        assert await names.of_namespace("openstack", "team-a", revoked) == expected
    assert clusters.management.version == before
