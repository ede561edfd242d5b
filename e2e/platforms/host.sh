#!/bin/bash
# Hosts that run systemd, inside a box with the unified cgroup tree. Host N is nN, at 10.77.0.N on a bridge of the box.
# It sees the box's /share, read-only, and ends with the box.
#
#   host.sh boot N
#   host.sh run N SCRIPT   runs it as root in /root, up to its first failure
set -euo pipefail
verb=$1 name=n$2 address=10.77.0.$2
dir=/state/$name

make_files() {
	local unit
	mkdir -p "$dir"/{upper,work,root}
	mount -t overlay overlay -o "lowerdir=/lower,upperdir=$dir/upper,workdir=$dir/work" "$dir/root"
	printf '127.0.0.1 localhost\n10.77.0.1 n1\n10.77.0.2 n2\n10.77.0.3 n3\n' | tee /etc/hosts >"$dir/root/etc/hosts"
	echo 'nameserver 127.0.0.1' >"$dir/root/etc/resolv.conf"
	for unit in docker.service docker.socket containerd.service {apt-daily,apt-daily-upgrade,fstrim}.timer; do
		ln -sf /dev/null "$dir/root/etc/systemd/system/$unit"
	done
}

make_network() {
	if ! ip link show lan >/dev/null 2>&1; then
		ip link add lan up type bridge
		ip address add 10.77.0.254/24 dev lan
	fi
	ip netns add "$name"
	ip link add "to-$name" master lan up type veth peer eth0 netns "$name"
	ip -n "$name" address add "$address/24" dev eth0
	ip -n "$name" link set eth0 up
	ip -n "$name" link set lo up
}

case $verb in
boot)
	make_files
	make_network
	mkdir "/sys/fs/cgroup/$name"
	echo $$ >"/sys/fs/cgroup/$name/cgroup.procs"
	setsid systemd-nspawn --boot --quiet --register=no --keep-unit --console=passive --resolv-conf=off --link-journal=no \
		--directory="$dir/root" --machine="$name" --network-namespace-path="/run/netns/$name" --bind-ro=/share \
		</dev/null >"$dir/log" 2>&1 &
	echo $! >"$dir/pid"
	;;
run)
	if ! first=$(pgrep --exact --parent "$(cat "$dir/pid")" systemd); then
		cat "$dir/log"
		exit 1
	fi
	exec nsenter --target "$first" --mount --pid --net --uts --ipc --root --wd \
		env --chdir=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin bash -euo pipefail -c "$3"
	;;
esac
