package hostnet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

const account = "111111111111"

// plan holds the network service of a cloud and the network of one host.
type plan struct {
	testing.TB
	*Network
	store kv.Store
	nets  *network.Service
	group string
}

func newPlan(tb testing.TB, host Driver) *plan {
	tb.Helper()
	store := testutil.MustGet(local.Open(local.Default(tb.TempDir())))(tb)
	tb.Cleanup(func() { store.Close() })
	limits := network.DefaultLimits()
	limits.GroupsPerVPC = 10_000
	nets := testutil.MustGet(network.Open(tb.Context(), network.Config{Store: store, Region: "us-east-1",
		Limits: limits,
		Zones:  []network.Zone{{Name: "us-east-1a", ID: "use1-az1"}, {Name: "us-east-1b", ID: "use1-az2"}}}))(tb)
	tb.Cleanup(nets.Close)
	p := &plan{tb, newHostNetwork(tb, nets, host), store, nets, ""}
	testutil.Must(p, nets.Ensure(tb.Context(), account))
	g := testutil.MustGet(nets.CreateGroup(tb.Context(), account, network.GroupSpec{Name: "g", Description: "g"}))(p)
	p.group = g.ID
	return p
}

// newHostNetwork returns the network of a host.
func newHostNetwork(tb testing.TB, nets *network.Service, host Driver) *Network {
	a := New(tb.Context(), host, Config{Host: "host-1", Network: nets, Logger: slog.New(slog.DiscardHandler),
		Unplugged: func(string) {}})
	tb.Cleanup(a.batches.Wait)
	return a
}

// launch creates the interfaces of n instances in one zone, each in the given groups. It returns the instances.
func (p *plan) launch(n int, zone string, groups ...string) []string {
	p.Helper()
	return p.launchFor(account, n, zone, groups...)
}

func (p *plan) launchFor(account string, n int, zone string, groups ...string) []string {
	p.Helper()
	var instances []string
	for len(instances) < n {
		b := &kv.Batch{}
		tx := p.nets.Begin(b, account)
		for range min(100, n-len(instances)) {
			id := ids.New(ids.Instance)
			_, err := tx.CreateInterface(network.InterfaceSpec{Zone: zone, Groups: groups, AutoPublic: new(false),
				Attach: &network.Attach{Instance: id, DeleteOnTermination: true}})
			testutil.Must(p, err)
			instances = append(instances, id)
		}
		tx.Flush()
		res := testutil.MustGet(p.store.Commit(p.Context(), kv.Control, b))(p)
		testutil.Must(p, p.nets.Await(p.Context(), res.Index))
	}
	return instances
}

// allow adds a rule to a group.
func (p *plan) allow(group string, port int) {
	p.Helper()
	_, err := p.nets.Authorize(p.Context(), account, group, false,
		[]network.RuleSpec{{Protocol: "tcp", From: &port, To: &port, IPv4: "0.0.0.0/0"}}, nil)
	testutil.Must(p, err)
}

// recorder is a fake host network that records what is applied to it.
type recorder struct {
	Driver
	mu      sync.Mutex
	fail    error
	failFor string        // the one network that fails; empty: all
	hold    chan struct{} // Apply blocks on it
	entered chan struct{}
	applied []netfw.Network
	deltas  []netfw.Delta
	removed []string
}

func (r *recorder) Apply(ctx context.Context, n netfw.Network) error {
	if r.entered != nil {
		r.entered <- struct{}{}
		select {
		case <-r.hold:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fail != nil && (r.failFor == "" || r.failFor == n.ID) {
		return r.fail
	}
	r.applied = append(r.applied, n)
	return nil
}

func (r *recorder) Update(_ context.Context, _ string, d netfw.Delta) error {
	r.deltas = append(r.deltas, d)
	return r.fail
}

func (r *recorder) Remove(_ context.Context, id string) error {
	r.removed = append(r.removed, id)
	return nil
}

func (r *recorder) Sweep(context.Context) ([]netfw.Leftover, error) { return nil, nil }

func (r *recorder) last() netfw.Network { return r.applied[len(r.applied)-1] }

// Every change is applied to the host's network, exactly once.
func TestEachChangeIsAppliedOnce(t *testing.T) {
	r := &recorder{}
	p := newPlan(t, r)
	ctx := t.Context()
	apply := func(flip map[string]bool, calls int) {
		t.Helper()
		before := len(r.applied) + len(r.deltas)
		testutil.Must(p, p.apply(ctx, flip))
		if n := len(r.applied) + len(r.deltas) - before; n != calls {
			t.Errorf("applied %d times, want %d", n, calls)
		}
	}
	i := p.launch(3, "", p.group)
	apply(nil, 0)
	apply(map[string]bool{i[0]: true, i[1]: true}, 1)
	if n := r.last(); len(n.Interfaces) != 2 || len(n.Groups) != 1 || len(n.Groups[0].Remote) != 1 {
		t.Fatalf("%d interfaces, groups %v", len(n.Interfaces), n.Groups)
	}
	apply(map[string]bool{i[0]: true}, 0)
	p.allow(p.group, 80)
	apply(nil, 1)
	apply(nil, 0)
	if in := r.deltas[0].Groups[0].Ingress; len(in) != 1 || in[0].From != 80 {
		t.Errorf("rules %v", in)
	}
	// An interface on another host is a remote member of its group, until it moves to this host.
	apply(map[string]bool{i[2]: true}, 1)
	if n := r.last(); len(n.Interfaces) != 3 || len(n.Groups[0].Remote) != 0 ||
		!slices.IsSortedFunc(n.Interfaces, func(a, b netfw.Interface) int {
			return slices.Compare([]byte(a.ID), []byte(b.ID))
		}) {
		t.Errorf("%d interfaces, groups %v", len(n.Interfaces), n.Groups)
	}
	// A change of the source check is applied to that interface only, and the addresses stay the same.
	nic := p.nets.Hosts.InterfacesOf(i[0])[0]
	before := r.last()
	testutil.Must(p, p.nets.ModifyInterface(ctx, account, nic.ID, network.InterfaceChange{SourceDestCheck: new(false)}))
	apply(nil, 1)
	for k, n := range r.last().Interfaces {
		if n.AnySource != (n.ID == nic.ID) || n.Addresses[0] != before.Interfaces[k].Addresses[0] ||
			n.Addresses[0].IP == (netip.Addr{}) {
			t.Errorf("applied interface %+v, want its former address, and AnySource only on %s", n, nic.ID)
		}
	}

	r.fail = errors.New("no")
	if err := p.apply(ctx, map[string]bool{i[2]: false}); !errors.Is(err, r.fail) {
		t.Errorf("a failure is told as %v", err)
	}
	r.fail = nil
	apply(nil, 1) // a failed Apply is retried although nothing changed
	apply(map[string]bool{i[0]: false, i[1]: false}, 0)
	if len(r.removed) != 1 {
		t.Errorf("removed %v", r.removed)
	}
}

func TestRulesReachTheHostAsDeltas(t *testing.T) {
	r := &recorder{}
	p, ctx := newPlan(t, r), t.Context()
	testutil.Must(t, p.Join(ctx, p.launch(2, "", p.group)...))
	expect := func(after string, deltas, wholes int) {
		t.Helper()
		if err := p.followChanges(ctx); !errors.Is(err, r.fail) || len(r.deltas) != deltas || len(r.applied) != wholes {
			t.Fatalf("after %s the host got %d deltas and %d networks, %v; want %d and %d", after, len(r.deltas),
				len(r.applied), err, deltas, wholes)
		}
	}
	p.allow(p.group, 80)
	p.allow(p.group, 81)
	expect("two rules", 1, 1)
	if len(r.deltas[0].Groups) != 1 || len(r.deltas[0].Groups[0].Ingress) != 2 {
		t.Errorf("the delta is %+v, want one group with both rules", r.deltas[0])
	}
	testutil.MustGet(p.nets.Authorize(ctx, account, p.group, false,
		[]network.RuleSpec{{Protocol: "-1", GroupName: "default"}}, nil))(t)
	expect("a rule that names a further group", 2, 1)
	p.allow(p.group, 82)
	p.launch(1, "", p.group)
	expect("a rule and a member", 2, 2)
	r.fail = errors.New("refused")
	p.allow(p.group, 83)
	expect("a refusal", 3, 2)
	r.fail = nil
	expect("the end of the refusals", 3, 3)
}

// Callers that arrive during an Apply are all served by the next one.
func TestWaitingCallersShareOneBatch(t *testing.T) {
	r := &recorder{hold: make(chan struct{}), entered: make(chan struct{})}
	p := newPlan(t, r)
	i := p.launch(9, "", p.group)
	var work sync.WaitGroup
	join := func(id string) {
		work.Go(func() {
			if err := p.apply(t.Context(), map[string]bool{id: true}); err != nil {
				t.Error(err)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if len(r.last().Interfaces) < 2 && id != i[0] {
				t.Errorf("%s is told that it is on the network, which it is not", id)
			}
		})
	}
	join(i[0])
	<-r.entered
	for _, id := range i[1:] {
		join(id)
	}
	for joined := 0; joined < 8; { // all callers wait for the batch after the running one
		p.next.Lock()
		if p.next.batch != nil {
			joined = len(p.next.batch.membershipChanges)
		}
		p.next.Unlock()
	}
	r.hold <- struct{}{}
	<-r.entered
	r.hold <- struct{}{}
	work.Wait()
	if len(r.applied) != 2 || len(r.last().Interfaces) != 9 {
		t.Errorf("applied %d times, %d interfaces at last", len(r.applied), len(r.last().Interfaces))
	}
}

// A caller that stops waiting does not cancel the batch for the other callers, even if it started the batch.
func TestBatchOutlivesItsFirstCaller(t *testing.T) {
	r := &recorder{hold: make(chan struct{}), entered: make(chan struct{})}
	p := newPlan(t, r)
	i := p.launch(2, "", p.group)
	asked, giveUp := context.WithCancel(t.Context())
	first, second := make(chan error, 1), make(chan error, 1)
	go func() { first <- p.apply(asked, map[string]bool{i[0]: true}) }()
	<-r.entered
	go func() { second <- p.apply(asked, map[string]bool{i[1]: true}) }() // begins the next turn
	third := make(chan error, 1)
	for joined := false; !joined; {
		p.next.Lock()
		joined = p.next.batch != nil
		p.next.Unlock()
	}
	go func() { third <- p.apply(t.Context(), map[string]bool{i[1]: true}) }()
	giveUp()
	for _, gaveUp := range []chan error{first, second} {
		if err := <-gaveUp; !errors.Is(err, context.Canceled) {
			t.Errorf("who gave up is told %v", err)
		}
	}
	r.hold <- struct{}{}
	<-r.entered
	r.hold <- struct{}{}
	if err := <-third; err != nil {
		t.Errorf("who waited is told %v", err)
	}
	if n := r.last(); len(n.Interfaces) != 2 {
		t.Errorf("%d interfaces are on the network, want both", len(n.Interfaces))
	}
}

// BenchmarkRuleOfMany measures the time from the creation of a rule until the kernel has it, with plugged taps. It does
// so for a group that contains all interfaces and for a group that contains one.
func BenchmarkRuleOfMany(b *testing.B) {
	for _, many := range []int{2000, 5000} {
		b.Run(fmt.Sprint(many), func(b *testing.B) {
			host, err := netfw.Open(b.Context(), netfw.Config{Prefix: "bw", Isolated: true})
			if err != nil {
				b.Fatal(err)
			}
			p := newPlan(b, host)
			b.Cleanup(func() {
				testutil.Must(p,
					host.Remove(context.Background(), testutil.MustGet(p.nets.Account(account))(p).Groups()[0].VPC))
				_, err := host.Sweep(context.Background())
				testutil.Must(p, err)
				testutil.Must(p, host.Close())
			})
			own, err := p.nets.CreateGroup(b.Context(), account, network.GroupSpec{Name: "own", Description: "of one"})
			testutil.Must(p, err)
			instances := p.launch(many/2, "us-east-1a", p.group)
			instances = append(instances, p.launch(many-many/2-1, "us-east-1b", p.group)...)
			one := p.launch(1, "us-east-1a", p.group, own.ID)[0]
			flip := map[string]bool{one: true}
			for _, id := range instances {
				flip[id] = true
			}
			testutil.Must(p, p.apply(b.Context(), flip))
			for id := range flip {
				e := p.nets.Hosts.InterfacesOf(id)[0]
				_, err := host.PrepareTap(b.Context(), e.VPC, e.ID, 1)
				testutil.Must(p, err)
				testutil.Must(p, host.Plug(b.Context(), e.VPC, e.ID))
			}
			follow, stop := context.WithCancel(b.Context())
			var work sync.WaitGroup
			work.Go(func() { p.Network.Run(follow) })
			defer func() { stop(); work.Wait() }()
			settled := func() {
				for {
					p.mu.Lock()
					done := p.version == p.nets.Version()
					p.mu.Unlock()
					if done {
						return
					}
					time.Sleep(20 * time.Microsecond)
				}
			}
			for name, group := range map[string]string{"all": p.group, "one": own.ID} {
				b.Run(name, func(b *testing.B) {
					for b.Loop() {
						p.allow(group, 80)
						settled()
						b.StopTimer()
						port := 80
						_, err := p.nets.Revoke(b.Context(), account, group, false,
							[]network.RuleSpec{{Protocol: "tcp", From: &port, To: &port, IPv4: "0.0.0.0/0"}}, nil)
						testutil.Must(p, err)
						settled()
						b.StartTimer()
					}
				})
			}
			joins := p.nets.Hosts.InterfacesOf(instances[0])[0]
			b.Run("member", func(b *testing.B) {
				for k := 0; b.Loop(); k++ {
					groups := [][]string{{p.group, own.ID}, {p.group}}[k%2]
					testutil.Must(p, p.nets.ModifyInterface(b.Context(), account, joins.ID,
						network.InterfaceChange{Groups: groups}))
					settled()
				}
			})
		})
	}
}

// An instance is unplugged even if other VPCs fail to apply, but not if its own VPC fails.
func TestUnplugIgnoresFailuresOfOtherVPCs(t *testing.T) {
	r := &recorder{}
	p := newPlan(t, r)
	const other = "222222222222"
	testutil.Must(p, p.nets.Ensure(t.Context(), other))
	mine, others := p.launch(2, "us-east-1a", p.group), p.launchFor(other, 1, "us-east-1a")
	testutil.Must(p, p.apply(t.Context(), map[string]bool{mine[0]: true, mine[1]: true}))
	r.fail, r.failFor = errors.New("busy"), p.nets.Hosts.InterfacesOf(others[0])[0].VPC
	if err := p.apply(t.Context(), map[string]bool{others[0]: true}); !errors.Is(err, r.fail) {
		t.Errorf("a failure is told as %v", err)
	}
	testutil.Must(p, p.Unplug(t.Context(), mine[0]))
	if err := p.apply(t.Context(), map[string]bool{mine[0]: true}); !errors.Is(err, r.fail) {
		t.Errorf("a failure is told as %v", err)
	}
	r.failFor = p.nets.Hosts.InterfacesOf(mine[0])[0].VPC
	if err := p.Unplug(t.Context(), mine[0]); !errors.Is(err, r.fail) {
		t.Errorf("a failure of its own VPC is told as %v", err)
	}
}

// A guest gets the host name that its launch specifies, and its host gets the ACL of its subnet.
func TestHostGetsHostnamesAndSubnetACLs(t *testing.T) {
	r := &recorder{}
	p := newPlan(t, r)
	ctx := t.Context()
	first := p.launch(1, "us-east-1a", p.group)[0]
	sub := p.nets.Hosts.InterfacesOf(first)[0].Subnet
	testutil.Must(p,
		p.nets.ModifySubnet(ctx, account, sub, network.SubnetChange{HostnameType: new(network.ResourceName)}))
	testutil.Must(p, p.nets.ModifySubnet(ctx, account, sub, network.SubnetChange{ResourceNameA: new(true)}))
	second := p.launch(1, "us-east-1a", p.group)[0]
	testutil.Must(p, p.apply(ctx, map[string]bool{first: true, second: true}))
	for _, i := range r.last().Interfaces {
		want := map[string]string{p.nets.Hosts.InterfacesOf(first)[0].ID: "",
			p.nets.Hosts.InterfacesOf(second)[0].ID: second}[i.ID]
		if i.Hostname != want || len(i.Groups) != 1 {
			t.Errorf("host name %q, want %q; groups %v", i.Hostname, want, i.Groups)
		}
	}
	if names := r.last().Records; len(names) != 1 || names[0].Name != second+".ec2.internal" {
		t.Errorf("records %v", names)
	}
	acl := p.nets.Hosts.Subnet(sub).ACL
	ping := network.ACLEntry{Number: 50, Egress: true, Protocol: network.ICMP, ICMPType: 8,
		CIDR: netip.MustParsePrefix("0.0.0.0/0")}
	testutil.Must(p, p.nets.CreateACLEntry(ctx, account, acl, ping))
	testutil.Must(p, p.apply(ctx, nil))
	if got := r.deltas[0].ACLs[acl]; len(got.Ingress) != 1 || len(got.Egress) != 2 || got.Egress[0].Allow ||
		got.Egress[0].From != 8 || !got.Egress[1].Allow {
		t.Errorf("ACL %+v", got)
	}
	testutil.Must(p, p.nets.DeleteACLEntry(ctx, account, acl, true, 50))
	testutil.Must(p, p.apply(ctx, nil))
	if got := r.deltas[1].ACLs[acl]; len(got.Egress) != 1 {
		t.Errorf("ACLs %+v", got)
	}
}

func TestHostGetsRoutesAndInterfacesWithoutAnInstance(t *testing.T) {
	r := &recorder{}
	p, ctx := newPlan(t, r), t.Context()
	nic := testutil.MustGet(p.nets.CreateInterface(ctx, account, network.InterfaceSpec{Groups: []string{p.group}},
		idempotency.Token{}))(p)
	testutil.Must(p, p.Join(ctx, nic.ID))
	if got := r.last().Interfaces; len(got) != 1 || got[0].ID != nic.ID ||
		got[0].Addresses[0].IP != nic.Addresses[0].Private {
		t.Fatalf("after an interface without an instance joined, the host has %+v, want %s", got, nic.ID)
	}
	gateway := testutil.MustGet(p.nets.Account(account))(p).Gateways()[0].ID
	want := netfw.RouteTable{{
		Destination: netip.MustParsePrefix("0.0.0.0/0"), Target: netfw.Target{Kind: netfw.InternetGateway, ID: gateway},
	}}
	if got := r.last().Routes[p.nets.Hosts.VPC(nic.VPC).MainTable]; !slices.Equal(got, want) {
		t.Errorf("the default subnet has the routes %v, want %v", got, want)
	}
	testutil.Must(p, p.nets.DetachGateway(ctx, account, gateway, nic.VPC))
	testutil.Must(p, p.Join(ctx))
	want[0].Target.Kind = netfw.Blackhole
	if got := r.last().Routes[p.nets.Hosts.VPC(nic.VPC).MainTable]; !slices.Equal(got, want) {
		t.Errorf("after the gateway was detached, the subnet has the routes %v, want %v", got, want)
	}
	testutil.Must(p, p.Unplug(ctx, nic.ID))
	if !slices.Equal(r.removed, []string{nic.VPC}) {
		t.Errorf("after the interface left, the host removed %v, want %s", r.removed, nic.VPC)
	}
}

// damaged is a fake host network that reports findings, and has more tracked connections than can migrate.
type damaged struct {
	recorder
	found netfw.Findings
}

func (d *damaged) Verify(context.Context) (netfw.Findings, error) { return d.found, nil }

func (*damaged) Connections(context.Context, string, string) ([]netfw.Connection, error) {
	return append(slices.Repeat([]netfw.Connection{{Protocol: netfw.UDP, Timeout: 30}}, maxFlows),
		netfw.Connection{Protocol: netfw.TCP, Timeout: 432_000}), nil
}

func TestLossIsRepairedAndInstanceWithoutTapIsReported(t *testing.T) {
	d := &damaged{}
	p := newPlan(t, d)
	var reported []string
	p.cfg.Unplugged = func(id string) { reported = append(reported, id) }
	i := p.launch(2, "", p.group)
	testutil.Must(t, errors.Join(p.Join(t.Context(), i...), p.repair(t.Context())))
	nic := p.nets.Hosts.InterfacesOf(i[1])[0]
	d.found = netfw.Findings{Losses: []netfw.Loss{{Network: nic.VPC}}, Unplugged: []string{nic.ID}}
	testutil.Must(t, p.repair(t.Context()))
	if len(d.applied) != 2 || !slices.Equal(reported, i[1:]) || p.NeedsReplug(i[0]) || !p.NeedsReplug(i[1]) {
		t.Errorf("the VPC was applied %d times and %v reported; want twice and %v", len(d.applied), reported, i[1:])
	}
	if n := d.last(); n.Account != account || !slices.Contains(i, n.Interfaces[0].Instance) {
		t.Errorf("the host got the owners %q and %q, want the account and an instance", n.Account,
			n.Interfaces[0].Instance)
	}
}

func TestFloodDoesNotKeepAConnectionFromMigrating(t *testing.T) {
	p := newPlan(t, &damaged{})
	flows := testutil.MustGet(p.ExportFlows(t.Context(), p.launch(1, "", p.group)[0]))(t)
	if !bytes.Contains(flows, []byte("432000")) {
		t.Error("the established connection was left out for one-way flows, want it to migrate")
	}
}
