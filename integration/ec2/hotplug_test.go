//go:build long

package ec2

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// secondInterface is a network interface with an Elastic IP, for a testVM.
type secondInterface struct {
	*testVM
	eni        *types.NetworkInterface
	public     string
	attachment *string
}

func (c *secondInterface) status(t *testing.T) string {
	in := &ec2.DescribeNetworkInterfacesInput{NetworkInterfaceIds: []string{*c.eni.NetworkInterfaceId}}
	e := testutil.MustGet(c.DescribeNetworkInterfaces(t.Context(), in))(t).NetworkInterfaces[0]
	if e.Attachment == nil {
		return string(e.Status)
	}
	return string(e.Attachment.Status)
}

func (c *secondInterface) add(t *testing.T) {
	c.attachment = testutil.MustGet(c.AttachNetworkInterface(t.Context(), &ec2.AttachNetworkInterfaceInput{
		InstanceId: &c.id, NetworkInterfaceId: c.eni.NetworkInterfaceId, DeviceIndex: aws.Int32(1),
	}))(t).AttachmentId
	c.between()
	becomes(t, "the interface", "attached", func() string { return c.status(t) })
}

// configure gives the interface its address, and sends the replies from that address through the interface.
func (c *secondInterface) configure(t *testing.T) {
	becomes(t, "the MAC of eth1", *c.eni.MacAddress,
		func() string { return c.do(t, "cat /sys/class/net/eth1/address; true") })
	c.do(t, fmt.Sprintf("set -e; set -- $(ip route | grep default); ip link set eth1 up; ip addr add %s/32 dev eth1; "+
		"ip route add default via $3 dev eth1 onlink table 9; ip rule add from %[1]s table 9", *c.eni.PrivateIpAddress))
}

func (c *secondInterface) carriesTraffic(t *testing.T) {
	t.Helper()
	if got := c.ssh(t, c.public, c.key, boot).do(t, "hostname"); got == "" {
		t.Fatal("ssh through the second interface printed no host name")
	}
}

func (c *secondInterface) inMetadata(t *testing.T) bool {
	return strings.Contains(c.do(t, "imds meta-data/network/interfaces/macs/"), *c.eni.MacAddress)
}

func (c *secondInterface) remove(t *testing.T, force bool) {
	testutil.MustGet(c.DetachNetworkInterface(t.Context(),
		&ec2.DetachNetworkInterfaceInput{AttachmentId: c.attachment, Force: &force}))(t)
	c.between()
	testutil.Eventually(t, "the end of the interface's traffic", func() bool {
		conn, err := net.DialTimeout("tcp", c.public+":22", time.Second)
		return err != nil || conn.Close() != nil
	})
}

func (c *secondInterface) awaitGone(t *testing.T) {
	t.Helper()
	becomes(t, "the interface", "available", func() string { return c.status(t) })
	if nics := fmt.Sprint(list("virsh", "-c", c.virsh, "domiflist", c.id)); strings.Count(nics, "virtio") != 1 {
		t.Fatalf("after the detachment the VM has the interfaces %s, want one", nics)
	}
	c.noLeaks(t)
}

func TestHotPluggedInterfaceCarriesTrafficUntilItIsDetached(t *testing.T) {
	c, ctx := &secondInterface{testVM: &testVM{cloud: guests(t), between: func() {}}}, t.Context()
	c.key, c.group = c.keyAndGroup(t, "cards")
	i := c.run(t, func(in *ec2.RunInstancesInput) {
		in.InstanceType, in.KeyName, in.SecurityGroupIds = "t3.nano", new("cards"), []string{c.group}
		in.HibernationOptions = &types.HibernationOptionsRequest{Configured: new(true)}
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sda1"), Ebs: &types.EbsBlockDevice{Encrypted: new(true)}},
		}
	})[0]
	c.eni = testutil.MustGet(c.CreateNetworkInterface(ctx,
		&ec2.CreateNetworkInterfaceInput{SubnetId: i.SubnetId, Groups: []string{c.group}}))(t).NetworkInterface
	address := testutil.MustGet(c.AllocateAddress(ctx, &ec2.AllocateAddressInput{}))(t)
	testutil.MustGet(c.AssociateAddress(ctx,
		&ec2.AssociateAddressInput{AllocationId: address.AllocationId,
			NetworkInterfaceId: c.eni.NetworkInterfaceId}))(t)
	c.id, c.public, c.ownENI = *i.InstanceId, *address.PublicIp, *c.eni.NetworkInterfaceId
	c.login(t)

	for _, killAfter := range []time.Duration{-1, 0, 30, 100, 300} { // in milliseconds; the first round has no kill
		c.between = func() {
			if killAfter >= 0 {
				time.Sleep(killAfter * time.Millisecond)
				c.Kill()
				testutil.Must(t, c.Start())
			}
		}
		c.add(t)
		c.configure(t)
		c.carriesTraffic(t)
		listed := c.inMetadata(t)
		c.remove(t, false)
		c.awaitGone(t)
		if !listed || c.inMetadata(t) {
			t.Fatalf("the metadata has the attached interface: %t, the detached one: %t", listed, c.inMetadata(t))
		}
	}
	c.between = func() {}
	c.add(t)
	c.configure(t)
	testutil.MustGet(c.StopInstances(ctx,
		&ec2.StopInstancesInput{InstanceIds: []string{c.id}, Hibernate: new(true)}))(t)
	c.await(t, c.id, "stopped", 3*boot)
	_, err := c.DetachNetworkInterface(ctx, &ec2.DetachNetworkInterfaceInput{AttachmentId: c.attachment})
	if code(err) != "IncorrectInstanceState" {
		t.Errorf("detaching from a hibernated instance returned %v, want IncorrectInstanceState", err)
	}
	testutil.MustGet(c.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{c.id}}))(t)
	c.login(t)
	c.carriesTraffic(t) // by the configuration in its memory

	c.do(t, "echo disable >/sys/firmware/acpi/interrupts/gpe01") // the guest ignores hot plug from now on
	c.remove(t, false)
	if got := c.status(t); got != "detaching" {
		t.Errorf("when its traffic ended, the interface that the guest keeps was %s, want detaching", got)
	}
	c.awaitGone(t)
	c.add(t)
	c.remove(t, true)
	c.awaitGone(t)
	c.do(t, "true") // the first interface still works

	c.hasBandwidth(t, "5Gbit") // t3.nano has "Up to 5 Gigabit"
	testutil.MustGet(c.StopInstances(ctx, &ec2.StopInstancesInput{
		InstanceIds: []string{c.id}, SkipOsShutdown: new(true),
	}))(t)
	c.await(t, c.id, "stopped", 3*boot)
	testutil.MustGet(c.ModifyInstanceAttribute(ctx, &ec2.ModifyInstanceAttributeInput{
		InstanceId: &c.id, InstanceType: &types.AttributeValue{Value: new("t2.nano")},
	}))(t)
	c.add(t)
	testutil.MustGet(c.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{c.id}}))(t)
	c.await(t, c.id, "running", 3*boot)
	c.hasBandwidth(t, "500Mbit")
	if nics := fmt.Sprint(list("virsh", "-c", c.virsh, "domiflist", c.id)); !strings.Contains(nics,
		*c.eni.MacAddress) {
		t.Errorf("the VM has the interfaces %s, want the one that was attached while it was stopped", nics)
	}
	testutil.MustGet(c.StopInstances(ctx, &ec2.StopInstancesInput{
		InstanceIds: []string{c.id}, SkipOsShutdown: new(true),
	}))(t)
}

func (c *secondInterface) hasBandwidth(t *testing.T, rate string) {
	t.Helper()
	qdiscs := fmt.Sprint(list("tc", "-n", c.prefix+strings.TrimPrefix(*c.eni.VpcId, "vpc"), "qdisc"))
	if strings.Count(qdiscs, "rate "+rate) != 2 {
		t.Errorf("the VPC has the qdiscs %s, want %s in both directions", qdiscs, rate)
	}
}
