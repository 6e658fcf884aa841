apiVersion: v2
name: c5c3-orders
description: Durable orders for an OpenStack control plane - the operator on the management cluster
type: application
version: 0.5.0
appVersion: 0.5.0
# ValidatingAdmissionPolicy is served since 1.30.
kubeVersion: ">=1.30.0-0"
