{{- /* Combinations of values that the schema cannot refuse with a sentence. This file renders no object. */}}
{{- $v := .Values }}
{{- if ne (empty $v.encryption.secretName) (empty $v.encryption.activeKey) }}
{{- fail "encryption.secretName and encryption.activeKey must be used together: set both or neither." }}
{{- end }}
{{- if ne (empty $v.worker.versioning.deploymentName) (empty $v.worker.versioning.buildId) }}
{{- fail "worker.versioning.deploymentName and worker.versioning.buildId must be used together: set both or neither." }}
{{- end }}
{{- if and $v.planes.serve $v.worker.settings.serveBesideReference }}
{{- fail "planes.serve and worker.settings.serveBesideReference are mutually exclusive, because the CobaltCore operator manages all ControlPlanes." }}
{{- end }}
{{- if and $v.planes.openBaoURL (not $v.planes.serve) }}
{{- fail "planes.openBaoURL applies only to ControlPlanes that c5c3-orders manages: set planes.serve too." }}
{{- end }}

{{- if not $v.temporal.address }}
{{- $tls := $v.temporal.tls }}
{{- if or $tls.enabled $tls.caSecretName $tls.clientSecretName $tls.serverName $v.temporal.apiKey.secretName }}
{{- fail "temporal.tls and temporal.apiKey are only for an external Temporal. Set temporal.address, or remove them." }}
{{- end }}
{{- if $v.worker.versioning.buildId }}
{{- fail "worker.versioning is only for an external Temporal. Set temporal.address, or remove it." }}
{{- end }}
{{- if not $v.leaderElection.enabled }}
{{- fail "Leader election cannot be disabled in single-pod mode. Set temporal.address, or leave leaderElection.enabled true." }}
{{- end }}
{{- /* A forgotten values file would replace both programs by a pod that refuses to start. `helm template` finds nothing here. */}}
{{- if not (dig "takeOver" false ($v.standalone | default dict)) }}
{{- if lookup "apps/v1" "Deployment" .Release.Namespace "c5c3-orders-watcher" }}
{{- fail "This installation has an external Temporal, but temporal.address is empty. Set temporal.address, or set standalone.takeOver to true to replace the worker and the watcher with a single pod that has a built-in Temporal server." }}
{{- end }}
{{- end }}
{{- end }}
