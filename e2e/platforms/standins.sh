#!/bin/bash
# Makes stand-ins for the base images, which a box cannot pull. Run it in a box with an engine, in the root of a
# clone, with usher and nats-server in /share/bin. doc.go says how they differ from the real ones.
set -euo pipefail
work=$(mktemp -d)

# lay_out PROGRAM makes a root folder with BusyBox, the program and its libraries.
lay_out() {
	local root=$work/$1 library
	mkdir -p "$root"/{bin,etc/ssl/certs,usr/local/bin}
	cp /usr/bin/busybox "$root/bin/"
	chroot "$root" /bin/busybox --install -s /bin
	cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
	cp "/share/bin/$1" "$root/usr/local/bin/"
	for library in $(ldd "/share/bin/$1" 2>/dev/null | grep -o '/[^ ]*'); do cp --parents -L "$library" "$root"; done
}

# load PROGRAM TAG FLAG... turns that folder into an image.
load() { tar -C "$work/$1" -c . | docker import -c 'ENV PATH=/usr/local/bin:/bin' "${@:3}" - "$2"; }

lay_out usher
cat >"$work/usher/usr/local/bin/go" <<'END'
#!/bin/sh
[ "$1" = build ] || exit 0
while [ "$1" != -o ]; do shift; done
mkdir -p "$(dirname "$2")" && ln /usr/local/bin/usher "$2"
END
chmod +x "$work/usher/usr/local/bin/go"
touch "$work/usher/LICENSE" # deploy/licenses.sh copies it from GOROOT, which this go leaves empty
load usher "$(grep -o 'golang:[^ ]*' deploy/Dockerfile)"

lay_out nats-server
load nats-server "$(grep -o 'nats:[0-9.]*-alpine' deploy/compose.yaml)" -c 'ENTRYPOINT ["nats-server"]'
rm -rf "$work"
