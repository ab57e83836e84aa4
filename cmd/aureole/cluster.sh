#!/bin/sh
# What "make cluster" runs: three nodes on this machine, each a simulated host (host.sh) with a directory of its own.
# Usage: cluster.sh BINARY [DIRECTORY]. Ctrl-C stops the nodes and removes the network. The next run reuses their data.
# With AUREOLE_HYPERVISOR=off they run no instances, and nothing is installed.
# With VITESS=DIRECTORY ("make cluster WHAT=vitess") their index is in a Vitess on further simulated machines (vitess.sh).
# With CEPH=DIRECTORY ("make cluster WHAT=ceph") their volumes are in a Ceph with three OSDs (ceph.sh).
set -eu
bin=$1 dir=${2:-data-cluster} net=198.19.254 public=198.19.253.0/24 bridge=aureole-demo
here=$(dirname "$0")

[ "$(id -u)" = 0 ] || { echo "make cluster needs root, for namespaces" >&2; exit 1; }
if [ -z "${AUREOLE_HYPERVISOR:-}" ]; then
	export AUREOLE_HYPERVISOR=libvirt
	sh "$here/../../hypervisor/setup.sh" || AUREOLE_HYPERVISOR=off
fi
command -v ip >/dev/null || { echo "make cluster needs the program ip (Debian: apt-get install iproute2)" >&2; exit 1; }
ip link add $bridge address 02:00:c6:13:fe:fe type bridge ||
	{ echo "is another make cluster running? If not: ip link delete $bridge" >&2; exit 1; }

stop() {
	trap '' INT TERM HUP
	for n in 1 2 3; do sh "$here/host.sh" off "$dir/$n"; done
	[ -z "${VITESS:-}" ] || sh "$here/vitess.sh" "$VITESS" down
	[ -z "${CEPH:-}" ] || sh "$here/ceph.sh" "$CEPH" down
	ip link delete $bridge
}
trap stop EXIT
trap exit INT TERM HUP
ip address add $net.254/24 dev $bridge
ip link set $bridge up
ip route add $public dev $bridge
index=
if [ -n "${VITESS:-}" ]; then
	echo "Starting Vitess with two shards of three MySQL servers each. That takes about a minute."
	sh "$here/vitess.sh" "$VITESS" up $bridge $net
	index="--index-store '$(cat "$VITESS/url")'"
fi
if [ -n "${CEPH:-}" ]; then
	echo "Starting Ceph with one monitor and three OSDs."
	sh "$here/ceph.sh" "$CEPH" up $net.254:3300 3
fi

start() { # number, token
	if [ -d "$dir/$1/store" ]; then # from a version in which the nodes were not simulated hosts
		mv "$dir/$1" "$dir/data" && mkdir "$dir/$1" && mv "$dir/data" "$dir/$1/"
	fi
	mkdir -p "$dir/$1"
	cat >"$dir/$1/on" <<END
sh "$here/host.sh" off "$dir/$1"
export AUREOLE_HYPERVISOR=$AUREOLE_HYPERVISOR
sh "$here/host.sh" on "$dir/$1" $bridge $bridge$1 $net.$1/24 $net.254
setsid sh "$here/host.sh" run "$dir/$1" "$bin" serve --data "$dir/$1/data" --listen $net.$1:9000 --trust-plain-http --node-name member$1 \\
	--public-addresses $public $index >>"$dir/$1.log" 2>&1 &
echo \$! >"$dir/$1/server"
END
	AUREOLE_JOIN=${2:-} sh -e "$dir/$1/on"
}
await() {
	until sleep 0.3; "$bin" cluster status --data "$dir/$1/data" >/dev/null 2>&1; do
		[ -e "/proc/$(cat "$dir/$1/server")/exe" ] || { tail -n 5 "$dir/$1.log" >&2; exit 1; }
	done
}

[ -d "$dir/1" ] || "$bin" cluster init --data "$dir/1/data" >/dev/null # only once: a wiped member1 must not found again
start 1
for n in 2 3; do
	if [ -d "$dir/$n/data/store" ] || [ -d "$dir/$n/store" ]; then start $n; continue; fi
	await $((n - 1))
	start $n "$("$bin" cluster token --data "$dir/1/data")"
done
await 3
await 1
if [ -n "${CEPH:-}" ]; then
	"$bin" admin ceph add ceph --pool volumes --monitors $net.254:3300 --key-file "$CEPH/key" --data "$dir/1/data"
	"$bin" admin volume map default ceph --data "$dir/1/data" >/dev/null
fi
image=
[ "$AUREOLE_HYPERVISOR" != libvirt ] || image=$("$bin" image tiny --data "$dir/1/data") || true
for _ in $(seq 20); do "$bin" cluster status --data "$dir/1/data" | grep -q 'may fail' && break; sleep 0.5; done
"$bin" cluster status --data "$dir/1/data"
cat <<END

  In another shell:
    eval "\$($bin env --data $dir/1/data)"
    aws s3 mb s3://my-bucket && aws s3 sync docs s3://my-bucket
END
[ -z "$image" ] || cat <<END
    (umask 077; aws ec2 create-key-pair --key-name demo --key-type ed25519 --query KeyMaterial --output text >$dir/demo.pem)
    aws ec2 authorize-security-group-ingress --group-name default --protocol tcp --port 22 --cidr 0.0.0.0/0
    aws ec2 run-instances --image-id $image --instance-type t3.nano --key-name demo --count 3
    aws ec2 describe-instances --query 'Reservations[].Instances[].PublicIpAddress'
    ssh -i $dir/demo.pem root@ADDRESS    # the guests reach each other, but not the internet
END
cat <<END
    $bin cluster status --data $dir/1/data
    sh $here/host.sh off $dir/2    # cuts the power of member2
    sh $dir/2/on
END
[ -z "${CEPH:-}" ] || cat <<END
    sh $here/ceph.sh $CEPH rbd ls -l volumes
    sh $here/ceph.sh $CEPH off osd.1    # kills an OSD; "on" starts it again
END
[ -z "$index" ] || cat <<END
    vitess() { sh $here/vitess.sh $VITESS "\$@"; }
    vitess ctl GetTablets    # the machines 11 to 13 and 21 to 23, and which of them are primaries
    vitess sql 11 'SELECT COUNT(*) FROM vt_aureole.kv'
    vitess off 11    # kills a machine; if it was a primary, a replica takes over
    vitess on 11    # or "vitess replace 11"; see docs/reference/vitess.md
END
cat <<END

  The logs are in $dir${VITESS:+ and $VITESS}${CEPH:+ and $CEPH}. Ctrl-C turns all nodes off.
END
while sleep 1; do :; done
