# One Usher node with its own NATS server inside. The folder deploy/tls must
# hold server.pem and server-key.pem, readable by user 65532; for a trial:
#
#   mkdir -p deploy/tls
#   openssl req -x509 -newkey ed25519 -nodes -days 30 -subj /CN=localhost \
#     -addext subjectAltName=DNS:localhost,IP:127.0.0.1 \
#     -keyout deploy/tls/server-key.pem -out deploy/tls/server.pem
#   chmod 644 deploy/tls/server-key.pem
#   USHER_TOKEN=choose-one docker compose -f deploy/compose.yaml up --build
#
# The token grants the operator role. USHER_PRODUCER_PASSWORD and
# USHER_SUBSCRIBER_PASSWORD enable the users producer and subscriber.
#
# NATS is then on 127.0.0.1:4222 and HTTP on 127.0.0.1:8081 of this machine:
#
#   usher watch --nats tls://127.0.0.1:4222 --tls-ca deploy/tls/server.pem --token choose-one
#
# With --profile observe, before `up`, come Prometheus on 127.0.0.1:9090 with the
# alert rules, and Grafana on 127.0.0.1:3000 with the dashboard.

name: usher

services:
  usher:
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      USHER_TOKEN: ${USHER_TOKEN:?set it to a secret of your choice}
      USHER_PRODUCER_PASSWORD: ${USHER_PRODUCER_PASSWORD:-}
      USHER_SUBSCRIBER_PASSWORD: ${USHER_SUBSCRIBER_PASSWORD:-}
      USHER_TLS_CERT: /etc/usher/tls/server.pem
      USHER_TLS_KEY: /etc/usher/tls/server-key.pem
    ports:
      - 127.0.0.1:4222:4222
      - 127.0.0.1:8081:8081
    volumes:
      - data:/data
      - ./tls:/etc/usher/tls:ro
    # Time for SIGTERM's drain, as in the systemd unit.
    stop_grace_period: 60s
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]

  prometheus:
    profiles: [observe]
    image: prom/prometheus:v3.7.3
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus
    restart: unless-stopped

  grafana:
    profiles: [observe]
    image: grafana/grafana:12.2.0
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
  prometheus:
