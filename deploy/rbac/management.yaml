# Permissions for the watcher and the worker on the management cluster. The comment on each rule explains why it is
# needed. The watcher needs list and watch on every kind that can trigger a reconciliation.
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
  name: c5c3-orders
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
  # The same permissions as for other orders. The operator never creates or deletes a KeystoneService.
  - apiGroups: [c5c3.io]
    resources: [keystoneservices]
    verbs: [get, list, watch, update]
  # Write the status of KeystoneServices.
  - apiGroups: [c5c3.io]
    resources: [keystoneservices/status]
    verbs: [patch]
  # Set blockOwnerDeletion on the objects that deliver a KeystoneService's Secret, and on all of its children if it is
  # in the ControlPlane's namespace.
  - apiGroups: [c5c3.io]
    resources: [keystoneservices/finalizers]
    verbs: [update]
  # CredentialRotations have no finalizer, so read access is enough.
  - apiGroups: [c5c3.io]
    resources: [credentialrotations]
    verbs: [get, list, watch]
  # Write the status of CredentialRotations, which also records the credential that is being replaced.
  - apiGroups: [c5c3.io]
    resources: [credentialrotations/status]
    verbs: [patch]
  # Emit the RotationNudged and ScheduledRotationDeferred events for CredentialRotations, and DeletingProject,
  # RetainingProject and RevokedOrphan in the namespaces of ControlPlanes.
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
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
  # Create, repair and delete the children of RabbitMQVhosts in the ControlPlane's namespace.
  - apiGroups: [rabbitmq.com]
    resources: [vhosts, users, permissions]
    verbs: [get, list, watch, create, patch, delete]
  # Read the state of the broker, and the name of the Secret for its default user.
  - apiGroups: [rabbitmq.com]
    resources: [rabbitmqclusters]
    verbs: [get, list, watch]
  # Read an order's namespace to distinguish it from an earlier one with the same name, to make it a co-owner of the
  # delivered objects, and to check during teardown whether it is being deleted.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # Read a ControlPlane's namespace assignments and conditions, and reconcile its orders when it changes.
  - apiGroups: [c5c3.io]
    resources: [controlplanes]
    verbs: [get, list, watch]
  # Manage K-ORC Projects, including probes. Server-side apply requires both patch and create, and patch also records
  # when a terminal error was cleared. The worker lists Projects to detect name collisions and to tear down an order.
  - apiGroups: [openstack.k-orc.cloud]
    resources: [projects]
    verbs: [get, list, watch, create, patch, delete]
  # Manage the K-ORC children of the other Keystone orders in the same way.
  - apiGroups: [openstack.k-orc.cloud]
    resources: [services, endpoints, regions, users, groups, domains, roles, roleassignments, applicationcredentials]
    verbs: [get, list, watch, create, patch, delete]
  # Remove a Progressing condition with a terminal error from the status, so that K-ORC retries.
  - apiGroups: [openstack.k-orc.cloud]
    resources:
      - projects/status
      - services/status
      - endpoints/status
      - regions/status
      - users/status
      - groups/status
      - domains/status
      - roles/status
      - roleassignments/status
      - applicationcredentials/status
    verbs: [patch]
  # KeystoneServices: write the password Secret in the ControlPlane's namespace and the source Secret in the order's
  # namespace, read them and the delivered Secret, and delete them when they are no longer needed.
  # Databases: read the client certificate, issued credential and CA bundle, and write and delete the delivered Secret.
  # Users and application credentials: write the internal Secrets in the ControlPlane's namespace, and the delivered
  # Secret in the order's namespace.
  # Target clusters: read and watch the kubeconfigs in c5c3-clusters. For other Secrets, only metadata is watched.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch, delete]
  # KeystoneServices: manage the PushSecret and ExternalSecret that deliver the credential to the order's namespace. A
  # PushSecret that has stopped permanently is deleted.
  # Users and application credentials: manage the backup PushSecret in the ControlPlane's namespace.
  - apiGroups: [external-secrets.io]
    resources: [externalsecrets, pushsecrets]
    verbs: [get, list, watch, create, patch, delete]
  # Check that the ControlPlane's secret store is Ready before delivering through it, read OpenBao's address from it for
  # databases, and reconcile orders when it changes.
  - apiGroups: [external-secrets.io]
    resources: [secretstores, clustersecretstores]
    verbs: [get, list, watch]
  # Manage Databases in the MariaDB's namespace. The worker lists them to find the owner of a schema, and patches the
  # cleanup policy before deleting one. If Keystone runs on a target cluster, the same permissions are needed there.
  - apiGroups: [k8s.mariadb.com]
    resources: [databases]
    verbs: [list, watch, create, patch, delete]
  # Check that the shared MariaDB is Ready before writing anything. At startup, list checks that the CRD is installed.
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs]
    verbs: [get, list]
  # Create the ServiceAccount with which a ControlPlane's database orders authenticate to OpenBao, in its namespace.
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [get, create, patch]
  # Create the OpenBao client certificate for those orders. At startup, list checks that the CRD is installed.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, list, create, patch]
  # Manage the generators that request database credentials from OpenBao, in the ControlPlane's namespace.
  - apiGroups: [generators.external-secrets.io]
    resources: [vaultdynamicsecrets]
    verbs: [get, list, watch, create, patch, delete]
  # Claims: create one Lease per Keystone name in the ControlPlane's namespace, and read it to find its holder. Teardown
  # deletes an order's claims by label, or removes the labels from the claim of a retained schema.
  # Namespace records: annotate these Leases, and create and delete the Lease of a retained vhost.
  # Leader election: create and read the watcher's Lease in the operator's namespace.
  # Startup: the worker does not run while CobaltCore renews its Lease (c5c3.openstack.c5c3.io), and `run` lists Leases
  # in all namespaces to detect another installation.
  # Revocations: read and watch their Leases in the ControlPlane's namespace, patch them to report progress, and delete
  # them when a revocation is undone. The watcher creates them for orphans.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: c5c3-orders
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: c5c3-orders
subjects:
  - kind: ServiceAccount
    name: c5c3-operator
    namespace: c5c3-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: c5c3-orders-leader
  namespace: c5c3-system
rules:
  # Renew the watcher's leader election Lease. The ClusterRole above grants get and create.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: c5c3-orders-leader
  namespace: c5c3-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: c5c3-orders-leader
subjects:
  - kind: ServiceAccount
    name: c5c3-operator
    namespace: c5c3-system
---
# Only Secrets in this namespace can register target clusters.
apiVersion: v1
kind: Namespace
metadata:
  name: c5c3-clusters
