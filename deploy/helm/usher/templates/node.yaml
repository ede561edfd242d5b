{{- $node := dict "root" . "component" "node" "user" "usher" }}
# Nodes store only a disposable copy of the snapshots. The StatefulSet gives them stable names.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "usher.name" . }}
  labels:
    {{- include "usher.selector" $node | nindent 4 }}
spec:
  {{- if not (kindIs "invalid" .Values.node.replicas) }}
  replicas: {{ .Values.node.replicas }}
  {{- end }}
  serviceName: {{ include "usher.name" . }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "usher.selector" $node | nindent 6 }}
  template:
    metadata:
      {{- include "usher.podMetadata" $node | nindent 6 }}
    spec:
      {{- include "usher.pod" $node | nindent 6 }}
      {{- with .Values.node.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.node.drainSeconds 30 }}
      containers:
        - {{- include "usher.container" $node | nindent 10 }}
          args:
            - serve
            - --name=$(POD_NAME)
            - --partitions={{ .Values.partitions }}
            - --replicas={{ .Values.nats.replicas }}
            - --http=0.0.0.0:8081
            - --require-auth={{ .Values.node.requireAuth }}
            - --drain-timeout={{ .Values.node.drainSeconds }}s
            - --local-copy=/local-copy/snapshots
            - --log-format=json
            {{- range .Values.node.args }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8081}
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: {{ div .Values.node.startupSeconds 2 }}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "usher.name" . }}
  labels:
    {{- include "usher.selector" $node | nindent 4 }}
spec:
  selector:
    {{- include "usher.selector" $node | nindent 4 }}
  ports:
    - {name: http, port: 8081, targetPort: http}
---
{{ include "usher.disruptionBudget" $node }}
