//go:build long

package ec2

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestMigratedInstanceBootsWithItsDataAndItsRules(t *testing.T) {
	ctx, old := t.Context(), guests(t).launchVM(t)
	disk := old.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: new(int32(1))})
	old.writeRandom(t, disk, 0)
	sum := old.sum(t, disk)
	old.do(t, "echo kept >/root/note; sync")
	testutil.MustGet(old.StopInstances(ctx, &ec2.StopInstancesInput{InstanceIds: []string{old.id}}))(t)
	original := old.await(t, old.id, types.InstanceStateNameStopped, 3*boot)

	to := startNumber(t, os.Getpid()+333, nil, "libvirt")
	t.Cleanup(func() { to.clean(t) })
	cmd := to.Command("migrate", "ec2", old.Endpoint, "--allow-snapshots", "--operator-account")
	cmd.Env = append(cmd.Env, old.AWSEnv()...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("migrate ec2 failed: %v\n%s", err, out)
	}
	copied := testutil.MustGet(to.DescribeInstances(ctx, &ec2.DescribeInstancesInput{
		Filters: []types.Filter{{Name: new("tag:aureole:source-id"), Values: []string{old.id}}},
	}))(t).Reservations[0].Instances[0]
	m := &testVM{cloud: to, id: *copied.InstanceId, key: old.key}
	testutil.MustGet(to.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{m.id}}))(t)
	m.login(t)
	note, got := m.do(t, "cat /root/note"), m.sum(t, *copied.BlockDeviceMappings[1].Ebs.VolumeId)
	if note != "kept" || got != sum || *copied.PrivateIpAddress != *original.PrivateIpAddress {
		t.Errorf("the copy has the note %q, the sum %s and the address %s; want kept, %s and %s", note, got,
			*copied.PrivateIpAddress, sum, *original.PrivateIpAddress)
	}
	// Without the security group, the guest would refuse the connection at once.
	_, err := net.DialTimeout("tcp", net.JoinHostPort(*m.describe(t, m.id).PublicIpAddress, "81"), 3*time.Second)
	if !os.IsTimeout(err) {
		t.Errorf("a connection to a port without a rule gave %v, want a timeout", err)
	}
}
