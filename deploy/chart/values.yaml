# Values of c5c3-orders. values.schema.json rejects unknown keys. A null or absent setting takes the program's default.

image:
  # Where you pushed the image of deploy/image. It must be set.
  repository: ""
  # The chart's appVersion, when empty.
  tag: ""
  # sha256:…; overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Labels for every object and pod of the release. They are in no selector, so they can be changed.
commonLabels: {}

# OpenBao binds the role c5c3-operator to this ServiceAccount in the namespace c5c3-system: under other names, set its role up again
# (`c5c3-orders openbao setup-operator --operator-namespace … --operator-service-account …`).
serviceAccount:
  create: true
  name: c5c3-operator
  annotations: {}

# Applies to every pod. On OpenShift, which assigns its own ids, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}

# Roles and bindings, from deploy/rbac/management.yaml.
rbac:
  create: true

# The roles of deploy/rbac/people.yaml, which add orders to Kubernetes' view, edit and admin. Needs rbac.create.
peopleRoles:
  create: true

# The CRDs and admission policies of deploy/crds. Upgraded with the chart and kept on uninstall, because deleting a CRD deletes its orders.
crds:
  install: true

# Deny the removal of the finalizer from a deleted order that is not paused. By default, Kubernetes only prints a warning. Without its
# finalizer, an order is not torn down, so its credentials stay valid.
protectFinalizers: false

planes:
  # The namespaces whose ControlPlanes are served: External ones, and those without a Keystone (docs/how-to/planes.md). With any, the
  # chart also installs the definition of ControlPlane. Leave it empty beside CobaltCore's operator.
  serve: []
  # OpenBao's address, https://openbao.shared-services.svc:8200. With it, served planes get their secret stores.
  openBaoURL: ""
  # Deny the deletion of these namespaces, and of the CRDs of orders and their children, while orders have resources there. Either
  # deletion would destroy the resources of all tenants.
  protectNamespaces: true

# Whether KeystoneUsers' passwords, application credentials and vhosts' logins are copied to OpenBao before they are delivered. Without the
# backup they need neither OpenBao, External Secrets nor cert-manager.
backup:
  enabled: true

# Whether CredentialRotations are served. With null they are, unless worker.settings.serveBesideReference is set.
serveCredentialRotations: null

# The namespace of the Secrets that register target clusters. It stays when the chart is uninstalled.
clustersNamespace:
  create: true
  name: c5c3-clusters

temporal:
  # HOST:PORT of an external Temporal's frontend. Empty: one pod runs worker, watcher and its own Temporal (see `standalone`).
  address: ""
  namespace: default
  taskQueue: c5c3-orders
  tls:
    # Use TLS. Implied by a Secret below or an API key.
    enabled: false
    # A Secret with ca.crt, the authority of the server.
    caSecretName: ""
    # A Secret with tls.crt and tls.key, our client certificate.
    clientSecretName: ""
    # The name in the server's certificate, if it differs from the address.
    serverName: ""
  apiKey:
    # A Secret that holds the API key of a server that asks for one.
    secretName: ""
    key: api-key

# The one pod that runs while temporal.address is empty (docs/how-to/install.md). It has the settings of worker and watcher, and the
# worker's extra*, pod* and scheduling values. It is stopped if either program has 0 replicas.
standalone:
  # Set it for the one upgrade that replaces an installation with an external Temporal.
  takeOver: false
  # Temporal's UI on the pod's loopback, for `kubectl port-forward`. It has no login and answers under any host name.
  ui: true
  resources:
    requests: {cpu: 500m, memory: 768Mi}
    limits: {memory: 2Gi}

# Encrypts the payloads that Temporal stores. The Secret maps key ids to keys; activeKey is the id used for new payloads.
encryption:
  secretName: ""
  activeKey: ""

logging:
  # debug, info, warning or error
  level: info

otlp:
  # The OTLP/HTTP collector that traces go to, http://collector:4318. Empty: none are sent.
  endpoint: ""

metrics:
  # The port of /metrics, /healthz and /readyz.
  port: 8080

leaderElection:
  # Whether a Lease makes one of several watchers the active one.
  enabled: true
  # Gives requests for the Lease their own priority level, so that the active watcher keeps it on an overloaded API server.
  flowSchema:
    enabled: false
    priorityLevel: leader-election

# A CronJob that runs `c5c3-orders audit --resync` with each plane's own login (docs/how-to/audit.md).
audit:
  enabled: false
  schedule: "17 * * * *"
  # An order whose resource was changed by hand in Keystone turns False. With false, only the Job reports the change.
  resync: true
  # Roles that may be granted without an order, such as CloudKitty's rating.
  acceptedRoles: []
  # The names or ids of users who may be given trusts, such as Heat's.
  acceptedTrustees: []
  # For the NetworkPolicy.
  keystonePorts: [443, 5000]
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {cpu: "1", memory: 1Gi}
  # With BAO_ADDR, BAO_TOKEN and the files of a client certificate, OpenBao is compared too.
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}

# A Job before `helm uninstall` that refuses it while orders exist. (`--no-hooks` leaves it out.)
uninstallGuard:
  enabled: true
  # A ResourceQuota on limits.cpu refuses a pod without that limit.
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {cpu: "1", memory: 512Mi}
  # Turn sidecar injection off here, because a sidecar that keeps running keeps the Job from finishing.
  podAnnotations: {}
  podLabels: {}

worker:
  # 0 where Temporal's worker controller runs the workers (docs/how-to/versioned-workers.md).
  replicas: 2
  # maxConcurrentActivities, maxConcurrentWorkflowTasks, maxCachedWorkflows, gracefulShutdownSeconds, serveBesideReference,
  # referenceNamespace: see docs/settings.md.
  settings: {}
  # Both or neither: the Temporal worker deployment, and the version of this worker in it. An upgrade to another buildId replaces the
  # former workers, and all orders wait until that version is made current; the chart's notes print the command. The two side by side, and ramps,
  # need Temporal's worker controller (docs/how-to/versioned-workers.md).
  versioning:
    deploymentName: ""
    buildId: ""
  # The audience of OpenBao's role c5c3-operator, if it has one. The token is then issued for that audience only.
  openBaoTokenAudience: ""
  # A restarted worker replays workflow histories, and each replay should finish within 10 s. With less CPU on a busy node, replays
  # time out and orders are delayed. docs/measured.md has figures for sizing.
  resources:
    requests: {cpu: 400m, memory: 320Mi}
    limits: {memory: 1Gi}
  podDisruptionBudget:
    enabled: true
  # Additional container variables, such as HTTPS_PROXY or SSL_CERT_FILE.
  extraEnv: []
  # Additional volumes and mounts, such as a ConfigMap with the CA bundle for SSL_CERT_FILE.
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # Empty: replicas are spread over nodes where possible. A constraint without labelSelector counts this program's pods.
  topologySpreadConstraints: []

watcher:
  replicas: 2
  # resyncSeconds, ringsPerSecond, coldRingsPerSecond, ringConcurrency: see docs/settings.md.
  settings: {}
  resources:
    requests: {cpu: 50m, memory: 192Mi}
    limits: {memory: 512Mi}
  podDisruptionBudget:
    enabled: true
  # The extra* and scheduling values, except the spread, also apply to the uninstall Job, which reads the same clusters.
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # Empty: replicas are spread over nodes where possible. A constraint without labelSelector counts this program's pods.
  topologySpreadConstraints: []

# Allowed egress and ingress. The ports of temporal.address, otlp.endpoint and planes.openBaoURL are opened too. Network plugins match a
# Service's target port: if it listens on 80 and its pods on 8080, list 8080 here.
networkPolicy:
  enabled: true
  # OpenShift's DNS pods listen on 5353.
  dnsPorts: [53]
  # Of the management cluster and of every target cluster.
  apiServerPorts: [443, 6443]
  openBaoPorts: [8200]
  # AMQP and the management API, without and with TLS.
  rabbitMQPorts: [5672, 15672, 5671, 15671]
  # Further ports that extraEnv requires, such as a proxy's.
  extraEgressPorts: []
  # NetworkPolicyPeers that may read /metrics; empty: everybody in the cluster.
  metricsFrom: []

monitoring:
  # These three need the kinds of the Prometheus operator, or a Grafana that collects labelled ConfigMaps.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    # Where you serve the page docs/runbook.md, to which each alert links. Empty: its path in the repository.
    runbookUrl: ""
    labels: {}
  grafanaDashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}
