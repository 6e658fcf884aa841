# Default values for c5c3-orders. values.schema.json rejects unknown keys. A worker or watcher setting that is null or
# omitted uses its built-in default.

image:
  # Required. The repository that you pushed the image to. Build the image from deploy/image.
  repository: ""
  # The image tag. Defaults to the chart's `appVersion`.
  tag: ""
  # The image digest, in the form `sha256:...`. Overrides the tag.
  digest: ""
  # The image pull policy: `Always`, `IfNotPresent` or `Never`.
  pullPolicy: IfNotPresent
# Secrets for pulling the image from a private registry, such as `[{name: registry-credentials}]`.
imagePullSecrets: []

# Labels to add to every object and pod in the release. They are not used in selectors, so you can change them later.
commonLabels: {}

serviceAccount:
  # Create the ServiceAccount. Set to false to use an existing one.
  create: true
  # The name of the operator's ServiceAccount. By default, the OpenBao role `c5c3-operator` is bound to the
  # ServiceAccount `c5c3-operator` in the namespace `c5c3-system`. If you use a different name or namespace, update the
  # role with `c5c3-orders openbao setup-operator --minimal --operator-namespace … --operator-service-account …`.
  name: c5c3-operator
  # Annotations to add to the ServiceAccount.
  annotations: {}

# The security context for all pods. OpenShift assigns its own IDs, so on OpenShift set `runAsUser`, `runAsGroup` and
# `fsGroup` to null.
podSecurityContext:
  # Require containers to run as a non-root user.
  runAsNonRoot: true
  # The user ID that containers run as.
  runAsUser: 65532
  # The group ID that containers run as.
  runAsGroup: 65532
  # The group ID that owns mounted volumes.
  fsGroup: 65532
  # The seccomp profile for all containers.
  seccompProfile: {type: RuntimeDefault}

rbac:
  # Create the operator's RBAC roles and bindings from deploy/rbac/management.yaml.
  create: true

peopleRoles:
  # Create the user-facing ClusterRoles from deploy/rbac/people.yaml, which add permissions for orders to the built-in
  # `view`, `edit` and `admin` roles. Requires `rbac.create`.
  create: true

crds:
  # Install the CRDs and admission policies from deploy/crds. They are upgraded with the chart. They are kept when you
  # uninstall it, because deleting a CRD deletes all orders of that kind.
  install: true

# Deny requests that remove the finalizer from an order that is being deleted, unless the order is paused. If false,
# such requests only get a warning. Removing the finalizer skips the teardown, so the order's resources are left behind.
protectFinalizers: false

# Evict the pods that still use a replaced credential, before it stops working. If false, the operator gets no
# permissions on pods, and you have to restart workloads after each rotation, for example with Reloader.
evictPods: true

planes:
  # The namespaces in which c5c3-orders manages ControlPlanes. It supports ControlPlanes with an external Keystone or
  # with no Keystone (see docs/how-to/planes.md). If this list is not empty, the chart also installs the ControlPlane
  # CRD. Leave it empty only if another operator manages your ControlPlanes. Helm replaces the whole list, and a
  # namespace that you leave out is no longer protected (see `planes.protectNamespaces`).
  serve: []
  # The URL of OpenBao, such as `https://openbao.shared-services.svc:8200`. If set, the operator creates the
  # SecretStores for the ControlPlanes that it manages. Requires `planes.serve`.
  openBaoURL: ""
  # Block the deletion of the namespaces in `planes.serve`, and of the CRDs of orders and their children, while orders
  # have resources in those namespaces. Either deletion would destroy the resources of all tenants.
  protectNamespaces: true

backup:
  # Back up KeystoneUser passwords, application credentials and RabbitMQ credentials to OpenBao before they are
  # delivered. If false, these orders do not require OpenBao, External Secrets or cert-manager.
  enabled: true

# Whether the operator reconciles CredentialRotations. If null, it does so unless `worker.settings.serveBesideReference`
# is true.
serveCredentialRotations: null

clustersNamespace:
  # Create the namespace for target cluster registrations. It is kept when you uninstall the chart.
  create: true
  # The namespace that contains the Secrets that register target clusters.
  name: c5c3-clusters

temporal:
  # The frontend address of an external Temporal, as `HOST:PORT`. If empty, a single pod runs the worker, the watcher
  # and a built-in Temporal server (see `standalone`).
  address: ""
  # The Temporal namespace in which the workflows run.
  namespace: default
  # The Temporal task queue that the workers poll.
  taskQueue: c5c3-orders
  tls:
    # Connect to Temporal over TLS. TLS is enabled automatically if you set a TLS Secret or an API key.
    enabled: false
    # The name of a Secret whose `ca.crt` key contains the CA certificate for verifying the Temporal server.
    caSecretName: ""
    # The name of a Secret whose `tls.crt` and `tls.key` keys contain the client certificate and its private key.
    clientSecretName: ""
    # The name in the server's certificate, if it differs from the host in `temporal.address`.
    serverName: ""
  apiKey:
    # The name of a Secret that contains the API key, if the Temporal server requires one.
    secretName: ""
    # The key in the Secret that contains the API key.
    key: api-key

# Settings for single-pod mode, which is used when `temporal.address` is empty (see docs/how-to/temporal.md). The pod
# uses both `worker.settings` and `watcher.settings`, and the worker's `extra*`, `pod*` and scheduling values. Setting
# `worker.replicas` or `watcher.replicas` to 0 stops the pod.
standalone:
  # Set to true for the upgrade that switches from an external Temporal to single-pod mode, and remove it once the pod
  # is ready.
  takeOver: false
  # Expose the Temporal UI on the pod's loopback interface, for use with `kubectl port-forward`. The UI has no
  # authentication.
  ui: true
  resources:
    # Resource requests for the single pod.
    requests: {cpu: 500m, memory: 768Mi}
    # Resource limits for the single pod.
    limits: {memory: 2Gi}

encryption:
  # The name of a Secret that maps key IDs to encryption keys. If set, the payloads that Temporal stores are encrypted
  # (see docs/how-to/temporal.md#encrypt-temporals-payloads).
  secretName: ""
  # The ID of the key that encrypts new payloads. Set it together with `encryption.secretName`.
  activeKey: ""

logging:
  # The log level: `debug`, `info`, `warning` or `error`.
  level: info

otlp:
  # The OTLP/HTTP collector to send traces to, such as `http://collector:4318`. If empty, no traces are sent.
  endpoint: ""

metrics:
  # The port for `/metrics`, `/healthz` and `/readyz`.
  port: 8080

leaderElection:
  # Use a Lease to elect one active watcher among the replicas. Must be true in single-pod mode.
  enabled: true
  flowSchema:
    # Create a FlowSchema that assigns leader election requests to a separate priority level, so that the active watcher
    # keeps its Lease when the API server is overloaded.
    enabled: false
    # The name of the existing PriorityLevelConfiguration that the FlowSchema uses.
    priorityLevel: leader-election

audit:
  # Create a CronJob that runs `c5c3-orders audit` to compare the orders with Keystone, using each ControlPlane's admin
  # credential (see docs/how-to/audit.md).
  enabled: false
  # The schedule of the audit, in cron format.
  schedule: "17 * * * *"
  # Run the audit with `--resync`, so that an order reports Ready=False if its resource was changed manually in
  # Keystone. If false, only the Job reports the change.
  resync: true
  # Roles that the audit accepts even if no order granted them, such as CloudKitty's `rating` role.
  acceptedRoles: []
  # The names or IDs of users that the audit accepts as trustees of Keystone trusts, such as the Heat user.
  acceptedTrustees: []
  # The Keystone ports that the NetworkPolicy allows the audit to connect to.
  keystonePorts: [443, 5000]
  resources:
    # Resource requests for the audit container.
    requests: {cpu: 100m, memory: 256Mi}
    # Resource limits for the audit container.
    limits: {cpu: "1", memory: 1Gi}
  # Additional environment variables for the audit container. To also audit OpenBao, set `BAO_ADDR` and `BAO_TOKEN`, and
  # point `BAO_CACERT`, `BAO_CLIENT_CERT` and `BAO_CLIENT_KEY` to mounted files (see docs/how-to/audit.md).
  extraEnv: []
  # Additional volumes for the audit pods, such as a ConfigMap with a CA bundle.
  extraVolumes: []
  # Additional volume mounts for the audit container.
  extraVolumeMounts: []
  # Annotations to add to the audit pods.
  podAnnotations: {}
  # Labels to add to the audit pods.
  podLabels: {}

uninstallGuard:
  # Run a pre-delete hook Job that blocks `helm uninstall` while orders exist. Helm's `--no-hooks` option skips it.
  enabled: true
  resources:
    # Resource requests for the uninstall container.
    requests: {cpu: 50m, memory: 128Mi}
    # Resource limits for the uninstall container. The default includes a CPU limit, because a ResourceQuota on
    # `limits.cpu` rejects pods without one.
    limits: {cpu: "1", memory: 512Mi}
  # Annotations to add to the uninstall pod. Disable sidecar injection here, because a sidecar that keeps running
  # prevents the Job from finishing.
  podAnnotations: {}
  # Labels to add to the uninstall pod.
  podLabels: {}

worker:
  # The number of worker replicas. Set to 0 if the Temporal Worker Controller runs the workers (see
  # docs/how-to/temporal.md#roll-out-workers-gradually).
  replicas: 2
  # Worker settings: `maxConcurrentActivities`, `maxConcurrentWorkflowTasks`, `maxCachedWorkflows`,
  # `gracefulShutdownSeconds`, `serveBesideReference`, `referenceNamespace`, `sharedServiceTypes`, `targetCheckSeconds`,
  # `databaseConnectionLimit`, `vhostConnectionLimit` and `vhostQueueLimit`. Each one sets the corresponding `C5C3_`
  # variable in docs/settings.md.
  settings: {}
  # Temporal worker versioning. Set both values or neither. Upgrading to a different `buildId` replaces the previous
  # workers, and all orders wait until you make the new version current with the command that Helm prints. Running two
  # versions side by side or ramping up gradually requires the Temporal Worker Controller (see
  # docs/how-to/temporal.md#roll-out-workers-gradually).
  versioning:
    # The name of the worker deployment in Temporal.
    deploymentName: ""
    # The build ID that identifies this worker version within the worker deployment.
    buildId: ""
  # The audience of the OpenBao role `c5c3-operator`, if it has one. The worker then logs in to OpenBao with a
  # ServiceAccount token that is issued only for this audience.
  openBaoTokenAudience: ""
  resources:
    # Resource requests for the worker container. After a restart, the worker replays workflow histories, and each
    # replay should finish within 10 seconds. With less CPU on a busy node, replays time out and orders are delayed. See
    # docs/measured.md for sizing.
    requests: {cpu: 400m, memory: 320Mi}
    # Resource limits for the worker container.
    limits: {memory: 1Gi}
  podDisruptionBudget:
    # Create a PodDisruptionBudget that allows one worker pod to be unavailable. Ignored in single-pod mode.
    enabled: true
  # Additional environment variables for the worker container, such as `HTTPS_PROXY`, or
  # `OTEL_EXPORTER_OTLP_CERTIFICATE` for the CA of a trace collector. Names must not start with `C5C3_`.
  extraEnv: []
  # Additional volumes for the worker pods, such as a ConfigMap with the CA of a trace collector.
  extraVolumes: []
  # Additional volume mounts for the worker container.
  extraVolumeMounts: []
  # Annotations to add to the worker pods.
  podAnnotations: {}
  # Labels to add to the worker pods.
  podLabels: {}
  # Node selector for the worker pods. Also applies to the audit CronJob.
  nodeSelector: {}
  # Tolerations for the worker pods. Also applies to the audit CronJob.
  tolerations: []
  # Affinity rules for the worker pods. Also applies to the audit CronJob.
  affinity: {}
  # The PriorityClass of the worker pods. Also applies to the audit CronJob.
  priorityClassName: ""
  # Topology spread constraints for the worker pods. If empty, replicas are spread across nodes where possible. A
  # constraint without a `labelSelector` selects the worker pods. Ignored in single-pod mode.
  topologySpreadConstraints: []

watcher:
  # The number of watcher replicas. With leader election, only one is active at a time.
  replicas: 2
  # Watcher settings: `resyncSeconds`, `orphanSeconds`, `ringsPerSecond`, `coldRingsPerSecond` and `ringConcurrency`.
  # Each one sets the corresponding `C5C3_` variable in docs/settings.md.
  settings: {}
  resources:
    # Resource requests for the watcher container.
    requests: {cpu: 50m, memory: 192Mi}
    # Resource limits for the watcher container.
    limits: {memory: 512Mi}
  podDisruptionBudget:
    # Create a PodDisruptionBudget that allows one watcher pod to be unavailable. Ignored in single-pod mode.
    enabled: true
  # Additional environment variables for the watcher container, such as `HTTPS_PROXY` or
  # `OTEL_EXPORTER_OTLP_CERTIFICATE`. Names must not start with `C5C3_`. Also applies to the uninstall Job.
  extraEnv: []
  # Additional volumes for the watcher pods, such as a ConfigMap with a CA bundle. Also applies to the uninstall Job.
  extraVolumes: []
  # Additional volume mounts for the watcher container. Also applies to the uninstall Job.
  extraVolumeMounts: []
  # Annotations to add to the watcher pods.
  podAnnotations: {}
  # Labels to add to the watcher pods.
  podLabels: {}
  # Node selector for the watcher pods. Also applies to the uninstall Job.
  nodeSelector: {}
  # Tolerations for the watcher pods. Also applies to the uninstall Job.
  tolerations: []
  # Affinity rules for the watcher pods. Also applies to the uninstall Job.
  affinity: {}
  # The PriorityClass of the watcher pods. Also applies to the uninstall Job.
  priorityClassName: ""
  # Topology spread constraints for the watcher pods. If empty, replicas are spread across nodes where possible. A
  # constraint without a `labelSelector` selects the watcher pods. Ignored in single-pod mode.
  topologySpreadConstraints: []

networkPolicy:
  # Create a NetworkPolicy that restricts ingress and egress. It allows egress to the ports below, and to the ports in
  # `temporal.address`, `otlp.endpoint` and `planes.openBaoURL`. Network plugins match a Service's target port, so if a
  # Service listens on port 80 and its pods on port 8080, list 8080.
  enabled: true
  # The DNS ports, for both UDP and TCP. On OpenShift, the DNS pods listen on port 5353.
  dnsPorts: [53]
  # The Kubernetes API server ports of the management cluster and of all target clusters.
  apiServerPorts: [443, 6443]
  # The OpenBao ports.
  openBaoPorts: [8200]
  # The RabbitMQ ports for AMQP and the management API, with and without TLS.
  rabbitMQPorts: [5672, 15672, 5671, 15671]
  # The ports of Keystone, Nova, Cinder and Neutron, at which the worker sets quotas, and checks whether a project is
  # in use before it deletes it.
  openStackPorts: [443, 5000, 8774, 8776, 9696]
  # Additional TCP ports to allow, such as the port of a proxy that you configure in `extraEnv`.
  extraEgressPorts: []
  # The NetworkPolicyPeers that may scrape `/metrics`. If empty, all pods in the cluster may do so.
  metricsFrom: []

monitoring:
  serviceMonitor:
    # Create a ServiceMonitor. Requires the Prometheus Operator CRDs.
    enabled: false
    # The scrape interval.
    interval: 30s
    # Labels to add to the ServiceMonitor.
    labels: {}
  prometheusRule:
    # Create a PrometheusRule with the alerts. Requires the Prometheus Operator CRDs.
    enabled: false
    # The URL at which you publish docs/runbook.md, which every alert links to. If empty, alerts link to its path in the
    # repository.
    runbookUrl: ""
    # Labels to add to the PrometheusRule.
    labels: {}
  grafanaDashboard:
    # Create a ConfigMap with the Grafana dashboard. Grafana must be configured to load dashboards from labeled
    # ConfigMaps.
    enabled: false
    # Labels to add to the ConfigMap, so that Grafana discovers it.
    labels: {grafana_dashboard: "1"}
