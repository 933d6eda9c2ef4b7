apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "tikvactors.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes need each other's names before they are ready, and while they stop.
  publishNotReadyAddresses: true
  selector:
    {{- include "tikvactors.labels" . | nindent 4 }}
  ports:
    - { name: pd, port: 2379 }
    - { name: store, port: 20160 }
    - { name: status, port: 20180 }
    - { name: nodes, port: 2551 }
    - { name: management, port: 8558 }
