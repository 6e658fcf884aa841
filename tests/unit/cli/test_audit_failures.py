"""An item that `audit` cannot read is a finding of its own. It is never missing, and it hides no other item."""

from unittest import mock

import pytest

from activities.api.kubernetes import kinds
from activities.api.planes.openbao import ENGINE
from activities.clients.errors import ClusterError
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.fakes.keystone import FakeKeystone
from tests.support.fakes.keystone_http import KeystoneSession
from tests.support.stories.audited import AuditedTenant
from tests.support.stories.known import in_memory
from tests.support.stories.targets import register
from worker.cli.audit import keystone, unread
from worker.cli.audit.audit import _fold
from worker.cli.audit.inventory import Problem
from worker.cli.audit.keystone_state import AcceptedAccess, ResourcesToRead
from worker.cli.keystone.lists import KeystoneLister

story_test = in_memory(AuditedTenant)


def order(story, part):
    return story.part("one", part).workflow_id


def user_of(story):
    return story.keystone.id_of("User", "one-user")


def account_of(story):
    (name,) = set(story.keystone.names("User")) - {"one-user"}
    return story.keystone.id_of("User", name)


def credential_of(story):
    (id_,) = story.keystone.list("ApplicationCredential", {"userID": user_of(story)})
    return id_


def add_credential(story, user, role):
    return story.keystone.add("ApplicationCredential", f"with-{role}", userID=user, roles=[{"id": role}])


async def problems(story):
    """Returns the findings of an incomplete audit, with their orders."""
    report = await story.audit()
    assert (report.complete, report.clean, bool(report.errors)) == (False, False, True)
    return {(each.problem, each.order) for each in report.findings}


@story_test
async def test_user_whose_credentials_cannot_be_listed_prevents_no_other_finding_or_resync(story):
    add_credential(story, account_of(story), "deleted")
    story.keystone.remove(credential_of(story))
    report = await story.audit(resync=True)
    missing, unlisted = report.findings
    assert (missing.problem, missing.order) == (Problem.MISSING, order(story, "credential"))
    assert (unlisted.problem, unlisted.order) == (Problem.NOT_CHECKED, story.service.workflow_id)
    assert f"c.user_id = '{account_of(story)}'" in unlisted.remedy
    assert (report.complete, report.resynced) == (False, (order(story, "credential"),))


@story_test
async def test_deletion_is_advised_only_for_the_credential_that_lists_a_deleted_role(story):
    ordered = credential_of(story)
    unlisted = (Problem.NOT_CHECKED, order(story, "user"))
    add_credential(story, user_of(story), "deleted")
    (finding,) = (await story.audit()).findings
    assert ((finding.problem, finding.order), ordered in finding.remedy) == (unlisted, False)

    story.keystone.rows[ordered].fields["roles"] = [{"id": "deleted"}]
    report = await story.audit(resync=True)
    unusable, finding = report.findings
    assert unusable.problem is Problem.UNUSABLE
    assert unusable.remedy.endswith(f"/{ordered} && c5c3-orders rotate --now {unusable.order}")
    assert (ordered in finding.remedy, report.resynced) == (True, (order(story, "credential"),))

    story.api.failing = {ordered: 404}  # from a gateway
    assert await problems(story) == {unlisted, (Problem.NOT_CHECKED, order(story, "credential"))}
    story.api.failing = {}
    story.keystone.remove(ordered)
    assert await problems(story) == {unlisted, (Problem.MISSING, order(story, "credential"))}


@story_test
async def test_unusable_previous_credential_is_deleted_without_a_rotation(story):
    previous = credential_of(story)
    await story.is_rotated("credential")
    await story.turns(8, 1)
    story.keystone.rows[previous].fields["roles"] = [{"id": "deleted"}]
    report = await story.audit(resync=True)
    assert report.findings[0].remedy.endswith(f"/application_credentials/{previous}")
    assert report.resynced == ()


@story_test
async def test_failing_group_or_key_of_one_user_hides_none_of_another_user(story):
    first, second = sorted((user_of(story), account_of(story)))
    orders = {user_of(story): order(story, "user"), account_of(story): story.service.workflow_id}
    group = story.keystone.add("Group", "operators")
    story.api.members = {group: [second]}
    story.api.credentials = [{"id": "key", "type": "ec2", "user_id": second}]
    story.api.failing = {f"/groups/{group}/users": 500, f"{first}/groups": 500, f"{first}/credentials/OS-EC2": 500}
    answer = story.api._answer

    def without_keys_of_first(path, query):
        return 500 if path == ["credentials"] and query.get("user_id") != second else answer(path, query)

    story.api._answer = without_keys_of_first
    findings = [(each.problem, each.order) for each in (await story.audit()).findings]
    expected = [(Problem.NOT_CHECKED, orders[first]), (Problem.UNORDERED, orders[second])]
    assert sorted(findings, key=str) == sorted(expected * 2, key=str)


@story_test
async def test_project_or_role_that_cannot_be_read_is_not_missing_and_hides_nothing(story):
    project = story.keystone.id_of("Project", "one-project")
    story.keystone.rows[user_of(story)].fields["enabled"] = False
    del story.keystone.rows[project]
    story.api.failing = {project: 500, story.keystone.id_of("Role", "member"): 500}
    found = await problems(story)
    unchecked = (order(story, "project"), order(story, "role"), story.service.workflow_id)
    assert found == {(Problem.DISABLED, order(story, "user")), *((Problem.NOT_CHECKED, each) for each in unchecked)}


@story_test
async def test_item_that_fails_only_in_the_second_pass_is_not_reported_as_fine(story):
    story.keystone.remove(credential_of(story))

    async def fail_from_now_on(_):
        story.api.failing = {f"{user_of(story)}/application_credentials": 500}

    with mock.patch("worker.cli.audit.audit.asyncio.sleep", fail_from_now_on):
        assert await problems(story) == {(Problem.NOT_CHECKED, order(story, "user"))}


def read_users(count, status, every=1):
    """Reads a Keystone that answers with this status for the application credentials of every n-th user."""
    api = KeystoneSession(FakeKeystone())
    users = sorted(api.keystone.add("User", f"user-{number}") for number in range(count))
    api.failing = {f"{user}/application_credentials": status for user in users[::every]}
    to_read = ResourcesToRead(dict.fromkeys(keystone.NOUNS, ()), (), (), (), users, {}, AcceptedAccess())
    state = keystone.read_state(KeystoneLister(api, "https://keystone/v3"), to_read, has_password=True)
    return state, sum(path.endswith("/application_credentials") for path in api.requested)


@pytest.mark.parametrize(("status", "is_outage"), [(504, True), (401, True), (403, False)])
def test_outage_stops_the_requests_and_many_unread_users_are_one_finding(status, is_outage):
    state, requests = read_users(200, status)
    assert requests < 20 if is_outage else requests == 200
    (finding,) = _fold(unread.findings([], {}, state))
    assert finding.text.startswith("200 items were not checked")


def test_scattered_server_errors_are_no_outage():
    state, _ = read_users(200, 500, every=10)
    assert (len(state.credentials), len(state.unread), state.errors) == (180, 20, [])


@story_test
async def test_unreadable_keystone_is_one_finding_and_is_not_tried_again(story):
    story.api.failing = {"/projects": 503}
    assert await problems(story) == {(Problem.NOT_CHECKED, f"ControlPlane:{story.plane}/cp")}
    assert story.api.requested.count("/projects") == 1


@story_test
async def test_invalid_control_plane_hides_no_other(story):
    body = {"metadata": {"namespace": "other", "name": "cp"}, "spec": {"secretStoreRef": "openbao"}}
    await story.admin.create(kinds.CONTROL_PLANE, body)
    story.keystone.remove(credential_of(story))
    assert await problems(story) == {
        (Problem.NOT_CHECKED, "ControlPlane:other/cp"),
        (Problem.MISSING, order(story, "credential")),
    }


@story_test
async def test_denied_path_or_store_without_a_spec_hides_no_other_backup(story):
    await story.admin.create(kinds.SECRET_STORE, {"metadata": {"namespace": story.tenant, "name": "empty"}})
    story.denied_in_openbao = {f"{ENGINE}/roles", f"kv-v2/metadata/openstack/keystone/{story.plane}"}
    story.registered.eso.bao.clear()
    assert await problems(story) == {
        (Problem.NOT_CHECKED, ""),
        (Problem.NOT_CHECKED, order(story, "user")),
        (Problem.NOT_CHECKED, order(story, "credential")),
        (Problem.MISSING, story.service.workflow_id),
    }


@story_test
async def test_unreachable_cluster_hides_no_missing_backup_and_causes_no_advice_to_delete_one(story):
    unreachable = FakeApiServer("edge-1")
    unreachable._request = mock.AsyncMock(side_effect=ClusterError("listing", 503, "Unavailable", ""))
    register(story, **{"edge-1": unreachable})
    story.backups.bao[f"openstack/keystone/{story.tenant}/lost/service-accounts/credentials"] = {}
    story.registered.eso.bao.clear()
    assert await problems(story) == {(Problem.NOT_CHECKED, ""), (Problem.MISSING, story.service.workflow_id)}
