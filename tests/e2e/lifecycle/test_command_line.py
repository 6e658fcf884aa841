"""The command line lists and explains orders that are Ready, wait, are refused and are being deleted."""

import pytest

from tests.support.stack.scene import Scene, place_of

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]


async def test_list_has_a_line_for_each_order_on_every_cluster(scene: Scene) -> None:
    said = await scene.run("list")
    assert said.code == 0, said.err
    assert said.line(place_of(scene.ready)).split()[:4] == [
        "KeystoneProject",
        place_of(scene.ready),
        "True",
        "AllReady",
    ]
    assert "AllReady" in said.line(place_of(scene.afar))
    refused = said.line(place_of(scene.refused))
    assert "False" in refused
    assert "ProjectCollision" in refused
    assert (await scene.refused.reads("ProjectCollision"))["message"] in refused, "cut though it is not a terminal"
    assert "openstack/no-such-plane" in said.line(place_of(scene.lost), "ControlPlaneNotFound")
    assert "ReferencedByApplicationCredentials" in said.line(place_of(scene.held), "KeystoneProject  ")
    assert "MariaDBDatabase" in said.line(f"team-a/{scene.database}")
    assert "KeystoneService" in said.line(f"team-b/{scene.service.name}", "True")
    for columns in (80, 160):
        fitted = await scene.run("list", columns=columns)
        assert max(map(len, fitted.out.splitlines())) <= columns
        rows = [line for line in fitted.out.splitlines() if not line.startswith(" ")]
        assert len(rows) == len(said.out.splitlines())
        assert fitted.out.splitlines()[0].split()[2] == "READY"
    assert "ProjectCollision" in fitted.line(place_of(scene.refused), "False")
    assert (await scene.refused.reads("ProjectCollision"))["message"] in " ".join(fitted.out.split())


async def test_explain_shows_an_orders_children_and_reconciliations(scene: Scene) -> None:
    said = await scene.run("explain", "keystoneproject", place_of(scene.ready), page="explain-ready")
    assert said.code == 0, said.err
    assert "AllReady" in said.out
    assert "ready" in said.line(scene.ready.child, "Project  ")
    assert (await scene.ready.status())["projectID"] in said.out
    assert scene.ready.workflow_id in said.line("Lease", "c5c3-claim-", "held by")
    assert "workflow start" in said.out
    found = (await scene.run("explain", "KeystoneProject", place_of(scene.ready), "-o", "json")).json
    (run_,) = await scene.ready.open_runs()
    assert found["run"]["runId"] == run_.run_id
    assert run_.run_id in found["run"]["link"]
    steps = [step["name"] for one in found["run"]["passes"] for step in one["steps"]]
    assert "admit" in steps
    assert found["order"]["name"] == scene.ready.name

    waits = await scene.run("explain", "KeystoneProject", place_of(scene.lost), page="explain-waits")
    assert waits.code == 0
    assert "ControlPlaneNotFound" in waits.out
    assert "controlPlaneRef" in waits.out.partition("What to do")[2]
    assert "waiting for" in waits.out.partition("Workflow run (")[2]
    assert "(check " in waits.out

    held = await scene.run("explain", "KeystoneProject", place_of(scene.held))
    assert "being deleted" in held.out
    assert "KeystoneProjectTeardown" in held.out
    assert "delete the listed orders" in held.out.partition("What to do")[2]

    afar = await scene.run("explain", "KeystoneProject", place_of(scene.afar))
    assert scene.afar.child in afar.line("Project", "ready")
