#!/bin/sh
# Simulates a host, for "make cluster" and integration/hosts: network, mount and UTS namespaces with a libvirtd of their own.
# DIRECTORY is the host's disk. The host cannot see the sibling directories.
#
#   host.sh on DIRECTORY BRIDGE LINK ADDRESS/BITS GATEWAY    boots it; LINK is its name, and that of its port on the bridge
#   host.sh run DIRECTORY COMMAND...                         runs a command on it
#   host.sh off DIRECTORY                                    cuts its power: kills all its processes
set -eu
verb=$1 dir=$(realpath -m "$2")
shift 2

# booted sets pid to the process that holds the namespaces.
booted() {
	[ -s "$dir/pid" ] && read -r pid <"$dir/pid" && cmp -s "/proc/$pid/root/run/host/boot_id" "$dir/boot_id"
}

case $verb in
on)
	mkdir -p "$dir"
	rm -f "$dir/pid"
	setsid unshare --mount --net --uts sh "$0" boot "$dir" "$2" </dev/null >>"$dir/host.log" 2>&1 &
	until booted; do
		kill -0 $! || { cat "$dir/host.log" >&2; exit 1; }
		sleep 0.05
	done
	mac=02$(echo "$2" | md5sum | cut -c1-10 | sed 's/../:&/g')
	ip link add "$2" type veth peer name eth0 address "$mac" netns "$pid"
	ip link set "$2" master "$1" up
	nsenter -t "$pid" -n sh -ec "ip link set lo up; ip address add $3 dev eth0; ip link set eth0 up; ip route add default via $4"
	;;
boot)
	echo "$1" >/proc/sys/kernel/hostname
	mount -t sysfs sys /sys
	mount -t tmpfs -o mode=755 run /run
	mkdir /run/netns /run/host
	mount --bind "$dir" /run/host
	mount -t tmpfs -o mode=755 others "${dir%/*}"
	mkdir "$dir"
	mount --bind /run/host "$dir"
	cd "$dir"
	cat /proc/sys/kernel/random/uuid >boot_id
	mount --bind boot_id /proc/sys/kernel/random/boot_id
	# libvirtd looks up its own host name for each VM, and would wait 10 s for a name server.
	{ cat /etc/hosts; echo "127.0.1.1 $1"; } >/run/hosts
	mount --bind /run/hosts /etc/hosts
	if [ "${AUREOLE_HYPERVISOR:-}" != off ]; then
		if [ ! -d libvirt ]; then
			mkdir -p libvirt/etc libvirt/var/lib libvirt/var/log
			cp -a /var/cache/libvirt libvirt/var/cache # saves the probing of the emulator
			printf 'auth_unix_rw = "none"\nunix_sock_rw_perms = "0700"\nhost_uuid = "%s"\n' "$(cat boot_id)" >libvirt/etc/libvirtd.conf
			echo 'cgroup_controllers = []' >libvirt/etc/qemu.conf
		fi
		for d in etc var/lib var/log var/cache; do mount --bind libvirt/$d /$d/libvirt; done
		virtlogd -d
		libvirtd -d
	fi
	echo $$ >pid
	exec sleep infinity
	;;
run)
	booted || { echo "the host in $dir is off" >&2; exit 1; }
	exec nsenter -t "$pid" -m -n -u --wdns="$PWD" "$@"
	;;
off)
	booted || exit 0
	uts=$(stat -L -c %i "/proc/$pid/ns/uts")
	exec 3<"/proc/$pid/ns/uts" # so that no other namespace gets its number
	processes() { find /proc/[0-9]*/ns/uts -lname "uts:?$uts?" 2>/dev/null | cut -d/ -f3; }
	processes | xargs -r kill -STOP 2>/dev/null || true # so that no process sees another one die
	nsenter -t "$pid" -n ip link delete eth0 || true
	while [ -n "$(processes)" ]; do
		processes | xargs -r kill -KILL 2>/dev/null || true
		sleep 0.1
	done
	rm "$dir/pid"
	;;
esac
