"""Decisions do not rely on children that are foreign, outdated or superseded, or on the wrong settings of a plane."""

from __future__ import annotations

from types import SimpleNamespace

from tests.unit.workflows.guards.objects import (
    CHILDREN,
    OUTDATED,
    annotated,
    deleting,
    foreign,
    imported,
    managed,
    reporting,
    seen,
)
from tests.unit.workflows.test_database import plane
from workflows.api.child import Child
from workflows.api.kinds import KORC_APPLICATION_CREDENTIAL, KORC_DOMAIN, KORC_PROJECT, KORC_ROLE, KORC_SERVICE
from workflows.keystone import lookup
from workflows.keystone.resync import probes
from workflows.keystone.resync.decide import Inquiry
from workflows.logins.restricting import was_dropped
from workflows.logins.restriction import ORDER_GENERATION, Restriction
from workflows.reconcile.observed import reference_to


def test_external_keystone_has_no_database() -> None:
    assert plane().database is not None
    assert plane(services={"keystone": {"mode": "External"}}).database is None


def test_dedicated_database_takes_precedence_over_the_shared_one() -> None:
    dedicated = {"database": {"clusterRef": {"name": "own"}}}
    assert plane(services={"keystone": {"dedicatedBackingServices": dedicated}}).database.cluster_ref.name == "own"


def test_proof_imports_a_role_if_the_keystone_is_identified() -> None:
    assert lookup.proof_kind(SimpleNamespace(keystone_id="id")) == KORC_ROLE
    assert lookup.proof_kind(SimpleNamespace(keystone_id="")) == KORC_DOMAIN


def test_resync_does_not_inspect_a_foreign_child() -> None:
    inquiry, child = SimpleNamespace(children=CHILDREN), managed(KORC_PROJECT, "project")
    assert Inquiry._is_subject(inquiry, child)
    assert not Inquiry._is_subject(inquiry, foreign(child))


def test_resync_does_not_trust_a_foreign_probe() -> None:
    probe = imported(KORC_PROJECT, "probe", name="shop")
    assert probes._until_reported([reference_to(probe)], CHILDREN, seen(probe)) is None
    assert probes._until_reported([reference_to(probe)], CHILDREN, seen(foreign(probe))).failure


def test_superseded_credential_does_not_show_a_dropped_restriction() -> None:
    credentials = {1: annotated(managed(KORC_APPLICATION_CREDENTIAL, "credential"), {ORDER_GENERATION: "4"})}
    terms = SimpleNamespace(restriction=Restriction((), (), 4))
    assert was_dropped(SimpleNamespace(terms=terms, credentials=credentials, live=1))
    assert not was_dropped(SimpleNamespace(terms=terms, credentials=credentials, live=2))


def test_import_of_a_service_is_reused_only_if_it_is_current_and_stays() -> None:
    def is_reused(child: Child) -> bool:
        credential = managed(
            KORC_APPLICATION_CREDENTIAL, "credential", accessRules=[{"serviceRef": child.metadata.name}]
        )
        imports = Restriction((), [SimpleNamespace(service="compute")], 1).imports(CHILDREN, 2, credential, seen(child))
        return imports.services["compute"]["metadata"]["name"] == child.metadata.name

    service = imported(KORC_SERVICE, "allowed-old", type="compute")
    assert is_reused(service)
    assert not is_reused(deleting(service))
    assert not is_reused(reporting(service, OUTDATED))
