"""An existing project is used with the plane's consent, and is never changed or deleted."""

import copy

import pytest

from activities.api.kubernetes.kinds import KORC_PROJECT, NAMESPACE
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.tenants import Tenants, reported
from tests.support.tenants import prefix


class Books(Tenants):
    """Keystone has the project books in the domain corp. The tenant `two` wants to work in it."""

    async def begins(self):
        await self.admin.create(NAMESPACE, {"metadata": {"name": self.tenant}})
        await self.registered.plane()
        self.corp = self.keystone.add("Domain", "corp")
        self.books = self.keystone.add("Project", "books", domainID=self.corp, tags=["billing"], description="Ours")
        self.project = self.part("two", "project")
        await self.allow()

    async def allow(self, namespace="", **changes):
        allowed = [{"name": "books", "domainName": "corp", "id": self.books, **changes}]
        entries = [{"namespace": name, "allowedRoles": ["member"]} for name in (self.tenant, "other")]
        entries[1 if namespace else 0]["allowedProjects"] = allowed
        await self.edit_plane(namespaceAssignments=entries)

    async def bring_in(self, **changes):
        await self.order(self.project, **{"projectName": "books", "existing": True, "domainName": "corp", **changes})
        await self.order(self.part("two", "user"), secret={"projectRef": {"name": self.project.name}})
        await self.is_placed("two")
        await self.turns(22, 1)

    async def resync(self):
        await self.turns(1, 61)
        await self.world.reconcile(self.project, resync=True)
        await self.turns(8, 1)

    def grants(self):
        return [
            id_ for id_ in self.keystone.list("RoleAssignment", {}) if self.keystone.rows[id_].maker.startswith("Role")
        ]


books_test = in_memory(Books)


@books_test
async def test_logins_work_in_another_domain_and_end_with_their_orders(story):
    before = copy.deepcopy(story.keystone.rows)
    await story.bring_in()
    logins = [await story.auth(story.part("two", part)) for part in ("user", "credential")]
    assert (logins[0]["user_domain_name"], logins[0]["project_domain_name"]) == ("Default", "corp")
    assert [story.keystone.token_for(auth).project for auth in logins] == [story.books] * 2

    await story.delete("two")
    await story.rests()
    await story.nothing_is_left()
    assert story.keystone.rows == before


@pytest.mark.parametrize(
    ("consent", "spec", "reason", "words"),
    [
        ({"namespace": "other"}, {}, "ProjectNotAllowed", "team-a --project books --project-domain corp`"),
        ({"domainName": "Default"}, {}, "ProjectNotAllowed", "--project-domain corp`"),
        ({"id": ""}, {}, "ProjectNotAllowed", "is frozen"),
        ({"name": "Admin"}, {"projectName": "Admin"}, "ProjectCollision", "reserves the project name"),
        ({"name": "novels"}, {"projectName": "novels"}, "ProjectFailed", "is not named 'novels'"),
        ({"domainName": "Default"}, {"domainName": "Default"}, "ProjectFailed", "is not in domain"),
        ({"domainName": "firm"}, {"domainName": "firm"}, "ProjectFailed", "has no domain 'firm'"),
        ({"id": "f" * 32}, {}, "ProjectFailed", "no project with ID"),
    ],
)
@books_test
async def test_nothing_is_granted_without_the_right_consent(story, consent, spec, reason, words):
    await story.allow(**consent)
    await story.bring_in(**spec)
    found, message = await reported(story, story.project)
    assert (found, words in message) == (reason, True), message
    assert await story.admin.get(KORC_PROJECT, story.plane, f"{prefix(story.project)}project") is None
    assert not story.grants()

    if "projectName" not in spec:  # that field cannot be edited
        await story.allow()
        await story.edit(story.project, domainName="corp")
        await story.turns(22, 1)
        assert ready(await story.world.live(story.part("two", "credential")))


@books_test
async def test_withdrawn_consent_freezes_the_project_and_the_orders_that_refer_to_it(story):
    await story.bring_in()
    await story.allow(namespace="other")
    await story.turns(3, 1)
    reasons = [(await reported(story, story.part("two", part)))[0] for part in ("project", "credential")]
    assert reasons == ["ProjectNotAllowed", "WaitingForProject"]
    assert not ready(await story.world.live(story.part("two", "role")))


@pytest.mark.parametrize("allowed", [False, True])
@books_test
async def test_another_project_that_gets_the_name_is_never_used(story, allowed):
    await story.bring_in()
    story.keystone.remove(story.books)
    successor = story.keystone.add("Project", "books", domainID=story.corp)
    if allowed:
        await story.allow(id=successor)
    await story.resync()
    assert (await reported(story, story.project))[0] == ("ProjectError" if allowed else "MissingInKeystone")
    assert not story.keystone.list("RoleAssignment", {"projectID": successor})


@pytest.mark.parametrize(
    ("row", "change", "reason"),
    [
        ("books", {"name": "novels"}, "ChangedInKeystone"),
        ("corp", {"name": "firm"}, "ChangedInKeystone"),
        ("books", {"enabled": False}, "DisabledInKeystone"),
        ("books", {"enabled": False, "name": "novels"}, "DisabledInKeystone"),
    ],
)
@pytest.mark.parametrize("noticed_by", ["resync", "restore"])
@books_test
async def test_change_by_hand_is_reported_until_it_is_undone(story, row, change, reason, noticed_by):
    await story.order(story.project, projectName="books", existing=True, domainName="corp")
    await story.turns(6, 1)
    fields = story.keystone.rows[getattr(story, row)].fields
    before = dict(fields)
    fields |= change
    if noticed_by == "resync":
        await story.resync()
    else:
        await story.backup_is_made()
        await story.lose_and_restore([story.project], status=False)
        await story.turns(6, 1)
    found, message = await reported(story, story.project)
    assert (found, "edit domainName" in message) == (reason, row == "corp")

    fields |= before
    await story.turns(12, 30)
    assert ready(await story.world.live(story.project))


@books_test
async def test_resync_of_a_project_in_the_first_domain_finds_nothing(story):
    story.keystone.rows[story.books].fields["domainID"] = "default"
    await story.allow(domainName="Default")
    await story.order(story.project, projectName="books", existing=True)
    await story.turns(6, 1)
    await story.resync()
    assert (await story.world.conditions(story.project))["ProjectReady"]["reason"] == "ProjectProvisioned"


@books_test
async def test_import_goes_on_after_a_gateway_has_answered_404(story):
    await story.order(story.project, projectName="books", existing=True, domainName="corp")
    await story.turns(6, 1)
    await story.gateway_answers("404")
    await story.cloud_is_renamed()
    await story.turns(4, 10)
    assert not ready(await story.world.live(story.project))
    await story.keystone_answers()
    await story.turns(10, 20)
    assert ready(await story.world.live(story.project))


@books_test
async def test_import_is_refused_and_left_alone_while_the_spec_lacks_the_field(story):
    await story.bring_in()
    await story.edit(story.project, existing=None, domainName=None)
    await story.turns(4, 1)
    reason, message = await reported(story, story.project)
    assert (reason, "lacks existing: true" in message) == ("ProjectError", True)
    assert story.keystone.names("Project") == ["books"]

    await story.edit(story.project, existing=True, domainName="corp")
    await story.turns(6, 1)
    assert ready(await story.world.live(story.part("two", "credential")))
