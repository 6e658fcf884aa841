# Permissions for `c5c3-orders audit` on the management cluster. The audit accesses target clusters with the kubeconfigs
# in their registration Secrets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: c5c3-orders-audit
  namespace: c5c3-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-audit
rules:
  # List orders, and read an order again before annotating it or reporting its children as orphaned.
  - apiGroups: [c5c3.io]
    resources:
      - keystoneprojects
      - keystoneusers
      - keystoneroleassignments
      - keystoneapplicationcredentials
      - mariadbdatabases
      - keystonecatalogentries
      - rabbitmqvhosts
      - keystoneservices
    verbs: [get, list]
  # With --resync, annotate the orders that have resources in Keystone.
  - apiGroups: [c5c3.io]
    resources:
      - keystoneprojects
      - keystoneusers
      - keystoneroleassignments
      - keystoneapplicationcredentials
      - keystonecatalogentries
      - keystoneservices
    verbs: [update]
  - apiGroups: [c5c3.io]
    resources: [controlplanes]
    verbs: [list]
  # Read a ControlPlane's admin credential, its MariaDB CA, and target cluster registrations. List Secrets (metadata
  # only) to find registrations and orphaned children.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list]
  # Read an order's claim, and the Lease that stores the state of a managed ControlPlane. List Leases to find
  # revocations and orphaned claims.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list]
  # List the other kinds of children, and the secret stores that specify the OpenBao mount.
  - apiGroups: [openstack.k-orc.cloud]
    resources: [projects, users, groups, domains, roles, roleassignments, applicationcredentials, services, endpoints, regions]
    verbs: [list]
  - apiGroups: [external-secrets.io]
    resources: [externalsecrets, pushsecrets, secretstores, clustersecretstores]
    verbs: [list]
  - apiGroups: [generators.external-secrets.io]
    resources: [vaultdynamicsecrets]
    verbs: [list]
  - apiGroups: [k8s.mariadb.com]
    resources: [databases]
    verbs: [list]
  # Read the MariaDB's address and servers, to check OpenBao's database connections against them.
  - apiGroups: [k8s.mariadb.com]
    resources: [mariadbs]
    verbs: [get]
  - apiGroups: [rabbitmq.com]
    resources: [vhosts, users, permissions]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: c5c3-orders-audit
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: c5c3-orders-audit
subjects:
  - kind: ServiceAccount
    name: c5c3-orders-audit
    namespace: c5c3-system
