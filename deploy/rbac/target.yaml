# Rights of the kubeconfig that registers a target cluster, in every namespace: the chart target-cluster-access binds the same roles in
# the assigned namespaces alone. Orders live on a target cluster, with the Secrets that are
# delivered to them; planes, children and claims are on the management cluster. Where Keystone is placed here, so are its MariaDB and the
# Databases.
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
  # Watcher: list and watch. Worker: get in admit, report and settle; update sets and releases the teardown finalizer.
  # References: get reads the order that another one names; list finds duplicates and the orders that hold a deletion.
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
  # Report: status is a JSON merge patch that carries the resourceVersion it was computed from.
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
  # Clusters that run OwnerReferencesPermissionEnforcement ask for this before an owner reference to an order may block its deletion.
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
  # Admit: the namespace of an order owns the delivered Secret, beside the order.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # Delivery: the delivered Secret is read, applied beside its order, and deleted with it; a CA bundle is read. Watcher: list and watch, as
  # metadata only.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch, delete]
  # Watcher: list and watch, in every namespace that is registered; only those beside a Keystone trigger a reconciliation.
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
  # Databases of a Keystone that is placed here: list (above) finds the owner of a schema; patch is the apply and sets the policy before a
  # deletion. Teardown: list, delete.
  - apiGroups: [k8s.mariadb.com]
    resources: [databases]
    verbs: [create, patch, delete]
  # Databases of a Keystone that is placed here: its MariaDB must be Ready before anything is written.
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
