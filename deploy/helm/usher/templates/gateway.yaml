{{- if .Values.gateway.replicas }}
{{- $gateway := dict "root" . "component" "gateway" "user" "gateway" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "usher.name" . }}-gateway
  labels:
    {{- include "usher.selector" $gateway | nindent 4 }}
spec:
  {{- if ne (toString .Values.gateway.replicas) "auto" }}
  replicas: {{ .Values.gateway.replicas }}
  {{- end }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      {{- include "usher.selector" $gateway | nindent 6 }}
  template:
    metadata:
      {{- include "usher.podMetadata" $gateway | nindent 6 }}
    spec:
      {{- include "usher.pod" $gateway | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.gateway.noticeSeconds 30 }}
      containers:
        - {{- include "usher.container" $gateway | nindent 10 }}
          args:
            - gateway
            - --listen=0.0.0.0:8080
            - --metrics=0.0.0.0:9090
            - --notice={{ .Values.gateway.noticeSeconds }}s
            - --log-format=json
            {{- with .Values.gateway.countryHeader }}
            - --country-header={{ . }}
            {{- end }}
            {{- range .Values.gateway.args }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: events, containerPort: 8080}
            - {name: metrics, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: events}
            periodSeconds: 2
            failureThreshold: 150
          # /healthz and /readyz also fail while NATS is down or cut off, which a restart would not fix.
          livenessProbe:
            tcpSocket: {port: events}
          readinessProbe:
            httpGet: {path: /readyz, port: events}
            periodSeconds: 2
            timeoutSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "usher.name" . }}-gateway
  labels:
    {{- include "usher.selector" $gateway | nindent 4 }}
spec:
  selector:
    {{- include "usher.selector" $gateway | nindent 4 }}
  ports:
    - {name: events, port: 8080, targetPort: events}
    - {name: metrics, port: 9090, targetPort: metrics}
---
{{ include "usher.disruptionBudget" $gateway }}
{{- end }}
