"""`plane assign`, `plane unassign` and the doctor's checks of planes, on a real API server."""

from base64 import b64encode

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, SECRET
from activities.api.planes.controlplane import MOST_NAMESPACES
from activities.clients.kube.cluster import Cluster, Object
from tests.support.cli_runner import cli
from tests.support.command_line import Output
from tests.support.world import TARGET, World
from worker.cli.doctor import planes
from worker.cli.doctor.check import Check, CheckState
from worker.cli.plane.assignment_editor import AssignmentEditor

ON_TARGET = {"namespace": "books", "targetClusterRef": {"name": TARGET}}


async def edit(world: World, verb: str, words: str) -> Output:
    return await cli(world, f"plane {verb} cp -n {world.plane_ns} {words}")


async def live(world: World) -> Object:
    plane = await world.admin.get(CONTROL_PLANE, world.plane_ns, "cp")
    assert plane
    return plane


async def examined(world: World) -> list[Check]:
    return [check for check in await planes.checks(world.clusters, []) if check.text.startswith(world.plane_ns)]


async def test_assign_edits_the_first_entry_of_a_namespace_and_keeps_unknown_plane_fields(world: World) -> None:
    first = {"namespace": "books", "allowedRoles": ["member"], "retainProjects": True}
    before = await world.plane(namespaceAssignments=[ON_TARGET, first, {"namespace": "books"}], unknown={"a": "b"})
    (duplicates,) = [check for check in await examined(world) if "several entries for books;" in check.text]
    assert duplicates.remedy.endswith(f"plane assign {world.plane_ns}/cp books")

    words = "books=reader maps@edge-9 --allow-services books -o json"
    assert (await edit(world, "assign", f"{words} --dry-run")).json["changed"]
    assert (await live(world))["spec"] == before["spec"]
    printed = await edit(world, "assign", words)
    assert [change["effect"] for change in printed.json["changes"]] == ["changed", "assigned", "servicesAllowed"]
    assert "RoleNotAllowed" in printed.err
    assert "are not rotated, so they can expire" in printed.err
    assert "no registered cluster edge-9" in printed.err
    after = await live(world)
    added = {"namespace": "maps", "targetClusterRef": {"name": "edge-9"}}
    assert after["spec"] == {
        **before["spec"],
        "namespaceAssignments": [ON_TARGET, {**first, "allowedRoles": ["reader"]}, added],
        "korc": {**before["spec"]["korc"], "serviceRegistrations": {"allowedNamespaces": ["books"]}},
    }

    for repeated in (words, "books -o json"):
        assert not (await edit(world, "assign", repeated)).json["changed"]
    assert (await edit(world, "assign", "books=member,Admin")).code == 2
    assert (await live(world))["metadata"]["resourceVersion"] == after["metadata"]["resourceVersion"]


async def test_doctor_warns_about_admin_in_a_manifest_until_its_remedy_is_run(world: World) -> None:
    await world.plane(namespaceAssignments=[{"namespace": "pr-*", "allowedRoles": ["member", "Admin"]}])
    (warning,) = [check for check in await examined(world) if "whole cloud" in check.text]
    assert (await cli(world, warning.remedy.partition("run: c5c3-orders ")[2])).code == 0
    assert (await live(world))["spec"]["namespaceAssignments"] == [{"namespace": "pr-*", "allowedRoles": ["member"]}]
    assert not [check for check in await examined(world) if "whole cloud" in check.text]


async def test_unassign_removes_every_duplicate_and_names_the_consents_that_remain(world: World) -> None:
    entries = [{"namespace": "books", "allowedRoles": ["a", "b"]}, ON_TARGET, {"namespace": "books"}]
    await world.plane(namespaceAssignments=entries, korc={"serviceRegistrations": {"allowedNamespaces": ["books"]}})
    flux = {"metadata": {"labels": {"kustomize.toolkit.fluxcd.io/name": "planes"}}}
    await world.admin.patch(CONTROL_PLANE, world.plane_ns, "cp", flux)

    printed = await edit(world, "unassign", "books")
    assert f"still assigned: books@{TARGET}" in printed.out
    expected = ("No orders are affected", "--withdraw-services books", "Flux")
    assert [text for text in expected if text not in printed.err] == []
    assert AssignmentEditor.from_plane(await live(world)) == AssignmentEditor([ON_TARGET], ["books"])

    # Unlike `books`, this namespace exists.
    await edit(world, "assign", world.order_ns)
    assert "frozen" in (await edit(world, "unassign", world.order_ns)).err

    await edit(world, "assign", f"books@{TARGET}=a,b")
    assert (await edit(world, "unassign", f"books books@{TARGET}=a --withdraw-services books")).code == 0
    assert AssignmentEditor.from_plane(await live(world)) == AssignmentEditor(
        [{**ON_TARGET, "allowedRoles": ["b"]}], []
    )


async def test_assign_and_unassign_replace_and_remove_groups_like_roles(world: World) -> None:
    entry = {"namespace": "books", "allowedRoles": ["member"]}
    await world.plane(namespaceAssignments=[{**entry, "allowedGroups": [{"name": "former"}]}])

    printed = await edit(world, "assign", "books --group Équipe --group all@example.org@sso -o json")
    assert (printed.json["changes"][0]["removedGroups"], "GroupNotAllowed" in printed.err) == (["former"], True)
    from_sso = {"name": "all@example.org", "domainName": "sso"}
    assert AssignmentEditor.from_plane(await live(world)).entries == [
        {**entry, "allowedGroups": [{"name": "Équipe"}, from_sso]}
    ]

    assert not (await edit(world, "assign", "books=member -o json")).json["changed"]
    assert not (await edit(world, "unassign", "books --group Équipe@sso -o json")).json["changed"]
    await edit(world, "unassign", "books --group Équipe@Default")
    assert AssignmentEditor.from_plane(await live(world)).entries == [{**entry, "allowedGroups": [from_sso]}]


async def test_projects_are_added_renamed_and_removed_one_at_a_time(world: World) -> None:
    await world.plane(namespaceAssignments=[{"namespace": "books"}])
    first, second = "1" * 32, "2" * 32

    async def allowed() -> list[tuple[str, ...]]:
        listed = AssignmentEditor.from_plane(await live(world)).entries[0]["allowedProjects"]
        return [(project["name"], project["domainName"], project["id"]) for project in listed]

    printed = await edit(world, "assign", "books --project books")
    assert (printed.code, "specify --project-id" in printed.err) == (1, True)
    assert (await edit(world, "assign", f"books --project Admin --project-id {first}")).code == 2

    await edit(world, "assign", f"books --project books --project-domain corp --project-id {first}")
    await edit(world, "assign", f"books=member --project books --project-id {second}")
    printed = await edit(world, "assign", f"books --project library --project-domain corp --project-id {first} -o json")
    assert printed.json["changes"][0]["removedProjects"] == []
    assert await allowed() == [("books", "Default", second), ("library", "corp", first)]

    printed = await edit(world, "assign", f"maps --project books --project-id {second}")
    assert "the project 'books' in domain 'Default' is also assigned to books" in printed.err
    printed = await edit(world, "unassign", "books --project books -o json")
    assert (printed.json["changes"][0]["removedProjects"], "frozen" in printed.err) == ([second], True)
    assert await allowed() == [("library", "corp", first)]


@pytest.mark.parametrize(
    ("option", "field"), [("--group a", "allowedGroups"), (f"--project a --project-id {'1' * 32}", "allowedProjects")]
)
async def test_assign_fails_with_a_hint_if_the_crd_prunes_a_field(
    world: World, monkeypatch: pytest.MonkeyPatch, option: str, field: str
) -> None:
    await world.plane(namespaceAssignments=[{"namespace": "books"}])
    patch = Cluster.patch

    async def pruning(self: Cluster, kind, namespace, name, body, **options) -> Object:
        spec = {"namespaceAssignments": [{"namespace": "books"}]}
        return await patch(self, kind, namespace, name, {**body, "spec": spec}, **options)

    monkeypatch.setattr(Cluster, "patch", pruning)
    printed = await edit(world, "assign", f"books {option}")
    assert (printed.code, f"CRD drops {field}." in printed.err, "CobaltCore's does not" in printed.err) == (
        1,
        True,
        True,
    )


async def test_assign_keeps_a_concurrent_edit_of_the_plane(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    await world.plane(namespaceAssignments=[{"namespace": "leaves"}])
    patch = Cluster.patch

    async def overtaken(cluster: Cluster, *args, **options) -> Object:
        monkeypatch.undo()
        other = {"spec": {"namespaceAssignments": [{"namespace": "joins"}]}}
        await cluster.patch(CONTROL_PLANE, world.plane_ns, "cp", other)
        return await patch(cluster, *args, **options)

    monkeypatch.setattr(Cluster, "patch", overtaken)
    assert (await edit(world, "assign", "books")).code == 0
    assert AssignmentEditor.from_plane(await live(world)).entries == [{"namespace": "joins"}, {"namespace": "books"}]


async def test_assign_beyond_the_maximum_of_namespaces_fails_and_names_the_limit(world: World) -> None:
    await world.plane(namespaceAssignments=[{"namespace": f"team-{number}"} for number in range(MOST_NAMESPACES)])
    printed = await edit(world, "assign", "books")
    assert printed.code == 1
    assert f"namespaceAssignments to at most {MOST_NAMESPACES} entries" in printed.err


@pytest.mark.parametrize(("kibibytes", "failures"), [(127, 0), (128, 1)])
async def test_doctor_fails_a_ca_bundle_too_large_for_an_environment_variable(
    world: World, kibibytes, failures
) -> None:
    external = {"authURL": "https://keystone.example.org/v3", "caBundleSecretRef": {"name": "ca", "key": "all"}}
    await world.plane(external=True, services={"keystone": {"mode": "External", "external": external}})
    data = {"all": b64encode(b"x" * kibibytes * 1024).decode()}
    await world.admin.create(SECRET, {"metadata": {"name": "ca", "namespace": world.plane_ns}, "data": data})
    assert [check.state for check in await examined(world) if "CA bundle" in check.text] == [CheckState.FAIL] * failures


async def test_doctor_requires_no_admin_credential_of_a_plane_without_keystone(world: World) -> None:
    for name, part in (("bus", "messaging"), ("dbs", "database")):
        spec = {"openStackRelease": "2025.2", "infrastructure": {part: {"clusterRef": {"name": name}}}}
        await world.admin.create(CONTROL_PLANE, {"metadata": {"name": name, "namespace": world.plane_ns}, "spec": spec})
    failed = [check for check in await examined(world) if check.state is CheckState.FAIL]
    assert [check for check in failed if "/bus:" in check.text or "AdminCredentialReady" in check.text] == []
    assert [check for check in failed if "DBCredentialsReady" in check.text and "planes.serve" in check.remedy]
