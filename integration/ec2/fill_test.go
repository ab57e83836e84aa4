//go:build long

package ec2

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ebs"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (c *cloud) initialization(t *testing.T, id string) string {
	t.Helper()
	return *testutil.MustGet(
		c.DescribeVolumeStatus(t.Context(),
			&ec2.DescribeVolumeStatusInput{VolumeIds: []string{id}}))(t).
		VolumeStatuses[0].VolumeStatus.Details[1].Status
}

func (c *cloud) awaitFilled(t *testing.T, id string) {
	t.Helper()
	becomes(t, "the initialization of "+id, "completed", func() string { return c.initialization(t, id) })
}

// Besides plain volumes, a guest can have a volume that is still being filled from its snapshot, and a volume that is
// attached to several guests. The subtests share one guest.
func TestLazyFillAndMultiAttach(t *testing.T) {
	m := guests(t).launchVM(t)
	t.Run("filling", m.filling)
	t.Run("multi-attach and force", m.multiAttach)
}

// A volume is read, written and snapshotted while it is being filled, across a kill of the server and the deletion of
// its snapshot. Once filled, the volume needs neither the server's export nor the snapshot.
func (m *testVM) filling(t *testing.T) {
	ctx := t.Context()
	source := m.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: aws.Int32(100)})
	m.do(t, "dd if=/dev/urandom of=/tmp/block bs=512k count=1; for n in $(seq 16); do cat /tmp/block; "+
		"done >/tmp/blocks")
	m.do(t, "for n in $(seq 16); do dd if=/tmp/blocks of="+node(source)+" bs=8M seek=$((n*n)) oflag=direct; done")
	head := m.writeRandom(t, source, 3)
	tail := func(v string) string { // the last block, which is filled last, and the hole after it
		return m.do(t, "set -o pipefail; dd if="+node(v)+" bs=512k skip=4111 count=2 iflag=direct 2>/dev/null | md5sum")
	}
	last := tail(source)
	check := func(what, v string) {
		t.Helper()
		if got := tail(v) + m.sum(t, v); got != last+head {
			t.Errorf("%s has %s, want %s", what, got, last+head)
		}
	}
	first := m.snapshot(t, source)
	m.awaitSnapshot(t, first)

	v := m.plug(t, "/dev/sdg", ec2.CreateVolumeInput{
		SnapshotId: &first, Size: aws.Int32(101), VolumeInitializationRate: aws.Int32(100),
	})
	testutil.MustGet(m.DeleteSnapshot(ctx, &ec2.DeleteSnapshotInput{SnapshotId: &first}))(t)
	t.Logf("at the kill the volume is %s", m.initialization(t, v))
	m.Kill()
	testutil.MustGet(m, m.Start())(t)
	check("the new volume", v)
	m.do(t, "echo written | dd of="+node(v)+" bs=512k seek=4111 conv=fsync")
	last = tail(v)
	second := m.snapshot(t, v)
	t.Logf("at the snapshot it is %s", m.initialization(t, v))
	m.awaitFilled(t, v)
	m.awaitSnapshot(t, second)
	if xml := strings.Join(list("virsh", "-c", m.virsh, "dumpxml", m.id), ""); strings.Contains(xml, "protocol='nbd'") {
		t.Errorf("the VM still has an export: %s", xml)
	}
	m.detach(t, v)
	m.attach(t, v, "/dev/sdg")
	check("the filled volume", v)

	testutil.MustGet(m.EnableFastSnapshotRestores(ctx, &ec2.EnableFastSnapshotRestoresInput{
		SourceSnapshotIds: []string{second}, AvailabilityZones: []string{m.zone},
	}))(t)
	becomes(t, "fast restore", "enabled", func() string {
		return string(testutil.MustGet(m.DescribeFastSnapshotRestores(ctx, nil))(t).FastSnapshotRestores[0].State)
	})
	check("a volume of its snapshot", m.plug(t, "/dev/sdh", ec2.CreateVolumeInput{SnapshotId: &second}))

	// A volume that has lost its newest layer must report an error. Otherwise it would silently revert to its last
	// snapshot.
	m.detach(t, source)
	m.Kill()
	testutil.MustGet(m, os.Remove(filepath.Join(m.Data[0], "machines", "volumes", source+".1.qcow2")))(t)
	testutil.MustGet(m, m.Start())(t)
	m.awaitVolume(t, source, "error")
}

// Two guests see each other's writes and the growth of their shared volume. One guest does not release the volume, and
// is detached by force.
func (m *testVM) multiAttach(t *testing.T) {
	ctx, other := t.Context(), *m
	other.launch(t, m.image)
	v := m.plug(t, "/dev/sdm", ec2.CreateVolumeInput{
		Size: aws.Int32(4), VolumeType: types.VolumeTypeIo2, Iops: aws.Int32(4000), MultiAttachEnabled: aws.Bool(true),
	})
	other.attach(t, v, "/dev/sdm")
	m.grow(t, ec2.ModifyVolumeInput{VolumeId: &v, Size: aws.Int32(5)})
	sum := ""
	for n, pair := range [][2]*testVM{{m, &other}, {&other, m}} {
		pair[0].awaitOutput(t, "blockdev --getsize64 "+node(v), fmt.Sprint(5<<30))
		if sum = pair[0].writeRandom(t, v, 10*n); pair[1].sum(t, v) != sum {
			t.Errorf("what guest %d wrote is not read by the other", n)
		}
	}
	for want, err := range map[string]error{
		"MissingParameter":     errorOf(m.DetachVolume(ctx, &ec2.DetachVolumeInput{VolumeId: &v})),
		"UnsupportedOperation": errorOf(m.CreateSnapshot(ctx, &ec2.CreateSnapshotInput{VolumeId: &v})),
		"VolumeInUse": errorOf(m.AttachVolume(ctx, &ec2.AttachVolumeInput{
			VolumeId: &v, InstanceId: &m.id, Device: aws.String("/dev/sdn"),
		})),
	} {
		if code(err) != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
	other.do(t, "echo disable >/sys/firmware/acpi/interrupts/gpe01") // the ACPI event for hotplug
	testutil.MustGet(
		m.DetachVolume(ctx, &ec2.DetachVolumeInput{VolumeId: &v, InstanceId: &other.id, Force: aws.Bool(true)}))(t)
	becomes(t, "the attachments", "1", func() string {
		return fmt.Sprint(len(testutil.MustGet(m.volumes(ctx))(t)[v].Attachments))
	})
	// the guest has not noticed, and its root disk works
	other.do(t, "echo alive | dd of=/root/alive conv=fsync && [ -b "+node(v)+" ]")
	m.detach(t, v)
	snapshot := m.snapshot(t, v)
	m.awaitSnapshot(t, snapshot)
	restored := m.plug(t, "/dev/sdm", ec2.CreateVolumeInput{
		SnapshotId: &snapshot, VolumeType: types.VolumeTypeIo2, Iops: aws.Int32(4000),
		MultiAttachEnabled: aws.Bool(true),
	})
	if got := m.sum(t, restored); got != sum {
		t.Errorf("a volume of its snapshot has %s, want %s", got, sum)
	}
}

// A VM that has nothing to boot fills an encrypted volume and is turned off at once. Such a VM never releases a disk.
func TestHungGuestNeverReleasesAVolume(t *testing.T) {
	c, ctx, empty := start(t, "libvirt"), t.Context(), filepath.Join(t.TempDir(), "empty")
	t.Cleanup(func() { c.clean(t) })
	testutil.MustGet(c, os.WriteFile(empty, make([]byte, 1<<20), 0o600))(t)
	c.image = strings.TrimSpace(testutil.MustGet(c.CLI("image", "import", empty, "--name", "empty"))(t))
	i := c.await(t, *c.run(t, nil)[0].InstanceId, types.InstanceStateNameRunning, 3*boot)
	d, want := directOf(c.Server, c.AccessKey, c.SecretKey), map[int32]byte{}
	for n := range int32(100) {
		want[n*20] = byte(1 + n%5)
	}
	attach := func(device string, in ec2.CreateVolumeInput) *string {
		in.AvailabilityZone = i.Placement.AvailabilityZone
		v := testutil.MustGet(c.CreateVolume(ctx, &in))(t).VolumeId
		c.awaitVolume(t, *v, "available")
		testutil.MustGet(
			c.AttachVolume(ctx, &ec2.AttachVolumeInput{VolumeId: v, InstanceId: i.InstanceId, Device: &device}))(t)
		c.awaitVolume(t, *v, "attached")
		return v
	}
	kept := attach("/dev/sdf", ec2.CreateVolumeInput{
		Size: aws.Int32(4), VolumeType: types.VolumeTypeIo1, Iops: aws.Int32(100), MultiAttachEnabled: new(true),
	})
	v := attach("/dev/sdg", ec2.CreateVolumeInput{
		SnapshotId:               d.write(t, ebs.StartSnapshotInput{Encrypted: new(true)}, want),
		VolumeInitializationRate: aws.Int32(100),
	})
	t.Logf("attached, the volume is %s", c.initialization(t, *v))
	testutil.MustGet(c.DetachVolume(ctx, &ec2.DetachVolumeInput{VolumeId: kept, Force: new(true)}))(t)
	c.awaitVolume(t, *kept, "available")
	c.awaitFilled(t, *v)
	testutil.MustGet(
		c.StopInstances(ctx, &ec2.StopInstancesInput{
			InstanceIds: []string{*i.InstanceId}, SkipOsShutdown: new(true),
		}))(t)
	c.await(t, *i.InstanceId, types.InstanceStateNameStopped, boot)
	snapshot := testutil.MustGet(c.CreateSnapshot(ctx, &ec2.CreateSnapshotInput{VolumeId: v}))(t).SnapshotId
	c.awaitSnapshot(t, *snapshot)
	if got := d.read(t, snapshot); !maps.Equal(got, want) {
		t.Errorf("the volume has %v, want %v", got, want)
	}
}
