apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "tikvactors.labels" . | nindent 4 }}
data:
  # The seeds are not part of the pods' template, so that a new member id restarts no pod while a member is missing.
  seeds: {{ include "tikvactors.seeds" . | quote }}
