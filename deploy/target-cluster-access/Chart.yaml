apiVersion: v2
name: target-cluster-access
description: What c5c3-orders may do on a target cluster, and the kinds of orders that are served there
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.30.0-0"
