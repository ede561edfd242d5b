apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote .Values.nats.configMap }}
  labels:
    {{- include "usher.labels" . | nindent 4 }}
data:
  {{- (.Files.Glob "files/*.conf").AsConfig | nindent 2 }}
  mapping.conf: |
    mappings {
      {{- range list "events" "traits" }}
      "{{ . }}.*": "usher.log.{{ printf "{{partition(%d,1)}}" (int $.Values.partitions) }}.{{ . }}"
      {{- end }}
    }
