{{- /* Worker and watcher: one image, two commands. They differ in their settings alone. */}}
{{- $root := . }}
{{- $secrets := include "c5c3.secrets" . | fromYamlArray }}
{{- range $name := list "worker" "watcher" }}
{{- $program := index $.Values $name }}
{{- $mine := dict "name" $name }}
{{- $audience := $program.openBaoTokenAudience }}
{{- $grace := ternary (add ($program.settings.gracefulShutdownSeconds | default 30) 15) 15 (eq $name "worker") }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: c5c3-orders-{{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "c5c3.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
spec:
  replicas: {{ $program.replicas }}
  selector:
    matchLabels:
      {{- include "c5c3.selector" $mine | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with $program.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- include "c5c3.selector" $mine | nindent 8 }}
      {{- with $program.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $.Values.serviceAccount.name }}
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
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "c5c3.selector" $mine | nindent 14 }}
      {{- with include "c5c3.placed" $program }}{{ trim . | nindent 6 }}{{ end }}
      containers:
        - name: {{ $name }}
          image: {{ include "c5c3.image" $root }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args: [{{ $name }}]
          env:
            {{- include "c5c3.settings" $root | trim | nindent 12 }}
            {{- range $key, $value := $program.settings }}
            {{- if ne $value nil }}
            {{- include "c5c3.variable" (list (printf "C5C3_%s" (snakecase $key | upper)) $value) | nindent 12 }}
            {{- end }}
            {{- end }}
            {{- if eq $name "watcher" }}
            {{- include "c5c3.variable" (list "C5C3_LEADER_ELECTION" $.Values.leaderElection.enabled) | nindent 12 }}
            {{- else }}
            {{- if $program.versioning.buildId }}
            {{- include "c5c3.variable" (list "C5C3_DEPLOYMENT_NAME" $program.versioning.deploymentName) | nindent 12 }}
            {{- include "c5c3.variable" (list "C5C3_BUILD_ID" $program.versioning.buildId) | nindent 12 }}
            {{- end }}
            {{- if $audience }}
            {{- include "c5c3.variable" (list "C5C3_SERVICE_ACCOUNT_TOKEN_FILE" "/etc/c5c3/openbao/token") | nindent 12 }}
            {{- end }}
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
            {{- toYaml $program.resources | nindent 12 }}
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
          secret: {secretName: {{ index . 1 }}, defaultMode: 0440}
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
  name: c5c3-orders-{{ $name }}-metrics
  namespace: {{ $.Release.Namespace }}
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
{{- if $program.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: c5c3-orders-{{ $name }}
  namespace: {{ $.Release.Namespace }}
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
