"""Whatever a target cluster returns, `revoke` ends its tenant's access, and other tenants stay served."""

import json
from contextlib import suppress
from random import Random

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, LEASE
from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import LABELS, AccessEntry, RevokePhase, RevokeReport
from activities.clients.errors import ClusterError
from tests.support.arbitrary_json import distorted
from tests.support.stories import revoke_command
from tests.support.stories.edge_team import LAB, SHOP, SPECS, on_edge, team_test
from tests.support.stories.story import ready
from tests.support.things import NOW
from tests.support.world import run

MOST_ANNOTATION_BYTES = 256 * 1024


def distort_responses(server, dice):
    request, share = server._request, dice.choice([0.01, 0.03, 0.1, 0.3])

    async def respond(*arguments, **options):
        response = await request(*arguments, **options)
        return {key: distorted(dice, value, share) for key, value in response.items()}

    server._request = respond


async def reconcile(story, ref):
    """Runs the activities of one reconciliation. They may fail, but only with an error that the status can report."""
    world = story.world
    with suppress(ApplicationError, AssertionError):
        await world.reconcile(ref, raising=False)
    with suppress(ApplicationError):
        await run(world.orders.examine, ref)


def edge_logins(story):
    return {login for login in story.logins() if "one-" not in login and "two-" not in login}


async def revoke(story, act):
    """Revokes the team on the target cluster. `act` runs between the passes."""
    await revoke_command.command(story, cluster="edge-1")
    for _ in range(30):
        revoke_request = await revoke_command.one_pass(story)
        assert not revoke_request.report.trouble
        (lease,) = (await story.admin.list(LEASE, story.plane, labels=LABELS))["items"]
        assert len("".join(lease["metadata"]["annotations"].values()).encode()) < MOST_ANNOTATION_BYTES - 45_000
        if revoke_request.phase is RevokePhase.TAKEN:
            return revoke_request.report
        await act()
        await story.turns(1, 8)
    raise AssertionError(revoke_request.report)


@pytest.mark.parametrize("seed", range(8))
@team_test
async def test_arbitrary_responses_stop_neither_revoke_nor_a_bystander(story, seed):
    dice = Random(seed)
    assert edge_logins(story)
    distort_responses(story.world.target, dice)

    async def act():
        for ref in dice.sample(list(SPECS), 4):
            with suppress(ClusterError):
                await reconcile(story, ref)

    for _ in range(5):
        await act()
    await story.is_placed("two")
    report = await revoke(story, act)

    assert all(access.done for access in report.accesses), report
    assert edge_logins(story) == set()
    await story.turns(8)
    for tenant in ("one", "two"):
        assert ready(await story.world.live(story.part(tenant, "credential")))


@pytest.mark.parametrize("reason", ["R" * 270_000, "R" * 120, "\x01" * 1024], ids=["huge", "long", "escaped"])
@team_test
async def test_many_orders_with_long_values_fit_on_the_lease_of_a_revocation(story, reason):
    server = story.world.target
    paused = await story.world.annotate(LAB, PAUSED, "true")
    condition = {"type": "ProjectReady", "status": "False", "reason": reason, "message": reason}
    await story.forge(SHOP, conditions=[condition])
    failing = await story.world.live(SHOP)
    for number in range(1500):
        for original in (paused, failing):
            ref = on_edge(KEYSTONE_PROJECT.kind, f"{original['metadata']['name']}-{number}")
            meta = {**original["metadata"], "name": ref.name, "uid": f"{number}{'u' * 60}"}
            server.objects[KEYSTONE_PROJECT.plural, ref.namespace, ref.name] = {**original, "metadata": meta}

    await revoke_command.command(story, cluster="edge-1")
    revoke_request = await revoke_command.one_pass(story)
    assert not revoke_request.report.trouble
    assert revoke_request.report.accesses[0].what != "the order"
    (lease,) = (await story.admin.list(LEASE, story.plane, labels=LABELS))["items"]
    assert len(json.dumps(lease["metadata"]["annotations"])) < MOST_ANNOTATION_BYTES - 45_000


@team_test
async def test_revocation_is_complete_although_the_orders_on_a_target_cluster_never_report_it(story):
    async def nothing():
        """The cluster's administrator has denied the operator access to the status."""

    report = await revoke(story, nothing)
    assert all(access.done for access in report.accesses), report
    assert any("has not reported AccessRevoked" in access.message for access in report.accesses)


@team_test
async def test_orders_that_cannot_be_listed_on_the_management_cluster_do_not_stop_a_revocation(story):
    await revoke_command.command(story)
    request = story.admin._request

    async def respond(method, kind, namespace, name=None, **options):
        if (kind, name) == (KEYSTONE_PROJECT, None):
            raise ClusterError("listing", 500, "InternalError", "")
        return await request(method, kind, namespace, name, **options)

    story.admin._request = respond
    await revoke_command.settle(story)
    assert not [login for login in story.logins() if "one-" in login]


def test_report_stays_small_although_json_escapes_every_character_of_its_messages():
    entries = [
        AccessEntry(order=f"KeystoneUser u{number}", what="the order", message="\x01" * 500) for number in range(200)
    ]
    report = RevokeReport(requested=NOW, entered=NOW, phase=RevokePhase.RESTORING).listing(entries)
    assert len(report.text) < 100 * 1024
    assert len(report.accesses) + report.omitted == 200
