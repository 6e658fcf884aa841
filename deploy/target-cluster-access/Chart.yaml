apiVersion: v2
name: target-cluster-access
description: CRDs and RBAC rules that let c5c3-orders reconcile orders on a target cluster
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.30.0-0"
