# All that an OpenStack service needs: its catalog entry and account, a database, and a vhost. docs/how-to/consumers.md shows how an oslo service
# reads the three Secrets. Deleting this file also drops the schema and the vhost.
apiVersion: c5c3.io/v1alpha1
kind: KeystoneService
metadata: {name: metering, namespace: team-b}
spec:
  controlPlaneRef: {name: cp, namespace: openstack}
  catalog:
    serviceType: metering
    endpoints:
      - {interface: public, url: "https://metering.example.com"}
  account:
    project: {name: metering, create: true}
    roles: [member]
  secret: {formats: [Env]}
---
apiVersion: c5c3.io/v1alpha1
kind: MariaDBDatabase
metadata: {name: metering-db, namespace: team-b}
spec:
  controlPlaneRef: {name: cp, namespace: openstack}
  deletionPolicy: Delete
  secret: {formats: [URL]}
---
apiVersion: c5c3.io/v1alpha1
kind: RabbitMQVhost
metadata: {name: metering-bus, namespace: team-b}
spec:
  controlPlaneRef: {name: cp, namespace: openstack}
  deletionPolicy: Delete
