{{- if .Values.audit.enabled }}
{{- $mine := dict "name" "audit" }}
{{- /* If accounts or rights are made elsewhere, only the operator's account is known to exist. */}}
{{- $account := .Values.serviceAccount.name }}
{{- if and .Values.rbac.create .Values.serviceAccount.create }}
{{- $account = "c5c3-orders-audit" }}
{{- range include "c5c3.file" (dict "root" . "path" "files/audit.yaml") | splitList "\n---\n" }}
{{- $one := fromYaml . }}
{{- if $one.metadata.namespace }}{{ $_ := set $one.metadata "namespace" $.Release.Namespace }}{{ end }}
{{- range $one.subjects }}{{ $_ := set . "namespace" $.Release.Namespace }}{{ end }}
{{- $_ := set $one.metadata "labels" (include "c5c3.labels" $ | fromYaml) }}
{{ toYaml $one }}
---
{{- end }}
{{- end }}
# Compares Keystone with the orders. A Job fails if it has a finding, and its log lists them.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: c5c3-orders-audit
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "c5c3.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.audit.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      # A Job that hangs ends before the next hour's is due.
      activeDeadlineSeconds: 3000
      template:
        metadata:
          labels:
            {{- include "c5c3.podLabels" (dict "root" . "name" "audit" "more" .Values.audit.podLabels) | nindent 12 }}
          {{- with .Values.audit.podAnnotations }}
          annotations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          restartPolicy: Never
          {{- with include "c5c3.placed" .Values.worker }}{{ trim . | nindent 10 }}{{ end }}
          serviceAccountName: {{ $account | quote }}
          enableServiceLinks: false
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "c5c3.podSecurity" . | nindent 12 }}
          containers:
            - name: audit
              image: {{ include "c5c3.image" . }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - worker.cli
                - audit
                {{- /* `helm upgrade --reuse-values` leaves out a value that the earlier chart did not have. */}}
                {{- if dig "resync" true .Values.audit }}
                - --resync
                {{- end }}
                {{- range .Values.audit.acceptedRoles }}
                - {{ printf "--accept-role=%s" . | quote }}
                {{- end }}
                {{- range .Values.audit.acceptedTrustees }}
                - {{ printf "--accept-trustee=%s" . | quote }}
                {{- end }}
              env:
                {{- include "c5c3.variable" (list "C5C3_CLUSTERS_NAMESPACE" .Values.clustersNamespace.name) | nindent 16 }}
                {{- include "c5c3.variable" (list "TMPDIR" "/dev/shm") | nindent 16 }}
                {{- with .Values.worker.settings.sharedServiceTypes }}
                {{- include "c5c3.variable" (list "C5C3_SHARED_SERVICE_TYPES" .) | nindent 16 }}
                {{- end }}
                {{- with .Values.audit.extraEnv }}{{ toYaml . | nindent 16 }}{{ end }}
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                {{- toYaml .Values.audit.resources | nindent 16 }}
              securityContext:
                {{- include "c5c3.containerSecurity" . | nindent 16 }}
              volumeMounts:
                - {name: memory, mountPath: /dev/shm}
                {{- with .Values.audit.extraVolumeMounts }}{{ toYaml . | nindent 16 }}{{ end }}
          volumes:
            - name: memory
              emptyDir: {medium: Memory, sizeLimit: 16Mi}
            {{- with .Values.audit.extraVolumes }}{{ toYaml . | nindent 12 }}{{ end }}
{{- if .Values.networkPolicy.enabled }}
---
# Lets the audit reach Keystone. The policy c5c3-orders opens the other ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: c5c3-orders-audit
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "c5c3.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "c5c3.selector" $mine | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - ports:
        {{- range .Values.audit.keystonePorts }}
        - {port: {{ int . }}, protocol: TCP}
        {{- end }}
{{- end }}
{{- end }}
