//go:build diskspeed

package ec2

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	stalls  = flag.Int("disk.stalls", 100, "how many snapshots TestDiskSpeed takes under a writer")
	idleFor = flag.Duration("disk.idle", 10*time.Second, "how long it measures each load on an idle volume")
)

// TestDiskSpeed prints the metrics of docs/reference/ec2-volumes.md beside their targets. Missing a target does not
// fail the test.
func TestDiskSpeed(t *testing.T) {
	m, program := guests(t).launchVM(t), filepath.Join(t.TempDir(), "diskload")
	testutil.MustGet(exec.Command("env", "CGO_ENABLED=0", "go", "build", "-ldflags=-s", "-o", program,
		"./testdata/diskload").Output())(t)
	upload := testutil.MustGet(m.client.NewSession())(t)
	upload.Stdin = bytes.NewReader(testutil.MustGet(os.ReadFile(program))(t))
	testutil.MustGet(upload.Output("cat >/bin/diskload && chmod +x /bin/diskload"))(t)

	raw := filepath.Join(m.Data[0], "machines", "raw")
	testutil.MustGet(exec.Command("truncate", "-s", "4G", raw).Output())(t)
	testutil.MustGet(exec.Command("virsh", "-c", m.virsh, "attach-disk", m.id, raw, "vdz", "--serial", "raw",
		"--subdriver", "raw").Output())(t)
	v := m.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: aws.Int32(4)})
	fill := func(v string) { m.do(t, "diskload fill "+node(v)+" 256 1") }
	fill("raw")
	fill(v)
	idle := map[string]float64{}
	for _, uploading := range []bool{false, true} {
		for _, load := range []string{
			"read %s 4 1", "read %s 4 16", "read %s 1024 1", "write %s 4 1", "write %s 4 16", "write %s 1024 1",
		} {
			wait, when := func() { time.Sleep(*idleFor) }, "idle, want 0.95"
			if uploading {
				fill(v)
				snapshot := m.snapshot(t, v)
				wait, when = func() { m.awaitSnapshot(t, snapshot) }, "until a snapshot is completed, want 0.85"
			}
			began := time.Now()
			ours, theirs := m.compare(t, fmt.Sprintf(load, node(v)), wait)
			when = fmt.Sprintf("%.1f s %s", time.Since(began).Seconds(), when)
			if uploading { // an upload slows the raw file too, which the ratio hides
				when += fmt.Sprintf("; %.2f of the raw file when idle", ours/idle[load])
			} else {
				idle[load] = theirs
			}
			m.noLeaks(t) // the layers are merged
			t.Logf("%-28s %6.0f/s, raw %6.0f/s: %.2f (%s)", fmt.Sprintf(load, "(KiB, depth)"), ours, theirs,
				ours/theirs, when)
		}
	}

	before := m.snapshot(t, v)
	m.awaitSnapshot(t, before)
	had := m.stored(t).UsedBytes
	m.do(t, "diskload fill "+node(v)+" 41 99")
	after := m.snapshot(t, v)
	m.awaitSnapshot(t, after)
	t.Logf("1 %% changed in pieces of 1 MiB: the new chunks are %.2f %% of the volume (want 1.2)",
		float64(m.stored(t).UsedBytes-had)*100/(4<<30))

	for n := range 5 {
		m.noLeaks(t)
		restored := m.plug(t, fmt.Sprintf("/dev/sd%c", 'g'+n), ec2.CreateVolumeInput{
			SnapshotId: &after, VolumeInitializationRate: aws.Int32(100),
		})
		first := testutil.MustGet(strconv.Atoi(m.do(t, "diskload first "+node(restored)+" 3960 "+node("raw"))))(t)
		t.Logf("first read of the last block of a volume that is %s: %v (want 50ms)", m.initialization(t, restored),
			time.Duration(first)*time.Microsecond)
		m.awaitFilled(t, restored)
	}
	m.stalls(t, v)
}

// compare returns the operations per second of a load on its volume and on the raw file, until wait returns.
func (m *testVM) compare(t *testing.T, load string, wait func()) (ours, theirs float64) {
	s := testutil.MustGet(m.client.NewSession())(t)
	defer s.Close()
	in, out := testutil.MustGet(s.StdinPipe())(t), testutil.MustGet(s.StdoutPipe())(t)
	testutil.MustGet(0, s.Start("diskload "+load+" "+node("raw")))(t)
	wait()
	testutil.MustGet(0, in.Close())(t)
	testutil.MustGet(fmt.Fscan(out, &ours, &theirs))(t)
	return ours, theirs
}

// stalls prints the longest write of the guest during each of many calls of CreateSnapshot.
func (m *testVM) stalls(t *testing.T, v string) {
	writer := testutil.MustGet(m.client.NewSession())(t)
	defer writer.Close()
	in, out := testutil.MustGet(writer.StdinPipe())(t), testutil.MustGet(writer.StdoutPipe())(t)
	testutil.MustGet(m, writer.Start("diskload stall "+node(v)))(t)
	longest := func() (d time.Duration) {
		testutil.MustGet(fmt.Fprintln(in))(t)
		testutil.MustGet(fmt.Fscan(out, &d))(t)
		return d * time.Microsecond
	}
	var all []time.Duration
	for range *stalls {
		longest()
		snapshot := m.snapshot(t, v)
		all = append(all, longest())
		m.awaitSnapshot(t, snapshot)
	}
	slices.Sort(all)
	t.Logf("longest write during CreateSnapshot, of %d: p50 %v, p99 %v (want 100ms)", len(all), all[len(all)/2],
		all[(len(all)*99-1)/100])
}

// TestManyVolumesAttachToOneGuest prints how long it takes to attach the maximum number of volumes to a running guest.
func TestManyVolumesAttachToOneGuest(t *testing.T) {
	m, began := &testVM{cloud: guests(t), between: func() {}}, time.Now()
	m.key, m.group = m.keyAndGroup(t, "disks")
	m.id = *m.run(t, func(in *ec2.RunInstancesInput) {
		in.InstanceType, in.KeyName, in.SecurityGroupIds = "t3.small", new("disks"), []string{m.group}
	})[0].InstanceId
	m.login(t)
	t.Logf("ssh after %v", time.Since(began))
	var last string
	for n := range 25 {
		last = m.plug(t, fmt.Sprintf("/dev/xvdb%c", 'a'+n), ec2.CreateVolumeInput{Size: aws.Int32(1)})
	}
	t.Logf("25 more volumes after %v", time.Since(began))
	if m.sum(t, last) == m.writeRandom(t, last, 0) {
		t.Error("the last volume takes no writes")
	}
	m.detach(t, last)
}
