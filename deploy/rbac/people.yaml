# User-facing roles for the management cluster and for target clusters. All but the last are aggregated into the
# built-in view, edit and admin roles, so a namespace's existing bindings cover orders. The ControlPlane must still
# allow the namespace in spec.namespaceAssignments.
#
# Write access to KeystoneServices is not aggregated, because anyone who can create one can request any role on any
# project, and so become a Keystone administrator. Grant it separately, on the management cluster:
#   kubectl -n team-b create rolebinding services --clusterrole=c5c3-orders-services-edit --group=team-b
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  # Orders contain no secret data.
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
  # The status subresource is excluded, because the operator trusts the IDs in it.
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
