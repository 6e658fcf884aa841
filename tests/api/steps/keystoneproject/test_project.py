"""The cause of each reason of a project, on a real API server with a fake K-ORC."""

import dataclasses
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KORC_PROJECT, Kind
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.steps.payloads import TRANSPORT_RETRY_FAILED
from activities.api.text.response_bodies import simplify_bodies
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import Clusters
from activities.engine.decision_writer import apply_onto
from activities.keystone.korc import UNLATCHED_AT
from activities.kinds.keystoneproject import manifests, reasons
from tests.support.audit import Audit, writes
from tests.support.fakes import korc_status as words
from tests.support.hooks import Call, Meddled
from tests.support.runner import Runner
from tests.support.things import project_manifests
from tests.support.waiting import next_second, until
from tests.support.world import REGISTRATIONS, World, retried, run

pytestmark = pytest.mark.usefixtures("short_lingering")

POLICY = Kind("admissionregistration.k8s.io", "v1beta1", "mutatingadmissionpolicies", "MutatingAdmissionPolicy")
BINDING = Kind(
    "admissionregistration.k8s.io", "v1beta1", "mutatingadmissionpolicybindings", "MutatingAdmissionPolicyBinding"
)


KNOWN = "a" * 32


async def provision(world: World, ref: OrderRef) -> Outcome:
    return await retried(world.steps.provision_project, await world.inputs(ref))


async def verdict(world: World, ref: OrderRef) -> Verdict:
    (found,) = (await provision(world, ref)).verdicts
    return found


async def still_there(world: World, ref: OrderRef) -> None:
    """Answers the import by id that precedes a write."""
    await verdict(world, ref)
    id_ = (await world.korc.projects.there(world.probe_of(ref)))["spec"]["import"]["id"]
    tags = (await world.korc.projects.there(world.project_of(ref)))["spec"]["resource"].get("tags") or []
    await world.korc.projects.available(world.probe_of(ref), id_, resource={"name": ref.name, "tags": tags})


async def managed(world: World, ref: OrderRef) -> str:
    """The order's managed Project, before K-ORC has processed it."""
    await provision(world, ref)
    await world.korc.projects.absent(world.probe_of(ref))
    await provision(world, ref)
    name = world.project_of(ref)
    await world.korc.projects.let_go(world.probe_of(ref))
    assert await world.names() == [name]
    return name


@pytest.mark.row("P13")
async def test_nothing_is_created_while_the_probe_is_pending(world: World) -> None:
    await world.plane()
    ref = await world.order()
    found = await verdict(world, ref)
    assert (found.reason, found.requeue_after) == (reasons.PROBING, 10)
    for say in (
        world.korc.projects.notice(world.probe_of(ref)),
        world.korc.projects.waits_for(world.probe_of(ref), "Domain/cp-domain-default"),
        world.korc.projects.transient(world.probe_of(ref), words.NO_CONNECTION),
        world.korc.projects.terminal(world.probe_of(ref), "invalid configuration: bad filter"),
    ):
        await say
        found = await verdict(world, ref)
        assert found.reason == reasons.PROBING, found
        assert await world.names() == [world.probe_of(ref)]
        assert await world.name_claims() == []
    assert "bad filter" in found.message


async def test_probe_project_and_claim_are_created_with_the_expected_fields(world: World) -> None:
    await world.plane()
    ref = await world.order(project="finance")
    uid = (await world.live(ref))["metadata"]["uid"]
    await provision(world, ref)
    probe = await world.korc.projects.there(world.probe_of(ref))
    assert probe["spec"] == {
        "cloudCredentialsRef": {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"},
        "managementPolicy": "unmanaged",
        "import": {"filter": {"name": "finance", "domainRef": "cp-domain-default"}},
    }
    await world.korc.projects.absent(world.probe_of(ref))
    await provision(world, ref)
    project = await world.korc.projects.there(world.project_of(ref))
    assert {key: project["spec"][key] for key in ("cloudCredentialsRef", "managementPolicy", "resource")} == {
        "cloudCredentialsRef": {"secretName": "cp-admin-password-cloud", "cloudName": "admin"},
        "managementPolicy": "managed",
        "resource": {
            "name": "finance",
            "domainRef": "cp-domain-default",
            "tags": [f"c5c3-order-{uid}", f"c5c3-namespace={ref.namespace}"],
        },
    }
    for child in (probe, project):
        assert child["metadata"]["labels"] == ownership_labels(ref)
        assert child["metadata"]["labels"]["c5c3.io/keystoneproject-cluster"] == ""
        assert "ownerReferences" not in child["metadata"]
    applied = [each for each in project["metadata"]["managedFields"] if each["operation"] == "Apply"]
    assert [each["manager"] for each in applied] == ["cobaltcore-operator"]
    (lease,) = await world.name_claims()
    assert lease["spec"]["holderIdentity"] == ref.workflow_id
    assert lease["metadata"]["labels"] == {**ownership_labels(ref), "c5c3.io/claims": "project"}


@pytest.mark.row("P04")
async def test_a_project_that_is_not_available_yet_is_waited_for(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    assert (await verdict(world, ref)).reason == reasons.WAITING
    await world.korc.projects.waits_for(name, "Domain/cp-domain-default")
    found = await verdict(world, ref)
    assert (found.reason, found.requeue_after) == (reasons.WAITING, 10)
    assert "Domain/cp-domain-default" in found.message
    # Available, but for an old generation.
    await world.korc.projects.available(name, generation=0)
    assert (await verdict(world, ref)).reason == reasons.WAITING
    await world.korc.projects.available(name)
    outcome = await provision(world, ref)
    assert outcome.verdicts[0].reason == reasons.PROVISIONED
    assert outcome.verdicts[0].requeue_after is None
    live = await world.korc.projects.there(name)
    assert outcome.fields == {
        "projectID": live["status"]["id"],
        "projectName": "reporting",
        "domainName": "Default",
    }


@pytest.mark.row("P04")
@pytest.mark.parametrize("reason", ["InvalidConfiguration", "UnrecoverableError"])
async def test_terminal_korc_error_is_reported_as_failed_with_korcs_message(world: World, reason: str) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    text = "invalid configuration creating resource: Expected HTTP response code [201], but got 400"
    await world.korc.projects.terminal(name, text, reason)
    before = await world.korc.projects.get(name)
    found = await verdict(world, ref)
    assert (found.reason, found.requeue_after) == (reasons.FAILED, 10)
    assert text in found.message
    assert await world.korc.projects.get(name) == before
    # A latch of an older generation is ignored.
    await world.korc.projects.say(name, ("False", reason, text), ("False", reason, text), generation=0)
    assert (await verdict(world, ref)).reason == reasons.WAITING


async def test_project_deleted_in_keystone_is_reported_as_failed(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    await world.korc.projects.available(name, KNOWN)
    await world.korc.projects.terminal(name, words.VANISHED, "UnrecoverableError", id_=KNOWN)
    found = await verdict(world, ref)
    assert found.reason == reasons.FAILED
    assert words.VANISHED in found.message


@pytest.mark.row("P04")
async def test_name_too_long_for_korc_is_refused_with_the_limit(world: World) -> None:
    await world.plane()
    ref = await world.order(project="x" * 65)
    (verdict,) = (await run(world.steps.provision_project, await world.inputs(ref))).verdicts
    assert (verdict.status, verdict.reason) == (False, reasons.ERROR)
    assert "more than 64 characters" in verdict.message
    assert await world.names() == []


@pytest.mark.row("P04")
@pytest.mark.real_server
async def test_child_refused_by_the_api_server_raises_an_error_instead_of_returning_a_verdict(world: World) -> None:
    await world.plane()
    ref = await world.order()
    inputs = await world.inputs(ref)
    plane = inputs.plane
    assert plane is not None
    elsewhere = plane.model_copy(update={"metadata": plane.metadata.model_copy(update={"namespace": "no-such-place"})})
    with pytest.raises(ApplicationError, match="no-such-place"):
        await run(world.steps.provision_project, inputs.model_copy(update={"plane": elsewhere}))


@pytest.mark.real_server
async def test_an_existing_project_is_a_collision_and_nothing_is_written_over_it(world: World) -> None:
    await world.plane()
    ref = await world.order()
    await world.reconcile(ref)
    await world.korc.projects.available(world.probe_of(ref), "f00d")
    audit = Audit(world.stack)
    found = await verdict(world, ref)
    assert (found.reason, found.requeue_after) == (reasons.COLLISION, 10)
    assert "reporting" in found.message
    assert "Default" in found.message
    assert await world.names() == [world.probe_of(ref)]
    assert await world.name_claims() == []
    assert writes(await audit.asked(world.plane_ns)) == []


async def test_several_existing_projects_are_a_collision_too(world: World) -> None:
    await world.plane()
    ref = await world.order()
    await provision(world, ref)
    await world.korc.projects.terminal(world.probe_of(ref), words.AMBIGUOUS)
    assert (await verdict(world, ref)).reason == reasons.COLLISION
    assert await world.names() == [world.probe_of(ref)]


@pytest.mark.row("K04")
async def test_keystone_errors_get_no_specific_reason_on_a_managed_plane(world: World) -> None:
    await world.plane()
    ref = await world.order()
    await provision(world, ref)
    for text in (words.NO_CONNECTION, words.UNAUTHORIZED, "x509: certificate signed by unknown authority"):
        await world.korc.projects.transient(world.probe_of(ref), text)
        found = await verdict(world, ref)
        assert found.reason == reasons.PROBING
        assert simplify_bodies(text) in found.message
    await world.korc.projects.absent(world.probe_of(ref))
    await provision(world, ref)
    await world.korc.projects.transient(world.project_of(ref), words.UNAUTHORIZED)
    assert (await verdict(world, ref)).reason == reasons.WAITING


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (words.NO_CONNECTION, "EndpointUnreachable"),
        (words.UNAUTHORIZED, "AuthenticationFailed"),
        ("tls: failed to verify certificate: x509: unknown authority", "TLSVerificationFailed"),
        ("No suitable endpoint could be found in the service catalog.", "CatalogEndpointMismatch"),
    ],
)
async def test_keystone_errors_get_specific_reasons_on_an_external_plane(world: World, text: str, reason: str) -> None:
    await world.plane(external=True)
    ref = await world.order()
    await provision(world, ref)
    await world.korc.projects.transient(world.probe_of(ref), text)
    found = await verdict(world, ref)
    assert (found.reason, found.requeue_after) == (reason, 10)
    assert f"https://keystone.example.org/v3: {simplify_bodies(text)}" in found.message
    await world.korc.projects.absent(world.probe_of(ref))
    await provision(world, ref)
    await world.korc.projects.transient(world.project_of(ref), text)
    assert (await verdict(world, ref)).reason == reason


# -- foreign objects -------------------------------------------------------------------------------------------------

FOREIGN = {
    "spec": {
        "cloudCredentialsRef": {"secretName": "theirs", "cloudName": "admin"},
        "managementPolicy": "unmanaged",
        "import": {"filter": {"name": "theirs"}},
    }
}


def almost(ref: OrderRef) -> dict[str, Any]:
    """An incomplete set of labels, which does not prove ownership."""
    return {k: v for k, v in ownership_labels(ref).items() if not k.endswith("-cluster")}


@pytest.mark.parametrize("labels", [False, True], ids=["bare", "two of three labels"])
async def test_a_foreign_object_at_the_projects_name_is_refused(world: World, labels: bool) -> None:
    await world.plane()
    ref = await world.order()
    meta = {"labels": almost(ref)} if labels else {}
    theirs = await world.child(world.project_of(ref), {**FOREIGN, "metadata": meta})
    found = await verdict(world, ref)
    assert found.reason == reasons.ERROR
    assert "not created by this order" in found.message
    assert world.project_of(ref) in found.message
    await world.delete(ref)
    await world.torn_down(ref)
    assert await world.find(ref) is None
    assert await world.children() == [theirs]


@pytest.mark.parametrize("answer", ["absent", "available"])
async def test_a_foreign_object_at_the_probes_name_is_refused(world: World, answer: str) -> None:
    await world.plane()
    ref = await world.order()
    await world.child(world.probe_of(ref), FOREIGN)
    await getattr(world.korc.projects, answer)(world.probe_of(ref))
    theirs = await world.children()
    found = await verdict(world, ref)
    assert found.reason == reasons.ERROR
    assert world.probe_of(ref) in found.message
    assert await world.children() == theirs
    await world.delete(ref)
    await world.torn_down(ref)
    assert await world.find(ref) is None
    assert await world.children() == theirs


async def test_foreign_probe_is_reported_and_not_deleted_when_a_terminal_korc_error_needs_a_probe(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await untagged(world, ref)
    await world.child(world.probe_of(ref), FOREIGN)
    await world.korc.projects.available(world.probe_of(ref))
    await next_second()
    await world.korc.projects.terminal(name, words.REFUSED)
    theirs = await world.korc.projects.get(world.probe_of(ref))
    found = await verdict(world, ref)
    assert found.reason == reasons.ERROR
    assert world.probe_of(ref) in found.message
    assert await world.korc.projects.get(world.probe_of(ref)) == theirs


async def test_foreign_probe_is_left_alone_and_blocks_the_deletion_of_a_project_without_an_id(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await untagged(world, ref)
    await world.child(world.probe_of(ref), FOREIGN)
    await world.korc.projects.available(world.probe_of(ref))
    await next_second()
    await world.korc.projects.terminal(name, words.REFUSED)
    theirs = await world.korc.projects.get(world.probe_of(ref))
    await world.delete(ref)
    removal = await world.torn_down(ref)
    assert await world.korc.projects.get(world.probe_of(ref)) == theirs
    # Without a probe the Keystone project could be foreign. It is kept, and the order reports why.
    project = await world.korc.projects.there(name)
    assert "deletionTimestamp" not in project["metadata"]
    assert world.probe_of(ref) in removal.remaining[0]


async def test_foreign_project_that_appears_between_read_and_apply_is_not_overwritten(world: World) -> None:
    await world.plane()
    ref = await world.order()
    await provision(world, ref)
    await world.korc.projects.absent(world.probe_of(ref))
    inputs = await world.inputs(ref)
    plane = inputs.plane
    assert plane is not None
    theirs = await world.child(world.project_of(ref), FOREIGN)
    body = manifests.project(project_manifests(ref, plane), "reporting")
    with pytest.raises(Conflict):
        await apply_onto(world.clusters.management, KORC_PROJECT, body, None)
    assert await world.korc.projects.get(world.project_of(ref)) == theirs


async def test_apply_and_delete_do_not_touch_an_object_recreated_under_the_same_name(world: World) -> None:
    await world.plane()
    ref = await world.order()
    inputs = await world.inputs(ref)
    plane = inputs.plane
    assert plane is not None
    body = manifests.project(project_manifests(ref, plane), "reporting")
    meta = (await apply_onto(world.clusters.management, KORC_PROJECT, body, None))["metadata"]
    await world.admin.delete(KORC_PROJECT, world.plane_ns, meta["name"], meta["uid"])
    again = await world.child(meta["name"], FOREIGN)
    with pytest.raises(Conflict):
        await apply_onto(world.clusters.management, KORC_PROJECT, body, meta["uid"])
    await world.clusters.management.delete(KORC_PROJECT, world.plane_ns, meta["name"], meta["uid"])
    assert await world.korc.projects.get(meta["name"]) == again
    assert again["metadata"]["uid"] != meta["uid"]


# -- drift -----------------------------------------------------------------------------------------------------------


async def test_edited_project_is_repaired_and_deleted_project_is_recreated(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    await world.korc.projects.available(name)
    edit = {"spec": {"cloudCredentialsRef": {"secretName": "elsewhere"}}}
    await world.admin.patch(KORC_PROJECT, world.plane_ns, name, edit)
    await still_there(world, ref)
    assert (await verdict(world, ref)).reason == reasons.WAITING
    await world.korc.projects.let_go(world.probe_of(ref))
    live = await world.korc.projects.there(name)
    assert live["spec"]["cloudCredentialsRef"]["secretName"] == "cp-admin-password-cloud"
    await world.korc.projects.available(name)
    assert (await verdict(world, ref)).reason == reasons.PROVISIONED
    await world.admin.delete(KORC_PROJECT, world.plane_ns, name, live["metadata"]["uid"])
    found = await verdict(world, ref)
    assert found.reason == reasons.WAITING
    assert "being deleted" in found.message
    await world.korc.projects.let_go(name)
    assert (await verdict(world, ref)).reason == reasons.PROBING
    await world.korc.projects.absent(world.probe_of(ref))
    assert (await verdict(world, ref)).reason == reasons.WAITING
    assert name in await world.names()


async def test_probe_with_an_edited_filter_is_deleted_and_recreated(world: World) -> None:
    await world.plane()
    ref = await world.order()
    await provision(world, ref)
    await world.korc.projects.absent(world.probe_of(ref))
    edit = {"spec": {"import": {"filter": {"name": "other"}}}}
    await world.admin.patch(KORC_PROJECT, world.plane_ns, world.probe_of(ref), edit)
    await world.korc.projects.absent(world.probe_of(ref))
    old = await world.korc.projects.there(world.probe_of(ref))
    assert (await verdict(world, ref)).reason == reasons.PROBING
    await world.korc.projects.let_go(world.probe_of(ref))
    assert (await verdict(world, ref)).reason == reasons.PROBING
    new = await world.korc.projects.there(world.probe_of(ref))
    assert new["metadata"]["uid"] != old["metadata"]["uid"]
    assert new["spec"]["import"]["filter"]["name"] == "reporting"
    assert await world.name_claims() == []


# -- the latch -------------------------------------------------------------------------------------------------------


async def untagged(world: World, ref: OrderRef) -> str:
    """The Project without a tag, as earlier releases made it. K-ORC matches any project of that name."""
    name = await managed(world, ref)
    await world.admin.patch(KORC_PROJECT, world.plane_ns, name, {"spec": {"resource": {"tags": None}}})
    return name


async def test_terminal_korc_error_is_cleared_without_a_probe_if_the_project_has_the_orders_tag(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    await world.korc.projects.terminal(name, words.REFUSED)
    await verdict(world, ref)
    assert _progressing(await world.korc.projects.there(name)) is None
    assert await world.names() == [name]


async def test_terminal_korc_error_is_cleared_only_after_a_fresh_probe_finds_no_project(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await untagged(world, ref)
    await next_second()
    await world.korc.projects.terminal(name, words.REFUSED)
    # Keystone is still down, so the probe is inconclusive and the latch stays.
    assert (await verdict(world, ref)).reason == reasons.WAITING
    await world.korc.projects.transient(world.probe_of(ref), words.NO_CONNECTION)
    assert (await verdict(world, ref)).reason == reasons.WAITING
    assert _progressing(await world.korc.projects.there(name)) == "InvalidConfiguration"
    await world.korc.projects.absent(world.probe_of(ref))
    await verdict(world, ref)
    live = await world.korc.projects.there(name)
    assert _progressing(live) is None
    assert [c["type"] for c in live["status"]["conditions"]] == ["Available"]
    stamp = datetime.fromisoformat(live["metadata"]["annotations"][UNLATCHED_AT])
    assert timedelta(0) <= datetime.now(UTC) - stamp < timedelta(seconds=5)
    await world.korc.projects.let_go(world.probe_of(ref))
    # A second latch is not cleared until the backoff is over.
    await world.korc.projects.terminal(name, words.REFUSED)
    found = await verdict(world, ref)
    assert found.reason == reasons.FAILED
    assert words.REFUSED in found.message
    assert _progressing(await world.korc.projects.there(name)) == "InvalidConfiguration"
    past = (datetime.now(UTC) - timedelta(seconds=61)).strftime("%Y-%m-%dT%H:%M:%SZ")
    note = {"metadata": {"annotations": {UNLATCHED_AT: past}}}
    await world.admin.patch(KORC_PROJECT, world.plane_ns, name, note)
    assert (await verdict(world, ref)).reason == reasons.WAITING  # probes again first
    await world.korc.projects.absent(world.probe_of(ref))
    await verdict(world, ref)
    assert _progressing(await world.korc.projects.there(name)) is None
    await world.korc.projects.available(name)
    assert (await verdict(world, ref)).reason == reasons.PROVISIONED


async def test_terminal_korc_error_is_not_cleared_if_a_foreign_project_has_the_name(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await untagged(world, ref)
    await next_second()
    await world.korc.projects.terminal(name, words.REFUSED)
    await verdict(world, ref)
    await world.korc.projects.available(world.probe_of(ref), "strangers")
    found = await verdict(world, ref)
    assert found.reason == reasons.COLLISION
    assert _progressing(await world.korc.projects.there(name)) == "InvalidConfiguration"


async def test_terminal_korc_error_of_a_child_with_an_id_is_cleared_once_its_project_is_found(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    await world.korc.projects.available(name, KNOWN)
    await world.korc.projects.terminal(name, words.REFUSED.replace("creating", "updating"), id_=KNOWN)
    await still_there(world, ref)
    await verdict(world, ref)
    live = await world.korc.projects.there(name)
    assert _progressing(live) is None
    assert live["status"]["id"] == KNOWN


async def test_error_caused_by_a_misconfiguration_is_not_cleared(world: World) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    for text in ("Expected HTTP 201 but got 400", "Expected HTTP 201 but got 501"):
        await world.korc.projects.terminal(name, text)
        assert (await verdict(world, ref)).reason == reasons.FAILED
        assert _progressing(await world.korc.projects.there(name)) == "InvalidConfiguration"
    await world.korc.projects.terminal(name, words.REFUSED, "UnrecoverableError")
    assert (await verdict(world, ref)).reason == reasons.FAILED
    assert await world.names() == [name]


def _progressing(live: dict[str, Any]) -> str | None:
    conditions = (live.get("status") or {}).get("conditions") or []
    return next((c["reason"] for c in conditions if c["type"] == "Progressing"), None)


async def test_clearing_a_terminal_korc_error_raises_on_403_and_is_postponed_on_other_failures(
    world: World,
) -> None:
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    await world.korc.projects.available(name, KNOWN)
    await world.korc.projects.terminal(name, words.REFUSED.replace("creating", "updating"), id_=KNOWN)
    await still_there(world, ref)
    inputs = await world.inputs(ref)
    for status in (403, 404, 409, 429, 500, 503, 504):
        meddled = Meddled(world.clusters.management)

        async def refuse(call: Call, status: int = status) -> None:
            if str(call) == "PATCH projects/status":
                raise (Conflict if status == 409 else ClusterError)(str(call), status, "Refused", "by the test")

        meddled.before = refuse
        step = Runner(Clusters(meddled, REGISTRATIONS)).provision_project
        if status == 403:
            with pytest.raises(ApplicationError) as caught:
                await run(step, inputs)
            assert caught.value.type == TRANSPORT_RETRY_FAILED
            assert caught.value.non_retryable
        else:
            assert (await run(step, inputs)).verdicts[0].reason == reasons.FAILED
        live = await world.korc.projects.there(name)
        assert _progressing(live) == "InvalidConfiguration"
        assert UNLATCHED_AT not in live["metadata"].get("annotations", {})


async def test_project_name_with_special_characters_reaches_korc_unchanged(world: World) -> None:
    """The server parses an apply as YAML, which treats some characters specially."""
    await world.plane()
    name = "😀\U0010ffff漢é\x7f\x85\u2028\ufeff'\"\\ud83d\\\n\t:#{}"
    ref = await world.order(project=name)
    await managed(world, ref)
    assert (await world.korc.projects.there(world.project_of(ref)))["spec"]["resource"]["name"] == name


async def test_plane_reference_without_a_namespace_means_the_orders_namespace(world: World) -> None:
    beside = dataclasses.replace(world, plane_ns=world.order_ns)
    await beside.plane()
    body = {"metadata": {"name": "beside", "namespace": world.order_ns}, "spec": {"controlPlaneRef": {"name": "cp"}}}
    await world.admin.create(KEYSTONE_PROJECT, body)
    ref = OrderRef(kind="KeystoneProject", cluster="", namespace=world.order_ns, name="beside")
    await provision(world, ref)
    assert await beside.names() == [world.probe_of(ref)]
    assert await world.names() == []
    await world.admin.patch(KORC_PROJECT, world.order_ns, world.probe_of(ref), {"metadata": {"finalizers": None}})


@asynccontextmanager
async def _overruled(world: World) -> AsyncIterator[None]:
    """A policy of the cluster puts other credentials into every Project of the plane."""
    name = f"overruled-{world.plane_ns}"
    put = 'Object{spec: Object.spec{cloudCredentialsRef: Object.spec.cloudCredentialsRef{cloudName: "theirs"}}}'
    chosen = {"matchLabels": {"kubernetes.io/metadata.name": world.plane_ns}}
    rule = {"apiGroups": ["openstack.k-orc.cloud"], "apiVersions": ["*"], "resources": ["projects"]}
    spec: Object = {
        "reinvocationPolicy": "Never",
        "matchConstraints": {
            "namespaceSelector": chosen,
            "resourceRules": [{**rule, "operations": ["CREATE", "UPDATE"]}],
        },
        "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": put}}],
    }
    made = [
        await world.admin.create(POLICY, {"metadata": {"name": name}, "spec": spec}),
        await world.admin.create(BINDING, {"metadata": {"name": name}, "spec": {"policyName": name}}),
    ]
    try:
        yield
    finally:
        for kind, live in zip((POLICY, BINDING), made, strict=True):
            await world.admin.delete(kind, "", name, live["metadata"]["uid"])


@pytest.mark.real_server
async def test_field_that_a_policy_keeps_reverting_is_reported_after_three_writes(world: World) -> None:
    """Regression test: every reconciliation made twelve writes, and the order reported nothing."""
    await world.plane()
    ref = await world.order()
    name = await managed(world, ref)
    async with _overruled(world):

        async def in_force() -> bool:
            touched = {"metadata": {"annotations": {"touched": str(time.monotonic())}}}
            live = await world.admin.patch(KORC_PROJECT, world.plane_ns, name, touched)
            return bool(live["spec"]["cloudCredentialsRef"]["cloudName"] == "theirs")

        await until(in_force)
        audit = Audit(world.stack)
        with pytest.raises(ApplicationError) as caught:
            await provision(world, ref)
        assert caught.value.non_retryable
        assert f"Project {world.plane_ns}/{name} keeps being modified" in str(caught.value)
        assert "spec.cloudCredentialsRef.cloudName was changed back 3 times" in str(caught.value)
        assert len(writes(await audit.asked(world.plane_ns))) == 3

    async def let_be() -> bool:
        with suppress(ApplicationError):
            return (await verdict(world, ref)).reason == reasons.WAITING
        return False

    await until(let_be)
