# Values for version 1 or later of the official NATS chart, nats/nats. The ConfigMap and the
# Secret come from the Usher chart, which must be installed in the same namespace.
fullnameOverride: nats

config:
  cluster:
    enabled: true
    replicas: 3
    merge:
      no_advertise: true
      ping_max: 3
      routes: << $USHER_NATS_ROUTES >>
      authorization:
        user: usher
        password: << $USHER_NATS_ROUTE_PASSWORD >>
  # deploy/nats/storage.conf explains these settings.
  jetstream:
    enabled: true
    fileStore:
      pvc:
        size: 100Gi
    memoryStore:
      enabled: true
      maxSize: 256Mi
    merge:
      sync_interval: 1s
      # As in the embedded server. Every destination and member reader is a consumer of one stream.
      limits: {default_max_consumers: 10000}
  merge:
    max_payload: << 1MB >>
    write_deadline: 2s
    write_timeout: retry
    ping_interval: 2s
    ping_max: 20
    usher$include: ../usher-nats/account.conf

container:
  image:
    tag: 2.15.3-alpine
  env:
    GOMEMLIMIT: 3GiB
    USHER_NATS_ROUTES: >-
      [nats://usher:$(USHER_NATS_ROUTE_PASSWORD)@nats-0.nats-headless:6222,
      nats://usher:$(USHER_NATS_ROUTE_PASSWORD)@nats-1.nats-headless:6222,
      nats://usher:$(USHER_NATS_ROUTE_PASSWORD)@nats-2.nats-headless:6222]
  merge:
    envFrom:
      - secretRef: {name: usher-passwords}
    resources:
      requests: {cpu: "2", memory: 4Gi}
      limits: {memory: 4Gi}
    securityContext: &restricted
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
  patch:
    - op: add
      path: /volumeMounts/-
      value: {name: usher, mountPath: /etc/usher-nats}

reloader:
  merge:
    securityContext: *restricted

# With the containers' settings, these meet the restricted Pod Security level. The reloader
# signals the server, so both have one user.
podTemplate:
  merge:
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
  topologySpreadConstraints:
    kubernetes.io/hostname: {maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
  patch:
    - op: add
      path: /spec/volumes/-
      value:
        name: usher
        configMap: {name: usher-nats}

# The exporter is off unless you enable it.
promExporter:
  merge:
    securityContext: *restricted

natsBox:
  enabled: false
