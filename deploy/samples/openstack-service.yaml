# All that an OpenStack service needs: its catalog entry and account, a database, and a vhost. docs/tutorials/service.md runs Placement
# on such orders. This file is the output of the following command. With --env, it prints the container's env and volumes.
#   c5c3-orders new service placement -n team-b --type placement --url https://placement.example.com \
#     --plane openstack-ext/cp-ext --database --vhost --infrastructure-plane openstack/cp
apiVersion: c5c3.io/v1alpha1
kind: KeystoneService
metadata:
  name: placement
  namespace: team-b
spec:
  controlPlaneRef:
    name: cp-ext
    namespace: openstack-ext
  catalog:
    serviceType: placement
    endpoints:
    - interface: public
      url: https://placement.example.com
  account:
    project:
      name: service-placement
      create: true
    roles:
    - service
    credentialType: ApplicationCredential
  secret:
    formats:
    - Env
    caFile: "/etc/credentials/placement/cacert"
---
apiVersion: c5c3.io/v1alpha1
kind: MariaDBDatabase
metadata:
  name: placement-db
  namespace: team-b
spec:
  controlPlaneRef:
    name: cp
    namespace: openstack
  deletionPolicy: Retain
  secret:
    formats:
    - URL
    caFile: "/etc/credentials/placement-db/ca.crt"
---
apiVersion: c5c3.io/v1alpha1
kind: RabbitMQVhost
metadata:
  name: placement-bus
  namespace: team-b
spec:
  controlPlaneRef:
    name: cp
    namespace: openstack
  deletionPolicy: Retain
