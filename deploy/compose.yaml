# One Usher node with its own NATS server inside. The folder deploy/tls must
# hold server.pem and server-key.pem, readable by user 65532. Commands in the
# container trust that certificate if it names 127.0.0.1. For a trial:
#
#   mkdir -p deploy/tls
#   openssl req -x509 -newkey ed25519 -nodes -days 30 -subj /CN=localhost \
#     -addext subjectAltName=DNS:localhost,IP:127.0.0.1 \
#     -keyout deploy/tls/server-key.pem -out deploy/tls/server.pem
#   chmod 644 deploy/tls/server-key.pem
#
# Once, write the operator's token and the key of stored secrets to deploy/.env,
# and keep a copy. Then start the node, and create the console's administrator:
#
#   touch deploy/.env && chmod 600 deploy/.env
#   echo "USHER_TOKEN=$(openssl rand -hex 24)" >> deploy/.env
#   echo "USHER_SINGLE_SECRETS_KEY=$(openssl rand -hex 32)" >> deploy/.env
#   docker compose -f deploy/compose.yaml up --build --wait
#   docker compose -f deploy/compose.yaml exec usher usher accounts create ada --admin
#
# Sign in at http://127.0.0.1:8081 with the password that it prints. The gateway
# is on 127.0.0.1:8080 of this machine, and NATS on 127.0.0.1:4222:
#
#   export "$(grep ^USHER_TOKEN= deploy/.env)"
#   usher status --nats tls://127.0.0.1:4222 --tls-ca deploy/tls/server.pem
#
# USHER_PRODUCER_PASSWORD and USHER_SUBSCRIBER_PASSWORD enable the users producer
# and subscriber.
#
# With --profile observe, before `up`, come Prometheus on 127.0.0.1:9090 with the
# alert rules, and Grafana on 127.0.0.1:3000 with the dashboard.
#
# The profile cluster is a separate installation: three NATS servers, two nodes and
# a gateway. README.md has its commands, and those of a backup and a restore.

name: usher

x-usher: &usher
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  healthcheck:
    test: [CMD, /usr/local/bin/usher, health, --pid, "1"]
    interval: 5s
    timeout: 5s
    start_period: 10m
  # Time for SIGTERM's drain, as in the systemd unit.
  stop_grace_period: 60s
  restart: unless-stopped
  read_only: true
  tmpfs: ["/tmp:mode=1777"]
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]

x-nats: &nats
  profiles: [cluster]
  image: nats:2.15.3-alpine
  command: [--config, /etc/usher-nats/cluster.conf]
  # Healthy once the cluster has a leader, even if some of this server's streams are catching up.
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8222/healthz?js-meta-only=true"]
    interval: 5s
    timeout: 5s
    start_period: 10m
  restart: unless-stopped

# A password without a value here is passed through. NATS does not start if one is unset.
x-nats-environment: &nats-environment
  USHER_NODE_PASSWORD:
  USHER_GATEWAY_PASSWORD:
  USHER_PRODUCER_PASSWORD:
  USHER_SUBSCRIBER_PASSWORD:
  USHER_OPERATOR_PASSWORD:
  USHER_SYSTEM_PASSWORD:
  USHER_NATS_ROUTE_PASSWORD:
  USHER_NATS_STORE: '"/data"'
  USHER_NATS_LISTEN: 0.0.0.0:4222
  USHER_NATS_HTTP: 127.0.0.1:8222
  USHER_NATS_ROUTE_LISTEN: 0.0.0.0:6222
  USHER_NATS_ROUTES: >-
    [nats://usher:${USHER_NATS_ROUTE_PASSWORD:-}@n1:6222,
    nats://usher:${USHER_NATS_ROUTE_PASSWORD:-}@n2:6222,
    nats://usher:${USHER_NATS_ROUTE_PASSWORD:-}@n3:6222]

x-node: &node
  <<: *usher
  profiles: [cluster]
  depends_on:
    n1: {condition: service_healthy}
    n2: {condition: service_healthy}
    n3: {condition: service_healthy}
  # A node uses four fifths of its limit.
  mem_limit: ${USHER_NODE_MEMORY:-2g}
  environment:
    USHER_NATS: &servers nats://n1:4222,nats://n2:4222,nats://n3:4222
    USHER_USER: usher
    USHER_PASSWORD: ${USHER_NODE_PASSWORD:-}
    USHER_SECRETS_KEY: ${USHER_SECRETS_KEY:-}
    USHER_PARTITIONS: "64"
    USHER_REPLICAS: "3"
    USHER_HTTP: 0.0.0.0:8081
    USHER_LOG_FORMAT: json
    TZ:

services:
  usher:
    <<: *usher
    # Unlike the image's command, this one has no --open, so it refuses to start without a token.
    command: [serve, --data=/data, "--listen=0.0.0.0:4222", "--http=0.0.0.0:8081", --log-format=json]
    environment:
      USHER_TOKEN: ${USHER_TOKEN:-}
      # If it is empty, the first stored secret creates /data/secrets.key, which a backup lacks.
      USHER_SECRETS_KEY: ${USHER_SINGLE_SECRETS_KEY:-}
      USHER_PRODUCER_PASSWORD: ${USHER_PRODUCER_PASSWORD:-}
      USHER_SUBSCRIBER_PASSWORD: ${USHER_SUBSCRIBER_PASSWORD:-}
      USHER_TLS_CERT: /etc/usher/tls/server.pem
      USHER_TLS_KEY: /etc/usher/tls/server-key.pem
      USHER_GATEWAY: 0.0.0.0:8080
      USHER_GATEWAY_COUNTRY_HEADER: ${USHER_COUNTRY_HEADER:-}
      TZ:
    ports:
      - 127.0.0.1:4222:4222
      - 127.0.0.1:8080:8080
      - 127.0.0.1:8081:8081
    volumes:
      - data:/data
      - ./tls:/etc/usher/tls:ro

  n1:
    <<: *nats
    environment:
      <<: *nats-environment
      USHER_NATS_NAME: n1
      USHER_NATS_ROUTE_ADVERTISE: n1:6222
    ports: ["127.0.0.1:4231:4222"]
    volumes: ["./nats:/etc/usher-nats:ro", "n1:/data"]

  n2:
    <<: *nats
    environment:
      <<: *nats-environment
      USHER_NATS_NAME: n2
      USHER_NATS_ROUTE_ADVERTISE: n2:6222
    ports: ["127.0.0.1:4232:4222"]
    volumes: ["./nats:/etc/usher-nats:ro", "n2:/data"]

  n3:
    <<: *nats
    environment:
      <<: *nats-environment
      USHER_NATS_NAME: n3
      USHER_NATS_ROUTE_ADVERTISE: n3:6222
    ports: ["127.0.0.1:4233:4222"]
    volumes: ["./nats:/etc/usher-nats:ro", "n3:/data"]

  node1:
    <<: *node
    command: [serve, --name=node1, --local-copy=/data/local-copy]
    volumes: ["node1:/data"]
    ports: ["127.0.0.1:8091:8081"]

  node2:
    <<: *node
    command: [serve, --name=node2, --local-copy=/data/local-copy]
    volumes: ["node2:/data"]
    ports: ["127.0.0.1:8092:8081"]

  # Further nodes, for --scale. They publish no port, and generate their names. They keep no local
  # copy of the snapshots, because a removed container would leave it behind, beyond erasure's reach.
  node:
    <<: *node
    command: [serve]
    deploy: {replicas: 0}

  gateway:
    <<: *usher
    profiles: [cluster]
    depends_on:
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
    command: [gateway, "--listen=0.0.0.0:8080", --log-format=json]
    environment:
      USHER_NATS: *servers
      USHER_USER: gateway
      USHER_PASSWORD: ${USHER_GATEWAY_PASSWORD:-}
      USHER_COUNTRY_HEADER: ${USHER_COUNTRY_HEADER:-}
    ports: ["127.0.0.1:8090:8080"]

  prometheus:
    profiles: [observe]
    image: prom/prometheus:v3.7.3
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9090/-/ready"]
      interval: 5s
      start_period: 5m
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus
    restart: unless-stopped

  grafana:
    profiles: [observe]
    image: grafana/grafana:12.2.0
    depends_on:
      prometheus: {condition: service_healthy}
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 5s
      start_period: 5m
    environment:
      # Anonymous users can view; only admin can edit.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-admin}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/usher.json
    ports:
      - 127.0.0.1:3000:3000
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro
    restart: unless-stopped

volumes:
  data:
    name: ${USHER_DATA_VOLUME:-${COMPOSE_PROJECT_NAME}_data}
  n1:
  n2:
  n3:
  node1:
  node2:
  prometheus:
