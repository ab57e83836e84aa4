#!/bin/sh
# "make bench WHAT=page": measures one server and three nodes beside MinIO, and an ephemeral server beside moto, and
# writes the results into docs/explanation/performance.md. Arguments go to the benchmark. The script runs in an empty
# network namespace.
set -eu
ip link set lo up
ip address add 192.0.2.1 dev lo
results=bin/results
rm -rf $results
mkdir $results

cat >$results/origin.md <<END
<!-- commit $(git rev-parse HEAD) -->

All figures are from one run of version $(sh packaging/version.sh) on $(LC_ALL=C date '+%-d %B %Y'), on one machine with $(nproc) cores
($(sed -n 's/^model name\s*: //p' /proc/cpuinfo | head -n 1)) and $(awk '/^MemTotal/ { printf "%.0f", $2 / 2^20 }' /proc/meminfo) GiB of memory.
END
measure() {
	bin/bench -minio bin/minio/bin/minio -node-ip 192.0.2.1 -rounds 3 -duration 10s -prefill 50000 -objects 20000 "$@"
}
main=put-4k,get-4k,prune,put-1m,put-64m,get-64m
measure -json $results/1.json -only put,get,head,prune,mixed,multipart,list "$@"
measure -json $results/1-tls.json -only $main -tls "$@"
measure -json $results/3.json -only $main,copy-64m -nodes 3 "$@"
measure -json $results/3-tls.json -only $main -nodes 3 -tls "$@"
# The last run, because the delay changes the namespace's routing rules for good.
measure -json $results/3-delay.json -only $main -nodes 3 -tls -delay 2ms "$@"
bin/moto/bin/python integration/bench/moto/compare.py "$AUREOLE_TEST_BINARY" >$results/moto.md
bin/bench -page $results
