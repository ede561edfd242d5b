#!/bin/bash
# A box is a throwaway Linux host: an overlay on the base, with its own processes, mounts and cgroups, and a network
# that has only loopback. The machine's kernel settings are read-only in it.
#
#   box.sh start DIR BASE [unified]   prints "ready", and lasts until its input ends; then it removes DIR
#   box.sh run DIR COMMAND...
#
# In the box, /share is DIR/share, /state is a folder that can hold overlays, and /lower is BASE, read-only.
# With "unified", it shows only the cgroup v2 tree, which systemd needs.
set -euo pipefail
PATH=$PATH:/usr/sbin
verb=$1 dir=$2
shift 2

# The box's cgroups lie below the caller's, whose limits still hold.
make_cgroups() {
	local controllers path tree group
	while IFS=: read -r _ controllers path; do
		tree=/sys/fs/cgroup/${controllers#name=}
		[[ -n $controllers ]] || tree=$(findmnt --first-only --noheadings --types cgroup2 --output TARGET)
		group=$tree${path%/}/$(basename "$dir")
		mkdir "$group"
		echo "$group" >>"$dir/cgroups"
		if [[ $controllers == cpuset ]]; then
			cat "$group/../cpuset.cpus" >"$group/cpuset.cpus"
			cat "$group/../cpuset.mems" >"$group/cpuset.mems"
		fi
	done </proc/self/cgroup
}

join_cgroups() {
	local group
	while read -r group; do echo "$BASHPID" >"$group/cgroup.procs"; done <"$dir/cgroups"
}

# A cgroup is busy until its last process has ended.
remove() {
	local group
	while read -r group; do
		for _ in {1..300}; do
			find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && continue 2
			sleep 0.1
		done
		echo "cannot remove the cgroup $group" >&2
		exit 1
	done <"$dir/cgroups"
	rm -rf --one-file-system "$dir"
}

# Only the settings of the box's own network are writable.
mount_kernel() {
	mount -t proc proc proc
	mount --bind proc/sys/net proc/sys/net
	mount --rbind proc/sys proc/sys
	mount -o remount,bind,ro proc/sys
	mount -t sysfs -o ro sysfs sys
}

mount_cgroups() {
	local controllers
	if [[ $1 == unified ]] || ! grep -q :memory: /proc/self/cgroup; then
		mount -t cgroup2 cgroup2 sys/fs/cgroup
		return
	fi
	mount -t tmpfs tmpfs sys/fs/cgroup
	while IFS=: read -r _ controllers _; do
		[[ -n $controllers && $controllers != name=* ]] || continue
		mkdir "sys/fs/cgroup/$controllers"
		mount -t cgroup -o "$controllers" cgroup "sys/fs/cgroup/$controllers"
	done </proc/self/cgroup
}

mount_devices() {
	mount -t tmpfs -o mode=755 tmpfs dev
	cp -a /dev/{null,zero,full,random,urandom,tty} dev/
	mkdir dev/{pts,shm}
	mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
	mount -t tmpfs tmpfs dev/shm
	ln -s pts/ptmx dev/ptmx
	ln -s null dev/kmsg
	ln -s /proc/self/fd dev/fd
	ln -s fd/0 dev/stdin
	ln -s fd/1 dev/stdout
	ln -s fd/2 dev/stderr
}

case $verb in
start)
	mkdir -p "$dir"/{upper,work,merged,state,share/bin}
	touch "$dir/cgroups"
	trap remove EXIT
	make_cgroups
	(
		join_cgroups
		exec unshare --mount --pid --net --uts --ipc --cgroup --fork --kill-child bash "$0" inside "$dir" "$@"
	)
	;;
inside)
	read -r pid _ </proc/self/stat # as the machine numbers it, because this /proc is still the machine's
	echo "$pid" >"$dir/pid"
	mount -t overlay overlay -o "lowerdir=$1,upperdir=$dir/upper,workdir=$dir/work" "$dir/merged"
	cd "$dir/merged"
	mkdir share state lower old
	mount --bind "$dir/share" share
	mount --bind "$dir/state" state
	mount --bind -o ro "$1" lower
	mount -t tmpfs -o mode=755 tmpfs run
	mount_kernel
	mount_cgroups "${2:-}"
	mount_devices
	echo '127.0.0.1 localhost box' >etc/hosts
	echo 'nameserver 127.0.0.1' >etc/resolv.conf
	hostname box
	pivot_root . old
	hash -r
	umount --lazy /old
	mount --make-rshared /
	ip link set lo up
	# The end of this first process ends all the others.
	exec env -i /usr/bin/tini -- /bin/sh -c 'echo ready; exec /bin/cat >/dev/null'
	;;
run)
	join_cgroups
	exec nsenter --target "$(cat "$dir/pid")" --mount --pid --net --uts --ipc --cgroup --root --wd \
		/usr/bin/env -i HOME=/root TERM=dumb PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/share/bin "$@"
	;;
esac
