"""A project is deleted only if its order asks for that, and is imported only if the ControlPlane allows it."""

from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_USER
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.steps.decision import Body, Decision, WriteOperation
from activities.keystone import projects
from activities.keystone.children.adoption import KEYSTONE_ID
from activities.keystone.children.lifecycle import set_deletion_policy
from activities.kinds.keystoneproject import decide, manifests
from activities.kinds.keystoneproject.removal import decide_deletion
from activities.kinds.keystoneroleassignment.checks import check_project_allowed
from tests.support.decisions.objects import (
    CHILDREN,
    ID,
    MARKS,
    ORDER,
    OTHER_ID,
    OUTDATED,
    PLANE,
    aged,
    allowing,
    annotated,
    declaring,
    deleted,
    deleting,
    detached,
    foreign,
    found,
    imported,
    inputs,
    live,
    managed,
    reporting,
    retrying,
    seen,
    unreported,
    with_meta,
    with_status,
    without_login,
    writes,
)

PROJECT = live(manifests.project(CHILDREN, ORDER.name))
RETAINED = detached(PROJECT)
IMPORT = found(live(manifests.imported_project(CHILDREN, ID)), name=ORDER.name, domainID=ID)
IMPORTER = with_meta(IMPORT, name="other", labels={projects.IMPORTS: ID})
DOMAIN = found(live(manifests.domain(CHILDREN, "Default")), name="Default")
ENTRY = {"name": ORDER.name, "domainName": "Default", "id": ID}
ALLOWING = allowing(allowedProjects=[ENTRY])


def decide_on(*children: Child, over: ControlPlane = ALLOWING, **spec: Any) -> Decision:
    return decide.decide(ORDER, KeystoneProjectSpec.model_validate(inputs(**spec).order.spec), over, seen(*children))


def test_explicit_delete_overrides_retain_only_for_the_orders_own_unused_project() -> None:
    def overrides(*children: Child, **more: Any) -> bool:
        removing = decide_deletion(inputs(deletionPolicy="Delete", **more), MARKS, seen(*children))
        return set_deletion_policy(RETAINED, retain=False) in removing.writes

    assert overrides(RETAINED)
    assert not overrides(RETAINED, existing=True)
    assert not overrides(RETAINED, over=None)
    assert not overrides(RETAINED, projectName="another")
    assert not overrides(RETAINED, IMPORTER)
    assert not overrides(foreign(RETAINED))
    assert not overrides(deleting(RETAINED))
    assert not overrides(without_login(RETAINED))
    assert not overrides(annotated(RETAINED, {KEYSTONE_ID: OTHER_ID}))


def test_project_is_retained_although_its_child_is_already_being_deleted() -> None:
    retaining = set_deletion_policy(PROJECT, retain=True)
    assert retaining in decide_on(deleting(PROJECT), deletionPolicy="Retain").writes
    assert retaining not in decide_on(deleting(PROJECT)).writes
    assert retaining not in decide_on(deleting(RETAINED), deletionPolicy="Retain").writes


def test_imported_project_is_detached_although_its_child_is_already_being_deleted() -> None:
    (write,) = decide_deletion(inputs(), MARKS, seen(deleting(PROJECT), IMPORTER)).writes
    assert write.body["spec"] == {"managedOptions": {"onDelete": "detach"}}


def test_only_a_live_import_of_the_same_project_keeps_it() -> None:
    unlabeled = foreign(IMPORTER)
    assert projects.importers(PROJECT, seen(unlabeled))
    assert not projects.importers(PROJECT, seen(deleting(unlabeled)))
    assert not projects.importers(with_status(PROJECT, id=OTHER_ID), seen(IMPORTER))
    assert not projects.importers(managed(KORC_USER, "user"), seen(IMPORTER))
    assert not projects.is_retained(IMPORT)


@pytest.mark.parametrize("change", [{"name": ""}, {"domainName": ""}, {"name": "admin"}])
def test_incomplete_or_reserved_entry_allows_no_project(change: Body) -> None:
    assert projects.is_project_allowed(ALLOWING, ORDER, ID)
    assert not projects.is_project_allowed(allowing(allowedProjects=[ENTRY | change]), ORDER, ID)


def test_no_role_is_granted_on_an_import_that_is_unidentified_or_reserved() -> None:
    assert check_project_allowed(ORDER, ALLOWING, IMPORT) is None
    assert check_project_allowed(ORDER, PLANE, IMPORT)
    assert check_project_allowed(ORDER, ALLOWING, found(IMPORT, name="admin"))
    assert check_project_allowed(ORDER, ALLOWING, unreported(imported(KORC_PROJECT, "project", name=ORDER.name)))


def test_existing_project_is_ready_only_with_a_current_import_and_its_domain() -> None:
    two_entries = allowing(allowedProjects=[ENTRY | {"id": OTHER_ID}, ENTRY])
    assert decide_on(IMPORT, DOMAIN, existing=True, over=two_entries).verdict.status
    assert not decide_on(IMPORT, foreign(DOMAIN), existing=True).verdict.status
    assert not decide_on(reporting(IMPORT, OUTDATED), DOMAIN, existing=True).verdict.status


def test_project_is_imported_only_once_the_probe_is_complete() -> None:
    probe = found(live(manifests.probe_by_id(CHILDREN, ID)), **IMPORT.status.resource)
    assert (WriteOperation.APPLY, "project") in writes(decide_on(probe, DOMAIN, existing=True))
    assert not decide_on(reporting(probe, retrying()), DOMAIN, existing=True).writes


def test_managed_child_does_not_become_an_import() -> None:
    for over in (PLANE, ALLOWING):
        decision = decide_on(PROJECT, DOMAIN, existing=True, over=over)
        assert (decision.verdict.reason, decision.writes) == ("ProjectError", ())


def test_order_claims_the_name_of_a_project_unless_it_is_an_existing_one() -> None:
    status = {"projectID": ID, "projectName": ORDER.name, "domainName": "Default"}
    claim = manifests.claim(PLANE, ORDER.name)
    assert manifests.reported_claim(ORDER, inputs(status=status).order, PLANE) == claim
    assert manifests.reported_claim(ORDER, inputs(status=status, existing=True).order, PLANE) != claim
    assert manifests.reported_claim(ORDER, inputs().order, PLANE) == claim


def test_imported_project_is_detached_before_anything_else() -> None:
    project = declaring(PROJECT, tags=["c5c3-order-1"])
    assert writes(decide_deletion(inputs(), MARKS, seen(project, IMPORTER))) == [(WriteOperation.PATCH, "project")]


def test_existing_project_is_reported_in_keystones_spelling_but_never_under_another_name() -> None:
    for name, expected in ((ORDER.name.upper(), ORDER.name.upper()), ("another-tenants", ORDER.name)):
        assert decide_on(found(IMPORT, name=name), DOMAIN, existing=True).fields["projectName"] == expected


def test_domain_is_imported_again_only_if_the_project_differs_from_its_entry() -> None:
    domain = aged(DOMAIN, 3600)
    assert deleted(decide_on(found(IMPORT, domainID=OTHER_ID), domain, existing=True)) == ["domain"]
    assert not deleted(decide_on(found(IMPORT, enabled=False), domain, existing=True))
