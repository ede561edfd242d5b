# An image with nothing in it but the usher program. From the repository's root:
#
#   docker build -f deploy/Dockerfile -t usher .

FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o /out/usher ./cmd/usher \
 && mkdir /out/data /out/root \
 && mkdir -m 1777 /out/root/tmp
RUN sh deploy/licenses.sh /out/root/usr/share/licenses/usher linux

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/usher /usr/local/bin/usher
# A new volume takes over this folder's owner; without it a user who is not
# root could not write there.
COPY --from=build --chown=65532:65532 /out/data /data
# The licenses, and /tmp.
# Syncs, imports and the demo write to /tmp. A tmpfs mounted there belongs to root and
# takes this folder's mode, which COPY preserves only for a folder inside its source.
COPY --from=build /out/root /
# The default state folder of `usher sync`. Mount a volume there to keep it.
COPY --from=build --chown=65532:65532 /out/data /usher-sync
USER 65532:65532
VOLUME /data
EXPOSE 4222 8080 8081
# Asks /readyz of whichever node or gateway the container runs. A start may include a migration.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m CMD ["/usr/local/bin/usher", "health", "--pid", "1"]
ENTRYPOINT ["/usr/local/bin/usher"]
# To try it:
#
#   docker run -p 127.0.0.1:4222:4222 usher
#   docker run -it --network host usher demo
#
# The demo's shop and console listen on loopback, so it needs the host network.
#
# With --open, any client has full access. Before exposing the port
# (-p 4222:4222), set operator credentials (USHER_TOKEN, or USHER_USER and
# USHER_PASSWORD), USHER_TLS_CERT and USHER_TLS_KEY. USHER_PRODUCER_PASSWORD and
# USHER_SUBSCRIBER_PASSWORD enable those roles. Set any flag as USHER_<FLAG>.
# To use a separate NATS server:
#
#   docker run usher serve --nats tls://HOST:4222 --http 0.0.0.0:8081
CMD ["serve", "--data", "/data", "--listen", "0.0.0.0:4222", "--open", "--http", "0.0.0.0:8081", "--log-format", "json"]
