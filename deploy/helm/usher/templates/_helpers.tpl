{{/* A Service's name is its Prometheus job, and the alert rules match jobs that start with "usher". */}}
{{- define "usher.name" -}}
{{- ternary .Release.Name (printf "usher-%s" .Release.Name) (hasPrefix "usher" .Release.Name) | trunc 44 | trimSuffix "-" -}}
{{- end }}

{{- define "usher.labels" -}}
app.kubernetes.io/name: usher
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The templates below take a dict of root, component (node or gateway) and, for some, the NATS user. */}}
{{- define "usher.selector" -}}
{{ include "usher.labels" .root }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "usher.podMetadata" -}}
labels:
  {{- include "usher.selector" . | nindent 2 }}
annotations: {{ toJson (get .root.Values .component).podAnnotations }}
{{- end }}

{{- define "usher.pod" -}}
{{- $values := get .root.Values .component -}}
automountServiceAccountToken: false
# Service links would set USHER_ variables, which Usher reads as flags.
enableServiceLinks: false
imagePullSecrets: {{ toJson .root.Values.imagePullSecrets }}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "usher.selector" . | nindent 8 }}
volumes:
  - name: tmp
    emptyDir: {}
  {{- if eq .component "node" }}
  - name: local-copy
    {{- toYaml ($values.localCopy | default (dict "emptyDir" dict)) | nindent 4 }}
  {{- end }}
  {{- with .root.Values.nats.tlsSecret }}
  - name: nats-tls
    secret: {secretName: {{ quote . }}}
  {{- end }}
  {{- with $values.volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The connection is set in variables, so that commands run with kubectl exec inherit it. */}}
{{- define "usher.container" -}}
{{- $all := .root.Values -}}
{{- $values := get $all .component -}}
name: {{ .component }}
image: {{ printf "%s:%s" $all.image.repository (toString $all.image.tag) | quote }}
imagePullPolicy: {{ $all.image.pullPolicy }}
resources: {{ toJson $values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef: {fieldPath: metadata.name}
  - name: USHER_NATS
    value: {{ join "," $all.nats.urls | quote }}
  - name: USHER_USER
    value: {{ .user }}
  - name: USHER_PASSWORD
    valueFrom:
      secretKeyRef:
        name: {{ quote $all.passwords.secret }}
        key: USHER_{{ upper .component }}_PASSWORD
  {{- if eq .component "node" }}
  - name: USHER_SECRETS_KEY
    valueFrom:
      secretKeyRef:
        name: {{ include "usher.name" .root }}-secrets-key
        key: USHER_SECRETS_KEY
        optional: true
  {{- end }}
  {{- if $all.nats.tlsSecret }}
  - {name: USHER_TLS_CA, value: /etc/usher/nats/ca.crt}
  {{- if $all.nats.clientCertificate }}
  - {name: USHER_TLS_CERT, value: /etc/usher/nats/tls.crt}
  - {name: USHER_TLS_KEY, value: /etc/usher/nats/tls.key}
  {{- end }}
  {{- end }}
  {{- with $values.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  {{- if eq .component "node" }}
  - {name: local-copy, mountPath: /local-copy}
  {{- end }}
  {{- if $all.nats.tlsSecret }}
  - {name: nats-tls, mountPath: /etc/usher/nats, readOnly: true}
  {{- end }}
  {{- with $values.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- define "usher.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "usher.name" .root }}-{{ .component }}
  labels:
    {{- include "usher.selector" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "usher.selector" . | nindent 6 }}
{{- end }}
