# A vhost and a RabbitMQ user on the broker of the ControlPlane cp. The Secret jobs-credentials contains the
# transport_url. The user is replaced every 30 days, so restart your workload when the Secret changes. If you omit
# deletionPolicy, the vhost is kept when the order is deleted.
apiVersion: c5c3.io/v1alpha1
kind: RabbitMQVhost
metadata:
  name: jobs
  namespace: team-a
spec:
  controlPlaneRef: {name: cp, namespace: openstack}
  deletionPolicy: Delete
