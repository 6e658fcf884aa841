"""Every kind has a life cycle in this folder, on each cluster where it lives."""

from __future__ import annotations

from tests.e2e.lifecycle import test_databases, test_projects, test_services, test_tenants
from tests.support.stack.kinds import kinds_and_clusters

LIFE_CYCLES = {
    ("KeystoneProject", "management"): test_projects.test_an_order_becomes_a_project_and_goes_without_a_trace,
    ("KeystoneProject", "target"): test_projects.test_an_order_on_the_target_cluster_is_provisioned_at_home,
    ("KeystoneService", "management"): test_services.test_a_registration_logs_in_and_goes_without_a_trace,
    ("MariaDBDatabase", "management"): test_databases.test_an_order_gets_its_schema_and_a_credential_for_it_alone,
    ("MariaDBDatabase", "target"): test_databases.test_an_order_on_a_target_cluster_is_delivered_there,
    **{
        (kind, cluster): test_tenants.test_a_tenant_logs_in_rotates_and_leaves_nothing
        for kind in ("KeystoneUser", "KeystoneRoleAssignment", "KeystoneApplicationCredential")
        for cluster in ("management", "target")
    },
}


def test_every_kind_of_the_registry_has_a_life_cycle():
    assert set(LIFE_CYCLES) == kinds_and_clusters()
