{{- if and .Values.replicas (lt (int .Values.replicas) (int .Values.pdNodes)) }}
{{- fail "replicas is less than pdNodes: each PD node needs a pod" }}
{{- end }}
{{- if lt (int .Values.pdNodes) (int (min .Values.replicas 3)) }}
{{- fail "pdNodes must be at least 3, or equal to replicas: with fewer, the cluster would depend on one pod's volume" }}
{{- end }}
{{- include "tikvactors.checkRemovedPods" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "tikvactors.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ int .Values.replicas }}
  # No pod is ready before the others run. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "tikvactors.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tikvactors.labels" . | nindent 8 }}
        {{- range $name, $value := .Values.podLabels }}
        {{- if hasKey (include "tikvactors.labels" $ | fromYaml) $name }}
        {{- fail (printf "podLabels can't change %s, by which the chart selects its pods" $name) }}
        {{- end }}
        {{ $name | quote }}: {{ $value | quote }}
        {{- end }}
      annotations:
        # A pod keeps the settings with which it was created. In a ConfigMap, a wrong setting would reach all pods at once.
        chart.conf: {{ include "tikvactors.settings" . | quote }}
        values.conf: {{ .Values.config | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      # After its wait, a node takes up to 30 s to stop.
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 40 }}
      # A service named tkv would set TKV_PORT.
      enableServiceLinks: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      # A cloud's workload identity mounts a token of its own.
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        runAsGroup: 1654
        fsGroup: 1654
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.onePodPerMachine }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "tikvactors.labels" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "tikvactors.labels" . | nindent 14 }}
      containers:
        - name: tkv
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          args:
            - server
            - --join={{ include "tikvactors.join" . }}
            - --host=$(POD_NAME).{{ include "tikvactors.domain" . }}
            - --probes=$(POD_IP):8559
            - --stop-wait={{ int .Values.stopWaitSeconds }}s
            - --set
            - tikv.store.labels=["host=$(MACHINE)"]
            - --config
            - /etc/tikvactors/config/values.conf
            - /etc/tikvactors/config/chart.conf
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Without it, the variable is empty.
            - name: TKV_SITE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # These are for commands that run in the pod.
            - name: TKV_ENDPOINT
              value: $(POD_NAME).{{ include "tikvactors.domain" . }}:2379
            {{- if .Values.tls.secretName }}
            - name: TKV_CACERT
              value: /etc/tikvactors/tls/ca.crt
            - name: TKV_CERT
              value: /etc/tikvactors/tls/tls.crt
            - name: TKV_KEY
              value: /etc/tikvactors/tls/tls.key
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: pd, containerPort: 2379 }
            - { name: store, containerPort: 20160 }
            - { name: status, containerPort: 20180 }
            - { name: nodes, containerPort: 2551 }
            - { name: management, containerPort: 8558 }
            - { name: probes, containerPort: 8559 }
          # The port opens after the engines, which may have to recover first.
          startupProbe:
            httpGet: { path: /alive, port: probes }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /alive, port: probes }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: probes }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: data, mountPath: /var/lib/tikv }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /etc/tikvactors/config, readOnly: true }
            {{- if .Values.tls.secretName }}
            - { name: tls, mountPath: /etc/tikvactors/tls, readOnly: true }
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          downwardAPI:
            items:
              - path: chart.conf
                fieldRef:
                  fieldPath: metadata.annotations['chart.conf']
              - path: values.conf
                fieldRef:
                  fieldPath: metadata.annotations['values.conf']
        {{- with .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 288 # 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
