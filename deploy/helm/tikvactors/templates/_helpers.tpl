{{- define "tikvactors.labels" -}}
app.kubernetes.io/name: tikvactors
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The domain of the pods' names. */}}
{{- define "tikvactors.domain" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "tikvactors.join" -}}
{{- range $pod := until (int .Values.pdNodes) }}
{{- if $pod }},{{ end }}{{ $.Release.Name }}-{{ $pod }}.{{ include "tikvactors.domain" $ }}:2551
{{- end }}
{{- end }}

{{- define "tikvactors.settings" -}}
tikv.management.host = "0.0.0.0"
tikv.pd.location-labels = [zone, host]
{{- if .Values.tls.secretName }}
tikv.tls {
  certificate-file = "/etc/tikvactors/tls/tls.crt"
  key-file = "/etc/tikvactors/tls/tls.key"
  ca-file = "/etc/tikvactors/tls/ca.crt"
}
{{- else if .Values.tls.allowPlaintext }}
tikv.allow-plaintext = on
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace }}
tikv.allowed-hosts = ["{{ .Release.Name }}", "{{ $service }}", "{{ $service }}.svc", "{{ include "tikvactors.domain" . }}"]
{{- else }}
{{- fail "set tls.secretName, or permit a cluster without TLS with tls.allowPlaintext=true" }}
{{- end }}
{{- end }}

{{/*
Fails if replicas leaves out a pod that may have data. It looks for volumes, because these outlive a release that is
stopped (replicas=0) or uninstalled.
*/}}
{{- define "tikvactors.checkRemovedPods" -}}
{{- $replicas := int .Values.replicas }}
{{- $removed := list }}
{{- range .Values.removedPods }}
{{- if lt (int .) $replicas }}
{{- fail (printf "replicas includes pod %d, which is in removedPods: delete its volume, and set removedPods=null" (int .)) }}
{{- end }}
{{- $removed = append $removed (int .) }}
{{- end }}
{{- $beyond := list }}
{{- $isConfirmed := true }}
{{- $prefix := printf "data-%s-" .Release.Name }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- $pod := trimPrefix $prefix .metadata.name | atoi }}
{{- if and $replicas (ge $pod $replicas) (hasPrefix $prefix .metadata.name) }}
{{- $beyond = append $beyond $pod }}
{{- $isConfirmed = and $isConfirmed (has $pod $removed) }}
{{- end }}
{{- end }}
{{- if not $isConfirmed }}
{{- fail (printf "replicas=%d leaves out pods that have volumes, so regions could lose their majority. Remove their nodes with 'tkv ctl cluster remove'. Once 'tkv ctl store list' shows their stores as tombstones, add --set 'removedPods={%s}'" $replicas (join "," $beyond)) }}
{{- end }}
{{- end }}
