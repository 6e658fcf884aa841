"""`audit` rests on children and on the ControlPlane, because a tenant writes the orders on its own cluster."""

from types import SimpleNamespace

import pytest

from activities.api.kubernetes import kinds
from activities.api.orders.identity import OrderRef
from activities.api.planes.openbao import ENGINE
from activities.kinds.mariadbdatabase.manifests import role_name
from tests.support.registry import REGISTRY
from tests.support.stories.audited import AuditedTenant
from tests.support.stories.databases import Databases
from tests.support.stories.known import in_memory
from tests.support.stories.targets import NAMESPACE, assign, on_target, register, set_uid, turns, write
from worker.cli.audit import openbao
from worker.cli.audit.inventory import Problem, read_inventory

database_test = in_memory(Databases)
keystone_test = in_memory(AuditedTenant)


async def audited_roles(story, *roles):
    """Returns the roles that the audit advises to delete, and the text of its notes."""
    bao = SimpleNamespace(list=lambda path: {"data": {"keys": roles}} if path == f"{ENGINE}/roles" else None)
    inventory = await read_inventory(story.world.clusters, REGISTRY)
    result = await openbao.audit_openbao(bao, story.admin, inventory.planes, inventory)
    doomed = [finding.remedy.rpartition("/")[2] for finding in result.findings if "bao delete" in finding.remedy]
    return doomed, " ".join(note.text + note.remedy for note in result.notes)


async def database_on_target(story):
    ref = await on_target(story)
    await story.order(ref)
    await turns(story, ref, count=8)
    return ref, role_name(ref, story.plane)


@database_test
async def test_forged_role_name_neither_hides_a_leftover_role_nor_exposes_the_live_one(story):
    ref, role = await database_on_target(story)
    leftover = f"order.{story.plane}.gone-0123abcd-database"
    await write(story, ref, {"status": {"roleName": leftover}}, "status")
    assert await audited_roles(story, role, f"{role}-check", leftover) == ([leftover], "")
    await write(story, ref, {"spec": {"controlPlaneRef": {"namespace": "elsewhere"}}})
    assert await audited_roles(story, role, leftover) == ([leftover], "")


@pytest.mark.parametrize("assigned", [True, False])
@database_test
async def test_order_without_children_does_not_hide_the_role_with_its_name(story, assigned):
    ref = await on_target(story, assigned=assigned)
    await story.order(ref)
    role = role_name(ref, story.plane)
    doomed, notes = await audited_roles(story, role)
    assert (doomed, role in notes) == (([], True) if assigned else ([role], False))


@database_test
async def test_role_of_a_stripped_order_is_left_over_unless_its_cluster_may_have_been_renamed(story):
    ref, role = await database_on_target(story)
    register(story, renamed=story.world.target)
    assert (await audited_roles(story, role))[0] == []
    del story.world.target.objects["mariadbdatabases", ref.namespace, ref.name]
    assert await audited_roles(story, role) == ([role], "")


async def with_target(story, **entry):
    register(story, **{"edge-1": story.world.target})
    await assign(story, **entry)


async def project_on_target(story, name="mine", **spec):
    ref = OrderRef(kind=kinds.KEYSTONE_PROJECT.kind, cluster="edge-1", namespace=NAMESPACE, name=name)
    await story.order(ref, **spec)
    await story.serve(ref)
    return ref


@keystone_test
async def test_copied_uid_and_edited_plane_reference_hide_no_order(story):
    await with_target(story)
    first, second = await project_on_target(story), await project_on_target(story, "other")
    set_uid(story.world.target, second, (await story.world.live(first))["metadata"]["uid"])
    for name in ("mine", "other"):
        story.keystone.rows[story.keystone.id_of("Project", name)].fields["enabled"] = False
    assert await story.problems() == [(Problem.DISABLED, ref.workflow_id) for ref in (first, second)]

    await write(story, first, {"spec": {"controlPlaneRef": {"namespace": "elsewhere"}}})
    await write(story, second, {"spec": {"controlPlaneRef": {"name": "missing"}}})
    findings = [(each.problem, each.text.split()[0]) for each in (await story.audit()).findings]
    assert findings == [(Problem.LEFT_OVER, ref.workflow_id) for ref in (first, second)]


@keystone_test
async def test_edited_order_gets_no_advice_to_rename_an_existing_project(story):
    project = story.keystone.add("Project", "books", domainID=story.keystone.add("Domain", "corp"))
    await with_target(story, allowedProjects=[{"name": "books", "domainName": "corp", "id": project}])
    ref = await project_on_target(story, existing=True, projectName="books", domainName="corp")
    await write(story, ref, {"spec": {"projectName": "chosen"}})
    (finding,) = (await story.audit()).findings
    assert "openstack" not in finding.remedy

    story.keystone.rows[project].fields["name"] = "chosen"
    (finding,) = (await story.audit()).findings
    assert finding.remedy.endswith(f"openstack project set --name=books {project}")


@keystone_test
async def test_service_of_a_reserved_type_is_never_to_be_disabled_for_a_catalog_entry(story):
    await with_target(story, allowCatalogEntries=True)
    ref = OrderRef(kind=kinds.KEYSTONE_CATALOG_ENTRY.kind, cluster="edge-1", namespace=NAMESPACE, name="zones")
    await story.order(ref, serviceType="dns", endpoints=[{"interface": "public", "url": "https://dns.example.org"}])
    await story.serve(ref)
    story.keystone.rows[story.keystone.id_of("Service", "zones")].fields["type"] = "compute"
    story.keystone.add("Service", "nova", type="compute")
    remedies = [each.remedy for each in (await story.audit()).findings if each.problem is Problem.SAME_TYPE]
    assert remedies == [f"The type is reserved for the cloud's own service, so delete {ref.workflow_id}"]
