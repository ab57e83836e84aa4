#!/bin/sh
# Breaks each kind of rule, and checks that a test says so. The files of the repository are not changed.
# Usage, as root and in its root: mutants.sh [PATTERN of the names]
set -eu
. integration/mutate.sh

mutant() { # name, file, sed script, which witness must disagree with the model
	mutate "$1" "$2" "$3" || return 0
	go test -overlay "$tmp/overlay.json" -tags system -vet off -count 1 -failfast ${package:-./core/ec2/dataplane/truthtable -table.networks 100} \
		-run "${test:-TestTruthTable}" >"$tmp/log" 2>&1 || true
	if grep -Eq " (${4:-wire|flow log}): " "$tmp/log"; then echo "caught    $1"; else echo "MISSED    $1"; head "$tmp/log"; missed=1; fi
}

nft=netfw/nft
mutant 'the groups of the sender do not count' $nft/compile.go 's/"not allowed yet", exprs: setMark(1)/"allowed", exprs: one(returnVerdict())/'
mutant 'only the first group of the receiver counts' $nft/base.go 's/incoming, slots)/incoming, 1)/'
mutant 'a range of ports ends one later' $nft/merge.go 's/string(port(to))/string(port(min(to+1, 65535)))/'
mutant 'the type of ICMP does not count' $nft/expr.go 's/if typ != Any {/if false {/'
mutant 'a named group matches the wrong end' $nft/merge.go 's/memberRules(group, ingress)/memberRules(group, !ingress)/'
mutant 'a prefix list has one entry' core/ec2/network/desired.go 's/return l.Entries/return l.Entries[:1]/'
mutant 'the last entry of an ACL decides' $nft/acl.go 's/range entries {/range slices.Backward(entries) {/'
mutant 'ACLs let replies pass' $nft/base.go 's/^\t*verdict("no route", /verdict("replies", jump("known"), established()), &/'
mutant 'the shortest prefix decides' $nft/routes.go 's/^\t\topen = append(open, s)/if len(open) < 2 { & }/'
mutant 'a blackhole leads outside' netfw/routing.go 's/Destination, Mark: nft.Blackhole}/Destination}/'
mutant 'an egress-only gateway lets connections in' netfw/routing.go 's/nft.Direct, kind == InternetGateway/nft.Direct, true/'
mutant 'a private subnet has public addresses' netfw/network.go '/want.dropUnrouted()/d'
mutant 'a NAT gateway does not translate' $nft/nat.go 's/100, translate\.\.\./100, translate[:0].../'
mutant 'a next hop needs no AnySource' netfw/routing.go 's/return r, r.AnySource && /return r, /'
mutant 'the source is not checked' $nft/compile.go 's/if t.AnySource {/if true {/'
mutant 'a peering needs no acceptance' core/ec2/network/desired.go 's/p.State == PeeringActive && //'
mutant 'a delegated prefix is no source' $nft/expr.go 's/CIDRMask(constraint.DelegatedBits,/CIDRMask(128,/'
mutant 'flow logs call everything accepted' $nft/flowlog.go 's/Rejected: tail.6.&flowRejected != 0/Rejected: false/' 'flow log'
test=TestNetworkBalancer
mutant 'a balancer skips the groups of its client' $nft/balancer.go '/"the sender first"/d' "the client's group"
mutant 'a balancer admits its own group' $nft/balancer.go 's/, match{loadMeta(expr.MetaKeyOIF), differs(native32(0))}//' 'group, in'
mutant 'the replies of a balancer skip its ACL' $nft/balancer.go '/"replies into "/d' 'egress false'
test=TestChangesApplyToOffloaded package=./netfw
mutant 'an offload outlives a change' $nft/subnets.go 's/t.endOffloads(), //' offload
mutant 'an offload ignores the ACL for replies' $nft/offload.go '/p.receives(outer, c.Remote/d' offload
mutant 'an offload ignores routes' $nft/offload.go 's/route == mark/route >= Direct/' offload
mutant 'an offload ignores flow logs' $nft/offload.go 's/!gateway.FlowLog && //' offload
exit $missed
