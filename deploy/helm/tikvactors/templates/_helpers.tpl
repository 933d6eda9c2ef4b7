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
