# Permissions for the kubeconfig that registers a target cluster. This file grants them in all namespaces, whereas the
# target-cluster-access chart binds the same roles only in the assigned namespaces.
# A target cluster contains orders and their delivered Secrets. ControlPlanes, children and claims are on the management
# cluster. If Keystone runs on the target cluster, its MariaDB and the Database objects are there too.
apiVersion: v1
kind: Namespace
metadata:
  name: c5c3-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: c5c3-operator
  namespace: c5c3-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-operator
rules:
  # The watcher lists and watches orders. The worker reads them, and updates them to add or remove the teardown
  # finalizer. It also reads referenced orders, and lists orders to find duplicates and those that block a deletion.
  - apiGroups: [c5c3.io]
    resources:
      - keystoneprojects
      - keystoneusers
      - keystoneroleassignments
      - keystoneapplicationcredentials
      - mariadbdatabases
      - keystonecatalogentries
      - rabbitmqvhosts
    verbs: [get, list, watch, update]
  # Write the status, as a JSON merge patch that includes the resourceVersion it was computed from.
  - apiGroups: [c5c3.io]
    resources:
      - keystoneprojects/status
      - keystoneusers/status
      - keystoneroleassignments/status
      - keystoneapplicationcredentials/status
      - mariadbdatabases/status
      - keystonecatalogentries/status
      - rabbitmqvhosts/status
    verbs: [patch]
  # Required to set blockOwnerDeletion on owner references if the cluster enables OwnerReferencesPermissionEnforcement.
  - apiGroups: [c5c3.io]
    resources:
      - keystoneprojects/finalizers
      - keystoneusers/finalizers
      - keystoneroleassignments/finalizers
      - keystoneapplicationcredentials/finalizers
      - mariadbdatabases/finalizers
      - keystonecatalogentries/finalizers
      - rabbitmqvhosts/finalizers
    verbs: [update]
  # Read an order's namespace to distinguish it from an earlier one with the same name, and to make it a co-owner of the
  # delivered Secret.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # Read, write and delete the delivered Secret in the order's namespace, and read CA bundles. The watcher lists and
  # watches only metadata.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch, delete]
  # Find the pods that still use a replaced credential. The worker lists a namespace only after a rotation.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  # Evict those pods, within their PodDisruptionBudgets.
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # Check that a workload has all of its pods before the next one is evicted.
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets, daemonsets]
    verbs: [get]
  # The watcher watches Databases in all registered namespaces. Only those in a Keystone's namespace trigger a
  # reconciliation.
  - apiGroups: [k8s.mariadb.com]
    resources: [databases]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: c5c3-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: c5c3-operator
subjects:
  - kind: ServiceAccount
    name: c5c3-operator
    namespace: c5c3-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-operator-keystone
rules:
  # Manage Databases if Keystone runs on this cluster. The worker lists them (granted above) to find the owner of a
  # schema, and patches the cleanup policy before deleting one.
  - apiGroups: [k8s.mariadb.com]
    resources: [databases]
    verbs: [create, patch, delete]
  # Check that the MariaDB is Ready before writing anything.
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: c5c3-operator-keystone
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: c5c3-operator-keystone
subjects:
  - kind: ServiceAccount
    name: c5c3-operator
    namespace: c5c3-system
