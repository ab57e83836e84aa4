//go:build long

package ec2

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func publicName(address, domain string) string {
	return "ec2-" + strings.ReplaceAll(address, ".", "-") + "." + domain
}

func TestPublicNamesFollowTheVPCAndResolve(t *testing.T) {
	free := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	nameServer := free.Addr().String()
	testutil.Must(t, free.Close())
	c, ctx := start(t, "test", "--public-domain", "compute.example", "--dns-listen", nameServer), t.Context()
	c.emptyImage(t)
	i := c.await(t, *c.run(t, nil)[0].InstanceId, types.InstanceStateNameRunning, time.Minute)
	name := publicName(*i.PublicIpAddress, "compute.example")

	for _, network := range []string{"udp", "tcp"} {
		r := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial(network, nameServer)
		}}
		if got, err := r.LookupHost(ctx, name+"."); !slices.Equal(got, []string{*i.PublicIpAddress}) {
			t.Errorf("by %s, %s is %v (%v), want %s", network, name, got, err, *i.PublicIpAddress)
		}
		for _, other := range []string{
			"ec2-127-0-0-1.compute.example.", "www.compute.example.", publicName(*i.PublicIpAddress, "other.example."),
		} {
			if got, err := r.LookupHost(ctx, other); err == nil {
				t.Errorf("by %s, %s is %v, want no address", network, other, got)
			}
		}
	}

	check := func(when, want string) {
		t.Helper()
		now := c.describe(t, *i.InstanceId)
		if got := []string{*now.PublicDnsName, *now.NetworkInterfaces[0].Association.PublicDnsName}; !slices.Equal(got,
			[]string{want, want}) {
			t.Errorf("%s the instance and its interface have the names %q, want %q", when, got, want)
		}
		instances := testutil.MustGet(c.DescribeInstances(ctx, &ec2.DescribeInstancesInput{
			Filters: []types.Filter{{Name: new("dns-name"), Values: []string{name}}}}))(t).Reservations
		interfaces := testutil.MustGet(c.DescribeNetworkInterfaces(ctx, &ec2.DescribeNetworkInterfacesInput{
			Filters: []types.Filter{{Name: new("association.public-dns-name"), Values: []string{name}}},
		}))(t).NetworkInterfaces
		if n := min(len(want), 1); len(instances) != n || len(interfaces) != n {
			t.Errorf("%s filters find %d instances and %d interfaces, want %d",
				when, len(instances), len(interfaces), n)
		}
	}
	set := func(in ec2.ModifyVpcAttributeInput) {
		in.VpcId = i.VpcId
		testutil.MustGet(c.ModifyVpcAttribute(ctx, &in))(t)
	}
	yes, no := &types.AttributeBooleanValue{Value: new(true)}, &types.AttributeBooleanValue{Value: new(false)}
	check("in the default VPC", name)
	set(ec2.ModifyVpcAttributeInput{EnableDnsSupport: no})
	check("without DNS support", "")
	set(ec2.ModifyVpcAttributeInput{EnableDnsSupport: yes})
	check("with DNS support again", name)
	set(ec2.ModifyVpcAttributeInput{EnableDnsHostnames: no})
	check("without host names", "")
}

// One guest shows what it can find by name: the endpoint, its public address, and its volumes.
func TestGuestFindsEndpointNamesAndVolumes(t *testing.T) {
	c, ctx := guests(t, "--public-domain", "compute.example"), t.Context()
	m := &testVM{cloud: c, between: func() {}}
	m.key, m.group = c.keyAndGroup(t, "names")
	roles := c.roleWithProfile(t, "names")
	m.id = *c.run(t, func(in *ec2.RunInstancesInput) {
		in.KeyName, in.SecurityGroupIds = new("names"), []string{m.group}
		in.IamInstanceProfile = &types.IamInstanceProfileSpecification{Name: new("names")}
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("xvdb"), Ebs: &types.EbsBlockDevice{VolumeSize: new(int32(1))}},
		}
	})[0].InstanceId
	m.login(t)
	i := c.describe(t, m.id)

	const listBuckets = "aws-call s3 / 2>&1 | grep -o 'ListAllMyBucketsResult>\\|403'"
	for source, want := range map[string]string{
		*i.PublicIpAddress: "ListAllMyBucketsResult>", "127.0.0.1": "403", *i.PrivateIpAddress: "403",
	} {
		allow(t, roles, "names", `{"Statement":{"Effect":"Allow","Action":"s3:ListAllMyBuckets","Resource":"*",
			"Condition":{"IpAddress":{"aws:SourceIp":"`+source+`"}}}}`)
		if got := m.try(listBuckets); got != want {
			t.Errorf("with a policy for the source %s the guest gets %q, want %q", source, got, want)
		}
	}
	if got := m.try("aws-call sts / 'Action=GetCallerIdentity&Version=2011-06-15'"); !strings.Contains(got,
		"assumed-role/names/"+m.id) {
		t.Errorf("GetCallerIdentity in the guest gives %q, want the session of the instance", got)
	}

	name := publicName(*i.PublicIpAddress, "compute.example")
	resolve := "nslookup -type=a " + name + " | awk '/^Address: / {print $2}'"
	want := name + "\n" + *i.PrivateIpAddress
	if got := m.do(t, "imds meta-data/public-hostname; echo; "+resolve); got != want {
		t.Errorf("the guest's public name and its address are %q, want %q", got, want)
	}
	testutil.MustGet(c.ModifyVpcAttribute(ctx, &ec2.ModifyVpcAttributeInput{
		VpcId: i.VpcId, EnableDnsHostnames: &types.AttributeBooleanValue{Value: new(false)}}))(t)
	m.awaitOutput(t, "imds meta-data/public-hostname 2>/dev/null; "+resolve, *i.PublicIpAddress)

	serials := func(names ...string) string {
		return "for n in " + strings.Join(names, " ") +
			`; do [ -L $n ] && cat /sys/block/$(basename $(realpath $n))/serial && echo; done`
	}
	const csi = "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_"
	thrice := func(volume string) string { return strings.TrimSpace(strings.Repeat(serial(volume)+"\n", 3)) }
	atLaunch := *i.BlockDeviceMappings[1].Ebs.VolumeId
	m.awaitOutput(t, serials("/dev/sdb", "/dev/xvdb", csi+serial(atLaunch)), thrice(atLaunch))
	volume := m.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: new(int32(1))})
	m.awaitOutput(t, serials("/dev/sdf", "/dev/xvdf", csi+serial(volume)), thrice(volume))
	m.detach(t, volume)
	m.awaitOutput(t, "ls -d /dev/sd* /dev/xvd* "+csi+serial(volume)+" 2>/dev/null", "/dev/sdb\n/dev/xvdb")
	m.attach(t, volume, "/dev/xvdaa")
	m.awaitOutput(t, serials("/dev/sdf", "/dev/sdaa", "/dev/xvdaa", csi+serial(volume)), thrice(volume))
}
