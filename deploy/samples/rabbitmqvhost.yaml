# A vhost and a RabbitMQ user on the broker of the ControlPlane cp. The Secret jobs-credentials contains the
# transport_url. The user is replaced every 30 days, so restart your workload when the Secret changes.
apiVersion: c5c3.io/v1alpha1
kind: RabbitMQVhost
metadata:
  name: jobs
  namespace: team-a
spec:
  controlPlaneRef: {name: cp, namespace: openstack}
  # Retain keeps the vhost when the order is deleted. Use Delete to delete it with all of its messages.
  deletionPolicy: Retain
