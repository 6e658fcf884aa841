"""Every kind has a life cycle in this folder, on each cluster where it lives."""

from __future__ import annotations

from tests.e2e.lifecycle import (
    test_catalog_entries,
    test_databases,
    test_projects,
    test_services,
    test_tenants,
    test_vhosts,
)
from tests.support.stack.kinds import kinds_and_clusters

LIFE_CYCLES = {
    ("KeystoneProject", "management"): test_projects.test_an_order_becomes_a_project_and_goes_without_a_trace,
    ("KeystoneProject", "target"): test_projects.test_an_order_on_the_target_cluster_is_provisioned_at_home,
    ("KeystoneService", "management"): test_services.test_a_registration_logs_in_and_goes_without_a_trace,
    ("MariaDBDatabase", "management"): test_databases.test_an_order_gets_its_schema_and_a_credential_for_it_alone,
    ("MariaDBDatabase", "target"): test_databases.test_an_order_on_a_target_cluster_is_delivered_there,
    ("CredentialRotation", "management"): (
        test_catalog_entries.test_a_requested_rotation_is_ready_once_the_next_credential_is_delivered
    ),
    **{
        (kind, cluster): test
        for kind, test in (
            ("RabbitMQVhost", test_vhosts.test_a_vhost_is_used_on_either_cluster_and_goes_without_a_trace),
            ("KeystoneCatalogEntry", test_catalog_entries.test_an_entry_is_found_changed_and_removed),
        )
        for cluster in ("management", "target")
    },
    **{
        (kind, cluster): test_tenants.test_a_tenant_logs_in_rotates_and_leaves_nothing
        for kind in ("KeystoneUser", "KeystoneRoleAssignment", "KeystoneApplicationCredential")
        for cluster in ("management", "target")
    },
}


def test_every_kind_of_the_registry_has_a_life_cycle():
    assert set(LIFE_CYCLES) == kinds_and_clusters()
