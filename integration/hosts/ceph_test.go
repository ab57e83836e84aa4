//go:build mirrors

package hosts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/cephtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// imageOf returns POOL/IMAGE for a volume.
func imageOf(t *testing.T, c *cephtest.Cluster, volume string) string {
	return cephtest.Pool + "/" + regexp.MustCompile(".*"+volume+".*").FindString(c.Run(t, "rbd", "ls", cephtest.Pool))
}

// traffic returns the bytes that all hosts have sent and received.
func (r *region) traffic(t *testing.T) (sum int) {
	for _, h := range r.hosts {
		var in, out int
		testutil.MustGet(fmt.Sscan(h.run(t, "sh", "-c", "cat /sys/class/net/eth0/statistics/?x_bytes"), &in, &out))(t)
		sum += in + out
	}
	return sum
}

// TestCephVolumes has what the conformance suite cannot ask of all backends.
func TestCephVolumes(t *testing.T) {
	r, c := newBackendRegion(t, "ceph")
	admin, ctx := r.stores[0], t.Context()
	testutil.MustGet(admin.CLI("admin", "volume", "map", "standard", "local"))(t)
	wantClone := func(g *guest) {
		root := *g.await(t, "running").BlockDeviceMappings[0].Ebs.VolumeId
		if info := c.Run(t, "rbd", "info", imageOf(t, c, root)); !strings.Contains(info, "@base") {
			t.Fatalf("the root volume is no clone: %s", info)
		}
	}
	g := r.launchOn(t, 0, nil)
	wantClone(g)
	g.sh(t, "echo kept >/root/mark; sync")

	t.Log("an AMI of the instance launches by clone, and encrypted by a copy")
	image := testutil.MustGet(r.ec2.CreateImage(ctx,
		&ec2.CreateImageInput{InstanceId: &g.id, Name: new("second"), NoReboot: new(true)}))(t).ImageId
	awaitText(t, "available", func(t testing.TB) string {
		out := testutil.MustGet(r.ec2.DescribeImages(ctx, &ec2.DescribeImagesInput{ImageIds: []string{*image}}))(t)
		return string(out.Images[0].State)
	})
	second := r.launchOn(t, 0, func(in *ec2.RunInstancesInput) { in.ImageId = image })
	wantClone(second)
	second.sh(t, "grep kept /root/mark")
	encrypted := r.launchOn(t, 1, func(in *ec2.RunInstancesInput) {
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sda1"), Ebs: &types.EbsBlockDevice{Encrypted: new(true)}},
		}
	})
	encrypted.sh(t, "true")
	encrypted.stopNow(t)

	t.Log("two guests share a Multi-Attach volume")
	both := g.newVolume(t, ec2.CreateVolumeInput{
		VolumeType: "io2", Size: new(int32(4)), Iops: new(int32(500)), MultiAttachEnabled: new(true),
	})
	both.attach(t, g, "/dev/sdh")
	both.attach(t, second, "/dev/sdh")
	both.write(t, second, 1)
	both.grow(t, 5)
	both.verify(t, g)
	testutil.MustGet(r.ec2.TerminateInstances(ctx,
		&ec2.TerminateInstancesInput{InstanceIds: []string{second.id}, SkipOsShutdown: new(true)}))(t)
	second.await(t, "terminated")
	both.detach(t)

	t.Log("an existing image is adopted, and stays as it was")
	const size = 64 << 20
	file, content := filepath.Join(t.TempDir(), "disk"), strings.Repeat("x", size)
	testutil.Must(t, os.WriteFile(file, []byte(content), 0o600))
	c.Run(t, "rbd", "import", file, "volumes/legacy")
	account := *testutil.MustGet(r.ec2.DescribeInstances(ctx, nil))(t).Reservations[0].OwnerId
	adopt := []string{"admin", "ceph", "adopt", "ceph", "legacy@last", account, g.zone}
	_, err := admin.CLI(adopt...)
	wantRefusal(t, err, "cannot adopt")
	c.Run(t, "rbd", "snap", "create", "volumes/legacy@last")
	id := regexp.MustCompile(`vol-\w+`).FindString(testutil.MustGet(admin.CLI(adopt...))(t))
	adopted := &modeled{&volume{region: r, id: id}, []byte(content[:modelSize])}
	awaitText(t, "available", adopted.state)
	adopted.attach(t, g, "/dev/sdf")
	adopted.fill(t, g, 7, 1, 'a')
	adopted.compare(t, g, 1)

	t.Log("snapshots of a local volume and one in Ceph show one instant")
	local := g.newVolume(t, ec2.CreateVolumeInput{VolumeType: "standard"})
	local.attach(t, g, "/dev/sdg")
	local.write(t, g, 0)
	g.wantOneInstant(t, adopted.volume, local)
	local.detach(t)

	t.Log("a drain copies no block")
	g.stopNow(t) // so that no memory is sent
	before := r.traffic(t)
	r.cluster(t, "drain", "--instances-only", r.hosts[0].name)
	r.hosts[0].awaitEmpty(t)
	moved := r.traffic(t) - before
	t.Logf("the hosts have sent and received %d KiB, including the local volume twice", moved>>10)
	if moved > size/8 {
		t.Errorf("the drain has caused %d bytes of traffic, for volumes with over %d", moved, 2*size)
	}

	t.Log("a pool that is full or down refuses volumes, and holds up nothing else")
	inCeph := &ec2.CreateVolumeInput{AvailabilityZone: &g.zone, Size: new(int32(1))}
	fullAt := func(ratio string) { // an OSD is full only above the highest of these
		for _, level := range []string{"nearfull", "backfillfull", "full"} {
			c.Run(t, "ceph", "osd", "set-"+level+"-ratio", ratio)
		}
	}
	fullAt("0.0001")
	admin.awaitProblem(t, "the Ceph pool ceph is full")
	_, err = r.ec2.CreateVolume(ctx, inCeph, noRetry)
	wantRefusal(t, err, "is full")
	fullAt("0.95")
	c.Run(t, "off", "mon.a")
	admin.awaitProblem(t, "the Ceph pool ceph is unreachable")
	_, err = r.ec2.CreateVolume(ctx, inCeph, noRetry)
	wantRefusal(t, err, "is unreachable")
	testutil.MustGet(r.ec2.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{g.id}}))(t)
	awaitText(t, "The Ceph pool of a volume is unreachable",
		func(t testing.TB) string { return stateReason(g.describe(t)) })
	local.snapshot(t)
	testutil.MustGet(r.ec2.TerminateInstances(ctx,
		&ec2.TerminateInstancesInput{InstanceIds: []string{encrypted.id}}))(t)
	encrypted.await(t, "terminated")
	c.Run(t, "on", "mon.a")
	adopted.compare(t, g, 1)

	_, err = admin.CLI("admin", "ceph", "remove", "ceph")
	wantRefusal(t, err, "is mapped")
	r.clean(t)
	testutil.MustGet(admin.CLI("admin", "volume", "map", "default", "local"))(t)
	eventually(t, "the pool is removed", func() error {
		_, err := admin.CLI("admin", "ceph", "remove", "ceph")
		return err
	})
	if left := c.Run(t, "rbd", "ls", cephtest.Pool); left != "legacy" ||
		c.Run(t, "rbd", "export", "volumes/legacy", "-") != content {
		t.Errorf("the pool has the images %q, want only the adopted one, unchanged", left)
	}
}
