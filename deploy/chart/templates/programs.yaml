{{- /*
With an external Temporal there are two programs, worker and watcher, which differ in their settings alone. Without it there is one,
"standalone", which runs both and its own Temporal. It has the settings of both, and the worker's values for its pod.
*/}}
{{- $root := . }}
{{- $secrets := include "c5c3.secrets" . | fromYamlArray }}
{{- $standalone := not .Values.temporal.address }}
{{- range $name := ternary (list "standalone") (list "worker" "watcher") $standalone }}
{{- $works := ne $name "watcher" }}
{{- $watches := ne $name "worker" }}
{{- $program := ternary $.Values.worker $.Values.watcher $works }}
{{- $fullName := ternary "c5c3-orders" (printf "c5c3-orders-%s" $name) $standalone }}
{{- $mine := dict "name" $name }}
{{- $audience := $program.openBaoTokenAudience }}
{{- $grace := ternary (add ($program.settings.gracefulShutdownSeconds | default 30) 15) 15 $works }}
{{- $args := list $name }}
{{- $resources := $program.resources }}
{{- if $standalone }}
{{- $own := required "The `standalone` values are missing. Upgrade with your values file, or with --reset-then-reuse-values." $.Values.standalone }}
{{- $args = ternary (list "run" "--take-over") (list "run") $own.takeOver }}
{{- if not (dig "ui" true $own) }}
{{- $args = append $args "--no-ui" }}
{{- end }}
{{- $resources = $own.resources }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $fullName }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "c5c3.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  {{- if $standalone }}
  replicas: {{ min 1 $.Values.worker.replicas $.Values.watcher.replicas }}
  # A second pod waits for the Lease and is not ready, so a rolling update would never end.
  strategy: {type: Recreate}
  {{- else }}
  replicas: {{ $program.replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "c5c3.selector" $mine | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "c5c3.podLabels" (dict "root" $root "name" $name "more" $program.podLabels) | nindent 8 }}
      {{- with $program.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $.Values.serviceAccount.name | quote }}
      # A Service whose name begins with c5c3- would otherwise put variables here that look like settings.
      enableServiceLinks: false
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      # Longer than running steps may take to finish.
      terminationGracePeriodSeconds: {{ $grace }}
      securityContext:
        {{- include "c5c3.podSecurity" $root | nindent 8 }}
      {{- if not $standalone }}
      topologySpreadConstraints:
        {{- include "c5c3.spread" (dict "name" $name "constraints" $program.topologySpreadConstraints) | nindent 8 }}
      {{- end }}
      {{- with include "c5c3.placed" $program }}{{ trim . | nindent 6 }}{{ end }}
      containers:
        - name: {{ $name }}
          image: {{ include "c5c3.image" $root }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args: {{ toJson $args }}
          env:
            {{- include "c5c3.settings" $root | trim | nindent 12 }}
            {{- if $works }}
            {{- with include "c5c3.ownSettings" $.Values.worker.settings }}{{ trim . | nindent 12 }}{{ end }}
            {{- if $program.versioning.buildId }}
            {{- include "c5c3.variable" (list "C5C3_DEPLOYMENT_NAME" $program.versioning.deploymentName) | nindent 12 }}
            {{- include "c5c3.variable" (list "C5C3_BUILD_ID" $program.versioning.buildId) | nindent 12 }}
            {{- end }}
            {{- if $audience }}
            {{- include "c5c3.variable" (list "C5C3_SERVICE_ACCOUNT_TOKEN_FILE" "/etc/c5c3/openbao/token") | nindent 12 }}
            {{- end }}
            {{- end }}
            {{- if $watches }}
            {{- with include "c5c3.ownSettings" $.Values.watcher.settings }}{{ trim . | nindent 12 }}{{ end }}
            {{- end }}
            {{- if eq $name "watcher" }}
            {{- include "c5c3.variable" (list "C5C3_LEADER_ELECTION" $.Values.leaderElection.enabled) | nindent 12 }}
            {{- end }}
            {{- if $standalone }}
            {{- include "c5c3.variable" (list "TMPDIR" "/dev/shm") | nindent 12 }}
            # Lets a restarted container take its Lease back without waiting for it to expire.
            - {name: OPERATOR_POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
            {{- end }}
            {{- with $program.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: http, containerPort: {{ $.Values.metrics.port }}}
          # Liveness succeeds from the start. A worker is ready when it polls, a watcher when its streams are fresh.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 15
            timeoutSeconds: 5
            failureThreshold: 4
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml $resources | nindent 12 }}
          securityContext:
            {{- include "c5c3.containerSecurity" $root | nindent 12 }}
          volumeMounts:
            # Kubeconfig keys are briefly written to files to be loaded. This keeps them off the disk.
            - {name: memory, mountPath: /dev/shm}
            {{- range $secrets }}
            - {name: {{ index . 0 }}, mountPath: /etc/c5c3/{{ index . 0 }}, readOnly: true}
            {{- end }}
            {{- if $audience }}
            - {name: openbao, mountPath: /etc/c5c3/openbao, readOnly: true}
            {{- end }}
            {{- with $program.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: memory
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        {{- range $secrets }}
        - name: {{ index . 0 }}
          secret: {secretName: {{ index . 1 | quote }}, defaultMode: 0440}
        {{- end }}
        {{- if $audience }}
        - name: openbao
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: {{ $audience | quote }}, expirationSeconds: 3600}
        {{- end }}
        {{- with $program.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullName }}-metrics
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "c5c3.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  clusterIP: None
  # Unready pods are scraped too, because their metrics show the cause.
  publishNotReadyAddresses: true
  selector:
    {{- include "c5c3.selector" $mine | nindent 4 }}
  ports:
    - {name: http, port: {{ $.Values.metrics.port }}, targetPort: http}
{{- if and $program.podDisruptionBudget.enabled (not $standalone) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $fullName }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "c5c3.labels" $root | nindent 4 }}
spec:
  maxUnavailable: 1
  # No pod is ready while Temporal is down. That must not block a node drain, which Temporal's recovery may depend on.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "c5c3.selector" $mine | nindent 6 }}
{{- end }}
{{- end }}
