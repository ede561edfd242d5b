{{- if .Values.passwords.create }}
{{- $existing := (lookup "v1" "Secret" .Release.Namespace .Values.passwords.secret).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote .Values.passwords.secret }}
  labels:
    {{- include "usher.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- /* NATS parses a variable's value, so a password starts with a letter. */}}
  {{- range list "NODE" "GATEWAY" "PRODUCER" "SUBSCRIBER" "OPERATOR" "SYSTEM" "NATS_ROUTE" }}
  {{- $key := printf "USHER_%s_PASSWORD" . }}
  {{ $key }}: {{ get $existing $key | default (randAlphaNum 32 | printf "p%s" | b64enc) | quote }}
  {{- end }}
{{- end }}
