{{- /*
The NATS servers send each user's messages to a log by the number in mapping.conf. With another number than
the installation's, they acknowledge messages that the nodes then reject. So the number is recorded, and
Helm refuses to change it. A release from before that record has it only in its mapping.
*/}}
{{- $namespace := .Release.Namespace }}
{{- $record := printf "%s-partitions" (include "usher.name" .) }}
{{- $installed := dig "data" "partitions" "" (lookup "v1" "ConfigMap" $namespace $record) }}
{{- if and (not $installed) .Release.IsUpgrade }}
  {{- $accounts := lookup "v1" "ConfigMap" $namespace .Values.nats.configMap }}
  {{- if not $accounts }}
    {{- /* This upgrade may rename it. */}}
    {{- range (lookup "v1" "ConfigMap" $namespace "").items }}
      {{- $ours := eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $.Release.Name }}
      {{- if and $ours (dig "data" "mapping.conf" "" .) }}
        {{- $accounts = . }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- $installed = dig "data" "mapping.conf" "" $accounts | regexFind `partition\(\d+` | trimPrefix "partition(" }}
{{- end }}
{{- $wanted := int .Values.partitions }}
{{- if and $installed (ne (int $installed) $wanted) }}
  {{- $reason := printf "partitions is %d, but this installation has %s, and that number is fixed: NATS would send messages to the wrong partitions, which reject them." $wanted $installed }}
  {{- $remedy := printf "Set partitions=%s. If the data in NATS is gone or has %d partitions, first run: kubectl -n %s delete configmap --ignore-not-found %s %s" $installed $wanted $namespace $record .Values.nats.configMap }}
  {{- fail (printf "%s %s" $reason $remedy) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote $record }}
  labels:
    {{- include "usher.labels" . | nindent 4 }}
  annotations:
    # The data in NATS outlives this release.
    helm.sh/resource-policy: keep
    # Argo CD renders without the cluster. It applies this first, and stops if the API server refuses the change.
    argocd.argoproj.io/sync-wave: "-1"
immutable: true
data:
  partitions: {{ quote $wanted }}
