# Rights of `c5c3-orders audit` on the management cluster. It reaches target clusters by their registrations.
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
  # An order is read again before its children count as left over, and before it is annotated.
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
  # --resync annotates the orders that have something in Keystone.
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
  # Get: a plane's login, its MariaDB's CA, and the registrations of target clusters. List, as metadata only: registrations and left children.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list]
  # Get: a served plane's record, and an order's claim. List: lockouts and left claims.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list]
  # The other children, and the stores that name OpenBao's mount.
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
  # The address and the servers that OpenBao's database connections must have.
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
