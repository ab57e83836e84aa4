//go:build mirrors

package hosts_test

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var takeovers = flag.Int("hosts.takeovers", 3, "how many deaths TestStaleMirrorIsNotStarted ends with")

func (v *volume) status(t testing.TB) string {
	out := testutil.MustGet(v.region.ec2.DescribeVolumeStatus(t.Context(),
		&ec2.DescribeVolumeStatusInput{VolumeIds: []string{v.id}}))(t)
	text := string(out.VolumeStatuses[0].VolumeStatus.Status)
	for _, d := range out.VolumeStatuses[0].VolumeStatus.Details {
		text += " " + *d.Status
	}
	return text
}

const inSync = "ok passed completed in-sync"

func (v *volume) snapshot(t testing.TB) *string {
	t.Helper()
	made := testutil.MustGet(v.region.ec2.CreateSnapshot(t.Context(), &ec2.CreateSnapshotInput{VolumeId: &v.id}))(t)
	awaitText(t, "completed", func(t testing.TB) string {
		out := testutil.MustGet(v.region.ec2.DescribeSnapshots(t.Context(),
			&ec2.DescribeSnapshotsInput{SnapshotIds: []string{*made.SnapshotId}}))(t)
		return string(out.Snapshots[0].State)
	})
	return made.SnapshotId
}

func (v *volume) grow(t testing.TB, gib int32) {
	t.Helper()
	_, err := v.region.ec2.ModifyVolume(t.Context(), &ec2.ModifyVolumeInput{VolumeId: &v.id, Size: &gib})
	testutil.Must(t, err)
	awaitText(t, "completed", func(t testing.TB) string {
		out := testutil.MustGet(v.region.ec2.DescribeVolumesModifications(t.Context(),
			&ec2.DescribeVolumesModificationsInput{VolumeIds: []string{v.id}}))(t)
		return string(out.VolumesModifications[0].ModificationState)
	})
}

// Snapshots, merges, growth and filling change a volume and its mirror alike, with and without a running VM.
func TestMirroredVolumesStayIdentical(t *testing.T) {
	r := shared(t)
	g := r.launchOn(t, 0, nil)
	_, err := r.ec2.CreateVolume(t.Context(), &ec2.CreateVolumeInput{
		AvailabilityZone: &g.zone, Size: aws.Int32(1), TagSpecifications: mirrorTag("yes"),
	})
	wantRefusal(t, err, "InvalidParameterValue")
	v := g.newVolume(t, ec2.CreateVolumeInput{Encrypted: new(true), TagSpecifications: mirrorTag("true")})
	g.dial(t)
	v.attach(t, g, "/dev/sdf")
	awaitText(t, inSync, v.status)
	for n := range 2 {
		v.write(t, g, n)
		v.snapshot(t)
	}
	v.grow(t, 2)
	awaitText(t, "2147483648", func(t testing.TB) string { return g.sh(t, "blockdev --getsize64 "+v.device()) })
	v.write(t, g, 2)
	v.awaitMirrors(t, 2)
	v.detach(t)
	v.grow(t, 3)
	restored := g.newVolume(t, ec2.CreateVolumeInput{SnapshotId: v.snapshot(t), TagSpecifications: mirrorTag("true")})
	restored.sum = v.sum
	restored.attach(t, g, "/dev/sdg")
	awaitText(t, inSync, restored.status)
	restored.verify(t, g)
	restored.awaitMirrors(t, 2)
	v.awaitMirrors(t, 2)

	// The mirror replaces files that are lost.
	awaitText(t, inSync, v.status)
	r.hosts[0].run(t, append([]string{"rm"}, v.files(r.hosts[0])...)...)
	v.attach(t, g, "/dev/sdf")
	v.verify(t, g)
	v.awaitMirrors(t, 2)
}

// A mirror that has missed a write does not take over. Once it has caught up, it takes over with all acknowledged
// writes.
func TestStaleMirrorIsNotStarted(t *testing.T) {
	r := shared(t)
	g := r.launchOn(t, 0, func(in *ec2.RunInstancesInput) {
		in.TagSpecifications = mirrorTag("true")
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sdf"), Ebs: &types.EbsBlockDevice{VolumeSize: aws.Int32(1)}},
		}
	})
	v := &volume{region: r, id: *g.await(t, "running").BlockDeviceMappings[1].Ebs.VolumeId}
	v.write(t, g, 0)
	first, second := r.hosts[0], g.mirrorHost(t)
	for _, h := range r.hosts[1:] {
		if h != second { // this host must not become the mirror host
			r.cluster(t, "drain", "--instances-only", h.name)
		}
	}
	second.powerCut(t)
	v.write(t, g, 1)
	first.powerCut(t)
	second.revive(t)
	awaitText(t, "lost", func(t testing.TB) string { return r.status(t)[first.name].State })
	time.Sleep(3 * time.Second) // for a recovery that must not come
	if on, status := r.hostOf(t, g.id), v.status(t); on != first || !strings.Contains(status, "stale") {
		t.Fatalf("the instance is on %s, its volume is %s", on.name, status)
	}
	first.revive(t)
	v.verify(t, g)
	for round := range *takeovers {
		first, second = r.hostOf(t, g.id), g.mirrorHost(t)
		g.sh(t, "rm -f /tmp/end; dd if=/dev/zero bs=1M seek=4 count=32 oflag=direct of="+v.device())
		c := g.count(t, v)
		c.goesOn(t)
		began := time.Now()
		[]func(testing.TB){first.partition, first.kill, first.powerCut}[round%3](t)
		awaitText(t, second.name, func(t testing.TB) string { return r.hostOf(t, g.id).name })
		g.await(t, "running")
		t.Logf("running on %s after %v, with %d writes acknowledged", second.name, time.Since(began), c.last.Load())
		c.onDisk(t, g, v)
		first.revive(t)
	}
	g.mirrorHost(t)
	v.awaitMirrors(t, 2)
}

// BenchmarkMirror has a guest write and read a volume with and without a mirror, one request at a time.
func BenchmarkMirror(b *testing.B) {
	g := shared(b).launchOn(b, 0, nil)
	g.dial(b)
	for mirrored, device := range map[string]string{"false": "/dev/sdf", "true": "/dev/sdg"} {
		v := g.newVolume(b, ec2.CreateVolumeInput{TagSpecifications: mirrorTag(mirrored)})
		v.attach(b, g, device)
		v.write(b, g, 0)
		awaitText(b, "ok", v.status)
		cache := fmt.Sprintf("/sys/block/$(basename $(readlink %s))/cache_type", v.device())
		for _, c := range []struct {
			name, dd string
			count    int
		}{
			{"1M-writes", "bs=1M if=/dev/zero oflag=direct conv=fsync of=", 256},
			{"4K-writes", "bs=4k if=/dev/zero oflag=direct conv=fsync of=", 4000},
			{"1M-reads", "bs=1M of=/dev/null iflag=direct if=", 256},
			{"4K-reads", "bs=4k of=/dev/null iflag=direct if=", 8000},
			{"4K-synced-writes", "bs=4k if=/dev/zero oflag=direct of=", 4000},
		} {
			if strings.Contains(c.name, "synced") {
				g.sh(b, "echo write through >"+cache)
			}
			var began, idle, ended float64
			_, err := fmt.Sscan(g.sh(b,
				fmt.Sprintf("cat /proc/uptime; dd status=none count=%d %s%s; cat /proc/uptime", c.count, c.dd,
					v.device())), &began, &idle, &ended)
			testutil.Must(b, err)
			b.ReportMetric(float64(c.count)/(ended-began), c.name+"/s,mirror="+mirrored)
		}
	}
}
