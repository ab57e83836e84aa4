//go:build mirrors

package hosts_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/cephtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var changeKills = flag.Int("hosts.change-kills", 12, "how many faults TestBackendChangeSurvivesKills injects")

// The volume types of backendRegion.
const (
	onLocal  = types.VolumeTypeStandard
	onMirror = types.VolumeTypeGp2
	onCeph   = types.VolumeTypeGp3
)

// allChanges leads from onLocal through every pair of backends, and back.
var allChanges = []types.VolumeType{onMirror, onCeph, onLocal, onCeph, onMirror, onLocal}

// backendRegion returns a guest with a mirrored root volume, in a region with all three backends.
func backendRegion(t *testing.T) *guest {
	ceph := cephtest.Start(t, clientIP, 1)
	r := newRegion(t, 3, "libvirt")
	node := slices.Concat(r.stores, r.hosts)[0]
	testutil.MustGet(node.CLI(ceph.AddCommand("ceph")...))(t)
	testutil.MustGet(node.CLI("admin", "volume", "map", string(onCeph), "ceph"))(t)
	testutil.MustGet(node.CLI("admin", "volume", "map", string(onMirror), "mirror"))(t)
	g := r.launchOn(t, 0, nil)
	g.sh(t, "until [ -s /var/lib/aureole/instance-id ]; do sleep 0.3; done; sync")
	return g
}

func (v *volume) changeType(t testing.TB, to types.VolumeType) {
	t.Helper()
	testutil.MustGet(v.region.ec2.ModifyVolume(t.Context(), &ec2.ModifyVolumeInput{VolumeId: &v.id, VolumeType: to}))(t)
}

func (v *volume) modification(t testing.TB) string {
	out := testutil.MustGet(v.region.ec2.DescribeVolumesModifications(t.Context(),
		&ec2.DescribeVolumesModificationsInput{VolumeIds: []string{v.id}}))(t)
	m := out.VolumesModifications[0]
	return string(m.ModificationState) + " " + aws.ToString(m.StatusMessage)
}

// awaitBackend waits until a modification is complete, and only the right number of hosts has files of the volume.
func (v *volume) awaitBackend(t testing.TB, on types.VolumeType) {
	t.Helper()
	eventually(t, "the modification ends", func() error {
		if state := v.modification(t); strings.HasPrefix(state, "failed") {
			t.Fatalf("the change of %s to %s has %s", v.id, on, state)
		} else if state != "completed " {
			return fmt.Errorf("it is %s", state)
		}
		return nil
	})
	copies := slices.Index([]types.VolumeType{onCeph, onLocal, onMirror}, on)
	awaitText(t, []string{"ceph", "single-copy", "mirrored"}[copies], v.status)
	awaitText(t, fmt.Sprint(copies, " hosts"), func(testing.TB) string {
		having := slices.DeleteFunc(slices.Clone(v.region.hosts), func(h *host) bool { return len(v.files(h)) == 0 })
		return fmt.Sprint(len(having), " hosts")
	})
}

// countDurably is like count on blank blocks, with a flush for every write.
func (g *guest) countDurably(t testing.TB, volumes ...*volume) *counter {
	for _, v := range volumes {
		v.sumAfter(t, g, `rm -f /tmp/end; dd if=/dev/zero of=$d bs=1M seek=4 count=24 oflag=direct conv=fsync status=none
			echo write through >/sys/block/$(basename $(readlink $d))/cache_type`)
	}
	c := g.count(t, volumes...)
	c.goesOn(t)
	return c
}

// verifySnapshot changes a volume, and checks a volume from its next snapshot.
func (v *volume) verifySnapshot(t testing.TB, g *guest, mib int) {
	v.write(t, g, mib)
	restored := g.newVolume(t, ec2.CreateVolumeInput{SnapshotId: v.snapshot(t), VolumeType: onLocal})
	restored.sum = v.sum
	restored.attach(t, g, "/dev/sdp")
	restored.verify(t, g)
	restored.detach(t)
	testutil.MustGet(v.region.ec2.DeleteVolume(t.Context(), &ec2.DeleteVolumeInput{VolumeId: &restored.id}))(t)
}

func changeAll(t testing.TB, to types.VolumeType, volumes ...*volume) {
	t.Helper()
	for _, v := range volumes {
		v.changeType(t, to)
	}
	for _, v := range volumes {
		v.awaitBackend(t, to)
	}
}

// changeInUse changes volumes under a writer.
func (g *guest) changeInUse(t testing.TB, to types.VolumeType, volumes ...*volume) {
	t.Helper()
	c, began := g.countDurably(t, volumes...), time.Now()
	changeAll(t, to, volumes...)
	c.goesOn(t)
	c.verify(t, g, volumes...)
	t.Logf("to %s in %v: %d writes, the longest took %v", to, time.Since(began), c.last.Load(),
		time.Duration(c.longest.Load()))
}

func TestBackendChangeKeepsDataAndSnapshots(t *testing.T) {
	g := backendRegion(t)
	r, boot := g.region, g.sh(t, bootID)
	root := &volume{region: r, id: *g.describe(t).BlockDeviceMappings[0].Ebs.VolumeId}
	v := g.newVolume(t, ec2.CreateVolumeInput{VolumeType: onLocal})
	v.attach(t, g, "/dev/sdf")
	v.write(t, g, 0)
	v.snapshot(t)
	for n, to := range allChanges {
		v.write(t, g, 1) // a change since the last snapshot, on the former backend
		g.changeInUse(t, to, v)
		if n < 3 {
			v.snapshot(t)
			v.verifySnapshot(t, g, 2)
		}
	}
	changeAll(t, onCeph, root)
	testutil.MustGet(slices.Concat(r.stores, r.hosts)[0].CLI("cluster", "migrate", g.id, r.hosts[2].name))(t)
	if on, now := r.hostOf(t, g.id), g.sh(t, bootID); on != r.hosts[2] || now != boot {
		t.Fatalf("the guest is on %s with the boot ID %s, want %s and %s", on.name, now, r.hosts[2].name, boot)
	}
	v.detach(t)
	g.sh(t, "sync")
	g.stopNow(t)
	for _, to := range allChanges {
		changeAll(t, to, v)
	}
	changeAll(t, onMirror, root)
	g.startAgain(t)
	v.attach(t, g, "/dev/sdf")
	v.verify(t, g)
	v.verifySnapshot(t, g, 1)
}

func TestBackendChangeOfSparseEncryptedVolumes(t *testing.T) {
	g := backendRegion(t)
	// Data between holes, which a wrong block status would drop.
	const island = "dd if=$d bs=1M skip=196 count=12 iflag=direct status=none | md5sum >/tmp/sum"
	sumOfIsland := func(v *volume) string {
		v.sumAfter(t, g, island)
		return g.sh(t, "cat /tmp/sum")
	}
	v := g.newVolume(t, ec2.CreateVolumeInput{VolumeType: onCeph, Encrypted: new(true)})
	other := g.newVolume(t, ec2.CreateVolumeInput{VolumeType: onLocal, Encrypted: new(true)})
	v.attach(t, g, "/dev/sdf")
	other.attach(t, g, "/dev/sdg")
	v.write(t, g, 201)
	v.write(t, g, 0)
	other.write(t, g, 0)
	want := sumOfIsland(v)

	g.changeInUse(t, onMirror, v, other)
	if size := testutil.MustGet(os.Stat(v.files(g.region.hosts[0])[0]))(t).Size(); size > 512<<20 {
		t.Errorf("the copy of a sparse volume takes %d MiB", size>>20)
	}
	v.detach(t)
	changeAll(t, onCeph, v)
	changeAll(t, onLocal, v)
	v.attach(t, g, "/dev/sdf")
	// This copy writes every block, so it lasts long enough for a snapshot to interrupt it.
	c := g.countDurably(t, v)
	v.changeType(t, onCeph)
	g.region.hosts[0].awaitLibvirt(t, g, `grep -q '<mirror' $f`)
	v.snapshot(t)
	v.awaitBackend(t, onCeph)
	c.verify(t, g, v)
	if got := sumOfIsland(v); got != want {
		t.Errorf("the data between holes reads as %s, not %s", got, want)
	}

	dir := filepath.Dir(other.files(g.region.hosts[0])[0])
	g.region.hosts[0].run(t, "chattr", "+i", dir) // no target can be created
	defer g.region.hosts[0].run(t, "chattr", "-i", dir)
	v.changeType(t, onLocal)
	awaitText(t, "failed The volume could not be copied", v.modification)
	awaitText(t, "ceph", v.status)
	v.verify(t, g)
}

// awaitLibvirt returns within milliseconds after libvirt's status file of a guest meets a condition on $f.
func (h *host) awaitLibvirt(t testing.TB, g *guest, condition string) {
	h.run(t, "timeout", "120", "sh", "-c",
		fmt.Sprintf("f=/run/libvirt/qemu/%s.xml; until %s; do sleep 0.002; done", g.id, condition))
}

// The server or the whole host dies at a random moment of a change, or between the pivot and its commit.
func TestBackendChangeSurvivesKills(t *testing.T) {
	g := backendRegion(t)
	r, random := g.region, rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	v := g.newVolume(t, ec2.CreateVolumeInput{VolumeType: onLocal})
	v.attach(t, g, "/dev/sdf")
	var faults []int
	for round := range *changeKills {
		if round%4 == 0 {
			faults = random.Perm(4)
		}
		to, atPivot, wholeHost := allChanges[round%len(allChanges)], faults[round%4]&1 != 0, faults[round%4]&2 != 0
		recovers := !strings.Contains(v.status(t), "single-copy") && to == onCeph
		if recovers {
			g.mirrorHost(t)
		}
		v.write(t, g, round%3)
		c, victim := g.countDurably(t, v), r.hostOf(t, g.id)
		signalOthers := func(s syscall.Signal) {
			for _, h := range slices.Concat(r.stores, r.hosts) {
				if h != victim {
					testutil.Must(t, h.Signal(s))
				}
			}
		}
		v.changeType(t, to)
		if atPivot { // without a majority the commit hangs, and may or may not take effect later
			victim.awaitLibvirt(t, g, `grep -q "state='paused'" $f`)
			signalOthers(syscall.SIGSTOP)
			victim.awaitLibvirt(t, g, `! grep -q '<mirror' $f`)
			time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
		} else {
			time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
		}
		t.Logf("round %d: to %s, at the pivot: %v, whole host: %v", round, to, atPivot, wholeHost)
		if wholeHost {
			victim.powerCut(t)
		} else {
			victim.kill(t)
		}
		signalOthers(syscall.SIGCONT)
		if wholeHost && recovers {
			awaitText(t, "true", func(t testing.TB) string { return fmt.Sprint(r.hostOf(t, g.id) != victim) })
		}
		victim.revive(t)
		v.awaitBackend(t, to)
		if wholeHost || r.hostOf(t, g.id) != victim {
			g.await(t, "running")
			v.verify(t, g)
			c.onDisk(t, g, v)
		} else {
			c.goesOn(t)
			c.verify(t, g, v)
		}
	}
	v.verifySnapshot(t, g, 0)
}
