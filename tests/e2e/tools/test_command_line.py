"""The command line over orders that are Ready, wait, are refused and are being deleted, on the whole real stack."""

import asyncio
import json

import pytest

from deploy.local import kube
from tests.support.command_line import closed_port
from tests.support.stack.scene import Scene, place_of
from tests.support.stack.stage import TARGET, until

pytestmark = [pytest.mark.alone, pytest.mark.timeout(600)]


async def test_list_can_be_filtered_and_printed_as_json(scene: Scene) -> None:
    async def names(*words: str) -> set[str]:
        said = await scene.run("list", "-o", "json", *words)
        assert said.code == 0, said.err
        return {each["name"] for each in said.json["orders"]}

    afar, refused, lost = (one.name for one in (scene.afar, scene.refused, scene.lost))
    every = {scene.ready.name, afar, refused, lost, scene.held.name, scene.service.name, scene.database}
    whole, unready, collided, of_kind, of_namespace, there, here = await asyncio.gather(
        names(), names("--not-ready"), names("--reason", "ProjectCollision"), names("--kind", "keystoneservices"),
        names("-n", "team-b"), names("--cluster", TARGET), names("--cluster", "management"),
    )  # fmt: skip
    assert whole >= every
    assert unready & every == {refused, lost, scene.held.name}
    assert collided & every == {refused}
    assert of_kind & every == of_namespace & every == {scene.service.name}
    assert there & every == {afar}
    assert here & every == every - {afar}
    (order,) = [each for each in (await scene.run("list", "-o", "json")).json["orders"] if each["name"] == afar]
    assert order | {"created": "", "message": ""} == {
        "kind": "KeystoneProject", "cluster": TARGET, "namespace": "team-a", "name": afar, "ready": True,
        "reason": "AllReady", "message": "", "controlPlane": "openstack/cp", "created": "", "deleting": None,
    }  # fmt: skip
    nowhere = await scene.run("list", "--cluster", "no-such-cluster")
    assert nowhere.code == 1
    assert "no Secret c5c3-clusters/no-such-cluster registers" in nowhere.err


async def test_explain_names_every_child_of_a_service_and_a_database_but_no_secret_value(scene: Scene) -> None:
    said = await scene.run("explain", "KeystoneService", f"team-b/{scene.service.name}", page="explain-service")
    assert said.code == 0, said.err
    for kind, name in (await scene.service.objects()).items():
        assert kind.partition("/")[2] in said.out, (kind, name)
    for kind in ("User", "Endpoint", "Service", "RoleAssignment", "PushSecret", "ExternalSecret", "Secret", "Lease"):
        assert any(line.startswith(kind) for line in said.out.splitlines()), kind
    passwords = (await scene.service.passwords()).values()
    assert passwords
    assert scene.stage.secrets >= set(passwords), "what is printed is compared with them"

    said = await scene.run("explain", "MariaDBDatabase", f"team-a/{scene.database}", columns=100)
    children = said.out.partition("Children")[2].partition("Workflow run (")[0]
    for kind in ("Database", "ExternalSecret", "VaultDynamicSecret", "Secret", "Lease"):
        assert any(line.startswith(kind) for line in children.splitlines()), kind
    assert f"team-a/{scene.database}-credentials" in children
    lines = [line for line in said.out.splitlines() if "://" not in line]
    assert max(map(len, lines)) <= 100, "but for the link, which has to stay whole"


async def test_missing_order_context_or_kubeconfig_is_reported_in_one_sentence(scene: Scene) -> None:
    said = await scene.run("explain", "KeystoneProject", "team-a/no-such-order")
    assert (said.code, said.out.count("order not found")) == (1, 1)
    for words in (("resync", "KeystoneProject"), ("rotate",)):
        said = await scene.run(*words, "team-a/no-such-order")
        assert said.code == 1
        assert "there is no Keystone" in said.err
        assert "team-a/no-such-order on the management cluster" in said.err
    assert (await scene.run("resync", "KeystoneProject", "no-slash")).code == 2
    assert (await scene.run("explain", "Project", "team-a/x")).code == 2
    wrong = await scene.run("list", "--temporal-address", "nowhere")
    assert (wrong.code, "HOST:PORT" in wrong.err) == (2, True)
    with closed_port() as address:
        silent = await scene.run("resync", "KeystoneProject", place_of(scene.ready), "--temporal-address", address)
    assert (silent.code, "is Ready" in silent.out) == (0, True)
    strange = await scene.run("list", "--context", "no-such-context")
    assert (strange.code, "no-such-context" in strange.err) == (1, True)
    missing = await scene.run("list", "--kubeconfig", "/no/such/file")
    assert (missing.code, "/no/such/file" in missing.err) == (1, True)


async def test_resync_causes_a_reconciliation_and_prints_the_conditions(scene: Scene) -> None:
    await scene.lost.describe()
    passes = await scene.lost.passes()
    said = await scene.run("resync", "KeystoneProject", place_of(scene.lost))
    assert said.code == 0, said.err
    assert "ControlPlaneNotFound" in said.line("ProjectReady")
    assert await scene.lost.passes() == passes + 1
    said = await scene.run("resync", "KeystoneProject", place_of(scene.held), "-o", "json")
    assert (said.json["found"]["phase"], said.json["found"]["ready"]) == ("being torn down", False)
    passes = await scene.lost.passes()
    said = await scene.run("resync", "KeystoneProject", place_of(scene.lost), "--no-wait")
    assert (said.code, "reconciliation requested" in said.out) == (0, True)
    await until(scene.lost.passes, lambda now: now == passes + 1)
    told = json.loads((await scene.run("explain", "KeystoneProject", place_of(scene.lost), "-o", "json")).out)
    causes = [cause for one in told["run"]["passes"] for cause in one["causes"]]
    assert any(cause.startswith("changed from") for cause in causes)
    live = await scene.lost.live() or {}
    requested = live["metadata"]["annotations"]["c5c3.io/resync-requested-at"]
    await until(scene.lost.status, lambda status: status["lastHandledResyncAt"] == requested)


async def test_rotate_gives_a_service_a_new_password(scene: Scene) -> None:
    before = set(await scene.service.passwords())
    said = await scene.run("rotate", f"team-b/{scene.service.name}")
    assert said.code == 0, said.err
    assert f"generation {max(before) + 1}" in said.out
    await scene.service.is_ready()
    assert set(await until(scene.service.passwords, lambda now: set(now) != before)) == {max(before) + 1}


async def test_rotating_a_database_refreshes_its_credential(scene: Scene) -> None:
    name = f"{scene.database}-credentials"
    before = await kube.get(scene.stage.stack, "management", "secrets", "team-a", name)
    said = await scene.run("rotate", f"mdbdb/{scene.database}", "-n", "team-a")
    assert said.code == 0, said.err
    after = await kube.get(scene.stage.stack, "management", "secrets", "team-a", name)
    assert (after or {})["data"]["username"] != (before or {})["data"]["username"]
