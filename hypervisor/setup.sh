#!/bin/sh
# Prepares a Debian host to run VMs: installs libvirt, qemu and their companions, and starts the daemons, with systemd
# or, in containers without systemd, directly. It can be run again at any time, and leaves installed things alone.
#
#   setup.sh plan   prints what it would change, one line each; needs no root; fails if the host cannot run VMs
#   setup.sh        makes the changes, as root, and records them (journal.sh); if one fails, it undoes those of this run
set -eu
. "$(dirname "$0")/journal.sh"

command -v apt-get >/dev/null || fail "This is no Debian; install libvirt, qemu, qemu-img and iproute2 by hand."
[ "$(dpkg --print-architecture)" = amd64 ] || fail "Virtual machines are set up on amd64 only."

missing=
for name in libvirt-daemon-system qemu-system-x86 qemu-utils ovmf iproute2 nftables e2fsprogs openssh-client procps; do
	[ "$(status_of $name)" = installed ] || missing="$missing $name"
done
# shellcheck disable=SC2086 # the list is meant to be split
apt_install() { LC_ALL=C apt-get -o Acquire::Retries=3 install "$@" --no-install-recommends --no-remove $missing; }

# Containers lack what udev sets up elsewhere. With other permissions on /dev/kvm, libvirt probes the emulator again
# for every request, which takes seconds each time.
kvm_is_closed() {
	[ -e "$root/dev/kvm" ] || return 1
	case $(stat -c %g:%A "$root/dev/kvm") in "$(getent group kvm | cut -d: -f3)":????rw*) return 1 ;; esac
}

socket=$root/var/run/libvirt/libvirt-sock
responds() {
	[ -e "$socket" ] || return 1
	if [ "$(id -u)" = 0 ] && command -v virsh >/dev/null; then
		virsh -q -c qemu:///system version >/dev/null 2>&1
	else # virsh would ask other users for a password
		[ -d "$root/run/systemd/system" ] || pgrep -x libvirtd >/dev/null
	fi
}

if [ "${1:-}" = plan ]; then
	if [ -n "$missing" ]; then
		all=$(apt_install -s 2>/dev/null | grep -c '^Inst ') && all=" ($all packages in all)" || all=
		echo "update apt's lists, and install with what they need$all:$missing"
	fi
	[ -e "$root/dev/net/tun" ] || echo "create /dev/net/tun"
	if kvm_is_closed; then echo "let the group kvm use /dev/kvm"; fi
	responds || echo "start the daemons libvirtd and virtlogd, which keep running"
	exit 0
fi

[ "$(id -u)" = 0 ] || fail "Virtual machines need root."

[ ! -e "$journal" ] || first=$(($(wc -l <"$journal") + 1))
roll_back() {
	trap '' INT TERM HUP
	say "Undoing the changes of this run."
	[ -z "$(entries package)" ] || dpkg --configure -a >&2 || true # apt refuses to work after an interrupted dpkg
	undo_setup || say 'Not all could be undone; "make uninstall" tries again.'
}
trap roll_back EXIT
trap 'exit 1' INT TERM HUP

if [ -n "$missing" ]; then
	say "==> Updating apt's lists"
	apt-get -o Acquire::Retries=3 update -q >&2 || say "apt-get update failed; going on with the lists that are there."
	steps=$(apt_install -s) || fail "apt cannot install$missing."
	for name in $(echo "$steps" | sed -n 's/^Inst \([^ ]*\) (.*/\1/p'); do # upgrades have the old version in [ ]
		if [ "$(status_of "$name")" = config-files ]; then note package "$name" remove; else note package "$name" purge; fi
	done
	say "==> Installing$missing"
	apt_install -y -q >&2 || fail "apt-get install has failed."
fi

if [ ! -e "$root/dev/net/tun" ]; then
	if [ -d "$root/dev/net" ]; then note tun; else note tun directory; fi
	mkdir -p "$root/dev/net"
	mknod -m 666 "$root/dev/net/tun" c 10 200 || fail "There are no tap devices: /dev/net/tun cannot be created."
fi
if kvm_is_closed && gid=$(getent group kvm | cut -d: -f3 | grep .); then
	note kvm "$(stat -c %g "$root/dev/kvm")" "$(stat -c %a "$root/dev/kvm")"
	chgrp "$gid" "$root/dev/kvm" && chmod g+rw "$root/dev/kvm" || true # guests also run without KVM
fi

if ! responds; then
	say "==> Starting libvirtd"
	if [ -d "$root/run/systemd/system" ]; then
		for unit in libvirtd.socket libvirtd-ro.socket libvirtd-admin.socket libvirtd.service \
			virtlogd.socket virtlogd-admin.socket virtlogd.service; do
			systemctl -q is-active $unit || note unit $unit
		done
		systemctl start virtlogd.socket libvirtd || fail 'libvirtd does not start; see "journalctl -u libvirtd".'
	else
		for name in virtlogd libvirtd; do
			! pgrep -x $name >/dev/null || continue
			$name -d || fail "$name does not start; run \"$name\" as root to see why."
			note daemon $name "$(cat "$root/run/$name.pid")"
		done
	fi
	n=0
	until responds; do
		[ $((n += 1)) -le 60 ] || fail "libvirtd does not respond at $socket."
		sleep 0.5
	done
fi
trap - EXIT
