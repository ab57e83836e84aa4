package hostnet

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// latest is a fake host network that keeps what is in force.
type latest struct {
	recorder
	networks map[string]netfw.Network
	public   map[netip.Addr]netip.Addr
}

func (l *latest) Apply(_ context.Context, n netfw.Network) error { l.networks[n.ID] = n; return nil }
func (l *latest) Remove(_ context.Context, id string) error      { delete(l.networks, id); return nil }
func (l *latest) ApplyCluster(_ context.Context, c netfw.Cluster) error {
	l.public = c.Public
	return nil
}
func (*latest) Close() error { return nil }

// openNetworks opens a further service on the store.
func (p *plan) openNetworks() *network.Service {
	limits := network.DefaultLimits()
	limits.VPCs = 20
	nets := testutil.MustGet(network.Open(p.Context(), network.Config{Store: p.store, Region: "us-east-1",
		Limits: limits, Zones: p.nets.Zones(), PublicPool: []netip.Prefix{netip.MustParsePrefix("100.65.0.0/16")}}))(p)
	p.Cleanup(nets.Close)
	return nets
}

// follow returns a network of host-1 that follows the locations. The caller closes the network.
func (p *plan) follow(nets *network.Service) (*Network, *latest) {
	l := &latest{networks: map[string]netfw.Network{}}
	h := newHostNetwork(p, nets, l)
	testutil.Must(p, h.WatchLocations(p.Context(), p.store))
	return h, l
}

func (p *plan) commit(change func(*kv.Batch, *network.Tx) error) {
	p.Helper()
	testutil.Must(p, controlstore.Update(p.Context(), p.store, "test", func(b *kv.Batch) error {
		tx := p.nets.Begin(b, account)
		defer tx.Flush()
		return change(b, tx)
	}, p.nets))
}

func hostID(n int) string { return fmt.Sprint("host-", n) }

func place(b *kv.Batch, instance string, host int) {
	b.Put([]byte(records.InstancePrefix+account+instance),
		records.Schema.Encode(&records.Instance{State: records.Running, Host: hostID(host)}))
}

func (p *plan) setAddress(host, last int) {
	p.commit(func(b *kv.Batch, _ *network.Tx) error {
		b.Put([]byte(records.HostPrefix+hostID(host)),
			records.Schema.Encode(&records.Host{ID: hostID(host), Address: fmt.Sprint("192.168.", host, ".", last)}))
		return nil
	})
}

// newCluster returns a cloud with some hosts, and a subnet of each of some VPCs.
func newCluster(tb testing.TB, hosts, vpcs int) (p *plan, subnets []*network.Subnet) {
	p = newPlan(tb, nil)
	p.nets.Close()
	p.nets = p.openNetworks()
	for k := range hosts {
		p.setAddress(k, 1)
	}
	for k := range vpcs {
		block := netip.MustParsePrefix(fmt.Sprint("10.", k, ".0.0/16"))
		v := testutil.MustGet(p.nets.CreateVPC(p.Context(), account, network.VPCSpec{CIDR: block}))(p)
		subnets = append(subnets,
			testutil.MustGet(p.nets.CreateSubnet(p.Context(), account, network.SubnetSpec{VPC: v.ID, CIDR: block}))(p))
	}
	return p, subnets
}

// start launches an instance on each of some hosts.
func (p *plan) start(subnet string, public bool, hosts ...int) (all []string) {
	p.commit(func(b *kv.Batch, tx *network.Tx) error {
		all = nil
		for k, host := range hosts {
			all = append(all, ids.New(ids.Instance))
			place(b, all[k], host)
			testutil.MustGet(tx.CreateInterface(network.InterfaceSpec{Subnet: subnet, AutoPublic: &public,
				Attach: &network.Attach{Instance: all[k], DeleteOnTermination: true}}))(p)
		}
		return nil
	})
	return all
}

func TestHostThatFollowsChangesAgreesWithANewHost(t *testing.T) {
	p, subnets := newCluster(t, 3, 4)
	ctx, r := t.Context(), rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	h, have := p.follow(p.nets)
	defer h.Close()
	instances, on := p.start(subnets[0].ID, false, 1), map[string]bool{}
	for step := range testutil.Size(300, 2000) {
		sub, id, kind := subnets[r.IntN(len(subnets))], instances[r.IntN(len(instances))], r.IntN(10)
		var flip map[string]bool
		switch kind {
		case 0, 1:
			instances = append(instances, p.start(sub.ID, kind == 0, r.IntN(3))...)
		case 2, 3:
			flip = map[string]bool{id: !on[id]}
			if on[id] = !on[id]; !on[id] {
				delete(on, id)
			}
		case 4:
			p.commit(func(b *kv.Batch, _ *network.Tx) error { place(b, id, r.IntN(3)); return nil })
		case 5:
			p.commit(func(_ *kv.Batch, tx *network.Tx) error { return tx.ReleaseInstance(id) })
		case 6:
			p.commit(func(_ *kv.Batch, tx *network.Tx) error { return tx.StopInstance(id) })
		case 7:
			p.setAddress(2*r.IntN(2), 1+r.IntN(200))
		case 8:
			testutil.Must(t, p.nets.ModifyVPC(ctx, account, sub.VPC, network.VPCChange{DNSSupport: new(step%2 == 0)}))
		case 9:
			testutil.Must(t,
				p.nets.ModifySubnet(ctx, account, sub.ID, network.SubnetChange{ResourceNameA: new(step%2 == 0)}))
		}
		if step == 100 {
			peering := testutil.MustGet(p.nets.CreatePeering(ctx, account,
				network.PeeringSpec{VPC: subnets[0].VPC, PeerVPC: subnets[1].VPC}))(t)
			testutil.MustGet(p.nets.AcceptPeering(ctx, account, peering.ID))(t)
		}
		testutil.Must(t, h.locations.CatchUp(ctx))
		testutil.Must(t, h.apply(ctx, flip))
		fresh, want := p.follow(p.nets)
		testutil.Must(t, fresh.apply(ctx, on))
		testutil.Must(t, fresh.Close())
		// An empty list is the same as none.
		for _, l := range []*latest{have, want} {
			for id, n := range l.networks {
				n.Remote = append([]netfw.Remote{}, n.Remote...)
				l.networks[id] = n
			}
		}
		if !reflect.DeepEqual(have.networks, want.networks) || !maps.Equal(have.public, want.public) {
			t.Fatalf("after step %d of kind %d the host has\n%+v\nwant\n%+v", step, kind, have, want)
		}
	}
}

func TestLaunchLeavesOtherVPCsUnderived(t *testing.T) {
	p, subnets := newCluster(t, 2, 2)
	own := slices.Concat(p.start(subnets[0].ID, false, 1), p.start(subnets[1].ID, false, 1))
	since := network.Baseline{Version: p.nets.Version()}
	p.start(subnets[0].ID, true, 0)
	testutil.Must(t, p.nets.Ensure(t.Context(), "222222222222"))
	d := testutil.MustGet(p.nets.DesiredSince(t.Context(), hostID(1), slices.Values(own), since))(t)
	if len(d.VPCs) != 1 || !slices.Equal(d.Unchanged, []string{subnets[1].VPC}) {
		t.Errorf("%d VPCs were derived and %v left out, want 1 and %s", len(d.VPCs), d.Unchanged, subnets[1].VPC)
	}
}

// BenchmarkFillHost measures a host that reads 16 VPCs of 100 interfaces, and starts 12 instances of each, one by one.
func BenchmarkFillHost(b *testing.B) {
	p, subnets := newCluster(b, 8, 16)
	var own []string
	for _, sub := range subnets {
		own = append(own, p.start(sub.ID, false, slices.Repeat([]int{1}, 12)...)...)
		p.start(sub.ID, false, slices.Repeat([]int{0, 2, 3, 4, 5, 6, 7}, 13)[:88]...)
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	before := heap()
	for b.Loop() {
		h, _ := p.follow(p.openNetworks())
		b.Cleanup(func() { h.Close() })
		for _, id := range own {
			testutil.Must(b, h.Join(b.Context(), id))
		}
	}
	b.ReportMetric((heap()-before)/float64(b.N)/1600, "live-B/interface")
}

func TestInterfacesOfAnInstanceAreCountedRightAfterItsLaunch(t *testing.T) {
	p, subnets := newCluster(t, 1, 1)
	host, _ := p.follow(p.openNetworks())
	defer host.Close()
	for range 200 {
		id := p.start(subnets[0].ID, false, 0)[0]
		if n, err := host.InterfaceCount(t.Context(), id); n != 1 || err != nil {
			t.Fatalf("the new instance %s has %d interfaces, %v; want 1", id, n, err)
		}
	}
}
