# Default values for target-cluster-access. values.schema.json rejects unknown keys.

# The namespaces in which orders are reconciled. List those that your ControlPlanes assign on this cluster. They must
# exist, so remove a deleted namespace before the next upgrade. A prefix such as `pr-*` requires `everyNamespace`.
assignedNamespaces: []

# The namespaces on this cluster in which a ControlPlane's Keystone and its MariaDB run. The operator creates the
# Database objects for MariaDBDatabase orders there.
keystoneNamespaces: []

# Grant permissions in all namespaces. If true, `assignedNamespaces` and `keystoneNamespaces` must be empty.
everyNamespace: false

# The namespace on the management cluster in which target clusters are registered. Used only in the commands that Helm
# prints after the installation.
clustersNamespace: c5c3-clusters

# The ServiceAccount that the operator uses to access this cluster. If the cluster is already registered, set `name` to
# the ServiceAccount of that registration, and set both `serviceAccount.create` and `tokenSecret.create` to false (see
# docs/how-to/target-clusters.md).
serviceAccount:
  # Create the ServiceAccount. Set to false to use an existing one.
  create: true
  # The name of the ServiceAccount.
  name: c5c3-operator
  # Annotations to add to the ServiceAccount.
  annotations: {}

tokenSecret:
  # Create a Secret with a non-expiring token for the kubeconfig that registers this cluster. If false, the commands
  # that Helm prints request a one-year token instead, which you must replace before it expires. The API server may
  # shorten its lifetime (`--service-account-max-token-expiration`).
  create: true

# Labels to add to every object in the release.
commonLabels: {}

peopleRoles:
  # Create the user-facing ClusterRoles from deploy/rbac/people.yaml, which add permissions for orders to the built-in
  # `view`, `edit` and `admin` roles.
  create: true

crds:
  # Install the CRDs and admission policies from deploy/crds. They are upgraded with the chart. They are kept when you
  # uninstall it, because deleting a CRD deletes all orders of that kind.
  install: true

# Deny requests that remove the finalizer from an order that is being deleted, unless the order is paused. If false,
# such requests only get a warning. Removing the finalizer skips the teardown, so the order's resources are left behind.
protectFinalizers: false

# Evict the pods that still use a replaced credential, before it stops working. If false, the operator gets no
# permissions on pods, and you have to restart workloads after each rotation, for example with Reloader.
evictPods: true
