apiVersion: v2
name: c5c3-orders
description: A Kubernetes operator for self-service access to OpenStack
type: application
version: 0.11.0
appVersion: 0.11.0
# ValidatingAdmissionPolicy requires Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
