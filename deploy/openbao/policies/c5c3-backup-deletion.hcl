# Added to the role eso-tenant where that role's policy comes from another installer. External Secrets deletes a backup's newest version and
# then its metadata. Without the second right, the earlier passwords of a deleted account stay readable.
path "kv-v2/metadata/openstack/keystone/{{identity.entity.aliases.KUBERNETES_MANAGEMENT_ACCESSOR.metadata.service_account_namespace}}/+/service-accounts/+" {
  capabilities = ["create", "read", "update", "delete"]
}

# The backups of vhosts, which that installer's policy may lack.
path "kv-v2/data/openstack/rabbitmq/{{identity.entity.aliases.KUBERNETES_MANAGEMENT_ACCESSOR.metadata.service_account_namespace}}/+/credentials" {
  capabilities = ["create", "read", "update", "delete"]
}

path "kv-v2/metadata/openstack/rabbitmq/{{identity.entity.aliases.KUBERNETES_MANAGEMENT_ACCESSOR.metadata.service_account_namespace}}/+/credentials" {
  capabilities = ["create", "read", "update", "delete"]
}
