//go:build long

package hosts_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestHotPluggedInterfaceMigratesAndLeavesALostHost(t *testing.T) {
	r, ctx := shared(t), t.Context()
	g := r.launchOn(t, 0, nil)
	boot := g.sh(t, bootID)
	eni := testutil.MustGet(r.ec2.CreateNetworkInterface(ctx,
		&ec2.CreateNetworkInterfaceInput{SubnetId: g.describe(t).SubnetId}))(t).NetworkInterface
	status := func(t testing.TB) string {
		out := testutil.MustGet(r.ec2.DescribeNetworkInterfaces(ctx,
			&ec2.DescribeNetworkInterfacesInput{NetworkInterfaceIds: []string{*eni.NetworkInterfaceId}}))(t)
		if at := out.NetworkInterfaces[0].Attachment; at != nil {
			return string(at.Status)
		}
		return "available"
	}
	nics := func(t testing.TB) string { return g.sh(t, "echo $(ls /sys/class/net | grep eth)") }
	var attachment *string
	for round := range 2 { // the interface is added during the first migration, and is in use during the second
		from := r.hostOf(t, g.id)
		r.cluster(t, "drain", "--instances-only", from.name)
		if round == 0 {
			g.target(t, from)
			attachment = testutil.MustGet(r.ec2.AttachNetworkInterface(ctx, &ec2.AttachNetworkInterfaceInput{
				InstanceId: &g.id, NetworkInterfaceId: eni.NetworkInterfaceId, DeviceIndex: aws.Int32(1),
			}))(t).AttachmentId
		}
		from.awaitEmpty(t)
		r.cluster(t, "promote", from.name)
		awaitText(t, "attached", status)
		awaitText(t, "eth0 eth1", nics)
		g.sh(t, "ip link set eth1 up && udhcpc -i eth1 -s /bin/true -n -q 2>&1 | grep "+*eni.PrivateIpAddress)
	}

	lost := r.hostOf(t, g.id)
	lost.kill(t)
	awaitText(t, "lost", func(t testing.TB) string { return r.status(t)[lost.name].State })
	testutil.MustGet(r.ec2.DetachNetworkInterface(ctx,
		&ec2.DetachNetworkInterfaceInput{AttachmentId: attachment, Force: new(true)}))(t)
	testutil.MustGet(r.ec2.DeleteNetworkInterface(ctx,
		&ec2.DeleteNetworkInterfaceInput{NetworkInterfaceId: eni.NetworkInterfaceId}))(t)
	lost.revive(t)
	awaitText(t, "1", func(t testing.TB) string {
		return lost.run(t, "sh", "-c", "virsh -c qemu:///system domiflist "+g.id+" | grep -c virtio")
	})
	if got := g.sh(t, bootID); got != boot {
		t.Errorf("the guest has the boot id %s, want %s: it has not migrated live", got, boot)
	}
}
