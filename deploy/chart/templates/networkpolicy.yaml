{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $ports := list }}
{{- /* Numbers from values are floats and literals are integers. Without `int`, `uniq` would keep both. */}}
{{- range concat $policy.apiServerPorts $policy.openBaoPorts $policy.rabbitMQPorts $policy.extraEgressPorts }}
{{- $ports = append $ports (int .) }}
{{- end }}
{{- with .Values.temporal.address }}
{{- $ports = append $ports (splitList ":" . | last | atoi) }}
{{- end }}
{{- range compact (list .Values.otlp.endpoint .Values.planes.openBaoURL) }}
{{- $url := urlParse . }}
{{- if regexMatch ":[0-9]+$" $url.host }}
{{- $ports = append $ports (splitList ":" $url.host | last | atoi) }}
{{- else }}
{{- $ports = append $ports (ternary 80 443 (eq $url.scheme "http")) }}
{{- end }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: c5c3-orders
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "c5c3.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: c5c3-orders
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: http, protocol: TCP}
      {{- with $policy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- else }}
      from:
        - namespaceSelector: {}
      {{- end }}
  egress:
    - ports:
        {{- range $policy.dnsPorts }}
        - {port: {{ int . }}, protocol: UDP}
        - {port: {{ int . }}, protocol: TCP}
        {{- end }}
    # API servers, Temporal, OpenBao, RabbitMQ and the collector. Selected by port, because they may run anywhere.
    - ports:
        {{- range $ports | uniq }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
{{- with $policy.openStackPorts }}
---
# Lets the worker log in to Keystone, and set quotas and read usage in Nova, Cinder and Neutron.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: c5c3-orders-openstack
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "c5c3.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "c5c3.selector" (dict "name" (ternary "standalone" "worker" (not $.Values.temporal.address))) | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - ports:
        {{- range . }}
        - {port: {{ int . }}, protocol: TCP}
        {{- end }}
{{- end }}
{{- end }}
