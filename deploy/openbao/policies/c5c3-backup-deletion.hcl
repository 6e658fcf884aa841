# Added to the role eso-tenant where that role's policy comes from another installer. External Secrets deletes a backup's newest version and
# then its metadata. Without the second right, the earlier passwords of a deleted account stay readable.
path "kv-v2/metadata/openstack/keystone/{{identity.entity.aliases.KUBERNETES_MANAGEMENT_ACCESSOR.metadata.service_account_namespace}}/+/service-accounts/+" {
  capabilities = ["create", "read", "update", "delete"]
}
