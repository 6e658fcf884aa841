"""Every kind has a life cycle in this folder, on each cluster where it lives."""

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
    ("KeystoneProject", "management"): test_projects.test_order_creates_a_project_and_its_deletion_leaves_nothing,
    (
        "KeystoneProject",
        "target",
    ): test_projects.test_order_on_a_target_cluster_has_its_children_on_the_management_cluster,
    ("KeystoneService", "management"): test_services.test_keystoneservice_can_log_in_and_its_deletion_leaves_nothing,
    ("MariaDBDatabase", "management"): test_databases.test_order_gets_a_schema_and_a_credential_limited_to_that_schema,
    ("MariaDBDatabase", "target"): test_databases.test_an_order_on_a_target_cluster_is_delivered_there,
    ("CredentialRotation", "management"): (
        test_catalog_entries.test_credentialrotation_becomes_ready_once_the_new_credential_is_delivered
    ),
    **{
        (kind, cluster): test
        for kind, test in (
            ("RabbitMQVhost", test_vhosts.test_vhost_works_from_either_cluster_and_its_deletion_leaves_nothing),
            (
                "KeystoneCatalogEntry",
                test_catalog_entries.test_entry_appears_in_the_catalog_can_be_changed_and_is_removed,
            ),
        )
        for cluster in ("management", "target")
    },
    **{
        (kind, cluster): test_tenants.test_tenants_credentials_log_in_and_rotate_and_deleting_the_orders_leaves_nothing
        for kind in ("KeystoneUser", "KeystoneRoleAssignment", "KeystoneApplicationCredential")
        for cluster in ("management", "target")
    },
}


def test_every_kind_has_a_life_cycle_test_on_each_of_its_clusters():
    assert set(LIFE_CYCLES) == kinds_and_clusters()
