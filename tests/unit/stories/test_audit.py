"""`c5c3-orders audit` on Ready orders in memory. Each test changes several things, because its story takes a while."""

from base64 import b64encode
from datetime import UTC, datetime

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes import kinds
from activities.api.orders.identity import OrderRef
from activities.api.revoke.request import PROJECTS, RevokeRequest
from activities.clients.errors import ClusterError
from activities.clients.kube.clusters import REGISTRATION_LABEL, UnregisteredCluster
from activities.keystone.lookups import findings
from tests.support.fakes.keystone import DOMAIN
from tests.support.stories.audited import AuditedTenant
from tests.support.stories.known import in_memory
from tests.support.world import REGISTRATIONS
from worker.cli.audit.inventory import Problem

story_test = in_memory(AuditedTenant)


def ids(story, *parts):
    return [story.part("one", part).workflow_id for part in parts]


def user_of(story):
    return story.keystone.id_of("User", "one-user")


def grant_of(story):
    (id_,) = story.keystone.list("RoleAssignment", {"userID": user_of(story)})
    return id_


@story_test
async def test_resync_is_requested_only_for_findings_that_an_order_can_confirm(story):
    assert (await story.audit(resync=True)).clean
    assert story.annotated() == set()

    story.keystone.rows[story.keystone.id_of("Project", "one-project")].fields["name"] = "other"
    (credential,) = story.keystone.list("ApplicationCredential", {"userID": user_of(story)})
    story.keystone.remove(credential)
    story.keystone.remove(grant_of(story))
    story.keystone.add("Service", "theirs", type="block-storage")
    story.keystone.add("Service", "disabled", type="volumev3", enabled=False)
    story.keystone.add("Project", "foreign")
    story.keystone.add("User", "c5c3-new-0b1c")
    credential, project, role = ids(story, "credential", "project", "role")
    assert await story.problems() == [
        (Problem.MISSING, credential),
        (Problem.RENAMED, project),
        (Problem.MISSING, role),
        (Problem.SAME_TYPE, story.service.workflow_id),
        (Problem.LEFT_OVER, ""),
    ]
    assert story.annotated() == set()

    story.api.failing = {"/trusts": 500}
    found = await story.audit(resync=True)
    assert (len(found.findings), found.complete, story.annotated()) == (5, False, set())

    story.api.failing = {}
    found = await story.audit(resync=True)
    assert set(found.resynced) == story.annotated() == {credential, project, role}


@story_test
async def test_resync_is_requested_for_a_reported_finding_that_is_gone(story):
    ref = story.part("one", "user")
    status = {"conditions": [{"type": "UserReady", "status": "False", "reason": findings.DISABLED}]}
    await story.admin.patch(kinds.KEYSTONE_USER, ref.namespace, ref.name, {"status": status}, sub="status")
    story.api.failing = {"/users": 404}
    assert (await story.audit(resync=True)).resynced == ()
    story.api.failing = {}
    found = await story.audit(resync=True)
    assert (found.clean, story.annotated()) == (True, {ref.workflow_id})


@story_test
async def test_truncated_or_failed_list_is_read_completely_or_reported(story):
    for number in range(7):
        story.keystone.add("Service", f"other-{number}", type=f"type-{number}")
        story.keystone.add("Project", f"other-{number}")
    story.keystone.add("Project", "lost", tags=["c5c3-order-0b1c"])
    for list_limit, max_db_limit in ((None, 2), (2, 1000)):
        story.api.list_limit, story.api.max_db_limit = list_limit, max_db_limit
        found = await story.audit()
        assert (found.clean, [note.problem for note in found.notes]) == (True, [Problem.NO_ORDER])
        assert "delete" not in found.notes[0].remedy

    story.api.list_limit, story.api.max_db_limit = 4, 4
    (error,) = (await story.audit()).errors
    assert "Keystone truncated /services after 4 rows" in error
    story.api.pages = False
    found = await story.audit()
    assert (found.findings, found.complete, found.clean, len(found.errors)) == ((), False, False, 2)

    story.api.list_limit = None
    for path in ("/role_assignments", "/endpoints", "/groups", "/application_credentials", "/credentials"):
        story.api.failing = {path: 404}
        found = await story.audit()
        assert [path in error for error in found.errors] == [True]
        assert Problem.MISSING not in {each.problem for each in found.findings}


@story_test
async def test_children_that_cannot_be_listed_make_the_audit_incomplete(story):
    request = story.admin._request
    for refused in (kinds.KORC_USER, kinds.KORC_DOMAIN):

        async def refusing(method, kind, *more, refused=refused, **options):
            if kind == refused:
                raise ClusterError(f"listing {kind.plural}", 403, "Forbidden", "no right")
            return await request(method, kind, *more, **options)

        story.admin._request = refusing
        found = await story.audit()
        assert (found.findings, [refused.plural in error for error in found.errors]) == ((), [True])


@story_test
async def test_groups_trusts_and_other_logins_of_ordered_users_are_reported(story):
    user = user_of(story)
    foreign = story.keystone.add("User", "foreign")
    story.api.members = {story.keystone.add("Group", "operators"): [user, foreign]}
    trust = {"trustor_user_id": user, "trustee_user_id": foreign}
    story.api.trusts = [
        {**trust, "id": "live"},
        {**trust, "id": "expired", "expires_at": "2020-01-01T00:00:00.000000Z"},
        {"id": "theirs", "trustor_user_id": foreign, "trustee_user_id": user},
    ]
    story.api.credentials = [
        {"id": "key", "type": "ec2", "user_id": user},
        {"id": "seed", "type": "TOTP", "user_id": user},
        {"id": "no-login", "type": "cert", "user_id": user},
        {"id": "theirs", "type": "ec2", "user_id": foreign},
    ]
    reader = story.keystone.id_of("Role", "reader")
    story.keystone.create("RoleAssignment", {"userID": user, "projectID": "deleted", "roleID": reader}, "somebody")

    remedies = sorted(each.remedy for each in (await story.audit()).findings)
    (group,) = story.api.members
    assert remedies == [
        "If that is not intended, delete it permanently: openstack credential delete key",
        "If that is not intended, delete it permanently: openstack credential delete seed",
        f"If that is not intended: openstack group remove user {group} {user}",
        "If that is not intended: openstack trust delete live",
    ]
    # One request for each ordered user. The second pass asks only for the user with the findings.
    assert sum(path.endswith("/application_credentials") for path in story.api.requested) == 2 + 1
    assert story.api.requested.count(f"/groups/{group}/users") == 1

    story.api.delegated = True
    found = await story.audit()
    assert (len(found.findings), found.complete) == (1, True)
    assert ["trusts" in found.skipped[0], "EC2" in found.skipped[1]] == [True, True]


@story_test
async def test_trustee_is_accepted_by_its_id_or_by_a_name_that_no_other_user_has(story):
    async def reported(*trustees):
        found = await story.audit(trustees=trustees)
        return sorted(each.remedy.split()[-1] for each in found.findings), len(found.skipped)

    heat = story.keystone.add("User", "heat")
    named_like_its_id = story.keystone.add("User", heat)
    story.api.trusts = [
        {"id": "stack", "trustor_user_id": user_of(story), "trustee_user_id": heat},
        {"id": "other", "trustor_user_id": user_of(story), "trustee_user_id": named_like_its_id},
    ]
    assert any(f"--accept-trustee {heat}" in each.text for each in (await story.audit()).findings)
    assert await reported("Heat") == await reported(heat) == (["other"], 0)
    assert await reported("haet") == (["other", "stack"], 1)
    story.keystone.add("User", "heat", domainID="another")
    assert await reported("heat") == (["other", "stack"], 1)


@story_test
async def test_accepted_role_may_be_granted_without_an_order_and_other_roles_may_not(story):
    project = story.keystone.id_of("Project", "one-project")
    rating = story.keystone.add("Role", "rating")
    foreign = story.keystone.add("User", "cloudkitty")
    for user, role in ((foreign, rating), (user_of(story), rating), (foreign, story.keystone.id_of("Role", "reader"))):
        story.keystone.create("RoleAssignment", {"userID": user, "projectID": project, "roleID": role}, "somebody")
    assert len(await story.problems()) == 3

    found = await story.audit(accepted=("rating", "raeder"))
    assert [each.text for each in found.findings] == [
        "user 'cloudkitty' has the role 'reader' on project 'one-project'"
    ]
    assert ["'raeder'" in line for line in found.skipped] == [True]


@story_test
async def test_shared_type_is_a_finding_and_a_region_that_korc_cannot_set_is_a_note(story):
    entry = {"namespace": story.tenant, "allowedRoles": ["member"], "allowCatalogEntries": True}
    await story.admin.patch(kinds.CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [entry]}})
    ref = OrderRef(kind=kinds.KEYSTONE_CATALOG_ENTRY.kind, cluster="", namespace=story.tenant, name="zones")
    await story.order(ref, serviceType="dns", endpoints=[{"interface": "public", "url": "https://dns.example.org"}])
    await story.serve(ref)
    story.keystone.add("Service", "theirs", type="dns")
    found = await story.audit(resync=True)
    assert [each.problem for each in found.findings] == [Problem.SAME_TYPE]
    assert found.resynced == ()

    story.shared_types = "dns"
    found = await story.audit()
    assert (found.clean, [note.problem for note in found.notes]) == (True, [Problem.OUTSIDE_REGION])
    (endpoint,) = story.keystone.list("Endpoint", {})
    story.keystone.rows[endpoint].fields["regionID"] = "RegionOne"
    assert (await story.audit()).notes == ()


@story_test
async def test_endpoint_that_was_moved_to_another_service_is_reported_and_resynced(story):
    await story.edit_plane(
        namespaceAssignments=[{"namespace": story.tenant, "allowedRoles": ["member"], "allowCatalogEntries": True}]
    )
    ref = OrderRef(kind=kinds.KEYSTONE_CATALOG_ENTRY.kind, cluster="", namespace=story.tenant, name="zones")
    await story.order(ref, serviceType="dns", endpoints=[{"interface": "public", "url": "https://dns.example.org"}])
    await story.serve(ref)
    (endpoint,) = story.keystone.list("Endpoint", {})
    fields = story.keystone.rows[endpoint].fields
    remedy = f"openstack endpoint set --service={fields['serviceID']} {endpoint}"
    fields["serviceID"] = story.keystone.add("Service", "theirs", type="image")

    found = await story.audit(resync=True)
    assert [(each.problem, each.remedy) for each in found.findings] == [(Problem.CHANGED, remedy)]
    assert found.resynced == (ref.workflow_id,)


@story_test
async def test_audit_judges_ownership_like_the_steps_and_names_the_stores_mount(story):
    (place,) = (each for each in story.admin.objects if each[:2] == ("pushsecrets", story.tenant))
    await story.admin.patch(kinds.PUSH_SECRET, *place[1:], {"metadata": {"labels": None}})
    ghost = OrderRef(kind=kinds.KEYSTONE_USER.kind, cluster="", namespace=story.tenant, name="ghost")
    labelled = {"name": "any", "labels": ownership_labels(ghost)}
    await story.admin.create(kinds.SECRET, {"metadata": {**labelled, "namespace": story.tenant}})
    story.mount = "secrets"
    await story.stores_name("secrets")
    assert await story.problems() == []

    await story.admin.create(kinds.SECRET, {"metadata": {**labelled, "namespace": story.plane}})
    lost = f"openstack/keystone/{story.tenant}/lost/service-accounts/credentials"
    story.backups.bao[lost] = {}
    story.registered.eso.bao.clear()
    missing, secret, backup = (await story.audit()).findings
    assert (missing.problem, missing.order) == (Problem.MISSING, story.service.workflow_id)
    assert backup.remedy.endswith(f"another management cluster: bao kv metadata delete -mount=secrets {lost}")
    assert f"Secret {story.plane}/any" in secret.text


@story_test
async def test_an_order_keeps_its_children_when_its_cluster_is_renamed(story):
    """The order is moved to a target cluster by hand, and its child and claim get the cluster's former name."""
    here = story.part("one", "project")
    former = here.model_copy(update={"cluster": "former"})
    await story.world.target.create(kinds.KEYSTONE_PROJECT, await story.world.live(here))
    live = story.admin.objects.pop(("keystoneprojects", here.namespace, here.name))
    await story.world.target.patch(
        kinds.KEYSTONE_PROJECT, *here.key.split("/"), {"status": live["status"]}, sub="status"
    )
    for (plural, namespace, name), live in list(story.admin.objects.items()):
        if (
            plural in ("projects", "leases")
            and live["metadata"].get("labels", {}).items() >= ownership_labels(here).items()
        ):
            spec = {"holderIdentity": former.workflow_id} if plural == "leases" else {}
            kind = kinds.LEASE if plural == "leases" else kinds.KORC_PROJECT
            await story.admin.patch(
                kind, namespace, name, {"metadata": {"labels": ownership_labels(former)}, "spec": spec}
            )
    registration = {"namespace": REGISTRATIONS, "name": "edge-1", "labels": REGISTRATION_LABEL}
    data = {"previousNames": b64encode(b"former").decode()}
    await story.admin.create(kinds.SECRET, {"metadata": registration, "data": data})

    async def get(name):
        if name == "former":
            raise UnregisteredCluster(name)
        return story.world.home(name)

    story.world.clusters.get = get
    before = story.admin.version
    assert await story.problems() == []
    assert story.admin.version == before

    story.keystone.rows[story.keystone.id_of("Project", "one-project")].fields["enabled"] = False
    await story.audit(resync=True)
    assert story.annotated() == {f"{here.workflow_id}@edge-1"}


@story_test
async def test_in_a_revoked_namespace_only_live_access_is_reported(story):
    now = datetime.now(UTC)
    revoke_request = RevokeRequest(plane_namespace=story.plane, namespace=story.tenant, since=now, requested=now)
    await story.admin.create(kinds.LEASE, revoke_request.lease())
    service = story.service.workflow_id
    live = [*ids(story, "credential", "role"), service, service, *ids(story, "user")]
    assert await story.problems() == [(Problem.NOT_REVOKED, order) for order in live]

    for name in story.keystone.names("User"):
        user = story.keystone.id_of("User", name)
        story.keystone.rows[user].fields["enabled"] = False
        for kind in ("ApplicationCredential", "RoleAssignment"):
            for id_ in story.keystone.list(kind, {"userID": user}):
                story.keystone.remove(id_)
    found = await story.audit(resync=True)
    assert (found.clean, found.resynced) == (True, ())

    with_projects = revoke_request.model_copy(update={"disable_projects": True}).lease()
    await story.admin.patch(kinds.LEASE, story.plane, with_projects["metadata"]["name"], with_projects)
    assert await story.problems() == [(Problem.NOT_REVOKED, order) for order in (*ids(story, "project"), service)]
    for name in ("one-project", "billing"):
        story.keystone.rows[story.keystone.id_of("Project", name)].fields["enabled"] = False
    assert await story.problems() == []


@story_test
async def test_ordered_role_of_a_group_is_reported_only_if_it_is_renamed_or_keystone_lacks_it(story):
    group = story.keystone.add("Group", "developers", domainID=DOMAIN)
    entry = {"namespace": story.tenant, "allowedRoles": ["member"], "allowedGroups": [{"name": "developers"}]}
    await story.admin.patch(kinds.CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [entry]}})
    ref = story.part("group", "role")
    await story.order(ref, group={"name": "developers"}, projectRef={"name": "one-project"}, role="member")
    await story.serve(ref)
    (grant,) = story.keystone.list("RoleAssignment", {"groupID": group})
    assert await story.problems() == []

    member = story.keystone.id_of("Role", "member")
    for id_, orders in ((group, [ref]), (member, [ref, story.part("one", "role"), story.service])):
        fields = story.keystone.rows[id_].fields
        name, fields["name"] = fields["name"], "former"
        assert await story.problems() == [(Problem.RENAMED, order.workflow_id) for order in orders]
        fields["name"] = name

    story.keystone.remove(grant)
    found = await story.audit(resync=True)
    (finding,) = found.findings
    assert finding.text == "group 'developers' lacks the role 'member' on project 'one-project'"
    assert f"role add --group {group} " in finding.remedy
    assert found.resynced == (ref.workflow_id,)


@story_test
async def test_existing_project_is_compared_by_name_and_domain_and_its_members_are_no_findings(story):
    keystone = story.keystone
    corp = keystone.add("Domain", "corp")
    project = keystone.add("Project", "books", domainID=corp, tags=["c5c3-order-0b1c"])
    reader = keystone.id_of("Role", "reader")
    alice = keystone.add("User", "alice")
    keystone.create("RoleAssignment", {"userID": alice, "projectID": project, "roleID": reader}, "somebody")
    assert len((await story.audit()).notes) == 1

    allowed = [{"name": "books", "domainName": "corp", "id": project}]
    entry = {"namespace": story.tenant, "allowedRoles": ["member"], "allowedProjects": allowed}
    await story.admin.patch(kinds.CONTROL_PLANE, story.plane, "cp", {"spec": {"namespaceAssignments": [entry]}})
    ref = story.part("books", "project")
    await story.order(ref, existing=True, projectName="books", domainName="corp")
    await story.serve(ref)
    found = await story.audit()
    assert (found.clean, found.notes) == (True, ())
    assert f"/users/{alice}" not in story.api.requested

    for id_, remedy in ((project, "project set --name=books"), (corp, "domain set --name=corp")):
        fields = keystone.rows[id_].fields
        name, fields["name"] = fields["name"], "other"
        (finding,) = (await story.audit()).findings
        assert (finding.order, finding.remedy.endswith(f"{remedy} {id_}")) == (ref.workflow_id, True)
        fields["name"] = name

    keystone.create("RoleAssignment", {"userID": user_of(story), "projectID": project, "roleID": reader}, "somebody")
    keystone.rows[project].fields["enabled"] = False
    assert await story.problems() == [(Problem.DISABLED, ref.workflow_id), (Problem.UNORDERED, *ids(story, "user"))]

    now = datetime.now(UTC)
    for home, problems in ((story.tenant, 2), (story.plane, 1)):  # a tenant's own Lease does not count
        lease = RevokeRequest(plane_namespace=home, namespace="maker", since=now, requested=now).lease()
        lease["metadata"]["annotations"][PROJECTS] = f"KeystoneProject/books/{project}"
        await story.admin.create(kinds.LEASE, lease)
        assert len(await story.problems()) == problems


@story_test
async def test_restored_credential_is_no_finding_before_korc_has_found_it(story):
    await story.lose_and_restore(story.refs("one"), status=False)
    await story.after_restore()
    assert await story.problems() == []


@story_test
async def test_resync_leaves_out_an_order_whose_users_login_was_refused(story):
    story.lock_out("one-user", 3600)
    story.korc.restart()
    await story.is_rotated("credential")
    await story.turns(8)
    (credential,) = story.keystone.list("ApplicationCredential", {"userID": user_of(story)})
    story.keystone.remove(credential)
    assert (Problem.MISSING, *ids(story, "credential")) in await story.problems()
    assert (await story.audit(resync=True)).resynced == ()


@story_test
async def test_outdated_database_connection_is_a_note_and_the_audit_stays_clean(story):
    del story.connection["max_idle_connections"]
    found = await story.audit()
    assert (found.clean, found.skipped, [note.problem for note in found.notes]) == (True, (), [Problem.OUTDATED])
