# Values of target-cluster-access. values.schema.json rejects unknown keys.

# The namespaces whose orders are served: those that ControlPlanes assign on this cluster. They must exist.
assignedNamespaces: []

# The namespaces of Keystones that are placed on this cluster, whose MariaDB gets the Databases.
keystoneNamespaces: []

# Rights in every namespace, instead of the two lists.
everyNamespace: false

# The namespace of the management cluster in which clusters are registered. Only the notes name it.
clustersNamespace: c5c3-clusters

# The identity that the management cluster uses here. If the cluster is already registered, name the account of that
# registration and set create to false, here and for tokenSecret (docs/how-to/target-clusters.md).
serviceAccount:
  create: true
  name: c5c3-operator
  annotations: {}

# A Secret with a token that does not expire, from which the registration's kubeconfig is made. Without it the notes ask for a token of a
# year, which the API server may shorten (--service-account-max-token-expiration): replace it before it expires.
tokenSecret:
  create: true

# Labels for every object of the release.
commonLabels: {}

# The roles of deploy/rbac/people.yaml, which add orders to Kubernetes' view, edit and admin.
peopleRoles:
  create: true

# The CRDs and admission policy of deploy/crds. Upgraded with the chart and kept on uninstall, because deleting a CRD deletes its orders.
crds:
  install: true

# Deny the removal of the finalizer from a deleted order that is not paused. By default, Kubernetes only prints a warning. Without its
# finalizer, an order is not torn down, so its credentials stay valid.
protectFinalizers: false
