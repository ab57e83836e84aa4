package regiontest

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

func (h *host) routes() (c netfw.Cluster) {
	_ = h.kernel.locked(func() { c = h.kernel.cluster })
	return c
}

// hostAt returns the host with an overlay address, or nil.
func (r *region) hostAt(a netip.Addr) *host {
	if k := slices.IndexFunc(r.hosts, func(h *host) bool { return h.address == a }); k >= 0 {
		return r.hosts[k]
	}
	return nil
}

// deliver returns the host that a packet reaches by at most one relay, or nil.
func (r *region) deliver(from *host, to netip.Addr) *host {
	c := from.routes()
	for block, address := range c.Relays {
		relay := r.hostAt(address)
		if block.Contains(to) && !c.Public[to].IsValid() {
			if next, ok := relay.routes().Public[to]; ok {
				return r.hostAt(next)
			}
			return relay
		}
	}
	return r.hostAt(c.Public[to])
}

// awaitRoutes waits until the hosts have a number of public addresses, and all hosts reach each.
func (r *region) awaitRoutes(want int) {
	r.t.Helper()
	r.eventually("all hosts reach all public addresses", func() error {
		holders := map[netip.Addr]*host{}
		for _, h := range r.hosts {
			networks, _ := h.kernel.state()
			for _, n := range networks {
				for _, nic := range n.Interfaces {
					for _, a := range nic.Addresses {
						holders[a.Public] = h
					}
				}
			}
		}
		delete(holders, netip.Addr{})
		if len(holders) != want {
			return fmt.Errorf("the hosts have %d addresses, want %d", len(holders), want)
		}
		for a, holder := range holders {
			for _, h := range r.hosts {
				if h != holder && r.deliver(h, a) != holder {
					return fmt.Errorf("%s does not reach %s on %s", h.address, a, holder.address)
				}
			}
		}
		return nil
	})
}

// The first host is drained, and so is no relay. The second is cordoned, and so has only what a relay needs.
func TestShareDoesNotGrowWithPublicAddressesOfOtherVPCs(t *testing.T) {
	r := newRegion(t, 1, 4, agent.DefaultLease, "--relay-above", "3", "--public-domain", "cloud.example")
	bystander, relay, a := r.hosts[0], r.hosts[1], r.addAccount()
	change := func(verb string, of *host) {
		testutil.MustGet(r.admin.ChangeNode(t.Context(), cluster.Change{Verb: verb, Node: of.id}))(t)
	}
	awaitOnlyRelays := func(h *host, blocks int) {
		t.Helper()
		r.eventually("a host has only the routes to relays", func() error {
			testutil.Must(t, h.records.CatchUp(t.Context()))
			c, nics := h.routes(), testutil.MustGet(h.records.Account(a.id))(t).InterfaceIDs(network.InVPC, a.vpc)
			if len(c.Public)+len(nics)+len(h.records.Hosts.Frontends()) > 0 || len(c.Relays) != blocks ||
				slices.Contains(slices.Collect(maps.Values(c.Relays)), h.address) {
				return fmt.Errorf("it has %v, %v and %d blocks, want %d", c.Public, nics, len(c.Relays), blocks)
			}
			return nil
		})
	}
	change("drain", bystander)
	change("cordon", relay)
	private := testutil.MustGet(a.launch(1, ""))(t)
	r.awaitConsistent(1)
	awaitOnlyRelays(bystander, 0)

	a.must("AttachInternetGateway", "InternetGatewayId=%s&VpcId=%s",
		a.must("CreateInternetGateway", "").Text("internetGatewayId"), a.vpc)
	elastic := a.must("AllocateAddress", "").Text("allocationId")
	a.must("AssociateAddress", "AllocationId=%s&InstanceId=%s", elastic, private)
	awaitOnlyRelays(bystander, 256)
	r.awaitRoutes(1)

	block := a.must("AssociateVpcCidrBlock", "VpcId=%s&AmazonProvidedIpv6CidrBlock=true", a.vpc).Text("ipv6CidrBlock")
	a.must("AssociateSubnetCidrBlock", "SubnetId=%s&Ipv6CidrBlock=%s", a.subnet,
		strings.Replace(block, "/56", "/64", 1))
	a.must("ModifySubnetAttribute", "SubnetId=%s&MapPublicIpOnLaunch.Value=true", a.subnet)
	change("cordon", r.hostOf(private))
	public := testutil.MustGet(a.launch(30, "Ipv6AddressCount=1"))(t)
	r.awaitConsistent(31)
	r.awaitRoutes(61)
	a.must("AssociateAddress", "AllocationId=%s&InstanceId=%s&AllowReassociation=true", elastic, public)
	r.awaitRoutes(60)

	a.must("CreateNatGateway", "SubnetId=%s&AllocationId=%s", a.subnet,
		a.must("AllocateAddress", "").Text("allocationId"))
	createBalancer := func(scheme string) string {
		return testutil.MustGet(a.client.Do(tenant.Query("elbv2", "CreateLoadBalancer",
			"Name=web-%s&Scheme=%[1]s&Type=network&Subnets.member.1=%s", scheme, a.subnet)))(t).Text("DNSName")
	}
	createBalancer("internet-facing")
	name := createBalancer("internal")
	bystander.stop()
	bystander.cfg.DNSListen = fmt.Sprint("127.0.0.1:", testutil.MustGet(testutil.FreePort())(t))
	bystander.cfg.PublicDomain = "cloud.example"
	bystander.start(t)
	r.awaitRoutes(62)
	awaitOnlyRelays(bystander, 512)
	r.eventually("a host resolves the name of a balancer outside its share", func() error {
		m, err := dns.Exchange(new(dns.Msg).SetQuestion(name+".", dns.TypeA), bystander.cfg.DNSListen)
		if err == nil && (len(m.Answer) != 1 || !m.Answer[0].(*dns.A).A.IsPrivate()) {
			err = fmt.Errorf("the response is %v", m)
		}
		return err
	})

	change("drain", relay)
	awaitOnlyRelays(relay, 512)
	r.awaitRoutes(62)

	// Three hosts need no relays.
	relay.stop()
	r.hosts = slices.Delete(r.hosts, 1, 2)
	removal := cluster.Change{Verb: "remove", Node: relay.id}
	r.eventually("the host is removed", func() error {
		_, err := r.admin.ChangeNode(t.Context(), removal)
		removal.Force = true // once the store has noticed that the host is silent
		return err
	})
	r.eventually("the routes are direct again", func() error {
		if c := bystander.routes(); len(c.Relays) > 0 || len(c.Public) != 62 {
			return fmt.Errorf("a host has %d blocks and %d addresses", len(c.Relays), len(c.Public))
		}
		return nil
	})
}
