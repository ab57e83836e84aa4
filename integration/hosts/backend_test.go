//go:build mirrors

package hosts_test

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/cephtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// modelSize covers the first two objects of an RBD image and a part of the third.
const modelSize, page = 9 << 20, 4096

// modeled is a volume with a model of its first modelSize bytes.
type modeled struct {
	*volume
	want []byte
}

// fill writes pages of one letter.
func (m *modeled) fill(t *testing.T, g *guest, first, pages int, letter byte) {
	t.Helper()
	m.sumAfter(t, g, fmt.Sprintf(`head -c %d /dev/zero | tr '\0' %c >/tmp/pages; `+
		`dd if=/tmp/pages of=$d bs=%d seek=%d conv=fsync status=none`, pages*page, letter, page, first))
	copy(m.want[first*page:], bytes.Repeat([]byte{letter}, pages*page))
}

// compare also checks the size, and that the end reads as zeros.
func (m *modeled) compare(t *testing.T, g *guest, gib int) {
	t.Helper()
	awaitText(t, fmt.Sprint(gib<<30), func(t testing.TB) string { return m.sumAfter(t, g, "blockdev --getsize64 $d") })
	got := g.sh(t, fmt.Sprintf("r() { dd if=%s bs=1M iflag=direct status=none $@; }; (r count=%d; r skip=%d) | md5sum",
		m.device(), modelSize>>20, gib<<10-1))
	if want := fmt.Sprintf("%x", md5.Sum(append(m.want, make([]byte, 1<<20)...))); !strings.HasPrefix(got, want) {
		t.Fatalf("%s reads as %s, but its model as %s", m.id, got, want)
	}
}

// awaitSnapshot waits until a snapshot is completed.
func (r *region) awaitSnapshot(t *testing.T, id *string) {
	awaitText(t, "completed", func(t testing.TB) string {
		out, err := r.ec2.DescribeSnapshots(t.Context(), &ec2.DescribeSnapshotsInput{SnapshotIds: []string{*id}})
		testutil.Must(t, err)
		return string(out.Snapshots[0].State)
	})
}

// withRestored attaches a new volume from a snapshot while f runs.
func (g *guest) withRestored(t *testing.T, snapshot *string, f func(*volume)) {
	t.Helper()
	g.region.awaitSnapshot(t, snapshot)
	v := g.newVolume(t, ec2.CreateVolumeInput{SnapshotId: snapshot})
	v.attach(t, g, "/dev/sdp")
	f(v)
	v.detach(t)
}

// wantOneInstant snapshots all data volumes of a guest that writes each number to first and then to second.
func (g *guest) wantOneInstant(t *testing.T, first, second *volume) {
	t.Helper()
	g.sh(t, fmt.Sprintf(`touch /tmp/go; (while [ -e /tmp/go ]; do n=$((n+1)); for d in %s %s; do
		echo $n | dd of=$d bs=4k seek=5000 conv=sync oflag=direct; done; done) >/dev/null 2>&1 </dev/null & sleep 1`,
		first.device(), second.device()))
	out := testutil.MustGet(g.region.ec2.CreateSnapshots(t.Context(), &ec2.CreateSnapshotsInput{
		InstanceSpecification: &types.InstanceSpecification{InstanceId: &g.id, ExcludeBootVolume: new(true)}}))(t)
	g.region.awaitSnapshot(t, out.Snapshots[0].SnapshotId)
	g.sh(t, "rm /tmp/go")
	numbers := map[string]int{}
	for _, s := range out.Snapshots {
		g.withRestored(t, s.SnapshotId, func(v *volume) {
			var n int
			text := v.sumAfter(t, g, `dd if=$d bs=4k skip=5000 count=1 status=none | tr -d '\0'`)
			testutil.MustGet(fmt.Sscan(text, &n))(t)
			numbers[*s.VolumeId] = n
		})
	}
	if a, b := numbers[first.id], numbers[second.id]; b == 0 || a != b && a != b+1 {
		t.Fatalf("the snapshots have the numbers %d and %d, which the volumes never had at the same time", a, b)
	}
}

// newBackendRegion starts a storage node and two compute-only hosts, whose volumes use a backend. For "ceph" it also
// returns the cluster, and checks after the test that no image or user of a volume is left.
func newBackendRegion(t *testing.T, backend string) (r *region, c *cephtest.Cluster) {
	if backend == "ceph" {
		c = cephtest.Start(t, clientIP, 1)
	}
	r = new(region)
	t.Cleanup(func() { r.end(t) })
	r.addStores(t, 1)
	r.start(t, 2, "libvirt")
	if c != nil {
		testutil.MustGet(r.stores[0].CLI(c.AddCommand(backend)...))(t)
	}
	testutil.MustGet(r.stores[0].CLI("admin", "volume", "map", "default", backend))(t)
	t.Cleanup(func() {
		r.clean(t)
		if c == nil || t.Failed() {
			return
		}
		eventually(t, "the volumes leave Ceph", func() error {
			left := c.Run(t, "rbd", "ls", cephtest.Pool) + c.Run(t, "ceph", "auth", "ls")
			if strings.Contains(left, "vol-") {
				return fmt.Errorf("it has %s", left)
			}
			return nil
		})
	})
	return r, c
}

// TestBackendConformance has what a guest may expect of every volume.Backend.
func TestBackendConformance(t *testing.T) {
	for _, backend := range []string{"local", "mirror", "ceph"} {
		t.Run(backend, func(t *testing.T) { testBackend(t, backend) })
	}
}

func testBackend(t *testing.T, backend string) {
	r, _ := newBackendRegion(t, backend)
	g := r.launchOn(t, 0, nil)
	boot := g.sh(t, "echo kept >/root/mark; sync; "+bootID)
	var volumes []*modeled
	for _, encrypted := range []bool{false, true} {
		v := g.newVolume(t, ec2.CreateVolumeInput{Encrypted: &encrypted})
		volumes = append(volumes, &modeled{v, make([]byte, modelSize)})
		awaitText(t, map[string]string{"local": "single-copy", "mirror": "mirrored", "ceph": "ceph"}[backend], v.status)
	}
	each := func(what string, step func(m *modeled, device string)) {
		t.Log(what)
		for n, m := range volumes {
			step(m, "/dev/sd"+"fg"[n:n+1])
		}
	}
	wantRestored := func(snapshot *string, want []byte, gib int) {
		g.withRestored(t, snapshot, func(v *volume) { (&modeled{v, want}).compare(t, g, gib) })
	}
	each("a volume reads as zeros except where it was written", func(m *modeled, device string) {
		m.attach(t, g, device)
		m.fill(t, g, 1020, 8, 'a')
		m.fill(t, g, 300, 1, 'b')
		m.compare(t, g, 1)
	})
	each("an incremental snapshot has the writes, the discards and the growth", func(m *modeled, _ string) {
		m.snapshot(t)
		m.grow(t, 2)
		m.sumAfter(t, g, "blkdiscard -o 4194304 -l 4194304 $d")
		clear(m.want[4<<20 : 8<<20])
		m.fill(t, g, 2100, 3, 'c')
		second, then := m.snapshot(t), bytes.Clone(m.want)
		m.fill(t, g, 0, 1, 'd')
		m.compare(t, g, 2)
		wantRestored(second, then, 2)
	})
	t.Log("snapshots of several volumes show one instant")
	g.wantOneInstant(t, volumes[0].volume, volumes[1].volume)

	volumes[0].detach(t)
	r.cluster(t, "drain", "--instances-only", r.hosts[0].name)
	r.hosts[0].awaitEmpty(t)
	r.cluster(t, "promote", r.hosts[0].name)
	volumes[0].attach(t, g, "/dev/sdf")
	if g.sh(t, bootID) != boot {
		t.Fatal("the drain has restarted the guest")
	}
	each("after a drain, a detached volume can grow and have a snapshot", func(m *modeled, device string) {
		m.fill(t, g, 1500, 2, 'e')
		m.detach(t)
		m.grow(t, 3)
		wantRestored(m.snapshot(t), m.want, 3)
		m.attach(t, g, device)
	})
	if backend != "local" {
		g.mirrorHost(t)
	}
	r.hosts[1].powerCut(t)
	if backend == "local" {
		r.hosts[1].revive(t)
	} else {
		awaitText(t, r.hosts[0].name, func(t testing.TB) string { return r.hostOf(t, g.id).name })
	}
	each("flushed writes survive a power cut", func(m *modeled, _ string) { m.compare(t, g, 3) })
	g.sh(t, "grep kept /root/mark")
}
