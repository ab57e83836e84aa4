//go:build long

package hosts_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var gatewayKills = flag.Int("hosts.kills", 20, "how often TestKillsLeakNoGatewayOrPeering kills the server")

// singleHost starts a server without a cluster.
func singleHost(t *testing.T, args ...string) *host {
	r := new(region)
	t.Cleanup(func() { r.end(t) })
	r.hosts = []*host{r.serve(t, "libvirt", args...)}
	return r.hosts[0]
}

func TestAddressesOfMachinesAreNotGivenOut(t *testing.T) {
	h := singleHost(t, "--public-addresses", "10.99.0.224/29", "--ipv6-addresses", "2001:db8:6::/55")
	h.Kill()
	h.run(t, "sh", "-ec", `ip address add 10.99.0.225/24 dev eth0; ip route add 192.0.2.0/24 via 10.99.0.226
		ip address add 2001:db8:6:7::1/64 dev eth0`)
	testutil.Must(t, h.Start())
	var got []string
	for range 5 {
		if out, err := h.client().AllocateAddress(t.Context(), &ec2.AllocateAddressInput{}, noRetries); err == nil {
			got = append(got, *out.PublicIp)
		}
		if out, err := h.client().CreateVpc(t.Context(), &ec2.CreateVpcInput{
			CidrBlock: new("10.9.0.0/16"), AmazonProvidedIpv6CidrBlock: new(true)}, noRetries); err == nil {
			got = append(got, *out.Vpc.Ipv6CidrBlockAssociationSet[0].Ipv6CidrBlock)
		}
	}
	const want = "10.99.0.227 10.99.0.228 10.99.0.229 10.99.0.230 2001:db8:6:100::/56"
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		t.Errorf("the pools gave %v, want %s", got, want)
	}
}

func noRetries(o *ec2.Options) { o.RetryMaxAttempts = 1 }

// deleteGateways deletes all peerings and NAT gateways.
func deleteGateways(ctx context.Context, c *ec2.Client) error {
	peerings, err := c.DescribeVpcPeeringConnections(ctx, nil)
	gateways, other := c.DescribeNatGateways(ctx, nil)
	if err = errors.Join(err, other); err != nil {
		return err
	}
	for _, p := range peerings.VpcPeeringConnections {
		if p.Status.Code != "deleted" && err == nil {
			_, err = c.DeleteVpcPeeringConnection(ctx,
				&ec2.DeleteVpcPeeringConnectionInput{VpcPeeringConnectionId: p.VpcPeeringConnectionId})
		}
	}
	for _, g := range gateways.NatGateways {
		if g.State != "deleted" && err == nil {
			_, err = c.DeleteNatGateway(ctx, &ec2.DeleteNatGatewayInput{NatGatewayId: g.NatGatewayId})
		}
	}
	return err
}

// awaitGateways waits until the kernel of a single host has what the API describes, and nothing else, and returns the
// number of those objects.
func (h *host) awaitGateways(t *testing.T) int {
	t.Helper()
	var want []string
	eventually(t, "the kernel agrees with the API", func() error {
		c, gateways := h.client(), 0
		want = nil
		for _, g := range testutil.MustGet(c.DescribeNatGateways(t.Context(), nil))(t).NatGateways {
			if g.State == "deleted" {
				continue
			} else if g.State != "available" {
				return fmt.Errorf("%s is %s", *g.NatGatewayId, g.State)
			}
			a := g.NatGatewayAddresses[0]
			want = append(want, namespaceOf(g.VpcId), namespaceOf(a.NetworkInterfaceId), "auu")
			gateways++
			if a.PublicIp != nil {
				want = append(want, *a.PublicIp, *a.PublicIp) // the route and the entry for proxy ARP
			}
		}
		for _, p := range testutil.MustGet(c.DescribeVpcPeeringConnections(t.Context(), nil))(t).VpcPeeringConnections {
			if p.Status.Code == "active" && gateways == 2 {
				want = append(want, "pcx", "pcx")
			}
		}
		if n := len(testutil.MustGet(c.DescribeNetworkInterfaces(t.Context(),
			nil))(t).NetworkInterfaces); n != gateways {
			return fmt.Errorf("%d gateways have %d interfaces", gateways, n)
		}
		script := `ls /run/netns; ip -brief link | grep -o '^au[tu]'
			{ ip route show proto 174 type unicast; ip neigh show proxy; } | cut -d ' ' -f 1
			for n in $(ls /run/netns); do ip -n $n -brief link | grep -o ^pcx; done`
		if gateways == 0 {
			script += "; nft list tables | grep aureole; grep -x 2 /proc/sys/net/ipv?/conf/*/forwarding"
		}
		got := strings.Fields(h.run(t, "sh", "-c", script+"; true"))
		slices.Sort(got)
		if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("the kernel has %v, want %v", got, want)
		}
		return nil
	})
	return len(want)
}

// The server is killed at moments that are spread over the life of two NAT gateways and a peering of their VPCs.
func TestKillsLeakNoGatewayOrPeering(t *testing.T) {
	h, ctx := singleHost(t, "--public-addresses", "10.99.0.232/29"), t.Context()
	c := h.client()
	public, address := defaultSubnet(t, c), testutil.MustGet(c.AllocateAddress(ctx, nil))(t)
	peer := testutil.MustGet(c.CreateVpc(ctx,
		&ec2.CreateVpcInput{CidrBlock: new("10.9.0.0/16"), AmazonProvidedIpv6CidrBlock: new(true)}))(t).Vpc
	private := testutil.MustGet(c.CreateSubnet(ctx,
		&ec2.CreateSubnetInput{VpcId: peer.VpcId, CidrBlock: peer.CidrBlock}))(t)
	var waits []time.Duration
	life := func(ctx context.Context) error {
		began := time.Now()
		if _, err := createNAT(ctx, c, public.SubnetId, address.AllocationId); err != nil {
			return err
		}
		waits = append(waits, time.Since(began).Round(time.Millisecond))
		p, err := c.CreateVpcPeeringConnection(ctx,
			&ec2.CreateVpcPeeringConnectionInput{VpcId: public.VpcId, PeerVpcId: peer.VpcId})
		if err != nil {
			return err
		}
		_, accepted := c.AcceptVpcPeeringConnection(ctx,
			&ec2.AcceptVpcPeeringConnectionInput{VpcPeeringConnectionId: p.VpcPeeringConnection.VpcPeeringConnectionId})
		_, err = createNAT(ctx, c, private.Subnet.SubnetId, nil)
		return errors.Join(accepted, err, deleteGateways(ctx, c))
	}
	var objects []int
	for k := range *gatewayKills {
		// The first life waits for the agent, and the second one is measured.
		var span time.Duration
		for range 2 {
			began := time.Now()
			testutil.Must(t, life(ctx))
			span = time.Since(began) * 4 / 3 // the host removes the gateways after the last response
			h.awaitGateways(t)
		}
		running, stop := context.WithCancel(ctx)
		time.AfterFunc(span*time.Duration(k+1)/time.Duration(*gatewayKills+1), func() { h.Kill(); stop() })
		_ = life(running)
		<-running.Done()
		testutil.Must(t, h.Start())
		c = h.client()
		objects = append(objects, h.awaitGateways(t))
		testutil.Must(t, deleteGateways(ctx, c))
		h.awaitGateways(t)
	}
	testutil.MustGet(c.ReleaseAddress(ctx, &ec2.ReleaseAddressInput{AllocationId: address.AllocationId}))(t)
	slices.Sort(waits)
	t.Logf("objects after each kill: %v; a gateway is available after %v (median of %d), at most %v", objects,
		waits[len(waits)/2], len(waits), waits[len(waits)-1])
}
