package regiontest

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

func (r *region) hostOf(instance string) *host {
	return r.hosts[slices.IndexFunc(r.hosts, func(h *host) bool { return slices.Contains(h.running(r.t), instance) })]
}

func (r *region) awaitNetwork(h *host, vpc, what string, ok func(netfw.Network) bool) {
	r.t.Helper()
	r.eventually(what, func() error {
		if networks, _ := h.kernel.state(); !ok(networks[vpc]) {
			return fmt.Errorf("the network is %+v", networks[vpc])
		}
		return nil
	})
}

func (a *account) createProfile(name string) {
	trust := url.QueryEscape(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole",` +
		`"Principal":{"Service":"ec2.amazonaws.com"}}}`)
	for _, call := range []tenant.Call{
		tenant.Query("iam", "CreateRole", "RoleName=%s&AssumeRolePolicyDocument=%s", name, trust),
		tenant.Query("iam", "CreateInstanceProfile", "InstanceProfileName=%s", name),
		tenant.Query("iam", "AddRoleToInstanceProfile", "InstanceProfileName=%s&RoleName=%[1]s", name),
	} {
		testutil.MustGet(a.client.Do(call))(a.region.t)
	}
}

// Each of two accounts has a host to itself, so that host learns of the other account only by the rules for shares.
func TestHostsKnowWhatConcernsThemAndNoMore(t *testing.T) {
	r := newRegion(t, 1, 2, agent.DefaultLease)
	a, b := r.addAccount(), r.addAccount()
	a.createProfile("web")
	ofA, ofB := testutil.MustGet(a.launch(1, "IamInstanceProfile.Name=web"))(t),
		testutil.MustGet(b.launch(1, mirrored))(t)
	r.awaitConsistent(2)
	h, other := r.hostOf(ofA), r.hostOf(ofB)
	if h.records.Hosts.VPC(b.vpc) != nil || len(h.records.Hosts.InterfacesOf(ofB)) > 0 {
		t.Error("a host has the network of an account that it runs nothing for")
	}
	if _, err := adminOf(t, h.cfg.Data[0]).ListAccounts(t.Context()); !strings.Contains(fmt.Sprint(err),
		"compute-only") {
		t.Errorf("listing the accounts on a host returned %v, want a refusal", err)
	}
	role := testutil.MustGet(h.kernel.metadata(t.Context(), a.vpc, h.records.Hosts.InterfacesOf(ofA)[0].ID))(t).Role
	if role == nil || testutil.MustGet(role.Credentials(t.Context(), true))(t).Token == "" {
		t.Errorf("the metadata has the role %+v, want one with credentials", role)
	}

	gateway := b.must("CreateInternetGateway", "").Text("internetGatewayId")
	b.must("AttachInternetGateway", "InternetGatewayId=%s&VpcId=%s", gateway, b.vpc)
	elastic := b.must("AllocateAddress", "")
	association := func() string { return b.must("DescribeAddresses", "").Text("associationId") }
	associate := func() {
		b.must("AssociateAddress", "AllocationId=%s&NetworkInterfaceId=%s", elastic.Text("allocationId"),
			other.records.Hosts.InterfacesOf(ofB)[0].ID)
	}
	associate()
	r.eventually("a public address is routed to its host", func() error {
		if _, public := h.kernel.state(); public[netip.MustParseAddr(elastic.Text("publicIp"))] != other.address {
			return fmt.Errorf("the routes are %v", public)
		}
		return nil
	})
	r.awaitNetwork(other, b.vpc, "that host has claimed the address", func(n netfw.Network) bool {
		return n.Interfaces[0].Addresses[0].Public.IsValid()
	})
	b.must("DisassociateAddress", "AssociationId=%s", association())

	peering := a.must("CreateVpcPeeringConnection", "VpcId=%s&PeerVpcId=%s&PeerOwnerId=%s", a.vpc, b.vpc, b.id).
		Text("vpcPeeringConnectionId")
	b.must("AcceptVpcPeeringConnection", "VpcPeeringConnectionId=%s", peering)
	a.must("AuthorizeSecurityGroupIngress", "GroupId=%s&IpPermissions.1.IpProtocol=-1&"+
		"IpPermissions.1.Groups.1.GroupId=%s&IpPermissions.1.Groups.1.UserId=%s", a.group, b.group, b.id)
	r.awaitNetwork(h, a.vpc, "the peer's interface and group are known", func(n netfw.Network) bool {
		return len(n.Peerings) == 1 && len(n.Peerings[0].Interfaces) == 1 &&
			n.Peerings[0].Interfaces[0].Host == other.address &&
			slices.ContainsFunc(n.Groups, func(g netfw.Group) bool { return g.ID == b.group && len(g.Remote) == 1 })
	})
	a.must("DeleteVpcPeeringConnection", "VpcPeeringConnectionId=%s", peering)
	r.awaitNetwork(h, a.vpc, "the peer is forgotten", func(n netfw.Network) bool {
		return len(n.Peerings) == 0 && h.records.Hosts.VPC(b.vpc) == nil && len(h.records.Hosts.InterfacesOf(ofB)) == 0
	})

	// An interface in a second VPC, and the restart of a host.
	second := b.must("CreateVpc", "CidrBlock=10.9.0.0/16").Text("vpcId")
	subnet := b.must("CreateSubnet", "VpcId=%s&CidrBlock=10.9.0.0/24&AvailabilityZone=%s", second,
		other.records.Hosts.Subnet(b.subnet).Zone).Text("subnetId")
	nic := b.must("CreateNetworkInterface", "SubnetId=%s", subnet).Text("networkInterfaceId")
	other.stop()
	b.must("AttachNetworkInterface", "NetworkInterfaceId=%s&InstanceId=%s&DeviceIndex=1", nic, ofB)
	other.start(t)
	r.awaitConsistent(2)

	// The host releases all that the instance has used.
	associate()
	b.must("TerminateInstances", "InstanceId.1=%s", ofB)
	r.awaitConsistent(1)
	if left := association(); left != "" {
		t.Errorf("the Elastic IP of a terminated instance still has the association %s", left)
	}
	b.must("DeleteNetworkInterface", "NetworkInterfaceId=%s", nic)
	b.must("DeleteSubnet", "SubnetId=%s", b.subnet)

	// A NAT gateway alone brings a VPC to a host.
	b.must("CreateNatGateway", "SubnetId=%s&ConnectivityType=private", subnet)
	r.eventually("the NAT gateway is served", func() error {
		if state := b.must("DescribeNatGateways", "").Text("state"); state != "available" {
			return fmt.Errorf("it is %s", state)
		}
		return nil
	})
}
