#!/bin/sh
# What "make run" does: run.sh BINARY [ARGUMENTS OF serve...]. It says what virtual machines need on this machine, and
# asks. If the user agrees, it goes on as root: it makes and records the changes, serves, and makes the tiny image.
# Otherwise it serves without instances. If the user has chosen a hypervisor, it installs nothing.
set -eu
bin=$1
shift
top=$(cd "$(dirname "$0")/../.." && pwd)
. "$top/hypervisor/journal.sh"

settings=$("$bin" serve --inspect "$@") # wrong settings end the script before it has changed anything
setting() { printf '%s\n' "$settings" | sed -n "s/^$1=//p"; }
data=$(setting data | head -n 1) instances=$(setting instances) chosen=$(setting hypervisor)
cache=${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/aureole
[ -n "$data" ] || exec "$bin" serve "$@"                                 # --help
! "$bin" status --data "$data" >/dev/null 2>&1 || exec "$bin" serve "$@" # which says that a server runs

# closed prints the directories on the way to the disks of instances that not all users may pass through, except
# those inside the data directory.
closed() {
	at=$(realpath -m "$instances")
	while [ "$at" != / ]; do
		case $at:$(stat -c %A "$at" 2>/dev/null) in *[xt] | "$data"/*) ;; *) printf '%s\n' "$at" ;; esac
		at=$(dirname "$at")
	done
}

# of_users prints the data directories that exist and do not belong to root.
of_users() {
	setting data | while read -r dir; do
		[ ! -e "$dir/aureole-device.json" ] || [ "$(stat -L -c %u "$dir")" = 0 ] || printf '%s\n' "$dir"
	done
}

# agreed says what would change, and reports whether the user agrees to that.
agreed() {
	[ -z "${AGREED:-}" ] || return 0
	plan=$(sh "$top/hypervisor/setup.sh" plan) || return 1
	users=$(of_users)
	if ! entries guests | cut -f2 | grep -qxF -- "$data" || [ -n "$plan$users" ]; then
		say ""
		say "Virtual machines need these changes of this machine, as root:"
		{
			[ -z "$plan" ] || printf '%s\n' "$plan"
			[ -z "$users" ] || printf '%s\n' "$users" | sed 's/.*/give & to root/'
			echo "run the server as root; its data in $data then belongs to root"
			closed | sed "s/.*/let the emulators' group pass through &/"
			[ ! -e "$root/dev/kvm" ] || echo "let the emulators' group use /dev/kvm"
			echo "while guests exist: network namespaces, firewall rules, and forwarding for guests only"
			echo "download Debian packages, and make a small machine image of them in root's ~/.cache/aureole"
		} | sed 's/^/  * /' >&2
		say '"make uninstall" undoes them. Without them, S3 and IAM work, but no instance can be launched.'
	elif [ -e "$data" ] && { [ "$(id -u)" = 0 ] || command -v sudo >/dev/null; }; then
		return 0 # as before
	fi
	if [ "$(id -u)" = 0 ]; then
		confirm "Make these changes?"
	elif command -v sudo >/dev/null; then
		confirm "Go on as root, with sudo?"
	else
		say 'There is no sudo; for virtual machines, run "make run" as root.'
		return 1
	fi
}

# prepare makes the changes, and records those that the server will make.
prepare() {
	sh "$top/hypervisor/setup.sh" || fail 'Nothing is served. To serve without instances: AUREOLE_HYPERVISOR=off make run'
	note guests "$(setting prefix)" "$data" "$instances"
	of_users | while read -r dir; do
		( # Its owner can put a link to another directory in its place at any time.
			cd -P "$dir"
			[ "$(stat -c %u .)" != 0 ] || exit 0
			note owner "$(stat -c %u:%g .)" "$dir" "$(stat -c %i .)"
			chown -Rh 0:0 .
		)
	done
	for gid in $(getent group libvirt-qemu kvm | cut -d: -f3); do
		{ closed && echo "$root/dev/kvm"; } | while read -r file; do
			[ "$("$bin" acl has "$gid" "$file")" = true ] || note acl "$gid" "$file"
		done
	done
	[ -e "$cache/tinyimage" ] || note directory "$cache/tinyimage"
}

# make_image waits for the server, which takes this process over, and gives it the tiny image.
make_image() {
	until "$bin" status --data "$data" >/dev/null 2>&1; do
		kill -0 $$ 2>/dev/null || return 0
		sleep 1
	done
	new=false
	[ -e "$cache/tinyimage" ] || new=true
	! $new || say "==> Making a small machine image, which takes about a minute. The server works meanwhile."
	apt-cache show linux-image-cloud-amd64 >/dev/null 2>&1 || apt-get update -qq || true
	if image=$("$bin" image tiny --data "$data"); then
		! $new || say "==> The machine image $image is ready."
	else
		say "==> There is no machine image, for the reason above. To try again: ${SUDO_USER:+sudo }$bin image tiny --data '$data'"
	fi
}

if [ -z "$chosen" ]; then
	if agreed; then
		[ "$(id -u)" = 0 ] || as_root "$0" "$bin" "$@"
		prepare
		export AUREOLE_HYPERVISOR=libvirt
		chosen=libvirt
	else
		say "Going on without changing this machine."
	fi
fi
if [ "$chosen" = libvirt ] && [ "$(id -u)" = 0 ]; then make_image </dev/null & fi
exec "$bin" serve "$@"
