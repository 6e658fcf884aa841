# Additional permissions that the worker needs on the management cluster to manage ControlPlanes (C5C3_SERVE_PLANES).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-planes
rules:
  # Write the status. The operator never changes a ControlPlane's spec or metadata.
  - apiGroups: [c5c3.io]
    resources: [controlplanes/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: c5c3-orders-planes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: c5c3-orders-planes
subjects:
  - kind: ServiceAccount
    name: c5c3-operator
    namespace: c5c3-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: c5c3-orders-stores
rules:
  # Needed only with C5C3_PLANES_OPENBAO_URL. Create a SecretStore in the ControlPlane's namespace, and in each
  # namespace that may order KeystoneServices.
  - apiGroups: [external-secrets.io]
    resources: [secretstores]
    verbs: [create, patch]
  # Find the SecretStores whose ServiceAccount is missing, with a single request for all namespaces.
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: c5c3-orders-stores
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: c5c3-orders-stores
subjects:
  - kind: ServiceAccount
    name: c5c3-operator
    namespace: c5c3-system
