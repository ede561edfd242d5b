#!/usr/bin/env bash
# Creates a test CA, a certificate per server and a client certificate for
# cluster-tls.conf:
#
#   certificates.sh DIR n1 n2 n3
#
# DIR then has ca.pem, n1.pem, n1-key.pem, ..., client.pem, client-key.pem. The
# server certificates cover their name, localhost and 127.0.0.1. All expire after
# 825 days. If DIR has a CA, only missing certificates are added. Needs openssl.
set -euo pipefail
if [ $# -lt 2 ]; then
  sed -n '2,5s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" >&2
  exit 2
fi
dir=$1
shift
days=825
umask 077
mkdir -p "$dir"
cd "$dir"

key() { openssl genpkey -quiet -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1"; }

if [ ! -e ca-key.pem ]; then
  key ca-key.pem
  openssl req -x509 -new -key ca-key.pem -days "$days" -subj "/CN=Usher NATS authority" \
    -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign,cRLSign -out ca.pem
fi

# sign NAME USAGE ALTERNATIVES
sign() {
  [ -e "$1.pem" ] && return
  key "$1-key.pem"
  openssl req -new -key "$1-key.pem" -subj "/CN=$1" -out "$1.csr"
  printf 'extendedKeyUsage=%s\nsubjectAltName=%s\n' "$2" "$3" >"$1.ext"
  openssl x509 -req -in "$1.csr" -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days "$days" -extfile "$1.ext" -out "$1.pem" 2>/dev/null
  rm "$1.csr" "$1.ext"
}

for name in "$@"; do
  sign "$name" serverAuth,clientAuth "DNS:$name,DNS:localhost,IP:127.0.0.1"
done
sign client clientAuth DNS:client
