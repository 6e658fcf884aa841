"""`plane`, `revoke` and `doctor` with namespaces that are assigned by a prefix."""

import asyncio
import json
from base64 import b64encode
from unittest.mock import AsyncMock

import pytest
from click.testing import CliRunner

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE, NAMESPACE, SECRET
from activities.clients.kube.clusters import REGISTRATION_LABEL, Clusters
from tests.support.fakes.apiserver import FakeApiServer
from worker.cli.__main__ import main
from worker.cli.cluster import kubeconfig
from worker.cli.doctor import planes

PREFIX = {"namespace": "pr-*", "allowedRoles": ["member", "reader", "admin"]}
ENTRIES = [PREFIX, {"namespace": "pr-18", "allowedRoles": ["reader"]}, {"namespace": "pr-web-*"}]


@pytest.fixture
async def cluster(monkeypatch):
    server = FakeApiServer()
    for name in ("cloud", "pr-17", "qa", "qa-1", "qa-2"):
        await server.create(NAMESPACE, {"metadata": {"name": name}})
    plane = {"metadata": {"name": "cp", "namespace": "cloud"}, "spec": {"namespaceAssignments": ENTRIES}}
    await server.create(CONTROL_PLANE, plane)
    monkeypatch.setattr(kubeconfig, "connect", AsyncMock(return_value=server))
    return server


async def cli(words):
    return await asyncio.to_thread(CliRunner().invoke, main, words, catch_exceptions=False)


async def entries(cluster):
    return (await cluster.get(CONTROL_PLANE, "cloud", "cp"))["spec"]["namespaceAssignments"]


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        ("plane unassign cloud/cp pr-17", "pr-17 also matches pr-*"),
        ("plane unassign cloud/cp pr-17=member", "pr-17 also matches pr-*"),
        ("plane unassign cloud/cp pr-18", "c5c3-orders revoke"),
        ("plane unassign cloud/cp pr-web-*", "pr-web-* also matches pr-*"),
        ("plane assign cloud/cp pr-17 --group ops", "pr-17=member,reader,admin"),
        ("plane assign cloud/cp pr-17 --catalog-entries", "would override pr-*"),
        ("plane assign cloud/cp pr-17=admin", "--any-role"),
        ("plane assign cloud/cp --allow-services pr-*", "not a valid name"),
        *((f"plane assign cloud/cp {text}", "not a valid prefix") for text in ("*", "pr*", "*-pr", "a-*-*", "pr--*")),
        ("revoke pr-* --yes", "one namespace"),
        ("revoke pr-71 --yes", "the namespace does not exist"),
        ("revoke pr-17@edge --yes", "has access on these clusters: management"),
    ],
)
async def test_command_that_would_not_do_what_the_user_means_changes_nothing(cluster, words, cause):
    result = await cli(f"{words} --timeout 0" if words.startswith("revoke") else words)
    assert result.exit_code != 0
    assert cause in result.stderr
    assert await entries(cluster) == ENTRIES
    assert (await cluster.list(LEASE))["items"] == []


async def test_unassign_removes_only_the_entries_that_it_names(cluster):
    result = await cli("plane unassign cloud/cp pr-17 pr-web-* --fall-back-to-prefix")
    assert "warning: pr-17 also matches pr-*" in result.stderr
    assert await entries(cluster) == ENTRIES[:2]
    assert "still assigned: pr-18" in (await cli("plane unassign cloud/cp pr-*")).stdout
    assert await entries(cluster) == ENTRIES[1:2]


async def test_entry_and_its_prefix_can_be_removed_together(cluster):
    result = await cli("plane unassign cloud/cp pr-18 pr-*")
    assert "still assigned: pr-*" not in result.stdout
    assert await entries(cluster) == ENTRIES[2:]


async def test_new_prefix_warns_and_lists_the_namespaces_that_it_matches(cluster):
    result = await cli("plane assign cloud/cp qa-2=reader qa-*=member")
    assert result.stderr.splitlines() == [
        "warning: anyone who can create a namespace that matches qa-* gets this access",
        "Existing namespaces that match qa-*: qa-1, qa-2 (keeps the entry qa-2)",
    ]


async def test_new_exact_entry_reports_the_roles_that_the_namespace_loses(cluster):
    (change,) = json.loads((await cli("plane assign cloud/cp pr-17=reader -o json")).stdout)["changes"]
    assert change["removedRoles"] == ["member", "admin"]
    assert await entries(cluster) == [*ENTRIES, {"namespace": "pr-17", "allowedRoles": ["reader"]}]


@pytest.mark.parametrize("namespace", ["pr-17", "pr-18"])
async def test_revoke_covers_every_control_plane_with_a_matching_prefix_and_names_it(cluster, namespace):
    other = {"metadata": {"name": "db", "namespace": "qa"}, "spec": {"namespaceAssignments": [PREFIX]}}
    await cluster.create(CONTROL_PLANE, other)
    result = await cli(f"revoke {namespace} --yes --timeout 0")
    assert "any other namespace that matches pr-*" in result.stdout
    assert {lease["metadata"]["namespace"] for lease in (await cluster.list(LEASE))["items"]} == {"cloud", "qa"}


async def test_prefix_on_a_cluster_that_is_registered_for_single_namespaces_gets_a_warning(cluster):
    metadata = {"name": "edge", "namespace": "c5c3-clusters", "labels": REGISTRATION_LABEL}
    await cluster.create(SECRET, {"metadata": metadata, "data": {"namespaces": b64encode(b"shop").decode()}})
    assert "everyNamespace" in (await cli("plane assign cloud/cp pr-*@edge=member")).stderr
    checks = await planes.checks(Clusters(cluster, "c5c3-clusters"), [])
    assert [check for check in checks if "pr-*@edge" in check.text and "everyNamespace" in check.remedy]
