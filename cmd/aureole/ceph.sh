#!/bin/sh
# A small Ceph cluster on this machine, for "make cluster WHAT=ceph" and the tests: one monitor, no manager, and OSDs in
# sparse files. It has the pool "volumes" and the user "aureole". It is not for data that matters.
#
# Usage: ceph.sh DIRECTORY COMMAND
#   up ADDRESS:PORT OSDS     create the cluster if it is new, and start it; DIRECTORY/key is the user's key
#   down                     kill all daemons; the data stays
#   off|on DAEMON...         kill -9, or start again; a daemon is mon.a or osd.N
#   freeze|thaw DAEMON...
#   ceph|rbd|rados ARGUMENT...  run a tool as the administrator
set -eu
[ $# -ge 2 ] || { sed -n 's/^# \{0,1\}//; /^Usage/,/administrator/p' "$0" >&2; exit 2; }
dir=$(realpath -m "$1") command=$2
shift 2
export CEPH_CONF="$dir/ceph.conf"

# running DAEMON sets pid. A pid file may be from before a reboot.
running() {
	[ -s "$dir/$1.pid" ] && read -r pid <"$dir/$1.pid" && grep -qsF "$CEPH_CONF" "/proc/$pid/cmdline"
}

on() { running "$1" || "ceph-${1%.*}" -c "$CEPH_CONF" -i "${1#*.}" </dev/null >>"$dir/$1.log" 2>&1; }

off() {
	running "$1" || return 0
	kill -KILL "$pid"
	while [ -n "$(find "/proc/$pid"/task/*/fd -mindepth 1 2>/dev/null)" ]; do sleep 0.05; done
}

daemons() { for data in "$dir"/*.data; do basename "$data" .data; done; }

create() {
	fsid=$(cat /proc/sys/kernel/random/uuid)
	cat >"$CEPH_CONF" <<END
[global]
fsid = $fsid
mon host = v2:$1
keyring = $dir/keyring
run dir = $dir
crash dir = $dir
admin socket =
client mount timeout = 60
auth allow insecure global id reclaim = false
osd pool default size = $(($2 < 3 ? $2 : 3))
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
[mon]
mon data = $dir/\$name.data
pid file = $dir/\$name.pid
log file = $dir/\$name.log
mon cluster log to file = false
mon data avail crit = 1
mon warn on pool no redundancy = false
mon osd reporter subtree level = osd
paxos propose interval = 0.05
[osd]
public addr = ${1%:*}
cluster addr = ${1%:*}
osd data = $dir/\$name.data
pid file = $dir/\$name.pid
log file = $dir/\$name.log
bluestore block size = 21474836480
osd memory target = 939524096
END
	ceph-authtool -C "$dir/keyring" -g -n mon. --cap mon 'allow *'
	ceph-authtool "$dir/keyring" -g -n client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *'
	# The capabilities of docs/how-to/ceph.md.
	ceph-authtool "$dir/keyring" -g -n client.aureole --cap osd 'profile rbd pool=volumes' --cap mon \
		'allow r, allow command "osd blocklist", allow command "auth import", allow command "auth rm"'
	for n in $(seq 0 $(($2 - 1))); do
		ceph-authtool "$dir/keyring" -g -n "osd.$n" --cap mon 'profile osd' --cap osd 'allow *'
	done
	monmaptool --create --clobber --fsid "$fsid" --addv a "[v2:$1]" "$dir/monmap"
	ceph-mon --mkfs -i a --monmap "$dir/monmap"
	on mon.a
	for n in $(seq 0 $(($2 - 1))); do
		uuid=$(cat /proc/sys/kernel/random/uuid)
		ceph osd new "$uuid" "$n"
		mkdir "$dir/osd.$n.data"
		ceph-osd --mkfs -i "$n" --osd-uuid "$uuid"
		on "osd.$n"
	done
	ceph osd pool create volumes 8
	timeout 300 rbd pool init volumes
	ceph-authtool "$dir/keyring" -n client.aureole -p >"$dir/key"
}

case $command in
up)
	umask 077
	mkdir -p "$dir"
	if [ ! -s "$dir/key" ]; then
		[ ! -e "$CEPH_CONF" ] || { echo "ceph.sh: $dir holds an unfinished cluster; remove it" >&2; exit 1; }
		sh "$0" "$dir" create "$@" >"$dir/create.log" 2>&1 || { tail "$dir"/*.log >&2; exit 1; }
	fi
	for daemon in $(daemons); do on "$daemon"; done
	;;
create) create "$@" ;;
down) for daemon in $(daemons); do off "$daemon"; done ;;
on | off) for daemon; do "$command" "$daemon"; done ;;
freeze) for daemon; do running "$daemon" && kill -STOP "$pid"; done ;;
thaw) for daemon; do running "$daemon" && kill -CONT "$pid"; done ;;
ceph | rbd | rados) exec "$command" "$@" ;;
*) exec sh "$0" ;;
esac
