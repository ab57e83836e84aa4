# The journal of what "make run" has changed on this machine, and the code that undoes it. Scripts source this file.
#
# A line is written before its change is made, so undoing must work if the change was not made. Tabs separate the fields:
#
#   guests PREFIX DATA INSTANCES   a server ran guests from these directories
#   acl GID FILE                   the server may give the group an entry in the access control list
#   owner UID:GID DIRECTORY        it was given to root
#   directory DIRECTORY            it was created
#   daemon NAME PID                it was started without systemd; this line is written afterwards
#   unit NAME                      it was started by systemd
#   kvm GID MODE                   /dev/kvm had these
#   tun [directory]                /dev/net/tun was created, and its directory too
#   package NAME purge|remove      it was installed; "remove" keeps configuration files that were there before

root=${AUREOLE_TEST_ROOT:-} # tests give a directory that stands for /
state=$root/var/lib/aureole-setup
journal=$state/changes
tab=$(printf '\t')
PATH=$PATH:/usr/sbin:/sbin
export DEBIAN_FRONTEND=noninteractive

say() { printf '%s\n' "$*" >&2; }
fail() { say "$*"; exit 1; }

# confirm QUESTION asks on a terminal. Without one, root goes on, but nobody becomes root unasked.
confirm() {
	[ "${YES:-}" != 1 ] || return 0
	if [ ! -t 0 ]; then
		[ "$(id -u)" != 0 ] || return 0
		say "There is no terminal to ask on; YES=1 agrees."
		return 1
	fi
	printf '%s [y/N] ' "$1" >&2
	read -r reply || reply=
	case $reply in y | Y | yes | Yes) ;; *) return 1 ;; esac
}

# as_root SCRIPT ARGUMENT... replaces this process with a script that runs as root, with the user's settings.
as_root() {
	export YES=1 AGREED=1
	names=$(env | sed -n 's/^\(AUREOLE_[A-Z0-9_]*\)=.*/\1,/p' | tr -d '\n')
	exec sudo --preserve-env="${names}YES,AGREED" sh "$@"
}

# note FIELD... adds a line to the journal, unless it has that line.
note() {
	line=$(IFS=$tab && printf '%s' "$*")
	! grep -qsxF -- "$line" "$journal" || return 0
	(umask 022 && mkdir -p "$state" && printf '%s\n' "$line" >>"$journal")
	sync "$journal"
}

# entries KIND prints the other fields of the lines of a kind, from the line $first on.
first=1
entries() { [ ! -e "$journal" ] || tail -n "+$first" "$journal" | sed -n "s/^$1\($tab\|\$\)/ /p" | cut -c2-; }

# forget KIND removes the lines that entries prints, and the journal with its last line.
forget() {
	[ -e "$journal" ] || return 0
	(umask 022 && sed "$first,\$ { /^$1\($tab\|\$\)/d }" "$journal" >"$journal.new") && mv "$journal.new" "$journal"
	[ -s "$journal" ] || rm -r "$state"
}

# status_of PACKAGE prints installed, config-files, not-installed, or the state of an unfinished installation.
status_of() { dpkg-query -W -f '${db:Status-Status}\n' "$1" 2>/dev/null | head -n 1 | grep . || echo not-installed; }

# takes_others PACKAGE... reports whether removing the packages would remove one that is not among $ours.
takes_others() {
	for other in $(apt-get -s remove "$@" | sed -n 's/^Remv \([^ ]*\).*/\1/p'); do
		case " $ours " in *" $other "*) ;; *) return 0 ;; esac
	done
	return 1
}

undo_packages() {
	ours= purged= removed=
	for name in $(entries package | cut -f1); do
		[ "$(status_of "$name")" = not-installed ] || ours="$ours $name"
	done
	[ -n "$ours" ] || return 0
	needed=false
	# shellcheck disable=SC2086 # lists are meant to be split
	if takes_others $ours; then needed=true; fi
	for name in $ours; do
		if $needed && takes_others "$name"; then
			say "$name stays, because a package that was installed later needs it."
		elif entries package | grep -qxF "$name${tab}remove"; then
			removed="$removed $name"
		else
			purged="$purged $name"
		fi
	done
	# shellcheck disable=SC2086
	[ -z "$removed$purged" ] || { apt-get remove -y -q $removed $purged >&2 && { [ -z "$purged" ] || dpkg --purge $purged >&2; }; }
}

undo_daemons() {
	entries daemon | tac | while IFS=$tab read -r name pid; do
		[ "$(cat "/proc/$pid/comm" 2>/dev/null)" = "$name" ] || continue # it has ended
		kill "$pid" || exit
		n=0
		while [ -e "/proc/$pid/exe" ]; do
			[ $((n += 1)) -le 300 ] || fail "$name (process $pid) does not end."
			sleep 0.1
		done
	done
}

undo_units() {
	for unit in $(entries unit); do
		if systemctl -q is-active "$unit"; then systemctl stop "$unit" || return; fi
	done
}

undo_kvm() {
	entries kvm | head -n 1 | while IFS=$tab read -r gid mode; do
		[ ! -e "$root/dev/kvm" ] || { chgrp "$gid" "$root/dev/kvm" && chmod "$mode" "$root/dev/kvm"; } || exit
	done
}

undo_tun() {
	[ "$(entries tun | wc -l)" = 0 ] || rm -f "$root/dev/net/tun" || return
	[ -z "$(entries tun)" ] || rmdir "$root/dev/net" 2>/dev/null || true
}

# undo_setup undoes what setup.sh has changed. After a failure, the journal has what is left to undo.
undo_setup() {
	undo_daemons && forget daemon && undo_units && forget unit && undo_kvm && forget kvm && undo_tun && forget tun &&
		undo_packages && forget package
}
