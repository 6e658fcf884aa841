# Rights of watcher and worker on the management cluster. Each rule names the steps that need it.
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
  # Registrations: as above. The product never creates or deletes one.
  - apiGroups: [c5c3.io]
    resources: [keystoneservices]
    verbs: [get, list, watch, update]
  # Registrations: report.
  - apiGroups: [c5c3.io]
    resources: [keystoneservices/status]
    verbs: [patch]
  # Registrations: delivery objects and, beside the plane, all children block the deletion of their registration.
  - apiGroups: [c5c3.io]
    resources: [keystoneservices/finalizers]
    verbs: [update]
  # Rotations have no finalizer, so they are only read.
  - apiGroups: [c5c3.io]
    resources: [credentialrotations]
    verbs: [get, list, watch]
  # Rotations: report, and the record of what is being replaced.
  - apiGroups: [c5c3.io]
    resources: [credentialrotations/status]
    verbs: [patch]
  # Rotations: RotationNudged and ScheduledRotationDeferred.
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # Vhosts, beside the plane: created, repaired by a patch, listed by label and deleted. Watcher: list and watch.
  - apiGroups: [rabbitmq.com]
    resources: [vhosts, users, permissions]
    verbs: [get, list, watch, create, patch, delete]
  # Vhosts: the broker's state, and the name of its default user's Secret. Watcher: list and watch.
  - apiGroups: [rabbitmq.com]
    resources: [rabbitmqclusters]
    verbs: [get, list, watch]
  # Admit: an order's namespace co-owns the objects delivered there. Teardown: checks whether that namespace is being deleted.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # Admit and settle: get the plane for assignment and gates. Watcher: list and watch, so that a plane's changes reach its orders.
  - apiGroups: [c5c3.io]
    resources: [controlplanes]
    verbs: [get, list, watch]
  # Probe and project: get; patch is the server-side apply, which also asks for create when it makes the object, and stamps the unlatch.
  # Claim: list finds the children of other orders. Teardown: list by label, delete. Watcher: list and watch.
  - apiGroups: [openstack.k-orc.cloud]
    resources: [projects]
    verbs: [get, list, watch, create, patch, delete]
  # The same for the children of registrations, users, role assignments and application credentials.
  - apiGroups: [openstack.k-orc.cloud]
    resources: [services, endpoints, regions, users, groups, domains, roles, roleassignments, applicationcredentials]
    verbs: [get, list, watch, create, patch, delete]
  # Unlatch: a latched Progressing condition is taken off K-ORC's status.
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
  # Account: a password Secret is created beside the plane, and the source Secret applied beside the registration; publish reads both and
  # the delivered one. Superseded passwords and teardown: list by label, delete. Watcher: list and watch, as metadata only.
  # Databases: client certificate, issued credential and CA bundle are read; the delivered Secret is applied beside the order, and deleted.
  # Users and application credentials: generations, login and source are written beside the plane, the delivered Secret beside the order.
  # Target clusters: the kubeconfigs in c5c3-clusters are got, listed and watched.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch, delete]
  # Publish, beside the registration: both delivery objects are applied and read, and a PushSecret that has stopped for good is deleted.
  # Users and application credentials: the backup is a PushSecret beside the plane. Sweep and teardown: list, delete. Watcher: list and watch.
  - apiGroups: [external-secrets.io]
    resources: [externalsecrets, pushsecrets]
    verbs: [get, list, watch, create, patch, delete]
  # Account: the plane's store must be Ready before anything is delivered through it. Databases: the same store has OpenBao's address.
  # Watcher: list and watch, since orders are built from it.
  - apiGroups: [external-secrets.io]
    resources: [secretstores, clustersecretstores]
    verbs: [get, list, watch]
  # Databases, beside the MariaDB: list finds the owner of a schema; patch is the apply and sets the policy before a deletion. Teardown: list,
  # delete. Watcher: list and watch. Keystone may be placed on a target cluster: the same rights are there.
  - apiGroups: [k8s.mariadb.com]
    resources: [databases]
    verbs: [list, watch, create, patch, delete]
  # Databases: the shared MariaDB must be Ready before anything is written. Start of the worker: list, whether it is served.
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs]
    verbs: [get, list]
  # Databases, beside the plane: the identity and the client certificate by which OpenBao is reached, shared by all orders of the plane.
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [get, create, patch]
  # Databases: as the line above. Start of the worker: list, whether it is served.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, list, create, patch]
  # Databases, beside the plane: the generator that reads a credential from OpenBao. Teardown: list, delete. Watcher: list and watch.
  - apiGroups: [generators.external-secrets.io]
    resources: [vaultdynamicsecrets]
    verbs: [get, list, watch, create, patch, delete]
  # Claim, in the plane's namespace: one Lease per identity in Keystone, create only; get names the holder; teardown deletes all that carry the
  # order's labels at once; patch takes them off the claim of a schema that stays. In our own namespace: the watcher's Lease, and at the worker's start CobaltCore's
  # (c5c3.openstack.c5c3.io): while that is renewed, we do not run. Start of `run`: list finds another installation's Lease in any namespace.
  # Lockouts, beside the plane: admit reads the Lease, the watcher lists and watches them, patch writes the report, and delete ends an undo.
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
  # Watcher: its own Lease makes one of several replicas active, and is renewed; get and create are granted above.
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
# Target clusters are registered by Secrets in this namespace, and by no other Secret.
apiVersion: v1
kind: Namespace
metadata:
  name: c5c3-clusters
