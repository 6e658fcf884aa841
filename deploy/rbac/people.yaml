# Roles for people, on the management cluster and on target clusters. All but the last aggregate to Kubernetes' view, edit and admin,
# so a namespace's existing bindings cover orders. An order still needs the ControlPlane's consent (spec.namespaceAssignments).
#
# Writing a KeystoneService does not aggregate, because its author can request any role on any project and so become Keystone's administrator.
# Grant it separately, on the management cluster:
#   kubectl -n team-b create rolebinding services --clusterrole=c5c3-orders-services-edit --group=team-b
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  # An order holds no secret.
  - apiGroups: [c5c3.io]
    resources:
      - keystoneprojects
      - keystoneusers
      - keystoneroleassignments
      - keystoneapplicationcredentials
      - mariadbdatabases
      - keystonecatalogentries
      - rabbitmqvhosts
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  # Without the status subresource, because the operator trusts the ids in it.
  - apiGroups: [c5c3.io]
    resources:
      - keystoneprojects
      - keystoneusers
      - keystoneroleassignments
      - keystoneapplicationcredentials
      - mariadbdatabases
      - keystonecatalogentries
      - rabbitmqvhosts
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-services-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  # `kubectl get c5c3` lists these kinds too, and fails if one is forbidden.
  - apiGroups: [c5c3.io]
    resources: [keystoneservices, credentialrotations]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-services-edit
rules:
  - apiGroups: [c5c3.io]
    resources: [keystoneservices, credentialrotations]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
