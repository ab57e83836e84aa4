#!/bin/sh
# Prepares a Debian host to run VMs: installs libvirt, qemu and their companions, and starts the daemons, with systemd
# or, in containers without systemd, directly. The script needs root. It can be run again at any time, and leaves
# installed things alone. It fails with a reason if the host cannot run VMs.
set -eu

say() { printf 'vm setup: %s\n' "$*"; }
fail() { say "$*" >&2; exit 1; }

[ "$(id -u)" = 0 ] || fail "virtual machines need root"
command -v apt-get >/dev/null || fail "this is no Debian; install libvirt, qemu, qemu-img and iproute2 by hand"
[ "$(dpkg --print-architecture)" = amd64 ] || fail "virtual machines are built for amd64 only"

# package:file pairs; a package is installed when its file is missing.
wanted="libvirt-daemon-system:/usr/sbin/libvirtd qemu-system-x86:/usr/bin/qemu-system-x86_64 qemu-utils:/usr/bin/qemu-img
	ovmf:/usr/share/OVMF/OVMF_CODE_4M.fd iproute2:/sbin/ip nftables:/usr/sbin/nft e2fsprogs:/sbin/mke2fs openssh-client:/usr/bin/ssh procps:/usr/bin/pgrep"
missing=""
for pair in $wanted; do
	[ -e "${pair#*:}" ] || missing="$missing ${pair%%:*}"
done
if [ -n "$missing" ]; then
	say "apt-get install$missing"
	export DEBIAN_FRONTEND=noninteractive
	apt-get -o Acquire::Retries=3 update -qq || say "apt-get update failed; going on with the lists that are there"
	# shellcheck disable=SC2086 # the list is meant to be split
	apt-get -o Acquire::Retries=3 install -y -qq --no-install-recommends $missing >/dev/null || fail "apt-get install failed"
fi

# Containers lack what udev sets up elsewhere. With other permissions on /dev/kvm, libvirt probes the emulator again
# for every request, which takes seconds each time.
if [ ! -e /dev/net/tun ]; then
	mkdir -p /dev/net
	mknod -m 666 /dev/net/tun c 10 200 || fail "no tap devices: /dev/net/tun is missing"
fi
if [ -c /dev/kvm ] && getent group kvm >/dev/null; then
	chgrp kvm /dev/kvm && chmod 660 /dev/kvm || true
fi

socket=/var/run/libvirt/libvirt-sock
responds() {
	[ -S "$socket" ] || return 1
	# virsh comes with libvirt-clients, which is not needed otherwise; without virsh, a running daemon is enough.
	if command -v virsh >/dev/null; then
		virsh -q -c qemu:///system version >/dev/null 2>&1
	else
		pgrep -x libvirtd >/dev/null
	fi
}
if ! responds; then
	if [ -d /run/systemd/system ]; then
		say "systemctl start libvirtd"
		systemctl start virtlogd.socket libvirtd || fail "libvirtd does not start; see journalctl -u libvirtd"
	else
		say "starting virtlogd and libvirtd"
		pgrep -x virtlogd >/dev/null || virtlogd -d || fail "virtlogd does not start; see /var/log/libvirt"
		pgrep -x libvirtd >/dev/null || libvirtd -d || fail "libvirtd does not start; see /var/log/libvirt"
	fi
	n=0
	until responds; do
		n=$((n + 1))
		[ $n -le 60 ] || fail "libvirtd does not respond at $socket"
		sleep 0.5
	done
fi
say "ready"
