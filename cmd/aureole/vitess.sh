#!/bin/sh
# A Vitess cluster on this machine, for "make cluster WHAT=vitess" and the tests. The script needs root, and the programs of
# "integration/setup.sh vitess". Each simulated machine is a network namespace with a number:
#
#   1         etcd, vtctld, vtorc       11 to 13  the tablets (mysqld and vttablet) of shard -80
#   2 and 3   vtgate                    21 to 23  the tablets of shard 80-
#
# Only the MySQL ports of the vtgates are reachable from outside, with TLS and a password.
#
# Usage: vitess.sh DIRECTORY COMMAND
#   up BRIDGE NET         start all; the vtgates get NET.102 and NET.103 on BRIDGE; DIRECTORY/url is for --index-store
#   down                  kill all; the data stays
#   ctl ARGUMENT...       run vtctldclient
#   sql MACHINE STATEMENT run a statement on the mysqld of a tablet
#   add-shard TENS RANGE  start the tablets TENS1 to TENS3 for a new shard
#   remove-shard TENS     kill those tablets and erase their disks, after a reshard
#   off|on MACHINE...     kill -9, or start again
#   crash MACHINE...      kill -9 only mysqld, which mysqld_safe restarts
#   freeze|thaw MACHINE...
#   cut|join MACHINE...   machines that are cut off reach only each other; clients still reach a vtgate
#   replace MACHINE...    start a tablet with an empty disk; the tablet replays the primary's binary logs
# shellcheck disable=SC2086 # lists of flags and of processes are meant to be split
set -eu
[ $# -ge 2 ] || { sed -n 's/^# \{0,1\}//; /^Usage/,/^  replace/p' "$0" >&2; exit 2; }
dir=$(realpath -m "$1") command=$2
shift 2
programs=${AUREOLE_TEST_DATABASES:-/var/cache/aureole-databases}
name=vt$(printf %s "$dir" | sha256sum | cut -c 1-8)
net=198.19.250
# Where the machines see $dir/data. Their user may not be able to reach $dir, and the path of a socket must be short.
data=/run/aureole-vitess
server="--topo-implementation etcd2 --topo-global-server-address $net.1:2379 --topo-global-root /vitess/global
	--log-format text --remote-operation-timeout 5s"

fail() { echo "vitess.sh: $*" >&2; exit 1; }

# run MACHINE COMMAND... runs a command as the user nobody, because Vitess refuses root.
run() (
	machine=$1
	shift
	# shellcheck disable=SC2016 # expanded by the inner shell
	exec ip netns exec "$name-$machine" setsid -w sh -ec 'mount --bind "$0" "$1"; cd "$1"; shift; exec "$@"' \
		"$dir/data" $data setpriv --reuid 65534 --regid 65534 --clear-groups env -i HOME=$data USER=nobody \
		PATH="$programs/vitess:$programs/etcd/bin:$programs/mysql/bin:/usr/bin:/bin" VTROOT=$data VTDATAROOT=$data \
		VT_MYSQL_ROOT="$programs/mysql" EXTRA_MY_CNF=$data/my.cnf "$@" </dev/null
)

# daemon MACHINE COMMAND... restarts the command when it exits, as vttablet does if it cannot reach its primary.
daemon() (
	exec >>"$dir/$1-$2.log" 2>&1
	machine=$1
	shift
	run "$machine" sh -c 'while :; do "$@"; sleep 2; done' sh "$@" &
)

ctl() { run 1 vtctldclient --server $net.1:15999 "$@"; }
tablet_dir() { printf 'vt_%010d' "$1"; }
sql() { run "$1" mysql --no-defaults -u vt_dba -S "$data/$(tablet_dir "$1")/mysql.sock" -NBe "$2"; }
machines() { ip netns list | sed -n "s/^$name-\([0-9]*\).*/\1/p"; }
signal() { ip netns pids "$name-$2" | xargs -r kill "-$1" 2>/dev/null || true; }

# await COMMAND... repeats a command for up to five minutes, until it succeeds.
await() {
	deadline=$(($(date +%s) + 300))
	until output=$("$@" 2>&1); do
		[ "$(date +%s)" -lt $deadline ] || fail "gave up waiting for $*: $output; the logs are in $dir"
		sleep 0.5
	done
}

# in_parallel FUNCTION MACHINE...
in_parallel() {
	action=$1 jobs=
	shift
	for each; do "$action" "$each" & jobs="$jobs $!"; done
	for job in $jobs; do wait "$job"; done
}

# connect MACHINE makes a namespace with a link to the switch, which is in the namespace 0.
connect() {
	[ ! -e "/run/netns/$name-$1" ] || return 0
	ip netns add "$name-$1"
	ip -n "$name-0" link add "port$1" up master main type veth peer eth0 netns "$name-$1"
	ip -n "$name-$1" address add "$net.$1/24" dev eth0
	ip -n "$name-$1" link set eth0 up
	ip -n "$name-$1" link set lo up
}

on() {
	connect "$1"
	[ -z "$(ip netns pids "$name-$1")" ] || fail "machine $1 is running"
	case $1 in
	1)
		daemon 1 etcd --data-dir etcd --listen-client-urls http://$net.1:2379 --advertise-client-urls http://$net.1:2379
		await run 1 etcdctl --endpoints $net.1:2379 endpoint health
		daemon 1 vtctld $server --service-map grpc-vtctl,grpc-vtctld --port 15000 --grpc-port 15999
		await ctl GetKeyspaces
		ctl GetCellInfo zone >/dev/null 2>&1 ||
			ctl AddCellInfo --root /vitess/zone --server-address $net.1:2379 zone >/dev/null
		daemon 1 vtorc $server --cell zone --port 16000 --instance-poll-time 1s --wait-replicas-timeout 10s \
			--topo-information-refresh-duration 3s --change-tablets-with-errant-gtid-to-drained
		;;
	2 | 3)
		daemon "$1" vtgate $server --cell zone --cells-to-watch zone --tablet-types-to-wait PRIMARY \
			--bind-address "$net.$1" --port 15000 --transaction-mode SINGLE --tablet-refresh-interval 5s \
			--healthcheck-timeout 15s \
			--mysql-server-port 3306 --mysql-auth-server-static-file users.json --mysql-server-ssl-cert server.crt \
			--mysql-server-ssl-key server.key --mysql-server-require-secure-transport
		await run "$1" mysql --defaults-file=client.cnf -e 'SHOW TABLES' aureole
		;;
	*)
		step=init files=$dir/data/$(tablet_dir "$1")
		if [ -e "$files/initialized" ]; then step=start; else rm -rf "$files"; fi
		rm -f "$files"/mysql.sock* "$files/mysql.pid"
		run "$1" mysqlctl --tablet-uid "$1" --mysql-port 3306 $step >>"$dir/$1-mysqlctl.log" 2>&1 ||
			fail "mysqld has not started; see $dir/$1-mysqlctl.log"
		touch "$files/initialized"
		daemon "$1" vttablet $server --tablet-path "zone-$1" --tablet-hostname "$net.$1" --init-keyspace aureole \
			--init-shard="$(cat "$dir/shard-${1%?}")" --init-tablet-type replica --port 15000 --grpc-port 15999 \
			--service-map grpc-queryservice,grpc-tabletmanager,grpc-updatestream --health-check-interval 2s \
			--queryserver-config-transaction-cap 300
		;;
	esac
}

is_off() { signal KILL "$1" && [ -z "$(ip netns pids "$name-$1")" ]; }
off() { signal STOP "$1" && await is_off "$1"; } # stopped first, so that no process reacts to the end of another
erase() { off "$1" && rm -rf "${dir:?}/data/$(tablet_dir "$1")"; }
replace() { erase "$1" && on "$1"; }

has_primary() {
	for n in 1 2 3; do
		[ "$(sql "$1$n" 'SELECT @@rpl_semi_sync_source_enabled AND NOT @@read_only')" != 1 ] || return 0
	done
	return 1
}

start_shard() {
	in_parallel on "${1}1" "${1}2" "${1}3"
	await has_primary "$1"
}

configure() { # NET
	mkdir -p "$dir/data"
	chmod 700 "$dir"
	openssl rand -hex 16 >"$dir/password"
	password=$(cat "$dir/password")
	echo "{\"aureole\": [{\"Password\": \"$password\", \"UserData\": \"aureole\"}]}" >"$dir/data/users.json"
	printf '[client]\nhost=127.0.0.1\nuser=aureole\npassword=%s\n' "$password" >"$dir/data/client.cnf"
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=vtgate \
		-addext "subjectAltName=IP:$1.102,IP:$1.103" -keyout "$dir/data/server.key" -out "$dir/data/server.crt" 2>/dev/null
	cat >"$dir/data/my.cnf" <<-END
		# A replica syncs a commit before the acknowledgement, and keeps the commit when it restarts.
		sync_relay_log = 1
		relay_log_recovery = 0
		# "replace" needs all binary logs, because this cluster has no backups.
		binlog_expire_logs_seconds = 0
		# Spinning doubles the CPU of a commit when the servers share a few cores.
		innodb_log_writer_threads = OFF
		innodb_spin_wait_delay = 0
		innodb_sync_spin_loops = 0
		innodb_log_wait_for_flush_spin_hwm = 0
	END
	chown -R 65534:65534 "$dir/data"
	echo -80 >"$dir/shard-1"
	echo 80- >"$dir/shard-2"
}

up() { # BRIDGE NET
	[ -x "$programs/vitess/vtgate" ] || fail 'Vitess is not installed; run "make setup WHAT=vitess"'
	[ -z "$(machines)" ] || fail "Vitess is running; stop it with: sh $0 $dir down"
	[ -e "$dir/url" ] || configure "$2"
	echo "mysql://aureole@$2.102/aureole?fallback=$2.103:3306&tls-ca=$dir/data/server.crt&password-file=$dir/password" \
		>"$dir/url"
	mkdir -p $data
	ip netns add "$name-0"
	for switch in main isolated; do ip -n "$name-0" link add $switch up type bridge; done
	on 1
	ctl GetKeyspace aureole >/dev/null 2>&1 || ctl CreateKeyspace --durability-policy semi_sync aureole >/dev/null
	ctl ApplyVSchema --vschema '{"sharded": true, "vindexes": {"xxhash": {"type": "xxhash"}},
		"tables": {"kv": {"column_vindexes": [{"column": "shard", "name": "xxhash"}]}}}' aureole >/dev/null
	shards=$(cd "$dir" && echo shard-* | sed s/shard-//g)
	in_parallel start_shard $shards
	for gate in 2 3; do
		connect $gate
		ip link add "$name-$gate" up master "$1" type veth peer eth1 netns "$name-$gate"
		ip -n "$name-$gate" address add "$2.10$gate/24" dev eth1
		ip -n "$name-$gate" link set eth1 up
	done
	in_parallel on 2 3
}

down() {
	all=$(machines)
	for each in $all; do signal STOP "$each"; done
	in_parallel off $all
	for gate in 2 3; do ip link delete "$name-$gate" 2>/dev/null || true; done
	for each in $all; do ip netns delete "$name-$each"; done
}

[ "$(id -u)" = 0 ] || fail "needs root, for namespaces"
case $command in
up | down | ctl | sql) "$command" "$@" ;;
add-shard) echo "$2" >"$dir/shard-$1" && start_shard "$1" ;;
remove-shard) rm "$dir/shard-$1" && in_parallel erase "${1}1" "${1}2" "${1}3" ;;
on | off | replace) in_parallel "$command" "$@" ;;
crash) for each; do kill -KILL "$(cat "$dir/data/$(tablet_dir "$each")/mysql.pid")"; done ;;
freeze) for each; do signal STOP "$each"; done ;;
thaw) for each; do signal CONT "$each"; done ;;
cut) for each; do ip -n "$name-0" link set "port$each" master isolated; done ;;
join) for each; do ip -n "$name-0" link set "port$each" master main; done ;;
*) fail "unknown command $command" ;;
esac
