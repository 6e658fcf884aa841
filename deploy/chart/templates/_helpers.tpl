{{- define "c5c3.selector" -}}
app.kubernetes.io/name: c5c3-orders
app.kubernetes.io/component: {{ .name }}
{{- end }}

{{- /* A version as a label's value. Flux appends "+" and a digest to the chart's version. */}}
{{- define "c5c3.labelValue" -}}
{{ . | replace "+" "_" | trunc 63 | trimAll "-_." | quote }}
{{- end }}

{{- define "c5c3.ownLabels" -}}
app.kubernetes.io/name: c5c3-orders
app.kubernetes.io/part-of: c5c3-orders
app.kubernetes.io/version: {{ include "c5c3.labelValue" .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "c5c3.labelValue" (printf "%s-%s" .Chart.Name .Chart.Version) }}
{{- end }}

{{- define "c5c3.labels" -}}
{{ include "c5c3.labelsWith" (dict "root" . "more" dict) }}
{{- end }}

{{- /* Labels are merged and not appended, because Flux refuses a key that appears twice. */}}
{{- define "c5c3.labelsWith" -}}
{{- $own := include "c5c3.ownLabels" .root | fromYaml }}
{{- mergeOverwrite $own (.root.Values.commonLabels | default dict) (.more | default dict) | toYaml }}
{{- end }}

{{- /* A pod has no version label, so that a new chart with the same pod restarts nothing. */}}
{{- define "c5c3.podLabels" -}}
{{- $selector := include "c5c3.selector" . | fromYaml }}
{{- mergeOverwrite dict (.root.Values.commonLabels | default dict) (.more | default dict) $selector | toYaml }}
{{- end }}

{{- /* The annotations of an object that outlives the release. Argo CD ignores Helm's annotation when it prunes. */}}
{{- define "c5c3.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
{{- end }}

{{- /* Ends the rendering for a missing file. Definitions and rights are links to other folders of the repository. */}}
{{- define "c5c3.missing" -}}
{{- fail (printf "the chart has no %s, probably because its symbolic links were dropped, which happens with Flux Git sources. Install the packaged chart instead. To build it, run `make dist` or `helm package deploy/chart` in a clone of the repository (see docs/how-to/install-from-git.md)." .) }}
{{- end }}

{{- /* A required file of the chart. Git without support for links writes a link's target into the file. */}}
{{- define "c5c3.file" -}}
{{- $text := .root.Files.Get .path }}
{{- if or (not $text) (hasPrefix "../" $text) }}{{ include "c5c3.missing" .path }}{{ end }}
{{- $text }}
{{- end }}

{{- define "c5c3.image" -}}
{{- $repository := required "Set image.repository to the repository that you pushed the image to. Build the image from deploy/image." .Values.image.repository }}
{{- if .Values.image.digest }}
{{- $repository }}@{{ .Values.image.digest }}
{{- else }}
{{- $repository }}:{{ .Values.image.tag | default (replace "+" "_" .Chart.AppVersion) }}
{{- end }}
{{- end }}

{{- define "c5c3.podSecurity" -}}
{{ toYaml .Values.podSecurityContext }}
{{- end }}

{{- define "c5c3.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{- /* Numbers from a values file are floats, and `quote` alone would write a million as 1e+06. */}}
{{- define "c5c3.variable" -}}
{{- $value := index . 1 }}
{{- if kindIs "float64" $value }}{{ $value = toJson $value }}{{ end -}}
- {name: {{ index . 0 }}, value: {{ quote $value }}}
{{- end }}

{{- /* The variables of a program's `settings`. */}}
{{- define "c5c3.ownSettings" -}}
{{- range $key, $value := . }}
{{- if ne $value nil }}
{{ include "c5c3.variable" (list (printf "C5C3_%s" (snakecase $key | upper)) $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Settings of both programs. */}}
{{- define "c5c3.settings" -}}
{{- $v := .Values }}
{{- with $v.temporal.address }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_ADDRESS" .) }}
{{- end }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_NAMESPACE" $v.temporal.namespace) }}
{{ include "c5c3.variable" (list "C5C3_TASK_QUEUE" $v.temporal.taskQueue) }}
{{- if $v.temporal.tls.enabled }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_TLS" "true") }}
{{- end }}
{{- if $v.temporal.tls.caSecretName }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_TLS_CA" "/etc/c5c3/temporal-ca/ca.crt") }}
{{- end }}
{{- if $v.temporal.tls.clientSecretName }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_TLS_CERT" "/etc/c5c3/temporal-client/tls.crt") }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_TLS_KEY" "/etc/c5c3/temporal-client/tls.key") }}
{{- end }}
{{- if $v.temporal.tls.serverName }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_TLS_SERVER_NAME" $v.temporal.tls.serverName) }}
{{- end }}
{{- if $v.temporal.apiKey.secretName }}
{{ include "c5c3.variable" (list "C5C3_TEMPORAL_API_KEY_FILE" (printf "/etc/c5c3/temporal-api-key/%s" $v.temporal.apiKey.key)) }}
{{- end }}
{{- if $v.encryption.secretName }}
{{ include "c5c3.variable" (list "C5C3_PAYLOAD_KEYS_DIR" "/etc/c5c3/payload-keys") }}
{{ include "c5c3.variable" (list "C5C3_PAYLOAD_KEY" $v.encryption.activeKey) }}
{{- end }}
{{ include "c5c3.variable" (list "C5C3_LOG_LEVEL" $v.logging.level) }}
{{- if $v.otlp.endpoint }}
{{ include "c5c3.variable" (list "C5C3_OTLP_ENDPOINT" $v.otlp.endpoint) }}
{{- end }}
{{ include "c5c3.variable" (list "C5C3_HTTP_ADDRESS" (printf ":%v" $v.metrics.port)) }}
{{ include "c5c3.variable" (list "C5C3_CLUSTERS_NAMESPACE" $v.clustersNamespace.name) }}
{{ include "c5c3.variable" (list "C5C3_OPERATOR_NAMESPACE" .Release.Namespace) }}
{{- /* The watcher has the worker's settings below too: a change restarts it, and it then signals every order. */}}
{{- with $v.planes.serve }}
{{ include "c5c3.variable" (list "C5C3_SERVE_PLANES" (join "," .)) }}
{{- end }}
{{- with $v.planes.openBaoURL }}
{{ include "c5c3.variable" (list "C5C3_PLANES_OPENBAO_URL" .) }}
{{- end }}
{{- if kindIs "bool" $v.serveCredentialRotations }}
{{ include "c5c3.variable" (list "C5C3_SERVE_CREDENTIAL_ROTATIONS" (toString $v.serveCredentialRotations)) }}
{{- else if $v.worker.settings.serveBesideReference }}
{{ include "c5c3.variable" (list "C5C3_SERVE_CREDENTIAL_ROTATIONS" "false") }}
{{- end }}
{{- if eq (toString $v.evictPods) "false" }}
{{ include "c5c3.variable" (list "C5C3_EVICT_PODS" "false") }}
{{- end }}
{{- if not $v.backup.enabled }}
{{ include "c5c3.variable" (list "C5C3_BACKUP" "false") }}
{{- end }}
{{- end }}

{{- /* Where the pods of a program may run. */}}
{{- define "c5c3.placed" -}}
{{- $program := . }}
{{- range $key := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with index $program $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A constraint without a selector counts the pods of its own program. */}}
{{- define "c5c3.spread" -}}
{{- $overNodes := dict "maxSkew" 1 "topologyKey" "kubernetes.io/hostname" "whenUnsatisfiable" "ScheduleAnyway" }}
{{- $own := dict "matchLabels" (include "c5c3.selector" . | fromYaml) }}
{{- $constraints := .constraints | default (list $overNodes) | deepCopy }}
{{- range $constraints }}
{{- if not (hasKey . "labelSelector") }}{{ $_ := set . "labelSelector" $own }}{{ end }}
{{- end }}
{{- toYaml $constraints }}
{{- end }}

{{- /* Secrets that become files. Each is [name of the mount, name of the Secret]. */}}
{{- define "c5c3.secrets" -}}
{{- range list (list "temporal-ca" .Values.temporal.tls.caSecretName) (list "temporal-client" .Values.temporal.tls.clientSecretName) (list "temporal-api-key" .Values.temporal.apiKey.secretName) (list "payload-keys" .Values.encryption.secretName) }}
{{- if index . 1 }}
- {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}
