//go:build long

package hosts_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// serveOutside starts a web server on the hosts' LAN that names its client, after a megabyte. It returns the port.
func serveOutside(t *testing.T) string {
	l := testutil.MustGet(net.Listen("tcp", ":0"))(t)
	t.Cleanup(func() { l.Close() })
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		io.WriteString(w, strings.Repeat(" ", 1<<20)+"seen as "+client+";")
	}))
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

// defaultSubnet returns a subnet of the default VPC.
func defaultSubnet(t *testing.T, c *ec2.Client) types.Subnet {
	return testutil.MustGet(c.DescribeSubnets(t.Context(), &ec2.DescribeSubnetsInput{
		Filters: []types.Filter{{Name: new("default-for-az"), Values: []string{"true"}}}}))(t).Subnets[0]
}

// createNAT creates a NAT gateway and waits until it is available. Without an allocation, the gateway is private.
func createNAT(ctx context.Context, c *ec2.Client, subnet, allocation *string) (*types.NatGateway, error) {
	in := &ec2.CreateNatGatewayInput{SubnetId: subnet, AllocationId: allocation}
	if allocation == nil {
		in.ConnectivityType = types.ConnectivityTypePrivate
	}
	out, err := c.CreateNatGateway(ctx, in)
	if err != nil {
		return nil, err
	}
	return out.NatGateway, ec2.NewNatGatewayAvailableWaiter(c, func(o *ec2.NatGatewayAvailableWaiterOptions) {
		o.MinDelay, o.MaxDelay = 10*time.Millisecond, 10*time.Millisecond
	}).Wait(ctx, &ec2.DescribeNatGatewaysInput{NatGatewayIds: []string{*out.NatGateway.NatGatewayId}}, *waitTimeout)
}

// namespaceOf returns the name of the namespace of a VPC, or of a NAT gateway's interface.
func namespaceOf(id *string) string { return "au" + (*id)[len("vpc"):] }

// hostOfNAT waits until exactly one live host has a gateway, and that host is not former.
func (r *region) hostOfNAT(t *testing.T, g *types.NatGateway, former *host) *host {
	t.Helper()
	var on []*host
	eventually(t, "one host has the NAT gateway", func() error {
		on = slices.DeleteFunc(slices.Clone(r.hosts), func(h *host) bool {
			return !h.alive() || !strings.Contains(h.run(t, "ls", "/run/netns"),
				namespaceOf(g.NatGatewayAddresses[0].NetworkInterfaceId))
		})
		if len(on) != 1 || on[0] == former {
			return fmt.Errorf("%d hosts have it; the former one: %v", len(on), slices.Contains(on, former))
		}
		return nil
	})
	return on[0]
}

// masquerade turns the guest into a NAT instance.
func (g *guest) masquerade(t *testing.T) {
	tools := testutil.MustGet(os.Open(os.Getenv("HOSTS_TEST_TINY") + "/nat.tar"))(t)
	defer tools.Close()
	session := testutil.MustGet(g.dial(t).NewSession())(t)
	session.Stdin = tools
	if out, err := session.CombinedOutput(`cd /root; tar -xf -; cd nat; for m in *.ko; do insmod $m; done
		echo 1 >/proc/sys/net/ipv4/ip_forward
		./ld-* --library-path . ./nft 'table ip t { chain c { type nat hook postrouting priority 100; masquerade; }; }'
		`); err != nil {
		t.Fatalf("setting up NAT in %s: %v: %s", g.id, err, out)
	}
}

// An instance without a public address reaches a server on the hosts' LAN: by a NAT gateway, also after the gateway's
// host is drained or has died; by a NAT instance; and by IPv6. The test itself is a machine on that LAN.
func TestPrivateInstanceReachesTheOutside(t *testing.T) {
	r, ctx := newRegion(t, 3, "libvirt", "--public-addresses", "10.99.0.192/27"), t.Context()
	output(t, exec.Command("ip", "address", "replace", "2001:db8::1/64", "dev", bridge, "nodad"))
	configure := func(h *host) {
		h.run(t, "sh", "-ec", fmt.Sprintf(`echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter
			ip address add 2001:db8::1:%d/64 dev eth0 nodad`, slices.Index(r.hosts, h)))
	}
	for _, h := range r.hosts {
		configure(h)
	}
	c := r.hosts[0].client()
	public, port := defaultSubnet(t, c), serveOutside(t)
	base := strings.TrimSuffix(*testutil.MustGet(c.AssociateVpcCidrBlock(ctx, &ec2.AssociateVpcCidrBlockInput{
		VpcId: public.VpcId, AmazonProvidedIpv6CidrBlock: new(true)}))(t).Ipv6CidrBlockAssociation.Ipv6CidrBlock, "/56")
	subnet := testutil.MustGet(c.CreateSubnet(ctx, &ec2.CreateSubnetInput{
		VpcId: public.VpcId, CidrBlock: new("172.31.250.0/24"), Ipv6CidrBlock: new(base + "/64")}))(t).Subnet.SubnetId
	table := testutil.MustGet(c.CreateRouteTable(ctx,
		&ec2.CreateRouteTableInput{VpcId: public.VpcId}))(t).RouteTable.RouteTableId
	testutil.MustGet(c.AssociateRouteTable(ctx,
		&ec2.AssociateRouteTableInput{RouteTableId: table, SubnetId: subnet}))(t)
	testutil.MustGet(c.AuthorizeSecurityGroupIngress(ctx, &ec2.AuthorizeSecurityGroupIngressInput{
		GroupId: &r.group, IpProtocol: new("-1"), CidrIp: new("172.31.250.0/24")}))(t)
	router, private := r.launchOn(t, 0, nil), r.launchOn(t, 0, func(in *ec2.RunInstancesInput) {
		in.SubnetId, in.SecurityGroupIds, in.Ipv6AddressCount = subnet, []string{r.group}, aws.Int32(1)
	})
	private.jump = router.dial(t)
	inPrivate := private.prints(t)
	fetchFrom := func(address string) string {
		return "{ timeout 4 wget -q -O - http://" + net.JoinHostPort(address, port) + " || echo closed; } | tail -c 60"
	}
	fetch := fetchFrom(clientIP)
	inPrivate(fetch, "closed")

	r.cluster(t, "cordon", r.hosts[0].name) // the guests' host is spared
	address := testutil.MustGet(c.AllocateAddress(ctx, &ec2.AllocateAddressInput{}))(t)
	began, viaGateway := time.Now(), "seen as "+*address.PublicIp+";"
	gateway := testutil.MustGet(createNAT(ctx, c, public.SubnetId, address.AllocationId))(t)
	t.Logf("the NAT gateway is available after %v", time.Since(began))
	testutil.MustGet(c.CreateRoute(ctx, &ec2.CreateRouteInput{
		RouteTableId: table, DestinationCidrBlock: new("0.0.0.0/0"), NatGatewayId: gateway.NatGatewayId}))(t)
	inPrivate(fetch, viaGateway)
	for _, f := range []struct {
		name  string
		cause func(*host, testing.TB)
	}{
		{"drain", func(h *host, t testing.TB) { r.cluster(t, "drain", "--instances-only", h.name) }},
		{"power cut", (*host).powerCut},
		{"kill -9", (*host).kill}, // the kernel keeps the former gateway
	} {
		former, began := r.hostOfNAT(t, gateway, r.hosts[0]), time.Now()
		f.cause(former, t)
		r.hostOfNAT(t, gateway, former)
		inPrivate(fetch, viaGateway)
		t.Logf("%s: traffic passes another host after %v", f.name, time.Since(began))
		if former.off {
			former.powerOn(t)
			configure(former)
		}
		former.revive(t)
		former.awaitEmpty(t)
		if r.status(t)[former.name].Cordoned {
			r.cluster(t, "promote", former.name)
		}
		inPrivate(fetch, viaGateway)
	}
	testutil.MustGet(c.DeleteNatGateway(ctx, &ec2.DeleteNatGatewayInput{NatGatewayId: gateway.NatGatewayId}))(t)
	inPrivate(fetch, "closed")

	router.masquerade(t)
	testutil.MustGet(c.ReplaceRoute(ctx, &ec2.ReplaceRouteInput{
		RouteTableId: table, DestinationCidrBlock: new("0.0.0.0/0"), InstanceId: &router.id}))(t)
	for _, want := range []string{"seen as " + router.public + ";", "closed"} {
		testutil.MustGet(c.ModifyInstanceAttribute(ctx, &ec2.ModifyInstanceAttributeInput{
			InstanceId: &router.id, SourceDestCheck: &types.AttributeBooleanValue{Value: new(want == "closed")}}))(t)
		inPrivate(fetch, want)
	}

	// The tiny image has no DHCPv6 client.
	inPrivate("ip addr add $(imds meta-data/ipv6) dev eth0; ip -6 route add default via fe80::1 dev eth0; ip addr", base[:14])
	exit := testutil.MustGet(c.CreateEgressOnlyInternetGateway(ctx,
		&ec2.CreateEgressOnlyInternetGatewayInput{VpcId: public.VpcId}))(t).EgressOnlyInternetGateway
	testutil.MustGet(c.CreateRoute(ctx, &ec2.CreateRouteInput{RouteTableId: table,
		DestinationIpv6CidrBlock: new("::/0"), EgressOnlyInternetGatewayId: exit.EgressOnlyInternetGatewayId}))(t)
	inPrivate(fetchFrom("2001:db8::1"), "seen as 2001:db8::1:0;")
	inPrivate("for a in 1 1:0 1:1 1:2; do ping -c 1 -W 2 2001:db8::$a >/dev/null; echo -n $?; done", "0111")
}
