//go:build system

package truthtable

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/reachability"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

var (
	seed     = flag.Uint64("table.seed", 0, "seed of the networks; 0 is the default of the tier")
	networks = flag.Int("table.networks", testutil.Size(10, 100), "networks for each number of hosts")
)

const (
	// perLayout is the number of networks that have the same interfaces, and differ in their rules and routes.
	perLayout = 10
	// perVerdict is the number of allowed packets in each network, and that of the denied ones. Replies come on top.
	perVerdict = 20
)

func TestTruthTable(t *testing.T) {
	seed := testutil.Seed(t, *seed)
	for _, hosts := range []int{1, 3} {
		t.Run(fmt.Sprint(hosts, " hosts"), func(t *testing.T) {
			r, fates := newRegion(t, hosts), map[string]int{}
			for layout := 0; layout < *networks/perLayout && !t.Failed(); layout++ {
				t.Run(strconv.Itoa(layout), func(t *testing.T) {
					w := newWorld(t, rand.New(rand.NewPCG(seed, uint64(layout*10+hosts))), hosts)
					w.populate()
					r.start(w)
					for round := 0; round < perLayout && !t.Failed(); round++ {
						w.shuffle(round%2 == 1)
						r.apply(w)
						r.check(w, fates)
					}
				})
			}
			if r.deltas == 0 && *networks >= 100 && !t.Failed() { // a few networks may have none by chance
				t.Error("no host got a delta, want some")
			}
			t.Logf("%d packets, %d deltas; by what they met: %v", r.sent, r.deltas, fates)
		})
	}
}

// check sends packets through the present network, and replies to those that arrive.
func (r *region) check(w *world, fates map[string]int) {
	requests, tracer := w.probes(perVerdict), w.tracer()
	var replies []probe
	for k, got := range r.exchange(w, requests) {
		request, back := requests[k], (*journey)(nil)
		if request.want.delivered && got.src.IsValid() {
			reply := probe{from: request.want.receiver, packet: got.reversed()}
			if back = predict(w.vpcs, reply.from, reply.packet, request.want); request.awaits(back) {
				reply.want = back
				replies = append(replies, reply)
			} else {
				back = nil
				fates["replies that were not sent"]++
			}
		}
		w.checkAnalyzer(tracer, request, back)
	}
	r.exchange(w, replies)
	for _, p := range append(requests, replies...) {
		for _, step := range p.want.steps {
			fates[step]++
		}
	}
}

// awaits reports whether the fate of a reply is defined: its request had no forged source, and it meets no stranger.
func (p probe) awaits(reply *journey) bool {
	return !reply.undefined && (p.from == nil || p.from.has(p.packet.src.Addr())) &&
		(!reply.delivered || reply.receiver == p.from) &&
		(p.want.receiver != nil || !p.want.packet.dst.Addr().IsPrivate()) &&
		(slices.Contains(p.want.steps, "inbound") || !slices.Contains(reply.steps, "public source"))
}

// exchange sends packets, and compares their arrivals and the flow logs with the model. It returns the packets as they
// arrived. It waits only for what should happen; a forbidden packet that is late fails the next exchange.
func (r *region) exchange(w *world, probes []probe) []packet {
	t, first, got := w.t, r.sent+1, make([]packet, len(probes))
	awaited, missing := 0, map[record]int{}
	for _, p := range probes {
		r.send(t, p.from, p.packet)
		if p.want.delivered {
			awaited++
		}
		for _, line := range p.want.records {
			missing[line]++
		}
	}
	receive := func(a arrival) {
		if a.number < first {
			t.Fatalf("wire: the earlier packet %s reached %s", a.packet, a.at)
		}
		p := probes[a.number-first]
		a.packet.reply = p.packet.reply
		if !p.want.delivered {
			t.Fatalf("wire: %s reached %s, want it dropped", p, a.at)
		}
		if a.at != p.want.receiver || a.packet.outline() != p.want.packet.outline() ||
			got[a.number-first].src.IsValid() {
			t.Fatalf("wire: %s reached %s as %s, want %s as %s, once", p, a.at, a.packet, p.want.receiver,
				p.want.packet)
		}
		got[a.number-first] = a.packet
		awaited--
	}
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); {
		select {
		case a := <-r.arrivals:
			receive(a)
		case <-time.After(5 * time.Millisecond):
			if awaited == 0 && r.readLogs(w, missing) && len(r.arrivals) == 0 {
				deadline = time.Now()
			}
		}
	}
	r.readLogs(w, missing)
	for k, p := range probes {
		if p.want.delivered && !got[k].src.IsValid() {
			t.Errorf("wire: %s did not reach %s", p, p.want.receiver)
		}
		if at := slices.IndexFunc(p.want.records, func(line record) bool { return missing[line] > 0 }); at >= 0 {
			t.Errorf("flow log: %s lacks the record %d of %v", p, at, p.want.records)
		}
	}
	for line, n := range missing {
		if n < 0 {
			t.Errorf("flow log: the record %s is not in the model", line)
		}
	}
	return got
}

// readLogs subtracts the new records of all hosts from missing, and reports whether none is missing any more.
func (r *region) readLogs(w *world, missing map[record]int) bool {
	for _, h := range r.hosts {
		for id := range h.plans {
			for nic, counted := range h.do(w.t, Call{Method: "Flows", VPC: id}).Flows {
				for _, f := range counted.Flows {
					// The host reports by ICMP that a public address has no route.
					line, packets := w.parseRecord(nic,
						f)
					if !netip.MustParsePrefix("192.0.2.0/24").Contains(f.Src.Addr()) {
						missing[line] -= packets
					}
				}
			}
		}
	}
	return !slices.ContainsFunc(slices.Collect(maps.Values(missing)), func(n int) bool { return n > 0 })
}

// parseRecord reads a flow back from its line in a flow log.
func (w *world) parseRecord(nic string, f netfw.Flow) (r record, packets int) {
	format := testutil.MustGet(flowlog.ParseFormat("${interface-id} ${flow-direction} ${action} ${protocol} " +
		"${pkt-srcaddr} ${srcport} ${pkt-dstaddr} ${dstport} ${packets}"))(w.t)
	var direction, action, src, dst string
	var from, to uint16
	testutil.MustGet(fmt.Sscan(format.Line(&flowlog.Record{Interface: w.nets.Hosts.Interface(nic), Flow: f}),
		&r.nic, &direction, &action, &r.packet.protocol, &src, &from, &dst, &to, &packets))(w.t)
	r.packet.src = netip.AddrPortFrom(netip.MustParseAddr(src), from)
	r.packet.dst = netip.AddrPortFrom(netip.MustParseAddr(dst), to)
	r.egress, r.rejected, r.packet = direction == "egress", action != "ACCEPT", r.packet.outline()
	return r, packets
}

func (w *world) tracer() *reachability.Tracer {
	guests := map[string]*nic{}
	for n := range w.guests {
		guests[n.id] = n
	}
	return reachability.New(reachability.Config{Network: w.nets,
		Runs:  func(e *network.Interface) bool { return guests[e.ID] != nil || e.NATGateway != "" },
		Guest: func(string) reachability.Guest { return reachability.Forwards },
	})
}

// checkAnalyzer compares the Reachability Analyzer with the model. reply is nil if none is sent.
func (w *world) checkAnalyzer(tracer *reachability.Tracer, p probe, reply *journey) {
	h := reachability.Header{Protocol: p.packet.protocol, Src: p.packet.src.Addr(), Dst: p.packet.dst.Addr(),
		ICMPType: p.packet.icmpType()}
	if p.packet.hasPorts() {
		h.SrcPorts, h.DstPorts = reachability.Port(int(p.packet.src.Port())),
			reachability.Port(int(p.packet.dst.Port()))
	}
	result := tracer.Trace(reachability.Packet{From: cmp.Or(p.from, &nic{}).id, Header: h})
	for k, want := range []*journey{p.want, reply} {
		if got := []reachability.Path{result.Forward, result.Return}[k]; want != nil && !agrees(got, want) {
			w.t.Errorf("analyzer: %s, direction %d, ends with %q at %+v; want delivered=%t by %q", p, k, got.Code,
				got.Last, want.delivered, want.steps)
		}
	}
}

func agrees(got reachability.Path, want *journey) bool {
	if want.delivered {
		return got.Last.Header.Src == want.packet.src.Addr() && got.Last.Header.Dst == want.packet.dst.Addr() &&
			(want.receiver == nil && got.End == reachability.AtInternet ||
				want.receiver != nil && got.End == reachability.AtInterface && got.Last.ID == want.receiver.id)
	}
	cause, _, _ := strings.Cut(want.steps[len(want.steps)-1], ",")
	codes, exact := map[string]string{
		"group": "ENI_SG_RULES_MISMATCH", "ACL": "SUBNET_ACL_RESTRICTION",
		"groupACL": "ENI_SG_RULES_MISMATCH SUBNET_ACL_RESTRICTION",
		"no route": "NO_ROUTE_TO_DESTINATION", "blackhole": "BAD_STATE_ROUTE BAD_STATE",
		"source check":      "ENI_SOURCE_DEST_CHECK_RESTRICTION ENI_ADDRESS_RESTRICTION",
		"destination check": "ENI_SOURCE_DEST_CHECK_RESTRICTION",
		"no public address": "IGW_PUBLIC_IP_ASSOCIATION_FOR_EGRESS",
	}[cause]
	return got.End == reachability.Dropped && got.Code != "" &&
		(!exact || slices.Contains(strings.Fields(codes), got.Code))
}

// open lets the ACLs and the first group of a VPC allow all of IPv4, and gives its first subnet a default route.
func (w *world) open(v *vpc) *vpc {
	in := rule{protocol: all, blocks: []netip.Prefix{anywhere(0)}}
	for _, s := range v.subnets {
		w.setACL(s, []rule{in, {egress: true, protocol: all, blocks: in.blocks}})
	}
	w.authorize(v.groups[0], in)
	w.addRoute(v.subnets[0], route{blocks: in.blocks, target: internetGateway{}})
	return v
}

// guest adds an instance with the first group.
func (w *world) guest(s *subnet, public bool) *nic {
	n := &nic{subnet: s, groups: s.vpc.groups[:1]}
	w.launch(n, network.InterfaceSpec{AutoPublic: &public})
	return n
}

const account = "111111111111"

func datagram(from *nic, to string) packet {
	return packet{protocol: udp, src: netip.AddrPortFrom(from.primary(), 5000), dst: netip.MustParseAddrPort(to)}
}

// manyth returns the k-th of many blocks on the internet, no two of which are adjacent.
func manyth(k int) []netip.Prefix {
	return []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18 + byte(k>>8), byte(k), 0}), 25)}
}

func TestNoForbiddenPacketPassesDuringChanges(t *testing.T) {
	r, w := newRegion(t, 1), newWorld(t, rand.New(rand.NewPCG(1, 1)), 1)
	v := w.open(w.addVPC(account, 1))
	s, sender, closed := v.subnets[0], w.guest(v.subnets[0], true), &nic{subnet: v.subnets[1], groups: v.groups[1:]}
	w.launch(closed, network.InterfaceSpec{})
	w.addRoute(s, route{blocks: []netip.Prefix{internet(0)}, target: closed})
	acl := append([]rule{{egress: true, deny: true, protocol: udp, from: 81, to: 81, blocks: s.acl[0].blocks}},
		s.acl...)
	w.setACL(s, acl)
	r.start(w)
	ctx, stop := context.WithCancel(t.Context())
	var flood sync.WaitGroup
	defer func() { stop(); flood.Wait() }()
	flood.Go(func() {
		for ctx.Err() == nil { // forbidden by a route, by the ACL, and by a group
			for _, to := range []string{"198.51.100.7:80", "198.17.0.1:81", closed.primary().String() + ":80"} {
				r.send(t, sender, datagram(sender, to))
			}
		}
	})
	changes := testutil.Size(50, 450)
	for k := range changes {
		other := rule{egress: true, protocol: tcp, from: k, to: k, blocks: manyth(k)}
		w.addRoute(s, route{blocks: manyth(k), target: closed})
		w.setACL(s, append([]rule{other}, acl...))
		if k%50 == 49 {
			w.revokeAll(v.groups[1])
		}
		other.egress = false
		w.authorize(v.groups[1], other)
		r.apply(w)
	}
	stop()
	flood.Wait()
	allowed := r.send(t, sender, datagram(sender, "198.17.0.1:80"))
	if a := <-r.arrivals; a.number != allowed || r.deltas != changes {
		t.Errorf("after %d deltas, %s arrived first; want %d deltas, and only the allowed packet", r.deltas, a.packet, changes)
	}
	t.Logf("%d forbidden packets", allowed-1)
}

func TestRuleThatNamesAGroupOfAnotherHostIsADelta(t *testing.T) {
	r, w := newRegion(t, 2), newWorld(t, rand.New(rand.NewPCG(1, 1)), 2)
	v := w.open(w.addVPC(account, 1))
	receiver := &nic{subnet: v.subnets[0], groups: v.groups[1:2]}
	member := &nic{subnet: v.subnets[0], groups: v.groups[2:], host: 1}
	stranger := &nic{subnet: v.subnets[0], groups: v.groups[:1], host: 1}
	for _, n := range []*nic{receiver, member, stranger} {
		w.launch(n, network.InterfaceSpec{})
	}
	r.start(w)
	w.authorize(v.groups[1], rule{protocol: all, group: v.groups[2]})
	r.apply(w)
	r.send(t, stranger, datagram(stranger, receiver.primary().String()+":80"))
	allowed := r.send(t, member, datagram(member, receiver.primary().String()+":80"))
	select {
	case a := <-r.arrivals:
		if a.number != allowed || r.deltas != 2 {
			t.Errorf("after %d deltas, %s arrived first; want 2 deltas, and the member's packet", r.deltas, a.packet)
		}
	case <-time.After(30 * time.Second):
		t.Error("the packet of the group's member did not arrive")
	}
}

func TestInterfaceGetsARangeThatNoSubnetUses(t *testing.T) {
	r, w := newRegion(t, 1), newWorld(t, rand.New(rand.NewPCG(1, 1)), 1)
	v := w.open(w.addVPC(account, 1))
	v.groups[0].rules = append(v.groups[0].rules, // a new group has this rule
		rule{egress: true, protocol: all, blocks: []netip.Prefix{anywhere(0)}})
	client, router := w.guest(v.subnets[0], false), &nic{subnet: v.subnets[1], groups: v.groups[:1], noCheck: true}
	w.launch(router, network.InterfaceSpec{})
	router.addresses = append(router.addresses, netip.MustParsePrefix("10.1.200.7/32")) // known only to the guest
	w.addRoute(client.subnet, route{blocks: []netip.Prefix{netip.MustParsePrefix("10.1.200.0/24")}, target: router})
	r.start(w)
	r.apply(w)
	p := datagram(client, "10.1.200.7:53")
	there := predict(w.vpcs, client, p, nil)
	back := predict(w.vpcs, router, p.reversed(), there)
	if there.receiver != router || !there.delivered || !back.delivered {
		t.Fatalf("the model has %q and %q, want a way to the router and back", there.steps, back.steps)
	}
	r.exchange(w, []probe{{from: client, packet: p, want: there}})
	r.exchange(w, []probe{{from: router, packet: p.reversed(), want: back}})
}
