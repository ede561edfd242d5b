#!/bin/bash
# Installs the files of every box into LAB/root: Debian with Docker, systemd and Wine. It needs root and debootstrap,
# and uses the Debian mirror of this machine's apt. LAB/ready records that it is complete.
#
#   base.sh LAB
set -euo pipefail
PATH=$PATH:/usr/sbin
lab=$(realpath -m "$1")
root=$lab/root
packages=(
	busybox-static ca-certificates curl iproute2 iptables jq openssl procps tini
	containerd docker.io docker-buildx docker-cli docker-compose runc
	dbus systemd systemd-container
	wine wine64
)

# The installers' mounts and processes end with these namespaces, also after a failure.
if [[ $$ != 1 ]]; then
	exec unshare --mount --pid --uts --ipc --fork --kill-child --mount-proc bash "$0" "$lab"
fi

# shellcheck disable=SC2016 # apt expands it
mirrors=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Identifier: Packages')
if [[ -z $mirrors ]]; then
	echo "This machine's apt knows no Debian mirror. On Debian, run apt-get update first." >&2
	exit 1
fi

mkdir -p "$lab"
rm -rf --one-file-system "$root" "$lab/ready"
debootstrap --variant=minbase trixie "$root" "${mirrors%%$'\n'*}" >"$lab/base.log"

# No package starts its service.
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
printf 'force-unsafe-io\npath-exclude /usr/share/doc/*\npath-exclude /usr/share/locale/*\n' >"$root/etc/dpkg/dpkg.cfg.d/box"
mount -t proc -o ro proc "$root/proc"
DEBIAN_FRONTEND=noninteractive chroot "$root" apt-get install -y -qq --no-install-recommends "${packages[@]}" >>"$lab/base.log"
chroot "$root" apt-get clean
touch "$lab/ready"
