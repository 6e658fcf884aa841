# A vhost on the message bus of ControlPlane cp, and a user for it. The Secret jobs-credentials has its transport_url. The user is replaced
# every 30 days, so restart the workload when the Secret changes. Without deletionPolicy, the vhost would outlive the order.
apiVersion: c5c3.io/v1alpha1
kind: RabbitMQVhost
metadata:
  name: jobs
  namespace: team-a
spec:
  controlPlaneRef: {name: cp, namespace: openstack}
  deletionPolicy: Delete
