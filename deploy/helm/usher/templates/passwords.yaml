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
{{- /* The key has its own Secret, because the NATS servers read all of the one above. */}}
{{- $name := printf "%s-secrets-key" (include "usher.name" .) }}
{{- $keys := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "usher.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  USHER_SECRETS_KEY: {{ get $keys "USHER_SECRETS_KEY" | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
