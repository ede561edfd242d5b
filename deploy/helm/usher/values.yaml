# No image is published: build deploy/Dockerfile and push it to your registry.
image:
  repository: usher
  # A string: quote a tag such as "1.10", or use --set-string.
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []

nats:
  # List every server, because clients do not discover the others.
  urls:
    - nats://nats-0.nats-headless:4222
    - nats://nats-1.nats-headless:4222
    - nats://nats-2.nats-headless:4222
  # Copies of each stream: 1, 3 or 5.
  replicas: 3
  # The ConfigMap that this chart creates with Usher's accounts. nats-values.yaml mounts it.
  configMap: usher-nats
  # For tls:// URLs: a Secret with ca.crt and, for a client certificate, tls.crt and tls.key.
  tlsSecret: ""
  clientCertificate: false

# Fixed at installation: an upgrade with another number is refused.
partitions: 64

passwords:
  # The Secret with the NATS passwords, under the names that deploy/README.md lists.
  secret: usher-passwords
  # Generate the Secret, and keep it across upgrades and uninstalls. Set this to false and
  # supply your own if the chart is rendered without access to the cluster, as Argo CD does:
  # each rendering would generate new passwords. The same holds for the Secret usher-secrets-key.
  create: true

node:
  # null leaves the number to an autoscaler.
  replicas: 2
  # Time for a node to start, including the snapshot migration of an upgrade, before it is restarted.
  startupSeconds: 300
  # Time for a stopping node to save and hand over its partitions.
  drainSeconds: 30
  # Require an account or a token for all data on the HTTP port.
  requireAuth: true
  # An existing ServiceAccount, for syncs that read S3 or BigQuery with a workload identity.
  serviceAccountName: ""
  # The volume source for the local copy of the snapshots, such as {emptyDir: {sizeLimit: 20Gi}} or an
  # ephemeral claim. Default: an emptyDir.
  localCopy: {}
  # More flags for `usher serve`.
  args: []
  # More variables, such as TZ or the secrets of destinations and syncs.
  env: []
  volumes: []
  volumeMounts: []
  # A node uses four fifths of its memory limit.
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []

gateway:
  # 0 or null deploys no gateway, and auto leaves the number to an autoscaler.
  replicas: 2
  # Time that a stopping gateway keeps serving while it is removed from the Service.
  noticeSeconds: 5
  # The header in which your proxy sends the visitor's country, such as CF-IPCountry.
  countryHeader: ""
  # More flags for `usher gateway`, such as --public-url.
  args: []
  env: []
  volumes: []
  volumeMounts: []
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 512Mi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 10s
  labels: {}
